# SPDX-License-Identifier: Apache-2.0
"""The arm64 package has the files and the needs of this machine's, and the tarball's programs start
with its own libraries, in qemu-user. The package's programs also make an image, as in a release."""

import re
import shutil
import subprocess
import sys

import pytest

from weftbuild.building import ROOT
from weftbuild.packing import output, version
from wefttest.install import built

pytestmark = [pytest.mark.root, pytest.mark.search("builds"), pytest.mark.time_limit(1500)]


def names(deb):
    return sorted(line.split()[5] for line in output("dpkg-deb", "-c", deb).splitlines())


def needs(deb, field):
    return sorted(re.sub(r" \(.*?\)", "", output("dpkg-deb", "-f", deb, field)).split(", "))


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    """The directory in which the build of the package leaves them."""
    return tmp_path_factory.mktemp("arm64") / "programs"


@pytest.fixture(scope="module")
def deb(programs):
    if not all(map(shutil.which, ("aarch64-linux-gnu-gcc", "qemu-aarch64", "dh", "patchelf"))):
        pytest.skip("no cross tools: run deploy/packaging/install-packages cross deb tarball once")
    return output(f"{ROOT}/deploy/packaging/deb/build", "--arch", "arm64", "--out", programs.parent,
                  "--programs", programs)


def test_package_has_the_files_and_needs_of_the_native_one(deb):
    native = built.deb()
    assert output("dpkg-deb", "-f", deb, "Architecture") == "arm64"
    assert names(deb) == names(native)
    for field in ("Depends", "Built-Using"):
        assert needs(deb, field) == needs(native, field)


@pytest.mark.usefixtures("deb")
def test_programs_are_hardened(programs, tmp_path):
    subprocess.run(["env", f"WEFT_BUILD={programs}", sys.executable, "-m", "pytest",
                    "-o", f"cache_dir={tmp_path}", "-k", "test_program_is_hardened",
                    f"{ROOT}/test/lint/test_hardening.py"], check=True)


def test_programs_of_the_tarball_start(deb, tmp_path):
    tarball = output(f"{ROOT}/deploy/packaging/tarball/build", "--deb", deb, "--out", tmp_path)
    usr = tmp_path / "root/usr"
    usr.mkdir(parents=True)
    output("tar", "-xf", tarball, "--strip-components=1", "-C", usr)
    (usr / "files").rename(usr / "local")
    assert (usr / "machine").read_text().strip() == "aarch64"
    for program in ("local/sbin/weftd", "local/bin/weftctl"):
        assert version() in output("qemu-aarch64", "-L", usr.parent, usr / program, "--version")


@pytest.mark.usefixtures("deb")
def test_programs_make_an_image(programs):
    print(output(f"{ROOT}/deploy/packaging/image/build", "--arch", "arm64", "--programs", programs))
