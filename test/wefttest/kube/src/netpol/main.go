// SPDX-License-Identifier: Apache-2.0
// Kubernetes' own tests of NetworkPolicy, without the rest of its e2e suite. judges.py copies them
// into this package, and changes one call: they probe through connect.go.
package main

import (
	"flag"
	"os"

	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/gomega"
	"k8s.io/kubernetes/test/e2e/framework"
)

type verdict struct{}

func (verdict) Fail() {}

func main() {
	framework.RegisterCommonFlags(flag.CommandLine)
	framework.RegisterClusterFlags(flag.CommandLine)
	flag.StringVar(&framework.TestContext.IPFamily, "ip-family", "ipv4", "of the first Service range")
	flag.Parse()
	framework.AfterReadingAllFlags(&framework.TestContext)
	gomega.RegisterFailHandler(framework.Fail)
	suite, reporter := framework.CreateGinkgoConfig()
	if !ginkgo.RunSpecs(verdict{}, "NetworkPolicy", suite, reporter) {
		os.Exit(1)
	}
}
