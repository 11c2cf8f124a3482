# SPDX-License-Identifier: Apache-2.0
"""The addresses of a cluster's network, and the paths on each of its hosts."""

import ipaddress

RANGE = "10.32.0.0/12"
# A node's first four blocks are the first /24 of a random /22, so this address is in none of them.
UNOWNED = "10.40.3.9"
UNDERLAY = "192.168.56"      # .1 is the router, .11 n1, .12 n2 ...
UNDERLAY6 = "fd00:56:"       # the same with ipv6_lan: ::1, ::11, ::12 ...
NAT_ADDRESS = "10.0.2.15"    # of every node's eth1
NAT_ROUTER = "10.0.2.2"
BEYOND = "198.51.100"        # what lies behind the router
OUTSIDE = f"{BEYOND}.10"     # the outside host
TOOLS = "/usr/local/sbin"    # where a node finds our programs: first in everybody's PATH
SECRET = f"{TOOLS}/secret"   # made for each run
CONF, OWN_SECRET = "/var/lib/weftd.conf", "/var/lib/own-secret"  # of Node.install()
SOCKET = "/run/weft/weft.sock"


def door_of(address):
    """See include/weft/containers.h."""
    return str(ipaddress.ip_address("127.128.0.0") + int(ipaddress.ip_address(address)) % 2**20)
