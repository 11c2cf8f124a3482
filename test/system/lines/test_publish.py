# SPDX-License-Identifier: Apache-2.0
"""Published ports and exits. n1 is a cloud machine behind one-to-one NAT, and n2 its standby. n3 is
at home on a DSL line, and n4 behind DS-Lite. n1 and n3 drop what no rule of their firewall accepts,
and n3 masquerades what it forwards."""

import contextlib
import select
import signal
import time

import pytest

from wefttest import NotYet, access, front, lines, names, policies, traffic, wait_until
from wefttest.front import NOBODY, NOBODY6, wait_seen
from wefttest.lines import DS_LITE, PPPOE, Cloud, Home
from wefttest.traffic import Dial
from wefttest.vm.encrypted import Tcpdump

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("wireguard"), pytest.mark.shares("publish")]

PORTS = "25,25/udp,80:8080,80:8080/udp,7000-7002,7000-7002/udp,7100-7101:7200,7100-7101:7200/udp"


@pytest.fixture(scope="module")
def net():
    with front.Visited(Cloud(one_to_one=True, ipv6=True), Cloud(ipv6=True),
                       Home(mtu=PPPOE, ipv6=True), DS_LITE) as made:
        n1, _, n3, _ = made.nodes
        for node in n1, n3:
            node.run("sh", "-ec", "iptables -P FORWARD DROP; ip6tables -P FORWARD DROP")
        n3.nft("""table inet router { chain leaving {
            type nat hook postrouting priority srcnat
            iif != 0 oifname != "wf*" masquerade; }; }""")
        made.public, made.public6 = n1.site.public, n1.address6
        made.mail = names.add_container(n3, "mail-1", "shop", "alias.weft/mail")
        made.blog = names.add_container(n3, "blog", "blog")
        yield made


def refusal(node, *argv):
    done = node.weftctl(*argv, check=False)
    assert done.returncode and not done.stdout and len(done.stderr.splitlines()) <= 2, done
    return " ".join(done.stderr.split())


def wait_visited(net, target):
    wait_seen(net.visitor, net.public, 25, target, net.visitor.address)
    wait_seen(net.visitor, net.public6, 25, target, net.visitor.address6)


def wait_leaves_as(net, pod, address, address6):
    """The internet's own router is the server, because the visitor's lets nobody in."""
    wait_seen(pod, f"{lines.PUBLIC}.1", 445, net.router, address)
    wait_seen(pod, f"{lines.GLOBAL}::1", 445, net.router, address6)


def test_container_sees_its_visitor(net):
    n1 = net.nodes[0]
    said = n1.weftctl("publish", PORTS, "mail", "--network=shop", "via", "n1")
    assert "mail-1 on n3" in " ".join(said.split())
    wait_visited(net, net.mail)
    for port, to in (80, 8080), (7002, 7002), (7101, 7201):
        wait_seen(net.visitor, net.public, port, net.mail, net.visitor.address, to)
    lines.wait_well(net.nodes)
    for node in net.nodes:
        assert "mail-1 on n3" in node.weftctl("publish", "list") + node.weftctl("status")
        policies.assert_ruleset_parses(node)


@pytest.mark.parametrize("size", [1372, 1472, 8000])
def test_large_datagrams_pass(net, size):
    for address in net.public, net.public6:
        with traffic.listen(net.mail, ":" in address, "udp", 25) as server:
            front.datagram_source(net.visitor, address, 25, server, size)


def test_cluster_visits_its_own_port(net):
    n1, n2, n3, _ = net.nodes
    near = names.add_container(n1, "near", "other")
    wait_seen(near, net.public, 25, net.mail, NOBODY)
    wait_seen(near, net.public6, 25, net.mail, NOBODY6)
    wait_seen(n1, net.public, 25, net.mail, NOBODY)
    wait_seen(n2, net.public, 25, net.mail, n2.address)
    wait_seen(net.mail, net.public, 25, net.mail, n3.site.public)
    wait_seen(n3, net.public6, 25, net.mail, NOBODY6)


