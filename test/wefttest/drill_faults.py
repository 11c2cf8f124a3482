# SPDX-License-Identifier: Apache-2.0
"""The rows of test_drill.py. A row's function injects the fault into a Lab, and returns a function
that undoes it, as the advice says if there is one."""

import contextlib
import dataclasses
import json
import resource
import secrets
import shutil
import signal
import socket
import subprocess
import time

from wefttest import etcd, wait_until
from wefttest.drill_lab import sockets_in
from wefttest.layout import BEYOND, NAT_ADDRESS, NAT_ROUTER, OWN_SECRET, RANGE, SECRET, UNDERLAY
from wefttest.place import Netns
from wefttest.policies import policy, port, rule
from wefttest.verdicts import TUNNEL

ROWS = {}
ANY = ""  # the first line may be any symptom, or "all is well" if the fault does no lasting harm
INNER_TCP = f"{TUNNEL} @th,312,8 6"
LOSS = "numgen random mod 100 <"


@dataclasses.dataclass
class Row:
    inject: object
    code: str            # the first line on the faulty node; "a|b" accepts both
    others: str = None   # the same on all other nodes, if it differs
    also: str = ""       # other codes that are true, and so may be said meanwhile
    within_s: int = 60
    aged: bool = False   # see Lab.age()
    culprit: str = "n2"  # each first line must name it
    words: str = ""      # the evidence, which some node must show
    paste: object = True  # the hint's command; or how a command within the advice begins


def fault(*expected, **more):
    def add(inject):
        ROWS[inject.__name__.replace("_", "-")] = Row(inject, *expected, **more)
    return add


def in_network(name, rules, *expected, **more):
    ROWS[name] = Row(lambda lab: lab.switch(*rules), *expected, **more)


def on_host(name, do, undo, *expected, **more):
    """Two scripts for n2. They can name a pod there, its veth, and a pod on n3."""
    def inject(lab):
        pod, far = lab.n2.pods["web1"], lab.n3.pods["web2"]
        names = f"pod={pod.address} veth={pod.host_end} far={far.address}\n"
        lab.shell(lab.n2, names + do)
        return lambda: lab.shell(lab.n2, names + undo)
    ROWS[name] = Row(inject, *expected, **more)


def in_iptables(name, text, *expected, program="iptables", **more):
    on_host(name, f"{program} -I {text}", f"{program} -D {text}", *expected, **more)


def on_cable(text):
    return f"iifname n2 {text}", f"oifname n2 {text}"


def in_pair(text):
    return f"iifname n2 oifname n1 {text}", f"iifname n1 oifname n2 {text}"


# ---- the ledger and its leader

def move_to_etcd(lab):
    store = etcd.Etcd(lab)
    for node in lab.nodes:
        store.start_node(node)
    etcd.move_to_etcd(lab.n1)
    lab.wait_well()
    return store


@fault("store-refuses", also="leader-missing|store|leader", culprit="", words=etcd.FULL)
def etcd_quota(lab):
    store = move_to_etcd(lab)
    store.fill()
    return store.make_room


@fault("store-refuses", also="leader-missing|store|leader", culprit="", words="etcd at")
def etcd_down(lab):
    store = move_to_etcd(lab)
    for name in etcd.MEMBERS:
        store.kill(name)
    return store.restart_all


@fault("leader-missing", culprit="n1", words="pods run and start", also="down", aged=True,
       paste="weftctl (?:leader move|forget)", within_s=30)
def leader_off(lab):
    lab.power_off(lab.n1)


@fault("leader-missing", culprit="n1", aged=True)
def leader_off_reboot(lab):
    """n3 loses all its connections at once, and so suspects nobody for a minute."""
    lab.power_off(lab.n1)
    lab.power_off(lab.n2)
    lab.boot(lab.n2)
    return lambda: lab.boot(lab.n1)


@fault("leader-missing", culprit="n1", aged=True, within_s=30)
def leader_off_join(lab):
    lab.power_off(lab.n1)
    lab.faulty = lab.add_node(4)
    lab.start_agent(lab.faulty)
    return lambda: lab.boot(lab.n1)


# The survivors are in their first minute.
@fault("leader-missing", culprit="n1")
def power_cut(lab):
    for node in lab.nodes:
        lab.power_off(node)
    lab.boot(lab.n2)
    lab.boot(lab.n3)
    return lambda: lab.boot(lab.n1)


