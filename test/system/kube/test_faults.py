# SPDX-License-Identifier: Apache-2.0
"""A cluster's usual faults: agents die, a Node is deleted and comes back, pods come and go by
dozens, and the API server hangs."""

import json

import pytest

from wefttest import NotYet, is_long, traffic, wait_until
from wefttest.kube import kubectl, nodes, objects, pods, weft
from wefttest.kube.kubernetes import WAIT_S
from wefttest.kube.workloads import (
    NAMESPACE,
    Workloads,
    end_idle_pods,
    exactly_running,
    start_idle_pods,
    watch_idle_pods,
)

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600)]

PODS = 60


@pytest.fixture(scope="module")
def kube():
    with weft.installed(3, "nftables", control_plane_joins=True) as made:
        yield made


@pytest.fixture(scope="module")
def workloads(kube):
    return Workloads(kube)


@pytest.fixture
def stream(workloads):
    with traffic.Stream(workloads.clients["n1"], workloads.clients["n3"]) as running:
        yield running


def roll_agents(kube):
    before = set(weft.agent_pods(kube).values())
    kube.kubectl("-n", "weft", "rollout", "restart", "ds/weft")
    weft.wait_rolled_out(kube)
    assert not before & set(weft.agent_pods(kube).values())


def delete_node(kube, node):
    """Its kubelet is away, and the machine runs on."""
    node.daemons["kubelet"].kill()
    kube.kubectl("delete", "node", node.name)


def register_again(kube, node):
    node.daemons["kubelet"].start()
    kube.wait_registered([node])
    kube.wait_nodes_ready()


def wait_pods_agree(kube, node):
    """The API server, the agent's pods and its blocks. Each try asks all three anew, because pods
    of a deleted node may be moving here."""
    def agree():
        wanted = {"{namespace}/{name}".format(**pod["metadata"]): pod["status"]["podIP"]
                  for pod in kube.get("pods", "-A", f"--field-selector=spec.nodeName={node.name}")
                  ["items"] if pods.is_running(pod) and not pod["spec"].get("hostNetwork")}
        held = {pod["pod"]: pod["ip"] for pod in node.agent.status("pods")["pods"]}
        if held != wanted:
            return NotYet(f"only the agent has {sorted(held.items() - wanted.items())}, only "
                          f"the API server {sorted(wanted.items() - held.items())}")
        used = sum(block["used"] for block in node.agent.status("ipam")["blocks"] if block["own"])
        return used == len(wanted) or NotYet(f"{len(wanted)} pods, {used} addresses used")
    wait_until(agree, 120, f"the pods of {node.name}")


def test_killed_and_replaced_agents_lose_no_packet(kube, stream):
    for name in ("n1", "n3"):
        kube.node(name).agent.crash_in_pod()
    kube.kubectl("-n", "weft", "delete", "pod", weft.agent_pods(kube)["n1"])
    weft.wait_rolled_out(kube)
    roll_agents(kube)
    stream.wait_more(500)
    stream.assert_no_loss()


def test_odd_node_disturbs_neither_list_nor_watch(kube):
    """A kubelet may give its own Node a text with a NUL, and more than a megabyte of JSON."""
    def annotate(text):
        kube.kubectl("patch", "node", "n2", "--type=merge", "--patch-file=/dev/stdin",
                     stdin=json.dumps({"metadata": {"annotations": {"weft.test/odd": text}}}))

    def wait_all_say(words):
        wait_until(lambda: all(words in log for log in weft.logs(kube, "weft-kube").values()),
                   WAIT_S, f"each weft-kube to say '{words}'", poll_s=1)
    annotate("a\0" + "\1" * 200_000)
    try:
        roll_agents(kube)
        wait_all_say("3 nodes")
        annotate("b\0")
        kube.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "passing"}})
        kube.kubectl("delete", "node", "passing")
        wait_all_say("node passing was deleted")
        assert "cannot be read" not in str(weft.logs(kube, "weft-kube"))
    finally:
        annotate(None)


def test_node_that_registers_again_keeps_its_pods(kube, workloads, stream):
    """It was deleted by mistake, and comes back with the same name and another UID."""
    def uid():
        return kube.get("node", "n3")["metadata"]["uid"]

    def clients():
        return [(pod.name, pod.address) for pod in workloads.pods_of("client")]
    old_uid, old_clients = uid(), clients()
    delete_node(kube, kube.node("n3"))
    register_again(kube, kube.node("n3"))
    stream.assert_no_loss()
    assert uid() != old_uid
    assert clients() == old_clients
    workloads.assert_clients_connect()


@pytest.mark.story
class TestDeletedNode:
    def test_pods_come_and_go_on_the_others(self, kube, workloads):
        *others, gone = kube.nodes
        delete_node(kube, gone)
        old_uids = {pod["metadata"]["uid"] for pod in start_idle_pods(kube, PODS)}
        with watch_idle_pods(kube) as watch:
            kube.kubectl("delete", "pods", "-l", "app=idle", "--wait=false")
            watch.process.kill()  # as the API server does on a loaded machine
            watch.until(exactly_running(PODS, old_uids), WAIT_S, "as many other pods run")
        for node in others:
            wait_pods_agree(kube, node)
        end_idle_pods(kube)
        for node in others:
            wait_pods_agree(kube, node)

    def test_its_pods_move_to_the_others(self, kube):
        def have_moved(found):
            left = [pod for pod in found if pod["spec"].get("nodeName") == "n3"]
            ready = [pod for pod in found
                     if pods.is_running(pod) and pod["status"]["containerStatuses"][0]["ready"]]
            return (len(left), len(ready)) == (0, 6) or NotYet(f"{len(left)} are still there")
        if not is_long():
            nodes.delete_pods(kube, kube.node("n3"))
        with kubectl.Watch(kube, "pods", "-n", NAMESPACE, "-l", "app=web") as watch:
            watch.until(have_moved, WAIT_S, "the pods of n3 run elsewhere")

    def test_old_and_new_pods_work_when_it_is_back(self, kube, workloads):
        register_again(kube, kube.node("n3"))
        weft.wait_rolled_out(kube)
        kube.apply(objects.pod(NAMESPACE, "late", "n3", {"app": "late"}, objects.container(
            *objects.SERVE, readinessProbe={"httpGet": {"path": "/hostname", "port": 8080},
                                            "periodSeconds": 1})))
        kube.wait("condition=Ready", "-n", NAMESPACE, "pod/late")
        kube.wait_rolled_out(NAMESPACE, "ds/client")
        workloads.find_pods()
        late, = workloads.pods_of("late")
        for client in workloads.clients.values():
            assert pods.source_seen(client, late.address) == client.address
            assert traffic.ping(late, client.address) is None
        workloads.assert_clients_connect()
        for node in kube.nodes:
            wait_pods_agree(kube, node)


def test_network_works_while_the_api_server_hangs(kube, workloads, stream):
    """The stream is the clock, with 1,000 packets a second."""
    server, node = kube.control.daemons["kube-apiserver"], kube.node("n1")
    server.pause()
    try:
        node.agent.crash_in_pod()
        nodes.assert_attach_works(node, workloads.clients["n3"])
        while stream.heard < (120_000 if is_long() else 10_000):
            stream.wait_more(500)
    finally:
        server.resume()
    kube.wait_api()
    kube.wait_nodes_ready()
    stream.assert_no_loss()
