# SPDX-License-Identifier: Apache-2.0
"""An offloaded flow keeps nothing alive that has changed: a pod's MAC, a route's MTU, its device,
the route itself, or the pod that has an address. On Debian's kernel, with both families."""

import pytest

from wefttest import NotYet, wait_until
from wefttest.dual import DualCluster
from wefttest.layout import SECRET
from wefttest.pod import CONFIG
from wefttest.routes import wait_device
from wefttest.vm import fast
from wefttest.vm.fast import SERVICE, Echoes

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("flowtable")]

# The rule that Weft must not have.
FROM_TUNNEL = ('add rule inet weft forward iifname "weft-vx" oifname "wf*" ct state established '
               'flow add @fastpath')


class Route:
    """The route from a node to a remote pod. The node's agent must be stopped."""

    def __init__(self, node, pod):
        self.node = node
        found, = node.json("ip", "-j", "route", "get", "fibmatch", pod.address)
        self.key = f"{found['dst']} metric {found['metric']} proto 87"
        self.tunnel = f"via {found['gateway']} dev weft-vx onlink src {found['prefsrc']}"
        self.native = f"via {pod.node.address} dev eth0 src {found['prefsrc']}"

    def replace(self, way):
        self.node.ip(f"route replace {self.key} {way}")


@pytest.fixture(scope="module")
def cluster():
    with DualCluster(2) as made:
        made.wait_connected()
        for node in made.nodes:
            node.nft(fast.PROXY)
        yield made


@pytest.fixture(scope="module")
def client(cluster):
    return Echoes(cluster.nodes[0].pod("client").attach())


@pytest.fixture(scope="module")
def far(cluster):
    return Echoes(cluster.nodes[1].pod("far").attach())


@pytest.fixture
def offloaded(cluster, client, far):
    """The client has connections of both protocols and families to the far pod."""
    client.open("v4", far.pod.address)
    client.open("v6", far.pod.address6)
    client.wait_fast(cluster.nodes)
    yield
    client.close_all()


@pytest.fixture
def routes(cluster, client, far, offloaded):
    """Both routes between the two pods, while the agents are stopped."""
    for node in cluster.nodes:
        node.agent.stop()
    yield Route(client.pod.node, far.pod), Route(far.pod.node, client.pod)
    for node in cluster.nodes:
        node.agent.restart()


@pytest.mark.usefixtures("offloaded")
def test_flows_follow_a_new_mac(cluster, client, far):
    far.pod.ip("link set eth0 address 02:aa:00:00:00:01")
    client.wait_more()
    client.wait_fast(cluster.nodes)


@pytest.mark.usefixtures("offloaded")
def test_no_packet_is_lost_when_native_routes_come_and_go(cluster, client, far):
    for mode, device in (("auto", "eth0"), ("off", "weft-vx")):
        for node in cluster.nodes:
            node.agent.restart(*node.agent.options_with(f"--native-routing={mode}"))
        wait_device(client.pod, far.pod, device, 60)
        client.wait_more(25)
        client.assert_none_lost(cluster.nodes)
    client.wait_fast(cluster.nodes)


def test_flows_follow_a_lower_mtu(cluster, client, far, routes):
    route, _ = routes
    route.replace(f"{route.tunnel} mtu 1300")
    wait_until(lambda: "mtu 1300" in client.pod.run("ip", "route", "get", far.pod.address)
               or NotYet("not told"), 30, "the pod learning the route's MTU")
    route.replace(route.tunnel)
    client.wait_fast(cluster.nodes)
    client.assert_none_lost(cluster.nodes)


def test_no_packet_is_lost_while_the_directions_take_different_devices(cluster, client, routes):
    """One node sends beside the tunnel, the other two seconds later, and back again."""
    for node in cluster.nodes:
        node.nft("flush chain inet weft antispoof")
    for way in ("native", "tunnel"):
        for route in routes:
            route.replace(getattr(route, way))
            client.wait_more(50)
    client.wait_fast(cluster.nodes)
    client.assert_none_lost(cluster.nodes)

    route, _ = routes
    route.node.nft(FROM_TUNNEL)
    route.replace(route.native)
    client.wait_more(75, sent=True)
    sent, echoed = client.counts()["udp-v4"]
    route.replace(route.tunnel)
    assert sent - echoed > 25, "the forbidden rule does no harm: is this test blind?"


def test_no_old_flow_reaches_the_next_pod_with_an_address(cluster, client, far):
    """A policy now forbids new connections. The old ones had passed it, and must not come back."""
    n1, _ = cluster.nodes
    pod = n1.pod("near").attach()
    near, address = Echoes(pod), pod.address
    fast.serve(n1, pod)
    for sender, name, target in ((client, "pod", address), (client, "service", SERVICE),
                                 (client, "v6", pod.address6), (far, "remote", address)):
        sender.open(name, target, ["udp"])
    client.wait_fast(cluster.nodes)
    n1.nft("""flush chain inet proxy services
              add rule inet proxy policy_ ct state new drop""")
    near.stop()
    pod.detach()
    wait_until(lambda: f"src={address} " not in n1.run("conntrack", "-L", "--status", "SEEN_REPLY")
               or NotYet("still known"), 60, "conntrack forgetting the pod", poll_s=0.3)
    pod.attach({**CONFIG, "runtimeConfig": {"ips": [f"{address}/32"]}})
    successor = Echoes(pod)
    fast.wait_listed(n1)
    client.wait_more(25, sent=True)
    assert successor.heard() == 0
    n1.nft("flush chain inet proxy policy_")
    wait_until(successor.heard, 30, "datagrams at the successor without the policy")
    for sender in (client, far):
        sender.close_all()


def test_flows_end_with_their_route(cluster, client, far):
    """n2 is forgotten while its kernel goes on forwarding."""
    n1, n2 = cluster.nodes
    client.open("v4", far.pod.address, ["udp"])
    client.open("v6", far.pod.address6, ["udp"])
    client.wait_fast(cluster.nodes)
    n2.agent.kill()
    n1.agent.wait_status(lambda status: status["connections_up"] == 0, "being alone")
    n1.weftctl("leader", "move", "--force")  # A lone leader writes nothing.
    wait_until(lambda: n1.weftctl("forget", "n2", "--yes", check=False).returncode == 0, 90,
               "n2 being forgotten", poll_s=1)
    wait_until(lambda: not n1.route_to(far.pod.address), 30, "the route to n2 going")
    client.wait_more(5, sent=True)  # what was on its way has arrived
    before = far.heard()
    client.wait_more(25, sent=True)
    assert far.heard() == before


def test_isolated_pod_leaves_the_flowtable(cluster, far):
    """Another machine has taken the name of n2."""
    n1, n2 = cluster.nodes
    successor = cluster.add_node(3)
    for returning in (successor, n2):
        n1.invite(returning)
    successor.agent.restart("--name", "n2", "--node-ip", successor.address,
                            "--secret-file", SECRET, "--peer", n1.address)
    n2.agent.start()
    n2.agent.wait_log("isolated")
    fast.wait_listed(n2, without=[far.pod.host_end])
