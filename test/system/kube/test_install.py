# SPDX-License-Identifier: Apache-2.0
"""Weft's life on a cluster: what it may do, what it says, delete and apply again under a stream,
and removal for good, after which every node is as before."""

import base64
import os
import re

import pytest

from wefttest import NotYet, build_directory, step, traffic, wait_until
from wefttest.kube import faults, kubetest, pods, weft
from wefttest.kube.cache import HERE
from wefttest.kube.kubernetes import Kubernetes
from wefttest.layout import RANGE
from wefttest.shared.kube_install import (
    TOKEN,
    check_narrowed,
    check_secrets_narrowed,
    process,
    state,
)

pytestmark = [pytest.mark.root, pytest.mark.slow]

NAMESPACE = "default"
CAP_NET_ADMIN = f"{1 << 12:016x}"
NO_CAP = f"{0:016x}"
ACCOUNT = "system:serviceaccount:weft:weft"
LEFT = ("/var/lib/weft", "/run/weft", "/opt/cni/bin/weft", "/etc/cni/net.d/10-weft.conflist")
PODS = 8


# ---- what it may do

def rights(cluster):
    said = cluster.kubectl("auth", "can-i", "--list", f"--as={ACCOUNT}", "-n", weft.NAMESPACE)
    return sorted(" ".join(line.split()) for line in said.splitlines()[1:])


def check_rights(cluster):
    """The file's lines that are not about weft are the rights of every service account."""
    with open(os.path.join(HERE, "rbac.txt"), encoding="ascii") as f:
        wanted = [line for line in f.read().splitlines() if not line.startswith("#")]
    assert rights(cluster) == wanted, f"rights of {ACCOUNT} in its namespace"
    for what in ("nodes", "secrets", "pods"):
        done = cluster.kubectl("auth", "can-i", "update", what, f"--as={ACCOUNT}", check=False)
        assert done.stdout.strip() == "no", f"may it update {what}?"


def check_confinement(node):
    agent, agent_root = process(node, "weftd")
    kube, kube_root = process(node, "weft-kube")
    for status, capabilities, uid in ((agent, CAP_NET_ADMIN, "60785"), (kube, NO_CAP, "6786")):
        for name in ("CapEff", "CapPrm", "CapBnd"):
            assert status[name] == capabilities, f"{name} of {status['Name']}"
        assert (status["NoNewPrivs"], status["Seccomp"]) == ("1", "2"), status["Name"]
        assert status["Uid"].split()[1] == uid, f"user of {status['Name']}"
    for root, has_token in ((agent_root, False), (kube_root, True)):
        done = node.run("test", "-e", root + TOKEN, check=False)
        assert (done.returncode == 0) == has_token, f"a token in {root}"
        done = node.run("touch", f"{root}/usr/sbin/here", check=False)
        assert "Read-only file system" in done.stderr, f"{root} can be written: {done.stderr}"


# ---- what it says

def check_words(cluster, load):
    """As Weave's users found it: kubectl logs, grep."""
    logs = weft.logs(cluster)
    for node in cluster.nodes:
        assert RANGE in logs[node.name], f"{node.name} never says the range {RANGE}"
        own = [block["prefix"] for block in weft.ask(node, "ipam")["blocks"] if block["own"]]
        grants = re.findall(r"ipalloc: block (\S+)(?: \(with (\d+) more\))? is ours",
                            logs[node.name])
        assert sum(1 + int(more or 0) for first, more in set(grants) if first in own) == len(own), (
            f"the blocks in the log of {node.name}")
    for pod in load:
        name = f"{NAMESPACE}/{pod.name}"
        assert any("ipalloc" in line and f"{pod.address} given" in line and name in line
                   for line in logs[pod.machine.name].splitlines()), (
            f"no line of {pod.address} and {name}")


def check_secret(cluster):
    """Every agent demands a secret, and no container prints it."""
    encoded = cluster.get("secret", "weft", "-n", weft.NAMESPACE)["data"]["secret"]
    file = base64.b64decode(encoded).decode()
    assert re.fullmatch(r"[0-9a-f]{64}\n", file), "the Secret is not one line of 64 hex digits"
    for node in cluster.nodes:
        assert weft.ask(node, "status")["auth"] == "secret", f"auth of {node.name}"
    for container in ("weftd", "weft-kube"):
        logs = weft.logs(cluster, container)
        for node in cluster.nodes:
            assert file[:16] not in logs[node.name] and encoded[:20] not in logs[node.name], (
                f"{container} on {node.name} logs the secret")


# ---- delete and apply

def delete(cluster):
    cluster.kubectl("delete", "-f", weft.MANIFEST, "--timeout=60s")