# ---- agents and machines

@fault("down", aged=True, within_s=30, paste="weftctl forget")
def node_off(lab):
    lab.power_off(lab.n2)


@fault("off", also="down", within_s=100, paste="weftctl forget")
def node_off_for_long(lab):
    """The clocks run so fast that a quarter of an hour takes 75 s."""
    lab.preload(lab.nodes, "fast_clock", "-DSPEED=12")
    lab.power_off(lab.n2)


@fault("down", aged=True, within_s=30)
def agent_killed(lab):
    lab.n2.agent.kill()
    return lambda: lab.restart(lab.n2)


@fault("down", aged=True, within_s=30)
def agent_frozen(lab):
    def thaw():
        lab.n2.agent.process.send_signal(signal.SIGCONT)
        lab.frozen = ()
    lab.n2.agent.process.send_signal(signal.SIGSTOP)
    lab.frozen = (lab.n2,)
    return thaw


@fault("well")
def agents_restart(lab):
    for node in lab.nodes:
        lab.restart(node)


@fault("well")
def reboot_new_card(lab):
    """A new MAC at the old address is no duplicate."""
    lab.power_off(lab.n2)
    lab.n2.macs[0] = "02:57:00:00:99:02"
    lab.boot(lab.n2)


@fault("well")
def clock_step(lab):
    lab.preload([lab.n2], "wall_clock")
    lab.n2.run("truncate", "-s", 3600, "/tmp/ahead")


def give_own_disk(lab):
    lab.n2.agent.stop()
    lab.n2.run("sh", "-ec", "cp -a /var/lib/weft /tmp; cd /var/lib\n"
               "mount -t tmpfs -o size=32m,mode=700 disk weft; cp -a /tmp/weft/* weft")
    lab.restart(lab.n2)
    lab.wait_well()


def fill_up(node, directory):
    node.run("cp", "/dev/zero", f"{directory}/junk", check=False)
    return lambda: node.run("rm", f"{directory}/junk")


@fault("disk-full")
def disk_full(lab):
    give_own_disk(lab)
    return fill_up(lab.n2, "/var/lib/weft")


@fault("disk-full")
def run_full(lab):
    """The last page of the pods' records has room for some more."""
    undo = fill_up(lab.n2, "/run")
    wait_until(lambda: not lab.starts_pod(lab.n2), 60, "a pod to fail", poll_s=0.01)
    return undo


@fault("well")
def state_deleted(lab):
    lab.n2.agent.kill()
    lab.n2.run("rm", "-r", "/var/lib/weft")
    lab.restart(lab.n2)


@fault("no-files")
def out_of_descriptors(lab):
    limit = lab.n2.agent.limit_files(8)
    lab.frozen = (lab.n2,)
    return lambda: lab.n2.agent.limit_files(limit)


# ---- settings and identities

def spoil_secret(lab, node):
    node.agent.kill()
    node.run("tee", OWN_SECRET, stdin=secrets.token_hex(32))
    lab.restart(node)
    return lambda: node.run("cp", SECRET, OWN_SECRET)


@fault("wrong-secret", culprit=r"n2|\.12")
def wrong_secret(lab):
    return spoil_secret(lab, lab.n2)


@fault("wrong-secret", culprit="")
def wrong_secret_join(lab):
    lab.faulty = lab.add_node(4)
    lab.underlay.ip("link set n4 nomaster")
    lab.start_agent(lab.faulty)
    undo = spoil_secret(lab, lab.faulty)
    lab.underlay.ip("link set n4 master lan")
    return undo


@fault("refused", ANY, also="down")
def other_vxlan_port(lab):
    return lab.restart(lab.n2, "--vxlan-port", 4789)


@fault("duplicate-name")
def duplicate_name(lab):
    lab.faulty = lab.add_node(4)
    lab.start_agent(lab.faulty, ("--name", "n2"))
    return lambda: lab.restart(lab.faulty, "--name", "n4")


@fault("duplicate-identity", "duplicate-identity|well", culprit="")
def cloned_machine(lab):
    copy = lab.faulty = lab.add_node(4)
    shutil.copyfile(lab.n2.machine_id, copy.machine_id)
    for directory in ("/var/lib/weft", "/run/weft"):
        shutil.copytree(lab.n2.root(directory), copy.root(directory),
                        ignore=shutil.ignore_patterns("*.sock"))
    lab.start_agent(copy, ("--name", "n2"))
    return lambda: lab.power_off(copy)


