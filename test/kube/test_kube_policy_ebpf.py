#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-policy-ebpf time=1200 needs=root tier=long
"""Network policy on a real cluster (enforcement.py), with fastPath=ebpf."""

import kubetest
import enforcement

if __name__ == "__main__":
    kubetest.main(lambda: enforcement.run("iptables", with_ebpf=True))
