# SPDX-License-Identifier: Apache-2.0
"""The arm64 package has the files and the needs of this machine's, and the tarball's programs start
with its own libraries, in qemu-user. The package's programs also make an image, as in a release."""

import os
import re
import shutil
import tempfile

import pytest

from weftbuild.building import ROOT
from weftbuild.packing import output, version
from wefttest import Skip, step
from wefttest.install import built

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500)]


def names(deb):
    return sorted(line.split()[5] for line in output("dpkg-deb", "-c", deb).splitlines())


def needs(deb, field):
    return sorted(re.sub(r" \(.*?\)", "", output("dpkg-deb", "-f", deb, field)).split(", "))


def check_package(deb):
    own = built.deb()
    assert output("dpkg-deb", "-f", deb, "Architecture") == "arm64", "its architecture"
    assert names(deb) == names(own), "its files"
    for field in ("Depends", "Built-Using"):
        assert needs(deb, field) == needs(own, field), field
    step(f"the package depends on {output('dpkg-deb', '-f', deb, 'Depends')}")


def check_tarball(tarball, tmp):
    os.makedirs(f"{tmp}/root/usr")
    output("tar", "-xf", tarball, "--strip-components=1", "-C", f"{tmp}/root/usr")
    os.rename(f"{tmp}/root/usr/files", f"{tmp}/root/usr/local")
    assert output("cat", f"{tmp}/root/usr/machine") == "aarch64", "the tarball's machine"
    for program in ("sbin/weftd", "bin/weftctl"):
        said = output("qemu-aarch64", "-L", f"{tmp}/root", f"{tmp}/root/usr/local/{program}",
                      "--version")
        assert version() in said, f"{program} says {said!r}"
    step(f"the tarball's programs start: {said}")


def test_package_arm64():
    if not all(map(shutil.which, ("aarch64-linux-gnu-gcc", "qemu-aarch64", "dh", "patchelf"))):
        raise Skip("no cross tools: run deploy/install-packages cross deb tarball once")
    with tempfile.TemporaryDirectory() as tmp:
        deb = output(f"{ROOT}/deploy/deb/build", "--arch", "arm64", "--out", tmp,
                     "--programs", f"{tmp}/programs")
        check_package(deb)
        output("env", f"WEFT_BUILD={tmp}/programs", f"{ROOT}/test/lint/test_hardening.py")
        check_tarball(output(f"{ROOT}/deploy/tarball/build", "--deb", deb, "--out", tmp), tmp)
        step(output(f"{ROOT}/deploy/image/build", "--arch", "arm64", "--programs",
                    f"{tmp}/programs").splitlines()[-2])
