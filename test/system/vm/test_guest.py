# SPDX-License-Identifier: Apache-2.0
"""guest.py keeps its promises on each of Debian's kernels: a test that fails in the guest fails
here, too, and this machine's files stay as they are."""

import io
import os
import tempfile

import pytest

from wefttest import RigError, step
from wefttest.vm import guest
from wefttest.vm.kernels import NAMES

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]

SCRIPT = """uname -r | cut -d. -f1,2
ip link add loads type dummy && echo loaded
ip link add stays type vxlan id 1 dstport 1 || echo withheld
echo changed >"$0" && printf written
exit 3"""


def test_guest():
    for name in NAMES:
        with tempfile.NamedTemporaryFile() as ours:
            output = io.BytesIO()
            code = guest.run(["sh", "-c", SCRIPT, ours.name], name, ["vxlan"], stdout=output)
            assert ((code, output.getvalue().decode().split()) ==
                    (3, [name, "loaded", "withheld", "written"])), "exit code and output"
            assert os.path.getsize(ours.name) == 0, "the size of a file that the guest wrote"
        step(f"Linux {name}")
    try:
        guest.run(["sh", "-c", "echo c >/proc/sysrq-trigger"])
    except AssertionError as error:
        assert "Kernel panic" in str(error), f"the console is not shown: {error}"
    else:
        raise RigError("a guest's panic went unnoticed")
