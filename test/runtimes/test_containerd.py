#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=containerd time=180 needs=root tier=ci
"""Debian's containerd makes and removes pods through the CRI, with the configuration that the agent
installs: addresses, hostPorts, bandwidth, and the agent or containerd killed."""

import parts  # noqa: F401
import check
import cri
import scenes


def test():
    with cri.Cluster(2, flags=scenes.FLAGS) as cluster:
        scenes.play(cluster, "1.")


if __name__ == "__main__":
    check.main(test)
