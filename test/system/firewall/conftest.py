# SPDX-License-Identifier: Apache-2.0
"""A file's cluster has two nodes. `node` gets the firewalls, and has the pod `near`."""

import pytest

from wefttest import traffic
from wefttest.firewalls import PORT


@pytest.fixture(scope="module")
def pods(cluster):
    made = cluster.attach_pods(1)
    cluster.wait_connected()
    with traffic.serving([*made, cluster.outside], PORT):
        yield made


@pytest.fixture(scope="module")
def far(pods):
    return pods[0]


@pytest.fixture(scope="module")
def near(pods):
    return pods[1]


@pytest.fixture(scope="module")
def node(near):
    return near.node
