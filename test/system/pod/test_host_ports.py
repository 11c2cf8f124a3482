# SPDX-License-Identifier: Apache-2.0
"""hostPorts lead to their pod from everywhere and at the right addresses only, follow the node's
addresses, are repaired, outlive the agent and its records, and leave nothing behind.
Faked: kube-ipvs0 is a bridge without IPVS. test/vm/test_fast_caps.py has SCTP's traffic."""

import json
import os
import socket
import struct
import subprocess

import pytest

from wefttest import NotYet, dual, step, traffic, wait_until
from wefttest.host_ports import (
    config,
    is_closed,
    must_reach,
    must_refuse,
    port,
    receive,
    shown,
    wait_closed,
    wait_datagram,
    wait_reach,
)
from wefttest.layout import OUTSIDE, UNDERLAY
from wefttest.policies import load_policies

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

VIRTUAL, SERVICE = f"{UNDERLAY}.99", "10.96.0.1"
LOCALNET = "net/ipv4/conf/{}/route_localnet"


def shape(node):
    """The table without elements, handles and counts."""
    return sorted(json.dumps([kind, item.get("name"), item.get("chain"), item.get("comment")])
                  for entry in node.weft_table() for kind, item in entry.items())


def handles(node):
    """They change when the maps or the whole table are made anew."""
    return [item["handle"] for entry in node.weft_table() for kind, item in entry.items()
            if kind in ("table", "map")]


