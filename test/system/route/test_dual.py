# SPDX-License-Identifier: Apache-2.0
"""Pods with IPv6 (protocol.md 3.9): every path works from the first packet, behind a Service too;
a restart loses nothing; the agent repairs each IPv6 object; a reset leaves none."""

import ipaddress
import signal

import pytest

from wefttest import NotYet, dual, step, traffic, verdicts, wait_until
from wefttest.agent import CONFINE
from wefttest.dual import GATEWAY, DualCluster
from wefttest.layout import TOOLS
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

PORT = 7080
SERVICE = "fd00:96::10"
PREFIX = "fd12:3456:789a::/48"


def check_addresses(pod):
    v4 = int(ipaddress.ip_address(pod.address))
    block = (v4 - int(ipaddress.ip_address("10.32.0.0"))) // 64
    assert pod.address6 == str(ipaddress.ip_network(PREFIX)[block << 64 | v4]), "the address"
    assert pod.run("ip", "-6", "addr", "show", "tentative") == "", "addresses that wait for DAD"
    who = pod.node.agent.status("who", pod.address6.upper())
    assert (who["state"], who["pod"]["ip6"]) == ("used", pod.address6), "weftctl who"
    other = str(ipaddress.ip_address(pod.address6) + (1 << 64))
    assert pod.node.agent.status("who", other)["state"] == "outside", "who, in another block"


def check_paths(cluster, pods):
    targets = [(pod.address6, pod.name) for pod in pods] + [(dual.OUTSIDE, "the outside host")]
    for node in cluster.nodes:
        targets += [(dual.node_address(node), node.name), (dual.card_of(node), node.name)]
    count = traffic.assert_all_answer([(place, *target) for place in (*pods, *cluster.nodes)
                                   for target in targets])
    traffic.assert_all_answer([(pods[0], pod.address, pod.name) for pod in pods])
    nobody = PREFIX.replace("::/48", ":3fff::1")
    pods[0].node.ip(f"route add default via {dual.LAN}:1")
    assert "No route" in pods[0].node.route_to(nobody), "an unowned address has a route"
    step(f"{count} paths answer")


def client_seen(place, address):
    said = traffic.ask(place, address, PORT, 200000)
    assert said["echoed"] == 200000, "bytes"
    return said["client"]


def check_sources(cluster, near, far):
    servers = [traffic.start_server(place, "tcp", "it", PORT) for place in (far, cluster.outside)]
    near.node.nft(f"""table ip6 proxy {{
        chain services {{
            type nat hook prerouting priority dstnat
            ip6 daddr {SERVICE} dnat to {far.address6}
        }}
    }}""")
    assert client_seen(near, far.address6) == near.address6, "a pod, as a pod sees it"
    assert client_seen(near, SERVICE) == near.address6, "a pod, behind a Service"
    assert client_seen(near.node, far.address6) == dual.node_address(near.node), "a node"
    assert client_seen(near, dual.OUTSIDE) == dual.card_of(near.node), "a pod, from outside"
    near.node.ip(f"link set {near.host_end} mtu 1500")
    near.ip("link set eth0 mtu 1500")
    far.nft("""table ip6 watch {
        chain in {
            type filter hook input priority 0
            tcp flags syn tcp option maxseg size > 1390 drop
        }
    }""")
    client_seen(near, far.address6)
    for server in servers:
        traffic.stop(server)
    step("sources are kept, and masqueraded to the outside; segments fit the tunnel")


def check_small_peer(near, far):
    far.node.ip("link set eth0 mtu 1400")
    wait_until(lambda: "mtu lock 1330" in near.node.run("ip", "route", "get", far.address6), 20,
               "the peer's MTU on its route")
    said = near.run("ping", "-c", "1", "-W", "5", "-s", "1350", far.address6, check=False).stdout
    assert "mtu=1330" in said, f"the pod is not told: {said}"
    step("a peer with a smaller MTU")


