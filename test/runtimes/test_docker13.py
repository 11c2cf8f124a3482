#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=docker13 time=600 needs=root tier=long
"""The Docker of Debian 13; see dockerd.py."""

import dockerd
import check

if __name__ == "__main__":
    check.main(lambda: dockerd.test("trixie", "--families", "v4,v6"))
