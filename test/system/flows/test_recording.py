# SPDX-License-Identifier: Apache-2.0
"""Flows are recorded with eBPF and with WireGuard, also a connection that was busy before the
recording began."""

import pytest

from wefttest import dual, ebpf, flows, traffic, wait_until
from wefttest.pod import cni_config
from wefttest.traffic import Dial

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("flag", [
    "--fast-path=auto", pytest.param("--encrypt=all", marks=pytest.mark.kernel("wireguard"))])
def test_old_and_new_flows_are_recorded(flag):
    with dual.DualCluster(2, [*dual.FLAGS, flag]) as cluster, traffic.Flows() as pool:
        web, db = (node.pod(name).attach(cni_config("shop"), CNI_ARGS=f"K8S_POD_NAME={name}")
                   for node, name in zip(cluster.nodes, ("web", "db")))
        if "auto" in flag:
            ebpf.skip_unless_built()
            ebpf.wait_open(web, db)
        traffic.wait_open(Dial(web, db))
        pool.open(Dial(web, db, "tcp/1"))
        wait_until(lambda: pool.ticks > 200, 60, "the connection to be busy")
        flows.start_recording(cluster.nodes)
        traffic.assert_verdicts([Dial(web, db, "tcp/2"), Dial(web, db, "udp/3", db.address6)])
        flows.wait_for(db.node, *(f"shop/web shop/db {port} allowed"
                                  for port in ("tcp/1", "tcp/2", "udp/3")))
