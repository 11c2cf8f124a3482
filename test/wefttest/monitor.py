# SPDX-License-Identifier: Apache-2.0
"""Records every change to a host's network, to show that there was none."""

import os
import subprocess

from wefttest import NotYet, wait_until


class Monitor:
    """Reports of links, addresses, routes, Weft's neighbours and nftables. A change of our own at
    each end shows that both programs listened."""

    def __init__(self, node):
        self.node, self.path = node, os.path.join(node.directory, "monitor")
        with open(self.path, "a") as out:
            self.processes = [
                node.popen("stdbuf", "-oL", *argv.split(), stdout=out, stderr=subprocess.STDOUT)
                for argv in ("ip -o monitor link address route neigh netconf", "nft monitor")]
        self.begin = len(self.mark(1))

    def mark(self, number):
        def seen():
            self.node.ip(f"route add unreachable 192.0.2.{number}\nroute del 192.0.2.{number}")
            # Another program's table would take all flows off the fast path.
            self.node.nft(f"table ip kube-proxy {{ chain mark{number} {{ }}; }}")
            self.node.nft("delete table ip kube-proxy")
            with open(self.path) as f:
                text = f.read()
            return text if f"192.0.2.{number}" in text and f"mark{number}" in text else NotYet("")
        return wait_until(seen, 30, f"monitors on {self.node.name}")

    def end(self):
        text = self.mark(2)
        for process in self.processes:
            process.kill()
            process.wait()
        # The kernel's own work: ARP, and IPv6 on the cards. It also collects the entries of
        # multicast addresses when other namespaces fill the neighbour table that all share.
        return [line for line in text[self.begin:].splitlines()[1:]
                if "proto 87" in line or not any(word in line for word in (
                    "192.0.2.", " ip kube-proxy", "(nft)", " eth0", " eth1", "REACHABLE", "STALE",
                    "Deleted ff02::"))]
