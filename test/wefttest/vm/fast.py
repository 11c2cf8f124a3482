# SPDX-License-Identifier: Apache-2.0
"""What the tests of the fast path share: the flowtable's devices, and connections that are kept
busy and must bypass the forward hook."""

import json
import subprocess

from wefttest import NotYet, traffic, wait_until

PORT = 7300
SERVICE = "10.96.0.7"
WAIT_S = 30

# As kube-proxy's, and a counter of the tests' packets that take the slow path.
PROXY = f"""table inet proxy {{
    counter invalid {{}}
    counter slow {{}}
    chain services {{ type nat hook prerouting priority dstnat; }}
    chain policy_ {{}}
    chain forward {{
        type filter hook forward priority filter
        ct state invalid counter name invalid drop
        meta l4proto {{ tcp, udp }} th dport {PORT} counter name slow jump policy_
        meta l4proto {{ tcp, udp }} th sport {PORT} counter name slow
    }}
}}
"""


def count(node, counter):
    return node.json("nft", "-j", "list", "counter", "inet", "proxy",
                     counter)["nftables"][1]["counter"]["packets"]


def serve(node, pod):
    node.nft(f"add rule inet proxy services ip daddr {SERVICE} dnat ip to {pod.address}")


def listed(node):
    """The devices of the flowtable; None if there is no flowtable."""
    for item in node.json("nft", "-j", "list", "flowtables")["nftables"]:
        if "flowtable" in item:
            names = item["flowtable"].get("dev", [])
            return sorted([names] if isinstance(names, str) else names)
    return None


def wait_listed(node, without=()):
    """Until the flowtable has exactly Weft's links."""
    def complete():
        have, want = listed(node), [name for name in node.weft_links() if name not in without]
        return have == want or NotYet(f"it has {have} of {want}")
    wait_until(complete, WAIT_S, f"the flowtable of {node.name}", poll_s=0.1)


def offloaded(node):
    return node.run("conntrack", "-L").count("[OFFLOAD]")


def wait_offloaded(node, number):
    wait_until(lambda: (have := offloaded(node)) == number or NotYet(f"it has {have}"), 60,
               f"{number} flows in the flowtable", poll_s=0.5)


def open_flows(flows, sources, server, first_port):
    """Opens a TCP and a UDP flow of traffic.Flows from each source. Returns their dials."""
    return [flows.open(traffic.Dial(source, server, f"{protocol}/{port}"))
            for port, source in enumerate(sources, first_port) for protocol in ("tcp", "udp")]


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
        return self.order("tell")["flows"]

    def heard(self):
        return self.order("tell")["heard"]

    def wait_more(self, number=10, sent=False):
        """Until each connection has that many more echoes; or has sent that many more."""
        before, which = self.counts(), 0 if sent else 1

        def more():
            now = self.counts()
            stuck = [name for name in now if now[name][which] < before[name][which] + number]
            return not stuck or NotYet(f"stuck: {stuck}")
        wait_until(more, WAIT_S, f"connections of {self.pod.name} going on", poll_s=0.1)

    def wait_fast(self, nodes):
        def bypassing():
            before = [count(node, "slow") for node in nodes]
            self.wait_more()
            slow = [count(node, "slow") - was for node, was in zip(nodes, before)]
            return not any(slow) or NotYet(f"packets on the slow path: {slow}")
        wait_until(bypassing, WAIT_S, "the fast path")

    def assert_none_lost(self, nodes):
        self.order("pause")
        wait_until(lambda: all(sent == echoed for sent, echoed in self.counts().values())
                   or NotYet(f"sent and echoed: {self.counts()}"), WAIT_S, "all echoes")
        self.order("resume")
        assert [count(node, "invalid") for node in nodes] == [0] * len(nodes)

    def close_all(self):
        for name in self.counts():
            self.order(f"close {name}")

    def stop(self):
        self.process.stdin.close()
        traffic.stop(self.process)
