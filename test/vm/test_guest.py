#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=guest time=600 needs=root tier=long
"""guest.py keeps its promises on each of Debian's kernels: a test that fails in the guest fails
here, too, and this machine's files stay as they are."""

import io
import os
import tempfile

import rigpath  # noqa: F401 - test/rig's modules
import check
import guest
from check import must, must_equal, step
from kernels import NAMES
from space import RigError

SCRIPT = """uname -r | cut -d. -f1,2
ip link add loads type dummy && echo loaded
ip link add stays type vxlan id 1 dstport 1 || echo withheld
echo changed >"$0" && printf written
exit 3"""


def test():
    for name in NAMES:
        with tempfile.NamedTemporaryFile() as ours:
            output = io.BytesIO()
            code = guest.run(["sh", "-c", SCRIPT, ours.name], name, ["vxlan"], stdout=output)
            must_equal((code, output.getvalue().decode().split()),
                       (3, [name, "loaded", "withheld", "written"]), "exit code and output")
            must_equal(os.path.getsize(ours.name), 0, "the size of a file that the guest wrote")
        step(f"Linux {name}")
    try:
        guest.run(["sh", "-c", "echo c >/proc/sysrq-trigger"])
    except RigError as error:
        must("Kernel panic" in str(error), f"the console is not shown: {error}")
    else:
        raise RigError("a guest's panic went unnoticed")


if __name__ == "__main__":
    check.main(test)
