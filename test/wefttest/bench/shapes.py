# SPDX-License-Identifier: Apache-2.0
"""The networks that test/bench/dataplane compares. Each is a pair of nodes of its own, joined by
one veth, so no network's rules see another's packets. Those with pods have rules like
kube-proxy's, with one Service. rivals.py has the networks of other projects."""

import dataclasses
import subprocess

from wefttest import Cluster, NotYet, RigError, access, ebpf, names, wait_until
from wefttest.policies import load_policies, pods, policy, rule

PLACES = ACROSS, BY_SERVICE, LOCAL = "across nodes", "through a Service", "on one node"
# The chains that a packet passes in kube-proxy's nftables mode. The Service has all ports.
PROXY_RULES = """table ip kube-proxy {
    set cluster-ips { type ipv4_addr; elements = { $service }; }
    set nodeport-ips { type ipv4_addr; elements = { $node }; }
    map firewall-ips { type ipv4_addr . inet_proto . inet_service : verdict; }
    map no-endpoint-services { type ipv4_addr . inet_proto . inet_service : verdict; }
    map service-nodeports { type inet_proto . inet_service : verdict; }
    chain endpoint { ip saddr $server meta mark set mark | 0x4000; dnat to $server; }
    chain service { goto endpoint; }
    map service-ips { type ipv4_addr . inet_proto : verdict
        elements = { $service . tcp : goto service, $service . udp : goto service }; }
    chain services { ip daddr . meta l4proto vmap @service-ips
        ip daddr @nodeport-ips meta l4proto . th dport vmap @service-nodeports; }
    chain firewall-check { ip daddr . meta l4proto . th dport vmap @firewall-ips; }
    chain endpoints-check { ip daddr . meta l4proto . th dport vmap @no-endpoint-services; }
    chain cluster-ips-check { ip daddr @cluster-ips drop; }
    chain masquerading { mark & 0x4000 == 0 return; masquerade fully-random; }
    chain filter-prerouting { type filter hook prerouting priority -110
        ct state new jump firewall-check; }
    chain filter-input { type filter hook input priority -110
        ct state new jump endpoints-check; }
    chain filter-forward { type filter hook forward priority -110
        ct state new jump endpoints-check; ct state new jump cluster-ips-check; }
    chain filter-output { type filter hook output priority -110
        ct state new jump endpoints-check; ct state new jump firewall-check; }
    chain nat-prerouting { type nat hook prerouting priority -100; jump services; }
    chain nat-output { type nat hook output priority -100; jump services; }
    chain nat-postrouting { type nat hook postrouting priority 100; jump masquerading; }
}
"""


@dataclasses.dataclass(frozen=True)
class Path:
    """The namespaces are files."""
    client: str
    server: str
    address: str
    agents: tuple = ()  # the ids of the processes that run this network

    def measure(self, build, load, ms, by_cpu=False):
        clock = ["cpu", *map(str, self.agents)] if by_cpu else []
        done = subprocess.run([f"{build}/test/bench/load", load, self.client, self.server,
                               self.address, str(ms), *clock], capture_output=True, text=True)
        if done.returncode:
            raise RigError(f"{load} to {self.address}: {done.stderr.strip() or 'nothing arrived'}")
        return float(done.stdout)


def node_path(client, server, address, agents=()):
    return Path(*(f"/proc/{node.holder.pid}/ns/net" for node in (client, server)), address, agents)


def pod_paths(client, beside, remote, agents=()):
    """Also makes the Service."""
    for node in (client.node, remote.node):
        node.nft(f"define service = {ebpf.SERVICE}; define server = {remote.address}; "
                 f"define node = {node.address}\n{PROXY_RULES}")
    return {where: Path(client.node.root(client.path), pod.node.root(pod.path),
                        ebpf.SERVICE if where == BY_SERVICE else pod.address, agents)
            for where, pod in zip(PLACES, (remote, remote, beside))}


class Pairs(Cluster):
    """Each method that adds a network returns its paths, by where they lead."""

    def __init__(self, build):
        super().__init__(0, start=False, build=build, wants=["weft-dns"])

    def make_underlay(self):
        pass

    def make_nat(self, node):
        pass

    def plug_node(self, node):
        pass

    def add_pair(self):
        first, second = (self.add_node(len(self.nodes) + 1) for _ in range(2))
        first.ip(f"link add eth0 type veth peer name eth0 netns {second.holder.pid}")
        for node in (first, second):
            node.ip(f"addr add {node.address}/24 dev eth0\nlink set eth0 up")
        return first, second

    def add_bare(self):
        first, second = self.add_pair()
        return node_path(first, second, second.address)

    def add_weft(self, *flags, isolated=True, records=False):
        first, second = self.add_pair()
        first.start_agent([second], True, flags)
        second.start_agent([first], False, flags)
        for node in (first, second):
            node.agent.wait_ready()
        if records:
            first.weftctl("set", "flows", "on")
        if isolated:
            load_policies([first, second],
                          [policy("p", {"app": "server"}, [rule([pods(app="a")])])])
        client, beside, remote = (first.add_pod("a", app="a"),
                                  first.add_pod("b", app="server"),
                                  second.add_pod("c", app="server"))
        for node, pod in ((first, remote), (second, client)):
            wait_until(lambda: node.route_to(pod.address) or NotYet("no route"), 30,
                       f"{node.name}'s route to the other node")
        if "--encrypt=all" in flags:  # the first packet waits for a handshake
            first.run("weftctl", "status", "--wait", "50")
        if ebpf.is_built(self.build) and not any("--fast-path" in flag for flag in flags):
            for loader in [node.agent.fast.start() for node in (first, second)]:
                loader.wait_attached()
            ebpf.wait_open(client, beside, remote)
        return pod_paths(client, beside, remote, tuple(
            process.pid for node in (first, second)
            for process in (node.agent, node.agent.fast.process) if process))

    def add_client(self):
        """From a laptop with wg-quick to a container of its node."""
        laptop, node = self.add_pair()
        node.start_agent([], True)
        node.agent.wait_ready()
        server = names.add_container(node, "db", "shop")
        access.start_client(laptop, node.weftctl("client", "add", "laptop", "--network=shop"))
        if ebpf.is_built(self.build):
            node.agent.fast.start().wait_attached()
        laptop.run("ping", "-c1", "-w30", server.address)
        return {ACROSS: Path(laptop.namespaces[0], node.root(server.path), server.address)}
