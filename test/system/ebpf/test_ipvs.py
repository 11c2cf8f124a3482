# SPDX-License-Identifier: Apache-2.0
"""Weft advises against kube-proxy's IPVS mode, but its Services must still work with eBPF. IPVS
translates packets by itself, and sends requests on without the forward hook."""

import pytest

from wefttest import Cluster, ebpf
from wefttest.ebpf_flows import close, connect, echo
from wefttest.traffic import Dial

pytestmark = [pytest.mark.search("variants"), pytest.mark.guest(kernel="6.12"),
              pytest.mark.time_limit(900)]

PACKETS = "weft_ebpf_packets_total"


def test_services_of_ipvs_are_carried():
    ebpf.skip_unless_built()
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        client, servers = n1.add_pod("client"), (n1.add_pod("near"), n2.add_pod("far"))
        ebpf.wait_open(client, *servers)
        n1.run("modprobe", "-a", "dummy", "ip_vs_rr")
        n1.sysctl("net/ipv4/vs/conntrack", 1)
        n1.ip(f"link add kube-ipvs0 type dummy\naddr add {ebpf.SERVICE} dev kube-ipvs0")
        for port, server in enumerate(servers, 80):
            for protocol in ("tcp", "udp"):
                service = f"--{protocol}-service {ebpf.SERVICE}:{port}"
                n1.run("ipvsadm", "--restore",
                       stdin=f"-A {service} -s rr\n-a {service} -r {server.address} -m\n")
                flow = connect(Dial(client, server, f"{protocol}/{port}", ebpf.SERVICE))
                before = sum(ebpf.metric(n1, PACKETS))
                echo(*[flow] * 100)
                assert sum(ebpf.metric(n1, PACKETS)) - before > 50, service  # at least the replies
                echo(flow, size=1200)  # too large for the entries, so IPVS gets it again
                close(flow)
        assert "ESTABLISHED" not in n1.run("ipvsadm", "-Lnc")
