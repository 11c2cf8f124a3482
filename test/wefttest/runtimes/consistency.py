# SPDX-License-Identifier: Apache-2.0
"""Compares a runtime's list of pods with the agent's records and the kernel's objects. Each must be
exactly what the list asks for: nothing is missing, and nothing is left of a pod that has ended."""

import json
import os
import re

from wefttest import NotYet, wait_until
from wefttest.layout import door_of
from wefttest.place import Netns
from wefttest.runtimes.engine import PORT

# Far below the five minutes after which the agent frees a pod whose DEL never came.
SETTLE_S = 60
POD_LINK = re.compile(r"w[fb][0-9a-f]{12}")


class RuntimePod(Netns):
    """A pod as its runtime describes it. `ports`: (host port, protocol), each leading to PORT.
    `rates`: bits per second to the pod and from it; 0 is no limit."""

    def __init__(self, node, netns, name, container_id, address, ports=(), rates=(0, 0)):
        super().__init__(node, os.path.basename(netns))
        self.node, self.name, self.container_id, self.address = node, name, container_id, address
        self.ports, self.rates = ports, rates

    @property
    def mac(self):
        return self.json("ip", "-j", "link", "show", "eth0")[0]["address"]


def elements(table, kind, name=None):
    return [element for item in table if kind in item and name in (None, item[kind]["name"])
            for element in item[kind].get("elem", [])]


def comparisons(node, pods, records):
    """(what, is, should be), as lists in any order."""
    yield ("records", [(r["container_id"], r["ip"], r["state"]) for r in records],
           [(pod.container_id, pod.address, "up") for pod in pods])
    yield ("addresses in use", [sum(block["used"] for block in node.agent.status("ipam")["blocks"]
                                    if block["own"])], [len(pods)])
    end_of = {r["container_id"]: r["host_if"] for r in records}
    ends = [(end_of[pod.container_id], pod) for pod in pods]
    buckets = [(link, rate) for end, pod in ends
               for link, rate in zip((end, "wb" + end[2:]), pod.rates) if rate]
    links = {link["ifindex"]: link["ifname"] for link in node.json("ip", "-j", "link", "show")}
    wanted_links = {end for end, _ in ends} | {link for link, _ in buckets}
    yield "links", filter(POD_LINK.fullmatch, links.values()), wanted_links
    yield ("limits", [(q["dev"], q["options"]["rate"] * 8)
                      for q in node.json("tc", "-j", "qdisc", "show") if q["kind"] == "tbf"],
           buckets)
    addresses = [(end, pod.address) for end, pod in ends]
    yield ("routes", [(r["dev"], r["dst"]) for r in node.json("ip", "-j", "route", "show")
                      if POD_LINK.fullmatch(r.get("dev", ""))], addresses)
    table = node.json("nft", "-j", "list", "ruleset")["nftables"]
    yield "allowed sources", [tuple(e["concat"]) for e in elements(table, "set", "pods")], addresses
    yield "links that rules name", set(POD_LINK.findall(json.dumps(table))) - wanted_links, []
    own = [a["local"] for link in node.json("ip", "-j", "-4", "addr", "show")
           if not link["ifname"].startswith("wf") for a in link["addr_info"]]
    yield ("host ports", [(*key["concat"], *to["concat"])
                         for key, to in elements(table, "map", "host_ports")],
           [(address, protocol, port, pod.address, PORT)
            for pod in pods for port, protocol in pod.ports
            for address in (*own, door_of(pod.address))])
    yield ("the pods' own ends",
           [(links.get(link["link_index"]), a["local"]) for pod in pods
            for link in pod.json("ip", "-j", "addr", "show") if "link_index" in link
            for a in link["addr_info"] if a["family"] == "inet"], addresses)


def is_consistent(node, pods):
    status = node.agent.status("pods")
    if not status:
        return status
    for what, have, want in comparisons(node, pods, status["pods"]):
        have, want = sorted(have, key=str), sorted(want, key=str)
        if have != want:
            return NotYet(f"{what}: {len(have)} for {len(want)}; "
                          f"too much {[x for x in have if x not in want][:5]}, "
                          f"missing {[x for x in want if x not in have][:5]}")
    return True


def assert_consistent(node, pods):
    """`pods`: all that the runtimes of this node have."""
    wait_until(lambda: is_consistent(node, list(pods)), SETTLE_S,
               f"runtime, agent and kernel of {node.name} agree", [node.agent.process], poll_s=0.2)