@fault(ANY, "duplicate-address", also="down")
def duplicate_address(lab):
    """The other machine announces its address each second, and so wins in the ARP caches."""
    thief = lab.underlay.add_netns("thief")
    lab.plug(thief, "lan", "thief", "eth0", f"{lab.n2.address}/24")
    thief.popen("sh", "-c", f"while ip neigh flush dev eth0; do ping -c1 -w1 {lab.n1.address}; "
                f"ping -c2 -w2 {lab.n3.address}; done >/dev/null 2>&1")
    return lambda: thief.ip("link del eth0")


def hide_behind_nat(lab, nodes):
    """Each gets a masquerading router. Returns the change to one-to-one NAT with --advertise."""
    def advertise():
        for node, box in boxes.items():
            box.nft("table ip nat { chain in { type nat hook prerouting priority dstnat; "
                    f"iifname eth1 dnat to {NAT_ADDRESS}; }}; }}\n")
            box.run("conntrack", "-F")
            lab.restart(node, "--advertise", f"{BEYOND}.{20 + node.number}")
    boxes = {node: Netns(lab.underlay, f"nat-{node.name}") for node in nodes}
    for node in set(lab.nodes) - set(nodes):
        node.ip(f"addr del {NAT_ADDRESS}/24 dev eth1\nroute replace default via {UNDERLAY}.1")
    for node, box in boxes.items():
        node.agent.stop()
        box.ip(f"route add {UNDERLAY}.0/24 via {BEYOND}.1")
        node.ip("link set eth0 down")
    for node in nodes:
        lab.restart(node, "--node-ip", NAT_ADDRESS)
    return advertise


# NAT is a fault only on a kernel without WireGuard, where the hint's modprobe cannot help.
@fault("behind-nat|well", "no-encryption|well", also="port-closed|in-clear", paste=False)
def behind_nat(lab):
    return hide_behind_nat(lab, [lab.n2])


@fault("behind-nat|well", "behind-nat|no-encryption|well", also="port-closed|in-clear|same-address",
       culprit="n[23]", paste=False)
def same_address(lab):
    def undo():
        assert NAT_ADDRESS not in lab.n2.run("bridge", "fdb", "show", "dev", "weft-vx"), (
            "an FDB entry leads to the node's own address")
        advertise()
    advertise = hide_behind_nat(lab, [lab.n2, lab.n3])
    return undo


@fault("behind-nat", also="port-closed")
def wrong_advertise(lab):
    return lab.restart(lab.n2, "--advertise", f"{UNDERLAY}.99")


# ---- pods and their policies

@fault("policy-budget", culprit="", words="rig")
def policy_budget(lab):
    """Each policy is valid, but together they need more than 1,024 rules for a pod."""
    def load(*firsts):
        items = [policy(f"p{first}", {}, [rule(ports=map(port, range(first, first + 1200, 2)))])
                 for first in firsts]
        lab.n2.run("weftctl", "policy", "load", "-", check=False,
                   stdin=json.dumps({"kind": "List", "items": items}))
    load(2000, 8080)
    return lambda: load(8080)


def open_flows(source, target, side):
    """Opens side * side flows of UDP. The kernel evicts none that has had traffic for 2 s."""
    def send(pod, peer):
        for sock in sockets[pod]:
            for number in ports:
                sock.sendto(b"", (peer.address, number))
    ports = range(20000, 20000 + side)
    sockets = {pod: sockets_in(pod, side, socket.SOCK_DGRAM) for pod in (source, target)}
    for sock, number in zip(sockets[source] + sockets[target], [*ports, *ports]):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        sock.bind(("", number))
    send(source, target)
    opened = time.monotonic()
    send(target, source)
    wait_until(lambda: time.monotonic() > opened + 2, 10, "the flows to be streams")
    send(source, target)


# The limit belongs to the host, so the command that raises it is not pasted.
@fault("conntrack-full", words="web1", paste=False)
def conntrack_full(lab):
    source, target = lab.n2.pods.values()
    side = int((int(lab.n2.sysctl("net/netfilter/nf_conntrack_max")) - 200) ** 0.5)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for timeout in ("udp_timeout", "udp_timeout_stream"):
        lab.n2.sysctl(f"net/netfilter/nf_conntrack_{timeout}", 600)
    open_flows(source, target, side)
    listener, *clients = lab.held = sockets_in(target, 1) + sockets_in(source, 2 * side + 300)
    listener.bind(("", 9000))
    listener.listen(len(clients))
    for sock in clients:
        sock.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            sock.connect((target.address, 9000))
    return lambda: lab.n2.run("conntrack", "-F")


