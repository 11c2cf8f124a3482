# SPDX-License-Identifier: Apache-2.0
"""One cluster serves all tests that do not damage it. They have the mark shares("kube")."""

import pytest

from wefttest.kube import weft


@pytest.fixture(scope="session")
def lasting_kube():
    with weft.installed(3, control_plane_joins=True) as made:
        yield made


@pytest.fixture(scope="module")
def shared_kube(lasting_kube):
    """Afterwards the file's namespaces are gone, and Weft must have come through."""
    def namespaces():
        return set(lasting_kube.kubectl("get", "namespaces", "-o", "name").split())
    before = namespaces()
    yield lasting_kube
    lasting_kube.kubectl("delete", "validatingwebhookconfigurations", "--all")
    for name in namespaces() - before:
        lasting_kube.kubectl("delete", name, "--wait=false")
    for name in namespaces() - before:
        lasting_kube.wait("delete", name)
    if lasting_kube.proxy_mode != "iptables":
        lasting_kube.switch_proxy("iptables")
    weft.wait_rolled_out(lasting_kube)
