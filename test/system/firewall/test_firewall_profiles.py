# SPDX-License-Identifier: Apache-2.0
"""The real ufw and firewalld with Weft's profiles and the manual's commands. Each port opens for
the nodes and for no other host, and pods reach each other."""

import ipaddress
import os
import shutil

import pytest

from wefttest import SOURCE, Cluster, Skip, step, traffic, wait_until
from wefttest.install.blocks import Manual
from wefttest.layout import TOOLS
from wefttest.place import PATH
from wefttest.shared.diag_trace_hints import OWN_UFW

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25)]

FIREWALLD = shutil.which("firewalld", path=PATH)
PORTS = {("tcp", 6785), ("udp", 6785), ("udp", 6786)}
# It notes what has passed the firewall.
WITNESS = """table ip witness {
    set seen { type inet_proto . inet_service; flags dynamic; }
    chain in { type filter hook input priority 20; ip protocol { tcp, udp } \
        add @seen { ip protocol . th dport }; }
}"""
KNOCK = """import socket, sys
for port in range(6784, 6790):
    for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
        with socket.socket(type=kind) as s:
            s.settimeout(0.2)
            s.connect_ex((sys.argv[1], port)) or s.send(b"")
"""
# $0 is the unpacked package. The node gets a bus of its own, on which root may do everything.
OWN_FIREWALLD = """for top in /etc /usr/lib; do
    mkdir -p /tmp/u$top /tmp/w$top
    mount -t overlay -o lowerdir=$0$top:$top,upperdir=/tmp/u$top,workdir=/tmp/w$top x $top
done
mkdir -p /run/dbus
cat >/run/bus.conf <<END
<busconfig><listen>unix:path=/run/dbus/system_bus_socket</listen><policy context="default">
<allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>
END
dbus-daemon --config-file=/run/bus.conf --fork"""


def open_ports(node, source):
    node.nft(WITNESS)
    source.run("python3", "-c", KNOCK, node.address)
    seen = node.json("nft", "-j", "list", "set", "ip", "witness", "seen")["nftables"][1]["set"]
    node.nft("delete table ip witness")
    return {tuple(element["concat"]) for element in seen.get("elem", [])}


def type_manual(cluster, node, words):
    peer = cluster.router  # It is in the nodes' network.
    assert open_ports(node, peer) == set(), "open ports before the commands"
    text = Manual().take("docs/install/requirements.md", words).replace(
        "192.0.2.0/24", str(ipaddress.ip_interface(f"{node.address}/24").network))
    step(f"{node.name}# {text}{node.run('sh', '-ec', text)}")
    assert open_ports(node, peer) == PORTS, "ports that are open for a node"
    assert open_ports(node, cluster.outside) == set(), "ports that are open for a stranger"


class Guarded(Cluster):
    def start_agents(self, extra=()):
        """The firewalls come first, because Weft's own table would stop some knocks."""
        n1, n2 = self.nodes
        shutil.copytree(f"{SOURCE}/deploy/firewalls", f"{self.tools}/profiles")
        n1.run("sh", "-ec", OWN_UFW.replace("ufw allow 6785/tcp;", ""))
        n1.run("cp", f"{TOOLS}/profiles/weft.ufw", "/etc/ufw/applications.d")
        type_manual(self, n1, "ufw allow")
        n2.run("sh", "-ec", OWN_FIREWALLD, os.path.realpath(FIREWALLD).rpartition("/usr/")[0])
        server = n2.popen("firewalld", "--nofork", "--nopid", "--log-target=console")
        wait_until(lambda: n2.run("firewall-cmd", "--state", check=False).returncode == 0, 60,
                   "firewalld", [server], poll_s=1)
        n2.run("cp", f"{TOOLS}/profiles/weft.xml", "/usr/lib/firewalld/services")
        type_manual(self, n2, "firewall-cmd")
        super().start_agents(extra)


def test_firewall_profiles():
    if not (FIREWALLD and shutil.which("ufw", path=PATH)):
        raise Skip("ufw or firewalld is missing: deploy/install-packages ufw firewalld")
    with Guarded(2, default_via="eth0") as cluster:
        cluster.wait_connected()
        pods = [node.pod("web").attach() for node in cluster.nodes]
        for pod, other in (pods, reversed(pods)):
            traffic.start_server(other, "tcp", other.name, 80)
            traffic.ask(pod, other.address, 80)
            step(pod.node.run("weftctl", "status", "--wait", 60, timeout_s=90).splitlines()[0])
