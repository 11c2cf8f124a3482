# SPDX-License-Identifier: Apache-2.0
"""For the tests of this folder that run in a guest."""

import subprocess

from wefttest import Skip, image
from wefttest.kube import cache


def pytest_before_guest():
    """A guest has no network, and the image needs Debian's libraries."""
    if reason := cache.missing():
        raise Skip(reason)
    subprocess.run([image.BUILD, "--download"], check=True)
