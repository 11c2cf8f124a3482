#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=ebpf-flows time=600 needs=root tier=long
"""The eBPF programs share flows with the kernel, behind rules like kube-proxy's. No answer to a
translated flow bypasses the kernel, and a flow survives each way from the programs to conntrack."""

import contextlib
import select
import socket
import struct

import rigroot  # noqa: F401 - test/rig's modules
import check
import ebpf
import talk
from check import must, must_equal, step
from dual import DualCluster
from ebpf import SERVICE, SERVICE6, WAIT_S, Loader, Pair, wait_open
from route.test_ipv6_only import key_of
from node import CONFIG
from policy_objects import policy, port, rule
from route.test_direct import wait_device
from space import NotYet, wait_until
from talk import Door

PORTS = iter(range(2000, 9000))


def doors(client, *servers):
    return [Door(client, server, f"{protocol}/{next(PORTS)}", address) for server in servers
            for address in (server.address, server.address6) for protocol in ("tcp", "udp")]


def services(client, server):
    return [Door(client, server, f"{protocol}/{next(PORTS)}", address)
            for address in (SERVICE, SERVICE6) for protocol in ("tcp", "udp")]


def counted(nodes, name):
    return [node.json("nft", "-j", "list", "counter", "inet", "proxy",
                      name)["nftables"][1]["counter"]["packets"] for node in nodes]


@contextlib.contextmanager
def never(nodes, name, what):
    before = counted(nodes, name)
    yield
    must_equal(counted(nodes, name), before, f"{name} packets {what}")


def connect(door, source_port=0):
    """Returns both ends. The server has not sent any data yet."""
    server = talk.listen(door.to, door.six, door.protocol, door.port)
    client = talk.new_socket(door.source, door.six, talk.KINDS[door.protocol])
    client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    client.bind(("", source_port))
    for end in (client, server):
        end.settimeout(WAIT_S)
    client.connect((door.address, door.port))
    if door.protocol == "udp":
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
            must_equal(len(receiver.recv(size)), size, "bytes")


def close(*flows):
    for client, server in flows:
        client.close()
        must(server.type == socket.SOCK_DGRAM or server.recv(1) == b"", "data in place of a FIN")
        server.close()


def check_switching_on(nodes, loaders, client, near, far):
    old = [connect(door) for door in doors(client, near, far) + services(client, far)]
    with never(nodes, "invalid", "after switching on"):
        for loader in loaders:
            loader.start()
        wait_open(client, near, far)
        echo(*old)
        close(*old)
    step("flows that are older than the programs go on, also translated ones")


def check_first_packet(nodes, client, near, far, what):
    with never(nodes, "slow", what), never(nodes, "invalid", what):
        flows = [connect(door) for door in doors(client, near, far)]
        echo(*flows)
        close(*flows)
        for door in doors(client, near, far):  # A reset or an ICMP error answers.
            with door.knock() as sock:
                must(select.select([sock], [], [], WAIT_S)[0], f"{door.name} is not refused")
    step(f"the kernel sees no packet {what}")


def check_services(nodes, client, near, far):
    for server in (near, far):
        ebpf.serve(client.node, server)
        with never(nodes, "invalid", "of Services"):
            flows = [connect(door) for door in services(client, server)]
            echo(*flows)
            close(*flows)
    step("Services answer")


def check_fragments(far):
    """In a pod of its own, because the pair's new UDP flows then take the kernel's path."""
    for address in (SERVICE, SERVICE6):
        pod = far.node.pod(f"large{len(address)}").attach()
        ebpf.serve(far.node, far)
        wait_open(pod, far)
        flows = [connect(door) for door in doors(pod, far)[1::2]]
        with talk.listen(far, ":" in address, "udp", 53) as there, \
                talk.new_socket(pod, ":" in address, socket.SOCK_DGRAM) as here:
            for end in (here, there):
                end.settimeout(WAIT_S)
            here.connect((address, 53))
            here.send(bytes(4000))
            there.sendto(b"!", there.recvfrom(8)[1])
            must_equal(here.recv(8), b"!", "the answer to fragments")
        for size in (4000, 8):
            echo(*flows, size=size)
        close(*flows)
        pod.remove()
    step("fragments pass, and a Service answers them")


def check_young_pods(node):
    """Their flow is translated before either has its filters."""
    pods = [node.pod(name).attach() for name in ("young1", "young2")]
    ebpf.serve(node, pods[1])
    flows = [connect(door) for door in services(*pods)]
    wait_open(*pods)
    echo(*flows)
    close(*flows)
    for pod in pods:
        pod.remove()
    step("a Service's answer finds a pod that has asked at its start")


def check_same_ports(client, far):
    """Linux gives two connections one port if their destinations differ."""
    for addresses in ((far.address, SERVICE), (SERVICE, far.address)):
        number = next(PORTS)
        flows = [connect(Door(client, far, f"tcp/{number}", to), number) for to in addresses]
        echo(*flows)
        close(*flows)
    number = next(PORTS)
    for address in (far.address, SERVICE):
        echo(flow := connect(Door(client, far, f"udp/{number}", address), number))
        close(flow)
    step("a Service's connection and a direct one may have the same ports")


