# SPDX-License-Identifier: Apache-2.0
"""n1 and n2 are cut from each other, and their pods go on through a third node. The simulator has
the times and the random cuts (test/sim/relay_stories.c), and test/vm has WireGuard."""

import select
import struct

import pytest

from wefttest import Deadline, NotYet, dual, step, traffic, wait_until
from wefttest.policies import assert_ruleset_parses, load_policies
from wefttest.programs.spoof import frame
from wefttest.relays import both, carried_bytes, cut, under_stream, wait_relays
from wefttest.traffic import udp_packet, udp_socket
from wefttest.verdicts import wait_whole

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

TUNNEL, PORT = 6785, 7100
SERVICE = "10.96.0.5"
POLICY = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
          "metadata": {"name": "db", "namespace": "rig"},
          "spec": {"podSelector": {"matchLabels": {"app": "db"}},
                   "ingress": [{"from": [{"podSelector": {"matchLabels": {"app": "web"}}}]}]}}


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
        assert Deadline(10).wait_readable(server.fileno()), "the honest datagram is lost"
        return server.recv(99) != b"last" or bool(select.select([server], [], [], 0)[0])


def wait_warning(nodes, text):
    for node in nodes:
        def said():
            status = node.agent.status()
            return not status["faults"] and text in status["verdict"] or NotYet(status["verdict"])
        wait_until(said, 40, f"{node.name} to say '{text}'", poll_s=0.5)


def has_filters(node):
    return "mirred" in node.run("tc", "filter", "show", "dev", "weft-vx", "ingress")


def check_traffic(web, job, db):
    web.node.nft(f"""table ip proxy {{ chain pre {{ type nat hook prerouting priority dstnat
        ip daddr {SERVICE} dnat to {db.address}; }}; }}""")
    traffic.assert_verdicts([traffic.Dial(web, db, address=to) for to in (db.address, db.address6, SERVICE)],
                    [traffic.Dial(job, db)], "through the relay")
    size = web.link("eth0")["mtu"] - 28
    for options in ("-Mdo", f"-s{size}"), ("-s5000",):
        assert traffic.ping(web, db.address, 10, *options) is None, f"ping {options}"
    server = traffic.start_server(db, "tcp", "db", PORT)
    traffic.ask(web, db.address, PORT, 1 << 20)
    traffic.stop(server)


def check_commands(cluster, n1, n2, relay):
    """n1 is the leader. Neither n2 nor a new node can dial it."""
    new = cluster.add_node(5)
    cut(cluster, *both(n1, n2), *both(n1, new))
    cluster.start_agent(new, dual.FLAGS)
    new.agent.wait_ready()
    n2.run("weftctl", "set", "max-blocks", "20")
    new.run("weftctl", "leave", "--yes")
    cluster.power_off(new)
    trace = n1.run("weftctl", "trace", "n1", "n2")
    assert f"relay {relay.name}" in trace, f"the trace names no relay: {trace}"
    step("a node joins, and commands and traces pass, through a neighbour")


def run(cluster):
    n1, n2, *others = nodes = cluster.nodes[:]
    web, job, db = (node.add_pod(name, app=name)
                    for node, name in ((n1, "web"), (n1, "job"), (n2, "db")))
    load_policies(nodes, [POLICY])
    for node in nodes:
        node.sysctl("net/ipv4/conf/all/rp_filter", 1)
    for node in others:
        node.nft("table inet docker { chain f { type filter hook forward priority 0; "
                 "policy drop; ct state invalid drop; }; }")
    wait_whole(nodes)
    for node in others:
        assert "clsact" in node.run("tc", "qdisc", "show", "dev", "weft-vx"), (
            "a relay would lose its own packets while it adds the qdisc")

    under_stream(web, db, "a cut", lambda: cut(cluster, *both(n1, n2)))
    name = wait_relays(n1, n2, True, True)
    relay, spare = sorted(others, key=lambda node: node.name != name)
    wait_warning(nodes, f"n1 reaches n2 through {name}")
    check_traffic(web, job, db)
    assert carried_bytes(relay) > 2 << 20, "the relay has not counted its bytes"
    assert_ruleset_parses(relay)
    assert [is_believed(relay, n2, web, db), is_believed(spare, n2, web, db),
            is_believed(spare, relay, web, db)] == [True, False, False], "believed senders"
    step("policies, Services, full packets and the source check hold")

    def restart_all():
        for node in n1, n2, relay:
            node.agent.restart(kill=True)
            assert wait_relays(n1, n2, True, True) == name, "the relay after a restart"
        check_commands(cluster, n1, n2, relay)
        relay.agent.kill()
    under_stream(web, db, "restarts, and a relay without its agent", restart_all, lossless=True)
    under_stream(web, db, "the relay's machine dies", lambda: cluster.power_off(relay))
    assert wait_relays(n1, n2, True, True) == spare.name, "the next relay"

    def repair():
        cut(cluster, (n1, n2), match="meta l4proto udp")
        wait_relays(n1, n2, True, False)
        cut(cluster)
        wait_relays(n1, n2, False, False)
        wait_until(lambda: not has_filters(spare), 20, "the end of the relay's filters")
    under_stream(web, db, "one direction after the other returns", repair, lossless=True)
    assert not is_believed(spare, n2, web, db), "a former relay is still believed"


def test_relay():
    with dual.DualCluster(4) as cluster:
        run(cluster)
