# SPDX-License-Identifier: Apache-2.0
"""Code that runs inside weftd meets each wall, in the loop and on a worker, although weftd was
started with all of root's rights. Where a wall is missing, the agent serves pods and says so.
Faked: the intruder is a preloaded library, and the old kernel is a seccomp filter."""

import ctypes
import os
import re
import signal
from pathlib import Path

import pytest

from wefttest import Cluster, is_sanitized, wait_until
from wefttest.agent import CONFINE, NET_ADMIN, WEFTD_UID, log_messages, warnings_of
from wefttest.keys import crc32c
from wefttest.layout import CONF, OWN_SECRET, TOOLS
from wefttest.preload import preload

pytestmark = [pytest.mark.story, pytest.mark.cores(0.25)]

LIBC = ctypes.CDLL(None)
LANDLOCK_CREATE_RULESET = 444
CAP_DAC_OVERRIDE, CAP_NET_ADMIN = 1 << 1, 1 << 12
CNI_DIR = "/var/lib/cni"


@pytest.fixture(scope="module")
def node():
    with Cluster(1, start=False) as cluster:
        node, = cluster.nodes
        node.run("install", "-m", "666", "/dev/null", "/tmp/public")
        node.run("mkdir", "-m", "700", CNI_DIR)
        node.install(f"WEFT_CNI_BIN_DIR={CNI_DIR}", f"WEFT_CNI_CONF_DIR={CNI_DIR}",
                     f"WEFT_CNI_SHIM={TOOLS}/weft")
        preload(node, "intruder")
        node.agent.prefix += (f"SHADOW_SUM={crc32c(b'/etc/shadow')}",
                              f"SECRET_SUM={crc32c(OWN_SECRET.encode())}")
        node.agent.rights = ()
        node.enrol("init", node.address)
        yield node


# ---- what the intruder gets when it tries these things

def by_user():
    return {**dict.fromkeys(("write-program", "write-conflist", "write-settings", "write-secret",
                             "read-shadow"), "EACCES"),
            "chmod-settings": "EPERM", "raw-socket": "EPERM", "helper-shadow": "ESRCH",
            "helper-secret": "done", "write-own": "done"}


def by_landlock():
    if LIBC.syscall(LANDLOCK_CREATE_RULESET, 0, 0, 1) <= 0:
        return {}
    return dict.fromkeys(("write-public", "read-public", "write-program"), "EACCES")


def by_seccomp():
    return dict.fromkeys(("execve", "execveat", "setuid", "unshare", "kill", "io_uring", "bpf",
                          "terminal", "uevent", "symlink", "link", "fifo",
                          *(() if is_sanitized() else ("fork", "dumpable"))), "ENOSYS")


def attack(agent, expected, thread=None, number=signal.SIGUSR1):
    since = len(agent.log_text())
    LIBC.tgkill(agent.pid, thread or agent.pid, number)
    wait_until(lambda: "intruder: end" in agent.log_text()[since:], 30, "the intruder's report",
               [agent.process])
    results = dict(re.findall(r"intruder: (\S+) (\S+)", agent.log_text()[since:]))
    assert {name: results[name] for name in expected} == expected


def threads_of(agent):
    return sorted(map(int, os.listdir(f"/proc/{agent.pid}/task")))


def helper_of(agent):
    return int(Path(f"/proc/{agent.pid}/task/{agent.pid}/children").read_text().split()[0])


def proc_status(pid):
    return dict(re.findall(r"(\w+):\t(.*)", Path(f"/proc/{pid}/status").read_text()))


def restart_with(node, *rights):
    """Returns its warnings, after it has served a pod."""
    node.agent.stop()
    node.run("chown", "-hR", "0:0", "/var/lib/weft", "/run/weft")
    node.agent.rights = rights
    node.agent.restart()
    warnings = warnings_of(node.agent.wait_code("unconfined"))
    node.add_pod("pod").remove()
    return "\n".join(warnings)


@pytest.mark.parametrize("is_worker", [False, True], ids=["loop", "worker"])
def test_each_wall_holds(node, is_worker):
    agent = node.agent
    thread = max(set(threads_of(agent)) - {agent.pid}) if is_worker else agent.pid
    attack(agent, by_user() | by_landlock() | by_seccomp(), thread)


def test_every_thread_has_only_its_user_and_net_admin(node):
    agent = node.agent
    for held in map(proc_status, threads_of(agent)):
        assert {*held["Uid"].split(), *held["Gid"].split(),
                *held["Groups"].split()} == {str(WEFTD_UID)}
        assert int(held["CapPrm"], 16) == int(held["CapBnd"], 16) == CAP_NET_ADMIN
        assert held["Seccomp"] == "2"
    assert is_sanitized() or agent.rss_kib("VmLck") > 0
    assert int(proc_status(helper_of(agent))["CapPrm"], 16) == CAP_DAC_OVERRIDE
    assert agent.status()["warnings"] == []


def test_random_requests_to_weft_helper_change_no_file(node):
    checksums = ("sh", "-c", f"sha256sum {CNI_DIR}/*")
    before = node.run(*checksums)
    attack(node.agent, {}, number=signal.SIGUSR2)
    assert node.run(*checksums) == before


def test_agent_stops_without_weft_helper(node):
    os.kill(helper_of(node.agent), signal.SIGKILL)
    assert node.agent.process.wait(30) == 1
    assert "weft-helper" in node.agent.messages("err")[-1]


@pytest.mark.parametrize("flag", ["--secret-file=/var/lib/weft/key", "--state=/var/lib/shared"])
def test_start_gives_no_foreign_file_to_weftds_user(node, screen, flag):
    node.run("install", "-D", "/dev/null", "/var/lib/shared/backup.sh")
    stderr = node.run("weftd", "--conf", CONF, flag, check=False).stderr
    screen("\n".join(log_messages(stderr, "err")) or stderr)
    assert os.stat(node.root("/var/lib/shared")).st_uid == 0


def test_start_follows_no_link(node):
    node.run("sh", "-ec", "cd /var/lib; touch soft hard; ln -s ../soft weft/; ln hard weft/")
    node.agent.restart()
    assert [os.stat(node.root(f"/var/lib/{name}")).st_uid for name in ("soft", "hard")] == [0, 0]
    node.run("rm", "/var/lib/weft/soft", "/var/lib/weft/hard", "/var/lib/weft/own")


def test_old_kernel_leaves_the_user_as_a_wall(node, screen):
    screen(restart_with(node, *CONFINE, "env", "OLD_KERNEL=1"))
    node.agent.wait_log("Landlock")
    attack(node.agent, by_user() | {"setuid": "EPERM"})


def test_agent_that_stays_root_has_the_other_walls_and_dumps_no_core(node, screen):
    agent = node.agent
    screen(restart_with(node, *NET_ADMIN, "prlimit", "--core=unlimited", "env", "-C", "/run/weft"))
    attack(agent, by_landlock() | by_seccomp())
    agent.process.send_signal(signal.SIGABRT)
    assert os.waitid(os.P_PID, agent.pid, os.WEXITED | os.WNOWAIT).si_code == os.CLD_KILLED
    agent.process.wait()


def test_user_namespace_with_one_uid_gets_a_warning(node, screen):
    node.agent.rights = ("unshare", "--map-root-user", "--net")
    screen(node.agent.restart("--secret-file", OWN_SECRET, ready=False)["warnings"][0]["text"])
