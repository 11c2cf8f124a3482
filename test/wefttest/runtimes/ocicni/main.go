// SPDX-License-Identifier: Apache-2.0

// One call of ocicni, the library through which CRI-O uses CNI. Each run is like a CRI-O that has
// just started: it knows the configuration directory and libcni's cache, and nothing else.
//
//	ocicni CONF_DIR BIN_DIR add|check|del|gc|status <PODS
//
// PODS is a JSON list of ocicni.PodNetwork: the pod, or for gc the pods that stay.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/cri-o/ocicni/pkg/ocicni"
	"github.com/sirupsen/logrus"
)

func call(confDir, binDir, verb string) ([]ocicni.NetResult, error) {
	var pods []*ocicni.PodNetwork
	if err := json.NewDecoder(os.Stdin).Decode(&pods); err != nil {
		return nil, err
	}
	plugin, err := ocicni.InitCNINoInotify("", confDir, "", binDir)
	if err != nil {
		return nil, err
	}
	switch verb {
	case "add":
		return plugin.SetUpPod(*pods[0])
	case "check":
		return plugin.GetPodNetworkStatus(*pods[0])
	case "del":
		return nil, plugin.TearDownPod(*pods[0])
	case "gc":
		return nil, plugin.GC(context.Background(), pods)
	case "status":
		return nil, plugin.Status()
	}
	return nil, fmt.Errorf("%s is no verb", verb)
}

func main() {
	logrus.SetLevel(logrus.FatalLevel)
	results, err := call(os.Args[1], os.Args[2], os.Args[3])
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(results)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
