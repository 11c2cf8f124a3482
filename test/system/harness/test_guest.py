# SPDX-License-Identifier: Apache-2.0
"""guest.py keeps its promises on each of Debian's kernels: a test that fails in the guest fails
here, too, and this machine's files stay as they are."""

import io

import pytest

from wefttest import RigError
from wefttest.vm import guest
from wefttest.vm.kernels import NAMES

pytestmark = [pytest.mark.root, pytest.mark.slow]

SCRIPT = """uname -r | cut -d. -f1,2
ip link add loads type dummy && echo loaded
ip link add stays type vxlan id 1 dstport 1 || echo withheld
echo changed >"$0" && printf written
exit 3"""


@pytest.mark.parametrize("kernel", NAMES)
def test_guest_returns_its_result_and_changes_no_file(kernel, tmp_path):
    ours, output = tmp_path / "ours", io.BytesIO()
    ours.touch()
    assert guest.run(["sh", "-c", SCRIPT, str(ours)], kernel, ["vxlan"], stdout=output) == 3
    assert output.getvalue().decode().split() == [kernel, "loaded", "withheld", "written"]
    assert ours.read_text() == ""


def test_panic_fails_and_shows_the_console():
    with pytest.raises(RigError, match="Kernel panic"):
        guest.run(["sh", "-c", "echo c >/proc/sysrq-trigger"])


def test_silent_guest_fails():
    with pytest.raises(RigError, match="stopped before"):
        guest.run(["sleep", "infinity"], silence_s=1)
