# SPDX-License-Identifier: Apache-2.0
"""A STAND-IN for Weave Net 2.8.1 as its DaemonSet runs it. No program of Weave runs here.

It leaves Weave's links, files, iptables rules and ipsets on rig nodes, answers on 127.0.0.1:6784
while it is alive, and carries its pods' frames between nodes. test_clean_weaver.py compares it with
a real weaver. It differs in these points:

- Frames pass from vethwe-datapath to a plain VXLAN link by tc. There is no Open vSwitch, and so no
  link `datapath`.
- With `encrypted` it leaves the chains and xfrm policies, but the policies name the hosts of
  UNREACHED, and nothing is encrypted.
- The rules of weave-npc are those for one namespace without policies. They come from its source,
  and have not been compared with a running one.
- The CNI programs and the database are empty files; `attach` does the plugin's work.
"""

import hashlib
import ipaddress
import json
import os
import signal
import subprocess
import sys

from wefttest import Skip, traffic

RANGE = "10.32.0.0/12"
CONF_DIR, BIN_DIR, STATE_DIR = "/tmp/cni/conf", "/tmp/cni/bin", "/var/lib/weave"
DATABASE = f"{STATE_DIR}/weave-netdata.db"
PEERS_FILE = "/tmp/weave-peers"
EXEMPT = "weaver-no-masq-local"
MTU = 1376
UNREACHED = ("203.0.113.1", "203.0.113.2")
SYMBOLS = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789(){}[]+=_$%^!*|/?.;:@#~"
CONFLIST = {"cniVersion": "0.3.0", "name": "weave", "plugins": [
    {"name": "weave", "type": "weave-net", "hairpinMode": True},
    {"type": "portmap", "capabilities": {"portMappings": True}, "snat": True}]}

SERVER = """import fcntl, os, socket, sys
fcntl.flock(os.open(sys.argv[2], os.O_CREAT | os.O_RDWR, 0o660), fcntl.LOCK_EX)
with socket.create_server(("127.0.0.1", 6784)) as server:
    print("ready", flush=True)
    while True:
        with server.accept()[0] as client:
            try:
                client.recv(999)
                with open(sys.argv[3]) as peers:
                    status = sys.argv[1].replace("PEERS", peers.read())
                client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + status.encode())
            except OSError:
                pass
"""
STATUS = """        Version: 2.8.1 (a stand-in)

        Service: router
       Protocol: weave 1..2
           Name: {mac}({name})
     Encryption: {encryption}
          Peers: PEERS

        Service: ipam
         Status: ready
          Range: {range}
  DefaultSubnet: {range}
"""

FIRST = "-m comment --comment \"NOTE: this must go before '-j KUBE-FORWARD'\""
OUTWARDS = ["-i weave ! -o weave -j ACCEPT",
            "-o weave -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT"]
FORWARD_NPC = [f"-i weave {FIRST} -j WEAVE-NPC-EGRESS", f"-o weave {FIRST} -j WEAVE-NPC",
               "-o weave -m state --state NEW -j NFLOG --nflog-group 86", "-o weave -j DROP"]
FORWARD_OPEN = ["-i weave -o weave -j ACCEPT", "-o weave -j WEAVE-EXPOSE"]
CONTROL_PORT = ("-A INPUT -d 127.0.0.1/32 -p tcp --dport 6784 -m addrtype ! --src-type LOCAL "
                "-m conntrack ! --ctstate RELATED,ESTABLISHED -m comment --comment "
                '"Block non-local access to Weave Net control port" -j DROP\n')