def check_restart(cluster, near, far):
    before = [dual.state(node) for node in cluster.nodes]
    with traffic.Stream(near, far, far.address6) as stream:
        for node in cluster.nodes:
            node.agent.kill()
        for node in reversed(cluster.nodes):  # the first has no ledger: its leader is down
            node.agent.start()
            node.agent.wait_log("0 added, 0 changed, 0 old ones removed")
        far.node.agent.kill()
        far.node.run("rm", "/run/weft/pods.log")
        far.node.agent.start()
        far.node.agent.wait_ready()
        stream.wait_more(200)
        assert stream.end()["lost"] == 0, "lost packets"
    assert [dual.state(node) for node in cluster.nodes] == before, "IPv6 objects"
    assert far.node.agent.status("who", far.address)["pod"]["ip6"] == far.address6, "adopted"
    step("restarts lose nothing, also without the pods' records")


def check_repair(near, far):
    node, end = near.node, near.host_end
    # While a peer attaches anew, a repair is not told from that change, and not counted.
    verdicts.wait_whole([node, far.node])
    wanted = dual.state(node)
    route = node.json("ip", "-j", "route", "get", "fibmatch", far.address6)[0]
    hop, run = route["gateway"], f"{route['dst']} metric {route['metric']}"
    assert node.agent.count("kernel", "repaired") == 0, "repairs without a cause"
    for damage in (f"route del {run}", f"route replace {run} via fe80::66 dev weft-vx proto 87",
                   f"neigh del {hop} dev weft-vx",
                   f"neigh replace {hop} dev weft-vx lladdr 02:66:66:66:66:66",
                   f"addr del {dual.node_address(node)}/128 dev weft-vx",
                   "addr add 2001:db8:666::1/128 dev weft-vx",
                   f"route del {near.address6}", f"addr del {GATEWAY}/64 dev {end}",
                   f"neigh replace {near.address6} dev {end} lladdr 02:66:66:66:66:66",
                   "route flush type unreachable proto 87", f"link set {end} down",
                   "link set weft-vx down", "link set weft-vx mtu 1200", "link del weft-vx"):
        before = node.agent.count("kernel", "repaired")
        node.run("ip", "-6", *damage.split())
        dual.wait_state(node, wanted, f"repair after 'ip -6 {damage}'")
        wait_until(lambda: node.agent.count("kernel", "repaired") > before, 20,
                   f"the counter after 'ip -6 {damage}'")
        dual.reach(far, near.address6)
    step("each IPv6 object is repaired")


def check_mac(pod, far):
    """The pod says nothing by itself. Without an agent its own packets show the way."""
    pod.ip("link set eth0 address 02:11:22:33:44:01")
    wait_until(lambda: "02:11:22:33:44:01" in pod.node.run("ip", "neigh", "show", pod.address6),
               10, "the node to follow the pod's MAC")
    traffic.assert_all_answer([(far, pod.address6, pod.name)])
    pod.node.agent.stop()
    pod.ip("link set eth0 address 02:11:22:33:44:02")
    traffic.assert_all_answer([(pod, far.address6, far.name)])
    pod.node.agent.start()
    pod.node.agent.wait_ready()
    traffic.assert_all_answer([(far, pod.address6, pod.name)])
    step("a pod changes its MAC")


def check_arp_flood(pod, other):
    """Each packet names another MAC. The agent hears no more of this pod, but of others."""
    node, macs = pod.node, ("02:11:22:33:44:0a", "02:11:22:33:44:0b")

    def flood():
        lines = [f"arp eth0 {mac} {pod.address} {pod.address} 1" for mac in macs] * 1000
        pod.run(*traffic.python("spoof"), "each", stdin="\n".join(lines))
    flood()
    node.agent.wait_log(f"the pod on {pod.host_end} changes its MAC")
    node.agent.process.send_signal(signal.SIGSTOP)
    flood()
    sockets = node.run("cat", "/proc/net/netlink").splitlines()[1:]
    queued = max(int(line.split()[4]) for line in sockets)
    node.agent.process.send_signal(signal.SIGCONT)
    assert queued < 100000, f"a flood of ARP has queued {queued} bytes for the agent"
    other.ip(f"link set eth0 address {macs[1]}")
    wait_until(lambda: macs[1] in node.run("ip", "neigh", "show", other.address6), 10,
               "the node to follow another pod's MAC")
    pod.remove()
    step("a flood of ARP")


