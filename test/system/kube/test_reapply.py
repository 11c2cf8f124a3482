# SPDX-License-Identifier: Apache-2.0
"""The guard of the Lease follows the Nodes also after its policy was deleted and applied again.
For some other kinds of parameters, the API server then keeps a stale copy."""

import pytest

from wefttest.kube import bare, kubetest, weft
from wefttest.shared.kube_worker import wait_guard

pytestmark = [pytest.mark.root, pytest.mark.slow]


def run_steps():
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


def test_reapply():
    kubetest.main(run_steps)
