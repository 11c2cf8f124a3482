# SPDX-License-Identifier: Apache-2.0
"""Cards and routes with an MTU, and large packets through them."""

from wefttest import NotYet, traffic, wait_until

PORT = 7300
HEADERS = {"udp": 28, "tcp": 52}  # with IPv4, and TCP's timestamps
HOLE_MTU = 1337
# For the underlay: larger packets to and from n2 vanish, and no ICMP says so.
HOLE = f"""table bridge hole {{
    chain forward {{
        type filter hook forward priority 0
        iifname n2 ip length > {HOLE_MTU} drop
        oifname n2 ip length > {HOLE_MTU} drop
    }}
}}
"""


def cut_into_frames(cluster):
    """A veth passes a whole batch of segments as one packet, whatever its MTU; a cable does not.
    gso_max_segs is not enough: many kernels do not count the segments of what eBPF has wrapped."""
    for node in cluster.nodes:
        node.run("ethtool", "-K", "eth0", "tso", "off", "tx-udp-segmentation", "off")


def set_card(cluster, node, mtu):
    """The switch takes jumbo frames on every port: only the cards set a limit."""
    cluster.underlay.ip("".join(f"link set {n.name} mtu 9000\n" for n in cluster.nodes))
    node.ip(f"link set eth0 mtu {mtu}")


def tunnel_mtu(node):
    return node.json("ip", "-j", "link", "show", "weft-vx")[0]["mtu"]


def route_mtu(node, pod):
    """Of the route in the table, not of what ICMP has taught the kernel; None: it has none."""
    route = node.json("ip", "-j", "route", "get", "fibmatch", pod.address)[0]
    return route.get("metrics", [{}])[0].get("mtu")


def wait_route(node, pod, mtu, seconds=30):
    wait_until(lambda: route_mtu(node, pod) == mtu or NotYet(f"it is {route_mtu(node, pod)}"),
               seconds, f"MTU {mtu} on the route from {node.name} to {pod.name}")


def wait_tunnel(node, mtu):
    wait_until(lambda: tunnel_mtu(node) == mtu or NotYet(f"it is {tunnel_mtu(node)}"), 30,
               f"MTU {mtu} on the tunnel of {node.name}")


def forget_paths(*places):
    """The kernel believes ICMP for ten minutes."""
    for place in places:
        place.sysctl("net/ipv4/route/flush", 1)


def assert_carries(source, target, mtu):
    """TCP with segments that fill this MTU, and datagrams around it, in both directions."""
    forget_paths(source, target)
    server = traffic.start_server(target, "large", PORT)
    try:
        ask = (target.address, PORT)
        segment = int(source.run(*traffic.python("large"), "tcp", *ask, 2 << 20))
        assert segment == mtu - HEADERS["tcp"], f"segments of {segment} bytes for MTU {mtu}"
        full = mtu - HEADERS["udp"]
        source.run(*traffic.python("large"), "udp", *ask, full, full + 1, 20000)
    finally:
        traffic.stop(server)
