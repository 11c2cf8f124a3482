# SPDX-License-Identifier: Apache-2.0
"""Checks of flows that eBPF shares with the kernel. They run here and on guest kernels."""

import contextlib
import fcntl
import os
import random
import re
import select
import socket
import struct
import threading
import time
import types

from wefttest import NotYet, ebpf, step, traffic, wait_until
from wefttest.agent import stopped
from wefttest.ebpf import SERVICE, SERVICE6, WAIT_S, wait_open
from wefttest.loader import programs
from wefttest.pod import CONFIG
from wefttest.policies import load_policies, policy, port, rule
from wefttest.traffic import Dial

PORTS = iter(range(2000, 9000))
TUNSETIFF, TUNSETOFFLOAD = 0x400454ca, 0x400454d0
TAP_WITH_VIRTIO_HEADER, CHECKSUMS_AND_TSO = 0x5002, 7


def dials(client, *servers):
    return [Dial(client, server, f"{protocol}/{next(PORTS)}", address) for server in servers
            for address in (server.address, server.address6) for protocol in ("tcp", "udp")]


def services(client, server):
    return [Dial(client, server, f"{protocol}/{next(PORTS)}", address)
            for address in (SERVICE, SERVICE6) for protocol in ("tcp", "udp")]


def counted(nodes, name):
    return [node.json("nft", "-j", "list", "counter", "inet", "proxy",
                      name)["nftables"][1]["counter"]["packets"] for node in nodes]


@contextlib.contextmanager
def never(nodes, name, what):
    before = counted(nodes, name)
    yield
    assert counted(nodes, name) == before, f"{name} packets {what}"


def connect(dial, source_port=0, dialled_port=None):
    """Returns both ends. The server has not sent any data yet."""
    server = traffic.listen(dial.to, dial.six, dial.protocol, dial.port)
    client = traffic.new_socket(dial.source, dial.six, traffic.KINDS[dial.protocol])
    client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    client.bind(("", source_port))
    for end in (client, server):
        end.settimeout(WAIT_S)
    client.connect((dial.address, dialled_port or dial.port))
    if dial.protocol == "udp":
        client.send(b"?")
        server.connect(server.recvfrom(64)[1])
    else:
        with server:
            server = server.accept()[0]
        server.settimeout(WAIT_S)
    return client, server


def echo(*flows, size=8):
    """The server speaks first, so conntrack would take it for the client."""
    for ends in flows:
        for receiver, sender in (ends, ends[::-1]):
            sender.sendall(bytes(size))
            assert len(receiver.recv(size)) == size, "bytes"


def close(*flows):
    for client, server in flows:
        client.close()
        assert server.type == socket.SOCK_DGRAM or server.recv(1) == b"", "data in place of a FIN"
        server.close()


def abort(*flows):
    for client, server in flows:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.close()
        with server:
            assert select.select([server], [], [], WAIT_S)[0], "the RST does not arrive"


def only_tcp(some):
    return [dial for dial in some if dial.protocol == "tcp"]


def carriable(client, near, far):
    """One flow of each kind that eBPF carries on both nodes."""
    return dials(client, near, far) + services(client, far)


def wait_bypassing(nodes, *flows):
    """Until eBPF carries both directions of each flow. An entry may expire at any time, so the
    kernels may see some packets, but fewer than one direction of one flow sends."""
    def bypassing():
        before = counted(nodes, "slow")
        for flow in flows:
            echo(*[flow] * rounds)
        seen = [now - was for now, was in zip(counted(nodes, "slow"), before)]
        return max(seen) < rounds or NotYet(f"the rules have seen {seen} packets")
    rounds = 4 * len(flows) + 8
    wait_until(bypassing, 2 * WAIT_S, "eBPF carrying the flows")


def entries(node):
    """TCP's state and the timeout of each entry of conntrack, by the port that was dialled."""
    found = re.findall(r"tcp +6 (\d+) (\w+) .*?dport=(\d+)",
                       node.run("cat", "/proc/net/nf_conntrack"))
    return {int(number): (state, int(timeout)) for timeout, state, number in found}


