# SPDX-License-Identifier: Apache-2.0
"""Nodes that come and go, with pods on them, for the long tests of the ledger."""

import contextlib
import ipaddress
import itertools
import json
import time

from wefttest import NotYet, build_directory, step, traffic, wait_until
from wefttest.kube import kubetest, networks, pods, weft
from wefttest.kube.kubernetes import Kubernetes

RATE_HZ = 100  # of streams that run for minutes
numbers = itertools.count(1)


@contextlib.contextmanager
def installed(nodes):
    with kubetest.told(Kubernetes(nodes, "nftables", build_directory())) as cluster:
        weft.load_image(cluster)
        weft.install(cluster)
        yield cluster


def timed(condition, seconds, what):
    begun = time.monotonic()
    found = wait_until(condition, seconds, what, poll_s=max(0.5, seconds / 200))
    step(f"{what} after {time.monotonic() - begun:.0f} s")
    return found


def wait_agent(node):
    status = wait_until(lambda: networks.status(node), 120, f"{node.name} is ready",
                        poll_s=0.5)
    step(f"{node.name} is ready; its agent has run for {status['uptime_ms'] / 1000:.0f} s")


def wait_verdict(nodes, code, words="", seconds=90):
    """Until all these nodes have that first line at once. One of them must say the words."""
    def all_say():
        said = [(status["code"], status["verdict"])
                for status in (weft.ask(node, "status") for node in nodes)]
        return all(one == code for one, _ in said) and words in str(said) or NotYet(str(said))
    timed(all_say, seconds, f"the verdict is '{code}'")


def add_node(cluster, name, number):
    node = cluster.make_node(name, number)
    cluster.start_nodes([node], lambda: networks.load(cluster, cluster.path("weft.tar"), [node]))
    return node


def delete_node(cluster, node):
    """Shortened: Kubernetes itself would delete the pods 40 to 80 s later."""
    cluster.kubectl("delete", "node", node.name)
    cluster.kubectl("delete", "pods", "-A", "--force", "--grace-period=0",
                    f"--field-selector=spec.nodeName={node.name}")


def remove_node(cluster, node):
    cluster.power_off(node)
    delete_node(cluster, node)


def start_pod(cluster, node):
    name = f"pod{next(numbers)}"
    spec = {"nodeName": node.name, "terminationGracePeriodSeconds": 1,
            "tolerations": [{"operator": "Exists"}]}
    cluster.kubectl("run", name, "--image=weft.test/pause:1",
                    f"--overrides={json.dumps({'spec': spec})}")
    cluster.kubectl("wait", "--for=condition=Ready", f"pod/{name}", "--timeout=90s")
    return pods.places(cluster, "default", "-l", f"run={name}")[0]


def join(cluster, name, number):
    """A new node; returns its first pod."""
    node = add_node(cluster, name, number)
    wait_agent(node)
    return start_pod(cluster, node)


def blocks_of(name, seen_by):
    """Merged, because a node lists only its own blocks one by one."""
    return list(ipaddress.collapse_addresses(
        ipaddress.ip_network(b["prefix"]) for b in weft.ask(seen_by, "ipam")["blocks"]
        if b["owner"] == name and b["state"] == "owned"))


def check_network(cluster, *places):
    """No namespace of any machine has the address of another, and these pods reach each other."""
    found = [address for node in cluster.nodes for address in pods.namespaces(node)]
    assert sorted(found) == sorted(set(found)), "addresses on all machines"
    for source, target in itertools.combinations(places, 2):
        wait_until(lambda: traffic.ping(source, target.address) is None, 30,
                   f"{source.name} on {source.machine.name} reaches {target.name} on "
                   f"{target.machine.name}")


def all_show_the_store(cluster, above=0):
    """The head, once its version is above that one and every agent shows it."""
    head = weft.head(cluster)
    shown = {(networks.status(node) or {}).get("ledger_version") for node in cluster.nodes}
    if head and int(head["version"]) > int(above) and shown == {int(head["version"])}:
        return head
    return NotYet(f"stored: {head}; shown: {shown}")
