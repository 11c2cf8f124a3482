#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-netpol time=3000 needs=root tier=long
"""Kubernetes' own tests of NetworkPolicy (netpol.py). kube-proxy is in iptables mode, because
kube-cyclonus has the other; WEFT_PROXY=nftables changes that."""

import os

import kubetest
import netpol

if __name__ == "__main__":
    kubetest.main(lambda: netpol.run(os.environ.get("WEFT_PROXY", "iptables")))
