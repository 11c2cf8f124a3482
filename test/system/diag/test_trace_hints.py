# SPDX-License-Identifier: Apache-2.0
"""`weftctl trace` words the rules of nft and iptables, and names what the kernel's tables lack. Its
hints work with iptables and with the real ufw. They admit the nodes, and no other host."""

import shutil

import pytest

from wefttest import Cluster, Skip, step
from wefttest.firewalls import DOCKER, load
from wefttest.shared.diag_trace import firewall, follow_hint, must_end, trace
from wefttest.shared.diag_trace_hints import OWN_UFW
from wefttest.traffic import Dial, wait_open

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(400)]

# A rule, and its words where they differ.
NFT_RULES = (
    ('iifname "wf*" oifname != "eth0" drop', None),
    ("ip saddr 10.32.0.0/12 ip daddr 10.0.0.0/8 udp dport < 1024 drop", None),
    ("ip daddr != 192.0.2.1 udp sport != 1-9 reject", None),
    ("ct state invalid,new meta l4proto udp drop", None),
    ("ct state != established counter log drop", "ct state != established drop"),
    ("udp dport { 53, 123 } drop", "udp dport { ... } drop"),
    ("ip ttl > 1 meta mark < 9 udp dport 53 drop", "... udp dport 53 drop"),
    ("meta length > 20 meta length != 1000 drop", None),
)
IPTABLES_RULES = (
    ("-p udp --dport 53 -m comment --comment dns -j DROP", 'udp dport 53 drop comment "dns"'),
    ("-m conntrack --ctstate NEW -j REJECT", "-m conntrack ... REJECT"),
)


def check_words(n1, words, traffic):
    def must_be_worded(text):
        said = trace(n1, words, "dropped on n1", traffic)
        assert said["hops"][-1]["detail"] == text, "the rule"
        assert any("shows the whole rule" in note for note in said["notes"]) == ("..." in text), (
            f"whether the notes name the command that lists {text}")
    for rule, text in NFT_RULES:
        with firewall(n1, "forward", rule):
            must_be_worded(text or rule)
    for rule, text in IPTABLES_RULES:
        n1.run("iptables-nft", "-A", "FORWARD", *rule.split())
        must_be_worded(text)
        n1.run("iptables-nft", "-F")
    step("rules are worded, and a part that is not is marked")


def check_tables(nodes, web, db):
    n1, n2, n3 = nodes
    words, traffic = [web.address, db.address], (web, db.address)
    for place, change, node, fault in (
            (n1, f"route add blackhole {db.address}", n1, "black hole"),
            (n2, f"rule add from {web.address} to {db.address} prohibit", n2, "'ip rule'"),
            (n1, f"route add {db.address} via 169.254.9.9 dev weft-vx onlink", n1, "neighbour is"),
            (n1, f"route add unreachable {n2.address}", n1, "other end has no route")):
        place.ip(change)
        said = trace(n3, words, f"{node.name} cannot pass it on", traffic)
        must_end(said, node, fault)
        assert (said["next"] == "weftctl doctor") == ("unreachable" not in change), said["next"]
        place.ip(change.replace("add", "del"))
    n1.ip(f"link add stray type veth\nlink set stray up\nlink set veth0 up\n"
          f"route add default dev stray table 77\nrule add to {db.address} lookup 77")
    said = trace(n3, words, "leaves n1 by stray, not by the tunnel", traffic)
    assert (said["next"], said["next_node"]) == ("weftctl doctor", "n1"), "the next step"
    n1.ip(f"rule del to {db.address} lookup 77\nlink del stray")
    hop = n1.json("ip", "-j", "route", "get", db.address)[0]["gateway"]
    n1.ip(f"route add {db.address} via {hop} dev weft-vx onlink mtu 1300")
    notes = trace(n1, words, "arrives", traffic)["notes"]
    assert any("1300 bytes" in note and "weft-vx on n1" in note for note in notes), f"{notes}"
    n1.ip(f"route del {db.address}")
    dark = n2.add_pod("dark")
    dark.ip("link set eth0 down")
    said = trace(n1, [web.address, dark.address], "n2 cannot pass it on", (web, dark.address))
    must_end(said, n2, dark.host_end, "the link is down")
    step("a missing route, neighbour or carrier is named, and the size that fits")


def check_iptables(n2, words, traffic):
    load(n2, "iptables-nft", DOCKER)
    follow_hint(trace(n2, words, "dropped on n2", traffic), n2, words, traffic)
    n2.run("sh", "-ec", "iptables-nft -N deny; iptables-nft -A deny -p udp -j DROP; "
                        "iptables-nft -A INPUT -j deny")
    said = trace(n2, words, "dropped on n2", traffic)
    must_end(said, n2, "ip filter deny")
    follow_hint(said, n2, words, traffic)
    n2.nft("delete table ip filter")
    step("Docker's policy and a chain of iptables are fixed")


def check_ufw(cluster, web, db):
    n1, n2, n3 = cluster.nodes
    words, traffic = [web.address, db.address], (web, db.address)
    n2.run("sh", "-ec", OWN_UFW)
    said = trace(n1, words, "dropped on n2", traffic)
    must_end(said, n2, "the policy of chain ip filter INPUT")
    assert said["next"].startswith("ufw "), f"no command of ufw: {said['next']}"
    n2.run("sh", "-ec", said["next"])
    said = trace(n1, words, "dropped on n2", traffic)
    must_end(said, n2, "the policy of chain ip filter FORWARD")
    follow_hint(said, n2, words, traffic)
    trace(n3, ["n3", words[1], "udp/53"], "arrives", (n3, words[1]))
    router = cluster.router
    router.ip(f"route replace {db.address} via {n2.address}")
    source = router.json("ip", "-j", "route", "get", n2.address)[0]["prefsrc"]
    for to, port in ((n2.address, 6785), (db.address, 53)):
        said = trace(n2, [source, to, f"udp/{port}"], "dropped on n2", (router, to, port))
        assert not said["next"].startswith("ufw"), f"a hint for a stranger: {said['next']}"
    step("ufw's defaults are fixed for all nodes, and another host stays outside")
    n2.run("ufw", "deny", "out", "6785/udp")
    words, traffic = words[::-1], (db, web.address)
    follow_hint(trace(n1, words, "dropped on n2", traffic), n2, words, traffic)
    step("ufw's outbound rule is fixed")


def test_trace_hints():
    if not shutil.which("ufw"):
        raise Skip("ufw is missing: deploy/install-packages ufw")
    with Cluster(3, flags=["--open-forward=off", "--relay=off"]) as cluster:
        n1, n2, _ = cluster.nodes
        web, db = n1.add_pod("web"), n2.add_pod("db")
        wait_open(Dial(web, db))
        words, traffic = [web.address, db.address], (web, db.address)
        check_words(n1, words, traffic)
        check_tables(cluster.nodes, web, db)
        check_iptables(n2, words, traffic)
        check_ufw(cluster, web, db)
