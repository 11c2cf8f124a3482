# SPDX-License-Identifier: Apache-2.0
"""Nodes that must find a machine again after it got a new address, or was restored elsewhere."""

import pathlib

from wefttest import doctors
from wefttest.layout import CONF, UNDERLAY


def accept_no_connections(node):
    node.nft("table inet home { chain input { type filter hook input priority filter; "
             "tcp dport 6785 drop; }; }")


def give_address(node, address):
    node.ip(f"""addr flush dev eth0\naddr add {address}/24 dev eth0
                route replace default via {UNDERLAY}.1 dev eth0""")


def point_name(node, address):
    """Makes the name "cloud" resolve to this address on a node that has doctors.OWN_ETC."""
    doctors.write(node, "/etc/hosts", f"{address} cloud\n")


def back_up(node):
    """The rig keeps the settings and the secret in /var/lib too. tar exits with 1 if the agent
    writes a file meanwhile."""
    assert node.run("tar", "-C/", "-cf", "/tmp/backup.tar", "var/lib", check=False).returncode < 2
    return pathlib.Path(node.root("/tmp/backup.tar")).read_bytes()


def restore(node, backup):
    pathlib.Path(node.root("/tmp/backup.tar")).write_bytes(backup)
    node.run("tar", "-C/", "-xf", "/tmp/backup.tar")
    node.agent.restart("--conf", CONF, ready=False)
    return node
