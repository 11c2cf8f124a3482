# SPDX-License-Identifier: Apache-2.0
"""Watches over the worker that runs one test file. The guard gives it a directory and a time limit,
and reports and removes every process, namespace and link that it leaves behind. It does so even if
the worker or pytest is killed.

The guard is a subreaper: a process that a test starts and forgets becomes the guard's child, even
from another session or namespace. So it never touches a process of another test.
"""

import contextlib
import ctypes
import json
import os
import re
import secrets
import signal
import subprocess
import sys
import tempfile
import traceback

from wefttest import SOURCE, Deadline, cluster
from wefttest.owned import INTERRUPTS

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
CLEANUP_S = 30  # for a worker that is told to end
NAMESPACES, LINKS = "/run/netns", "/sys/class/net"
WEFT_LINK = re.compile(r"weft-vx6?|w[fb][0-9a-f]{12}")
PF_EXITING = 4


def prctl(option, value):
    if ctypes.CDLL(None, use_errno=True).prctl(option, value, 0, 0, 0):
        raise OSError(ctypes.get_errno(), "prctl")


def names_in(directory):
    return set(os.listdir(directory)) if os.path.isdir(directory) else set()


def children():
    """{pid: name} of our children that are alive."""
    found = {}
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return found  # the usual case, which needs no search through all processes
    for entry in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{entry}/stat", errors="replace") as f:
            head, _, tail = f.read().rpartition(")")
            state, parent = tail.split()[:2]
            if int(parent) == os.getpid() and state != "Z":
                found[int(entry)] = head.partition("(")[2]
    return found


def is_exiting(pid):
    """The last process of a mount namespace takes a while to end, after it has left that."""
    with open(f"/proc/{pid}/stat", errors="replace") as f:
        return int(f.read().rpartition(")")[2].split()[6]) & PF_EXITING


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
    deadline = Deadline(seconds)
    while (status := reap().get(pid)) is None:
        came = signal.sigtimedwait([signal.SIGCHLD, *signals], deadline.left_s)
        if came.si_signo in signals if came else deadline.is_over():
            return None
    return os.waitstatus_to_exitcode(status)


def remove_leftovers(run_id, links_before):
    """Returns their descriptions. A link of Weft on the host may be somebody else's, and stays."""
    left, deadline = {}, Deadline(CLEANUP_S)
    while (alive := children()) and not deadline.is_over():  # their children become ours
        left.update({pid: name for pid, name in alive.items() if not is_exiting(pid)})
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


def fork(function):
    """Calls it in a child with its own session, which gets SIGTERM if this process dies."""
    parent = os.getpid()
    if pid := os.fork():
        return pid
    try:
        os.setsid()
        prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
        if os.getppid() == parent:
            function()
        sys.stdout.flush()
        os._exit(0)
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(1)


def watch(work, seconds, pipe):
    """Returns what went wrong, or None."""
    def worker():
        os.chdir(SOURCE)
        os.environ.update(WEFT_RUN_ID=run_id, TMPDIR=tmp)
        tempfile.tempdir = tmp
        signal.pthread_sigmask(signal.SIG_SETMASK, [])
        work(pipe)

    run_id, links = secrets.token_hex(4), names_in(LINKS)
    with tempfile.TemporaryDirectory(prefix="weft-", ignore_cleanup_errors=True) as tmp:
        os.chmod(tmp, 0o755)  # tests run programs as other users
        pid = fork(worker)
        code = wait(pid, seconds, INTERRUPTS)
        if code is None:
            os.killpg(pid, signal.SIGTERM)
            wait(pid, CLEANUP_S)
        left = remove_leftovers(run_id, links)
    if code != 0 and os.geteuid() == 0:
        cluster.remove_dead_runs()  # the files of a worker that could not remove them
    if code is None:
        return f"interrupted, or not finished within {seconds} s"
    if code != 0:
        return "the worker ended " + (f"by {signal.Signals(-code).name}" if code < 0 else "early")
    return f"this file left behind: {', '.join(left)}" if left else None


def start(work, seconds, fd, prefix):
    """Forks a guard, whose worker calls work(pipe). If something goes wrong, the guard adds a line
    that begins with `prefix` to the pipe. Returns the guard's pid."""
    def guard():
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD, *INTERRUPTS])
        prctl(PR_SET_CHILD_SUBREAPER, 1)
        with contextlib.suppress(BrokenPipeError), open(fd, "wb") as pipe:
            if problem := watch(work, seconds, pipe):
                pipe.write(f"\n{prefix}{json.dumps(problem)}\n".encode())
    return fork(guard)