def flood(client, server, n_flows, n_packets):
    """Flows of UDP that nobody answers."""
    server.nft("table inet sink { chain c { type filter hook input priority 0; "
               "udp sport < 2 drop; }; }")
    with traffic.new_socket(client, False, socket.SOCK_RAW, socket.IPPROTO_UDP) as raw:
        for ports in range(n_flows):
            for _ in range(n_packets):
                raw.sendto(struct.pack("!IHH", ports, 8, 0), (server.address, 0))


def check_switching_on(nodes, loaders, client, near, far):
    """Conntrack follows the numbers of an older TCP connection, and must see all of it."""
    old = [connect(dial) for dial in carriable(client, near, far)]
    with never(nodes, "invalid", "after switching on"):
        for loader in loaders:
            loader.start()
        for loader in loaders:
            loader.wait_attached()
        wait_bypassing(nodes, *old[1::2])
        before = counted(nodes, "slow")[0]
        echo(*old[::2] * 10)
        assert counted(nodes, "slow")[0] - before >= 20 * len(old[::2])
        close(*old)
    step("flows of UDP that are older than the programs are carried, also translated ones")


def check_short_connections(nodes, client, near, far, what):
    """An audit may return a flow at any time, so the least of three counts."""
    def seen_by_kernel(dial):
        before = counted(nodes, "slow")
        flow = connect(dial)
        echo(*[flow] * 10)
        abort(flow)
        return max(now - was for now, was in zip(counted(nodes, "slow"), before))
    with never(nodes, "invalid", what):
        for tries in zip(*(only_tcp(carriable(client, near, far)) for _ in range(3))):
            assert any(seen_by_kernel(dial) == 4 for dial in tries), tries[0].name
        for dial in dials(client, near, far):  # A reset or an ICMP error answers.
            with dial.start() as sock:
                assert select.select([sock], [], [], WAIT_S)[0], f"{dial.name} is not refused"
    step(f"the kernel sees only the handshake and the end of connections {what}")


def check_closing(nodes, client, far):
    wanted = {}
    with never(nodes, "invalid", "of closing connections"):
        for end, state in ((close, ("TIME_WAIT", 120)), (abort, ("CLOSE", 10))):
            for rounds in (1, 200):
                for dial in only_tcp(dials(client, far) + services(client, far)):
                    flow = connect(dial)
                    echo(*[flow] * rounds, size=1000)
                    end(flow)
                    wanted[dial.port] = state
    for node in nodes:
        for number, (state, timeout) in entries(node).items():
            if number in wanted:
                assert state == wanted[number][0] and timeout <= wanted[number][1], (
                    f"port {number} is {state} for {timeout} s on {node.name}")
    step("closed connections leave the same entries as without eBPF")


def check_late_acknowledgement(nodes, client, far):
    """Between its FIN and its last ACK, the server acknowledges more data."""
    asker, server = flow = connect(dial := services(client, far)[0])
    echo(flow)
    server.shutdown(socket.SHUT_WR)
    assert asker.recv(1) == b""
    server.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
    asker.sendall(b"late")
    assert server.recv(8) == b"late"
    close(flow)
    wait_until(lambda: all("TIME_WAIT" in entries(node).get(dial.port, ()) for node in nodes), 10,
               "conntrack seeing the last ACK")


def check_dscp(client, far):
    """A rule about the DSCP also applies to a flow that has begun with another one."""
    client.node.nft("table ip qos { chain c { type filter hook forward priority 0; "
                    "ip dscp ef drop; }; }")
    with ebpf.Pair(client, far) as pair, ebpf.one_processor():
        def send_urgent():
            pair.client.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, 0xb8)
            pair.client.send(b"urgent")
            pair.client.setsockopt(socket.IPPROTO_IP, socket.IP_TOS, 0)
        pair.assert_stops(send_urgent, "a forbidden DSCP")
    client.node.nft("delete table ip qos")


def check_masquerade(nodes, client, far):
    """Both addresses and both ports change."""
    node, number = client.node, next(PORTS)
    node.nft(f"""table inet both {{
        chain a {{ type nat hook prerouting priority -110
                   tcp dport 1 dnat ip to {far.address}:{number}
                   tcp dport 1 dnat ip6 to [{far.address6}]:{number}; }}
        chain b {{ type nat hook postrouting priority 50; tcp dport {number} masquerade random; }}
    }}""")
    ebpf.set_offload(node, ebpf.ETHTOOL_STXCSUM, False)
    for address in (SERVICE, SERVICE6):
        flow = connect(Dial(client, far, f"tcp/{number}", address), dialled_port=1)
        assert flow[1].getpeername()[0] not in (client.address, client.address6)
        wait_bypassing(nodes, flow)
        close(flow)
    ebpf.set_offload(node, ebpf.ETHTOOL_STXCSUM, True)
    node.nft("delete table inet both")


