# SPDX-License-Identifier: Apache-2.0
"""Weft's life on a cluster, by its manifests: what it may do, what it logs, delete and apply again,
and removal for good."""

import base64
import os
import re

import pytest

from wefttest import traffic, wait_until
from wefttest.kube import admission, pods, weft, workloads
from wefttest.kube.kubernetes import WAIT_S, Kubernetes
from wefttest.layout import RANGE

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600)]

AS_WEFT = "--as=system:serviceaccount:weft:weft"
CAP_NET_ADMIN = 1 << 12
FILES = ["/var/lib/weft", "/run/weft", "/opt/cni/bin/weft", "/etc/cni/net.d/10-weft.conflist"]


@pytest.fixture(scope="module")
def empty_kube():
    with Kubernetes(2) as made:
        weft.load_image(made)
        weft.name_leaders(made, "n1")
        yield made


@pytest.fixture(scope="module")
def footprints_before(empty_kube):
    return [weft.footprint(empty_kube, node) for node in empty_kube.nodes]


@pytest.fixture(scope="module")
def kube(empty_kube, footprints_before):
    weft.install(empty_kube)
    return empty_kube


def delete(kube, manifest):
    kube.kubectl("delete", "-f", manifest)


def test_rights_are_those_of_the_list(kube, request):
    """The lines of rbac.txt that are not about Weft are the rights of every service account."""
    listed = request.path.with_name("rbac.txt").read_text().splitlines()
    said = kube.kubectl("auth", "can-i", "--list", AS_WEFT, "-n", "weft")
    assert sorted(" ".join(line.split()) for line in said.splitlines()[1:]) == [
        line for line in listed if not line.startswith("#")]
    for what in ("nodes", "secrets", "pods"):
        assert kube.kubectl("auth", "can-i", "update", what, AS_WEFT, check=False).stdout == "no\n"


@pytest.mark.parametrize("program, capabilities, uid, has_token", [
    pytest.param("weftd", CAP_NET_ADMIN, "60785", False, id="weftd"),
    pytest.param("weft-kube", 0, "6786", True, id="weft-kube")])
def test_program_is_confined(kube, program, capabilities, uid, has_token):
    for node in kube.nodes:
        proc = node.proc_of(program)
        status = dict(re.findall(r"(?m)^(\w+):\t(.*)", node.run("cat", f"{proc}/status")))
        assert {int(status[name], 16) for name in ("CapEff", "CapPrm", "CapBnd")} == {capabilities}
        assert (status["NoNewPrivs"], status["Seccomp"]) == ("1", "2")
        assert status["Uid"].split()[1] == uid
        done = node.run("test", "-e", f"{proc}/root{admission.TOKEN}", check=False)
        assert (done.returncode == 0) == has_token
        done = node.run("touch", f"{proc}/root/usr/sbin/here", check=False)
        assert "Read-only file system" in done.stderr


def test_token_writes_only_the_condition_of_its_node(kube):
    admission.assert_writes_only_own_condition(kube)


def test_token_creates_no_other_configmap(kube):
    admission.assert_creates_no_other_configmap(kube)


def test_token_reaches_no_other_secret(kube):
    admission.assert_reaches_no_other_secret(kube)


def test_agents_demand_a_secret_that_no_log_shows(kube):
    secret = weft.secret(kube)
    assert re.fullmatch(r"[0-9a-f]{64}\n", secret)
    assert [len(node.agent.status()["keys"]) for node in kube.nodes] == [1, 1]
    for container in ("weftd", "weft-kube"):
        logs = weft.logs(kube, container)
        for node in kube.nodes:
            assert secret[:16] not in logs[node.name]
            assert base64.b64encode(secret.encode()).decode()[:20] not in logs[node.name]


class TestWithPods:
    @pytest.fixture(scope="class")
    def some_pods(self, kube):
        workloads.start_idle_pods(kube, 8)
        yield pods.running(kube, "default")
        workloads.end_idle_pods(kube)

    def test_log_has_range_blocks_and_addresses(self, kube, some_pods):
        """Users of Weave Net look for them with kubectl logs and grep."""
        logs = weft.logs(kube)
        for node in kube.nodes:
            assert RANGE in logs[node.name]
            own = [block["prefix"] for block in node.agent.status("ipam")["blocks"] if block["own"]]
            grants = set(re.findall(r"ipalloc: block (\S+)(?: \(with (\d+) more\))? is ours",
                                    logs[node.name]))
            assert sum(1 + int(more or 0) for first, more in grants if first in own) == len(own)
        for pod in some_pods:
            values = ("ipalloc", f"{pod.address} ", f"default/{pod.name}")
            assert any(all(value in line for value in values)
                       for line in logs[pod.node.name].splitlines()), values

    def test_second_apply_changes_nothing(self, kube):
        said = kube.kubectl("apply", "-f", weft.MANIFEST)
        assert {line.split()[-1] for line in said.splitlines()} == {"unchanged"}

    def test_delete_and_apply_keep_cluster_blocks_and_traffic(self, kube, some_pods):
        def blocks():
            return [node.agent.status("ipam")["blocks"] for node in kube.nodes]
        old_head, old_blocks = weft.head(kube), blocks()
        with traffic.Stream(some_pods[0], some_pods[-1]) as stream:
            delete(kube, weft.MANIFEST)
            weft.install(kube)
            head = wait_until(lambda: weft.head(kube), WAIT_S, "the ledger is stored again")
            stream.assert_no_loss()
        assert head["cluster"] == old_head["cluster"]
        assert blocks() == old_blocks


def files_on(node):
    return [path for path in FILES if os.path.exists(node.root(path))]


def wait_reset(kube):
    kube.wait_rolled_out("weft-reset", "ds/weft-reset")
    assert [files_on(node) for node in kube.nodes] == [[], []]


@pytest.mark.story
class TestReset:
    def test_nodes_have_the_condition_of_weft(self, kube):
        def has_condition(node):
            found = kube.conditions(node).get("NetworkUnavailable", {})
            return (found.get("status"), found.get("reason")) == ("False", "WeftIsUp")
        wait_until(lambda: all(map(has_condition, kube.nodes)), WAIT_S, "Weft's condition")

    def test_waits_while_weft_is_installed(self, kube):
        kube.kubectl("apply", "-f", weft.RESET)
        weft.wait_logs(kube, "weft-reset", "ds/weft-reset", "condition",
                       "Binding weft still exists")
        assert [files_on(node) for node in kube.nodes] == [FILES, FILES]

    def test_cleans_once_weft_is_deleted(self, kube):
        delete(kube, weft.MANIFEST)
        wait_reset(kube)

    def test_forgotten_reset_spares_a_new_weft_and_is_not_ready(self, kube):
        weft.install(kube)
        kube.wait("jsonpath={.status.numberReady}=0", "-n", "weft-reset", "ds/weft-reset")
        wait_until(lambda: "Weft was started here after the reset" in kube.kubectl(
            "-n", "weft-reset", "logs", "ds/weft-reset", "--all-pods", check=False).stdout,
            WAIT_S, "the reset says why", poll_s=1)
        delete(kube, weft.RESET)
        assert [node.agent.status()["state"] for node in kube.nodes] == ["ready"] * 2

    def test_leaves_every_node_as_it_was(self, kube, footprints_before):
        delete(kube, weft.MANIFEST)
        kube.kubectl("apply", "-f", weft.RESET)
        wait_reset(kube)
        delete(kube, weft.RESET)
        assert [weft.footprint(kube, node) for node in kube.nodes] == footprints_before
