# SPDX-License-Identifier: Apache-2.0
"""The real weft-kube between a fake API server and a fake agent. These tests are for what a real
API server cannot be made to do; the folder kube has the real one."""

import contextlib
import re
import tempfile

import pytest

from wefttest.kube.fakeapi import FakeApi, make_certificates
from wefttest.kube.weftkube import THREE, FakeWeftd, Kube


@pytest.fixture(scope="module")
def pki():
    """Not in tmp_path: weft-kube would shorten so long a path in its messages."""
    with tempfile.TemporaryDirectory(prefix="weft-") as directory:
        yield make_certificates(f"{directory}/pki")


@pytest.fixture
def api(pki):
    with FakeApi(pki, THREE) as made:
        yield made


@pytest.fixture
def agent(socket_path):
    with FakeWeftd(socket_path) as made:
        yield made


@pytest.fixture
def start(api, socket_path):
    """start() runs weft-kube until the test ends, and returns it. It takes Kube's options."""
    with contextlib.ExitStack() as running:
        def start_one(*flags, url=api.url, socket=socket_path, ca=api.ca, **options):
            return running.enter_context(Kube(url, socket, ca, *flags, **options))
        yield start_one


@pytest.fixture
def kube(agent, start):
    """For a test that has nothing to prepare."""
    return start()


@pytest.fixture
def sentence(screen):
    """Like screen, without ports, temporary directories, and what libcurl says in brackets."""
    def compare(text, label=""):
        text = re.sub(r"127\.0\.0\.1:\d+", "SERVER", text)
        text = re.sub(r"(?<![\w/:])/[\w./-]+/(?=[\w.-]+)", "DIRECTORY/", text)
        screen(re.sub(r"(reached|verify) \(.*?\)+", r"\1 (...)", text),
               label)
    return compare
