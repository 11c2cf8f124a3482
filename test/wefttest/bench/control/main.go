// SPDX-License-Identifier: Apache-2.0
// The coordination server and the relay that Tailscale's own tests use, on the address that is
// given. Tailscale's cmd/testcontrol starts the same two, but listens only on the loopback.
package main

import (
	"log"
	"net/http"
	"os"
	"testing"

	"tailscale.com/tstest/integration"
	"tailscale.com/tstest/integration/testcontrol"
	"tailscale.com/types/logger"
)

// The relay wants to run in a test, and needs no more of one than this.
type noTest struct{ testing.TB }

func (noTest) Helper()             {}
func (noTest) Cleanup(func())      {}
func (noTest) Logf(string, ...any) {}

func main() {
	address := os.Args[1]
	log.Fatal(http.ListenAndServe(address+":80", &testcontrol.Server{
		DERPMap:         integration.RunDERPAndSTUN(noTest{}, logger.Discard, address),
		ExplicitBaseURL: "http://" + address,
	}))
}
