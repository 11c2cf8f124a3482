# SPDX-License-Identifier: Apache-2.0
"""A weftd without a Cluster, for tests that need no second node and choose its file systems."""

import json
import secrets
import socket
import subprocess
import tempfile
from pathlib import Path

from wefttest import keys
from wefttest.agent import log_messages
from wefttest.cni import localproto
from wefttest.cni.fakeagent import LENGTH, frame
from wefttest.context import build_directory
from wefttest.place import sandbox
from wefttest.wait import NotYet, wait_until

SECRET = "/run/secret"
UPLINK = """
ip link add uplink type veth peer name cable
ip addr add 192.168.2.1/24 dev uplink
ip link set cable up
ip link set uplink up
"""


def lone_host(setup=""):
    return sandbox(UPLINK + setup)


class LoneAgent:
    """Use it as a context manager, which kills the program."""

    def __init__(self, host, *options, state="/run/state"):
        self.host = host
        if "--kube=on" not in options:
            keys.provide(host.root(state))
            keys.write_private(Path(host.root(SECRET)), secrets.token_hex(32).encode())
            options = (f"--secret-file={SECRET}", *options)
        self.file = tempfile.NamedTemporaryFile("a")
        self.process = host.popen(f"{build_directory()}/agent/weftd", "--name=n1",
                                  "--metrics-address=off", f"--state={state}", *options,
                                  stdout=subprocess.PIPE, stderr=self.file, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()
        print(self.log())
        self.file.close()

    def log(self):
        with open(self.file.name, encoding="utf-8", errors="replace") as f:
            return f.read()

    def wait_end(self):
        """Returns the exit code and stdout."""
        stdout, _ = self.process.communicate(timeout=60)
        return self.process.returncode, stdout

    def wait_message(self, *values, level=None):
        """Returns the first message of the log that has all of these."""
        def find():
            messages = log_messages(self.log(), *filter(None, [level]))
            return next((one for one in messages if all(value in one for value in values)), None)
        return wait_until(find, 60, f"a message with {values}", [self.process])

    def weftctl(self, *words):
        return self.host.run(f"{build_directory()}/agent/cli/weftctl", *words, check=False)

    def status(self):
        done = self.weftctl("status", "-o", "json")
        return json.loads(done.stdout) if done.returncode in (0, 3) else NotYet(done.stderr)

    def tell_kube_news(self, **fields):
        """Sends an update as weft-kube does, and waits for the answer."""
        with socket.socket(socket.AF_UNIX) as sock, sock.makefile("rb") as answer:
            sock.settimeout(30)
            sock.connect(self.host.root("/run/weft/kube.sock"))
            sock.sendall(frame(localproto.encode("Request", {
                "version": 1, "kube": {"list": 1, **fields}})))
            answer.read(*LENGTH.unpack(answer.read(LENGTH.size)))

    def wait_listening(self):
        return wait_until(self.status, 60, "an answer of the agent", [self.process])
