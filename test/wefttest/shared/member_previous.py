# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/member/test_previous.py."""

import os

from wefttest.previous import build

OLD = "weftd-previous"


def build_previous():
    return os.path.join(build("agent/weftd"), "build/agent/weftd")
