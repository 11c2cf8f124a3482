# SPDX-License-Identifier: Apache-2.0
"""Blocks and addresses on the real kernel (protocol.md 3.4)."""

import ipaddress
import shutil

import pytest

from wefttest import Cluster, NotYet, build_directory, step, traffic, wait_until
from wefttest.layout import OUTSIDE
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

LARGER = "10.32.0.0/20"
SERVICE = "172.30.0.1"
SEND = """import socket, sys
for port in range(7000, 7100):
    socket.socket(type=socket.SOCK_DGRAM).sendto(b"x", (sys.argv[1], port))"""


def wait_for(node, what, condition):
    wait_until(lambda: condition() or NotYet("not yet"), 30, what, [node.agent.process])


def count_connections(node, address):
    lines = node.run("cat", "/proc/net/nf_conntrack").splitlines()
    return sum(f"={address} " in line and " udp " in line for line in lines)


def purge_connections(node, witness):
    node.sysctl("net/netfilter/nf_conntrack_udp_timeout", 3600)
    witness.run("python3", "-c", SEND, OUTSIDE)
    for killed in (False, True):
        pod = node.pod("short").attach()
        address = pod.address
        node.nft(f"""table ip service {{ chain pre {{
            type nat hook prerouting priority -100; ip daddr {SERVICE} dnat to {address}; }}; }}""")
        pod.run("python3", "-c", SEND, OUTSIDE)
        witness.run("python3", "-c", SEND, SERVICE)
        node.nft("delete table ip service")
        assert count_connections(node, address) == 200, "connections of the living pod"
        pod.remove()
        if killed:
            node.agent.kill()
            node.agent.start()
        wait_for(node, "the connections to go", lambda: count_connections(node, address) == 0)
        assert count_connections(node, witness.address) == 100, "connections of another pod"
    step("conntrack forgets a freed address, behind a Service too, and after kill -9")


def cancel_purges(node):
    pods = [node.pod(name).attach() for name in ("early", "late", "again")]
    for pod in pods:
        pod.run("python3", "-c", SEND, OUTSIDE)
    shutil.copy(f"{build_directory()}/test/drivers/purge_test", node.tools)
    node.run("purge_test", *(pod.address for pod in pods))
    assert [count_connections(node, pod.address) for pod in pods] == [100, 100, 0], "connections"
    for pod in pods:
        pod.remove()
    step("a purge spares an address that a new pod has got")


def must_refuse(node, words, *argv):
    done = node.run("weftctl", *argv, check=False)
    assert done.returncode == 1 and words in done.stderr, f"{argv}: {done.stderr}"


def has_range(node, prefix):
    return (f"unreachable {prefix}" in node.run("ip", "route")
            and prefix in node.run("nft", "list", "table", "inet", "weft"))


def grow_range(leader, node, witness):
    leader.ip("route add 10.32.64.0/24 dev eth1")
    node.ip("route add 10.32.15.0/24 dev eth1")
    must_refuse(leader, "--yes", "range", LARGER)
    must_refuse(leader, "overlaps the route 10.32.64.0/24", "range", "10.32.0.0/16", "--yes")
    must_refuse(leader, "same address", "range", "10.33.0.0/20")
    must_refuse(leader, "must be larger", "range", "10.32.0.0/25")
    must_refuse(leader, "not a range", "range", "10.32.0.0/40")
    old = node.pod("old").attach()
    with traffic.Stream(witness, old) as stream:
        leader.run("weftctl", "range", LARGER, "--yes")
        wait_for(node, "the new range", lambda: all(has_range(n, LARGER) for n in (leader, node)))
        for restarted in (leader, node):
            restarted.agent.stop()
            restarted.agent.start()
            assert restarted.agent.wait_ready(90)["range"] == LARGER, "the range"
        stream.wait_more(100)
        assert stream.end()["lost"] == 0, "lost packets"
    assert "overlaps the route 10.32.15.0/24" in node.agent.log_text(), "n2 hides its overlap"
    old.remove()
    step("the range grows under a stream, and stays after restarts with the old --range")


def request_addresses(leader, node, witness):
    owned = {int(ipaddress.ip_network(run["prefix"])[0]) + 64 * i
             for run in leader.agent.status("ipam")["blocks"] if run["owner"]
             for i in range(run["count"])}
    net, other, *_ = (f"10.32.{i}" for i in range(1, 15)
                      if int(ipaddress.ip_address(f"10.32.{i}.0")) not in owned)
    wish = f"{other}.8"
    far = node.pod("far").attach({**CONFIG, "runtimeConfig": {"ips": [f"{net}.9/20"]}})
    assert far.address == f"{net}.9", "the requested address"
    for source, address in ((witness, far.address), (far, witness.address), (far, OUTSIDE)):
        wait_for(node, f"an answer of {address}", lambda: not traffic.ping(source, address))
    code, result = leader.pod("rival").cni("ADD", CNI_ARGS=f"IP={net}.10")
    assert code and result["code"] == 11 and "of the node n2" in result["msg"], str(result)
    assert wish in leader.run("weftctl", "attach", "rival", "--ip", wish), "--ip"
    far.remove()
    step("a pod gets the address that it requests, in the new part; an old pod reaches it")


def leave(node, witness):
    node.run("weftctl", "leave", "--yes")
    wait_for(node, "the node address to go", lambda: node.overlay_address() is None)
    wait_for(node, "its routes", lambda: node.route_to(witness.address))
    assert "another program" not in node.agent.log_text(), "the agent blames another program"
    step("a node without a block has no node address")


def test_blocks():
    with Cluster(2, start=False) as rig:
        leader, node = rig.nodes
        rig.start_agents(("--range", "10.32.0.0/24"))
        rig.wait_connected()
        witness = leader.pod("witness").attach()
        purge_connections(leader, witness)
        cancel_purges(leader)
        grow_range(leader, node, witness)
        request_addresses(leader, node, witness)
        leave(node, witness)
