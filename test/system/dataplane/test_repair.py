# SPDX-License-Identifier: Apache-2.0
"""A real agent repairs what another program changes of links, addresses, neighbours, forwarding
entries and routes, and counts it by kind. It names what is in its way, touches nothing of that, and
heals when it is gone. Pods, peers and status requests cause no audit. While nothing changes, a
netlink monitor hears nothing, also across a restart."""

import select
import subprocess
import sys

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

REPAIR_S = 20  # far below the 60 s after which an audit would find it anyway
TUNNEL = "dev weft-vx"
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


def look(node):
    """Without the numbers of links, and without what the kernel notes late about a carrier."""
    lines = node.run("sh", "-c", LOOK, check=False).stdout.splitlines()
    return sorted(" ".join(word.partition("@")[0] for word in line.split()
                           if word not in ("UP", "UNKNOWN", "LOWERLAYERDOWN", "linkdown"))
                  for line in lines)


def repairs(node):
    return node.agent.status()["kernel"]["repairs"]


def wait_reach(pod, far):
    wait_until(lambda: traffic.ping(pod, far.address, 1) is None, REPAIR_S, f"{pod.name} reaches")


def wait_look(node, whole, what):
    def same():
        found = look(node)
        return found == whole or NotYet(set(found) ^ set(whole) or "a line twice")
    wait_until(same, REPAIR_S, f"everything back after '{what}'", [node.agent.process])


def must_repair(pod, far, kinds, command):
    """`kinds`: the counters that rise, and no others do."""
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


def check_repairs(pod, far):
    node, end = pod.node, pod.host_end
    route, entry = peer_of(node)
    way, hop = f"{route['dst']} metric {route['metric']}", route["gateway"]
    fdb, conf = f"{entry['mac']} {TUNNEL}", "/proc/sys/net/ipv4/conf"
    flood = f"bridge fdb append 00:00:00:00:00:00 {TUNNEL} dst"
    for kinds, command in (
            ("tunnel", "ip link set weft-vx down"),
            ("tunnel", "ip link del weft-vx"),
            ("tunnel", "printf 'link set weft-vx down\\nlink set weft-vx name x' | ip -batch -"),
            ("tunnel", f"ip link set weft-vx address {OTHER_MAC}"),
            ("tunnel", "ip link set weft-vx mtu 1300"),
            ("tunnel", "ip link set weft-vx type vxlan learning"),
            ("route? neighbour? tunnel?",  # the last notification looks right
             "printf 'link set weft-vx down\\nlink set weft-vx up' | ip -batch -"),
            ("address", f"ip addr flush {TUNNEL}"),
            ("address", f"ip addr add 192.0.2.9/32 dev {end}"),
            ("host_veth route", f"ip link set {end} down"),
            ("host_veth", f"ip link set {end} address {OTHER_MAC}"),
            ("route host_veth?", f"printf 'link set {end} down\\nlink set {end} up' | ip -batch -"),
            ("route", f"ip route del {pod.address}"),
            ("route", f"ip route del {way}"),
            ("route", f"ip route replace {way} via 169.254.9.9 {TUNNEL} onlink proto 87"),
            ("route", f"ip route prepend {way} {TUNNEL} proto 87"),
            ("route", f"ip route append {way} {TUNNEL} proto 87"),
            ("route", f"ip route add {way} tos 4 {TUNNEL} proto 87"),
            ("neighbour", f"ip neigh del {hop} {TUNNEL}"),
            ("neighbour", f"ip neigh replace {hop} {TUNNEL} lladdr {OTHER_MAC} nud reachable"),
            ("fdb", f"bridge fdb del {fdb}"),
            ("fdb", f"bridge fdb replace {fdb} dst 192.168.56.99"),
            ("fdb", f"bridge fdb replace {fdb} dst {entry['dst']} port 9"),
            ("fdb", f"bridge fdb replace {fdb} dst {entry['dst']} vni 9"),
            ("fdb", f"bridge fdb add {OTHER_MAC} {TUNNEL} dst 192.168.56.99 dynamic"),
            ("fdb", f"{flood} 192.168.56.98; {flood} 192.168.56.99 port 9"),
            ("sysctl", f"echo 0 >{conf}/weft-vx/forwarding"),
            ("sysctl", f"echo 0 >{conf}/eth0/forwarding"),
            ("sysctl", f"echo 0 >{conf}/{end}/rp_filter"),
            ("table", "nft flush set inet weft members")):
        must_repair(pod, far, kinds, command)
    whole = look(node)
    node.run("bridge", "fdb", "append", *fdb.split(), "dst", "192.168.56.99", check=False)
    wait_look(node, whole, "a second destination, which kernels ignore for such a MAC")


def check_pod_neighbour(pod, far):
    """It comes back before a packet needs it, with the MAC that the pod has now."""
    node, entry = pod.node, f"{pod.address} dev {pod.host_end}"
    for mac in (pod.link("eth0")["address"], "02:11:22:33:44:55"):
        pod.ip(f"link set eth0 address {mac}")
        wait_reach(far, pod)
        for command in (f"del {entry}", f"replace {entry} lladdr {OTHER_MAC} nud reachable"):
            must_repair(pod, pod, "neighbour", f"ip neigh {command}")
            assert f"{mac} extern_learn" in node.run("ip", "neigh", "show", *entry.split()), command


