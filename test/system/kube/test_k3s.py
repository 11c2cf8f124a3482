# SPDX-License-Identifier: Apache-2.0
"""The journey of docs/install/k3s.md on the real k3s, which begins with flannel running."""

import json
import shutil
import time

import pytest

from wefttest import NotYet, image, step, wait_until
from wefttest.install.blocks import Manual
from wefttest.kube import k3s, pods, sample, weft
from wefttest.kube.kubernetes import WAIT_S
from wefttest.kube.sample import NAMESPACE
from wefttest.kube.workloads import install_dns

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(1800)]

PAGE = "docs/install/k3s.md"
DEFAULT_RANGE = "10.32."


@pytest.fixture(scope="module")
def kube():
    with k3s.K3s() as made:
        image.build(made.path("weft.tar"))
        for node in made.nodes:
            for path in (made.path("weft.tar"), weft.MANIFEST, weft.RESET):
                shutil.copy(path, node.disk)
        yield made


@pytest.fixture(scope="module")
def manual():
    return Manual()


@pytest.fixture(scope="module")
def follow(kube, manual):
    """Types a block of the page, by default on the server."""
    def type_block(first_words, nodes=None):
        return [kube.type(node, manual.take(PAGE, first_words)) for node in nodes or [kube.control]]
    return type_block


def start_application(kube):
    kube.wait_nodes_ready()
    install_dns(kube)
    sample.Sample(kube, restartPolicy="Always").assert_policy_works()


def wait_application(kube, network):
    """Its policy holds, and the server's host reaches the other node's pods, as webhooks need."""
    def run(pod, *argv):
        return kube.kubectl("-n", NAMESPACE, "exec", pod, "--", *argv, check=False).stdout

    def works():
        said = run("web", "busybox", "timeout", "3", "wget", "-qO-",
                   f"http://db:{pods.HTTP_PORT}/hostname")
        return said == "db" or NotYet(said)
    wait_until(works, WAIT_S, "web reaches db by its Service's name", poll_s=1)
    for node in kube.nodes:
        assert ("cni0" in node.run("ip", "link")) == (network == "flannel")
        assert bool(node.weft_links()) == (network == "weft")
    kube.wait("condition=Ready", "-n", NAMESPACE, "pod", "--all")
    other, = pods.running(kube, NAMESPACE, "--field-selector=metadata.name=other")
    wait_until(lambda: not pods.try_http(other, sample.service_address(kube)), WAIT_S,
               "the policy refuses other")
    open_pod = next(pod for pod in pods.running(kube, "kube-system") if pod.node.name == "n2")
    wait_until(lambda: pods.try_http(kube.control, open_pod.address, path="health"), WAIT_S,
               "the server reaches CoreDNS on the agent")


def snapshot(kube):
    """What a trial of Weft must not change."""
    nodes = [(node["metadata"]["annotations"], node["metadata"]["labels"], node["spec"],
              [(one["type"], one["status"]) for one in node["status"]["conditions"]])
             for node in kube.get("nodes")["items"]]
    kinds = "clusterroles,clusterrolebindings,validatingadmissionpolicies,namespaces,roles,pods"
    return (nodes, kube.kubectl("get", "-A", "-o", "name", kinds),
            [(node.run("ip", "route"), node.run("ip", "rule"), node.run("nft", "list", "tables"))
             for node in kube.nodes])


def wait_status(kube, condition):
    """On all nodes. Returns what status and doctor print there."""
    kube.wait("jsonpath={.status.currentNumberScheduled}=2", "-n", "weft", "ds/weft")
    printed = ""
    for pod in weft.agent_pods(kube).values():
        weft.wait_answer(kube, ["status"], condition, code=3, pod=pod)
        printed += "".join(weft.weftctl(kube, *argv, pod=pod).stdout
                           for argv in (["status"], ["status", "-v"], ["doctor"], ["ipam"]))
    step(printed)
    return " ".join(printed.split())


def move(kube, follow):
    follow("kubectl apply -f weft.yaml")
    follow("mkdir -p /etc/rancher")
    begun = time.monotonic()
    kube.reboot_all()
    wait_application(kube, "weft")
    step(f"the outage has lasted {time.monotonic() - begun:.0f} s at most")
    assert "all is well on 2 nodes" in follow("kubectl -n weft rollout")[0]


def test_server_tells_the_port_that_nodes_dial(kube):
    """weft-kube reads it there. k3s runs the server itself on another port, behind a proxy."""
    told = json.loads(kube.kubectl("get", "--raw", "/api"))
    assert told["serverAddressByClientCIDRs"][0]["serverAddress"].endswith(":6443")


def test_flannel_works(kube):
    start_application(kube)
    wait_application(kube, "flannel")


def test_weft_waits_beside_flannel_and_leaves_no_trace(kube, follow):
    before = snapshot(kube)
    follow("k3s ctr", kube.nodes)
    follow("kubectl apply -f weft.yaml")
    printed = wait_status(kube, lambda status: "flannel is using" in status["detail"])
    assert "flannel-backend=none" in printed and PAGE in printed
    for harmful in (DEFAULT_RANGE, "clusterCIDR", "WEFT_ALLOW_OVERLAP", "WEFT_RANGE", "link del"):
        assert harmful not in printed
    # After a minute, an agent that had been ready would report its Node as unavailable.
    wait_status(kube, lambda status: status["uptime_ms"] > 70_000)
    kube.type(kube.control, "kubectl delete -f weft.yaml")
    assert snapshot(kube) == before
    kube.apply(sample.pod("new", "", {}))
    kube.wait("condition=Ready", "-n", NAMESPACE, "pod/new")
    kube.kubectl("-n", NAMESPACE, "delete", "pod", "new")


def test_move_to_weft(kube, follow):
    move(kube, follow)


def test_way_back(kube, follow):
    follow("kubectl delete -f weft.yaml")
    follow("rm /etc/rancher")
    kube.reboot_all()
    wait_application(kube, "flannel")


def test_uninstall_leaves_nothing_for_the_next_flannel(kube, follow, manual):
    move(kube, follow)
    for node in kube.nodes:
        kube.uninstall(node)
    follow("rm -rf /var/lib/weft", kube.nodes)
    for node in kube.nodes:
        assert node.run("find", "/opt/cni", "/etc/cni", "-type", "f") == ""
        kube.install(node, kube.archives)
    kube.reboot_all()
    start_application(kube)
    wait_application(kube, "flannel")
    assert manual.left(PAGE) == []


def test_another_range_beside_flannel_is_not_called_well(kube, follow):
    follow("k3s ctr", kube.nodes)
    line = '        - {name: WEFT_KUBE, value: "on"}\n'
    kube.kubectl("apply", "-f", "-", stdin=weft.manifest().replace(
        line, line + "        - {name: WEFT_RANGE, value: 10.48.0.0/12}\n"))
    printed = wait_status(kube, lambda status: "does not call Weft" in json.dumps(status["faults"]))
    assert "/etc/cni/net.d and /opt/cni/bin" in printed and PAGE in printed
