# SPDX-License-Identifier: Apache-2.0
"""One call of the CNI program under tracer.c, which stops it and the agent at each system call."""

import collections
import contextlib
import functools
import json
import re
import shutil
import socket
import subprocess

from wefttest import Deadline, Skip, build_directory
from wefttest.layout import TOOLS

LINE_S = 60


class Point(collections.namedtuple("Point", "party call n")):
    """The entry of a party's nth system call of one name. Timers and threads change the place of a
    call among all others far more often than among its like."""

    def __str__(self):
        return f"{self.party}:{self.call}:{self.n}"


@functools.cache
def call_numbers():
    macros = subprocess.run(["cc", "-E", "-dM", "-"], input="#include <sys/syscall.h>", text=True,
                            capture_output=True, check=True).stdout
    numbers = dict(re.findall(r"#define __NR(?:3264)?_(\w+) (\d+)", macros))
    return numbers, {number: name for name, number in numbers.items()}


def install(rig):
    try:
        with open("/proc/sys/kernel/yama/ptrace_scope", encoding="ascii") as f:
            if int(f.read()) == 3:
                raise Skip("ptrace is switched off: kernel.yama.ptrace_scope is 3")
    except FileNotFoundError:
        pass
    shutil.copy(f"{build_directory()}/test/drivers/tracer", rig.tools)


class Traced:
    """`mode`: "list", "step", or victims and a Point."""

    def __init__(self, pod, command, config, *mode):
        if len(mode) == 2:
            victims, point = mode
            mode = ("kill", victims, point.party, call_numbers()[0][point.call], point.n)
        self.line, theirs = socket.socketpair()
        with theirs:
            self.process = pod.node.popen("tracer", pod.node.agent.pid, f"{TOOLS}/weft", *mode,
                                          env=pod.cni_env(command), stdin=subprocess.PIPE,
                                          stdout=subprocess.PIPE, stderr=theirs)
        with contextlib.suppress(BrokenPipeError), self.process.stdin:  # It may be killed already.
            self.process.stdin.write(json.dumps(config).encode())
        self.unread = b""
        self.plugin_ended = self.killed = False

    def read_line(self):
        """Empty at the end."""
        while b"\n" not in self.unread:
            assert Deadline(LINE_S).wait_readable(self.line), f"tracer: no line in {LINE_S} s"
            if not (more := self.line.recv(65536)):
                return ""
            self.unread += more
        line, _, self.unread = self.unread.partition(b"\n")
        return line.decode()

    def points(self):
        """Yields each Point, until the victims are dead or the request is over."""
        seen = collections.Counter()
        while not self.killed and (line := self.read_line()):
            if line == "ended":
                self.plugin_ended = True
            elif line == "killed":
                self.killed = True
            else:
                assert re.fullmatch(r"(plugin|agent) \d+", line), f"tracer: {line}"
                party, number = line.split()
                seen[line] += 1
                yield Point(party, call_numbers()[1][number], seen[line])

    def step(self):
        self.line.send(b".")

    def end(self):
        """(exit code, answer), as of Pod.cni. A plugin that was killed has no answer."""
        while self.read_line():
            pass
        self.line.close()
        with self.process.stdout as output:
            text, code = output.read(), self.process.wait()
        return code, json.loads(text) if text and code < 128 else None
