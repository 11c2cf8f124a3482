#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-policy-upgrade-nftables time=1200 needs=root tier=long
"""The upgrade to network policy (enforcement_upgrade.py), with kube-proxy in nftables mode."""

import kubetest
import enforcement_upgrade

if __name__ == "__main__":
    kubetest.main(lambda: enforcement_upgrade.run("nftables"))
