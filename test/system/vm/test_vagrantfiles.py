# SPDX-License-Identifier: Apache-2.0
"""What can be checked of deploy/vagrant without a machine. Vagrant judges both Vagrantfiles with
its VirtualBox provider; VBoxManage is a fake that knows only its version. containerd reads the file
that the Kubernetes variant writes. test/tools/vagrant starts real machines."""

import os
import re
import shutil
import subprocess
import tempfile
import textwrap
import tomllib

import pytest

from wefttest import SOURCE, step
from wefttest.context import SKIP
from wefttest.layout import RANGE

pytestmark = pytest.mark.slow


def read(*path):
    with open(os.path.join(*path), encoding="utf-8") as f:
        return f.read()


def write(path, text, mode=0o644):
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode), "w") as f:
        f.write(text)


def check_vagrant(scratch):
    """In a copy: the Vagrantfile writes a secret beside itself."""
    top = shutil.copytree(os.path.join(SOURCE, "deploy/vagrant"),
                          f"{scratch}/deploy/vagrant", ignore=shutil.ignore_patterns(".vagrant"))
    name = "docs/install/linux.md"
    page = read(SOURCE, name)
    os.makedirs(os.path.dirname(f"{scratch}/{name}"))
    write(f"{scratch}/{name}", page)
    write(f"{scratch}/VBoxManage", "#!/bin/sh\necho 7.0.0r1\n", 0o755)

    def validate(directory, **settings):
        done = subprocess.run(
            ["vagrant", "validate"], cwd=directory, text=True, capture_output=True,
            env={"PATH": f"{scratch}:{os.environ['PATH']}", "HOME": scratch,
                 "VAGRANT_DEFAULT_PROVIDER": "virtualbox", **settings})
        return done.stdout + done.stderr if done.returncode else ""
    for directory in (top, f"{top}/kubernetes"):
        assert validate(directory) == "", f"Vagrant's complaints in {directory}"
    assert "/no.deb" in validate(top, WEFT_DEB="no.deb"), "a package that is missing is not named"
    write(f"{scratch}/{name}", page.replace("\napt install ./", "\ndpkg -i "))
    assert f"{name} has no block" in validate(top), "a change of the manual goes unnoticed"
    step("Vagrant accepts both files for VirtualBox")


def check_node(scratch):
    path = os.path.join(SOURCE, "deploy/vagrant/kubernetes/node")
    subprocess.run(["sh", "-n", path], check=True)
    script = read(path)
    assert f"\nRANGE={RANGE}\n" in script, "kube-proxy's clusterCIDR is not Weft's range"
    write(f"{scratch}/config.toml",
          textwrap.dedent(re.search(r"config.toml <<-END\n(.*?)\tEND", script, re.S)[1]))
    merged = subprocess.run(["containerd", "--config", f"{scratch}/config.toml", "config", "dump"],
                            check=True, text=True, stdout=subprocess.PIPE).stdout
    cri = tomllib.loads(merged)["plugins"]["io.containerd.grpc.v1.cri"]
    runc = cri["containerd"]["runtimes"]["runc"]
    assert runc["runtime_type"] and runc["options"]["SystemdCgroup"], f"containerd's runc: {runc}"
    manifest = read(SOURCE, "deploy/kubernetes/weft.yaml")
    for directory in (cri["cni"]["bin_dir"], cri["cni"]["conf_dir"]):
        assert f"hostPath: {{path: {directory}," in manifest, f"weft.yaml lacks {directory}"
    step("containerd looks where weft.yaml installs")


def main():
    for program, purpose in (("vagrant", "vagrantfile"), ("containerd", "kube")):
        if not shutil.which(program):
            print(f"{program} not installed: run deploy/install-packages {purpose} once")
            return SKIP
    with tempfile.TemporaryDirectory() as scratch:
        check_node(scratch)
        check_vagrant(scratch)
    return 0


def test_vagrantfiles():
    assert not main()