def check_second(pod, far):
    said = pod.node.json("weftctl", "attach", pod.path, "--ifname", "net1", "-o", "json")
    assert dual.addresses(pod, "net1") == [said["ip6"]], "the second interface"
    assert pod.json("ip", "-j", "route", "get", far.address6)[0]["dev"] == "eth0", "the way out"
    traffic.assert_all_answer([(far, address, pod.name) for address in (pod.address6, said["ip6"])])
    assert pod.node.agent.count("kernel", "spoofed_packets") == 0, "spoofed packets"
    step("a second interface answers by itself")


def check_docker(near, far):
    """Docker with ip6tables sets this policy."""
    for pod in (near, far):
        pod.node.run("ip6tables-nft", "-P", "FORWARD", "DROP")
    dual.reach(near, far.address6)
    dual.reach(near, dual.OUTSIDE)
    step("a policy of drop is opened for pods")


def check_ends(node):
    """The kernel reports each IPv6 object that goes with a host veth. None of that is drift."""
    before = node.agent.count("kernel", "repaired")
    deleted, vanished = node.pod("deleted").attach(), node.pod("vanished").attach()
    deleted.remove()
    vanished.remove_netns()
    wait_until(lambda: vanished.host_end not in node.weft_links(), 20, "the host veth to go")
    vanished.detach()
    assert node.agent.count("kernel", "repaired") == before, "repairs after pods ended"


def check_verb(node):
    pod = node.pod("checked").attach()
    assert pod.check() == (0, None), "CHECK"
    for damage, words in (("-6 route flush dev eth0", "has no IPv6 route"),
                          (f"addr del {pod.address6} dev eth0", "has lost its IPv6 address")):
        pod.run("ip", *damage.split())
        assert words in str(answer := pod.check()), f"CHECK after 'ip {damage}': {answer}"
    pod.sysctl("net/ipv6/conf/eth0/disable_ipv6", 1)
    assert pod.check() == (0, None), "CHECK of a pod that has switched IPv6 off"
    pod.remove()


def check_freed(pod, far):
    """Its connections go, and podman's reload asks for both addresses again."""
    def entries():
        return pod.node.run("cat", "/proc/net/nf_conntrack").count(long)
    long, asked = ipaddress.ip_address(pod.address6).exploded, [pod.address, pod.address6]
    pod.node.sysctl("net/netfilter/nf_conntrack_icmpv6_timeout", 3600)
    traffic.assert_all_answer([(pod, far.address6, far.name)])
    assert entries(), "conntrack has no entry of the pod"
    pod.detach()
    wait_until(lambda: not entries() or NotYet("they stay"), 20, "conntrack to forget the pod")
    pod.attach({**CONFIG, "cniVersion": "0.3.1", "runtimeConfig": {"ips": asked}})
    assert [pod.address, pod.address6] == asked, "the addresses that were asked for"
    step("a freed address loses its connections, and can be asked for")


def check_reset(node):
    node.agent.stop()
    node.run(*CONFINE, f"{TOOLS}/weftd", "--reset=force")
    assert dual.state(node) == [], "IPv6 objects after a reset"


def run_all(cluster):
    near, beside, far, _ = pods = cluster.attach_pods(2)
    dual.reach(near, far.address6)
    dual.reach(far, dual.OUTSIDE)
    fresh = near.node.pod("fresh").attach()
    traffic.assert_all_answer([(fresh, far.address6, far.name)])
    check_addresses(fresh)
    check_paths(cluster, pods)
    check_sources(cluster, beside, far)
    check_restart(cluster, near, far)
    check_repair(near, far)
    check_mac(fresh, far)
    check_arp_flood(near.node.pod("flood").attach(), fresh)
    check_second(near, far)
    check_ends(near.node)
    check_verb(near.node)
    check_docker(near, far)
    check_freed(fresh, far)
    check_reset(near.node)


def test_dual():
    with DualCluster(2, (*dual.FLAGS, "--v6-prefix", PREFIX)) as cluster:
        run_all(cluster)
    step("the same paths over an IPv6 underlay")
    with DualCluster(2, (*dual.FLAGS, "--v6-prefix", PREFIX), ipv6_lan=True) as cluster:
        near, beside, far, _ = pods = cluster.attach_pods(2)
        dual.reach(near, far.address6)
        dual.reach(far, dual.OUTSIDE)
        check_paths(cluster, pods)
        check_sources(cluster, beside, far)
        check_small_peer(near, far)
