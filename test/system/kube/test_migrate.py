# SPDX-License-Identifier: Apache-2.0
"""From the real flannel, and from the real Weave Net that WEAVER names, to Weft on a cluster of
kubeadm, with the commands of the guide as they stand. One node also goes back. But first somebody
applies Weft without having read the guide."""

import datetime
import os
import pathlib
import re
import time
from ipaddress import ip_address, ip_network

import pytest

from wefttest import SOURCE, NotYet, wait_until
from wefttest.install.blocks import blocks_of
from wefttest.kube import cache, networks, objects, pods, weave, weft
from wefttest.kube.components import POD_RANGE
from wefttest.kube.kubeadm import Kubeadm
from wefttest.kube.kubernetes import WAIT_S
from wefttest.kube.networks import CNI_BIN, CONFLISTS
from wefttest.kube.pods import HOST_PORT, HTTP_PORT
from wefttest.kube.sample import Sample
from wefttest.place import shared_state

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]

GUIDE, NEW_RANGE = "docs/install/migrate.md", "10.48.0.0/12"
BLOCKS = ("install", "label", "drain", "reboot", "uncordon", "remove", "finish", "back")
UNREADY_S = 60  # After this, weft-kube marks the Node of an agent that used to be ready.
# A drain leaves these pods behind, as it does those of an ingress controller.
EDGE = objects.workload("DaemonSet", "default", "edge", objects.container(
    *objects.SERVE, ports=[{"containerPort": HTTP_PORT, "hostPort": HOST_PORT}]),
    terminationGracePeriodSeconds=1)


class Guide:
    def __init__(self, network):
        self.text = pathlib.Path(SOURCE, GUIDE).read_text("utf-8")
        rows = re.findall(r"(?m)^\| `(OLD_\w+)` \| `(.+)` \| `(.+)` \|$", self.text)
        self.values = {row[0]: row[1 + (network == "flannel")] for row in rows}
        self.blocks = dict(zip(BLOCKS, blocks_of(GUIDE), strict=True))

    def fill(self, text, node=""):
        return re.sub(r"OLD_\w+", lambda word: self.values[word[0]], text).replace("NODE", node)

    def commands(self, block, node=""):
        return self.fill(self.blocks[block], node)

    def write_manifest(self, directory, without=None):
        """weft.yaml, with the variables that the guide adds."""
        lines = self.fill(re.search(r"(?s)```yaml\n(.*?)```", self.text)[1]).splitlines(True)
        added = "".join(" " * 8 + line for line in lines if not without or without not in line)
        pathlib.Path(directory, "weft.yaml").write_text(
            re.sub(r".*name: WEFT_NAMESPACE.*\n", lambda line: line[0] + added, weft.manifest()))


@pytest.fixture(scope="module", params=["flannel", "weave"])
def network(request):
    if request.param == "weave":
        weave.weaver()  # Skip before a cluster starts.
    elif reason := cache.missing_peers():
        pytest.skip(reason)
    return request.param


@pytest.fixture(scope="module")
def guide(network):
    return Guide(network)


def install_flannel(kube):
    networks.load_image(kube, os.path.join(cache.peers(), "flannel.tar"))
    for node in kube.nodes:
        networks.install_bridge_plugins(node)
    networks.apply(kube, networks.FLANNEL)


@pytest.fixture(scope="module")
def kube(network, guide):
    with Kubeadm("1.34.3", POD_RANGE if network == "flannel" else "") as made:
        weft.load_image(made)
        made.join(made.node("n2"))
        made.kubectl("taint", "node", "n1", f"{weft.CONTROL_PLANE}-")
        (install_flannel if network == "flannel" else weave.install)(made)
        made.apply(EDGE, objects.service("default", "edge", [objects.port(HTTP_PORT)]))
        assert_all_connect(made, guide.values["OLD_RANGE"])
        yield made


def wait_edge(kube, name, pod_range):
    """This node's pod, once it has an address in that range and answers at its host port."""
    selector = ("-l", "app=edge", f"--field-selector=spec.nodeName={name}")

    def is_there():
        found = [pod for pod in kube.get("pods", *selector)["items"] if pods.is_running(pod)
                 and ip_address(pod["status"]["podIP"]) in ip_network(pod_range)]
        if not found or found[0]["status"]["podIP"] not in pods.namespaces(kube.node(name)):
            return NotYet("no such pod")
        return pods.try_http(kube.outside, kube.node(name).address, HOST_PORT)
    wait_until(is_there, WAIT_S, f"a pod on {name} in {pod_range}", poll_s=2)
    return pods.running(kube, "default", *selector)[0]


def wait_reaches(place, address, pod):
    wait_until(lambda: (said := pods.try_http(place, address)) == pod.name or NotYet(said), WAIT_S,
               f"{place.name} reaches {pod.name} at {address}")


