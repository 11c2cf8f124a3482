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
from wefttest import Skip, step
from wefttest.install import built

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1200)]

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
    with open(os.path.join(to, "deploy/commit"), "r+", encoding="utf-8") as f:
        text = f.read().replace("return ARCHIVED[:DIGITS]", f"return '{packing.commit()}'")
        f.seek(0)
        f.write(text.replace('ARCHIVED = "$', 'ARCHIVED = "#'))
        f.truncate()


def build_as_another(scratch, *command):
    env = {**OTHER, "TMPDIR": f"{scratch}/tmp", "XDG_CACHE_HOME": f"{scratch}/cache"}
    return subprocess.run(command, cwd=scratch, env=env,
                          user=NOBODY, group=NOBODY, extra_groups=[], umask=0o077, text=True,
                          stdout=subprocess.PIPE, check=True).stdout.strip()


def check_lintian(deb):
    done = subprocess.run(["lintian", "--fail-on", "error,warning,info", "--display-info", deb],
                          text=True, capture_output=True, check=False)
    assert (done.returncode, done.stdout) == (0, ""), f"lintian {done.stderr}"
    step("lintian finds nothing")


def test_reproducible():
    if not shutil.which("lintian"):
        raise Skip("there is no lintian here: deploy/install-packages lintian")
    deb = built.deb()
    check_lintian(deb)
    with tempfile.TemporaryDirectory(dir="/tmp") as scratch:
        tarball = packing.output(f"{ROOT}/deploy/tarball/build", "--deb", deb, "--out", scratch)
        copy_sources(f"{scratch}/other")
        os.mkdir(f"{scratch}/tmp")
        subprocess.run(["chown", "-R", str(NOBODY), scratch], check=True)
        other = build_as_another(scratch, "other/deploy/deb/build")
        assert filecmp.cmp(deb, other, shallow=False), "the packages differ"
        other = build_as_another(scratch, "other/deploy/tarball/build", "--deb", other)
        assert filecmp.cmp(tarball, other, shallow=False), "the tarballs differ"
        assert os.listdir(f"{scratch}/tmp") == [], "left by the builds"
    step("the same package and the same tarball")
