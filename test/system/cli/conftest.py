# SPDX-License-Identifier: Apache-2.0
"""The real weftctl, which talks to the fixture fake_agent if the test has started that."""

import contextlib
import json
import os
import pty
import subprocess
import termios

import pytest

from wefttest import build_directory
from wefttest.place import environment

WAIT_S = 90


class Weftctl:
    def __init__(self, socket_path):
        self.program = f"{build_directory()}/agent/cli/weftctl"
        self.socket_path = socket_path
        self.env = {"WEFT_SOCKET": socket_path}
        self.prefix = ()  # a command that starts it, such as nsenter

    def start(self, *words, stdout=subprocess.PIPE):
        return subprocess.Popen([*self.prefix, self.program, *words], env=environment(self.env),
                                cwd="/", text=True, errors="surrogateescape", stdout=stdout,
                                stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)

    def masked(self, text):
        return text.replace(self.socket_path, "SOCKET")

    def finish(self, process):
        """Returns the exit code, stdout and stderr."""
        try:
            stdout, stderr = process.communicate(timeout=WAIT_S)
        finally:
            process.kill()
        return process.returncode, self.masked(stdout or ""), self.masked(stderr)

    def __call__(self, *words, code=0):
        """Returns stdout. Nothing may come on stderr."""
        ended, stdout, stderr = self.finish(self.start(*words))
        assert (ended, stderr) == (code, "")
        return stdout

    def json(self, *words, code=0):
        return json.loads(self(*words, "-o", "json", code=code))

    def refusal(self, *words, code=1):
        """Returns stderr. Nothing may come on stdout."""
        ended, stdout, stderr = self.finish(self.start(*words))
        assert (ended, stdout) == (code, "")
        return stderr

    def failure_code(self, *words):
        _, stdout, stderr = self.finish(self.start(*words, "-o", "json"))
        failure = json.loads(stdout)
        assert failure["error"] in stderr
        return failure["code"]

    def on_terminal(self, columns, *words):
        """The output on a terminal of that width. It has colours only if the test sets TERM."""
        ours, theirs = pty.openpty()
        termios.tcsetwinsize(theirs, (50, columns))
        process, text = self.start(*words, stdout=theirs), b""
        os.close(theirs)
        with contextlib.suppress(OSError):  # how a terminal ends
            while part := os.read(ours, 4096):
                text += part
        os.close(ours)
        assert self.finish(process) == (0, "", "")
        return text.decode(errors="surrogateescape").replace("\r\n", "\n")


@pytest.fixture
def weftctl(socket_path):
    return Weftctl(socket_path)
