#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs one test script for `meson test`: guard.py BUILD SCRIPT

The guard gives the script its environment and its time limit, and fails it if it leaves a process,
a namespace or a link behind. The script's output goes to stdout and the guard's own to stderr.

The guard is a subreaper: a process that the test starts and forgets becomes the guard's child, even
from another session or namespace. So it never touches a process of another test."""

import contextlib
import ctypes
import fcntl
import os
import pathlib
import re
import secrets
import signal
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True

import discover  # noqa: E402
from patience import Patience, runnable  # noqa: E402

SKIP = 77
INTERRUPTS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
CLEANUP_S = 10  # for a test that is told to end
QUEUE_MAX, QUEUE_WAIT_S = 2, 600  # threads that want each CPU; the longest wait for fewer
NAMESPACES, LINKS = "/run/netns", "/sys/class/net"
WEFT_LINK = re.compile(r"weft-vx6?|w[fb][0-9a-f]{12}")
NAMESPACE_TRIAL = """echo 0 >/proc/sys/net/ipv4/ip_forward
mount -t sysfs trial /sys
ip link add trial type vxlan id 1 dstport 6785"""


def prctl(option, value):
    if ctypes.CDLL(None, use_errno=True).prctl(option, value, 0, 0, 0):
        raise OSError(ctypes.get_errno(), "prctl")


def names_in(directory):
    return set(os.listdir(directory)) if os.path.isdir(directory) else set()


def children():
    """{pid: name} of our children that are alive."""
    found = {}
    for entry in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{entry}/stat", errors="replace") as f:
            head, _, tail = f.read().rpartition(")")
            state, parent = tail.split()[:2]
            if int(parent) == os.getpid() and state != "Z":
                found[int(entry)] = head.partition("(")[2]
    return found


def reap():
    """{pid: wait status} of the children that have ended. This includes orphans: PID 1 of a
    namespace cannot end while a process of that namespace is our zombie."""
    ended = {}
    with contextlib.suppress(ChildProcessError):
        while (child := os.waitpid(-1, os.WNOHANG))[0]:
            ended[child[0]] = child[1]
    return ended


def wait(pid, seconds, signals=()):
    """The exit code, or None if the time is over or one of the signals came."""
    patience = Patience(seconds)
    while (status := reap().get(pid)) is None:
        came = signal.sigtimedwait([signal.SIGCHLD, *signals], 0.5)
        if patience.is_over() or (came and came.si_signo in signals):
            return None
    return os.waitstatus_to_exitcode(status)


def remove_leftovers(run_id, links_before):
    """Returns their descriptions. A link of Weft on the host may be somebody else's, and stays."""
    left, patience = {}, Patience(CLEANUP_S)
    while (alive := children()) and not patience.is_over():  # their children become ours
        left.update(alive)
        for pid in alive:
            os.kill(pid, signal.SIGKILL)
        signal.sigtimedwait([signal.SIGCHLD], 0.5)
    reap()
    found = [f"{name} (pid {pid})" for pid, name in left.items()]
    for kind, directory in (("netns", NAMESPACES), ("link", LINKS)):
        for name in sorted(name for name in names_in(directory) if run_id in name):
            subprocess.run(["ip", kind, "delete", name], check=False)
            found.append(f"{kind} {name}")
    return found + [f"link {name} (not removed)" for name in names_in(LINKS) - links_before
                    if WEFT_LINK.fullmatch(name)]


def run(argv, env, seconds):
    def prepare():
        # A shell ignores these for "&" and nohup, but tests send them to their own children.
        for number in INTERRUPTS:
            signal.signal(number, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, [])
        prctl(PR_SET_PDEATHSIG, signal.SIGTERM)

    test = subprocess.Popen(argv, env=env, cwd=discover.TESTS.parent, start_new_session=True,
                            stdin=subprocess.DEVNULL, stderr=subprocess.STDOUT, preexec_fn=prepare)
    code = wait(test.pid, seconds, INTERRUPTS)
    if code is None:
        os.killpg(test.pid, signal.SIGTERM)
        wait(test.pid, CLEANUP_S)
    return code


def wait_for_cpu():
    """Holds a long test back while the CPUs have enough work, as `make -l` does. No number of jobs
    could do that: one test waits for timers for half an hour, and the next fills every CPU. One
    guard at a time measures, so it sees the load of the test before. False if a signal came."""
    with open(__file__, "rb") as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        for _ in range(QUEUE_WAIT_S):
            others = 0
            for _ in range(10):
                if signal.sigtimedwait(INTERRUPTS, 0.1):
                    return False
                others += (runnable() - 1) / 10
            if others <= QUEUE_MAX * os.cpu_count():
                break
    return True


def environment(build, test):
    env = {"WEFT_BUILD": build, "WEFT_TIER": "gate", **os.environ, "PYTHONHASHSEED": "0",
           "WEFT_RUN_ID": secrets.token_hex(4), "PYTHONDONTWRITEBYTECODE": "1"}
    if env["WEFT_TIER"] == "long" and test["suite"] == "rig" and "agents" not in test:
        env["WEFT_BUILD"] = env.get("WEFT_BUILD_SANITIZED", env["WEFT_BUILD"])
    return env


def why_no_namespaces():
    """Returns "" if tests can make their hosts here."""
    if os.geteuid() != 0:
        return "they need root, to make network namespaces"
    done = subprocess.run(["unshare", "--net", "--mount", "--uts", "sh", "-ec", NAMESPACE_TRIAL],
                          capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return ""
    return ("they need network namespaces with VXLAN; a container must be privileged "
            f"({' '.join(done.stderr.split())})")


def command(script, test):
    arguments = filter(None, test.get("args", "").split(","))
    if pathlib.Path(script).with_name("conftest.py").exists():
        return ["pytest", script, *arguments]
    return [script, *arguments]


def guard(build, script):
    test = discover.header(pathlib.Path(script))
    if "needs" in test and (reason := why_no_namespaces()):
        print(reason)
        return SKIP
    if os.environ.get("WEFT_PACED") and not wait_for_cpu():
        return 1
    env, links, begun = environment(build, test), names_in(LINKS), time.monotonic()
    with tempfile.TemporaryDirectory(prefix="weft-test-", ignore_cleanup_errors=True) as tmp:
        code = run(command(script, test), {**env, "WEFT_TMP": tmp}, int(test["time"]))
        left = remove_leftovers(env["WEFT_RUN_ID"], links)
    print(f"{time.monotonic() - begun:.0f} s, {sum(os.times()[2:4]):.0f} s of CPU", file=sys.stderr)
    if code is None:
        print(f"interrupted, or not finished within {test['time']} s", file=sys.stderr)
    elif code < 0:
        print(f"ended by {signal.Signals(-code).name}", file=sys.stderr)
    elif left:
        print(f"left behind: {', '.join(left)}", file=sys.stderr)
    elif code in (0, SKIP):
        return code
    return 1


def main(build, script):
    # meson kills a test half a second after it has asked it to end. That is too short to remove a
    # cluster, so the work is done by a child that meson does not know.
    if pid := os.fork():
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD, *INTERRUPTS])
    prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    prctl(PR_SET_CHILD_SUBREAPER, 1)
    os.setsid()
    return guard(build, script)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
