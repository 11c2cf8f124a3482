#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-netpol-nftables time=3000 needs=root tier=long build=gcc
"""Kubernetes' own tests of NetworkPolicy (netpol.py), with kube-proxy in nftables mode."""

import kubetest
import netpol

if __name__ == "__main__":
    kubetest.main(lambda: netpol.run("nftables"))
