# SPDX-License-Identifier: Apache-2.0
"""Nodes that must find a machine again after its address has changed. They behave as homes do, but
need no WireGuard."""

from wefttest import doctors
from wefttest.layout import UNDERLAY


def accept_no_connections(node):
    node.nft("table inet home { chain input { type filter hook input priority filter; "
             "tcp dport 6785 drop; }; }")


def give_address(node, address):
    node.ip(f"""addr flush dev eth0\naddr add {address}/24 dev eth0
                route replace default via {UNDERLAY}.1 dev eth0""")


def point_name(node, address):
    """Makes the name "cloud" resolve to this address on a node that has doctors.OWN_ETC."""
    doctors.write(node, "/etc/hosts", f"{address} cloud\n")
