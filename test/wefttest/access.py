# SPDX-License-Identifier: Apache-2.0
"""What the tests of clients, routes and multicast share."""

import contextlib
import os
import pathlib
import re
import select
import socket

from wefttest import SOURCE, Deadline, NotYet, traffic, wait_until

LAN, LAN6 = "192.168.1.0/24", "fd00:1::/64"
GROUP, PORT = "239.1.2.3", 7400


def leftovers(node):
    """What the kernel has of these features."""
    text = node.run("sh", "-c", "nft list ruleset; ip -br link; ip rule; ip -6 rule; "
                    "ip route show table all")
    return re.findall(r"(?:chain|set) (?:route|nodes|front|publish|client|multicast)_\w+|"
                      r"netdev weft|wf-(?:client|mcast)|(?:lookup|table) 6785", text)


def wait_no_leftovers(nodes):
    for node in nodes:
        wait_until(lambda node=node: not (left := leftovers(node)) or NotYet(str(left)), 30,
                   f"{node.name} to clean up")


@contextlib.contextmanager
def foreign_bits(nodes):
    """Another program sets the mark bits of Tailscale and Istio on every packet, and expects to
    find them again when the packet leaves."""
    bits = "0x00ff0fff"
    for node in nodes:
        node.nft(f"""table inet foreign {{
            counter erased {{}}
            chain arriving {{ type filter hook prerouting priority -500; mark set mark | {bits}; }}
            chain sent {{ type filter hook output priority -500; mark set mark | {bits}; }}
            chain leaving {{ type filter hook postrouting priority 500
                             mark & {bits} != {bits} counter name erased; }}; }}""")
    try:
        yield
        for node in nodes:
            erased = node.run("nft", "list", "counter", "inet", "foreign", "erased")
            assert "packets 0 " in erased, f"Weft has erased foreign bits on {node.name}"
    finally:
        for node in nodes:
            node.nft("delete table inet foreign")


def reload_saved_firewall(node):
    """Types the manual's command for saving the host's rules, and loads the result."""
    page = pathlib.Path(SOURCE, "docs/install/requirements.md").read_text()
    saved = node.run("sh", "-c", re.search(r"(?m)^nft list ruleset \|.*", page)[0])
    assert "weft" not in re.findall(r"(?m)^table \w+ (\S+)", saved)
    node.nft(f"flush ruleset\n{saved}")


# ---- routes

def add_lan(cluster, name, nodes):
    """A LAN at another card of these nodes. Returns its one plain host, which has no router."""
    cluster.underlay.ip(f"link add {name} type bridge\nlink set {name} up")
    host = cluster.underlay.add_netns(f"{name}-nas")
    host.address, host.address6 = "192.168.1.5", "fd00:1::5"
    cluster.plug(host, name, host.name, "eth0", f"{host.address}/24")
    host.ip(f"addr add {host.address6}/64 dev eth0 nodad")
    for node in nodes:
        cluster.underlay.ip(f"link add {name}-{node.name} up master {name} type veth "
                            f"peer name eth2 netns {node.holder.pid}")
        node.ip(f"""link set eth2 up
                    addr add {lan_address(node)}/24 dev eth2
                    addr add fd00:1::{10 + node.number}/64 dev eth2 nodad""")
    return host


def lan_address(node):
    return f"192.168.1.{10 + node.number}"


def wait_source(pod, host, wanted, address=None):
    """Waits until the host sees the pod's datagrams come from `wanted`. Then a connection carries
    data both ways."""
    address = address or host.address
    with traffic.listen(host, ":" in address, "udp", 445) as server:
        def is_seen():
            traffic.send_datagrams(pod, address, [445])
            source = None
            while select.select([server], [], [], 0.05)[0]:
                source = server.recvfrom(16)[1][0]
            return source == wanted or NotYet(f"the source is {source}")
        wait_until(is_seen, 60, f"{pod.name} to reach {host.name} as {wanted}")
    with traffic.listen(host, ":" in address, "tcp", 445) as server:
        assert traffic.connect(pod, address, 445, server, 20000) == wanted


def agree(*nodes):
    """Waits until a manager's entry has reached each node, and agrees to it there."""
    for node in nodes:
        node.agent.wait_status(
            lambda status: any(one["node"] == status["name"] for one in status["waiting"]),
            f"an entry that waits for {node.name}")
        node.weftctl("agree", "--yes")


def offer(manager, nodes, *words):
    """Runs a manager's command, and agrees on those of the nodes that it names for that."""
    done = manager.weftctl(*words, check=False)
    assert done.returncode == 0, done.stderr
    names = re.findall(r"(?m)^(\S+) must agree first", done.stderr)
    for node in (node for node in nodes if node.name in names):
        # The advice may come from an old member record, so nothing need be waiting.
        version = manager.agent.status()["ledger_version"]
        node.agent.wait_status(lambda status, version=version: status["ledger_version"] >= version,
                               "the entry")
        node.weftctl("agree", "--yes")
    return done.stdout


def open_host(manager, node, pod):
    """Opens the node to pods that are on no network, and waits until it is open to this one."""
    offer(manager, [node], "route", "add", node.name, "--network=weft")
    traffic.wait_open(traffic.Dial(pod, node, "tcp/9", node.overlay_address()))


@contextlib.contextmanager
def opened(manager, node, pod):
    open_host(manager, node, pod)
    yield
    manager.weftctl("route", "remove", node.name)


# ---- multicast

def join(place, group=GROUP):
    sock = traffic.listen(place, False, "udp", PORT)
    sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(group) + bytes(4))
    return sock


def send(pod, data, group=GROUP):
    """With the default TTL of 1."""
    with traffic.udp_socket(pod, group) as sock:
        sock.sendto(data, (group, PORT))


def drain(listener):
    heard = []
    with contextlib.suppress(BlockingIOError):
        while True:
            heard.append(listener.recv(65536))
    return heard


def wait_heard(pod, *listeners, group=GROUP):
    word = b"?" + os.urandom(8)
    for listener in listeners:
        def is_heard(listener=listener):
            send(pod, word, group)
            return word in drain(listener)
        wait_until(is_heard, 60, f"a listener to hear {pod.name}", poll_s=0.02)


def assert_each_hears_once(pod, listeners, sizes=(1, 101, 1400, 1473, 9000, 65000), group=GROUP):
    """A second copy would be taken for the next datagram."""
    for size in (*sizes, 2):
        data = b"!" + os.urandom(size - 1)
        send(pod, data, group)
        for number, listener in enumerate(listeners):
            heard = b"?"
            while heard.startswith(b"?"):
                assert Deadline(30).wait_readable(listener.fileno()), (
                    f"listener {number} did not get {size} bytes from {pod.name}")
                heard, source = listener.recvfrom(65536)
            assert (len(heard), heard == data, source[0]) == (size, True, pod.address)


# ---- clients

def start_client(place, file):
    """Runs wg-quick without the file's DNS line, because /etc is the machine's."""
    fields = dict(re.findall(r"(\w+) = (.*)", file))
    place.address, place.address6 = [*re.findall(r"([^ ]+)/", fields["Address"]), None][:2]
    place.name_server = fields.get("DNS", "").partition(",")[0]
    place.run("sh", "-ec", "umask 77; cat >/run/weft.conf; ip link del weft || true; "
              "wg-quick up /run/weft.conf", stdin=re.sub(r"DNS = .*\n", "", file))
    return place
