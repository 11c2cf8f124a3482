# SPDX-License-Identifier: Apache-2.0
"""Blocks and addresses on the real kernel (protocol.md 3.4)."""

import ipaddress
import shutil

import pytest

from wefttest import Cluster, traffic, wait_until
from wefttest.addresses import asking_for, reach
from wefttest.layout import OUTSIDE

pytestmark = pytest.mark.cores(0.25)

LARGER = "10.32.0.0/20"
SERVICE = "172.30.0.1"
FLOWS = 100


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, ("--range", "10.32.0.0/24")) as made:
        made.wait_connected()
        made.nodes[0].sysctl("net/netfilter/nf_conntrack_udp_timeout", 3600)
        yield made


@pytest.fixture(scope="module")
def witness(cluster):
    return cluster.nodes[0].add_pod("witness")


def open_flows(pod, address):
    traffic.send_datagrams(pod, address, range(7000, 7000 + FLOWS))


def count_flows(node, address):
    lines = node.run("cat", "/proc/net/nf_conntrack").splitlines()
    return sum(f"={address} " in line and " udp " in line for line in lines)


@pytest.mark.parametrize("is_killed", [False, True], ids=["running", "killed"])
def test_conntrack_forgets_a_freed_address(cluster, witness, is_killed):
    """That includes the flows that reached it through a Service."""
    n1 = cluster.nodes[0]
    open_flows(witness, OUTSIDE)
    others = count_flows(n1, witness.address)
    assert others >= FLOWS
    pod = n1.add_pod("short")
    address = pod.address
    n1.nft(f"""table ip service {{ chain pre {{
        type nat hook prerouting priority -100; ip daddr {SERVICE} dnat to {address}; }}; }}""")
    open_flows(pod, OUTSIDE)
    open_flows(witness, SERVICE)
    n1.nft("delete table ip service")
    assert count_flows(n1, address) == 2 * FLOWS
    pod.remove()
    if is_killed:
        n1.agent.restart(kill=True)
    wait_until(lambda: count_flows(n1, address) == 0, 30, "the flows to go", [n1.agent.process])
    assert count_flows(n1, witness.address) == others


def test_purge_spares_an_address_that_a_new_pod_has_got(cluster):
    n1 = cluster.nodes[0]
    pods = [n1.add_pod(name) for name in ("early", "late", "again")]
    for pod in pods:
        open_flows(pod, OUTSIDE)
    shutil.copy(f"{cluster.build}/test/drivers/purge_test", cluster.tools)
    n1.run("purge_test", *(pod.address for pod in pods))
    assert [count_flows(n1, pod.address) for pod in pods] == [FLOWS, FLOWS, 0]
    for pod in pods:
        pod.remove()


@pytest.mark.parametrize("arguments", [
    pytest.param(LARGER, id="unconfirmed"),
    pytest.param("10.32.0.0/16 --yes", id="overlaps a route"),
    pytest.param("10.33.0.0/20", id="moved"),
    pytest.param("10.32.0.0/25", id="smaller"),
    pytest.param("10.32.0.0/40", id="no range")])
def test_wrong_range_is_refused(cluster, screen, arguments):
    n1 = cluster.nodes[0]
    n1.ip("route replace 10.32.64.0/24 dev eth1")
    screen(n1.weftctl_refusal("range", *arguments.split()))


def has_range(node, prefix):
    return (f"unreachable {prefix}" in node.run("ip", "route")
            and prefix in node.run("nft", "list", "table", "inet", "weft"))


def free_networks(node):
    """The /24s of the larger range, as "10.32.7", whose first block nobody owns."""
    owned = {ipaddress.ip_network(run["prefix"])[0] + 64 * i
             for run in node.weftctl_json("ipam")["blocks"] if run["owner"]
             for i in range(run["count"])}
    return [f"10.32.{i}" for i in range(1, 15) if ipaddress.ip_address(f"10.32.{i}.0") not in owned]


@pytest.mark.story
class TestLargerRange:
    def test_range_grows_under_a_stream_and_outlives_the_old_flag(self, cluster, witness):
        n1, n2 = cluster.nodes
        n2.ip("route add 10.32.15.0/24 dev eth1")
        old = n2.add_pod("old")
        with traffic.Stream(witness, old) as stream:
            n1.weftctl("range", LARGER, "--yes")
            wait_until(lambda: has_range(n1, LARGER) and has_range(n2, LARGER), 30, "the new range")
            assert n2.agent.count("kernel", "repaired") == 0, "it blames another program"
            for node in cluster.nodes:
                assert node.agent.restart()["range"] == LARGER
            stream.wait_more(100)
            stream.assert_no_loss()
        assert "10.32.15.0/24" in n2.agent.log_text(), "n2 hides its overlap"
        old.remove()

    def test_pod_gets_the_address_that_it_asks_for(self, cluster, witness):
        n2 = cluster.nodes[1]
        address = f"{free_networks(cluster.nodes[0])[0]}.9"
        far = n2.pod("far").attach(asking_for(f"{address}/20"))
        assert far.address == address
        reach(witness, far)
        reach(far, witness)
        assert traffic.ping(far, OUTSIDE) is None

    def test_address_in_the_block_of_another_node_is_refused(self, cluster):
        n1, n2 = cluster.nodes
        neighbour = ipaddress.ip_address(n2.pods["far"].address) + 1
        assert "n2" in n1.pod("rival").cni_refusal("ADD", 11, CNI_ARGS=f"IP={neighbour}")

    def test_weftctl_attach_asks_for_an_address(self, cluster):
        n1 = cluster.nodes[0]
        address = f"{free_networks(n1)[0]}.8"
        assert address in n1.weftctl("attach", "rival", "--ip", address)

    def test_node_without_a_block_has_no_node_address(self, cluster, witness):
        n2 = cluster.nodes[1]
        n2.pods["far"].remove()
        n2.weftctl("leave", "--yes")
        wait_until(lambda: n2.overlay_address() is None, 30, "the overlay address to go")
        wait_until(lambda: n2.route_to(witness.address), 30, "its routes")
        assert n2.agent.status()["kernel"]["repaired"] == 0, "it blames another program"