def check_host_port(client, near, far):
    pod = client.node.pod("mapped").attach({**CONFIG, "runtimeConfig": {"portMappings": [
        {"hostPort": 80, "containerPort": 80, "protocol": name} for name in talk.KINDS]}})
    wait_open(client, pod)
    talk.must_judge([Door(source, pod, f"{name}/80", pod.node.address) for name in talk.KINDS
                     for source in (near, far, pod)], [], "at a hostPort")
    pod.remove()
    step("hostPorts answer")


def check_policy(nodes, client, near, far):
    allowed, refused = doors(client, near, far), doors(client, near, far)
    with never(nodes, "slow", "before the policy"):
        kept, cut = ([connect(door) for door in some] for some in (allowed, refused))
    ports = [port(door.port, door.protocol.upper()) for door in allowed]
    talk.load(nodes, [policy("servers", {"app": "server"}, [rule([], ports)], []),
                      policy("answers", {"app": "server"}, None, [rule([], [
                          port(32768, name, endPort=65535) for name in ("TCP", "UDP")])])])
    echo(*kept)
    for ends in cut:
        for end in ends[::-1]:
            end.send(b"after")
    must_equal(select.select([server for _, server in cut], [], [], 0.3)[0], [], "refused flows")
    talk.must_judge([], doors(client, near, far), "with a policy")
    talk.load(nodes, [])
    close(*kept)
    for ends in cut:
        if ends[1].type == socket.SOCK_STREAM:
            must_equal([end.recv(8) for end in ends], [b"after"] * 2, "data without the policy")
        for end in ends:
            end.close()
    wait_open(client, near, far)
    step("a new policy ends the refused flows, and no others")


def restart(node, *flags):
    if node.agent.alive:
        node.agent.stop()
    node.agent.start(*node.agent.options, *flags)
    node.agent.wait_ready()


def check_handovers(nodes, loaders, client, near, far):
    """Conntrack would call a FIN invalid if it were the first packet that it sees."""
    node = client.node

    def kill_loader():
        loaders[0].kill()
        ebpf.wait_detached(node)
        loaders[0].start()

    def kill_agent():
        node.agent.kill()
        with never(nodes, "slow", "without an agent"):
            close(*map(connect, doors(client, near, far)))
        restart(node)

    def switch_off():
        node.agent.kill()
        restart(node, "--fast-path=auto")
        must_equal(ebpf.programs(node, "eth0"), [], "filters of the killed agent")
        restart(node, "--fast-path=ebpf")

    def upgrade():
        node.agent.stop()
        loaders[0].stop()
        loaders[0].start()
        restart(node)
    for change in (kill_loader, kill_agent, switch_off, upgrade):
        with talk.Flows(20) as flows, never(nodes, "invalid", f"at {change.__name__}"):
            with never(nodes, "slow", "before the change"):
                idle = [connect(door) for door in doors(client, near, far)]
                busy = [flows.open(door) for door in doors(client, near, far)]
            translated = [connect(door) for door in services(client, far)]
            change()
            wait_open(client, near, far)
            echo(*translated)
            close(*idle, *translated)
            flows.must_have_lost_none(busy)
        step(f"no flow notices {change.__name__}")


def check_unseen_answers(nodes, client, far):
    """As when they arrive on another card."""
    hide = "dev eth0 ingress prio 1 protocol ip".split()
    client.node.run("tc", "filter", "add", *hide, *"u32 match u32 0 0 flowid :1".split())
    echo(first := connect(doors(client, far)[0]))
    with never(nodes, "invalid", "of the second connection"):
        close(connect(doors(client, far)[0]), first)
    client.node.run("tc", "filter", "del", *hide)
    wait_open(client, far)
    step("connections work when the programs do not see the answers")


def check_router(cluster, client, near, far):
    for node, peer in (cluster.nodes, cluster.nodes[::-1]):
        node.ip(f"""route add {peer.address} via {node.address.rpartition(".")[0]}.1
                    neigh replace {peer.address} dev eth0 lladdr 02:00:00:00:00:99""")
    wait_open(client, far)
    check_first_packet(cluster.nodes, client, near, far, "through a router")
    for node, peer in (cluster.nodes, cluster.nodes[::-1]):
        node.ip(f"neigh del {peer.address} dev eth0\nroute del {peer.address}")


def check_direct(nodes, client, near, far):
    for node in nodes:
        restart(node, "--direct=auto")
    for ends in ((client, far), (far, client)):
        wait_device(*ends, "eth0", 60)
    wait_open(client, near, far)
    with Pair(client, far) as pair, ebpf.tap(far.node) as wire:
        pair.echo(1, b"direct")
        must_equal([len(packet) for packet in ebpf.drain(wire) if packet.endswith(b"direct")],
                   [34, 34], "the lengths of packets on the link")
    check_first_packet(nodes, client, near, far, "on direct routes")
    check_services(nodes, client, near, far)