@pytest.mark.parametrize("argv, words", [
    ("22 blog --network=blog", "port 22/tcp is already in use on n1"),
    ("443,20-23 blog --network=blog", "port 22/tcp is already in use on n1"),
    ("6785 blog --network=blog", "port 6785/tcp is already in use"),
    ("6788/udp blog --network=blog", "port 6788/udp is already in use"),
    ("7001 blog --network=blog", "port 7000-7002 is already published for mail"),
    ("443 blog --network=blog via n2", "one public node at a time"),
    ("443 blog --network=blog via n9", "no node 'n9'"),
    ("443 bolg", "no container is called bolg"),
    ("443-400 blog --network=blog", "expected ports like"),
    ("1-1000:2000 blog --network=blog", "cannot be mapped"),
    ("remove 26", "not all of these ports are published"),
])
def test_mistake_is_refused_and_changes_nothing(net, argv, words):
    n1 = net.nodes[0]
    before = n1.weftctl_json("publish", "list")
    with traffic.listen(n1, False, "tcp", 22):
        assert words in refusal(n1, "publish", *argv.split())
    assert n1.weftctl_json("publish", "list") == before


def test_local_user_cannot_take_a_published_port(net):
    n1 = net.nodes[0]
    with traffic.listen(n1, False, "tcp", 25) as thief:
        n1.agent.restart()
        n1.weftctl("publish", "443", "blog", "--network=blog")
        wait_visited(net, net.mail)
        assert traffic.connect(n1, "127.0.0.1", 25, thief) == "127.0.0.1"


def test_visitor_claims_no_private_address(net):
    """Its neighbour in the cloud is the forger, because a home's NAT would hide the source."""
    n1, _, n3, _ = net.nodes
    n1.sysctl("net/ipv4/conf/all/rp_filter", 0)
    with traffic.listen(net.mail, False, "udp", 25) as server:
        for source in n3.address, "100.64.0.9", "169.254.169.254":
            front.send_as(n1.site.router, source, n1.address, 25)
            assert traffic.receive(server, source)[1][0] == NOBODY
        for source in net.blog.address, n1.overlay_address(), "198.51.100.7":
            front.send_as(n1.site.router, source, n1.address, 25)
        assert traffic.receive(server, "the honest one")[1][0] == "198.51.100.7"


def test_front_node_reaches_only_published_ports(net):
    """Root on n1 sends with a source of the internet, with one of n3's LAN, and as a pod of n3."""
    n1, _, n3, _ = net.nodes
    n1.agent.process.send_signal(signal.SIGSTOP)
    n1.nft("""table inet forge { chain raw { type filter hook output priority raw
        udp dport { 25, 53 } notrack; }; }""")
    with contextlib.ExitStack() as stack:
        closed = [(stack.enter_context(traffic.listen(place, False, "udp", port)), address, port)
                  for place, address, port in ((net.mail, net.mail.address, 53),
                                               (net.blog, net.blog.address, 25),
                                               (n3, n3.overlay_address(), 25))]
        server = stack.enter_context(traffic.listen(net.mail, False, "udp", 25))
        for _, address, port in closed:
            front.send_as(n1, "198.51.100.7", address, port)
        for source in n3.site.gateway, net.blog.address, "198.51.100.8":
            front.send_as(n1, source, net.mail.address, 25)
        assert traffic.receive(server, "the visitor")[1][0] == "198.51.100.8"
        for sock, *_ in closed:
            traffic.assert_silent(sock)
    n1.nft("delete table inet forge")
    n1.agent.process.send_signal(signal.SIGCONT)


def test_policy_judges_the_visitor(net):
    peer = {"ipBlock": {"cidr": f"{net.visitor.address}/32"}}
    policies.load_policies(net.nodes, [policies.policy(
        "visitors", {"name.weft/mail": ""}, ingress=[policies.rule([peer])], ns="default")])
    traffic.assert_verdicts(*([Dial(place, net.mail, "tcp/25", net.public)]
                              for place in (net.visitor, net.router)))
    policies.load_policies(net.nodes, [])


