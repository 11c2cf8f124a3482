#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-cyclonus-nftables time=1500 needs=root tier=long
"""The generated policies of cyclonus (cyclonus.py), with kube-proxy in nftables mode."""

import cyclonus
import kubetest

if __name__ == "__main__":
    kubetest.main(lambda: cyclonus.run("nftables"))
