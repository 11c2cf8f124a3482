# SPDX-License-Identifier: Apache-2.0
"""n1 and n2 are each behind a one-to-one NAT, with the same inner address; n3 is outside."""

import pytest

from wefttest import traffic, wait_until
from wefttest.addresses import all_answer
from wefttest.layout import BEYOND, NAT_ADDRESS
from wefttest.natted import Natted

pytestmark = pytest.mark.cores(0.15)


@pytest.fixture(scope="module")
def cluster():
    with Natted(3) as made:
        made.attach_pods(1)
        made.wait_connected()
        yield made


def pods_of(cluster):
    return [pod for node in cluster.nodes for pod in node.pods.values()]


def test_pods_reach_each_other_through_one_and_two_nats(cluster):
    near, far, _ = pods = pods_of(cluster)
    all_answer(pods)
    server = traffic.start_server(far, "tcp", "far", 8080)
    answer = traffic.ask(near, far.address, 8080, 1 << 20)
    traffic.stop(server)
    assert answer == {"name": "far", "client": near.address, "echoed": 1 << 20}


def test_peers_are_known_by_their_outer_addresses(cluster):
    outer = {node.name: (cluster.outer(node), f"{cluster.outer(node)}:6785")
             for node in cluster.nodes}
    for node in cluster.nodes:
        peers = node.weftctl_json("peers")["peers"]
        assert {peer["name"]: (peer["underlay"], peer["endpoint"]) for peer in peers} == outer
        assert node.agent.status()["warnings"] == []
    reason = cluster.nodes[0].agent.status()["underlay_reason"]
    assert all(value in reason for value in (NAT_ADDRESS, "eth1", f"{BEYOND}.21")), reason


def test_vxlan_of_a_stranger_is_dropped(cluster):
    n1 = cluster.nodes[0]
    victim, claimed, _ = pods_of(cluster)
    mac = n1.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]
    before = sum(n1.drop_counters().values())
    cluster.outside.run(*traffic.python("spoof"), "vxlan", cluster.outer(n1), 6785, 6785, mac,
                        claimed.address, victim.address, 7100, 20)
    wait_until(lambda: sum(n1.drop_counters().values()) == before + 20, 30, "20 dropped packets")


@pytest.mark.parametrize("index", [1, 0], ids=["member", "leader"])
def test_node_is_no_copy_of_itself_after_a_reboot(cluster, index):
    """Its record has the outer address, which is on none of its cards."""
    node = cluster.nodes[index]
    cluster.power_off(node)
    cluster.power_on(node)
    node.agent.restart()
    assert "identity" not in node.agent.log_text(last_start_only=True)
    cluster.wait_connected()
    node.add_pod(f"{node.name}-new")
    all_answer(pods_of(cluster))


def test_all_nodes_blame_a_wrong_address(cluster):
    """Links work, because the node dials them. The tunnel does not."""
    n1, n2, n3 = cluster.nodes
    wrong = f"{BEYOND}.99"
    n2.agent.restart(*n2.agent.options, "--advertise", wrong, ready=False)
    for node in cluster.nodes:
        fault = node.agent.wait_code("behind-nat")["faults"][0]
        assert fault["node"] == "n2"
        assert "WEFT_ADVERTISE" in str(fault)
    for node in (n1, n3):  # It may have heard of the fault before it has measured it.
        status = node.agent.wait_status(lambda status: status["faults"][0]["why"], "its evidence")
        assert wrong in str(status["faults"][0]) and cluster.outer(n2) in str(status["faults"][0])