def test_trace_follows_a_visitor(net):
    with traffic.Hammer(net.visitor, net.public, 80):
        trace = net.nodes[1].weftctl_json("trace", net.visitor.address, "mail", "8080/udp",
                                          "--watch")
    assert trace["verdict"] == "arrives", trace
    assert {hop["node"] for hop in trace["hops"]} >= {"n1", "n3"}


def test_ports_follow_the_container(net):
    """A UDP visitor goes on sending from one socket."""
    n1, _, _, n4 = net.nodes
    with traffic.Hammer(net.visitor, net.public, 7000):
        with traffic.listen(net.mail, False, "udp", 7000) as server:
            traffic.receive(server, "a datagram")
        net.mail.remove()
        wait_until(lambda: traffic.is_reset(net.visitor, net.public, 25), 30, "a refusal")
        assert "nothing called mail runs in shop" in n1.weftctl("publish", "list")
        n1.agent.wait_code("no-target")
        net.mail = names.add_container(n4, "mail-2", "shop", "alias.weft/mail")
        begun = time.monotonic()
        with traffic.listen(net.mail, False, "udp", 7000) as server:
            traffic.receive(server, "a datagram")
        print(f"the port has followed after {time.monotonic() - begun:.2f} s")
    wait_visited(net, net.mail)


def test_replicas_share_the_visitors(net):
    """One is on the front node itself, and one cannot answer."""
    n1, _, n3, _ = net.nodes
    more = [names.add_container(node, f"mail-on-{node.name}", "shop", "alias.weft/mail")
            for node in (n1, n3)]
    bridged = names.add_container(n3, "mail-9", "shop", "alias.weft/mail", "weft/other-gateway")
    assert "mail-9 on n3" in n1.agent.wait_code("unrouted")["verdict"]
    with contextlib.ExitStack() as stack:
        unheard = {stack.enter_context(traffic.listen(pod, False, "udp", 25))
                   for pod in (net.mail, *more)}
        silent = stack.enter_context(traffic.listen(bridged, False, "udp", 25))

        def all_have_heard():
            traffic.send_datagrams(net.visitor, net.public, [25])
            for server in select.select(unheard, [], [], 0.05)[0]:
                assert server.recvfrom(16)[1][0] == net.visitor.address
                unheard.remove(server)
            return not unheard
        wait_until(all_have_heard, 60, "each replica to get a visitor")
        traffic.assert_silent(silent)
    for pod in (*more, bridged):
        pod.remove()
    lines.wait_well(net.nodes)


def test_exit_serves_only_its_network(net):
    n1, _, n3, n4 = net.nodes
    net.shop = names.add_container(n3, "till", "shop")
    assert "through n1" in n1.weftctl("route", "add", "default", "--network=shop")
    for pod in net.shop, net.mail:
        wait_leaves_as(net, pod, net.public, net.public6)
    for place in net.blog, n3:
        wait_leaves_as(net, place, n3.site.public, n3.address6)
    nas = n3.site.add_device(net.underlay.add_netns("nas"), 50)
    nas.ip(f"addr add {n3.site.prefix}50/64 dev eth0 nodad")
    to_nas = {pod: [Dial(pod, nas), Dial(pod, nas, address=f"{n3.site.prefix}50")]
              for pod in (net.shop, net.blog)}
    traffic.assert_verdicts(allowed=to_nas[net.blog], refused=to_nas[net.shop])
    wait_seen(net.shop, net.public, 25, net.mail, NOBODY)
    wait_seen(net.mail, net.public, 25, net.mail, NOBODY)
    wait_visited(net, net.mail)
    assert "through n1" in n4.weftctl("route", "list")


def test_exit_keeps_a_port_unless_it_is_wefts(net):
    for address in f"{lines.PUBLIC}.1", f"{lines.GLOBAL}::1":
        assert traffic.source_ports(net.shop, 41641, net.router, address) == {41641}
        assert traffic.source_ports(net.shop, 6786, net.router, address) != {6786}


