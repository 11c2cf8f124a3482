// SPDX-License-Identifier: Apache-2.0
// "cyclonus generate --exclude= --include=TAGS --server-protocol=TCP,UDP --ignore-loopback" with
// another prober. Cases, pods, expectations and report are cyclonus's own. Its prober starts a
// program through the API server for each of 30,000 connections, which takes an hour of CPU. This
// one opens the same connections from inside each pod's network namespace. It needs root, and the
// pods' processes in its /proc.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/mattfenwick/cyclonus/pkg/connectivity"
	"github.com/mattfenwick/cyclonus/pkg/connectivity/probe"
	"github.com/mattfenwick/cyclonus/pkg/generator"
	"github.com/mattfenwick/cyclonus/pkg/kube"
	"github.com/mattfenwick/cyclonus/pkg/utils"
	"github.com/mattfenwick/cyclonus/pkg/worker"
	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
)

const patience = 2 * time.Second

type cluster struct {
	*kube.Kubernetes
	networks sync.Map // a pod's uid -> its network namespace
}

func (c *cluster) networkOf(namespace, name, container string) *os.File {
	pod, err := c.GetPod(namespace, name)
	utils.DoOrDie(err)
	if known, ok := c.networks.Load(pod.UID); ok {
		return known.(*os.File)
	}
	listed, said, _, err := c.Kubernetes.ExecuteRemoteCommand(namespace, name, container,
		[]string{"/bin/busybox", "readlink", "/proc/self/ns/net"})
	utils.DoOrDie(err)
	paths, _ := filepath.Glob("/proc/[0-9]*/ns/net")
	for _, path := range paths {
		file, err := os.Open(path)
		if err != nil {
			continue
		}
		target, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", file.Fd()))
		if target == strings.TrimSpace(listed) {
			c.networks.Store(pod.UID, file)
			return file
		}
		file.Close()
	}
	panic(fmt.Sprintf("no process is in the network of %s/%s: %s%s", namespace, name, listed, said))
}

// As "agnhost connect": a TCP handshake, or an answer to a datagram. The thread stays locked, so
// that it ends with its goroutine.
func connect(network *os.File, request *worker.Request) error {
	runtime.LockOSThread()
	utils.DoOrDie(unix.Setns(int(network.Fd()), unix.CLONE_NEWNET))
	protocol := strings.ToLower(string(request.Protocol))
	conn, err := net.DialTimeout(protocol, request.Address(), patience)
	if err != nil {
		return err
	}
	defer conn.Close()
	if request.Protocol == v1.ProtocolUDP {
		conn.SetDeadline(time.Now().Add(patience))
		if _, err = conn.Write([]byte("hostname\n")); err == nil {
			_, err = conn.Read(make([]byte, 100))
		}
	}
	return err
}

// Stands in for "/worker --jobs JSON", the only command of cyclonus's batch mode.
func (c *cluster) ExecuteRemoteCommand(namespace, pod, container string,
	command []string) (string, string, error, error) {
	var batch worker.Batch
	var all sync.WaitGroup

	utils.DoOrDie(json.Unmarshal([]byte(command[2]), &batch))
	network := c.networkOf(namespace, pod, container)
	results := make([]worker.Result, len(batch.Requests))
	for i, request := range batch.Requests {
		results[i].Request = request
		all.Add(1)
		go func(result *worker.Result) {
			defer all.Done()
			if err := connect(network, result.Request); err != nil {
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
