// SPDX-License-Identifier: Apache-2.0
// "cyclonus generate --exclude= --include=TAGS --server-protocol=TCP,UDP --ignore-loopback" with
// another prober. Cases, pods, expectations and report are cyclonus's own.
package main

import (
	"encoding/json"
	"flag"
	"strings"
	"sync"
	"time"

	"github.com/mattfenwick/cyclonus/pkg/connectivity"
	"github.com/mattfenwick/cyclonus/pkg/connectivity/probe"
	"github.com/mattfenwick/cyclonus/pkg/generator"
	"github.com/mattfenwick/cyclonus/pkg/kube"
	"github.com/mattfenwick/cyclonus/pkg/utils"
	"github.com/mattfenwick/cyclonus/pkg/worker"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"

	"weft.test/cyclonus/prober"
)

const patience = 2 * time.Second

type cluster struct{ *kube.Kubernetes }

// Stands in for "/worker --jobs JSON", the only command of cyclonus's batch mode.
func (c *cluster) ExecuteRemoteCommand(namespace, pod, container string,
	command []string) (string, string, error, error) {
	var batch worker.Batch
	var all sync.WaitGroup

	utils.DoOrDie(json.Unmarshal([]byte(command[2]), &batch))
	from, err := c.GetPod(namespace, pod)
	utils.DoOrDie(err)
	results := make([]worker.Result, len(batch.Requests))
	for i, request := range batch.Requests {
		results[i].Request = request
		all.Add(1)
		go func(result *worker.Result) {
			defer all.Done()
			to := result.Request
			err := prober.Connect(string(from.UID), string(to.Protocol), to.Address(), patience)
			if err != nil {
				result.Error = err.Error()
			}
		}(&results[i])
	}
	all.Wait()
	text, err := json.Marshal(results)
	return string(text), "", nil, err
}

func main() {
	include := flag.String("include", "", "tags of the cases, with commas")
	report := flag.String("report", "", "the file for results in JUnit's format")
	flag.Parse()
	tags, namespaces := strings.Split(*include, ","), []string{"x", "y", "z"}
	utils.DoOrDie(generator.ValidateTags(tags))

	api, err := kube.NewKubernetesForContext("")
	utils.DoOrDie(err)
	api.RestConfig.QPS = -1 // no limit
	api.ClientSet = kubernetes.NewForConfigOrDie(api.RestConfig)
	ours := &cluster{Kubernetes: api}
	pods, err := probe.NewDefaultResources(ours, namespaces, []string{"a", "b", "c"}, []int{80, 81},
		[]v1.Protocol{v1.ProtocolTCP, v1.ProtocolUDP}, nil, 600, false, "registry.k8s.io")
	utils.DoOrDie(err)
	block, err := pods.GetPod("z", "c") // the cases' ipBlocks lie around its address
	utils.DoOrDie(err)

	interpreter := connectivity.NewInterpreter(ours, pods, &connectivity.InterpreterConfig{
		ResetClusterBeforeTestCase:       true,
		VerifyClusterStateBeforeTestCase: true,
		KubeProbeRetries:                 1,
		PerturbationWaitSeconds:          1,
		BatchJobs:                        true,
		IgnoreLoopback:                   true,
	})
	printer := &connectivity.Printer{IgnoreLoopback: true, JunitResultsFile: *report}
	cases := generator.NewTestCaseGenerator(true, block.IP, namespaces, tags, nil)
	for _, one := range cases.GenerateTestCases() {
		for _, step := range one.Steps {
			step.Probe.Mode = generator.ProbeModeServiceIP
		}
		result := interpreter.ExecuteTestCase(one)
		utils.DoOrDie(result.Err)
		printer.PrintTestCaseResult(result)
	}
	printer.PrintSummary()
}
