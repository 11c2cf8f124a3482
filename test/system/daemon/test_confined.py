# SPDX-License-Identifier: Apache-2.0
"""Code that runs inside weftd meets each wall, in the loop and on a worker, although weftd was
started with all of root's rights. Where a wall is missing, the agent serves pods and says so.
Faked: the intruder is a preloaded library, and the old kernel is a seccomp filter."""

import ctypes
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest

from wefttest import SOURCE, Cluster, NotYet, is_sanitized, step, wait_until
from wefttest.agent import CONFINE, NET_ADMIN, WEFTD_UID
from wefttest.keys import crc32c
from wefttest.layout import CONF, OWN_SECRET, TOOLS

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

LIBC = ctypes.CDLL(None)
HAS_LANDLOCK = LIBC.syscall(444, 0, 0, 1) > 0
DIR = "/var/lib/cni"
BY_USER = {**dict.fromkeys(("write-program", "write-conflist", "write-settings", "write-secret",
                            "read-shadow"), "EACCES"),
           "chmod-settings": "EPERM", "raw-socket": "EPERM", "helper-shadow": "ESRCH",
           "helper-secret": "done", "write-own": "done"}
BY_LANDLOCK = dict.fromkeys(("write-public", "read-public", "write-program") * HAS_LANDLOCK,
                            "EACCES")
BY_SECCOMP = dict.fromkeys(("execve", "execveat", "setuid", "unshare", "kill", "io_uring", "bpf",
                            "terminal", "uevent", "symlink", "link", "fifo",
                            *(() if is_sanitized() else ("fork", "dumpable"))), "ENOSYS")


class BrokenInto(Cluster):
    def start_agents(self, extra=()):
        node, = self.nodes
        subprocess.run(["cc", "-shared", "-fPIC", "-o", f"{self.tools}/intruder.so",
                        f"{SOURCE}/test/wefttest/programs/intruder.c"], check=True)
        node.run("install", "-m", "666", "/dev/null", "/tmp/public")
        node.run("mkdir", "-m", "700", DIR)
        node.install(f"WEFT_CNI_BIN_DIR={DIR}", f"WEFT_CNI_CONF_DIR={DIR}",
                     f"WEFT_CNI_SHIM={TOOLS}/weft")
        node.agent.rights = ()
        node.agent.prefix = (
            "env", f"LD_PRELOAD={TOOLS}/intruder.so", f"SHADOW_SUM={crc32c(b'/etc/shadow')}",
            f"SECRET_SUM={crc32c(OWN_SECRET.encode())}",
            f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0")
        node.enrol("init", node.address)


def attack(agent, expected, thread=None, number=signal.SIGUSR1):
    since = len(agent.log_text())
    LIBC.tgkill(agent.pid, thread or agent.pid, number)
    wait_until(lambda: "intruder: end" in agent.log_text()[since:] or NotYet("not logged"), 30,
               "the intruder's report", [agent.process])
    results = dict(re.findall(r"intruder: (\S+) (\S+)", agent.log_text()[since:]))
    assert {name: results[name] for name in expected} == expected, "the intruder's results"


def status_of(pid):
    return dict(re.findall(r"(\w+):\t(.*)", Path(f"/proc/{pid}/status").read_text()))


def helper_of(agent):
    return int(Path(f"/proc/{agent.pid}/task/{agent.pid}/children").read_text().split()[0])


def check_walls(agent):
    threads = sorted(map(int, os.listdir(f"/proc/{agent.pid}/task")))
    for thread in (agent.pid, max(set(threads) - {agent.pid})):
        attack(agent, BY_USER | BY_LANDLOCK | BY_SECCOMP, thread)
    for held in map(status_of, threads):
        assert ({*held["Uid"].split(), *held["Gid"].split(), *held["Groups"].split()} ==
                {str(WEFTD_UID)}), "users and groups"
        assert ([int(held[name], 16) for name in ("CapPrm", "CapBnd", "Seccomp")] ==
                [1 << 12, 1 << 12, 2]), "capabilities and seccomp"
    assert is_sanitized() or agent.rss_kib("VmLck") > 0, "no memory is locked"
    assert int(status_of(helper_of(agent))["CapPrm"], 16) == 2, "the helper's capabilities"
    assert agent.status()["warnings"] == [], "warnings"


def check_helper(node):
    agent, files = node.agent, ("sh", "-c", f"sha256sum {DIR}/*")
    before = node.run(*files)
    attack(agent, {}, number=signal.SIGUSR2)
    assert node.run(*files) == before, "the runtime's files after random requests"
    os.kill(helper_of(agent), signal.SIGKILL)
    assert agent.process.wait(20) == 1, "the exit status without a helper"
    assert "weft-helper has ended" in agent.log_text(), "the agent does not say why it stops"


def check_traps(node):
    node.run("sh", "-ec", "cd /var/lib; touch soft hard; ln -s ../soft weft/; ln hard weft/; "
             "mkdir shared; touch shared/backup.sh")
    for flag, words in (("--secret-file=/var/lib/weft/key", "move /var/lib/weft/key out"),
                        ("--state=/var/lib/shared", "is a shared directory")):
        said = node.run("weftd", "--conf", CONF, flag, check=False).stderr
        assert words in said, f"{flag}: {said}"
    node.agent.start()
    node.agent.wait_ready()
    for name in ("soft", "hard", "shared"):
        assert os.stat(node.root(f"/var/lib/{name}")).st_uid == 0, f"the owner of {name}"
    node.run("rm", "/var/lib/weft/soft", "/var/lib/weft/hard", "/var/lib/weft/own")


def restart_with_warning(node, rights, words):
    node.agent.stop()
    node.run("chown", "-hR", "0:0", "/var/lib/weft", "/run/weft")
    node.agent.rights = rights
    node.agent.start()
    warnings = node.agent.wait_ready()["warnings"]
    assert words in str(warnings), f"no warning '{words}': {warnings}"
    node.pod("pod").attach().remove()


def check_no_core(agent):
    agent.process.send_signal(signal.SIGABRT)
    end = os.waitid(os.P_PID, agent.pid, os.WEXITED | os.WNOWAIT)
    assert end.si_code == os.CLD_KILLED, "the way in which the agent ends"
    agent.process.wait()


def test_confined():
    with BrokenInto(1) as cluster:
        node, = cluster.nodes
        check_walls(node.agent)
        step("each wall holds")
        check_helper(node)
        step("weft-helper writes only what root has set")
        check_traps(node)
        step("the start gives nothing else to weftd's user")
        restart_with_warning(node, (*CONFINE, "env", "OLD_KERNEL=1"), "seccomp")
        node.agent.wait_log("no Landlock here")
        attack(node.agent, BY_USER | {"setuid": "EPERM"})
        step("an old kernel")
        restart_with_warning(node, (*NET_ADMIN, "prlimit", "--core=unlimited", "env", "-C",
                                    "/run/weft"), "runs as root")
        attack(node.agent, BY_LANDLOCK | BY_SECCOMP)
        check_no_core(node.agent)
        step("a start that cannot change its user; no core dump")
        node.agent.rights = ("unshare", "--map-root-user", "--net")
        node.agent.start("--secret-file", OWN_SECRET)
        assert "runs as root" in str(node.agent.wait_listening()), "no warning with one uid"
        step("a user namespace with one uid")
