# SPDX-License-Identifier: Apache-2.0
"""The networks that test/bench/dataplane compares. Each is a pair of nodes of its own, joined by
one veth, so no network's rules see another's packets. None has kube-proxy's rules."""

import dataclasses

import bench  # noqa: F401 - test/rig's modules
import ebpf
from rig import Rig
from space import NotYet, wait_until

FLANNEL = "10.244.0.0/16"
# As flannel 0.28 writes them with --ip-masq, which its manifest sets.
FLANNEL_RULES = """*nat
:FLANNEL-POSTRTG -
-A POSTROUTING {masq} -j FLANNEL-POSTRTG
-A FLANNEL-POSTRTG -m mark --mark 0x4000/0x4000 {masq} -j RETURN
-A FLANNEL-POSTRTG -s {own} -d {all} {masq} -j RETURN
-A FLANNEL-POSTRTG -s {all} -d {own} {masq} -j RETURN
-A FLANNEL-POSTRTG ! -s {all} -d {own} {masq} -j RETURN
-A FLANNEL-POSTRTG -s {all} ! -d 224.0.0.0/4 {masq} -j MASQUERADE --random-fully
-A FLANNEL-POSTRTG ! -s {all} -d {all} {masq} -j MASQUERADE --random-fully
COMMIT
*filter
:FLANNEL-FWD -
-A FORWARD {forward} -j FLANNEL-FWD
-A FLANNEL-FWD -s {all} {forward} -j ACCEPT
-A FLANNEL-FWD -d {all} {forward} -j ACCEPT
COMMIT
"""


@dataclasses.dataclass(frozen=True)
class Path:
    """The namespaces are files."""
    client: str
    server: str
    address: str


def pod_paths(client, beside, remote):
    return {where: Path(client.node.root(client.path), pod.node.root(pod.path), pod.address)
            for where, pod in (("across nodes", remote), ("on one node", beside))}


class Pairs(Rig):
    """Each method that adds a network returns its paths, by where they lead."""

    def __init__(self, build):
        super().__init__(0, build)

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
        return Path(*(f"/proc/{node.holder.pid}/ns/net" for node in (first, second)),
                    second.address)

    def add_weft(self, *flags):
        first, second = self.add_pair()
        first.start_agent([second], True, flags)
        second.start_agent([first], False, flags)
        for node in (first, second):
            node.agent.wait_ready()
        pods = [first.pod("a").attach(), first.pod("b").attach(), second.pod("c").attach()]
        for node, pod in ((first, pods[2]), (second, pods[0])):
            wait_until(lambda: node.route_to(pod.address) or NotYet("no route"), 30,
                       f"{node.name}'s route to the other node")
        if "--encrypt=all" in flags:  # the first packet waits for a handshake
            first.run("weftctl", "status", "--wait", "50")
        return pod_paths(*pods)

    def add_ebpf(self, build, fake):
        if fake:
            ebpf.install_fake_weftd(self)
        paths = self.add_weft("--fast-path=ebpf")
        for loader in [ebpf.Loader(node, build).start() for node in self.nodes[-2:]]:
            if fake:
                ebpf.fake_flowtable(loader.node)
            loader.wait_attached()
        return paths

    def add_flannel(self):
        first, second = self.add_pair()
        for node, peer in ((first, second), (second, first)):
            make_flannel_node(node, peer)
        return pod_paths(make_flannel_pod(first, 2), make_flannel_pod(first, 3),
                         make_flannel_pod(second, 2))


def has_wireguard(node):
    return not node.run("unshare", "-n", "ip", "link", "add", "w", "type", "wireguard",
                        check=False).returncode


def subnet(node):
    return f"10.244.{node.number}"


def make_flannel_node(node, peer):
    """flanneld's VXLAN backend and the bridge plugin. flanneld does not start without br_netfilter,
    and Services need it; where this kernel has none, the shape is faster than flannel can be."""
    node.sysctl("net/ipv4/ip_forward", 1)
    node.run("modprobe", "br_netfilter", check=False)
    node.ip(f"""link add flannel.1 address {node.macs[1]} mtu 1450 type vxlan id 1 dev eth0 \
                    local {node.address} dstport 8472 nolearning
                addr add {subnet(node)}.0/32 dev flannel.1
                link set flannel.1 up
                neigh add {subnet(peer)}.0 lladdr {peer.macs[1]} dev flannel.1 nud permanent
                route add {subnet(peer)}.0/24 via {subnet(peer)}.0 dev flannel.1 onlink
                link add cni0 mtu 1450 type bridge
                addr add {subnet(node)}.1/24 dev cni0
                link set cni0 up""")
    node.run("bridge", "fdb", "add", peer.macs[1], "dev", "flannel.1", "dst", peer.address, "self",
             "permanent")
    node.run("iptables-restore", stdin=FLANNEL_RULES.format(
        own=f"{subnet(node)}.0/24", all=FLANNEL, masq='-m comment --comment "flanneld masq"',
        forward='-m comment --comment "flanneld forward"'))


def make_flannel_pod(node, number):
    pod = node.pod(f"pod{number}")
    pod.address = f"{subnet(node)}.{number}"
    node.ip(f"""link add veth{number} mtu 1450 master cni0 type veth peer name eth0 mtu 1450 \
                    netns {pod.name}
                link set veth{number} type bridge_slave hairpin on
                link set veth{number} up""")
    pod.ip(f"""addr add {pod.address}/24 dev eth0
               link set eth0 up
               route add default via {subnet(node)}.1""")
    return pod