NAT = """-A POSTROUTING -j WEAVE
-A WEAVE -m set --match-set weaver-no-masq-local dst -m comment --comment \
"Prevent SNAT to locally running containers" -j RETURN
-A WEAVE -s {range} -d 224.0.0.0/4 -j RETURN
-A WEAVE ! -s {range} -d {range} -j MASQUERADE
-A WEAVE -s {range} ! -d {range} -j MASQUERADE
"""
NPC = """-A WEAVE-NPC -m state --state RELATED,ESTABLISHED -j ACCEPT
-A WEAVE-NPC -d 224.0.0.0/4 -j ACCEPT
-A WEAVE-NPC -m physdev --physdev-is-bridged --physdev-out vethwe-bridge -j ACCEPT
-A WEAVE-NPC -m state --state NEW -j WEAVE-NPC-DEFAULT
-A WEAVE-NPC -m state --state NEW -j WEAVE-NPC-INGRESS
-A WEAVE-NPC-DEFAULT -m set --match-set {ingress} dst -m comment --comment \
"DefaultAllow ingress isolation for namespace: default" -j ACCEPT
-A WEAVE-NPC-EGRESS -m state --state RELATED,ESTABLISHED -j ACCEPT
-A WEAVE-NPC-EGRESS -m physdev --physdev-is-bridged --physdev-in vethwe-bridge -j RETURN
-A WEAVE-NPC-EGRESS -m addrtype --dst-type LOCAL -j RETURN
-A WEAVE-NPC-EGRESS -d 224.0.0.0/4 -j RETURN
-A WEAVE-NPC-EGRESS -m state --state NEW -j WEAVE-NPC-EGRESS-DEFAULT
-A WEAVE-NPC-EGRESS -m state --state NEW -m mark ! --mark 0x40000/0x40000 -j WEAVE-NPC-EGRESS-CUSTOM
-A WEAVE-NPC-EGRESS-ACCEPT -j MARK --set-xmark 0x40000/0x40000
-A WEAVE-NPC-EGRESS-DEFAULT -m set --match-set {egress} src -m comment --comment \
"DefaultAllow egress isolation for namespace: default" -j WEAVE-NPC-EGRESS-ACCEPT
-A WEAVE-NPC-EGRESS-DEFAULT -m set --match-set {egress} src -m comment --comment \
"DefaultAllow egress isolation for namespace: default" -j RETURN
"""
NPC_CHAINS = ("DEFAULT", "INGRESS", "EGRESS-ACCEPT", "EGRESS-CUSTOM", "EGRESS-DEFAULT")
IPSEC_FILTER = """:WEAVE-IPSEC-IN -
-A INPUT -j WEAVE-IPSEC-IN
-A OUTPUT ! -p esp -m policy --dir out --pol none -m mark --mark 0x20000/0x20000 -j DROP
"""
IPSEC_MANGLE = """:WEAVE-IPSEC-IN -
:WEAVE-IPSEC-IN-MARK -
:WEAVE-IPSEC-OUT -
:WEAVE-IPSEC-OUT-MARK -
-A INPUT -j WEAVE-IPSEC-IN
-A OUTPUT -j WEAVE-IPSEC-OUT
-A WEAVE-IPSEC-IN-MARK -j MARK --set-xmark 0x20000/0x20000
-A WEAVE-IPSEC-OUT-MARK -j MARK --set-xmark 0x20000/0x20000
"""


def set_name(key):
    """weave-npc names a set by a SHA-1 in base 85, the lowest digit first."""
    number, name = int.from_bytes(hashlib.sha1(key.encode()).digest(), "big"), "weave-"
    while number:
        number, digit = divmod(number, len(SYMBOLS))
        name += SYMBOLS[digit]
    return name


INGRESS, EGRESS = (set_name(f"{way}-default-allow:default") for way in ("ingress", "egress"))
ALL_PODS, ALL_NAMESPACES = set_name("default:"), set_name(":")


def add_npc(node, iptables):
    """What weave-npc adds to the chains of a weaver, real or not, with --expect-npc."""
    node.run("ipset", "restore", stdin="".join(
        f"create {name} hash:ip comment\n" for name in (INGRESS, EGRESS, ALL_PODS)) +
        f"create {ALL_NAMESPACES} list:set size 1024 comment\nadd {ALL_NAMESPACES} {ALL_PODS}\n")
    node.run(f"{iptables}-restore", "--noflush", stdin="*filter\n" + "".join(
        f":WEAVE-NPC-{name} -\n" for name in NPC_CHAINS) +
        NPC.format(ingress=INGRESS, egress=EGRESS) + "COMMIT\n")


def tell_npc(nodes, address, verb="add"):
    """weave-npc lists every pod of the cluster on every node, whichever network it is in."""
    for node in nodes:
        node.run("ipset", "-exist", "restore", stdin="".join(
            f"{verb} {name} {address}\n" for name in (INGRESS, EGRESS, ALL_PODS)))


