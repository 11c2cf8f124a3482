#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-cyclonus time=1500 needs=root tier=long
"""The generated policies of cyclonus (cyclonus.py). kube-proxy is in nftables mode, because
kube-netpol has the other; WEFT_PROXY=iptables changes that."""

import os

import cyclonus
import kubetest

if __name__ == "__main__":
    kubetest.main(lambda: cyclonus.run(os.environ.get("WEFT_PROXY", "nftables")))
