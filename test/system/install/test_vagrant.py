# SPDX-License-Identifier: Apache-2.0
"""test/tools/vagrant, which starts the machines of deploy/vagrant with libvirt."""

import subprocess

import pytest

from wefttest import SOURCE
from wefttest.context import SKIP

pytestmark = [pytest.mark.root, pytest.mark.search("vagrant"), pytest.mark.exclusive,
              pytest.mark.time_limit(3600)]


def test_vagrant_up_provision_and_reload():
    code = subprocess.run([f"{SOURCE}/test/tools/vagrant"], check=False).returncode
    if code == SKIP:
        pytest.skip("this machine cannot run test/tools/vagrant, which says why")
    assert code == 0
