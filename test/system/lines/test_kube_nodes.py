# SPDX-License-Identifier: Apache-2.0
"""Kubernetes Nodes reach each other at their own addresses. n1 is a cloud machine behind one-to-one
NAT. n2 and n3 share a home, and n4 has another, whose NAT needs a relay. n5 comes last, from a home
with the same subnet as the first."""

import itertools
import re
import select
import signal
import socket

import pytest

from wefttest import NotYet, lines, traffic, wait_until
from wefttest.access import wait_source
from wefttest.agent import warnings_of
from wefttest.kube.homes import API_PORT, Homes
from wefttest.lines import SYMMETRIC, Cloud, Home
from wefttest.traffic import Dial
from wefttest.vm import encrypted
from wefttest.vm.encrypted import Tcpdump

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("wireguard")]

SERVICE = "10.96.0.80"
READABLE = "port 445"  # of wait_source()


@pytest.fixture(scope="module")
def net():
    encrypted.skip_without_wg()
    with Homes(Cloud(one_to_one=True), Home(machines=2), Home(nat=SYMMETRIC, subnet=2),
               Home()) as made:
        for node in made.nodes:
            node.sysctl("net/ipv4/conf/all/rp_filter", 1)
        made.start(made.nodes[0])  # alone, so that it waits for nobody
        made.start(*made.nodes[1:4])
        for node in made.nodes[:4]:
            node.client = made.add_pod(node, f"default/on-{node.name}")
        yield made


def apart(nodes):
    return [(a, b) for a, b in itertools.permutations(nodes, 2) if a.site is not b.site]


def wait_hosts_reach(pairs):
    for a, b in pairs:
        wait_source(a, b, a.overlay_address())


def wait_warning(node, *parts):
    def find():
        warnings = warnings_of(node.agent.status())
        return next((text for text in warnings if all(part in text for part in parts)),
                    NotYet(str(warnings)))
    return wait_until(find, 60, f"a warning on {node.name} with {parts}")


def test_hosts_and_pods_reach_nodes_through_the_tunnel(net):
    wait_hosts_reach(apart(net.nodes[:4]))
    with Tcpdump(net.router, READABLE, "any") as readable:
        for a, b in apart(net.nodes[:4]):
            wait_source(a.client, b, a.client.address)
        wait_hosts_reach(apart(net.nodes[:4]))
        readable.assert_empty()
    lines.wait_well(net.nodes[:4])
    assert re.search(r"192\.168\.2\.10 .* through n4", net.nodes[0].weftctl("route", "list"))


@pytest.mark.parametrize("is_bound", [True, False])
def test_udp_server_answers_from_the_nodes_address(net, is_bound):
    n1, n2, *_ = net.nodes
    with traffic.new_socket(n2, False, socket.SOCK_DGRAM) as server:
        server.bind((n2.address if is_bound else "", 7))
        for place in n1, n1.client:
            with Dial(place, n2, "udp/7").start() as client:
                assert select.select([server], [], [], traffic.WAIT_S)[0]
                server.sendto(*server.recvfrom(16))
                assert select.select([client], [], [], traffic.WAIT_S)[0] and client.recv(16)


def test_nodes_of_one_home_use_their_lan(net):
    _, n2, n3, *_ = net.nodes
    wait_source(n2, n3, n2.address)
    wait_source(n3.client, n2, n3.address)


def test_service_leads_to_a_pod_on_the_host_network(net):
    """From a pod, from the API server's host as for a webhook, and from a visitor of a NodePort."""
    n1, n2, *_ = net.nodes
    visitor = n1.site.add_device(net.underlay.add_netns("visitor"), 50)
    net.add_service(SERVICE, n2.address)
    n1.nft(f"add rule ip proxy services ip saddr {visitor.address} dnat to {n2.address}")
    wait_source(n1.client, n2, n1.client.address, SERVICE)
    wait_source(n1, n2, n1.overlay_address(), SERVICE)
    wait_source(visitor, n2, n1.overlay_address(), n1.address)


def test_weft_and_the_kubelet_do_not_use_the_route(net):
    n1, n2, *_ = net.nodes
    exempt = f"dst {n1.address} and (port {API_PORT} or port 6785)"
    with Tcpdump(n2, exempt, "weft-wg") as in_tunnel:
        traffic.assert_verdicts([Dial(n2, n1, "tcp/6443")], [Dial(n2, n1, f"tcp/{API_PORT}")])
        with Dial(n2, n1, "tcp/6785").start():
            in_tunnel.assert_empty()
    with Dial(n2.client, n1, "tcp/6785").start() as refused:
        traffic.assert_verdicts([Dial(n2.client, n1, f"tcp/{API_PORT}")])
        with pytest.raises(OSError):
            refused.getpeername()