def closed_at_the_gateway(net, place):
    n1 = net.nodes[0]
    return [*(Dial(place, n1, what, address) for what in ("tcp/22", "udp/53")
              for address in (net.public, net.public6)),
            *(Dial(place, n1.site.router, "udp/80", address)
              for address in ("168.63.129.16", f"{n1.site.prefix}1"))]


def test_exit_reaches_nothing_of_its_gateway(net):
    """Root on n3 then sends private destinations into the tunnel too."""
    n1, _, n3, _ = net.nodes
    n1.site.router.ip("addr add 168.63.129.16 dev lo\naddr add 169.254.169.254 dev lo")
    control = Dial(net.shop, net.router, "tcp/80", f"{lines.PUBLIC}.1")
    traffic.assert_verdicts([control], closed_at_the_gateway(net, net.shop))
    n3.agent.process.send_signal(signal.SIGSTOP)
    key, *allowed = next(line.split() for line in n3.run("wg", "show", "weft-wg", "allowed-ips")
                         .splitlines() if "11.0.0.0/8" in line)
    n3.run("wg", "set", "weft-wg", "peer", key, "allowed-ips",
           ",".join([*allowed, "172.31.0.0/16", "169.254.169.254/32"]))
    n3.nft("""table ip forge { chain marking { type filter hook prerouting priority 50
        ip daddr { 172.31.0.0/16, 169.254.169.254 } meta mark set 0x57000000; }; }""")
    traffic.assert_verdicts([control], [
        Dial(net.shop, n1, "udp/53"), *(Dial(net.shop, n1.site.router, "udp/80", address)
                                        for address in (n1.site.gateway, "169.254.169.254"))])
    n3.nft("delete table ip forge")
    n3.agent.process.send_signal(signal.SIGCONT)


def test_exit_reaches_no_port_that_its_gateway_kept(net):
    """A server that was there before Weft's table, as after a reboot, keeps its published port."""
    n1 = net.nodes[0]
    with (traffic.listen(n1, False, "udp", 7001) as server,
          traffic.udp_socket(net.visitor, net.public) as visitor):
        n1.agent.stop()
        n1.nft("delete table inet weft")
        n1.agent.start()
        wait_visited(net, net.mail)
        traffic.send_datagrams(net.shop, net.public, [7001])
        wait_seen(net.shop, net.public, 25, net.mail, NOBODY)
        traffic.assert_silent(server, "the exit")
        traffic.wait_datagram(visitor, (net.public, 7001), server)


def test_relayed_pair(net):
    n1, n2, n3, n4 = net.nodes
    near = n1.pods["near"]
    n1.weftctl("publish", "26,26/udp", "till", "--network=shop")
    net.cut_between((n1.site, n3.site), (n3.site, n4.site))
    lines.wait_relayed(near, net.shop, n2)
    wait_seen(net.visitor, net.public, 26, net.shop, net.visitor.address)
    wait_leaves_as(net, net.shop, net.public, net.public6)
    with traffic.listen(net.shop, False, "udp", 26) as server:
        front.datagram_source(net.visitor, net.public, 26, server, 1472)
    lines.wait_relayed(net.mail, net.shop, n2)
    net.cut_between()
    lines.wait_direct(near, net.shop)
    n1.weftctl("publish", "remove", "26,26/udp")


