# SPDX-License-Identifier: Apache-2.0
"""An offloaded flow keeps nothing alive that has changed: a pod's MAC, a route's MTU, its device,
the route itself, or the pod that has an address. On Debian's kernel, with both families."""

import pytest

from wefttest import NotYet, step, wait_until
from wefttest.dual import DualCluster
from wefttest.layout import SECRET
from wefttest.pod import CONFIG
from wefttest.routes import wait_device
from wefttest.vm import fast
from wefttest.vm.fast import SERVICE, Flows

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(1500),
              pytest.mark.kernel("flowtable")]

# The rule that Weft must not have.
FROM_TUNNEL = ('add rule inet weft forward iifname "weft-vx" oifname "wf*" ct state established '
               'flow add @fastpath')


def must_hear_nothing(sender, receiver, what):
    sender.wait_more(5, sent=True)  # what was on its way has arrived
    before = receiver.heard()
    sender.wait_more(25, sent=True)
    assert receiver.heard() - before == 0, f"datagrams {what}"


def check_mac(nodes, client, far):
    far.pod.ip("link set eth0 address 02:aa:00:00:00:01")
    client.wait_more()
    client.wait_fast(nodes, "to a new MAC")
    step("flows follow a pod's new MAC")


def check_native(nodes, client, far):
    for mode, device in (("auto", "eth0"), ("off", "weft-vx")):
        for node in nodes:
            fast.restart(node, f"--native-routing={mode}")
        wait_device(client.pod, far.pod, device, 60)
        client.wait_more(25)
        client.assert_none_lost(nodes, f"with --native-routing={mode}")
    client.wait_fast(nodes, "after native routes")
    step("no packet is lost when native routes come and go")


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


def check_mtu(nodes, client, far, route):
    route.replace(f"{route.tunnel} mtu 1300")
    wait_until(lambda: "mtu 1300" in client.pod.run("ip", "route", "get", far.pod.address)
               or NotYet("not told"), 30, "the pod learning the route's MTU")
    route.replace(route.tunnel)
    client.wait_fast(nodes, "with a lower MTU")
    step("flows follow a route's lower MTU")


def check_device(nodes, client, far, routes):
    """One node sends beside the tunnel, the other two seconds later, and back again."""
    for node in nodes:
        node.nft("flush chain inet weft antispoof")
    for way in ("native", "tunnel"):
        for route in routes:
            route.replace(getattr(route, way))
            client.wait_more(50)
    client.wait_fast(nodes, "in the tunnel again")
    client.assert_none_lost(nodes, "while routes changed their device")
    step("no packet is lost while the two directions take different devices")
    nodes[0].nft(FROM_TUNNEL)
    routes[0].replace(routes[0].native)
    client.wait_more(75, sent=True)
    sent, echoed = client.counts()["udp4"]
    assert sent - echoed > 25, (
        "a rule for packets from the tunnel does no harm: is this test blind?")
    routes[0].replace(routes[0].tunnel)
    step(f"with a rule for packets from the tunnel {sent - echoed} of 75 are lost")


def check_reuse(nodes, client, near, far):
    """A policy now forbids new connections. The old ones had passed it, and must not come back."""
    n1, pod = nodes[0], near.pod
    fast.serve(n1, pod)
    for sender, name, address in ((client, "pod", pod.address), (client, "service", SERVICE),
                                  (client, "v6", pod.address6), (far, "remote", pod.address)):
        sender.order(f"open {name} udp {address}")
    client.wait_fast(nodes, "to the pod that will go")
    n1.nft("""flush chain inet proxy services
              add rule inet proxy policy_ ct state new drop""")
    near.stop()
    address = pod.address
    pod.detach()
    wait_until(lambda: f"src={address} " not in n1.run("conntrack", "-L", "--status", "SEEN_REPLY")
               or NotYet("still known"), 60, "conntrack forgetting the pod", poll_s=0.3)
    pod.attach({**CONFIG, "runtimeConfig": {"ips": [f"{address}/32"]}})
    successor = Flows(pod)
    fast.wait_listed(n1, "with the successor")
    client.wait_more(25, sent=True)
    assert successor.heard() == 0, (
        "datagrams of old flows at the successor of address and host veth")
    n1.nft("flush chain inet proxy policy_")
    wait_until(successor.heard, 30, "datagrams at the successor without the policy")
    for sender in (client, far):
        sender.close_all()
    step("no old flow reaches the next pod with an address")


def check_lost_block(cluster, client, far):
    """n2 is forgotten while its kernel goes on forwarding, and another machine takes its name."""
    n1, n2 = nodes = list(cluster.nodes)
    for name, address in (("v4", far.pod.address), ("v6", far.pod.address6)):
        client.order(f"open {name} udp {address}")
    client.wait_fast(nodes, "to the node that will be forgotten")
    n2.agent.kill()
    wait_until(lambda: n1.agent.count("connections_up") == 0, 30, "n1 to be alone")
    n1.run("weftctl", "leader", "move", "--force")  # A lone leader writes nothing.
    wait_until(lambda: n1.run("weftctl", "forget", "n2", "--yes", check=False).returncode == 0, 90,
               "n2 being forgotten", poll_s=1)
    wait_until(lambda: not n1.route_to(far.pod.address), 30, "the route to n2 going")
    must_hear_nothing(client, far, "to a node that has lost its block")
    step("flows end with their route")
    successor = cluster.add_node(3)
    successor.agent.start("--name", "n2", "--node-ip", successor.address, "--secret-file", SECRET,
                          "--peer",
                     n1.address)
    successor.agent.wait_ready()
    n2.agent.start()
    n2.agent.wait_log("isolated")
    fast.wait_listed(n2, "without the isolated pod", without=[far.pod.host_end])
    step("an isolated pod leaves the flowtable")


def test_fast_routes():
    with DualCluster(2) as cluster:
        n1, n2 = nodes = cluster.nodes
        pods = [n1.pod("client").attach(), n1.pod("near").attach(), n2.pod("far").attach()]
        cluster.wait_connected()
        client, near, far = map(Flows, pods)
        for node in nodes:
            node.nft(fast.PROXY)

        def open_flows():
            for protocol in ("tcp", "udp"):
                client.order(f"open {protocol}4 {protocol} {far.pod.address}")
                client.order(f"open {protocol}6 {protocol} {far.pod.address6}")
            client.wait_fast(nodes, "of both families")
        open_flows()
        check_mac(nodes, client, far)
        client.close_all()
        open_flows()
        check_native(nodes, client, far)
        for node in nodes:
            node.agent.stop()
        routes = [Route(n1, far.pod), Route(n2, client.pod)]
        check_mtu(nodes, client, far, routes[0])
        check_device(nodes, client, far, routes)
        for node in nodes:
            fast.restart(node)
        client.close_all()
        check_reuse(nodes, client, near, far)
        check_lost_block(cluster, client, far)