class Scene:
    def __init__(self, cluster):
        self.outside = cluster.outside
        self.node, other = cluster.nodes
        self.near, self.far = self.node.pod("near").attach(), other.pod("far").attach()
        self.plain = shape(self.node)
        self.address, self.address6 = self.node.address, dual.card_of(self.node)
        self.node.ip(f"link add kube-ipvs0 type bridge\naddr add {SERVICE}/32 dev kube-ipvs0")
        self.web = self.node.pod("web").attach(config(
            port(8080), port(8080, 81, host_ip=VIRTUAL), port(5353, 53, "UDP"),
            port(3868, 38, "sctp"), port(8081, host_ip="127.0.0.5"), port(8084, host_ip="0.0.0.0"),
            port(8086, host_ip="::")))
        self.server, self.server6 = (traffic.listen(self.web, six, "tcp", 80) for six in (0, 1))

    def from_everywhere(self):
        node, web = self.node, self.web
        for place, source in ((self.outside, OUTSIDE), (self.near, self.near.address),
                              (self.far, None), (node, self.address),
                              (web, node.overlay_address())):
            must_reach(place, self.address, 8080, self.server, source)
        must_reach(node, "127.0.0.1", 8080, self.server, node.overlay_address())
        must_reach(self.far, node.overlay_address(), 8080, self.server, self.far.address)
        for place, source in ((self.outside, dual.OUTSIDE), (self.near, self.near.address6),
                              (node, None), (web, dual.node_address(node))):
            must_reach(place, self.address6, 8080, self.server6, source)

    def only_where_asked(self):
        node = self.node
        must_reach(node, "127.0.0.5", 8081, self.server)
        must_reach(node, self.address, 8084, self.server)
        must_reach(node, self.address6, 8086, self.server6)
        for address, number in ((SERVICE, 8080), ("127.0.0.53", 8080), ("::1", 8080),
                                ("127.0.0.1", 8081), (self.address, 8081), (self.address6, 8084),
                                (self.address, 8086), (self.address, 5353)):
            assert is_closed(node, address, number), f"{address} port {number} is mapped"
        assert node.sysctl(LOCALNET.format(self.near.host_end)) == "0", "another host veth"

    def loopback_stays_closed(self):
        """CVE-2020-8558: the pod sends to 127.0.0.1 through its gateway."""
        def dropped():
            return sum(n for name, n in self.node.drop_counters().items() if "loopback" in name)
        before, mac = dropped(), bytes.fromhex(self.node.json(
            "ip", "-j", "link", "show", self.web.host_end)[0]["address"].replace(":", ""))
        header = struct.pack("!BBHIBBH4s4s", 0x45, 0, 28, 0, 64, 17, 0,
                             socket.inet_aton(self.web.address), socket.inet_aton("127.0.0.1"))
        checksum = 0xffff - sum(struct.unpack("!10H", header)) % 0xffff
        with traffic.inside(self.web):
            with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as raw:
                raw.sendto(header[:10] + struct.pack("!H", checksum) + header[12:] +
                           struct.pack("!4H", 9, 9, 8, 0), ("eth0", 0x800, 0, 0, mac))
        wait_until(lambda: dropped() > before, 20, "the packet to be dropped")

    def udp_is_answered(self):
        with traffic.listen(self.web, False, "udp", 53) as server, \
                traffic.new_socket(self.outside, False, socket.SOCK_DGRAM) as client:
            server.sendto(b"y", wait_datagram(client, (self.address, 5353), server))
            assert receive(client, "the answer")[1] == (self.address, 5353), "its source"

    def addresses_come_and_go(self):
        self.node.agent.wait_log(f"hostIP {VIRTUAL} of the pod")
        self.node.ip(f"addr add {VIRTUAL}/32 dev eth0")
        wait_reach(self.outside, VIRTUAL, 8084, self.server)
        with traffic.listen(self.web, False, "tcp", 81) as named:
            must_reach(self.outside, VIRTUAL, 8080, named)
        self.node.ip(f"addr del {VIRTUAL}/32 dev eth0")
        wait_until(lambda: VIRTUAL not in json.dumps(self.node.weft_table()), 20, "its removal")

    def refusals(self):
        pod = self.node.pod("refused")
        must_refuse(pod, config(port(9000), port(8080, host_ip="127.0.0.1")), 11,
                    "hostPort 8080/tcp is in use by rig/web")
        must_refuse(pod, config(port(6786)), 7, "Weft's own")
        must_refuse(pod, config(port(6787, protocol="udp")), 7, "Weft's own")
        pod.sysctl("net/ipv6/conf/default/disable_ipv6", 1)
        must_refuse(pod, config(port(9000, host_ip="::")), 100, "disable_ipv6")
        wait_closed(self.node, self.address6, 9000)

    def repairs(self):
        key, before = f"{self.address} . tcp . 8080", handles(self.node)
        self.node.nft(f"""delete element inet weft host_ports {{ {key} }}
                          add element inet weft host_ports {{ {key} : {self.near.address} . 1 }}""")
        self.node.agent.wait_log(f"{self.address} TCP 8080 added to set host_ports")
        wait_reach(self.outside, self.address, 8080, self.server)
        assert handles(self.node) == before, "the table after the repair of one element"
        self.node.nft("flush ruleset\n" + self.node.run("nft", "list", "ruleset"))
        self.node.sysctl(LOCALNET.format(self.web.host_end), 0)
        self.node.nft("flush ruleset")
        self.node.ip("link set eth0 alias audit")
        self.node.agent.wait_log("route_localnet changed by another program")
        wait_reach(self.node, "127.0.0.1", 8080, self.server)

    def check_looks_at_the_maps(self):
        """A table that another program owns cannot be repaired."""
        def refusal():
            status, error = self.web.cni("CHECK", {**config(), "prevResult": self.web.result})
            return error["msg"] if status else NotYet("CHECK succeeds")
        assert not refusal(), "CHECK fails"
        with self.node.popen("nft", "-i", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as nft:
            nft.stdin.write(b"delete table inet weft; add table inet weft { flags owner; }\n")
            nft.stdin.flush()
            words = wait_until(refusal, 20, "CHECK to fail")
            assert "hostPort 3868/sctp at 10." in words, words
        wait_until(lambda: not refusal(), 20, "CHECK to succeed")

    def behind_a_firewall(self):
        self.node.nft("""table inet other {
            chain forward { type filter hook forward priority 0; policy drop; }
        }""")
        wait_until(lambda: "DNAT to" in self.node.run("nft", "list", "table", "inet", "other"), 20,
                   "our rules in that chain")
        must_reach(self.outside, self.address, 8080, self.server)
        self.node.nft("delete table inet other")

    def under_a_policy(self):
        load_policies([self.node], [{
            "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": {"name": "outside", "namespace": "rig"},
            "spec": {"podSelector": {}, "ingress": [
                {"from": [{"ipBlock": {"cidr": f"{OUTSIDE}/32"}}], "ports": [{"port": 80}]}]}}])
        pod = self.node.pod("judged").attach(config(port(8090)))
        with traffic.listen(pod, False, "tcp", 80) as server, \
                traffic.new_socket(self.near, False, socket.SOCK_STREAM) as refused:
            refused.connect_ex((self.address, 8090))  # if it passed, it would be accepted first
            must_reach(self.outside, self.address, 8090, server, OUTSIDE)
            for place, address in ((pod, self.address), (self.node, "127.0.0.1")):
                must_reach(place, address, 8090, server, self.node.overlay_address())
        pod.detach()
        load_policies([self.node], [])

    def restarts(self):
        agent, before, ports = self.node.agent, handles(self.node), shown(self.node, self.web)
        table = self.node.run("weftctl", "pods")
        assert "hostPorts: 3868->38/sctp, 5353->53/udp, 8080->80/tcp and 4 more" in table, table
        for lost in ((), ("pods.log",)):
            agent.kill()
            for name in lost:
                os.unlink(self.node.root(f"/run/weft/{name}"))
            agent.start()
            agent.wait_ready()
            agent.wait_log("kernel objects managed")
            assert handles(self.node) == before, f"the maps, without {lost}"
            assert lost or shown(self.node, self.web) == ports, "the ports differ"
            must_reach(self.outside, self.address, 8080, self.server)
            must_reach(self.outside, self.address6, 8080, self.server6)
            must_refuse(self.node.pods["refused"], config(port(8080)), 11, "in use by")

    def udp_follows_the_port(self):
        """One client keeps sending: before any pod, to a pod that dies without DEL, to the next."""
        node, target = self.node, (self.address, 514)
        with traffic.new_socket(self.outside, False, socket.SOCK_DGRAM) as client, \
                traffic.listen(self.outside, False, "udp", 514) as bystander, \
                traffic.new_socket(self.near, False, socket.SOCK_DGRAM) as near, \
                traffic.new_socket(self.outside, False, socket.SOCK_DGRAM) as customer, \
                traffic.listen(self.near, False, "udp", 515) as backend:
            # As kube-proxy would. Without its rule, only conntrack keeps this flow.
            node.nft(f"""table ip proxy {{ chain services {{
                type nat hook prerouting priority dstnat
                udp dport 514 dnat to {self.near.address}:515; }}; }}""")
            wait_datagram(customer, target, backend)
            node.nft("flush chain ip proxy services")
            with traffic.listen(node, False, "udp", 514) as daemon:
                wait_datagram(client, target, daemon)
            masqueraded = wait_datagram(near, (OUTSIDE, 514), bystander)
            for name in ("first", "second"):
                pod = node.pod(name).attach(config(port(514, 514, "udp"), port(514)))
                with traffic.listen(pod, False, "udp", 514) as server:
                    wait_datagram(client, target, server)
                node.ip(f"link del {pod.host_end}")
                wait_closed(node, self.address, 514)
            wait_datagram(customer, target, backend)
            node.nft("delete table ip proxy")
            bystander.sendto(b"y", masqueraded)
            receive(near, "the answer of another host's port 514")

    def as_many_as_allowed(self):
        pod = self.node.pod("many").attach(config(*(port(20000 + i) for i in range(1024))))
        with traffic.listen(pod, True, "tcp", 80) as server:
            must_reach(self.outside, self.address6, 21023, server)
        assert len(shown(self.node, pod)) == 1024, "ports in the status"
        pod.detach()

    def nothing_stays(self):
        self.web.detach()
        wait_until(lambda: shape(self.node) == self.plain or
                   NotYet(set(shape(self.node)) ^ set(self.plain)), 20, "the table as it was")
        assert "host_ports" not in "".join(self.plain), "a node without hostPorts has a map"


def test_host_ports():
    with dual.DualCluster(2, default_via="eth0") as cluster:
        dual.node_address(cluster.nodes[0])
        scene = Scene(cluster)
        dual.reach(scene.far, scene.web.address)
        for part in (scene.from_everywhere, scene.only_where_asked, scene.loopback_stays_closed,
                     scene.udp_is_answered, scene.addresses_come_and_go, scene.refusals,
                     scene.repairs, scene.behind_a_firewall, scene.udp_follows_the_port,
                     scene.restarts, scene.check_looks_at_the_maps, scene.under_a_policy,
                     scene.as_many_as_allowed, scene.nothing_stays):
            part()
            step(part.__name__.replace("_", " "))
