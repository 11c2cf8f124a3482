# SPDX-License-Identifier: Apache-2.0
"""The real ufw and firewalld with Weft's profiles and the manual's commands. Exactly Weft's
ports open, and pods reach each other."""

import os
import pathlib
import shutil

import pytest

from wefttest import SOURCE, Cluster, step, traffic, wait_until
from wefttest.firewalls import enable_ufw, wait_no_own_fault, wait_own_fault
from wefttest.front import wait_seen
from wefttest.install.blocks import Manual
from wefttest.layout import OUTSIDE, RANGE, TOOLS
from wefttest.names import add_container
from wefttest.place import PATH

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.25)]

PORTS = {("tcp", 785), ("udp", 785), ("tcp", 6785), ("udp", 6785), ("udp", 6786), ("udp", 6788)}
# It notes what has passed the firewall.
WITNESS = """table ip witness {
    set seen { type inet_proto . inet_service; flags dynamic; }
    chain in { type filter hook input priority 20; ip protocol { tcp, udp } \
        add @seen { ip protocol . th dport }; }
}"""
KNOCK = """import socket, sys
for port in 785, *range(6784, 6790):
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


def assert_manual_opens_ports(cluster, node, words):
    peer = cluster.outside  # a node may be anywhere
    assert open_ports(node, peer) == set()
    text = Manual().take("docs/install/requirements.md", words)
    step(f"{node.name}# {text}{node.run('sh', '-ec', text)}")
    assert open_ports(node, peer) == PORTS


@pytest.fixture(scope="module")
def cluster():
    """The agents start last, because Weft's own table would stop some knocks."""
    if not all(shutil.which(name, path=PATH) for name in ("ufw", "firewalld")):
        pytest.skip("ufw or firewalld is missing: deploy/packaging/install-packages ufw firewalld")
    with Cluster(2, start=False, default_via="eth0") as made:
        shutil.copytree(f"{SOURCE}/deploy/firewalls", f"{made.tools}/profiles")
        yield made


def test_ufw(cluster):
    node = cluster.nodes[0]
    enable_ufw(node)
    node.run("cp", f"{TOOLS}/profiles/weft.ufw", "/etc/ufw/applications.d")
    assert_manual_opens_ports(cluster, node, "ufw allow")


def test_firewalld(cluster):
    node, program = cluster.nodes[1], os.path.realpath(shutil.which("firewalld", path=PATH))
    node.run("sh", "-ec", OWN_FIREWALLD, program.rpartition("/usr/")[0])
    server = node.popen("firewalld", "--nofork", "--nopid", "--log-target=console")
    wait_until(lambda: node.run("firewall-cmd", "--state", check=False).returncode == 0, 120,
               "firewalld", [server], poll_s=1)
    node.run("cp", f"{TOOLS}/profiles/weft.xml", "/usr/lib/firewalld/services")
    assert_manual_opens_ports(cluster, node, "firewall-cmd")


def assert_pods_reach_each_other(cluster):
    pods = [node.pods["web"] for node in cluster.nodes]
    with traffic.serving(pods, 80):
        for pod, other in (pods, reversed(pods)):
            traffic.ask(pod, other.address, 80)
            pod.node.weftctl("status", "--wait", 60, timeout_s=90)


def test_pods_reach_each_other_through_both(cluster):
    cluster.start_agents()
    cluster.wait_connected()
    for node in cluster.nodes:
        node.pod("web").attach()
    assert_pods_reach_each_other(cluster)


def test_command_from_status_restores_the_policy(cluster):
    node = cluster.nodes[1]
    node.run("sh", "-ec", f"""firewall-cmd --permanent --delete-policy=weft
                              firewall-cmd --permanent --remove-source={RANGE}
                              firewall-cmd --reload""")
    node.run("sh", "-c", wait_own_fault(node, "--new-policy=weft"))
    wait_no_own_fault(node)
    assert_pods_reach_each_other(cluster)


def test_published_port_passes_both(cluster):
    """ufw is on the front node. A zone that does not forward within itself needs one more rule,
    which status gives."""
    front, node = cluster.nodes
    site = add_container(node, "site", "shop")
    front.weftctl("publish", "443,443/udp", "site", "--network=shop", "via", front.name)
    wait_seen(cluster.outside, front.address, 443, site, OUTSIDE)
    node.run("sh", "-ec", "firewall-cmd --permanent --remove-forward; firewall-cmd --reload")
    node.run("sh", "-ec", wait_own_fault(node, "visitors of published ports"))
    wait_no_own_fault(node)
    wait_seen(cluster.outside, front.address, 443, site, OUTSIDE)
    front.weftctl("publish", "remove", "443,443/udp")


def test_firewalld_still_loads_after_weft_is_removed(cluster):
    node = cluster.nodes[1]
    node.run("sh", "-s", "keep-firewalld-service",
             stdin=pathlib.Path(SOURCE, "deploy/packaging/weft-host").read_text())
    node.run("rm", "/usr/lib/firewalld/services/weft.xml")
    node.run("firewall-cmd", "--check-config")
    node.run("firewall-cmd", "--reload")
