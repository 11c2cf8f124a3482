# SPDX-License-Identifier: Apache-2.0
"""The unchanged weft.yaml on a cluster that somebody else's installer has made. Kubernetes is
real, and the platform is imitated by the traits of several:

  Talos, RKE2   no ConfigMap names the range, and no CNI plugin is installed
  Hetzner       a route for 10.0.0.0/8, a private card, and Nodes that wait for their addresses
  RHEL          rp_filter=1
  EKS, AKS      a virtual node
"""

import json

import pytest

from wefttest import NotYet, wait_until
from wefttest.kube import bare, chart, sample, weft
from wefttest.kube.components import POD_RANGE
from wefttest.kube.kubernetes import OUTSIDE, WAIT_S, Kubernetes

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]

PRIVATE = "192.168.77"


class CloudKubernetes(Kubernetes):
    def address_flag(self, node):
        return "--cloud-provider=external"


@pytest.fixture(scope="module")
def kube():
    chart.helm_directory()  # Without helm, skip before a cluster starts.
    with CloudKubernetes(2, pod_range=POD_RANGE) as made:
        weft.load_image(made)
        for node in made.nodes:
            node.run("rm", "-r", "/opt/cni")
            node.ip(f"route add 10.0.0.0/8 via {OUTSIDE}")
            node.sysctl("net/ipv4/conf/all/rp_filter", 1)
        yield made


@pytest.fixture(scope="module")
def shell(kube):
    return chart.HelmShell(kube)


@pytest.fixture(scope="module")
def app(kube):
    return sample.Sample(kube)


def wait_event(kube, value):
    """Returns the name of a Node whose Event names this value of the chart."""
    def find():
        events = kube.get("events", "--field-selector=reason=WeftIsDown")["items"]
        return next((event["involvedObject"]["name"] for event in events
                     if f"(Helm value: {value})" in event["message"]), NotYet(str(events)))
    return wait_until(find, WAIT_S, f"an Event about {value}", poll_s=2)


def assert_no_restart(kube):
    assert {container["restartCount"] for pod in kube.get("pods", "-n", "weft")["items"]
            for container in pod["status"]["containerStatuses"]} == {0}


def test_unknown_range_is_asked_for(kube):
    kube.kubectl("apply", "-f", weft.MANIFEST)
    wait_event(kube, "range")
    for node in kube.nodes:
        assert node.weft_links() == []


def test_nodes_without_addresses_take_the_range_of_kube_proxy(kube):
    kube.switch_proxy("nftables", POD_RANGE)
    kube.wait_nodes_ready()
    assert "InternalIP" not in json.dumps(kube.get("nodes"))
    assert [node.agent.status()["range"] for node in kube.nodes] == [POD_RANGE] * 2
    assert_no_restart(kube)


def test_pods_work(app):
    app.assert_policy_works()
    assert "UP" in app.web.json("ip", "-j", "link", "show", "lo")[0]["flags"]


def test_cloud_controller_comes(kube):
    for node in kube.nodes:
        kube.kubectl("patch", "node", node.name, "--subresource=status", "-p", json.dumps(
            {"status": {"addresses": [{"type": "InternalIP", "address": node.address}]}}))
    weft.wait_well(kube)


def test_missing_interface_stops_the_rollout(kube, shell, app):
    bare.create(kube, "Node", "virtual", metadata={"name": "virtual", "labels": {
        "kubernetes.io/os": "linux", "type": "virtual-kubelet"}})
    shell.type("kubectl -n weft set env daemonset/weft -c weftd WEFT_IFACE=eth1")
    name = wait_event(kube, "env.WEFT_IFACE")
    assert "eth1" in shell.type(f"! kubectl weft status --node {name} 2>&1")
    sample.wait_served(app.web, app.db.address)


def test_pods_move_to_that_interface_when_it_comes(kube, shell, app):
    n1, n2 = kube.nodes
    kube.underlay.ip(f"link add eth1 netns {n1.init} type veth peer name eth1 netns {n2.init}")
    for node in kube.nodes:
        node.ip(f"addr add {PRIVATE}.{node.name[1:]}/24 dev eth1\nlink set eth1 up")
    weft.wait_rolled_out(kube)
    weft.wait_well(kube)
    assert f"dst {PRIVATE}.2" in n1.run("bridge", "fdb")
    sample.wait_served(app.web, app.db.address)
    assert_no_restart(kube)


def test_plugin_asks_the_leader_or_the_named_node(kube, shell):
    for flag, name in (("", weft.leader(kube).name), ("--node n1", "n1"), ("--node=n2", "n2")):
        assert json.loads(shell.type(f"kubectl weft status -o json {flag}"))["name"] == name
    assert "n3" in shell.type("! kubectl weft status --node n3 2>&1")
    assert "has no option --namespace" in shell.type("! kubectl weft -n weft status 2>&1")


def test_plugin_writes_files_on_the_workstation(shell):
    shell.type("""kubectl weft ledger save backup; test -s backup
                  kubectl weft doctor --bundle report || test -s report""")