def filter_bridges(node):
    """A test must not load the module, because that would also filter the host's own bridges."""
    key = "net/bridge/bridge-nf-call-iptables"
    if not os.path.exists(f"/proc/sys/{key}"):
        raise Skip("Weave Net needs the module br_netfilter: run 'modprobe br_netfilter'")
    node.sysctl(key, 1)


def add_files(node, conf_dir=CONF_DIR, bin_dir=BIN_DIR):
    """What the init container leaves."""
    for directory in (conf_dir, bin_dir):
        os.makedirs(node.root(directory), exist_ok=True)
    with open(node.root(f"{conf_dir}/10-weave.conflist"), "w", encoding="ascii") as f:
        json.dump(CONFLIST, f, indent=4)
    os.close(os.open(node.root(f"{bin_dir}/weave-plugin-2.8.1"), os.O_CREAT, 0o755))
    for name in ("weave-net", "weave-ipam"):
        os.symlink("weave-plugin-2.8.1", node.root(f"{bin_dir}/{name}"))


class Weave:
    """On up to eight nodes; each owns an eighth of the range. The rig ends its processes."""

    def __init__(self, nodes, pod_range=RANGE, iptables="iptables-nft", npc=True, encrypted=False,
                 conf_dir=CONF_DIR, bin_dir=BIN_DIR):
        self.nodes, self.range = list(nodes), ipaddress.ip_network(pod_range)
        self.iptables, self.npc, self.encrypted = iptables, npc, encrypted
        self.conf_dir, self.bin_dir = conf_dir, bin_dir
        self.servers, self.n_pods = {}, 0

    def share(self, node):
        return list(self.range.subnets(3))[self.nodes.index(node)]

    def gateway(self, node):
        """The address of the node's bridge: the first of its share that can be used."""
        return str(max(self.share(node)[0], self.range[1]))

    def mac(self, node):
        return f"02:77:65:00:00:{self.nodes.index(node) + 1:02x}"

    # ---- what stays

    def add_links(self, node):
        node.sysctl("net/ipv4/ip_forward", 1)
        filter_bridges(node)
        node.ip(f"""link add weave address {self.mac(node)} mtu {MTU} type bridge
            link add vethwe-bridge mtu {MTU} master weave type veth peer name vethwe-datapath \
                mtu {MTU}
            link add vxlan-6784 mtu {MTU} type vxlan id 1 dstport 6784 local {node.address}
            addr add {self.gateway(node)}/{self.range.prefixlen} brd + dev weave
            link set weave up
            link set vethwe-bridge up
            link set vethwe-datapath arp off up
            link set vxlan-6784 arp off up""")
        node.run("bridge", "-batch", "-", stdin="".join(
            f"fdb append 00:00:00:00:00:00 dev vxlan-6784 dst {peer.address}\n"
            for peer in self.nodes if peer is not node))

    def add_rules(self, node):
        """Those of the router."""
        forward = (FORWARD_NPC if self.npc else FORWARD_OPEN) + OUTWARDS
        rules = "*filter\n:WEAVE-CANARY -\n" + CONTROL_PORT
        if self.npc:
            rules += ":WEAVE-NPC -\n:WEAVE-NPC-EGRESS -\n-A INPUT -i weave -j WEAVE-NPC-EGRESS\n"
        else:
            rules += f":WEAVE-EXPOSE -\n-A WEAVE-EXPOSE -d {self.range} -j ACCEPT\n"
        rules += "".join(f"-I FORWARD {rule}\n" for rule in reversed(forward))
        rules += IPSEC_FILTER * self.encrypted + "COMMIT\n"
        rules += "*nat\n:WEAVE -\n:WEAVE-CANARY -\n" + NAT.format(range=self.range) + "COMMIT\n"
        rules += "*mangle\n:WEAVE-CANARY -\n" + IPSEC_MANGLE * self.encrypted + "COMMIT\n"
        node.run("ipset", "create", EXEMPT, "hash:net")
        node.run(f"{self.iptables}-restore", "--noflush", stdin=rules)

    def add_policies(self, node, peers=UNREACHED):
        node.ip("\n".join(f"xfrm policy add src {node.address} dst {peer} proto udp dir out "
                          f"mark 0x20000 mask 0x20000 tmpl src {node.address} dst {peer} proto esp "
                          f"spi {0x1000 + i} mode transport" for i, peer in enumerate(peers)))

    def install(self):
        """As `kubectl apply`: afterwards it is alive on every node."""
        for node in self.nodes:
            add_files(node, self.conf_dir, self.bin_dir)
            os.makedirs(node.root(STATE_DIR), exist_ok=True)
            self.add_links(node)
            if EXEMPT not in node.run("ipset", "list", "-n"):  # else they are still there
                self.add_rules(node)
                if self.npc:
                    add_npc(node, self.iptables)
                if self.encrypted:
                    self.add_policies(node)
            node.run("ipset", "restore", stdin=f"flush {EXEMPT}\nadd {EXEMPT} {self.share(node)}\n")
            self.start(node)
        return self

    def leave_strictest(self, node):
        """After `stop`: the rules that could do most harm, and that would stop the stand-in's own
        traffic. They are those of an egress policy, and those of IPsec with each real peer."""
        node.run("ipset", "flush", EXEMPT)  # or Weft's block may be exempt by chance
        rules = ["-A WEAVE-NPC-EGRESS -m mark ! --mark 0x40000/0x40000 -j DROP"]
        for peer in (peer.address for peer in self.nodes if peer is not node):
            rules += [f"-A WEAVE-IPSEC-IN -s {peer} -d {node.address} -p udp --dport 6784 "
                      "-m mark ! --mark 0x20000/0x20000 -j DROP",
                      f"-t mangle -A WEAVE-IPSEC-OUT -s {node.address} -d {peer} -p udp "
                      "--dport 6784 -j WEAVE-IPSEC-OUT-MARK"]
            self.add_policies(node, [peer])
        for words in rules:
            node.run(self.iptables, *words.split())

    # ---- the router

    def start(self, node):
        ends = ("vethwe-datapath", "vxlan-6784")
        node.run("tc", "-batch", "-", stdin="".join(
            f"qdisc add dev {here} ingress\nfilter add dev {here} ingress protocol all u32 match "
            f"u32 0 0 action mirred egress redirect dev {there}\n"
            for here, there in (ends, ends[::-1])))
        status = STATUS.format(mac=self.mac(node), name=node.name, range=self.range,
                               encryption="enabled" if self.encrypted else "disabled")
        server = node.popen(sys.executable, "-IS", "-c", SERVER, status, DATABASE, PEERS_FILE,
                            stdout=subprocess.PIPE)
        traffic.wait_line(server, 30, f"the stand-in for Weave on {node.name}")
        self.servers[node.name] = server
        self.count_peers()

    def count_peers(self, strangers=0):
        for node in self.nodes:
            with open(node.root(PEERS_FILE), "w", encoding="ascii") as f:
                f.write(str(len(self.servers) + strangers))

    def stop(self, *nodes):
        """As `kubectl delete ds weave-net`, on all nodes if none is named: everything stays, but
        nothing answers, and no frame of Weave's leaves or reaches the node."""
        for node in nodes or [node for node in self.nodes if node.name in self.servers]:
            with self.servers.pop(node.name) as server:
                os.killpg(server.pid, signal.SIGKILL)  # nsenter may have forked
                server.stdout.read()
            node.run("tc", "-batch", "-", stdin="qdisc del dev vethwe-datapath ingress\n"
                     "qdisc del dev vxlan-6784 ingress\n")
        self.count_peers()

    # ---- pods

    def host_end(self, pod):
        return f"vethwepl{pod.container_id[:7]}"

    def tell_npc(self, address, verb="add"):
        if self.npc:
            tell_npc([node for node in self.nodes if node.name in self.servers], address, verb)

    def attach(self, pod):
        """`pod` comes from node.pod(NAME)."""
        node, end = pod.node, self.host_end(pod)
        self.n_pods += 1
        pod.address = str(self.share(node)[1 + self.n_pods])
        node.ip(f"""link add {end} mtu {MTU} master weave type veth peer name eth0 mtu {MTU} \
                        netns {pod.name}
                    link set {end} type bridge_slave hairpin on
                    link set {end} up""")
        pod.ip(f"""addr add {pod.address}/{self.range.prefixlen} brd + dev eth0
                   link set eth0 up
                   route add default via {self.gateway(node)}""")
        self.tell_npc(pod.address)
        return pod

    def detach(self, pod):
        """The namespace stays: pod.remove_netns() removes it."""
        pod.node.ip(f"link del {self.host_end(pod)}")
        self.tell_npc(pod.address, "del")
        pod.address = None