def check_forwarding_pod(client, near, far):
    """Like k3s's load balancer, `far` sends large packets on into the tunnel. A veth cannot show
    what a card with tunnel offloads would make of them."""
    dial, data = Dial(client, near, f"tcp/{next(PORTS)}", far.address), os.urandom(30_000)
    far.sysctl("net/ipv4/conf/eth0/forwarding", 1)
    far.nft(f"""table ip balancer {{
        chain a {{ type nat hook prerouting priority 0; dnat to {near.address}; }}
        chain b {{ type nat hook postrouting priority 0; masquerade; }}
    }}""")
    ebpf.set_offload(far.node, ebpf.ETHTOOL_STXCSUM, False)
    flow = connect(dial)
    with flow[1].makefile("rb") as stream:
        for _ in range(30):
            flow[0].sendall(data)
            assert stream.read(len(data)) == data
    assert count_repeated(flow[0]) < 30, "segments get lost"
    close(flow)
    ebpf.set_offload(far.node, ebpf.ETHTOOL_STXCSUM, True)
    far.nft("delete table ip balancer")


@contextlib.contextmanager
def virtual_card(host, guest):
    """Joins two new devices named tap0 as QEMU would: large packets pass whole, with virtio's
    header."""
    def pass_on():
        while stop not in (ready := select.select([*taps, stop], [], [])[0]):
            for tap in ready:
                os.write(taps[tap == taps[0]], os.read(tap, 1 << 17))
    taps, stop = [], os.eventfd(0)
    host.run("modprobe", "tun", check=False)
    for place in (host, guest):
        with traffic.inside(place):
            taps.append(os.open("/dev/net/tun", os.O_RDWR))
        fcntl.ioctl(taps[-1], TUNSETIFF, struct.pack("16sH22x", b"tap0", TAP_WITH_VIRTIO_HEADER))
        fcntl.ioctl(taps[-1], TUNSETOFFLOAD, CHECKSUMS_AND_TSO)
        place.ip("link set tap0 up mtu 1450")
    thread = threading.Thread(target=pass_on)
    thread.start()
    try:
        yield
    finally:
        os.eventfd_write(stop, 1)
        thread.join()
        for fd in (*taps, stop):
            os.close(fd)


def check_virtual_machine(nodes, client, far):
    """As with KubeVirt, `far` gives its packets to a machine behind a tap. A namespace stands in
    for the machine."""
    def exchange():
        for sender, receiver in (flow, flow[::-1]) * 15:
            sender.sendall(data)
            with receiver.makefile("rb") as stream:
                assert stream.read(len(data)) == data
    machine, data = far.node.pod("machine"), os.urandom(30_000)
    far.nft("table ip machine { chain a { type nat hook prerouting priority 0; "
            "dnat to 10.0.2.2; }; }")
    with virtual_card(far, machine):
        for device in ("eth0", "tap0"):
            far.sysctl(f"net/ipv4/conf/{device}/forwarding", 1)
        far.ip("addr add 10.0.2.1/24 dev tap0")
        machine.ip("addr add 10.0.2.2/24 dev tap0\nroute add default via 10.0.2.1")
        flow = connect(Dial(client, machine, f"tcp/{next(PORTS)}", far.address))
        ebpf.wait_carried(nodes, exchange, "to a virtual machine")
        assert max(map(count_repeated, flow)) < 30, "segments get lost"
        close(flow)
    far.nft("delete table ip machine")
    machine.remove_netns()


def count_repeated(sock):
    """tcpi_total_retrans"""
    return struct.unpack("100xI", sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104))[0]


def is_stopped(sender, receiver):
    sender.send(b"?")
    return not (select.select([receiver], [], [], 0.3)[0] and receiver.recv(64))


