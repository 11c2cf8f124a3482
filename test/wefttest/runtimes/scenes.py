# SPDX-License-Identifier: Apache-2.0
"""What both containerds go through, on two nodes."""

import ipaddress

from wefttest import RigError, step
from wefttest.runtimes import books
from wefttest.runtimes.cri import Refused, Wish
from wefttest.runtimes.engine import who_answers

FLAGS = ("--pod-annotations=on",)
HOST_PORT, MAC = 8080, "02:11:22:33:44:55"
AWAY = "the agent is not running"


def refusal(node, wish):
    """containerd's words. It must have removed the sandbox again, which takes a DEL that works."""
    try:
        node.runtime.run(wish)
    except Refused as error:
        assert wish.name not in [name for name, _ in node.runtime.sandboxes().values()], (
            f"containerd keeps the sandbox after {error}")
        return str(error)
    raise RigError(f"{wish.name} was not refused")


def check_pods(cluster, near, far):
    for source, target in ((near, far), (far, near), (far.node, near)):
        assert who_answers(source, target.address) == target.name, f"asked by {source.name}"
    record, = near.node.agent.status("pods")["pods"]
    assert record["pod"] == f"rig/{near.name}", "the pod's name in the record"
    for pod in (near, far):
        books.must_agree(pod.node, [pod])
    step("pods reach each other")
    for source, address in ((cluster.outside, near.node.address), (far, near.node.address),
                            (near, near.node.address), (near.node, "127.0.0.1")):
        assert who_answers(source, address, HOST_PORT) == near.name, (
            f"the hostPort at {address}, asked by {source.name}")
    said = refusal(near.node, Wish("rival", ports=[(HOST_PORT, "tcp")]))
    assert str(HOST_PORT) in said, f"the refusal does not name the port: {said}"
    books.must_agree(near.node, [near])
    step("a hostPort works from outside, a pod, itself and the node; a second one is refused")


def check_annotations(node, others):
    """A tenant writes these. They all reach the CNI program, for DEL too."""
    address = str(ipaddress.ip_address(others[0].address) + 20)
    pod = node.runtime.run(Wish("chosen", annotations={"weft/ip": address, "weft/mac": MAC}))
    assert ((pod.address, pod.json("ip", "-j", "link", "show", "eth0")[0]["address"]) ==
            (address, MAC)), "what the annotations asked for"
    node.runtime.remove(pod.container_id)
    for name, value in (("nul", "a\0b"), ("large", "<" * 250_000)):
        try:
            pod = node.runtime.run(Wish(name, annotations={"example.com/note": value}))
            node.runtime.remove(pod.container_id)
        except Refused as error:
            step(f"{name}: {str(error)[-200:]}")
        assert len(node.runtime.sandboxes()) == len(others), f"sandboxes after {name}"
    books.must_agree(node, others)


def check_without_agent(pod):
    node = pod.node
    node.agent.kill()
    assert node.runtime.network_ready() is True, "NetworkReady while the agent is away"
    said = refusal(node, Wish("early"))
    assert AWAY in said, f"containerd does not pass the reason on: {said}"
    node.runtime.remove(pod.container_id)
    assert node.weft_links() == ["weft-vx"], "links after a DEL without the agent"
    node.agent.start()
    books.must_agree(node, [])
    successor = node.runtime.run(Wish("successor", ports=pod.ports))
    assert who_answers(node, node.address, HOST_PORT) == successor.name, "the hostPort"
    books.must_agree(node, [successor])


def check_restart(pod):
    runtime = pod.node.runtime
    runtime.kill()
    runtime.start()
    runtime.wait_ready()
    assert runtime.describe(pod.container_id, Wish(pod.name)).address == pod.address, "address"
    assert who_answers(pod.node, pod.address) == pod.name, "the pod after the restart"
    runtime.remove(pod.container_id)
    books.must_agree(pod.node, [])


def play(cluster, version):
    first, second = cluster.nodes
    assert first.runtime.version().startswith(version), f"this is {first.runtime.version()}"
    step(f"containerd {first.runtime.version()}")
    near = first.runtime.run(Wish("near", ports=[(HOST_PORT, "tcp"), (HOST_PORT, "udp")],
                                  rates=(8_000_000, 24_000_000)))
    far = second.runtime.run(Wish("far"))
    check_pods(cluster, near, far)
    check_annotations(second, [far])
    step("annotations choose address and MAC; none leaves a pod that cannot be removed")
    check_without_agent(near)
    step("without an agent the node stays ready, a pod cannot start, and a pod can end")
    check_restart(far)
    step("a pod outlives kill -9 of containerd, and is removed by the next one")
