# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/kube/test_image_import.py."""

import os
import subprocess

from wefttest import SOURCE, build_directory


def build_image(out):
    """(name, architecture, digest)"""
    done = subprocess.run([os.path.join(SOURCE, "deploy/image/build"), "--out", out],
                          env={**os.environ, "WEFT_BUILD": build_directory()}, text=True,
                          stdout=subprocess.PIPE, check=True)
    return done.stdout.splitlines()[-2].split()