def check_apply_again(cluster, load):
    """Nothing that runs notices. The cluster is the same one: the disks know it."""
    said = cluster.kubectl("apply", "-f", weft.MANIFEST)
    assert all(line.endswith("unchanged") for line in said.splitlines()), (
        f"applied twice, something changed:\n{said}")
    before = weft.head(cluster)
    blocks = [weft.ask(node, "ipam")["blocks"] for node in cluster.nodes]
    with traffic.Stream(load[0], load[-1]) as stream:
        delete(cluster)
        step("Weft deleted")
        weft.install(cluster)
        weft.wait_rolled_out(cluster)
        after = wait_until(lambda: weft.head(cluster), 60, "the ledger is stored again", poll_s=1)
        faults.must_lose_nothing(stream, "Weft was deleted and applied again")
    assert after["cluster"] == before["cluster"], "the cluster"
    assert [weft.ask(node, "ipam")["blocks"] for node in cluster.nodes] == blocks, "the blocks"


def has_condition(cluster, node):
    return any((c["type"], c["status"], c["reason"]) == ("NetworkUnavailable", "False", "WeftIsUp")
               for c in cluster.get("node", node.name)["status"]["conditions"])


def wait_reset_waits(cluster):
    """A reset beside a living Weft does nothing, also not when it finds a node without agent."""
    def waits():
        said = cluster.kubectl("-n", "weft-reset", "logs", "ds/weft-reset", "-c", "condition",
                               "--all-pods", check=False).stdout
        return said.count("Binding weft still exists") == len(cluster.nodes) or \
            NotYet(said[-300:])
    wait_until(waits, 60, "a reset that waits")
    for node in cluster.nodes:
        left = [path for path in LEFT if node.run("test", "-e", path, check=False).returncode]
        assert not left, f"{node.name} lost {left} while Weft was there"


def wait_clean(cluster):
    cluster.kubectl("-n", "weft-reset", "rollout", "status", "ds/weft-reset", "--timeout=60s")
    for node in cluster.nodes:
        left = [path for path in LEFT if node.run("test", "-e", path, check=False).returncode == 0]
        assert not left, f"{node.name} still has {left}"


def check_forgotten_reset(cluster):
    """Weft is applied again, and the reset is still there: it does nothing, and does not go on
    saying that nodes are clean."""
    weft.install(cluster)
    weft.wait_rolled_out(cluster)

    def tells():
        ready = cluster.get("ds", "weft-reset", "-n", "weft-reset")["status"]["numberReady"]
        said = cluster.kubectl("-n", "weft-reset", "logs", "ds/weft-reset", "--all-pods",
                               check=False).stdout
        return ready == 0 and "Weft was started here after the reset" in said or NotYet(
            f"{ready} ready, {said[-200:]}")
    wait_until(tells, 60, "the reset tells that it is over")
    cluster.kubectl("delete", "-f", weft.RESET, "--timeout=60s")
    for node in cluster.nodes:
        assert weft.ask(node, "status")["state"] == "ready", f"state of {node.name}"


def check_reset(cluster, before):
    for node in cluster.nodes:
        wait_until(lambda: has_condition(cluster, node) or NotYet("no"), 30,
                   f"Weft's condition of {node.name}")
    cluster.kubectl("apply", "-f", weft.RESET)
    wait_reset_waits(cluster)
    step("a reset beside a living Weft waits")
    delete(cluster)
    wait_clean(cluster)
    check_forgotten_reset(cluster)
    step("a reset that was forgotten touches nothing and says so")
    delete(cluster)
    cluster.kubectl("apply", "-f", weft.RESET)
    wait_clean(cluster)
    cluster.kubectl("delete", "-f", weft.RESET, "--timeout=60s")
    for node in cluster.nodes:
        assert state(cluster, node) == before[node.name], f"{node.name} after Weft was removed"


def run_steps():
    with kubetest.told(Kubernetes(2, build=build_directory())) as cluster:
        weft.load_image(cluster)
        weft.name_leaders(cluster, "n1")
        before = {node.name: state(cluster, node) for node in cluster.nodes}
        weft.install(cluster)
        weft.wait_rolled_out(cluster)
        check_rights(cluster)
        for node in cluster.nodes:
            check_confinement(node)
        check_narrowed(cluster)
        check_secrets_narrowed(cluster)
        step("it may do what the file says, and no more, and that to its own node alone")
        faults.start_load(cluster, PODS)
        load = pods.places(cluster, NAMESPACE)
        check_words(cluster, load)
        step("its log tells the range, the blocks and each address")
        check_secret(cluster)
        step("every agent demands the secret, and no log shows it")
        check_apply_again(cluster, load)
        faults.end_load(cluster)
        check_reset(cluster, before)
        step("removed: every node is as before")


def test_install():
    kubetest.main(run_steps)