def check_firewall(nodes, client, far):
    """The last rule is about the tunnel's own packets."""
    for hook, match, order in (("forward", f"ip daddr {far.address}", 1),
                               ("forward", f"ip saddr {far.address}", -1),
                               ("input", "udp dport 6785", 1)):
        flows = [connect(dial) for dial in dials(client, far)[:2]]
        wait_bypassing(nodes, *flows)
        far.node.nft(f"table inet fw {{ chain c {{ type filter hook {hook} priority 0; "
                     f"{match} drop; }}; }}")
        for flow in flows:
            wait_until(lambda ends=flow[::order]: is_stopped(*ends), 5, f"{match} drop")
        traffic.assert_verdicts([], dials(client, far)[:1], f"with {match} drop")
        far.node.nft("delete table inet fw")
        abort(flows[0])
        close(flows[1])
    step("the host's firewall stops new and running flows")


def check_forged_reset(nodes, client, far):
    """If conntrack lost the connection, it would take the server for the client."""
    dial = dials(client, far)[0]
    with traffic.new_socket(client, False, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        echo(flow := connect(dial))
        raw.sendto(struct.pack("!HH8xBB6x", flow[0].getsockname()[1], dial.port, 0x50, 4),
                   (far.address, 0))
    wait_bypassing(nodes, flow)
    load_policies(nodes, [policy("closed", {"app": "server"}, [])])
    flow[1].send(b"push")
    assert is_stopped(*flow), "a request passes the policy"
    load_policies(nodes, [])
    abort(flow)


def check_invalid_example(nodes, client, far):
    """A packet that conntrack rejects passes without NAT. Those that follow must not."""
    for node in nodes:
        node.nft("insert rule inet proxy forward ct state invalid accept")
    client.nft("table ip sink { chain c { type filter hook input priority 0; "
               f"ip saddr {far.address} drop; }}; }}")
    asker, server = flow = connect(services(client, far)[1])
    with ebpf.one_processor(), traffic.new_socket(far, False, socket.SOCK_RAW,
                                                  socket.IPPROTO_RAW) as raw:
        ports = server.getsockname()[1], asker.getsockname()[1]
        raw.sendto(traffic.udp_packet(far.address, client.address, ports) + b"padding!",
                   (client.address, 0))
        echo(flow)
    close(flow)
    client.nft("delete table ip sink")
    for node in nodes:
        node.nft("flush chain inet proxy forward\n" + ebpf.PROXY)


def check_held_packets(client, near, far):
    """A pod that does not answer ARP makes the kernel hold its packets, while their receipts go to
    another flow. The pod must not receive that flow when it lets them go."""
    node, thief = far.node, far.node.pod("thief").attach()
    wait_open(client, thief)
    with ebpf.Pair(client, far) as victim, ebpf.Pair(near, thief) as bait, ebpf.one_processor():
        thief.ip("link set eth0 arp off")
        with stopped(node.agent):  # It would put the neighbour back.
            node.ip(f"neigh del {thief.address} dev {thief.host_end}")
            for _ in range(50):
                bait.client.send(b"genuine")
            node.nft(f"table ip hold {{ chain c {{ type filter hook forward priority 0; "
                     f"ip daddr {far.address} drop; }}; }}")
            for _ in range(500):
                victim.client.send(b"genuine")
            node.nft("delete table ip hold")
            thief.ip("link set eth0 arp on")
            assert bait.server.recv(64) == b"genuine"
            victim.client.send(b"secret")
            assert b"secret" not in list(ebpf.drain(bait.server))
            assert victim.server.recv(64) == b"secret"
    thief.remove()


def check_marks(nodes, client, far):
    """A mark may select a route or a queue, and a helper reads each packet."""
    for index, (what, objects) in enumerate((
            ("meta mark set 7", ""),
            ('ct helper set "ftp"', 'ct helper ftp { type "ftp" protocol tcp; };'))):
        dial = dials(client, far)[0]
        if client.node.run("nft", "-f", "-", check=False, stdin=f"""table inet own {{ {objects}
                chain c {{ type filter hook prerouting priority 0
                           ip saddr {client.address} tcp dport {dial.port} {what}; }}; }}"""
                           ).returncode:
            assert index > 0, "only helpers are optional"
            continue
        flow, before = connect(dial), counted(nodes, "slow")[0]
        echo(*[flow] * 50)
        assert counted(nodes, "slow")[0] - before >= 50, f"eBPF bypasses {what}"
        close(flow)
        client.node.nft("delete table inet own")


def check_routing_by_marks(nodes, client, far):
    """A host with two uplinks copies conntrack's marks to the packets, and routes by them."""
    node, rules = client.node, [f"fwmark {1 << bit}/{1 << bit} unreachable" for bit in range(32)]
    node.nft("table inet uplinks { chain c { type filter hook prerouting priority mangle; "
             "meta mark set ct mark; }; }")
    node.ip("\n".join(f"rule add {rule}" for rule in rules))
    try:
        flow = connect(dials(client, far)[0])
        wait_bypassing(nodes, flow)
        close(flow)
    finally:
        node.ip("\n".join(f"rule del {rule}" for rule in rules))
        node.nft("delete table inet uplinks")


def check_priority(nodes, client, far):
    """The firewall sorts a flow into a class of the card's qdisc."""
    node, dial = client.node, dials(client, far)[0]
    node.run("tc", *"qdisc add dev eth0 root handle 1: htb".split())
    node.run("tc", *"class add dev eth0 parent 1: classid 1:10 htb rate 1gbit".split())
    node.nft("table inet shaping { chain c { type filter hook forward priority 0; "
             f'tcp dport {dial.port} meta priority set "1:10"; }}; }}')
    wait_bypassing(nodes, flow := connect(dial))
    echo(*[flow] * 200)
    close(flow)
    counts = node.run("tc", *"-s class show dev eth0".split())
    node.nft("delete table inet shaping")
    node.run("tc", *"qdisc del dev eth0 root".split())
    assert int(re.search(r"(\d+) pkt", counts)[1]) > 200, counts


def check_routing_rule(nodes, client, far):
    """The agent has seen the rule by the time that it answers."""
    wait_bypassing(nodes, flow := connect(dials(client, far)[0]))
    client.node.ip(f"rule add from {client.address} blackhole")
    client.node.agent.status()
    is_cut = is_stopped(*flow)
    client.node.ip(f"rule del from {client.address} blackhole")
    abort(flow)
    assert is_cut


def check_new_backend(client, near, far):
    """kube-proxy moves a flow of UDP by deleting its conntrack entry, which nobody announces."""
    node, dial = client.node, services(client, far)[1]
    node.nft("""table ip kube-proxy { map backends { type ipv4_addr : ipv4_addr; }
        chain c { type nat hook prerouting priority -110; dnat to ip daddr map @backends; }; }""")
    flow = connect(dial)
    wait_bypassing([node], flow)
    with traffic.listen(near, False, "udp", dial.port) as new:
        node.nft(f"add element ip kube-proxy backends {{ {SERVICE} : {near.address} }}")
        node.run("conntrack", "-D", "-p", "udp", "--dport", dial.port)
        assert_in_time(1, lambda: flow[0].send(b"?") and select.select([new], [], [], 0.05)[0] or
                       not list(ebpf.drain(flow[1])), "the new backend")
        traffic.wait_datagram(flow[0], (SERVICE, dial.port), new)
    node.nft("delete table ip kube-proxy")
    close(flow)


def assert_in_time(seconds, has_changed, what):
    """Only a try that began too late can fail, so a slow machine cannot."""
    limit = time.monotonic() + seconds
    while True:
        is_late = time.monotonic() > limit
        if has_changed():
            return
        assert not is_late, f"{what} takes more than {seconds} s"


def check_loss(cluster, client, far):
    """Connections change their path amid retransmissions and SACKs. No rule drops invalid packets
    here, so one that was not translated would reset its connection."""
    dice = random.Random(1)
    for node in cluster.nodes:
        node.nft("insert rule inet proxy forward accept")
    for pod in (client, far):
        pod.ip("link set eth0 gso_max_segs 1")
        pod.nft("table inet loss { chain c { type filter hook input priority 0; "
                "meta length > 200 numgen inc mod 17 == 0 drop; }; }")
    for _ in range(20):
        for dial in only_tcp(services(client, far)):
            flow = connect(dial)
            for _ in range(8):
                sender, receiver = dice.sample(flow, 2)
                sender.sendall(data := os.urandom(dice.randrange(5000, 25000)))
                with receiver.makefile("rb") as stream:
                    assert stream.read(len(data)) == data
            close(flow)
    for pod in (client, far):
        pod.ip("link set eth0 gso_max_segs 65535")
        pod.nft("delete table inet loss")
    for node in cluster.nodes:
        node.nft("flush chain inet proxy forward\n" + ebpf.PROXY)


def check_services(nodes, client, near, far):
    for server in (near, far):
        ebpf.serve(client.node, server)
        with never(nodes, "invalid", "of Services"):
            flows = [connect(dial) for dial in services(client, server)]
            echo(*flows)
            close(*flows)
    step("Services answer")


def check_fragments(far):
    for address in (SERVICE, SERVICE6):
        pod = far.node.pod(f"large{len(address)}").attach()
        ebpf.serve(far.node, far)
        wait_open(pod, far)
        flows = [connect(dial) for dial in dials(pod, far)[1::2]]
        with traffic.listen(far, ":" in address, "udp", 53) as there, \
                traffic.new_socket(pod, ":" in address, socket.SOCK_DGRAM) as here:
            for end in (here, there):
                end.settimeout(WAIT_S)
            here.connect((address, 53))
            here.send(bytes(4000))
            there.sendto(b"!", there.recvfrom(8)[1])
            assert here.recv(8) == b"!", "the answer to fragments"
        for size in (4000, 8):
            echo(*flows, size=size)
        close(*flows)
        pod.remove()
    step("fragments pass, and a Service answers them")


def check_young_pods(node):
    """Their flow is translated before either has its filters."""
    pods = [node.pod(name).attach() for name in ("young1", "young2")]
    ebpf.serve(node, pods[1])
    flows = [connect(dial) for dial in services(*pods)]
    wait_bypassing([node], *flows)
    echo(*flows)
    close(*flows)
    for pod in pods:
        pod.remove()
    step("connections from a pod's first second are carried")


def check_same_ports(client, far):
    """Linux gives two connections one port if their destinations differ."""
    for addresses in ((far.address, SERVICE), (SERVICE, far.address)):
        number = next(PORTS)
        flows = [connect(Dial(client, far, f"tcp/{number}", to), number) for to in addresses]
        assert [count_repeated(end) for end, _ in flows] == [0, 0], "a SYN was repeated"
        wait_bypassing([client.node, far.node], *flows)
        close(*flows)
    number = next(PORTS)
    for address in (far.address, SERVICE):
        echo(flow := connect(Dial(client, far, f"udp/{number}", address), number))
        close(flow)
    step("a Service's connection and one straight to its pod may have the same ports")


def check_host_port(client, near, far):
    pod = client.node.pod("mapped").attach({**CONFIG, "runtimeConfig": {"portMappings": [
        {"hostPort": 80, "containerPort": 80, "protocol": name} for name in traffic.KINDS]}})
    wait_open(client, pod)
    traffic.assert_verdicts([Dial(source, pod, f"{name}/80", pod.node.address)
                             for name in traffic.KINDS for source in (near, far, pod)], [])
    pod.remove()
    step("host ports answer")


def check_policy(nodes, client, near, far):
    allowed, refused = dials(client, near, far), dials(client, near, far)
    staying, cut = ([connect(dial) for dial in some] for some in (allowed, refused))
    wait_bypassing(nodes, *staying, *cut)
    ports = [port(dial.port, dial.protocol.upper()) for dial in allowed]
    load_policies(nodes, [policy("servers", {"app": "server"}, [rule([], ports)], []),
                          policy("answers", {"app": "server"}, None, [rule([], [
                              port(32768, name, endPort=65535) for name in ("TCP", "UDP")])])])
    echo(*staying)
    for ends in cut:
        for end in ends[::-1]:
            end.send(b"after")
    assert select.select([server for _, server in cut], [], [], 0.3)[0] == [], "refused flows"
    traffic.assert_verdicts([], dials(client, near, far), "with a policy")
    ebpf.wait_carried(nodes, lambda: echo(*staying), "with a policy")
    load_policies(nodes, [])
    close(*staying)
    for ends in cut:
        if ends[1].type == socket.SOCK_STREAM:
            assert [end.recv(8) for end in ends] == [b"after"] * 2, "data without the policy"
        for end in ends:
            end.close()
    wait_open(client, near, far)
    step("a new policy ends the refused flows, and no others")


def check_handovers(nodes, loaders, client, near, far):
    """All connections are ahead of conntrack when it happens."""
    node = client.node

    def kill_loader():
        loaders[0].kill()
        ebpf.wait_detached(node)
        loaders[0].start()

    def kill_both():
        node.agent.kill()
        loaders[0].kill()
        close(*map(connect, dials(client, near, far)))
        node.agent.restart()
        loaders[0].start()

    def delete_filters_without_agent():
        node.agent.kill()
        for device in ("eth0", "weft-vx", client.host_end, near.host_end):
            node.run("tc", "filter", "del", "dev", device, "ingress")
            node.run("tc", "filter", "del", "dev", device, "egress")
        echo(*young, *old)
        node.agent.restart()

    def switch_off():
        node.agent.kill()
        status = node.agent.restart(*node.agent.options_with("--fast-path=off"))
        assert status["kernel"]["fast_path"] == "off"
        assert programs(node, "eth0") == [], "filters of the killed agent"
        node.agent.restart(*node.agent.options_with("--fast-path=auto"))

    def upgrade():
        node.agent.stop()
        loaders[0].stop()
        loaders[0].start()
        node.agent.restart()
    for change in (kill_loader, kill_both, delete_filters_without_agent, switch_off, upgrade):
        with never(nodes, "invalid", f"at {change.__name__}"):
            old = [connect(dial) for dial in carriable(client, near, far)]
            wait_bypassing(nodes, *old)
            with traffic.Flows(20) as flows:
                busy = [flows.open(dial) for dial in dials(client, near, far)]
                young = [connect(dial) for dial in carriable(client, near, far)]
                echo(*young)
                change()
                loaders[0].wait_attached()
                wait_open(client, near, far)
                flows.assert_none_lost(busy)
            close(*young)
            wait_bypassing(nodes, *old)
            close(*old)
        step(f"no flow notices {change.__name__}")


def check_dead_agent(nodes, client, far):
    """Nobody tells the programs about the new rule."""
    node = far.node
    flows = [connect(dial) for dial in dials(client, far)]
    node.agent.kill()
    wait_bypassing(nodes, *flows)
    node.nft("table inet fw { chain c { type filter hook forward priority 0; "
             f"oifname {far.host_end} counter drop; }}; }}")

    def are_stopped():
        for asker, _ in flows:
            asker.send(b"?")
        return not [data for _, server in flows for data in ebpf.drain(server)]
    assert_in_time(10, are_stopped, "a new rule without the agent")
    node.nft("delete table inet fw")
    abort(*flows[::2])
    close(*flows[1::2])
    node.agent.restart()
    wait_open(client, far)


def check_long_life(nodes, client, far):
    """Conntrack keeps a quiet connection for days, although it has missed its last ACK. It also
    keeps a busy one, for which five days are cut to 15 s. An idle connection measures those."""
    node, timeout = client.node, "net/netfilter/nf_conntrack_tcp_timeout_established"
    wanted = only_tcp(services(client, far))
    quiet = [connect(dial) for dial in wanted]
    for asker, server in quiet:
        asker.sendall(bytes(1000))  # It is too large for the entry, so conntrack sees it.
        server.recv(1000)
    echo(*quiet)
    for end in sum(quiet, ()):  # A delayed ACK could get the new timeout.
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
    node.sysctl(timeout, 15)
    flows = [connect(dial) for dial in only_tcp(services(client, far))]
    idle = connect(clock := dials(client, far)[0])
    with never(nodes, "invalid", "of old connections"):
        wait_until(lambda: echo(*flows) or clock.port not in entries(node), 3 * WAIT_S,
                   "the end of an idle entry", poll_s=0.2)
    assert all(entries(node)[dial.port][1] > 86400 for dial in wanted), "an idle entry ends early"
    node.sysctl(timeout, 5 * 86400)
    echo(*flows, *quiet, idle)
    close(*flows, *quiet, idle)


def check_unseen_answers(nodes, client, far):
    """Another program's filter ends the search before ours."""
    hide = "dev weft-vx ingress prio 1 protocol ip".split()
    client.node.run("tc", "filter", "add", *hide, *"u32 match u32 0 0 flowid :1".split())
    echo(first := connect(dials(client, far)[0]))
    with never(nodes, "invalid", "of the second connection"):
        close(connect(dials(client, far)[0]), first)
    client.node.run("tc", "filter", "del", *hide)
    wait_open(client, far)
    step("connections work when the programs do not see the answers")


def check_router(cluster, client, near, far):
    for node, peer in (cluster.nodes, cluster.nodes[::-1]):
        node.ip(f"""route add {peer.address} via {node.address.rpartition(".")[0]}.1
                    neigh replace {peer.address} dev eth0 lladdr 02:00:00:00:00:99""")
    wait_open(client, far)
    check_short_connections(cluster.nodes, client, near, far, "through a router")
    for node, peer in (cluster.nodes, cluster.nodes[::-1]):
        node.ip(f"neigh del {peer.address} dev eth0\nroute del {peer.address}")


def prepare(cluster):
    """Three pods and a Service on two nodes, on which the test starts weft-fast."""
    n1, n2 = nodes = cluster.nodes
    client, near, far = pods = (n1.add_pod("client"), n1.add_pod("near", app="server"),
                                n2.add_pod("far", app="server"))
    for device in ("all", "eth0"):
        cluster.router.sysctl(f"net/ipv4/conf/{device}/send_redirects", 0)
    cluster.wait_connected()
    for node in nodes:
        node.nft(ebpf.PROXY)
    ebpf.serve(n1, far)
    return types.SimpleNamespace(cluster=cluster, nodes=nodes, pods=pods, client=client, far=far,
                                 loaders=[node.agent.fast for node in nodes])


# In this order, each on the result of prepare().
STEPS = {
    "switching_on": lambda s: check_switching_on(s.nodes, s.loaders, *s.pods),
    "short": lambda s: check_short_connections(s.nodes, *s.pods, "in the tunnel"),
    "closing": lambda s: check_closing(s.nodes, s.client, s.far),
    "late_acknowledgement": lambda s: check_late_acknowledgement(s.nodes, s.client, s.far),
    "dscp": lambda s: check_dscp(s.client, s.far),
    "masquerade": lambda s: check_masquerade(s.nodes, s.client, s.far),
    "forwarding_pod": lambda s: check_forwarding_pod(*s.pods),
    "virtual_machine": lambda s: check_virtual_machine(s.nodes, s.client, s.far),
    "firewall": lambda s: check_firewall(s.nodes, s.client, s.far),
    "forged_reset": lambda s: check_forged_reset(s.nodes, s.client, s.far),
    "invalid_example": lambda s: check_invalid_example(s.nodes, s.client, s.far),
    "held_packets": lambda s: check_held_packets(*s.pods),
    "marks": lambda s: check_marks(s.nodes, s.client, s.far),
    "routing_by_marks": lambda s: check_routing_by_marks(s.nodes, s.client, s.far),
    "priority": lambda s: check_priority(s.nodes, s.client, s.far),
    "routing_rule": lambda s: check_routing_rule(s.nodes, s.client, s.far),
    "new_backend": lambda s: check_new_backend(*s.pods),
    "loss": lambda s: check_loss(s.cluster, s.client, s.far),
    "services": lambda s: check_services(s.nodes, *s.pods),
    "same_ports": lambda s: check_same_ports(s.client, s.far),
    "fragments": lambda s: check_fragments(s.far),
    "young_pods": lambda s: check_young_pods(s.far.node),
    "host_port": lambda s: check_host_port(*s.pods),
    "policy": lambda s: check_policy(s.nodes, *s.pods),
    "handovers": lambda s: check_handovers(s.nodes, s.loaders, *s.pods),
    "unseen_answers": lambda s: check_unseen_answers(s.nodes, s.client, s.far),
    "router": lambda s: check_router(s.cluster, *s.pods),
    "packets": lambda s: ebpf.check_packets(s.cluster, *s.pods),
    "dead_agent": lambda s: check_dead_agent(s.nodes, s.client, s.far),
    "long_life": lambda s: check_long_life(s.nodes, s.client, s.far),
}
