// SPDX-License-Identifier: Apache-2.0
// The same as ../judge.c, for any number of worlds, decided by kube-network-policies. Its file
// networkpolicy.go is built into this program; here is only what that file needs around it.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"os"

	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	networkinglisters "k8s.io/client-go/listers/networking/v1"
	"k8s.io/client-go/tools/cache"
)

type Controller struct {
	config              struct{ NodeName string }
	podLister           corelisters.PodLister
	namespaceLister     corelisters.NamespaceLister
	networkpolicyLister networkinglisters.NetworkPolicyLister
}

type world struct {
	Namespaces []*core.Namespace
	Pods       []*core.Pod
	Policies   []*networking.NetworkPolicy
	Flows      []struct {
		From, To string
		Protocol core.Protocol
		Port     int
	}
}

func indexed[T any](objects []T) cache.Indexer {
	index := cache.NewIndexer(cache.MetaNamespaceKeyFunc,
		cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	for _, object := range objects {
		if err := index.Add(object); err != nil {
			log.Fatal(err)
		}
	}
	return index
}

// A pod on the host network is its address alone.
func (w *world) end(name string) (*core.Pod, net.IP) {
	for _, pod := range w.Pods {
		if name != pod.Namespace+"/"+pod.Name {
			continue
		}
		if pod.Spec.HostNetwork {
			return nil, net.ParseIP(pod.Status.PodIP)
		}
		return pod, net.ParseIP(pod.Status.PodIP)
	}
	return nil, net.ParseIP(name)
}

func main() {
	in, out := json.NewDecoder(os.Stdin), bufio.NewWriter(os.Stdout)
	defer out.Flush()
	for in.More() {
		var w world
		if err := in.Decode(&w); err != nil {
			log.Fatal(err)
		}
		c := &Controller{
			namespaceLister:     corelisters.NewNamespaceLister(indexed(w.Namespaces)),
			networkpolicyLister: networkinglisters.NewNetworkPolicyLister(indexed(w.Policies)),
		}
		for _, flow := range w.Flows {
			from, fromIP := w.end(flow.From)
			to, toIP := w.end(flow.To)
			verdict := "deny"
			if c.evaluator(context.Background(), c.getNetworkPoliciesForPod(from),
				networking.PolicyTypeEgress, from, 0, to, toIP, flow.Port, flow.Protocol) &&
				c.evaluator(context.Background(), c.getNetworkPoliciesForPod(to),
					networking.PolicyTypeIngress, to, flow.Port, from, fromIP, 0, flow.Protocol) {
				verdict = "allow"
			}
			fmt.Fprintln(out, verdict)
		}
	}
}
