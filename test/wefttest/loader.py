# SPDX-License-Identifier: Apache-2.0
"""The weft-fast of a host."""

import os
import re

from wefttest.layout import TOOLS
from wefttest.wait import EMULATED, NotYet, wait_until

PROGRAM = "agent/fast/weft-fast"
CAPABILITIES = ("bpf", "perfmon", "net_admin")
WAIT_S = 90  # an emulated kernel verifies slowly


def programs(node, device):
    """The kernel's numbers of weft-fast's programs on that device."""
    text = node.run("tc", "-batch", "-", stdin="".join(f"filter show dev {device} {side}\n"
                                                       for side in ("ingress", "egress")))
    return [int(number) for number in re.findall(r"weft-fast .*? id (\d+)", text)]


class Loader:
    """weft-fast on a node, with the rights of its container."""

    def __init__(self, node):
        self.node, self.process = node, None

    @property
    def log(self):
        return os.path.join(self.node.directory, "weft-fast.log")

    def is_built(self):
        return os.path.exists(os.path.join(self.node.tools, "weft-fast"))

    def start(self, capabilities=CAPABILITIES, prefix=()):
        allowed = "".join(f",+{name}" for name in (*capabilities, "dac_override"))
        if EMULATED:  # as its unit does, for Linux 5.10
            prefix = (*prefix, "prlimit", "--memlock=unlimited")
        with open(self.log, "wb") as log:
            self.process = self.node.popen(*prefix, "setpriv", "--no-new-privs", "--inh-caps=-all",
                                           f"--bounding-set=-all{allowed}", f"{TOOLS}/weft-fast",
                                           "--log-level=debug", stdout=log, stderr=log)
        return self

    def said(self):
        with open(self.log, encoding="utf-8") as f:
            return f.read()

    def stop(self):
        self.process.terminate()
        assert self.process.wait() == 0, "weft-fast's exit code after SIGTERM"

    def kill(self):
        self.process.kill()
        self.process.wait()

    def wait_attached(self, device="eth0"):
        wait_until(lambda: programs(self.node, device) or NotYet(self.said()[-3000:]), WAIT_S,
                   f"the filter on {self.node.name}", [self.process], 0.2)
