# SPDX-License-Identifier: Apache-2.0
"""Kubernetes on a kernel with WireGuard, with WEFT_ENCRYPT=all. In the release check,
test_nat.py asks the same of the default settings."""

import pytest

from wefttest.kube import emulated, weft
from wefttest.kube.kubernetes import Kubernetes

pytestmark = [pytest.mark.search("variants"), pytest.mark.story, pytest.mark.time_limit(1800)]


@pytest.fixture(scope="module")
def kube():
    with Kubernetes(0) as made, emulated.nodes(made):
        yield made


def test_nodes_become_ready(kube):
    line = '        - {name: WEFT_KUBE, value: "on"}\n'
    manifest = weft.manifest(fast_path="off")
    assert line in manifest
    emulated.install(kube, manifest.replace(
        line, line + "        - {name: WEFT_ENCRYPT, value: all}\n"))


def test_service_is_encrypted_and_filtered(kube):
    emulated.start_servers(kube)
    emulated.assert_service_is_encrypted_and_filtered(kube)


def test_status_is_well(kube):
    weft.wait_well(kube)