def check_direct_stranger(cluster, client, far):
    mac = bytes.fromhex(far.node.json("ip", "-j", "link", "show", "eth0")[0]["address"]
                        .replace(":", ""))
    with Pair(client, far) as pair, ebpf.tap(cluster.router) as stranger:
        pair.must_not_pass(lambda: stranger.sendto(pair.packet(b"forged"),
                                                   ("eth0", 0x800, 0, 0, mac)),
                           "a stranger on the link")


def check_full(nodes, client, near, far):
    old = [connect(door) for door in doors(client, far) + services(client, far)]
    with talk.new_socket(client, False, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        for ports in range(250_000):  # Nobody answers these SYNs, since they lack a checksum.
            raw.sendto(struct.pack("!I8xBB6x", ports, 0x50, 2), (near.address, 0))
    full = ebpf.metric(client.node, "weft_ebpf_fallbacks_total")[0]
    must(full > 100_000, f"only {full} packets have found the table full")
    with never(nodes, "invalid", "with a full table"):
        new = [connect(door) for door in doors(client, near, far) + services(client, far)]
        echo(*old, *new)
        close(*old, *new)

    def has_room():
        before = counted(nodes, "slow")
        close(*(connect(doors(client, near)[0]) for _ in range(20)))
        return counted(nodes, "slow") == before or NotYet("the table is full")
    with talk.stopped(client.node.agent):
        wait_until(has_room, 60, "flows ageing without the agent", poll_s=1)
    step("a full table loses no flow, and empties without the agent")


def check_reused_address(nodes):
    """Only a node with an isolated pod learns of a remote pod's end."""
    def purged():
        return not any(f"dst={address} " in line and line.split()[2] == "udp"
                       for line in nodes[0].run("cat", "/proc/net/nf_conntrack").splitlines())
    for node in nodes:
        Loader(node).start()
    client = talk.attach(nodes[0], "client")
    isolated, old = talk.attach(nodes[0], "isolated", app="isolated"), talk.attach(nodes[1], "old")
    address = old.address
    talk.load(nodes, [policy("some", {"app": "isolated"}, [])])
    wait_open(client, old)
    with Pair(client, old) as pair, Pair(isolated, old) as in_conntrack:
        pair.warm()
        in_conntrack.echo()
        old.detach()
        wait_until(purged, WAIT_S, "the purge")
        talk.load(nodes, [policy("all", {}, [])])
        talk.must_judge([], [Door(isolated, client)], "with a policy for all pods")
        must(purged(), "conntrack has got a flow to an address that is free again")
    step("a flow to a pod that has ended is not handed over")


def check_hidden_key(cluster):
    pods = [node.pod("six").attach() for node in cluster.nodes]
    for node in cluster.nodes:
        Loader(node).start()
    ebpf.wait_carried(cluster.nodes, lambda: ebpf.transfer(*pods, bytes(1 << 20), True), "of IPv6")
    for pod in pods:
        mac = pod.node.json("ip", "-j", "link", "show", pod.host_end)[0]["address"]
        pod.ip(f"addr add {key_of(pod)} dev eth0\n"
               f"route add default via 169.254.1.1 dev eth0 onlink\n"
               f"neigh replace 169.254.1.1 dev eth0 lladdr {mac}")
    talk.must_judge([], [Door(*pods, "udp/99", key_of(pods[1]))], "IPv4 with IPv6 alone")


def check_all(cluster):
    n1, n2 = nodes = cluster.nodes
    client, near, far = pods = (talk.attach(n1, "client"), talk.attach(n1, "near", app="server"),
                                talk.attach(n2, "far", app="server"))
    for device in ("all", "eth0"):
        cluster.router.sysctl(f"net/ipv4/conf/{device}/send_redirects", 0)
    cluster.wait_connected()
    for node in nodes:
        node.nft(ebpf.PROXY)
    ebpf.serve(n1, far)
    loaders = [Loader(node) for node in nodes]
    check_switching_on(nodes, loaders, *pods)
    check_first_packet(nodes, *pods, "of new flows")
    check_services(nodes, *pods)
    check_same_ports(client, far)
    check_fragments(far)
    check_young_pods(n2)
    check_host_port(*pods)
    check_policy(nodes, *pods)
    check_handovers(nodes, loaders, *pods)
    check_unseen_answers(nodes, client, far)
    check_router(cluster, *pods)
    ebpf.check_packets(cluster, client, near, far)
    return pods


def test():
    ebpf.must_be_built()
    with DualCluster(2, ebpf.FLAGS) as cluster:
        pods = check_all(cluster)
        check_direct(cluster.nodes, *pods)
        check_direct_stranger(cluster, pods[0], pods[2])
        check_full(cluster.nodes, *pods)
    with DualCluster(2, ebpf.FLAGS) as cluster:
        check_reused_address(cluster.nodes)
    with DualCluster(2, ("--families", "v6", "--fast-path=ebpf")) as cluster:
        check_hidden_key(cluster)


if __name__ == "__main__":
    check.main(test)
