#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=package-arm64 time=1500 needs=root tier=long
"""The arm64 package has the files and the needs of this machine's, and the tarball's programs start
with its own libraries, in qemu-user. The package's programs also make an image, as in a release."""

import os
import re
import shutil
import tempfile

import built
import check
from check import Skip, must, must_equal, step
from packing import ROOT, output, version


def names(deb):
    return sorted(line.split()[5] for line in output("dpkg-deb", "-c", deb).splitlines())


def needs(deb, field):
    return sorted(re.sub(r" \(.*?\)", "", output("dpkg-deb", "-f", deb, field)).split(", "))


def check_package(deb):
    own = built.deb()
    must_equal(output("dpkg-deb", "-f", deb, "Architecture"), "arm64", "its architecture")
    must_equal(names(deb), names(own), "its files")
    for field in ("Depends", "Built-Using"):
        must_equal(needs(deb, field), needs(own, field), field)
    step(f"the package depends on {output('dpkg-deb', '-f', deb, 'Depends')}")


def check_tarball(tarball, tmp):
    os.makedirs(f"{tmp}/root/usr")
    output("tar", "-xf", tarball, "--strip-components=1", "-C", f"{tmp}/root/usr")
    os.rename(f"{tmp}/root/usr/files", f"{tmp}/root/usr/local")
    must_equal(output("cat", f"{tmp}/root/usr/machine"), "aarch64", "the tarball's machine")
    for program in ("sbin/weftd", "bin/weftctl"):
        said = output("qemu-aarch64", "-L", f"{tmp}/root", f"{tmp}/root/usr/local/{program}",
                      "--version")
        must(version() in said, f"{program} says {said!r}")
    step(f"the tarball's programs start: {said}")


def test():
    if not all(map(shutil.which, ("aarch64-linux-gnu-gcc", "qemu-aarch64", "dh", "patchelf"))):
        raise Skip("no cross tools: run deploy/install-packages cross deb tarball once")
    with tempfile.TemporaryDirectory(dir=os.environ.get("WEFT_TMP")) as tmp:
        deb = output(f"{ROOT}/deploy/deb/build", "--arch", "arm64", "--out", tmp,
                     "--programs", f"{tmp}/programs")
        check_package(deb)
        output("env", f"WEFT_BUILD={tmp}/programs", f"{ROOT}/test/checks/hardening")
        check_tarball(output(f"{ROOT}/deploy/tarball/build", "--deb", deb, "--out", tmp), tmp)
        step(output(f"{ROOT}/deploy/image/build", "--arch", "arm64", "--programs",
                    f"{tmp}/programs").splitlines()[-2])


if __name__ == "__main__":
    check.main(test)
