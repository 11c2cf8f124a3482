# SPDX-License-Identifier: Apache-2.0
"""A release for both architectures, as the maintainers build it."""

import subprocess

import pytest

from wefttest.install import rehearsal
from wefttest.install.rehearsal import THIS

pytestmark = [pytest.mark.root, pytest.mark.search("builds"), pytest.mark.time_limit(1500)]


def test_arm64_packages_hold_arm64_programs(tmp_path, tmp_path_factory):
    rehearsal.build(published := tmp_path_factory.mktemp("published"), [THIS], with_arm64=True)
    files = published / f"weft-{THIS}"
    subprocess.run(f"""dpkg-deb -x {files}/weft_*arm64.deb deb
                       tar -xf {files}/*arm64.tar.gz
                       rpm2archive - <{files}/weft-{THIS}-1.aarch64.rpm | tar -xz""",
                   shell=True, cwd=tmp_path, check=True)
    elf_machines = [path.read_bytes()[18] for path in tmp_path.rglob("sbin/weftd")]
    assert elf_machines == [183] * 3  # EM_AARCH64
