#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-network-ebpf time=400 needs=root tier=long
"""test_kube_network.py with fastPath=ebpf."""

import kubetest
import test_kube_network

if __name__ == "__main__":
    kubetest.main(lambda: test_kube_network.test(with_ebpf=True))