def assert_reaches(kube, source, target):
    """From the pod and from its node, directly and through the Service."""
    for place in (source, source.node):
        for address in (target.address, kube.get("service", "edge")["spec"]["clusterIP"]):
            wait_reaches(place, address, target)


def assert_all_connect(kube, pod_range):
    one, other = (wait_edge(kube, name, pod_range) for name in ("n1", "n2"))
    assert_reaches(kube, one, other)
    assert_reaches(kube, other, one)


def move(kube, guide, name):
    node = kube.node(name)
    kube.shell(guide.commands("drain", name))
    node.run("sh", "-ec", "reboot() { :; }\n" + guide.commands("reboot"))
    kube.reboot(node)
    kube.shell(guide.commands("uncordon", name))
    wait_edge(kube, name, NEW_RANGE)
    assert not re.search("(?i)flannel|cni0|weave", node.run("sh", "-c", "ip link; iptables-save"))


def cluster_state(kube):
    """Weft may leave its CNI program, and its annotation on the control plane's Node. Nothing but
    Weft uses either."""
    found = set()
    for node in kube.nodes:
        its = kube.get("node", node.name)
        facts = [*shared_state(node, CONFLISTS, CNI_BIN), its["spec"], its["metadata"]["labels"],
                 *its["metadata"]["annotations"].items(),
                 *((one["type"], one["status"], one["reason"])
                   for one in its["status"]["conditions"])]
        found |= {f"{node.name}: {fact}" for fact in facts}
    return {line for line in found if not re.search(f"{CNI_BIN}/weft$|'weft/leaders'", line)}


def has_outlasted_its_minute(kube):
    """Nothing may happen at the end of that minute, so there is no event to wait for."""
    starts = [one["state"].get("running", {}).get("startedAt")
              for pod in kube.get("pods", "-n", "weft")["items"]
              for one in pod["status"].get("containerStatuses", ()) if one["name"] == "weft-kube"]
    return (len(starts) == len(kube.nodes) and all(starts) and
            time.time() - datetime.datetime.fromisoformat(max(starts)).timestamp() > UNREADY_S + 20)


def test_weft_that_was_never_ready_has_changed_nothing(kube, guide):
    kube.wait_rolled_out("kube-system", "deployment/coredns")
    before = cluster_state(kube)
    kube.kubectl("apply", "-f", weft.MANIFEST)
    wait_until(lambda: has_outlasted_its_minute(kube), WAIT_S + UNREADY_S, "a minute of weft-kube",
               poll_s=5)
    for node in kube.nodes:
        assert guide.values["OLD_RANGE"] in node.agent.status()["detail"]
    assert cluster_state(kube) ^ before == set()
    kube.kubectl("delete", "-f", weft.MANIFEST)
    assert cluster_state(kube) ^ before == set()
    kube.kubectl("run", "later", f"--image={objects.PAUSE}", "--image-pull-policy=Never")
    kube.wait("condition=Ready", "pod/later")
    kube.kubectl("delete", "pod/later")


def test_installing_weft_moves_nothing(kube, guide):
    guide.write_manifest(kube.path())
    kube.shell(guide.commands("install"), kube.path())
    kube.shell(guide.commands("label"))
    kube.kubectl("delete", "pods", "-l", "app=edge")
    assert_all_connect(kube, guide.values["OLD_RANGE"])


def test_only_the_old_pods_are_unreachable_from_a_moved_node(kube, guide):
    move(kube, guide, "n2")
    old, new = wait_edge(kube, "n1", guide.values["OLD_RANGE"]), wait_edge(kube, "n2", NEW_RANGE)
    assert_reaches(kube, old, new)
    wait_reaches(old.node, old.address, old)
    assert not pods.try_http(new, old.address)
    assert not pods.try_http(new.node, old.address)


def test_node_goes_back(kube, guide):
    node, conflist = kube.node("n2"), guide.fill(f"{CONFLISTS}/OLD_CONFLIST")
    kube.shell(guide.commands("back", "n2"))
    wait_until(lambda: os.path.exists(node.root(conflist)), WAIT_S, conflist, poll_s=1)
    kube.reboot(node)
    kube.shell(guide.commands("uncordon", "n2"))
    assert_all_connect(kube, guide.values["OLD_RANGE"])


def test_all_nodes_move(kube, guide):
    move(kube, guide, "n2")
    move(kube, guide, "n1")
    assert_all_connect(kube, NEW_RANGE)


def test_services_dns_and_policies_work_without_the_old_network(kube, guide):
    kube.shell(guide.commands("remove"))
    guide.write_manifest(kube.path(), without="WEFT_ALLOW_FROM")
    kube.shell(guide.commands("finish"), kube.path())
    app = Sample(kube)
    app.assert_in_range(NEW_RANGE)
    app.wait_dns()
    app.assert_policy_works()
    weft.wait_well(kube)
    for node in kube.nodes:
        assert kube.conditions(node)["NetworkUnavailable"]["reason"] == "WeftIsUp"
