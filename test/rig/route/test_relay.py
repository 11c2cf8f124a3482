#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=relay time=300 needs=root
"""n1 and n2 are cut from each other, and their pods go on through a third node. The simulator has
the times and the random cuts (test/sim/relay_stories.c), and test/vm has WireGuard."""

import select
import struct

import rigroot  # noqa: F401 - test/rig's modules
import check
import dual
import probe
import talk
from check import must, must_equal, step
from helpers.spoof import frame
from relays import both, carried_bytes, cut, restart, under_stream, wait_relays
from ruleset.test_sources import PORT, TUNNEL, packet, udp_socket
from space import NotYet, Patience, wait_until
from verdicts import wait_whole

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
        mac_of(db.node), mac_of(web.node), 0x0800, packet(web.address, db.address, (PORT, PORT)))
    with (talk.listen(db, False, "udp", PORT) as server, udp_socket(forger, to.address) as outer,
          udp_socket(web, db.address) as honest):
        talk.as_tunnel(outer).sendto(forged, (to.address, TUNNEL))
        honest.sendto(b"last", (db.address, PORT))
        must(Patience(10).wait_readable(server.fileno()), "the honest datagram is lost")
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
    talk.must_judge([talk.Door(web, db, address=to) for to in (db.address, db.address6, SERVICE)],
                    [talk.Door(job, db)], "through the relay")
    size = web.link("eth0")["mtu"] - 28
    for options in ("-Mdo", f"-s{size}"), ("-s5000",):
        must_equal(probe.ping(web, db.address, 10, *options), None, f"ping {options}")
    server = probe.start_server(db, "tcp", "db", PORT)
    probe.ask(web, db.address, PORT, 1 << 20)
    probe.stop(server)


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
    must(f"relay {relay.name}" in trace, f"the trace names no relay: {trace}")
    step("a node joins, and commands and traces pass, through a neighbour")


def run(cluster):
    n1, n2, *others = nodes = cluster.nodes[:]
    web, job, db = (talk.attach(node, name, app=name)
                    for node, name in ((n1, "web"), (n1, "job"), (n2, "db")))
    talk.load(nodes, [POLICY])
    for node in nodes:
        node.sysctl("net/ipv4/conf/all/rp_filter", 1)
    for node in others:
        node.nft("table inet docker { chain f { type filter hook forward priority 0; "
                 "policy drop; ct state invalid drop; }; }")
    wait_whole(nodes)
    for node in others:
        must("clsact" in node.run("tc", "qdisc", "show", "dev", "weft-vx"),
             "a relay would lose its own packets while it adds the qdisc")

    under_stream(web, db, "a cut", lambda: cut(cluster, *both(n1, n2)))
    name = wait_relays(n1, n2, True, True)
    relay, spare = sorted(others, key=lambda node: node.name != name)
    wait_warning(nodes, f"n1 reaches n2 through {name}")
    check_traffic(web, job, db)
    must(carried_bytes(relay) > 2 << 20, "the relay has not counted its bytes")
    talk.must_parse_ruleset(relay)
    must_equal([is_believed(relay, n2, web, db), is_believed(spare, n2, web, db),
                is_believed(spare, relay, web, db)], [True, False, False], "believed senders")
    step("policies, Services, full packets and the source check hold")

    def restart_all():
        for node in n1, n2, relay:
            restart(node)
            must_equal(wait_relays(n1, n2, True, True), name, "the relay after a restart")
        check_commands(cluster, n1, n2, relay)
        relay.agent.kill()
    under_stream(web, db, "restarts, and a relay without its agent", restart_all, lossless=True)
    under_stream(web, db, "the relay's machine dies", lambda: cluster.power_off(relay))
    must_equal(wait_relays(n1, n2, True, True), spare.name, "the next relay")

    def repair():
        cut(cluster, (n1, n2), match="meta l4proto udp")
        wait_relays(n1, n2, True, False)
        cut(cluster)
        wait_relays(n1, n2, False, False)
        wait_until(lambda: not has_filters(spare), 20, "the end of the relay's filters")
    under_stream(web, db, "one direction after the other returns", repair, lossless=True)
    must(not is_believed(spare, n2, web, db), "a former relay is still believed")


def test():
    with dual.DualCluster(4) as cluster:
        run(cluster)


if __name__ == "__main__":
    check.main(test)
