// SPDX-License-Identifier: Apache-2.0
package main

import (
	"context"
	"strings"
	"sync"
	"time"

	"k8s.io/kubernetes/test/e2e/framework"
	e2epod "k8s.io/kubernetes/test/e2e/framework/pod"

	"weft.test/k8s/prober"
)

var uids sync.Map // "namespace/name" -> uid

// Stands in for "/agnhost connect ADDRESS --timeout=1s --protocol=tcp", the suite's only command.
func (k *kubeManager) connect(options e2epod.ExecOptions) (string, string, error) {
	key := options.Namespace + "/" + options.PodName
	uid, known := uids.Load(key)
	if !known {
		pod, err := k.getPod(context.Background(), options.Namespace, options.PodName)
		framework.ExpectNoError(err)
		uid = string(pod.UID)
		uids.Store(key, uid)
	}
	timeout, err := time.ParseDuration(strings.TrimPrefix(options.Command[3], "--timeout="))
	framework.ExpectNoError(err)
	protocol := strings.TrimPrefix(options.Command[4], "--protocol=")
	return "", "", prober.Connect(uid.(string), protocol, options.Command[2], timeout)
}
