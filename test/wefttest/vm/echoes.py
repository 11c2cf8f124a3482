# SPDX-License-Identifier: Apache-2.0
"""Connections that a program in a pod or on a host keeps busy."""

import json
import subprocess

from wefttest import NotYet, traffic, wait_until

PORT = 7300
WAIT_S = 30


class Echoes:
    """programs/flows.py in a pod. It answers on PORT, and keeps connections to others busy."""

    def __init__(self, pod):
        self.pod = pod
        self.process = pod.popen(*traffic.python("flows"), PORT, stdin=subprocess.PIPE,
                                 stdout=subprocess.PIPE, bufsize=0)
        self.order("tell")

    def order(self, line):
        self.process.stdin.write(f"{line}\n".encode())
        return json.loads(traffic.wait_line(self.process, WAIT_S, f"'{line}' in {self.pod.name}"))

    def open(self, name, address, protocols=("tcp", "udp")):
        for protocol in protocols:
            self.order(f"open {protocol}-{name} {protocol} {address}")

    def counts(self):
        return self.order("tell")

    def wait_more(self, number=10):
        """Until each connection has that many more echoes."""
        before = self.counts()

        def more():
            now = self.counts()
            stuck = [name for name in now if now[name] < before[name] + number]
            return not stuck or NotYet(f"stuck: {stuck}")
        wait_until(more, WAIT_S, f"connections of {self.pod.name} going on", poll_s=0.1)

    def stop(self):
        self.process.stdin.close()
        traffic.stop(self.process)
