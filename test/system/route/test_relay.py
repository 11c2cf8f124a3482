# SPDX-License-Identifier: Apache-2.0
"""n1 and n2 are cut from each other, and their pods go on through a third node. The simulator has
the times and the random cuts (test/sim/relay_stories.c), and encrypt/ has WireGuard."""

import select
import struct

import pytest

from wefttest import Deadline, dual, traffic, wait_until
from wefttest.policies import assert_ruleset_parses, load_policies, pods, policy, rule
from wefttest.programs.spoof import frame
from wefttest.relays import both, carried_bytes, cut, restart_together, under_stream, wait_relays
from wefttest.traffic import udp_packet, udp_socket
from wefttest.verdicts import wait_whole

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.1)]

TUNNEL, PORT = 6785, 7100
SERVICE = "10.96.0.5"


@pytest.fixture(scope="module")
def cluster():
    with dual.DualCluster(4) as made:
        for node in made.nodes:
            node.sysctl("net/ipv4/conf/all/rp_filter", 1)
        for node in made.nodes[2:]:
            node.nft("table inet docker { chain f { type filter hook forward priority 0; "
                     "policy drop; ct state invalid drop; }; }")
        yield made


@pytest.fixture(scope="module")
def web(cluster):
    return cluster.nodes[0].add_pod("web", app="web")


@pytest.fixture(scope="module")
def db(cluster):
    pod = cluster.nodes[1].add_pod("db", app="db")
    load_policies(cluster.nodes, [policy("db", {"app": "db"}, ingress=[rule([pods(app="web")])])])
    return pod


@pytest.fixture(scope="module")
def relays(cluster):
    """The relay that n1 and n2 have chosen after the cut, and the spare one."""
    name = wait_relays(*cluster.nodes[:2], True)
    return sorted(cluster.nodes[2:4], key=lambda node: node.name != name)


def mac_of(node):
    return node.json("ip", "-j", "link", "show", "weft-vx")[0]["address"]


def is_believed(forger, to, web, db):
    """Root of `forger` sends web's packet for db to the tunnel of node `to`."""
    forged = struct.pack("!II", 8 << 24, TUNNEL << 8) + frame(
        mac_of(db.node), mac_of(web.node), 0x0800,
        udp_packet(web.address, db.address, (PORT, PORT)))
    with (traffic.listen(db, False, "udp", PORT) as server, udp_socket(forger, to.address) as outer,
          udp_socket(web, db.address) as honest):
        traffic.as_tunnel(outer).sendto(forged, (to.address, TUNNEL))
        honest.sendto(b"last", (db.address, PORT))
        assert Deadline(30).wait_readable(server.fileno()), "the honest datagram is lost"
        return server.recv(99) != b"last" or bool(select.select([server], [], [], 0)[0])


def has_filters(node):
    return "mirred" in node.run("tc", "filter", "show", "dev", "weft-vx", "ingress")


def test_possible_relays_have_their_qdisc_early(cluster, web, db):
    """A relay would lose its own packets while it adds the qdisc."""
    wait_whole(cluster.nodes)
    for node in cluster.nodes[2:]:
        assert "clsact" in node.run("tc", "qdisc", "show", "dev", "weft-vx")


def test_stream_goes_on_after_a_cut(cluster, web, db):
    under_stream(web, db, "a cut", lambda: cut(cluster, *both(web.node, db.node)))


def test_every_node_warns_of_the_relay(cluster, relays):
    def warns(status):
        return (not status["faults"] and status["code"] == "relayed"
                and all(name in status["verdict"] for name in ("n1", "n2", relays[0].name)))
    for node in cluster.nodes:
        node.agent.wait_status(warns, "the warning")


def test_policies_and_services_hold(web, db):
    job = web.node.add_pod("job", app="job")
    web.node.nft(f"""table ip proxy {{ chain pre {{ type nat hook prerouting priority dstnat
        ip daddr {SERVICE} dnat to {db.address}; }}; }}""")
    traffic.assert_verdicts(
        allowed=[traffic.Dial(web, db, address=to) for to in (db.address, db.address6, SERVICE)],
        refused=[traffic.Dial(job, db)])


def test_node_reaches_a_service(web, db):
    """Without a clusterCIDR, kube-proxy does not masquerade this."""
    server = db.node.add_pod("hook")
    web.node.ip(f"route add {SERVICE} dev eth0")
    web.node.nft(f"""table ip proxy {{ chain out {{ type nat hook output priority -100
        ip daddr {SERVICE} dnat to {server.address}; }}; }}""")
    traffic.wait_open(traffic.Dial(web.node, server, address=SERVICE))


def test_status_says_that_the_hosts_are_apart(relays):
    relays[0].agent.wait_status(lambda status: "the hosts" in status["verdict"], "the warning",
                                seconds=90)


def test_large_packets_pass_and_are_counted(web, db, relays):
    size = web.link("eth0")["mtu"] - 28
    assert traffic.ping(web, db.address, 30, "-Mdo", f"-s{size}") is None
    assert traffic.ping(web, db.address, 30, "-s5000") is None
    with traffic.serving([db], PORT):
        traffic.ask(web, db.address, PORT, 1 << 20)
    assert carried_bytes(relays[0]) > 2 << 20
    assert_ruleset_parses(relays[0])


def test_only_the_relay_is_believed(web, db, relays):
    relay, spare = relays
    assert is_believed(relay, db.node, web, db)
    assert not is_believed(spare, db.node, web, db)
    assert not is_believed(spare, relay, web, db)


def test_restarts_lose_nothing_and_keep_the_relay(web, db, relays):
    def restart_all():
        for node in web.node, db.node, relays[0]:
            node.agent.restart(kill=True)
            assert wait_relays(web.node, db.node, True) == relays[0].name
    under_stream(web, db, "restarts", restart_all, lossless=True)


def test_restart_of_all_at_once_loses_nothing(cluster, web, db, relays):
    under_stream(web, db, "all restart", lambda: restart_together(cluster.nodes), lossless=True)
    assert wait_relays(web.node, db.node, True) == relays[0].name


def test_joins_commands_and_traces_pass_through_a_neighbour(cluster, web, db, relays):
    """n1 is the leader. Neither n2 nor a new node can dial it."""
    def join_and_leave():
        n1, n2, new = web.node, db.node, cluster.add_node(5)
        n1.weftctl("promote", "n2")
        cut(cluster, *both(n1, n2), *both(n1, new))
        cluster.start_agent(new, dual.FLAGS)
        new.agent.wait_ready()
        n2.weftctl("set", "max-blocks", "20")
        new.weftctl("leave", "--yes")
        cluster.power_off(new)
        assert relays[0].name in n1.weftctl("trace", "n1", "n2", "-v")
    under_stream(web, db, "a node joins and leaves", join_and_leave, lossless=True)


def test_spare_takes_over_when_the_relay_dies(cluster, web, db, relays):
    relay, spare = relays
    under_stream(web, db, "the relay's agent dies", relay.agent.kill, lossless=True)
    under_stream(web, db, "the relay's machine dies", lambda: cluster.power_off(relay))
    assert wait_relays(web.node, db.node, True) == spare.name


def test_return_loses_nothing_and_ends_the_trust(cluster, web, db, relays):
    n1, n2, spare = web.node, db.node, relays[1]

    def repair():
        cut(cluster)
        wait_relays(n1, n2, False)
        wait_until(lambda: not has_filters(spare), 60, "the end of the relay's filters")
    under_stream(web, db, "the return", repair, lossless=True)
    assert not is_believed(spare, n2, web, db)