# ---- the network between the nodes

in_network("loss-5", on_cable(f"{LOSS} 5 drop"), "packet-loss")
in_network("loss-30", on_cable(f"{LOSS} 30 drop"), "packet-loss", within_s=20)
# By chance the direct path may lose 32 echoes in a row, while a relay delivers a few.
in_network("loss-70", on_cable(f"{LOSS} 70 drop"), ANY, also="down|leader-missing|relayed")
in_network("loss-5-one-way", in_pair(f"{LOSS} 5 drop")[:1], "packet-loss")
in_network("loss-30-pair", in_pair(f"{LOSS} 30 drop"), "packet-loss|relayed", within_s=20)
# A bad cable hits long frames. A bundle chooses its link by the source port.
in_network("loss-of-large", on_cable(f"meta length gt 1000 {LOSS} 40 drop"), ANY)
in_network("bundle-link-dead", on_cable(f"{TUNNEL} udp sport & 3 == 1 drop"), "packet-loss")
# A veth has no offload to break, so the switch drops what a wrong checksum would.
in_network("tcp-lost", [f"iifname n2 {INNER_TCP} drop"], "tcp-lost")
in_network("tcp-data-lost", [f"iifname n2 {INNER_TCP} meta length gt 1000 drop"], "tcp-lost")
in_network("pair-cut", in_pair("drop"), "relayed", within_s=30)
# ARP passes. Else the other direction would fail too, at a random time: that is a second fault.
in_network("pair-cut-one-way", in_pair("ether type ip drop")[:1], "relayed", within_s=30)
in_network("node-cut", on_cable("drop"), "alone", "down", aged=True, within_s=30)
in_network("udp-in", [f"oifname n2 {TUNNEL} drop"], "unreachable-in", within_s=30)
in_network("udp-out", [f"iifname n2 {TUNNEL} drop"], "unreachable-out", within_s=30)
in_network("udp-everywhere", [f"{TUNNEL} drop"], "all-unreachable", within_s=30, culprit="")
in_network("mtu-hole", on_cable("meta length gt 1400 drop"), "mtu")


@fault("port-closed")
def port_closed(lab):
    undo = lab.switch("oifname n2 tcp dport 6785 drop")
    lab.restart(lab.n2)
    return undo


@fault(ANY, also="down|no-underlay", aged=True)
def cable_pulled(lab):
    lab.underlay.ip("link set n2 down")
    return lambda: lab.underlay.ip("link set n2 up")


@fault(ANY)
def link_flaps(lab):
    """The switch's port forwards for three seconds of five."""
    flapping = lab.underlay.popen("sh", "-c", "while bridge link set dev n2 state 0; do sleep 2; "
                                  "bridge link set dev n2 state 3; sleep 3; done")
    return lambda: flapping.kill() or lab.underlay.ip("link set n2 down\nlink set n2 up")


@fault(ANY, also="down")
def duplicate_mac(lab):
    twin = lab.underlay.add_netns("twin")
    lab.plug(twin, "lan", "twin", "eth0", f"{UNDERLAY}.99/24")
    twin.ip(f"link set eth0 address {lab.n2.macs[0]}")
    twin.popen("ping", "-qi0.05", f"{UNDERLAY}.1", stdout=subprocess.DEVNULL,
               stderr=subprocess.DEVNULL)
    return lambda: twin.ip("link del eth0")


# ---- other programs on the host

in_iptables("input-drop", "INPUT -p udp --dport 6785 -j DROP", "udp-blocked")
in_iptables("output-drop", "OUTPUT -p udp --dport 6785 -j DROP", "udp-blocked",
            program="iptables-legacy")
in_iptables("forward-reject", "FORWARD -j REJECT", ANY, also="firewall")
in_iptables("forward-drop-tcp", "FORWARD -p tcp -j DROP", ANY, also="firewall")
in_iptables("bogon-filter", "PREROUTING -t raw -s 10.0.0.0/8 -j DROP", "firewall",
            also="udp-blocked")
