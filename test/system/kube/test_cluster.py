# SPDX-License-Identifier: Apache-2.0
"""The test cluster itself, without Weft: it changes nothing on this machine, and leaves nothing on
any way out."""

import contextlib
import os
import re
import signal
import subprocess
import sys

import pytest

from wefttest import RigError, place, traffic, wait_until
from wefttest.kube import networks, pods, runs, workloads
from wefttest.kube.components import POD_RANGE
from wefttest.kube.kubernetes import Kubernetes
from wefttest.records import Records

pytestmark = [pytest.mark.search("variants"), pytest.mark.exclusive, pytest.mark.story]

# Sysctls that change by themselves, or belong to links.
VOLATILE = re.compile(r"^(fs/(dentry-state|file-nr|inode-.*|aio-nr|quota/.*|epoll/.*)|"
                      r"kernel/(ns_last_pid|pty/nr|random/.*|perf_.*|tainted|sched_.*)|"
                      r"net/netfilter/nf_conntrack_count|net/ipv[46]/(conf|neigh|route)/.*|"
                      r"vm/stat_refresh|debug/.*)$")
OUR_NAMES = re.compile(r"\b(n[123]|cp|lan|outside)(@|:|$)|10\.99\.0\.|kube-proxy")
# $1 the directory of the records
OWNER = """
import sys
from wefttest.kube import kubernetes, runs
runs.RECORDS.directory = sys.argv[1]
with kubernetes.Kubernetes(1) as kube:
    print("run", kube.id, flush=True)
    sys.stdin.read()
"""


def read_sysctls():
    """These include the host name."""
    found = {}
    for directory, _, names in os.walk("/proc/sys"):
        for path in (os.path.join(directory, name) for name in names):
            if not VOLATILE.match(key := os.path.relpath(path, "/proc/sys")):
                with contextlib.suppress(OSError), open(path, encoding="latin-1") as f:
                    found[key] = f.read()
    return found


def traces_of(kube):
    """Among this machine's links, routes, namespaces, tables and mounts. Others may work here too,
    so only what has our names counts."""
    lines = place.Place().run("sh", "-ec", "ip -o link; ip route show table all; ip netns list; "
                              "nft list tables; cat /proc/self/mounts; hostname").splitlines()
    return [line for line in lines if OUR_NAMES.search(line) or kube.id in line]


@contextlib.contextmanager
def other_owner(records):
    """Yields another process that has a cluster, and that cluster's id."""
    with subprocess.Popen([sys.executable, "-B", "-c", OWNER, records.directory], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
        line = next((line for line in owner.stdout if line.startswith("run ")), None)
        if not line:
            raise RigError(f"a cluster's owner ended with {owner.wait()}")
        yield owner, line.split()[1]


@pytest.fixture(scope="module")
def sysctls_before():
    return read_sysctls()


@pytest.fixture(scope="module")
def kube(sysctls_before):
    with Kubernetes(3, "nftables", pod_range=POD_RANGE) as made:
        yield made


def test_nodes_wait_for_a_network(kube):
    for node in kube.nodes:
        ready = kube.conditions(node)["Ready"]
        assert ready["status"] == "False" and "cni" in ready["message"].lower()
        assert node.run("ls", networks.CONFLISTS) == ""


def test_node_cannot_touch_this_machine(kube):
    node = kube.nodes[0]
    assert node.run("hostname") == "n1\n"
    assert node.run("touch", "/usr/here", check=False).returncode != 0
    assert node.run("sh", "-c", "echo 1 >/proc/sys/kernel/sysrq", check=False).returncode != 0
    assert "weft" not in node.run("cat", "/proc/self/cgroup")
    assert traces_of(kube) == []


def test_pods_run_with_a_network(kube):
    networks.install_static(kube)
    workloads.start_idle_pods(kube, 6)
    found = pods.running(kube, "default")
    assert {pod.node for pod in found} == set(kube.nodes)
    traffic.assert_all_answer([(a, b.address, b.name) for a in found for b in found])


def test_two_clusters_run_side_by_side(kube):
    with Kubernetes(1) as other:
        assert other.id != kube.id
        assert other.nodes[0].address == kube.nodes[0].address
        other.kubectl("get", "nodes")
    assert other.leftovers() == []
    assert runs.RECORDS.lives(kube.id)


def test_next_run_removes_what_kill_9_leaves(kube):
    with other_owner(runs.RECORDS) as (owner, dead):
        assert len(place.members(f"{runs.tag(dead)}-")) > 5
        owner.kill()
    wait_until(lambda: not place.members(f"{runs.tag(dead)}-"), 60, "its processes end")
    groups = runs.recorded_groups(dead)
    assert runs.leftovers(dead, groups) != []
    assert dead in runs.remove_dead()
    assert runs.leftovers(dead, groups) == []
    kube.kubectl("get", "nodes")


def test_close_leaves_nothing(kube):
    kube.close()
    assert kube.leftovers() == []
    assert [host.name for host in kube.hosts if host.killed] == []


def test_sigterm_leaves_nothing(tmp_path):
    """Nobody else has records here, so their directory goes too."""
    records = Records(str(tmp_path / "records"))
    with other_owner(records) as (owner, ended):
        groups = records.read(ended, "groups").splitlines()
        assert groups and runs.leftovers(ended, groups)
        owner.terminate()
        assert owner.wait(120) == 128 + signal.SIGTERM
    assert runs.leftovers(ended, groups) + os.listdir(tmp_path) == []


def test_this_machine_is_as_before(kube, sysctls_before):
    assert traces_of(kube) == []
    now = read_sysctls()
    assert {key: (value, now[key]) for key, value in sysctls_before.items()
            if now.get(key, value) != value} == {}
