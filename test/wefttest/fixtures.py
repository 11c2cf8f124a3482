# SPDX-License-Identifier: Apache-2.0
"""The fixtures that every test can use."""

import contextlib
import os
import tempfile

import pytest

from wefttest import Cluster, screens
from wefttest.cni.fakeagent import FakeAgent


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


@pytest.fixture
def socket_path():
    """A path in a new directory. That of tmp_path may be too long for a socket."""
    with tempfile.TemporaryDirectory(prefix="weft-") as directory:
        yield os.path.join(directory, "weft.sock")


@pytest.fixture
def fake_agent(socket_path):
    """fake_agent(*behaviours) starts a FakeAgent at socket_path, in place of the one before."""
    with contextlib.ExitStack() as running:
        def start(*behaviours):
            running.close()
            with contextlib.suppress(FileNotFoundError):
                os.unlink(socket_path)
            return running.enter_context(FakeAgent(socket_path, *behaviours))
        yield start
