# SPDX-License-Identifier: Apache-2.0
"""A real agent repairs what another program changes of links, addresses, neighbours, forwarding
entries and routes, and counts it by kind. It names what is in its way, touches nothing of that, and
heals when it is gone. Pods, peers and status requests cause no audit. While nothing changes, a
netlink monitor hears nothing, also across a restart."""

import select
import subprocess
import sys

import pytest

from wefttest import Cluster, NotYet, traffic, wait_until
from wefttest.screens import masked_pods

pytestmark = [pytest.mark.story, pytest.mark.cores(0.15)]

REPAIR_S = 30  # well below the 60 s after which an audit would find it anyway
OTHER_MAC = "02:00:00:00:00:99"
LOOK = """ip -br link; ip -4 -br addr; ip -4 route; bridge fdb show dev weft-vx
ip -4 neigh | grep PERMANENT
cat /sys/class/net/weft-vx/mtu; ip -d link show weft-vx | grep -o 'vxlan id.*ageing'
cd /proc/sys/net/ipv4/conf; grep . */forwarding */rp_filter */proxy_arp"""
LISTEN = """import signal, socket
held = socket.socket(type=socket.SOCK_DGRAM)
held.bind(("", 6785))
print(flush=True)
signal.pause()"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2) as made:
        yield made


@pytest.fixture(scope="module")
def far(cluster):
    return cluster.nodes[1].pod("far").attach()


@pytest.fixture(scope="module")
def pod(cluster, far):
    made = cluster.nodes[0].pod("near").attach()
    cluster.wait_connected()
    wait_reach(made, far)
    return made


def look(node):
    """Without the numbers of links, and without what the kernel notes late about a carrier."""
    lines = node.run("sh", "-c", LOOK, check=False).stdout.splitlines()
    return sorted(" ".join(word.partition("@")[0] for word in line.split()
                           if word not in ("UP", "UNKNOWN", "LOWERLAYERDOWN", "linkdown"))
                  for line in lines)


def repairs(node):
    return node.agent.status()["kernel"]["repairs"]


def managed_objects(node):
    return node.agent.status()["kernel"]["wanted"]


def wait_reach(pod, far):
    wait_until(lambda: traffic.ping(pod, far.address, 1) is None, REPAIR_S, f"{pod.name} reaches")


def wait_look(node, whole, what):
    def same():
        found = look(node)
        return found == whole or NotYet(set(found) ^ set(whole) or "a line twice")
    wait_until(same, REPAIR_S, f"everything back after '{what}'", [node.agent.process])


def assert_repairs(pod, far, kinds, command):
    """`kinds`: the counters that rise, and no others do. One with a "?" may rise."""
    node = pod.node
    whole, before = look(node), repairs(node)
    node.network_only().run("sh", "-ec", command)

    def risen():
        return {kind for kind, count in repairs(node).items() if count > before[kind]}
    wait_look(node, whole, command)
    wait_until(risen, REPAIR_S, f"a counter after '{command}'")
    wanted = {kind for kind in kinds.split() if not kind.endswith("?")}
    assert wanted <= risen() <= set(kinds.replace("?", "").split()), f"'{command}': {risen()} rose"
    wait_reach(pod, far)


def peer_of(node):
    route = next(r for r in node.json("ip", "-j", "route", "show", "dev", "weft-vx")
                 if "gateway" in r)
    return route, node.json("bridge", "-j", "fdb", "show", "dev", "weft-vx")[0]


@pytest.mark.parametrize("kinds, command", [
    ("tunnel", "ip link set weft-vx down"),
    ("tunnel", "ip link del weft-vx"),
    ("tunnel", "printf 'link set weft-vx down\\nlink set weft-vx name x' | ip -batch -"),
    ("tunnel", "ip link set weft-vx address {mac}"),
    ("tunnel", "ip link set weft-vx mtu 1300"),
    ("tunnel", "ip link set weft-vx type vxlan learning"),
    ("route? neighbour? tunnel?",  # the last notification looks right
     "printf 'link set weft-vx down\\nlink set weft-vx up' | ip -batch -"),
    ("address", "ip addr flush dev weft-vx"),
    ("address", "ip addr add 192.0.2.9/32 dev {end}"),
    ("host_veth route", "ip link set {end} down"),
    ("host_veth", "ip link set {end} address {mac}"),
    ("route host_veth?", "printf 'link set {end} down\\nlink set {end} up' | ip -batch -"),
    ("route", "ip route del {pod.address}"),
    ("route", "ip route del {way}"),
    ("route", "ip route replace {way} via 169.254.9.9 dev weft-vx onlink proto 87"),
    ("route", "ip route prepend {way} dev weft-vx proto 87"),
    ("route", "ip route append {way} dev weft-vx proto 87"),
    ("route", "ip route add {way} tos 4 dev weft-vx proto 87"),
    ("neighbour", "ip neigh del {hop} dev weft-vx"),
    ("neighbour", "ip neigh replace {hop} dev weft-vx lladdr {mac} nud reachable"),
    ("fdb", "bridge fdb del {fdb}"),
    ("fdb", "bridge fdb replace {fdb} dst 192.168.56.99"),
    ("fdb", "bridge fdb replace {fdb} dst {dst} port 9"),
    ("fdb", "bridge fdb replace {fdb} dst {dst} vni 9"),
    ("fdb", "bridge fdb add {mac} dev weft-vx dst 192.168.56.99 dynamic"),
    ("fdb", "{flood} 192.168.56.98; {flood} 192.168.56.99 port 9"),
    ("sysctl", "echo 0 >{conf}/weft-vx/forwarding"),
    ("sysctl", "echo 0 >{conf}/eth0/forwarding"),
    ("sysctl", "echo 0 >{conf}/{end}/rp_filter"),
    ("table", "nft flush set inet weft members")])
def test_damage_is_repaired_and_counted_by_kind(pod, far, kinds, command):
    route, entry = peer_of(pod.node)
    assert_repairs(pod, far, kinds, command.format(
        pod=pod, end=pod.host_end, way=f"{route['dst']} metric {route['metric']}",
        hop=route["gateway"], fdb=f"{entry['mac']} dev weft-vx", dst=entry["dst"], mac=OTHER_MAC,
        conf="/proc/sys/net/ipv4/conf",
        flood="bridge fdb append 00:00:00:00:00:00 dev weft-vx dst"))


def test_second_destination_of_a_peer_does_not_stay(pod):
    """Kernels ignore it for such a MAC."""
    node, whole = pod.node, look(pod.node)
    node.run("bridge", "fdb", "append", peer_of(node)[1]["mac"], "dev", "weft-vx", "dst",
             "192.168.56.99", check=False)
    wait_look(node, whole, "a second destination")


def test_neighbour_of_a_pod_is_repaired(pod, far):
    """It comes back before a packet needs it, with the MAC that the pod has now."""
    node, entry = pod.node, f"{pod.address} dev {pod.host_end}"
    for mac in (pod.link("eth0")["address"], "02:11:22:33:44:55"):
        pod.ip(f"link set eth0 address {mac}")
        wait_reach(far, pod)
        for command in (f"del {entry}", f"replace {entry} lladdr {OTHER_MAC} nud reachable"):
            assert_repairs(pod, pod, "neighbour", f"ip neigh {command}")
            assert f"{mac} extern_learn" in node.run("ip", "neigh", "show", *entry.split()), command


def wait_trouble(node, *values):
    """Until the last error names these values; without values, until there is none."""
    def named():
        text = node.agent.status()["kernel"]["last_error"]
        return (all(value in text for value in values) if values else not text) or NotYet(text)
    wait_until(named, REPAIR_S, f"a trouble with {values}" if values else "the end of the trouble")


@pytest.mark.parametrize("verb, theirs", [
    ("add", "{far.address}/32"), ("add", "{dst} metric 1"), ("replace", "{dst} metric {metric}"),
    ("prepend", "{pod.address}/32")])
def test_route_in_the_way_is_named_and_stops_no_repair(pod, far, verb, theirs):
    node, whole = pod.node, look(pod.node)
    theirs = theirs.format(pod=pod, far=far, **peer_of(node)[0])
    node.ip(f"route {verb} {theirs} dev eth1 proto static")
    wait_trouble(node, theirs.split()[0], "ip route del")
    assert_repairs(pod, pod, "route", "ip route del 169.254.1.1")
    node.ip(f"route del {theirs} dev eth1 proto static")
    wait_trouble(node)
    wait_look(node, whole, f"the end of {theirs}")


def test_link_in_the_range_is_named(pod, far, screen):
    pod.node.ip(f"route add {far.address}/32 dev eth1 proto kernel")
    wait_trouble(pod.node, f"{far.address}/32")
    _route, _, trouble = pod.node.agent.status()["kernel"]["last_error"].partition(": ")
    screen(masked_pods(trouble))
    pod.node.ip(f"route del {far.address}/32 dev eth1 proto kernel")
    wait_trouble(pod.node)


@pytest.fixture
def stripped(pod, far):
    """The node without its agent and its tunnel. Afterwards it must be whole, without having taken
    a refusal for a repair."""
    node, whole = pod.node, look(pod.node)
    node.agent.kill()
    node.ip("link del weft-vx")
    yield node
    wait_trouble(node)
    wait_look(node, whole, "the port was taken")
    assert node.agent.count("kernel", "repaired") == 0
    wait_reach(pod, far)


@pytest.mark.parametrize("modes", ["id 6785 nolearning", "external"])
def test_vxlan_device_on_the_port_is_named(stripped, modes):
    stripped.ip(f"link add rival up type vxlan dstport 6785 {modes}")
    stripped.agent.restart(ready=False)
    wait_trouble(stripped, "6785", "rival", "--vxlan-port")
    assert stripped.agent.status()["state"] != "ready"
    stripped.ip("link del rival")


def test_socket_on_the_port_is_named(stripped):
    server = stripped.popen(sys.executable, "-c", LISTEN, stdout=subprocess.PIPE)
    traffic.wait_line(server, REPAIR_S, "a socket on the port")
    stripped.agent.restart(ready=False)
    wait_trouble(stripped, "uid 0", "6785/udp")
    traffic.stop(server)


def test_device_that_shares_the_port_is_named(pod):
    node, whole, before = pod.node, look(pod.node), repairs(pod.node)
    node.ip("link add rival up type vxlan dstport 6785 id 7")
    wait_trouble(node, "rival", "6785")
    node.ip("link del rival")
    wait_trouble(node)
    wait_look(node, whole, "the port was shared")
    assert repairs(node) == before


class Trace:
    """The agent's requests for all links. Only in the node can strace decode them."""

    def __init__(self, node):
        self.process = node.popen("strace", "-e", "trace=sendto", "-p", node.agent.pid,
                                  stderr=subprocess.PIPE, text=True)
        assert "attached" in self.process.stderr.readline(), "strace is not attached"

    def end(self):
        self.process.terminate()
        return [line for line in self.process.communicate()[1].splitlines()
                if "NLM_F_DUMP" in line and "RTM_GETLINK" in line]


