# SPDX-License-Identifier: Apache-2.0
"""The fixtures that every test can use."""

import pytest

from wefttest import Cluster, screens


@pytest.fixture
def cluster():
    """Three new nodes that reach each other. A file that wants another cluster, or wants its tests
    to share one, defines its own fixture of this name."""
    with Cluster(3) as made:
        made.wait_connected()
        yield made


@pytest.fixture
def screen(request):
    """screen(text, label="") compares text with what test/screens has for this test."""
    def compare(text, label=""):
        screens.compare(request.path, f"{request.node.name} {label}".strip(), text)
    return compare
