# SPDX-License-Identifier: Apache-2.0
"""Checks of flows that eBPF shares with the kernel. They run here and on guest kernels."""

import contextlib
import select
import socket
import types

from wefttest import ebpf, step, traffic
from wefttest.ebpf import SERVICE, SERVICE6, WAIT_S, Loader, wait_open
from wefttest.pod import CONFIG
from wefttest.policies import load_policies, policy, port, rule
from wefttest.traffic import Dial

PORTS = iter(range(2000, 9000))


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


def connect(dial, source_port=0):
    """Returns both ends. The server has not sent any data yet."""
    server = traffic.listen(dial.to, dial.six, dial.protocol, dial.port)
    client = traffic.new_socket(dial.source, dial.six, traffic.KINDS[dial.protocol])
    client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    client.bind(("", source_port))
    for end in (client, server):
        end.settimeout(WAIT_S)
    client.connect((dial.address, dial.port))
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


def check_switching_on(nodes, loaders, client, near, far):
    old = [connect(dial) for dial in dials(client, near, far) + services(client, far)]
    with never(nodes, "invalid", "after switching on"):
        for loader in loaders:
            loader.start()
        wait_open(client, near, far)
        echo(*old)
        close(*old)
    step("flows that are older than the programs go on, also translated ones")


def check_first_packet(nodes, client, near, far, what):
    with never(nodes, "slow", what), never(nodes, "invalid", what):
        flows = [connect(dial) for dial in dials(client, near, far)]
        echo(*flows)
        close(*flows)
        for dial in dials(client, near, far):  # A reset or an ICMP error answers.
            with dial.start() as sock:
                assert select.select([sock], [], [], WAIT_S)[0], f"{dial.name} is not refused"
    step(f"the kernel sees no packet {what}")


def check_services(nodes, client, near, far):
    for server in (near, far):
        ebpf.serve(client.node, server)
        with never(nodes, "invalid", "of Services"):
            flows = [connect(dial) for dial in services(client, server)]
            echo(*flows)
            close(*flows)
    step("Services answer")


def check_fragments(far):
    """In a pod of its own, because the pair's new UDP flows then take the kernel's path."""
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
        flows = [connect(Dial(client, far, f"tcp/{number}", to), number) for to in addresses]
        echo(*flows)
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
    step("hostPorts answer")


def check_policy(nodes, client, near, far):
    allowed, refused = dials(client, near, far), dials(client, near, far)
    with never(nodes, "slow", "before the policy"):
        staying, cut = ([connect(dial) for dial in some] for some in (allowed, refused))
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
    """Conntrack would call a FIN invalid if it were the first packet that it sees."""
    node = client.node

    def kill_loader():
        loaders[0].kill()
        ebpf.wait_detached(node)
        loaders[0].start()

    def kill_agent():
        node.agent.kill()
        with never(nodes, "slow", "without an agent"):
            close(*map(connect, dials(client, near, far)))
        node.agent.restart()

    def switch_off():
        node.agent.kill()
        node.agent.restart(*node.agent.options_with("--fast-path=auto"))
        assert ebpf.programs(node, "eth0") == [], "filters of the killed agent"
        node.agent.restart(*node.agent.options_with("--fast-path=ebpf"))

    def upgrade():
        node.agent.stop()
        loaders[0].stop()
        loaders[0].start()
        node.agent.restart()
    for change in (kill_loader, kill_agent, switch_off, upgrade):
        with traffic.Flows(20) as flows, never(nodes, "invalid", f"at {change.__name__}"):
            with never(nodes, "slow", "before the change"):
                idle = [connect(dial) for dial in dials(client, near, far)]
                busy = [flows.open(dial) for dial in dials(client, near, far)]
            translated = [connect(dial) for dial in services(client, far)]
            change()
            wait_open(client, near, far)
            echo(*translated)
            close(*idle, *translated)
            flows.assert_none_lost(busy)
        step(f"no flow notices {change.__name__}")


def check_unseen_answers(nodes, client, far):
    """As when they arrive on another card."""
    hide = "dev eth0 ingress prio 1 protocol ip".split()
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
    check_first_packet(cluster.nodes, client, near, far, "through a router")
    for node, peer in (cluster.nodes, cluster.nodes[::-1]):
        node.ip(f"neigh del {peer.address} dev eth0\nroute del {peer.address}")


def prepare(cluster):
    """Three pods and a Service on two nodes. The programs are not loaded yet."""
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
                                 loaders=[Loader(node) for node in nodes])


# In this order, each on the result of prepare().
STEPS = {
    "switching_on": lambda s: check_switching_on(s.nodes, s.loaders, *s.pods),
    "first_packet": lambda s: check_first_packet(s.nodes, *s.pods, "of new flows"),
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
}
