# SPDX-License-Identifier: Apache-2.0
"""Three kinds of traffic between two pods that must all go on unharmed: a 1 kHz UDP stream, an
iperf3 stream, and one new TCP connection after another."""

import contextlib
import json
import signal
import subprocess

import probe
from check import must, must_equal
from space import NotYet, wait_until

TCP_PORT, IPERF_PORT = 7200, 7201


def resent(pod, names=("TcpEstabResets", "TcpExtTCPSynRetrans")):
    counters = json.loads(pod.run("nstat", "-asjz", *names))["kernel"]
    return {name: counters[name] for name in names}


class Traffic(contextlib.ExitStack):
    """`with Traffic(a, b) as traffic: ...; traffic.must_be_unharmed()`"""

    def __init__(self, source, target):
        super().__init__()
        self.source, self.target = source, target

    def spawn(self, place, *argv):
        process = place.popen(*argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.callback(probe.stop, process)
        return process

    def wait_sockets(self, state, count):
        wait_until(lambda: self.target.run("ss", "-Htn", "state", state, f"sport = {IPERF_PORT}")
                   .count("\n") >= count or NotYet("no socket"), 30, f"iperf3 {state}")

    def __enter__(self):
        address = self.target.address
        self.before = [resent(self.source), resent(self.target)]
        self.callback(probe.stop, probe.start_server(self.target, "tcp", "target", TCP_PORT))
        self.spawn(self.target, "iperf3", "-s", "-J", "-p", IPERF_PORT)
        self.wait_sockets("listening", 1)
        self.iperf = self.spawn(self.source, "iperf3", "-c", address, "-p", IPERF_PORT, "-J",
                                "-t", 0, "-i", 0, "-b", "200M")
        self.wait_sockets("established", 2)
        self.caller = self.spawn(self.source, *probe.python("tcp"), "repeat", address, TCP_PORT)
        probe.wait_line(self.caller, 30, "new connections")
        self.stream = self.enter_context(probe.Stream(self.source, self.target))
        return self

    def must_be_unharmed(self):
        """Ends the traffic, and returns a sentence about it."""
        self.stream.wait_more(100)
        result = self.stream.end()
        must_equal(result["lost"], 0, f"lost by the UDP stream: {result}")
        self.caller.stdin.close()
        connections = int(probe.wait_line(self.caller, 30, "new connections"))
        must_equal([resent(self.source), resent(self.target)], self.before, "resets and lost SYNs")
        must(self.iperf.poll() is None, "iperf3 has ended")
        self.iperf.send_signal(signal.SIGINT)
        report = json.loads(self.iperf.stdout.read())
        must("interrupt" in report["error"], f"iperf3: {report['error']}")
        return (f"{result['sent']} datagrams, {connections} connections and "
                f"{report['end']['sum_sent']['bytes'] >> 20} MiB of iperf3: none lost, no reset")
