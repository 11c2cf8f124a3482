# SPDX-License-Identifier: Apache-2.0
"""Pods with IPv6 (protocol.md 3.9): every path works from the first packet, behind a Service too;
a restart loses nothing; the agent repairs each IPv6 object; a reset leaves none."""

import ipaddress

import pytest

from wefttest import NotYet, dual, traffic, verdicts, wait_until
from wefttest.agent import CONFINE, stopped
from wefttest.dual import GATEWAY, DualCluster
from wefttest.layout import OUTSIDE, TOOLS
from wefttest.pod import CONFIG
from wefttest.screens import masked_pods

pytestmark = [pytest.mark.story, pytest.mark.cores(0.25)]

PORT = 7080
SERVICE = "fd00:96::10"
PREFIX = "fd12:3456:789a::/48"
WRONG_MAC = "02:66:66:66:66:66"


@pytest.fixture(scope="class")
def cluster(request):
    with DualCluster(2, (*dual.FLAGS, "--v6-prefix", PREFIX),
                     ipv6_lan=request.cls.ipv6_lan) as made:
        yield made


@pytest.fixture(scope="class")
def pods(cluster):
    near, _, far, _ = made = cluster.attach_pods(2)
    dual.reach(near, far.address6)
    dual.reach(far, dual.OUTSIDE)
    return made


@pytest.fixture
def near(pods):
    return pods[0]


@pytest.fixture
def far(pods):
    return pods[2]


def client_seen(place, address):
    answer = traffic.ask(place, address, PORT, 200000)
    assert answer["echoed"] == 200000
    return answer["client"]


def repaired(node):
    return node.agent.count("kernel", "repaired")


def wait_mac(pod, mac):
    wait_until(lambda: mac in pod.node.run("ip", "neigh", "show", pod.address6), 30,
               f"the node to follow the MAC of {pod.name}")


class AnyUnderlay:
    def test_everything_answers(self, cluster, pods):
        targets = [(pod.address6, pod.name) for pod in pods] + [(dual.OUTSIDE, "the outside host")]
        for node in cluster.nodes:
            targets += [(dual.node_address(node), node.name), (dual.card_of(node), node.name)]
        traffic.assert_all_answer([(place, *target) for place in (*pods, *cluster.nodes)
                                   for target in targets])
        traffic.assert_all_answer([(pods[0], pod.address, pod.name) for pod in pods])

    def test_unowned_address_has_no_route(self, near):
        near.node.ip(f"route add default via {dual.LAN}:1")
        assert "No route" in near.node.route_to(PREFIX.replace("::/48", ":3fff::1"))

    def test_only_the_outside_sees_a_masqueraded_source(self, cluster, near, far):
        near.node.nft(f"""table ip6 proxy {{
            chain services {{
                type nat hook prerouting priority dstnat
                ip6 daddr {SERVICE} dnat to {far.address6}
            }}
        }}""")
        with traffic.serving([far, cluster.outside], PORT):
            assert client_seen(near, far.address6) == near.address6
            assert client_seen(near, SERVICE) == near.address6
            assert client_seen(near.node, far.address6) == dual.node_address(near.node)
            assert client_seen(near, dual.OUTSIDE) == dual.card_of(near.node)

    @pytest.mark.parametrize("address", [OUTSIDE, dual.OUTSIDE])
    def test_masquerading_keeps_a_port_unless_it_is_wefts(self, cluster, near, address):
        assert traffic.source_ports(near, 41641, cluster.outside, address) == {41641}
        assert traffic.source_ports(near, 6785, cluster.outside, address) != {6785}

    def test_segments_fit_the_tunnel(self, pods, far):
        large = pods[1]
        large.node.ip(f"link set {large.host_end} mtu 1500")
        large.ip("link set eth0 mtu 1500")
        far.nft("""table ip6 watch {
            chain in {
                type filter hook input priority 0
                tcp flags syn tcp option maxseg size > 1390 drop
            }
        }""")
        with traffic.serving([far], PORT):
            client_seen(large, far.address6)


