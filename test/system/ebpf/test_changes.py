# SPDX-License-Identifier: Apache-2.0
"""A flow on the fast path keeps nothing alive that has changed: a pod's MAC, the host's firewall, a
route's device, the route itself, or the pod that has an address."""

import select

import pytest

from wefttest import NotYet, ebpf, ebpf_flows, traffic, wait_until
from wefttest.dual import DualCluster
from wefttest.ebpf import WAIT_S, wait_open
from wefttest.ebpf_flows import (
    close,
    connect,
    counted,
    dials,
    echo,
    is_stopped,
    never,
    wait_bypassing,
)
from wefttest.pod import CONFIG
from wefttest.routes import wait_device

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.25)]


@pytest.fixture(scope="module")
def scene():
    ebpf.skip_unless_built()
    with DualCluster(2, ebpf.FLAGS, wants=["weft-dns"]) as cluster:
        made = ebpf_flows.prepare(cluster)
        for loader in made.loaders:
            loader.start()
        wait_open(*made.pods)
        yield made


def carried_udp(client, server):
    """A flow of each family, which eBPF carries on return."""
    flows = [connect(dial) for dial in dials(client, server) if dial.protocol == "udp"]
    wait_bypassing([client.node, server.node], *flows)
    return flows


def wait_stopped(flows, what):
    wait_until(lambda: all(is_stopped(*ends) for ends in flows), WAIT_S, what)


def test_flows_follow_a_new_mac(scene):
    flows = carried_udp(scene.client, scene.far)
    scene.far.ip("link set eth0 address 02:aa:00:00:00:01")
    for ends in flows:
        wait_until(lambda ends=ends: not is_stopped(*ends), WAIT_S, "the flow finding the new MAC")
    wait_bypassing(scene.nodes, *flows)
    close(*flows)


def test_flows_follow_a_new_mac_of_the_other_node(scene):
    n1, n2 = scene.nodes
    flow = connect(dials(scene.client, scene.far)[0])
    wait_bypassing(scene.nodes, flow)
    n2.ip("link set eth0 address 02:aa:00:00:00:02")
    n1.ip(f"neigh replace {n2.address} dev eth0 lladdr 02:aa:00:00:00:02 nud reachable")
    for node in scene.nodes:
        node.agent.status()  # It has had its turn to read the notification.
    echo(flow)
    assert ebpf_flows.count_repeated(flow[0]) < 3, "packets go to the old MAC"
    close(flow)


def test_commits_of_kube_proxy_return_no_flow_to_the_kernel(scene):
    """An audit may return a flow at any time, so one undisturbed round counts."""
    def is_undisturbed():
        wait_bypassing(scene.nodes, *flows)
        before = counted(scene.nodes, "slow")
        for _ in range(20):
            scene.client.node.nft("table ip kube-proxy { chain services { counter; }; }")
            echo(*flows)
        return counted(scene.nodes, "slow") == before
    flows = [connect(dial) for dial in ebpf_flows.only_tcp(dials(scene.client, scene.far))]
    wait_until(is_undisturbed, WAIT_S, "flows staying on the fast path")
    close(*flows)


def test_rule_of_iptables_legacy_stops_a_flow(scene):
    """Unlike a change of nftables, it causes no notification."""
    node, rule = scene.far.node, ("FORWARD", "-d", scene.far.address, "-j", "DROP")
    if node.run("iptables-legacy", "-nL", check=False).returncode:
        pytest.skip("this kernel has no iptables-legacy")
    flows = carried_udp(scene.client, scene.far)
    node.run("iptables-legacy", "-I", *rule)
    wait_stopped(flows[:1], "the rule taking effect")
    node.run("iptables-legacy", "-D", *rule)
    close(*flows)


def test_no_packet_is_lost_when_native_routes_come_and_go(scene):
    client, far = scene.client, scene.far
    with traffic.Flows(20) as flows, never(scene.nodes, "invalid", "while routes move"):
        busy = [flows.open(dial) for dial in dials(client, far)]
        for mode, device in (("auto", "eth0"), ("off", "weft-vx")):
            for node in scene.nodes:
                node.agent.restart(*node.agent.options_with(f"--native-routing={mode}"))
            wait_device(client, far, device, 60)
            wait_open(client, far)
            flows.assert_none_lost(busy)


def test_no_old_flow_reaches_the_next_pod_with_an_address(scene):
    """The firewall now forbids new connections. The old ones had passed it, and must not return."""
    def is_heard():
        for client, _ in flows:
            client.sendto(b"old", client.getpeername())
        return select.select(servers, [], [], traffic.GRACE_S)[0]
    node = scene.client.node
    pod = node.pod("reused").attach()
    wait_open(scene.client, pod)
    flows = carried_udp(scene.client, pod) + carried_udp(scene.far, pod)
    node.nft(f"""table inet closed {{ chain c {{ type filter hook forward priority 0
                     oifname {pod.host_end} ct state new drop; }}; }}""")
    wait_bypassing(scene.nodes, *flows)
    address, places = pod.address, [server.getsockname() for _, server in flows]
    for _, server in flows:
        server.close()
    pod.detach()
    wait_until(lambda: f"src={address} " not in node.run("conntrack", "-L", "-u", "SEEN_REPLY")
               or NotYet("still known"), 60, "conntrack forgetting the pod", poll_s=0.3)
    pod.attach({**CONFIG, "runtimeConfig": {"ips": [f"{address}/32"]}})
    servers = [traffic.listen(pod, ":" in ip, "udp", number) for ip, number, *_ in places]
    node.agent.wait_status(lambda _: ebpf.programs(node, pod.host_end), "the new pod's filters")
    assert not is_heard()
    node.nft("delete table inet closed")
    wait_until(is_heard, WAIT_S, "datagrams at the next pod without the rule")
    for sock in servers + [client for client, _ in flows]:
        sock.close()


@pytest.fixture(scope="module")
def neighbours(scene):
    """Flows between two pods of n2."""
    other = scene.far.node.pod("other").attach()
    wait_open(scene.far, other)
    flows = carried_udp(scene.far, other)
    yield flows
    close(*flows)


@pytest.mark.usefixtures("neighbours")
def test_flows_end_with_their_route(scene):
    """n2 is forgotten while its kernel goes on forwarding."""
    (n1, n2), far = scene.nodes, scene.far
    flows = carried_udp(scene.client, far)
    n2.agent.kill()
    n1.agent.wait_status(lambda status: status["connections_up"] == 0, "being alone")
    n1.weftctl("leader", "move", "--force")  # A lone leader writes nothing.
    wait_bypassing([n1], *flows)
    wait_until(lambda: n1.weftctl("forget", "n2", "--yes", check=False).returncode == 0, 90,
               "n2 being forgotten", poll_s=1)
    wait_until(lambda: not n1.route_to(far.address), WAIT_S, "the route to n2 going")
    assert all(is_stopped(*ends) for ends in flows)
    close(*flows)


def test_isolated_pods_lose_their_flows(scene, neighbours):
    """Another machine has taken the name of n2."""
    n1, n2 = scene.nodes
    successor = scene.cluster.add_node(3)
    for returning in (successor, n2):
        n1.invite(returning)
    successor.start_agent_as(n2)
    successor.agent.wait_ready()
    echo(*neighbours)
    n2.agent.start()
    n2.agent.wait_fault("foreign-pods")
    n2.agent.wait_status(lambda status: status["kernel"]["fast_path"] == "ebpf", "eBPF")
    wait_stopped(neighbours, "the isolation")
