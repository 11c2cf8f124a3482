# SPDX-License-Identifier: Apache-2.0
"""README's two commands, in a fresh root of the Debian release that this machine does not run.
They install, build and test everything once more, with another compiler, Python and pytest."""

import platform
import re
import shutil
import subprocess

import pytest

from wefttest import SOURCE, lint
from wefttest.install import fresh

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.story, pytest.mark.cores(2),
              pytest.mark.time_limit(1200)]

# $0 the root, $1 a command. The network stays this machine's, because apt needs it. With chroot
# instead of pivot_root, the tests could not enter the mount namespaces that they make.
ENTER = """
mount --bind "$0" "$0"
cd "$0"
for place in proc sys dev; do mount --rbind /$place $place; done
mount -t tmpfs fresh run
cp -L --remove-destination /etc/resolv.conf /etc/hosts etc
pivot_root . mnt
umount -l /mnt
cd /root/weft
exec env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin $1
"""


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    is_trixie = platform.freedesktop_os_release().get("VERSION_CODENAME") == "trixie"
    made = tmp_path_factory.mktemp("debian")
    subprocess.run(["tar", "-xf", fresh.archive("bookworm" if is_trixie else "trixie"), "-C", made],
                   check=True)
    for name in lint.all_files():
        (made / "root/weft" / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(f"{SOURCE}/{name}", made / "root/weft" / name, follow_symlinks=False)
    return made


def run(root, command, *options):
    assert f"\n{command}\n" in lint.read("README.md")
    done = subprocess.run(["unshare", "--mount", "sh", "-ec", ENTER, root,
                           " ".join([command, *options])], stdin=subprocess.DEVNULL, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    print(done.stdout)
    assert done.returncode == 0
    return done.stdout


def test_try(root):
    run(root, "deploy/try", "--once")


def test_run(root):
    """A root in which most tests are skipped would prove nothing."""
    passed, skipped = re.fullmatch(r"(\d+) passed, 0 failed, (\d+) skipped",
                                   run(root, "test/run").splitlines()[-1]).groups()
    assert int(skipped) < int(passed) / 20
