# SPDX-License-Identifier: Apache-2.0
"""Another user builds the package and the tarball later, in another directory, from a copy without
.git, with another umask, time zone and CFLAGS: the bytes are the same. lintian finds nothing."""

import filecmp
import os
import shutil
import subprocess
import tempfile

import pytest

from weftbuild import building, packing
from wefttest.install import built

pytestmark = [pytest.mark.root, pytest.mark.search("builds"), pytest.mark.time_limit(1200)]

NOBODY = 65534
ROOT = building.ROOT
OTHER = {"PATH": "/usr/bin:/bin", "TZ": "Asia/Kathmandu", "CFLAGS": "-O1", "LANG": "C",
         "DEB_BUILD_OPTIONS": "nostrip"}


def copy_sources(to):
    """Faked: `git archive`, which would lack the changes that are not committed."""
    for name in packing.source_files():
        os.makedirs(os.path.dirname(os.path.join(to, name)), exist_ok=True)
        shutil.copy(os.path.join(ROOT, name), os.path.join(to, name))
    os.utime(os.path.join(to, "meson.build"), (packing.source_time(),) * 2)
    with open(os.path.join(to, "deploy/packaging/commit"), "r+", encoding="utf-8") as f:
        text = f.read().replace("return ARCHIVED[:DIGITS]", f"return '{packing.commit()}'")
        f.seek(0)
        f.write(text.replace('ARCHIVED = "$', 'ARCHIVED = "#'))
        f.truncate()


def build_as_another(scratch, *command):
    env = {**OTHER, "TMPDIR": f"{scratch}/tmp", "XDG_CACHE_HOME": f"{scratch}/cache"}
    return subprocess.run(command, cwd=scratch, env=env,
                          user=NOBODY, group=NOBODY, extra_groups=[], umask=0o077, text=True,
                          stdout=subprocess.PIPE, check=True).stdout.strip()


@pytest.fixture
def scratch():
    """Not tmp_path, which another user cannot enter."""
    with tempfile.TemporaryDirectory(dir="/tmp") as path:
        yield path


def test_lintian_finds_nothing():
    if not shutil.which("lintian"):
        pytest.skip("there is no lintian here: deploy/packaging/install-packages lintian")
    done = subprocess.run(["lintian", "--fail-on", "error,warning,info", "--display-info",
                           built.deb()], text=True, stdout=subprocess.PIPE, check=False)
    assert (done.returncode, done.stdout) == (0, "")


def test_another_user_builds_the_same_bytes(scratch):
    deb = built.deb()
    tarball = packing.output(f"{ROOT}/deploy/packaging/tarball/build", "--deb", deb,
                             "--out", scratch)
    copy_sources(f"{scratch}/other")
    os.mkdir(f"{scratch}/tmp")
    subprocess.run(["chown", "-R", str(NOBODY), scratch], check=True)
    other_deb = build_as_another(scratch, "other/deploy/packaging/deb/build")
    assert filecmp.cmp(deb, other_deb, shallow=False)
    other_tarball = build_as_another(scratch, "other/deploy/packaging/tarball/build",
                                     "--deb", other_deb)
    assert filecmp.cmp(tarball, other_tarball, shallow=False)
    assert os.listdir(f"{scratch}/tmp") == []