in_iptables("veths-filtered", "PREROUTING -t mangle -i wf+ -j DROP", ANY, also="firewall")
in_iptables("one-pod-banned", "FORWARD -s $pod -j DROP", "firewall")
on_host("strict-firewall", "iptables -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT\n"
        "for p in tcp udp; do iptables -A INPUT -p $p --dport 6785 -j ACCEPT; done\n"
        "iptables -P INPUT DROP", "", "well")
on_host("tunnel-throttled", "tc qdisc add dev weft-vx root tbf rate 64kbit burst 4k limit 8k",
        "tc qdisc del dev weft-vx root", "qdisc")
on_host("docker-in-range", "ip link add docker1 up type bridge; ip addr add ${far%.*}.14/28 dev "
        "docker1", "ip link del docker1", ANY, also="route-conflict")
on_host("forward-policy", "iptables -P FORWARD DROP", "", "well")
on_host("vpn-rule", f"ip route add default via {NAT_ROUTER} table 52\n"
        f"ip route add throw {UNDERLAY}.0/24 table 52; ip rule add pref 5270 lookup 52", "",
        "ip-rule")
on_host("prohibit-rule", f"ip rule add to {RANGE} prohibit", "", "ip-rule")
on_host("harmless-rule", f"ip route add 100.64.0.0/10 via {NAT_ROUTER} table 52\n"
        "ip rule add pref 5270 lookup 52", "", "well")
on_host("foreign-route", f"ip route add $far via {NAT_ROUTER}", "ip route flush $far", ANY,
        also="route-conflict")
on_host("peer-blackholed", f"ip route add blackhole {UNDERLAY}.11", f"ip route del {UNDERLAY}.11",
        "relayed")
on_host("stale-static-arp", f"ip neigh replace {UNDERLAY}.11 lladdr 02:00:00:00:00:99 dev eth0",
        f"ip neigh del {UNDERLAY}.11 dev eth0", "relayed")
on_host("ipsec-policy", f"ip xfrm policy add dst {RANGE} dir out action block",
        "ip xfrm policy flush", ANY)
on_host("address-lost", "ip -4 addr flush dev eth0", f"ip addr add {UNDERLAY}.12/24 dev eth0", ANY,
        also="down|no-underlay|no-tunnel")
on_host("card-mtu", "ip link set eth0 mtu 1300", "ip link set eth0 mtu 1500", ANY,
        also="mtu|underlay")
on_host("forwarding-off", "sysctl -w net.ipv4.ip_forward=1 net.ipv4.ip_forward=0", "", "well")
on_host("all-flushed", "nft flush ruleset; ip route flush proto 87; ip link del weft-vx", "",
        "well")
on_host("veth-down", "ip link set $veth down", "", "well")
on_host("veth-in-bridge", "ip link add br0 up type bridge; ip link set $veth master br0",
        "ip link del br0", ANY)


@fault("rp-filter", also="relayed")
def rp_filter(lab):
    """n2 reaches n1 through its other card, which works until a hardening script runs."""
    box = Netns(lab.underlay, "nat-n2")
    box.nft("flush ruleset\n")
    box.ip(f"route add {UNDERLAY}.0/24 via {BEYOND}.1")
    for router in (box, lab.router):
        router.sysctl("net/ipv4/conf/all/rp_filter", 2)
    lab.n2.ip(f"route add {lab.n1.address} via {NAT_ROUTER} src {lab.n2.address}")
    lab.n2.sysctl("net/ipv4/conf/all/rp_filter", 1)


@fault(ANY)
def uplink_congested(lab):
    lab.n2.run(*"tc qdisc add dev eth0 root tbf rate 1mbit burst 8k limit 16k".split())
    lab.router.popen("iperf3", "-s", stdout=subprocess.DEVNULL)
    wait_until(lambda: lab.router.run("ss", "-Hltn"), 30, "iperf3 to listen")
    flood = lab.n2.popen("iperf3", "-ub2M", "-t0", "-c", f"{UNDERLAY}.1", stdout=subprocess.DEVNULL)
    return lambda: flood.kill() or lab.n2.run(*"tc qdisc del dev eth0 root".split())


@fault("no-tunnel")
def tunnel_port_taken(lab):
    lab.n2.agent.stop()
    lab.n2.ip("link del weft-vx")
    squatter, = sockets_in(lab.n2, 1, socket.SOCK_DGRAM)
    squatter.bind(("", 6785))
    lab.restart(lab.n2)
    return squatter.close
