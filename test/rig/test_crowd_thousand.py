#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=crowd-thousand time=600 needs=root tier=long build=gcc lane=alone
"""test_crowd.py with 1,000 agents. It prints their time: the goal is two minutes when idle."""

import check
from test_crowd import test

if __name__ == "__main__":
    check.main(lambda: test(1000))