def test_laptop_leaves_by_its_node(net):
    n1 = net.nodes[0]
    laptop, phone = (net.sites[-1].add_device(net.underlay.add_netns(name), number)
                     for name, number in (("laptop", 60), ("phone", 61)))
    access.start_client(laptop, n1.weftctl("client", "add", "laptop", "--network=blog", "--exit"))
    access.start_client(phone, n1.weftctl("client", "add", "phone", "--network=shop").replace(
        "AllowedIPs = ", f"AllowedIPs = {lines.PUBLIC}.1, "))
    wait_leaves_as(net, laptop, net.public, net.public6)
    wait_seen(laptop, net.public, 25, net.mail, NOBODY)
    traffic.assert_verdicts([Dial(laptop, net.blog), Dial(phone, net.shop)], [
        *closed_at_the_gateway(net, laptop), Dial(laptop, net.shop), Dial(laptop, n1),
        Dial(laptop, n1.site.router, "udp/80", "169.254.169.254"),
        Dial(phone, net.router, "tcp/80", f"{lines.PUBLIC}.1")])
    for name in "laptop", "phone":
        n1.weftctl("client", "remove", name)


def test_connections_live_through_restarts(net):
    with (traffic.Stream(net.visitor, net.mail, net.public, rate=100) as visit,
          traffic.Stream(net.shop, net.router, f"{lines.PUBLIC}.1", rate=100) as leaving,
          traffic.Flows(rate=10) as flows):
        held = flows.open(Dial(net.visitor, net.mail, "tcp/25", net.public))
        for node in net.nodes:
            node.agent.restart(kill=True)
        net.nodes[-1].agent.wait_status(lambda status: status["uptime_ms"] > 12000, "12 s")
        visit.assert_no_loss()
        leaving.assert_no_loss()
        flows.wait_more([held])


def test_standby_takes_over(net):
    n1, n2, *_ = net.nodes
    assert "all other exits" in access.offer(n1, [n2], "publish", "443", "blog", "--network=blog",
                                             "via", "n1,n2")
    net.power_off(n1)
    wait_leaves_as(net, net.shop, n2.address, n2.address6)
    wait_seen(net.visitor, n2.address, 25, net.mail, net.visitor.address)
    n2.agent.wait_status(lambda status: "has lost its gateway n1" in str(status), "a warning")


def test_nothing_leaks_without_a_front_node(net):
    """n3 reboots while both are down, and its new container sends at once."""
    _, n2, n3, _ = net.nodes
    net.power_off(n2)
    net.reboot(n3)
    n3.agent.wait_ready()
    with Tcpdump(net.router, "port 445", "any") as leaked:
        net.shop = names.add_container(n3, "till", "shop")
        net.blog = names.add_container(n3, "blog", "blog")
        for address in f"{lines.PUBLIC}.1", f"{lines.GLOBAL}::1":
            with contextlib.suppress(OSError):
                traffic.send_datagrams(net.shop, address, [445])
            traffic.wait_open(Dial(net.blog, net.router, "udp/80", address))
        leaked.assert_empty()
    n3.agent.wait_status(lambda status: "the exit" in str(status["faults"]), "a fault")


def test_all_returns_after_a_reboot(net):
    n1, n2, *_ = net.nodes
    for node in n1, n2:
        net.power_on(node)
        net.prepare(node)
        node.agent.restart()
    wait_leaves_as(net, net.shop, net.public, net.public6)
    wait_visited(net, net.mail)


def test_removal_cuts_and_leaves_nothing(net):
    n1, _, n3, _ = net.nodes
    with traffic.Flows(rate=20) as flows:
        held = flows.open(Dial(net.visitor, net.mail, "udp/25", net.public))
        n1.weftctl("publish", "remove", PORTS)
        flows.assert_ended([held])
    n1.weftctl("route", "remove", "default", "--network=shop")
    wait_leaves_as(net, net.shop, n3.site.public, n3.address6)
    n1.weftctl("publish", "remove", "443")
    access.wait_no_leftovers(net.nodes)
    wait_until(lambda: "11.0.0.0/8" not in (text := n3.run("wg", "show", "weft-wg", "allowed-ips"))
               or NotYet(text), 30, "the front node loses the internet")
    lines.wait_well(net.nodes)


def test_front_node_behind_nat_gets_a_warning(net):
    n1 = net.nodes[0]
    done = n1.weftctl("publish", "443", "blog", "--network=blog", "via", "n3", check=False)
    assert done.returncode == 0 and "n3 is behind NAT" in done.stderr
