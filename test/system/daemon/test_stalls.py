# SPDX-License-Identifier: Apache-2.0
"""The agent while the kernel or the disk keeps it waiting."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from wefttest import Cluster, keys, wait_until
from wefttest.agent import SLOW_TURN
from wefttest.layout import TOOLS
from wefttest.lone import LoneAgent, lone_host
from wefttest.place import child_of
from wefttest.traffic import Dial, wait_open

pytestmark = pytest.mark.cores(0.25)

DISK = "/run/disk"
STATE = f"{DISK}/state"
# The shell thaws the disk when its input ends, which also happens if pytest is killed. Processes
# that wait for a frozen disk could otherwise never be ended.
FREEZE = """exec 3<"$0"; fsfreeze -f /dev/fd/3 || exit; echo frozen; cat; fsfreeze -u /dev/fd/3"""


def test_a_slow_turn_is_logged_with_its_cause():
    if not shutil.which("strace"):
        pytest.skip("strace is not installed")
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        node.agent.wait_first_pass()

        def slow_updates():
            return [int(ms) for ms in re.findall(
                rf"warn {SLOW_TURN} \d+ ms; for (\d+) ms it was updating the kernel -> ",
                node.agent.log_text()) if int(ms) >= 1100]

        # Every netlink request of the event loop now takes 1.1 s.
        tracer = node.popen("strace", "-o", "/dev/null", "-e", "inject=sendto:delay_exit=1100ms",
                            "-e", "trace=sendto", "-p", node.agent.pid, stderr=subprocess.PIPE,
                            text=True)
        try:
            assert "attached" in tracer.stderr.readline(), "strace is not attached"
            node.run("ip", "route", "flush", "type", "unreachable")
            wait_until(slow_updates, 60, "a line about the slow turn", [node.agent.process])
        finally:
            tracer.terminate()
            tracer.wait()


def mount_disk(host, tmp_path):
    """The file system and its loop device go away with the host's mount namespace."""
    if not shutil.which("mkfs.ext4") or not os.path.exists("/dev/loop-control"):
        pytest.skip("this needs mkfs.ext4 and loop devices")
    with open(tmp_path / "disk", "wb+") as image:
        image.truncate(32 << 20)
        subprocess.run(["mkfs.ext4", "-q", image.name], check=True)
        assert host.popen("mount", "--mkdir", "-o", "loop", "/dev/stdin", DISK,
                          stdin=image).wait() == 0


@contextlib.contextmanager
def frozen_disk(host):
    with subprocess.Popen(["sh", "-c", FREEZE, host.root(DISK)], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True, start_new_session=True) as shell:
        assert shell.stdout.readline() == "frozen\n"
        yield


def wait_saved(host, name, content):
    path = pathlib.Path(host.root(f"{STATE}/{name}"))
    wait_until(lambda: path.exists() and content in path.read_bytes(), 60, f"the file {name}")


def test_a_member_works_while_its_disk_is_frozen(tmp_path):
    with Cluster(3, start=False) as cluster:
        n1, n2, n3 = cluster.nodes
        mount_disk(n2, tmp_path)
        n1.start_agent([], init=True)
        n2.start_agent([n1], extra=["--state", STATE])
        n2.agent.wait_ready()
        with frozen_disk(n2):
            n3.start_agent([n2])
            n3.agent.wait_ready()
            # n2 now has a new peer for its cache, which it saves every ten seconds.
            seen = n2.agent.wait_status(lambda status: status["members"] == 3, "n3")
            n2.agent.wait_status(lambda status: status["uptime_ms"] > seen["uptime_ms"] + 11000,
                                 "an answer after the next save")
            wait_open(Dial(n2.add_pod("web"), n3.add_pod("db"), "tcp/80"))
        wait_saved(n2, "cache", n3.address.encode())


def test_a_node_finds_its_cluster_while_its_disk_is_frozen(tmp_path):
    with Cluster(2, start=False) as cluster:
        n1, n2 = cluster.nodes
        mount_disk(n2, tmp_path)
        n2.start_agent([n1], extra=["--state", STATE])
        n2.agent.wait_listening()
        with frozen_disk(n2):
            n1.start_agent([n2], init=True)
            n2.agent.wait_status(lambda status: status["leader"] == "n1", "the leader")
        n2.agent.wait_ready()
        assert keys.has_cluster(n2.root(STATE))


def test_news_from_kubernetes_apply_while_the_disk_is_frozen(tmp_path):
    secret = b"a" * 64
    with lone_host() as host:
        mount_disk(host, tmp_path)
        with LoneAgent(host, "--kube=on", "--range=10.32.0.0/12", state=STATE) as weftd:
            weftd.wait_listening()
            weftd.tell_kube_news()  # The first message only settles the range.
            with frozen_disk(host):
                weftd.tell_kube_news(secret=secret, host_ip="192.168.2.1", services="10.96.0.0/12")
                assert len(weftd.status()["keys"]) == 1
            wait_saved(host, "kube-secret", secret)
            wait_saved(host, "host-ip", bytes([192, 168, 2, 1]))
            wait_saved(host, "services", bytes([10, 96, 0, 0]))


@pytest.mark.slow
def test_the_agent_answers_while_its_helper_waits_for_the_disk(tmp_path):
    """The agent checks the CNI files once a minute."""
    with Cluster(1, start=False) as cluster:
        node = cluster.nodes[0]
        mount_disk(node, tmp_path)
        node.run("iptables-legacy", "-A", "FORWARD", "-j", "ACCEPT")  # only root can see its table
        cluster.start_agents(("--cni-conf-dir", DISK, "--cni-bin-dir", DISK, "--cni-shim",
                              f"{TOOLS}/weft"))
        program = pathlib.Path(node.root(f"{DISK}/weft"))
        program.unlink()
        helper = pathlib.Path(f"/proc/{child_of(node.agent.pid)}/wchan")
        with frozen_disk(node):
            wait_until(lambda: "percpu_rwsem" in helper.read_text(), 120, "the helper to wait")
            repaired = node.agent.status()["kernel"]["repaired"]
            node.run("nft", "delete", "table", "inet", "weft")
            node.agent.wait_status(lambda status: status["kernel"]["repaired"] > repaired,
                                   "a repair")
            node.add_pod("web")
        wait_until(program.exists, 60, "the CNI program")
