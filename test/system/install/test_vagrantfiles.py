# SPDX-License-Identifier: Apache-2.0
"""What can be checked of deploy/vagrant without a machine. Vagrant judges both Vagrantfiles with
its VirtualBox provider; VBoxManage is a fake that knows only its version. containerd reads the file
that the Kubernetes variant writes. test/tools/vagrant starts real machines."""

import os
import pathlib
import re
import shutil
import subprocess
import textwrap
import tomllib

import pytest

from wefttest import SOURCE
from wefttest.layout import RANGE

pytestmark = pytest.mark.search("vagrant")

PAGE = "docs/install/linux.md"
NODE_SCRIPT = pathlib.Path(SOURCE, "deploy/vagrant/kubernetes/node")


def skip_without(program, purpose):
    if not shutil.which(program):
        pytest.skip(f"{program} not installed: run "
                    f"deploy/packaging/install-packages {purpose} once")


@pytest.fixture
def validate(tmp_path):
    """Returns Vagrant's complaints. It runs in a copy, because Vagrant writes files beside the
    Vagrantfile."""
    def run(directory=".", **settings):
        done = subprocess.run(
            ["vagrant", "validate"], cwd=top / directory, text=True, capture_output=True,
            env={"PATH": f"{tmp_path}:{os.environ['PATH']}", "HOME": tmp_path,
                 "VAGRANT_DEFAULT_PROVIDER": "virtualbox", **settings}, check=False)
        return done.stdout + done.stderr if done.returncode else ""
    skip_without("vagrant", "vagrant")
    top = tmp_path / "deploy/vagrant"
    shutil.copytree(f"{SOURCE}/deploy/vagrant", top, ignore=shutil.ignore_patterns(".vagrant"))
    (tmp_path / PAGE).parent.mkdir(parents=True)
    shutil.copy(f"{SOURCE}/{PAGE}", tmp_path / PAGE)
    (tmp_path / "VBoxManage").write_text("#!/bin/sh\necho 7.0.0r1\n")
    (tmp_path / "VBoxManage").chmod(0o755)
    return run


@pytest.mark.parametrize("directory", [".", "kubernetes"])
def test_vagrant_accepts_the_file(validate, directory):
    assert validate(directory) == ""


def test_missing_package_is_named(validate):
    assert "/no.deb" in validate(WEFT_DEB="no.deb")


def test_change_of_the_manual_is_noticed(validate, tmp_path):
    page = tmp_path / PAGE
    page.write_text(page.read_text().replace("\napt install ./", "\ndpkg -i "))
    assert f"{PAGE} has no block" in validate()


def test_node_script_gives_kube_proxy_the_range():
    subprocess.run(["sh", "-n", NODE_SCRIPT], check=True)
    assert f"\nRANGE={RANGE}\n" in NODE_SCRIPT.read_text()


def test_containerd_looks_where_the_manifest_installs(tmp_path):
    skip_without("containerd", "kube")
    config = tmp_path / "config.toml"
    config.write_text(textwrap.dedent(
        re.search(r"config.toml <<-END\n(.*?)\tEND", NODE_SCRIPT.read_text(), re.S)[1]))
    merged = subprocess.check_output(["containerd", "--config", config, "config", "dump"],
                                     text=True)
    cri = tomllib.loads(merged)["plugins"]["io.containerd.grpc.v1.cri"]
    runc = cri["containerd"]["runtimes"]["runc"]
    assert runc["runtime_type"] and runc["options"]["SystemdCgroup"]
    manifest = pathlib.Path(SOURCE, "deploy/kubernetes/weft.yaml").read_text()
    for directory in (cri["cni"]["bin_dir"], cri["cni"]["conf_dir"]):
        assert f"hostPath: {{path: {directory}," in manifest
