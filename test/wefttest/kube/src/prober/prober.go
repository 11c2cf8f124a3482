// SPDX-License-Identifier: Apache-2.0

// Package prober opens connections from inside a pod's network namespace. The suites' own probers
// start a program through the API server for each of their 40,000 connections, which takes hours
// of CPU. This one needs root, and the pods' processes in its /proc.
package prober

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

var networks sync.Map // a pod's uid -> its network namespace

// Kubelet names a pod's control group after its uid. It panics, because a probe that could not be
// sent must not pass for a connection that was refused.
func networkOf(uid string) *os.File {
	if known, ok := networks.Load(uid); ok {
		return known.(*os.File)
	}
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		name, _ := os.ReadFile(process + "/comm")
		if string(name) != "pause\n" {
			continue
		}
		groups, _ := os.ReadFile(process + "/cgroup")
		if !strings.Contains(string(groups), "/pod"+uid) {
			continue
		}
		if file, err := os.Open(process + "/ns/net"); err == nil {
			networks.Store(uid, file)
			return file
		}
	}
	panic(fmt.Sprintf("no process belongs to the pod %s", uid))
}

// Connect does what "agnhost connect" does: a TCP handshake, or a datagram that must be answered.
func Connect(uid, protocol, address string, timeout time.Duration) error {
	network, result := networkOf(uid), make(chan error)
	go func() {
		runtime.LockOSThread() // It stays locked, so that the thread ends with this goroutine.
		if err := unix.Setns(int(network.Fd()), unix.CLONE_NEWNET); err != nil {
			panic(err)
		}
		result <- dial(strings.ToLower(protocol), address, timeout)
	}()
	return <-result
}

func dial(protocol, address string, timeout time.Duration) error {
	conn, err := net.DialTimeout(protocol, address, timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	if protocol == "udp" {
		conn.SetDeadline(time.Now().Add(timeout))
		if _, err = conn.Write([]byte("hostname\n")); err == nil {
			_, err = conn.Read(make([]byte, 100))
		}
	}
	return err
}