def test_restart_changes_nothing(pod):
    """A start is an audit. The marks show that the monitor listens, and that it has heard all."""
    node = pod.node
    monitor = node.popen("ip", "-4", "monitor", "link", "address", "route", "neigh", "netconf",
                         stdout=subprocess.PIPE, bufsize=0)
    marker = node.popen("sh", "-c", "while ip route add 192.0.2.1 dev eth1 table 9 && "
                        "ip route del 192.0.2.1 table 9 && read again; do :; done",
                        stdin=subprocess.PIPE, bufsize=0)
    wait_until(lambda: marker.stdin.write(b"\n") and select.select([monitor.stdout], [], [], 0)[0],
               REPAIR_S, "the monitor listens")
    marker.communicate()
    objects = managed_objects(node)
    node.agent.restart(kill=True)
    node.agent.wait_adopted_unchanged()
    # The agent adopts the peer's objects in a second audit, once it has the peer's address.
    wait_until(lambda: managed_objects(node) == objects, REPAIR_S, "the peer's objects")
    node.agent.wait_fast_path()  # That takes a third.
    node.ip("route add 192.0.2.2 dev eth1 table 9")
    while "192.0.2.2" not in (line := traffic.wait_line(monitor, REPAIR_S, "ip monitor")):
        assert "table 9" in line or "dev eth" in line, f"the monitor heard: {line}"
    traffic.stop(monitor)