class TestOverIPv6(AnyUnderlay):
    ipv6_lan = True

    def test_pod_is_told_the_smaller_mtu_of_a_peer(self, near, far):
        far.node.ip("link set eth0 mtu 1400")
        wait_until(lambda: "mtu lock 1330" in near.node.run("ip", "route", "get", far.address6), 30,
                   "the peer's MTU on its route")
        assert "mtu=1330" in near.run("ping", "-c1", "-W5", "-s1350", far.address6,
                                      check=False).stdout


class TestOverIPv4(AnyUnderlay):
    ipv6_lan = False

    @pytest.fixture(scope="class")
    def fresh(self, pods):
        return pods[0].node.pod("fresh").attach()

    def test_first_packet_of_a_new_pod_is_answered(self, fresh, far):
        traffic.assert_all_answer([(fresh, far.address6, far.name)])
        assert fresh.run("ip", "-6", "addr", "show", "tentative") == ""

    def test_address_follows_from_the_ipv4_address(self, fresh):
        v4 = int(ipaddress.ip_address(fresh.address))
        block = (v4 - int(ipaddress.ip_address("10.32.0.0"))) // 64
        assert fresh.address6 == str(ipaddress.ip_network(PREFIX)[block << 64 | v4])
        who = fresh.node.agent.status("who", fresh.address6.upper())
        assert (who["state"], who["pod"]["ip6"]) == ("used", fresh.address6)
        in_next_block = str(ipaddress.ip_address(fresh.address6) + (1 << 64))
        assert fresh.node.agent.status("who", in_next_block)["state"] == "outside"

    def test_restarts_lose_nothing(self, cluster, near, far):
        before = [dual.state(node) for node in cluster.nodes]
        with traffic.Stream(near, far, far.address6) as stream:
            for node in cluster.nodes:
                node.agent.kill()
            for node in reversed(cluster.nodes):  # the first has no ledger: its leader is down
                node.agent.start()
                node.agent.wait_adopted_unchanged()
            far.node.agent.kill()
            far.node.run("rm", "/run/weft/pods.log")
            far.node.agent.restart()
            stream.wait_more(200)
            stream.assert_no_loss()
        assert [dual.state(node) for node in cluster.nodes] == before
        assert far.node.agent.status("who", far.address)["pod"]["ip6"] == far.address6
        # While a peer attaches anew, a repair is not told from that change, and not counted.
        verdicts.wait_whole(cluster.nodes)
        assert repaired(near.node) == 0

    @pytest.mark.parametrize("damage", [
        "route del {run}",
        "route replace {run} via fe80::66 dev weft-vx proto 87",
        "neigh del {hop} dev weft-vx",
        "neigh replace {hop} dev weft-vx lladdr {mac}",
        "addr del {own}/128 dev weft-vx",
        "addr add 2001:db8:666::1/128 dev weft-vx",
        "route del {pod.address6}",
        "addr del {gateway}/64 dev {pod.host_end}",
        "neigh replace {pod.address6} dev {pod.host_end} lladdr {mac}",
        "route flush type unreachable proto 87",
        "link set {pod.host_end} down",
        "link set weft-vx down",
        "link set weft-vx mtu 1200",
        "link del weft-vx"])
    def test_repairs(self, near, far, damage):
        node = near.node
        wanted, before = dual.state(node), repaired(node)
        route = node.json("ip", "-j", "route", "get", "fibmatch", far.address6)[0]
        node.run("ip", "-6", *damage.format(
            run=f"{route['dst']} metric {route['metric']}", hop=route["gateway"], pod=near,
            own=dual.node_address(node), gateway=GATEWAY, mac=WRONG_MAC).split())
        dual.wait_state(node, wanted, "the repair")
        wait_until(lambda: repaired(node) > before, 30, "the counter of repairs")
        dual.reach(far, near.address6)

    def test_pod_changes_its_mac(self, fresh, far):
        """The pod says nothing by itself. Without an agent its own packets show the way."""
        fresh.ip("link set eth0 address 02:11:22:33:44:01")
        wait_mac(fresh, "02:11:22:33:44:01")
        traffic.assert_all_answer([(far, fresh.address6, fresh.name)])
        fresh.node.agent.stop()
        fresh.ip("link set eth0 address 02:11:22:33:44:02")
        traffic.assert_all_answer([(fresh, far.address6, far.name)])
        fresh.node.agent.restart()
        traffic.assert_all_answer([(far, fresh.address6, fresh.name)])

    def test_flood_of_arp_silences_only_its_pod(self, fresh):
        """Each audit gives the pod another chance, and a stopped agent cannot end that again. The
        fast path's arrival causes an audit, and the next one is then a minute away."""
        node, macs = fresh.node, ("02:11:22:33:44:0a", "02:11:22:33:44:0b")
        node.agent.restart()
        node.agent.wait_fast_path()
        pod = node.pod("flood").attach()

        def flood():
            lines = [f"arp eth0 {mac} {pod.address} {pod.address} 1" for mac in macs] * 1000
            pod.run(*traffic.python("spoof"), "each", stdin="\n".join(lines))
        flood()
        wait_until(lambda: any(pod.host_end in line and "MAC" in line
                               for line in node.agent.messages("warn")), 30, "a warning")
        with stopped(node.agent):
            flood()
            sockets = node.run("cat", "/proc/net/netlink").splitlines()[1:]
        queued_bytes = max(int(line.split()[4]) for line in sockets)
        assert queued_bytes < 100000
        fresh.ip(f"link set eth0 address {macs[1]}")
        wait_mac(fresh, macs[1])
        pod.remove()

    def test_second_interface_answers_by_itself(self, near, far):
        second = near.node.weftctl_json("attach", near.path, "--ifname", "net1")["ip6"]
        assert dual.addresses(near, "net1") == [second]
        assert near.interface_to(far.address6) == "eth0"
        traffic.assert_all_answer([(far, near.address6, "eth0"), (far, second, "net1")])
        assert near.node.agent.count("kernel", "spoofed_packets") == 0

    def test_end_of_a_pod_is_no_drift(self, near):
        """The kernel reports each IPv6 object that goes with a host veth."""
        node, before = near.node, repaired(near.node)
        deleted, vanished = node.pod("deleted").attach(), node.pod("vanished").attach()
        deleted.remove()
        vanished.remove_netns()
        wait_until(lambda: vanished.host_end not in node.weft_links(), 30, "the host veth to go")
        vanished.detach()
        assert repaired(node) == before

    def test_cni_check(self, near, screen):
        pod = near.node.pod("checked").attach()
        assert pod.check() == (0, None)
        for lost, damage in (("route", "-6 route flush dev eth0"),
                             ("address", f"addr del {pod.address6} dev eth0")):
            pod.run("ip", *damage.split())
            screen(masked_pods(pod.check()[1]["msg"].replace(pod.address6, "ADDRESS6")), lost)
        pod.sysctl("net/ipv6/conf/eth0/disable_ipv6", 1)
        assert pod.check() == (0, None)
        pod.remove()

    def test_forward_policy_of_docker_is_opened(self, near, far):
        for pod in (near, far):
            pod.node.run("ip6tables-nft", "-P", "FORWARD", "DROP")
        dual.reach(near, far.address6)
        dual.reach(near, dual.OUTSIDE)

    def test_freed_address_loses_its_connections_and_can_be_asked_for(self, fresh, far):
        """As by podman's reload."""
        def entries():
            return fresh.node.run("cat", "/proc/net/nf_conntrack").count(exploded)
        exploded = ipaddress.ip_address(fresh.address6).exploded
        asked = [fresh.address, fresh.address6]
        fresh.node.sysctl("net/netfilter/nf_conntrack_icmpv6_timeout", 3600)
        traffic.assert_all_answer([(fresh, far.address6, far.name)])
        assert entries()
        fresh.detach()
        wait_until(lambda: not entries() or NotYet("they stay"), 30, "conntrack to forget the pod")
        fresh.attach({**CONFIG, "cniVersion": "0.3.1", "runtimeConfig": {"ips": asked}})
        assert [fresh.address, fresh.address6] == asked

    def test_reset_leaves_no_ipv6_object(self, near):
        near.node.agent.stop()
        near.node.run(*CONFINE, f"{TOOLS}/weftd", "--reset=force")
        assert dual.state(near.node) == []
