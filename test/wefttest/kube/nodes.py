# SPDX-License-Identifier: Apache-2.0
"""Nodes that come and go in a cluster with Weft, and single pods on them."""

import ipaddress
import itertools

from wefttest import NotYet, traffic, wait_until
from wefttest.kube import networks, objects, pods, weft
from wefttest.kube.kubernetes import WAIT_S

POD_NUMBERS = itertools.count(1)


def add(kube, name):
    """A machine with a new disk. The number in its name ends its address."""
    node = kube.make_node(name, int(name[1:]))
    kube.start_nodes([node], lambda: networks.load_image(kube, kube.path("weft.tar"), [node]))
    return node


def join(kube, name):
    """Adds a node, and returns its first pod."""
    node = add(kube, name)
    node.agent.wait_ready()
    return start_pod(kube, node)


def delete_pods(kube, node):
    """Kubernetes itself would do this 40 to 80 s after the Node was deleted."""
    kube.kubectl("delete", "pods", "-A", "--force", "--grace-period=0",
                 f"--field-selector=spec.nodeName={node.name}")


def delete(kube, node):
    kube.kubectl("delete", "node", node.name)
    delete_pods(kube, node)


def remove(kube, node):
    kube.power_off(node)
    delete(kube, node)


def start_pod(kube, node):
    name = f"pod{next(POD_NUMBERS)}"
    kube.apply(objects.pod(
        "default", name, node.name, {"run": name}, objects.container(), restartPolicy="Always",
        terminationGracePeriodSeconds=1, tolerations=[{"operator": "Exists"}]))
    kube.wait("condition=Ready", f"pod/{name}")
    return pods.running(kube, "default", "-l", f"run={name}")[0]


def start_pod_on_each(kube):
    for node in kube.nodes:
        node.agent.wait_ready()
    return [start_pod(kube, node) for node in kube.nodes]


def assert_attach_works(node, target):
    """A new pod gets an address and reaches the target. This needs no API server."""
    netns = node.add_netns("by-hand")
    node.weftctl("attach", netns.path)
    traffic.assert_all_answer([(netns, target.address, target.name)])
    node.weftctl("detach", netns.path)
    netns.remove()


def assert_connected(kube, *some_pods):
    """No address is on two machines, and these pods reach each other."""
    found = [address for node in kube.nodes for address in pods.namespaces(node)]
    assert sorted(found) == sorted(set(found))
    for source, target in itertools.combinations(some_pods, 2):
        wait_until(lambda: traffic.ping(source, target.address) is None, 60,
                   f"{source.name} on {source.node.name} reaches {target.name} on "
                   f"{target.node.name}")


def blocks_of(name, seen_by):
    """Merged, because a node lists only its own blocks one by one."""
    return list(ipaddress.collapse_addresses(
        ipaddress.ip_network(block["prefix"]) for block in seen_by.agent.status("ipam")["blocks"]
        if block["owner"] == name and block["state"] == "owned"))


def wait_all_follow_store(kube, condition, what, seconds=WAIT_S):
    """Until the stored head meets the condition, and every agent has its version. Returns it."""
    def all_follow():
        head = weft.head(kube)
        shown = {(node.agent.ready_status() or {}).get("ledger_version") for node in kube.nodes}
        if head and condition(head) and shown == {int(head["version"])}:
            return head
        return NotYet(f"stored: {head}; shown: {shown}")
    return wait_until(all_follow, seconds, what, poll_s=1)


def wait_code(kube, code):
    """Until the status of all nodes has this code at once. Returns the statuses."""
    def all_have():
        found = [node.agent.status() for node in kube.nodes]
        if all(status and status["code"] == code for status in found):
            return found
        return NotYet(str([status and status["verdict"] for status in found]))
    return wait_until(all_have, WAIT_S, f"the code '{code}' on all nodes")
