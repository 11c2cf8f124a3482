# SPDX-License-Identifier: Apache-2.0
"""The agent finds lost DELs by its own clock: no runtime sends GC, and the test only reads the log
while it waits. Real weftd and weft-kube on a rig node; the API server is the FAKE of fakeapi.py."""

import time

import pytest

from wefttest import step, traffic, wait_until
from wefttest.kube.fakeapi import FakeApi, thing
from wefttest.kube.fakeapi import node as node_object
from wefttest.kube.weftkube import CERTIFICATE, PROGRAMS, Kube
from wefttest.shared.kube_leaks import OneNode
from wefttest.shared.status_metrics import scrape

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]

ORPHAN_S, FREED_S = (110, 180), 300  # docs/guides/containers.md, "Leaks"
SLACK_S = 60


def listed(name):
    return thing("Pod", f"rig/{name}", nodeName="n1")


def sandbox(node, netns, name):
    pod = node.pod(netns)
    code, pod.result = pod.cni("ADD", CNI_ARGS=f"IgnoreUnknown=1;K8S_POD_NAMESPACE=rig;"
                               f"K8S_POD_NAME={name};K8S_POD_UID=uid-of-{name}")
    assert code == 0, f"ADD of {netns}: {pod.result}"
    pod.address = pod.result["ips"][0]["address"].removesuffix("/32")
    return pod


def must_show(cluster, states):
    node, orphans = cluster.nodes[0], list(states.values()).count("orphan")
    assert ({p["container_id"]: p["state"] for p in node.agent.status("pods")["pods"]} ==
            {pod.container_id: state for pod, state in states.items()}), "the pods"
    assert ([text.split()[0] for text in node.agent.status()["warnings"] if "orphan" in text] ==
            ([str(orphans)] if orphans else [])), "orphans in the status"
    assert scrape(cluster, node)["weft_orphans"] == orphans, "the metric"
    assert sum(b["used"] for b in node.agent.status("ipam")["blocks"] if b["own"]) == len(states), (
        "addresses in use")


def wait_said(node, words, begun, earliest_s, latest_s):
    node.agent.wait_log(words, latest_s + SLACK_S - (time.monotonic() - begun))
    took_s = time.monotonic() - begun
    assert took_s >= earliest_s, f"'{words}' already after {took_s:.0f} s"
    step(words)


def check_leaks(cluster, api):
    node = cluster.nodes[0]
    sound, unlisted, vanished, old = (sandbox(node, name, name)
                                      for name in ("sound", "unlisted", "vanished", "twice"))
    plain = node.pod("plain").attach()  # as podman's: Kubernetes never lists it
    second = int(time.time())
    wait_until(lambda: time.time() >= second + 1, 5, "the next second")
    begun = time.monotonic()
    young = sandbox(node, "again", "twice")
    for name in ("unlisted", "vanished"):
        api.happens("DELETED", listed(name))
    vanished.remove_netns()
    wait_said(node, f"host veth {vanished.host_end} of", begun, 0, 0)
    states = {**dict.fromkeys((sound, unlisted, old, young, plain), "up"), vanished: "no interface"}
    must_show(cluster, states)

    wait_said(node, "rig/unlisted is still attached, but Kubernetes does not", begun, *ORPHAN_S)
    wait_said(node, "rig/twice is still attached, but the pod has a younger", begun, *ORPHAN_S)
    states.update({unlisted: "orphan", old: "orphan"})
    must_show(cluster, states)
    line, = (line for line in node.agent.log_text().splitlines() if "younger sandbox" in line)
    node.run("sh", "-c", line.split("'")[-2])
    del states[old]
    must_show(cluster, states)
    assert old.host_end not in node.weft_links(), "the command of the log leaves the link"
    step("orphans are counted and named, and the command of the log removes one")

    wait_said(node, f"{vanished.address} of {vanished.container_id} freed", begun, FREED_S, FREED_S)
    del states[vanished]
    must_show(cluster, states)
    traffic.assert_all_answer([(young, unlisted.address, "the orphan")])
    for pod in (unlisted, vanished):
        pod.detach()
    must_show(cluster, dict.fromkeys((sound, young, plain), "up"))
    step("an orphan keeps its address until a late DEL")


def test_leaks():
    things = [thing("Namespace", "rig"), *map(listed, ("sound", "unlisted", "vanished", "twice"))]
    with OneNode(1) as cluster:
        node, = cluster.nodes
        api = FakeApi(CERTIFICATE, [node_object("n1", address=node.address)], things=things)
        with api, Kube(PROGRAMS[0], api, node.root("/run/weft/kube.sock")):
            node.agent.wait_ready()
            check_leaks(cluster, api)
