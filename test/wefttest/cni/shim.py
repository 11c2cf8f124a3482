# SPDX-License-Identifier: Apache-2.0
"""The CNI program, and how a run of it ended."""

import json
import os

from wefttest.cni import cases
from wefttest.cni.cases import equal

SHIM = os.path.join(cases.builds("WEFT_BUILD")[0], "cni-shim", "weft")
WAIT_S = 20


class Done:
    """How a shim ended. stdout is either nothing or one JSON object with a newline."""

    def __init__(self, process, stdout, stderr):
        self.code, self.stdout, self.stderr = process.returncode, stdout, stderr

    def problem(self, code):
        """The CNI error object, which must be one and nothing else."""
        equal(self.code, 1, "exit status")
        equal(self.stderr, b"", "stderr")
        error = json.loads(self.stdout.decode("utf-8"))
        equal(sorted(set(error) - {"details"}), ["cniVersion", "code", "msg"], "keys")
        equal(error["cniVersion"], "1.1.0", "cniVersion")
        equal(error["code"], code, f"code of {error}")
        if len(self.stdout) > 1024:
            raise AssertionError(f"{len(self.stdout)} bytes are too many for an event")
        return error["msg"] + "; " + error.get("details", "")


def finish(process, stdin=None):
    try:
        return Done(process, *process.communicate(stdin, timeout=WAIT_S))
    finally:
        process.kill()