def test_pods_peers_and_status_cause_no_audit(cluster, pod):
    """The agent has just restarted and finished its audits, so the next is a minute away."""
    node, trace = pod.node, Trace(pod.node)
    passing = node.pod("passing").attach()
    for _ in range(3):
        passing.ip("link set eth0 down\nlink set eth0 up")
    passing.remove()
    third = cluster.add_node(3)
    cluster.start_agent(third)
    third.agent.wait_ready()
    wait_reach(pod, third.pod("third").attach())
    node.agent.status()
    assert trace.end() == []
    new = node.pod("new").attach()
    trace = Trace(node)
    assert_repairs(new, pod, "route", f"ip route del {new.address}")
    assert trace.end(), "the trace shows no audit after drift"


def test_new_card_and_address_count_as_underlay(cluster, pod, far):
    node = pod.node
    options = node.agent.options
    options[options.index("--node-ip"):options.index("--node-ip") + 2] = "--iface", "eth0"
    node.agent.restart(kill=True)
    for what, address in (("card", node.address), ("address", "192.168.56.77")):
        before = repairs(node)
        if what == "card":
            node.ip("link del eth0")
            cluster.underlay.ip(f"link add {node.name} up master lan type veth peer name eth0 "
                                f"address {node.macs[0]} netns {node.holder.pid}")
        node.ip(f"addr flush dev eth0\naddr add {address}/24 dev eth0\nlink set eth0 up")
        wait_reach(pod, far)
        wait_reach(far, pod)
        assert repairs(node)["underlay"] > before["underlay"], f"another {what} is not counted"
        assert repairs(node)["tunnel"] == before["tunnel"], f"repairs after another {what}"


def test_lost_host_veth_is_logged(pod):
    pod.node.ip(f"link del {pod.host_end}")
    wait_until(lambda: any(pod.host_end in line and f"rig/{pod.name}" in line and "DEL" in line
                           for line in pod.node.agent.messages()), REPAIR_S, "a line in the log")