def wait_trouble(node, *words):
    def named():
        text = node.agent.status()["kernel"]["last_error"]
        return (all(word in text for word in words) if words else not text) or NotYet(text)
    wait_until(named, REPAIR_S, f"a trouble with {words}" if words else "the end of the trouble")


def check_foreign_routes(pod, far):
    """One route in the way stops neither the repair nor the counting of others."""
    node, (route, _) = pod.node, peer_of(pod.node)
    for how, theirs in (("add", f"{far.address}/32"), ("add", f"{route['dst']} metric 1"),
                        ("replace", f"{route['dst']} metric {route['metric']}"),
                        ("prepend", f"{pod.address}/32")):
        whole = look(node)
        node.ip(f"route {how} {theirs} dev eth1 proto static")
        wait_trouble(node, f"another program's route to {theirs.split()[0]}", "ip route del")
        must_repair(pod, pod, "route", "ip route del 169.254.1.1")
        node.ip(f"route del {theirs} dev eth1 proto static")
        wait_trouble(node)
        wait_look(node, whole, f"the end of {theirs}")
    node.ip(f"route add {far.address}/32 dev eth1 proto kernel")
    wait_trouble(node, f"a link of this host is in {far.address}/32", "outside the range")
    node.ip(f"route del {far.address}/32 dev eth1 proto kernel")
    wait_trouble(node)


def check_port(pod, far):
    node = pod.node
    whole, logged = look(node), len(node.agent.log_text())

    def without_tunnel(make):
        node.agent.kill()
        node.ip("link del weft-vx")
        made = make()
        node.agent.start()
        node.agent.wait_listening()
        return made
    for modes in ("id 6785 nolearning", "external"):
        without_tunnel(lambda: node.ip(f"link add rival up type vxlan dstport 6785 {modes}"))
        wait_trouble(node, "UDP port 6785", "VXLAN device rival", "--vxlan-port")
        assert node.agent.status()["state"] != "ready", "ready without a tunnel"
        node.ip("link del rival")
        wait_trouble(node)
        wait_look(node, whole, f"a VXLAN with {modes}")

    def listen():
        server = node.popen(sys.executable, "-c", LISTEN, stdout=subprocess.PIPE)
        traffic.wait_line(server, REPAIR_S, "a socket on the port")
        return server
    server = without_tunnel(listen)
    wait_trouble(node, "a program of user 0 holds port 6785/udp")
    traffic.stop(server)
    wait_trouble(node)
    node.ip("link add rival up type vxlan dstport 6785 id 7")
    wait_trouble(node, "rival shares UDP port 6785")
    node.ip("link del rival")
    wait_trouble(node)
    wait_look(node, whole, "the port was taken")
    assert "by another program" not in node.agent.log_text()[logged:], (
        "a refusal counts as a repair")
    wait_reach(pod, far)


def check_underlay(cluster, pod, far):
    node = pod.node
    options = node.agent.options
    options[options.index("--node-ip"):options.index("--node-ip") + 2] = "--iface", "eth0"
    node.agent.kill()
    node.agent.start()
    node.agent.wait_ready()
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


def check_no_audit(cluster, pod):
    """A repair puts the next audit a minute ahead."""
    must_repair(pod, pod, "route", f"ip route del {pod.address}")
    node, trace = pod.node, Trace(pod.node)
    passing = node.pod("passing").attach()
    node.wait_in_flowtable(passing)  # A DEL that overtakes this step does cause an audit.
    for _ in range(3):
        passing.ip("link set eth0 down\nlink set eth0 up")
    passing.remove()
    third = cluster.add_node(3)
    cluster.start_agent(third)
    third.agent.wait_ready()
    wait_reach(pod, third.pod("third").attach())
    node.agent.status()
    assert trace.end() == [], "dumps for a pod, a peer and a status"
    new = node.pod("new").attach()
    trace = Trace(node)
    must_repair(new, pod, "route", f"ip route del {new.address}")
    assert trace.end(), "the trace shows no audit after drift"


def check_silence(pod):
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
    node.agent.kill()
    node.agent.start()
    node.agent.wait_ready()
    node.agent.wait_log("0 added, 0 changed, 0 old ones removed")
    wait_until(lambda: node.agent.count("members") == 2, REPAIR_S, "the peer's record")
    node.ip("route add 192.0.2.2 dev eth1 table 9")
    while "192.0.2.2" not in (line := traffic.wait_line(monitor, REPAIR_S, "ip monitor")):
        assert "table 9" in line or "dev eth" in line, f"the monitor heard: {line}"
    traffic.stop(monitor)


def test_repair():
    with Cluster(2) as cluster:
        pod, far = (node.pod(f"{node.name}-a").attach() for node in cluster.nodes)
        cluster.wait_connected()
        wait_reach(pod, far)
        for check_one in (check_repairs, check_pod_neighbour, check_foreign_routes, check_port):
            check_one(pod, far)
            step(check_one.__name__)
        check_silence(pod)
        check_no_audit(cluster, pod)
        step("silent, and no audit")
        check_underlay(cluster, pod, far)
        pod.node.ip(f"link del {pod.host_end}")
        pod.node.agent.wait_log(f"{pod.host_end} of rig/{pod.name} is gone without a DEL")
