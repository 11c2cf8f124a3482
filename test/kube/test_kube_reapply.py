#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-reapply time=300 needs=root tier=long
"""The guard of the Lease follows the Nodes also after its policy was deleted and applied again.
For some other kinds of parameters, the API server then keeps a stale copy."""

import bare
import kubetest
import weft
from test_kube_worker import wait_guard


def test():
    with bare.control_plane("n1", "n2") as cluster:
        cluster.make_node("n3", 3)  # wait_guard() sends from it
        weft.name_leaders(cluster, "n1")
        wait_guard(cluster, "n2")
        cluster.kubectl("delete", "--all",
                        "validatingadmissionpolicies,validatingadmissionpolicybindings")
        wait_guard(cluster, "n2", refused=False)
        cluster.kubectl("apply", "-f", weft.MANIFEST)
        wait_guard(cluster, "n2")
        cluster.kubectl("label", "node", "n1", f"{weft.CONTROL_PLANE}-")
        wait_guard(cluster, "n2", refused=False)
        weft.name_leaders(cluster, "n2")
        wait_guard(cluster, "n1")


if __name__ == "__main__":
    kubetest.main(test)
