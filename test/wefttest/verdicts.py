# SPDX-License-Identifier: Apache-2.0
"""Faults that only probes find (protocol.md 2.13), and what `weftctl status` says of them."""

import re

from wefttest import NotYet, wait_until

NOTICED_S = 90  # only ends a hang: the simulator checks how soon a fault or its fix is noticed
POLL_S = 0.5
TUNNEL = "udp dport 6785"
PROBE_PORT = 6787


def firewall(node, inbound="", outbound="", policy="accept"):
    """Replaces the node's own table of rules."""
    node.nft(f"""table inet firewall
        delete table inet firewall
        table inet firewall {{
            chain input {{
                type filter hook input priority 10; policy {policy}
                {inbound}
            }}
            chain output {{
                type filter hook output priority 10
                {outbound}
            }}
        }}
        """)


def admit_only_weft(node):
    """As ufw and firewalld leave a host on which the manual's ports were opened."""
    firewall(node, policy="drop", inbound=f"""ct state established accept
                                              iif lo accept
                                              tcp dport 6785 accept
                                              {TUNNEL} accept""")


def wait_first_fault(nodes, code, *values):
    """Until the verdict of each node is this fault, and names these values."""
    for node in nodes:
        node.agent.wait_status(
            lambda status: status["faults"] and status["code"] == code
            and all(str(value) in status["verdict"] for value in values),
            f"the fault {code} {values}", seconds=NOTICED_S)


def wait_no_fault(nodes):
    for node in nodes:
        node.agent.wait_status(lambda status: not status["faults"], "no fault", seconds=NOTICED_S)


def path_of(node, peer):
    answer = node.agent.status("peers")
    rows = [row for row in answer["peers"] if row["name"] == peer.name] if answer else []
    return rows[0] if rows else {"path": "no row"}


def wait_path(node, peer, word):
    def shown():
        row = path_of(node, peer)
        return row if row["path"] == word else NotYet(row["path"])
    return wait_until(shown, NOTICED_S, f"{node.name} shows its path to {peer.name} as {word}",
                      [node.agent.process], POLL_S)


def wait_whole(nodes):
    for node in nodes:
        for peer in nodes:
            if peer is not node:
                wait_path(node, peer, "reachable")


def assert_blamed_nobody(nodes):
    """The log has every fault, also one that no status was asked about."""
    for node in nodes:
        found = re.findall(r"path to \S+ (?:is unreachable|carries|loses).*", node.agent.log_text())
        assert not found, f"{node.name} has logged a false fault: {found[:3]}"
