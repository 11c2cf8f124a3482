# SPDX-License-Identifier: Apache-2.0
"""From the real Weave Net that WEAVER names to Weft, with the commands that Weft prints. No request
through a Service may fail.

Weave and kube-proxy run as processes of the nodes. So the test ends Weave when its DaemonSet, which
holds only a pause, is deleted, and it restarts kube-proxy instead of editing a ConfigMap.
"""

import json
import os
import re
from ipaddress import ip_address, ip_network

import pytest

from wefttest import NotYet, wait_until
from wefttest.kube import objects, pods, weft
from wefttest.kube.kubernetes import WAIT_S, Kubernetes
from wefttest.kube.load import LoadedService
from wefttest.kube.networks import CNI_BIN, CONFLISTS
from wefttest.weave import migration, weave_real, weave_standin

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]


@pytest.fixture(scope="module")
def kube():
    weave_real.weaver()  # Without Weave Net, skip before a cluster starts.
    with Kubernetes(3) as made:
        weft.load_image(made)
        made.switch_proxy("iptables", weave_standin.RANGE)
        yield made


@pytest.fixture(scope="module")
def weave(kube):
    made = weave_real.RealWeave(kube.nodes, False, CONFLISTS, CNI_BIN).install()
    kube.wait_nodes_ready()
    kube.apply(objects.workload("DaemonSet", "kube-system", "weave-net", objects.container(),
                                hostNetwork=True, terminationGracePeriodSeconds=1))
    return made


@pytest.fixture(scope="module", autouse=True)
def service(kube, weave):
    with LoadedService(kube) as made:
        yield made


def wait_step(kube, name):
    def reached():
        plan = json.loads(weft.weftctl(kube, "migrate", "-o", "json").stdout or "{}")
        return plan if plan.get("step") == name else NotYet(str(plan))
    return wait_until(reached, WAIT_S, f"the step '{name}'", poll_s=1)


def test_agents_refuse_the_range_of_weave_and_name_the_cure(kube):
    def hint():
        log = kube.kubectl("-n", "weft", "logs", "ds/weft", "-c", "weftd", check=False).stdout
        return re.search(r"'(kubectl [^']*)'", log) or NotYet(log)
    kube.kubectl("apply", "-f", weft.MANIFEST)
    kube.shell(wait_until(hint, WAIT_S, "a command in the log", poll_s=1)[1], weft.MANIFESTS)
    weft.wait_rolled_out(kube)


def test_kube_proxy_must_learn_both_ranges(kube):
    assert f",{migration.BOTH}," in wait_step(kube, "proxy")["commands"][0]
    kube.switch_proxy("iptables", migration.BOTH)


@pytest.mark.parametrize("name", ["n1", "n2", "n3"])
def test_node_moves(kube, service, name):
    assert wait_step(kube, "move")["node"] == name
    command = migration.printed_command(weft.weftctl(kube, "migrate").stdout)
    service.stop(name)
    kube.shell(command, weft.MANIFESTS)
    service.assert_serves()
    for pod in pods.running(kube, "default"):
        assert pod.node.name != name or ip_address(pod.address) in ip_network(migration.RANGE)


def test_weave_is_removed(kube, weave, service):
    for command in wait_step(kube, "remove")["commands"]:
        kube.shell(command, weft.MANIFESTS)
        if "delete daemonset weave-net" in command:
            weave.stop()
    wait_step(kube, "done")
    service.assert_serves()
    service.stop()
    for node in kube.nodes:
        assert sorted(os.listdir(node.root(CONFLISTS))) == [migration.SWITCH, "10-weft.conflist"]