def test_restart_behind_a_changed_port_loses_no_packet(net):
    """The router of n2 and n3 has had to change the port of one."""
    n1, n2, n3, *_ = net.nodes
    for node in n2, n3:
        with traffic.Stream(n1.client, node.client, rate=400) as stream:
            node.agent.restart(kill=True)
            node.agent.wait_status(lambda status: status["uptime_ms"] > 1500, "1.5 s of uptime")
            stream.assert_no_loss()


def test_restart_of_the_agents_loses_no_packet(net):
    n1, n2, *_ = net.nodes
    with traffic.Stream(n1, n2, rate=50) as there, traffic.Stream(n2.client, n1, rate=50) as back:
        for node in n1, n2:
            node.agent.restart(kill=True)
            node.agent.wait_status(lambda status: status["uptime_ms"] > 15000, "15 s of uptime")
        there.assert_no_loss()
        back.assert_no_loss()


def test_nothing_leaks_while_the_rule_is_missing(net):
    """systemd-networkd removes other programs' rules when it starts."""
    n1, n2, *_ = net.nodes
    n1.agent.process.send_signal(signal.SIGSTOP)
    n1.ip("rule del fwmark 0x5a000000/0xff000000")
    with Tcpdump(n1, f"dst {n2.address} and port 80") as leaving:
        traffic.assert_verdicts([Dial(n1, n1.client)], [Dial(n1.client, n2)])
        n1.run("ping", "-c1", "-W1", n2.address, check=False)
        leaving.assert_empty()
    n1.agent.process.send_signal(signal.SIGCONT)
    wait_until(lambda: "0x5a" in n1.run("ip", "rule"), 60, "the agent restores its rule")
    wait_hosts_reach([(n1, n2)])


def test_node_attracts_no_traffic_for_a_lan(net):
    """n4 claims the address of a NAS, and then that of a machine in another subnet of the cloud."""
    n1, n2, _, n4, _ = net.nodes
    nas = n2.site.add_device(net.underlay.add_netns("nas"), 50)
    net.register(n4, nas.address)
    wait_warning(n1, "n2 to n4", "n3 to n4", f"{nas.address}, lies in a network of")
    wait_source(n2.client, nas, n2.address)
    wait_until(lambda: nas.address not in n2.run("wg", "show", "weft-wg", "allowed-ips"), 60,
               "n2 accepts the address from no peer")

    n1.weftctl("route", "add", "192.168.1.48/28", "via", "n2", "--namespace=default")
    wait_warning(n1, "n1 to n4")
    wait_source(n1.client, nas, n2.address)
    n1.weftctl("route", "remove", "192.168.1.48/28")

    net.register(n4, "172.31.9.9")
    wait_warning(n1, "n1 to n4", "172.31.9.9, lies in a network of n1")
    assert "172.31.9.9" not in n1.run("ip", "route", "show", "table", "all")
    net.register(n4, SERVICE)
    lines.wait_well(net.nodes[:4])
    assert SERVICE not in n1.weftctl("route", "list")
    net.register(n4)
    wait_hosts_reach([(n1, n4)])


def test_status_names_the_pairs_of_two_homes_with_one_subnet(net):
    n1, n2, n3, _, n5 = net.nodes
    net.start(n5)
    pairs = ("n1 to n2", "n1 to n5", "n2 to n5", "n3 to n5", "n4 to n2", "n4 to n5", "n5 to n2",
             "n5 to n3")
    assert len(re.findall(r"n\d to n\d", wait_warning(n1, *pairs))) == len(pairs)
    traffic.assert_verdicts([Dial(n1, n3), Dial(n3, n2)], [Dial(n1, n5)])


def test_cure_of_the_status_works(net):
    n1, *_, n5 = net.nodes
    advice = wait_warning(n1, "another subnet in its router")
    net.power_off(n5)
    n5.site.change_subnet(int(re.search(r"such as 192\.168\.(\d+)\.0/24", advice)[1]))
    net.power_on(n5)
    net.start(n5)
    wait_hosts_reach(apart(net.nodes))
    lines.wait_well(net.nodes)


def test_reset_removes_the_routes(net):
    n5 = net.nodes[-1]
    n5.agent.stop()
    n5.run("weftd", "--reset=force")
    assert "6785" not in n5.run("ip", "rule") + n5.run("ip", "route", "show", "table", "all")
    assert "weft" not in n5.run("nft", "list", "tables")
