# SPDX-License-Identifier: Apache-2.0
"""Breaks each row of `weftctl doctor` that concerns one machine, and runs the printed command. A
function's text says which breakage is faked; doctors.py says which programs are."""

import os
import re
import signal
import sys

import pytest

from wefttest import Cluster, doctors, step
from wefttest.doctors import (
    CONF,
    FAKES,
    Behind,
    configure,
    follow_hint,
    troubles,
    wait_finding,
    write,
)
from wefttest.firewalls import DOCKER, REJECT, load
from wefttest.layout import RANGE, TOOLS
from wefttest.shared.doctor_doctor import SERVICES

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25),
              pytest.mark.time_limit(600)]

AGENT = ("agent",)
WEAVE = """import socket
with socket.create_server(("127.0.0.1", 6784)) as server:
    while True:
        with server.accept()[0] as client:
            client.recv(999)
            client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\nVersion: 2.8.1\\n\\n  Service: router\\n")
"""
NFT_SERVICES = """table ip kube-proxy {{
    set cluster-ips {{ type ipv4_addr; elements = {{ {service} }}; }}
    chain mark-for-masquerade {{ meta mark set 0x4000; }}
    chain service-2QRHZV4L-default/kubernetes/tcp/https {{
        ip daddr @cluster-ips ip saddr != {cidr} jump mark-for-masquerade
    }}
}}"""


def check_agent(rig, node):
    node.agent.kill()
    follow_hint(node, "agent", "is not running")
    node.agent.process.send_signal(signal.SIGSTOP)
    follow_hint(node, "agent", "does not answer")
    node.agent.kill()
    configure(rig, node, SECRET_FILE="/etc/weft/none")
    wait_finding(node, "agent", "secret does not exist")


def check_forward(rig, node):
    for how in ("iptables-nft", "iptables-legacy"):
        load(node, how, REJECT)
        follow_hint(node, "forward", "drops pods' packets", "(?i)10.32.0.0/12.*accept")
        load(node, how, "*filter\n:FORWARD ACCEPT\nCOMMIT\n")
    node.agent.kill()
    configure(rig, node, OPEN_FORWARD='"off"')
    load(node, "iptables-nft", DOCKER)
    follow_hint(node, "forward", "ip filter FORWARD", "10.32.0.0/12.*accept", but=AGENT)


def check_conditions(_, node):
    """It claims no more than it has judged, and names the next step."""
    node.nft("table inet mine { chain f { type filter hook forward priority 0; "
             "meta length > 1000 drop; }; }")
    text = node.run("weftctl", "doctor", "-v")
    assert "rules with conditions are not judged" in " ".join(text.split()), f"it says:\n{text}"
    assert re.search("^next: .*test --pods.*trace FROM TO PORT'$", text.splitlines()[-1]), text


def check_routing(_, node):
    pod = node.pod("web").attach()
    node.ip("rule add pref 100 fwmark 0x80000/0xff0000 unreachable\n"
            f"rule add pref 101 to {RANGE} iif eth1 prohibit\n"
            f"rule add pref 102 from {RANGE} to 169.254.169.254 prohibit\n"
            f"rule add pref 103 from 203.0.113.0/24 to {RANGE} prohibit\n"
            f"rule add pref 200 to {RANGE} lookup main\n"
            "rule add pref 201 to 10.0.0.0/8 unreachable\nrule add pref 40000 blackhole")
    assert troubles(node) == [], "findings for rules that packets between pods do not meet"
    before = node.run("ip", "rule")
    for rule in (f"to {pod.address}/32 blackhole", f"from {pod.address}/32 prohibit",
                 "to 10.32.0.0/11 unreachable"):
        node.ip(f"rule add pref 100 {rule}")
        follow_hint(node, "routing", f"pref 100 {rule}")
        assert node.run("ip", "rule") == before, "the rules after the fix"
    node.ip("rule add pref 50 lookup 7777\nroute add 203.0.113.0/24 dev eth1 table 7777")
    assert troubles(node) == [], "findings for a table without pods' addresses"
    # The default route is never without a shield here, or the agent's own check might see it.
    throw = "throw 10.0.0.0/8 table 7777"
    for harmless in (f"route add {throw}\nroute add default dev eth1 table 7777",
                     f"rule add pref 40 lookup main suppress_prefixlength 0\nroute del {throw}"):
        node.ip(harmless)
        assert troubles(node) == [], f"findings after {harmless}"
    node.ip("rule del pref 40")
    follow_hint(node, "routing", "pref 50 lookup 7777")
    assert pod.host_end in node.run("ip", "route", "get", pod.address), "the way after the fix"
    node.ip("rule del pref 50\nrule del pref 49\nroute flush table 7777")


def check_nic(_, node):
    """A bridge stands for the NIC. No driver here has a receive hash, or is vmxnet3."""
    node.ip(f"link add br0 up type bridge\naddr flush dev eth0\nlink set eth0 master br0\n"
            f"addr add {node.address}/24 dev br0")
    doctors.wait_healthy(node)
    node.run("ethtool", "-K", "br0", "gro", "off")
    follow_hint(node, "nic", "rx-gro is off on br0")


def check_pods(_, node):
    node.agent.kill()
    node.sysctl("net/ipv6/conf/all/forwarding", 1)
    node.agent.start("--families", "v4,v6")
    node.agent.wait_ready()
    pod, two, own = (node.pod(name).attach() for name in ("web", "two", "own"))
    assert two.cni("ADD", CNI_IFNAME="net1")[0] == 0, "the second interface"
    own.ip("link add vpn up type veth peer name far\nroute replace default dev vpn")

    def levels():
        return [f["level"] for f in doctors.examine(node, "-v") if f["check"] == "pods"]

    def routes():
        return pod.run("sh", "-c", "ip route; ip -6 route show default; ip neigh show nud permanent"
                       " | sort").replace(" linkdown", "")

    assert levels() == ["well"], "pods with a second interface or their own default route"
    before = routes()
    for damage, words in (("route flush table main", "has no IPv4 route"),
                          ("route del ::/0", "has no IPv6 route"),
                          (f"addr del {pod.address}/32 dev eth0", "has lost its IPv4 address"),
                          ("link set eth0 down", "has its link down")):
        pod.ip(damage)
        follow_hint(node, "pods", f"{pod.address} {words}", pod.host_end)
        assert routes() == before, "the pod's routes after the fix"
    node.run("ip", "-6", "rule", "add", "pref", 9, "to", pod.address6, "blackhole")
    follow_hint(node, "routing", f"{pod.address6}/128 blackhole")
    two.ip("route flush table main")
    assert wait_finding(node, "pods", two.address)["command"] == "", "a command for two links"
    two.detach()
    assert two.cni("DEL", CNI_IFNAME="net1")[0] == 0, "the second interface's end"
    pod.ip("route flush table main")
    own.detach()
    own.ip(f"link add eth0 index {pod.link('eth0')['ifindex']} type bridge")
    for stranger in (f"touch {pod.path}; mount --bind /tmp/own", "mkfifo", "ln -s /tmp/web"):
        place = Behind(node, f"touch /tmp/web /tmp/own; mount --bind {pod.path} /tmp/web\n"
                       f"mount --bind {own.path} /tmp/own; mount -t tmpfs ns /run/netns\n"
                       f"{stranger} {pod.path}")
        found = [f["level"] for f in doctors.examine(place) if f["check"] == "pods"]
        assert found == ["unseen"], f"a pod's path after {stranger}"


def check_sysctl(rig, node):
    write(node, "/etc/sysctl.d/10-router.conf", "net.ipv4.ip_forward=1\n")
    write(node, "/etc/sysctl.d/60-hard.conf", "# hardening\nnet.ipv4.ip_forward = 0\n")
    assert troubles(node) == [], "findings for a file that has done no harm"
    node.sysctl("net/ipv4/ip_forward", 1)
    node.sysctl("net/ipv4/ip_forward", 0)
    follow_hint(node, "sysctl", "line 2 of /etc/sysctl.d/60-hard.conf", "60-hard")
    node.agent.kill()
    node.sysctl("net/ipv4/conf/eth0/forwarding", 0)
    follow_hint(node, "sysctl", "forwarding is off on eth0", "eth0/forwarding")
    node.agent.kill()
    configure(rig, node, PEER="198.51.100.77")
    node.sysctl("net/ipv4/conf/all/rp_filter", 1)
    assert troubles(node, AGENT) == [], "findings for rp_filter with one way"
    node.ip("route add 198.51.100.77 via 10.0.2.2")
    follow_hint(node, "sysctl", "rp_filter is 1 on eth0", "eth0/rp_filter|99-weft", but=AGENT,
         place=Behind(node, "mount -o remount,bind,rw /proc/sys"))


def check_modules(_, node):
    """Faked: the list of a kernel's modules. vm/test_modules.py has real ones."""
    where = f"/tmp/lib/modules/{os.uname().release}"
    write(node, f"{where}/modules.builtin", "kernel/net/netfilter/nf_tables.ko\n")
    write(node, f"{where}/modules.dep", "kernel/net/netfilter/nf_conntrack.ko.xz:\n")
    node.agent.kill()
    place = Behind(node, "mount -t overlay -o lowerdir=/tmp/lib:/usr/lib lib /usr/lib\n"
                   "mount -t tmpfs modules /sys/module")
    follow_hint(node, "modules", "lacks vxlan", place=place, but=AGENT, fakes={
        f"apt-get install --reinstall linux-image-{os.uname().release}":
        lambda: write(node, f"{where}/modules.dep", "a/nf_conntrack.ko:\nb/vxlan.ko.zst:\n")})


def check_tables(_, node):
    """conntrack and neighbours. Faked: /proc, since these limits are the whole machine's."""
    place = Behind(node, "mount --bind /tmp/proc /proc")
    for name, text in (("sys/net/netfilter/nf_conntrack_count", "800"),
                       ("sys/net/netfilter/nf_conntrack_max", "1000"),
                       ("sys/net/ipv4/neigh/default/gc_thresh3", "10"),
                       ("net/stat/arp_cache", "entries allocs\n0000000a 00000001\n0000000a 0")):
        write(node, f"/tmp/proc/{name}", text + "\n")
    node.ip("\n".join(f"neigh add 10.0.2.{n} lladdr 2:0:0:0:0:1 dev eth1" for n in (8, 9)))
    assert troubles(place) == [], "findings at 80 %, and for permanent neighbours"
    write(node, "/tmp/proc/sys/net/netfilter/nf_conntrack_count", "801\n")
    follow_hint(node, "conntrack", "801 of 1000", "99-weft", place=place)
    node.ip("neigh del 10.0.2.9 dev eth1")
    follow_hint(node, "neighbours", "9 of 10", "99-weft", place=place)


def check_networks(rig, node):
    node.ip("link add cni0 type bridge")
    node.ip("link add port master cni0 type veth peer name pod")
    assert wait_finding(node, "networks", "cni0")["command"] == "", "a command for a used bridge"
    node.ip("link del port")
    follow_hint(node, "networks", "cni0", "cni0")
    node.ip("link add weave type bridge\naddr add 10.40.0.0/12 dev weave\nlink set weave up")
    assert [f["check"] for f in troubles(node)] == ["networks"], "findings for Weave's bridge"
    follow_hint(node, "networks", "Weave Net has left links", "weave")
    configure(rig, node, CNI_CONF_DIR="/tmp/cni/conf")
    write(node, "/tmp/cni/conf/05-cilium.conflist", "{}")
    doctors.restart(node)
    node.agent.wait_log("10-weft.conflist written")
    follow_hint(node, "networks", "05-cilium.conflist sorts before", "05-cilium")
    write(node, "/tmp/cni/conf/00-$(reboot).conf", "{}")
    assert wait_finding(node, "networks", "reboot")["command"] == "", "a command with that name"


def check_weave(_, node):
    """Faked: Weave's status page."""
    server = node.popen(sys.executable, "-c", WEAVE)
    finding = doctors.wait_finding(node, "weave", "Weave Net runs")
    assert (finding["level"], finding["command"]) == ("note", "weftctl migrate"), "its finding"
    server.kill()
    server.wait()
    doctors.wait_healthy(node)


def check_overlap(rig, node):
    pod = node.pod("shadowed").attach()
    node.ip(f"route prepend {pod.address} via 10.0.2.2")
    follow_hint(node, "overlap", "is in the way", f"^{pod.address} via")
    pod.detach()
    node.ip("route add 10.40.0.0/16 via 10.0.2.2\nroute add 10.64.0.0/16 via 10.0.2.2")
    follow_hint(node, "overlap", "10.40.0.0/16 on eth1", "weftd.conf|^unreachable 10.32")
    node.agent.kill()
    configure(rig, node)
    node.run("weftd", "--reset=force")
    finding = follow_hint(node, "overlap", "10.40.0.0/16 on eth1",
                   r"weftd.conf|weft-vx|10\.[89]\d|forwarding")
    assert "WEFT_RANGE=10.80.0.0/12" in finding["command"], "the first free range is not chosen"


def check_kube_proxy(rig, node):
    """Faked: kube-proxy, by rules of its shape, and kubectl, by a file."""
    node.agent.kill()
    configure(rig, node, KUBE="on", INIT="no")
    wait_finding(node, "kube-proxy", "no rules of kube-proxy")
    write(node, f"{FAKES}/kubectl", '#!/bin/sh\ncase "$*" in\n'
          '*get\\ configmap*) echo "clusterCIDR: 10.244.0.0/16,fd00::/48" ;;\n'
          f'replace*) cat >/tmp/replaced ;;\n*) exec {FAKES}/more/kubectl "$@" ;;\nesac\n', 0o755)
    write(node, f"{FAKES}/more/kubectl", doctors.FAKE, 0o755)
    for how in ("nft", "iptables-nft", "iptables-legacy"):
        def run_proxy(cidr, service="10.96.0.1", how=how):
            rules = "flush ruleset\n" + NFT_SERVICES if how == "nft" else SERVICES
            load(node, how, rules.format(service=service, cidr=cidr))

        node.nft("flush ruleset")
        run_proxy(RANGE, "10.43.0.1")
        assert wait_finding(node, "overlap", "the Service address 10.43.0.1")["command"] == "", (
            "a command that changes a member's range")
        run_proxy("10.244.0.0/16")
        follow_hint(node, "kube-proxy", "clusterCIDR is 10.244.0.0/16", "10.244.0.0|10.32.0.0",
                    but=AGENT,
             fakes={"kubectl -n kube-system rollout restart daemonset/kube-proxy":
                    lambda: run_proxy(re.split("[ ,]", doctors.read(node, "/tmp/replaced"))[1])})


def check_managers(_, node):
    """Faked: the managers, by their files in /run, and by an address that is removed."""
    index = node.json("ip", "-j", "link", "show", "weft-vx")[0]["ifindex"]
    write(node, f"/run/NetworkManager/devices/{index}", "[device]\nmanaged=true\n")
    write(node, f"/run/systemd/netif/links/{index}", "ADMIN_STATE=unmanaged\n")
    assert troubles(node) == [], "findings for managers that change nothing"
    node.ip("addr flush dev weft-vx")
    follow_hint(node, "managers", "NetworkManager manages", "conf.d/weft.conf",
         {"systemctl reload NetworkManager": lambda: None})
    write(node, f"/run/systemd/netif/links/{index}", "ADMIN_STATE=configured\n")
    follow_hint(node, "managers", "networkd manages", "00-weft.network",
         {"networkctl reload": lambda: None})


def check_disk(rig, node):
    node.agent.kill()
    configure(rig, node, STATE="/tmp/disk/weft")
    node.run("sh", "-ec", "mkdir /tmp/disk; mount -t tmpfs -o ro,size=9m disk /tmp/disk")
    follow_hint(node, "disk", "read-only", but=AGENT)
    node.run("fallocate", "-l", "9m", "/tmp/disk/journal")
    assert wait_finding(node, "disk", "is full")["command"] == "", "a command for another disk"
    node.run("mount", "--bind", "/tmp/disk", "/var/log")
    follow_hint(node, "disk", "is full", but=AGENT, fakes={
        "journalctl --vacuum-size=100M": lambda: node.run("rm", "/tmp/disk/journal")})


def check_cni(rig, node):
    configure(rig, node, CNI_BIN_DIR="/tmp/cni/bin", CNI_CONF_DIR="/tmp/cni/conf",
              CNI_SHIM=f"{TOOLS}/weft")
    doctors.restart(node)
    node.agent.wait_log("10-weft.conflist written")
    for name, words in (("bin/weft", "is missing"), ("conf/10-weft.conflist", "is missing")):
        os.unlink(node.root(f"/tmp/cni/{name}"))
        follow_hint(node, "cni", f"{name} {words}", f"{name}|conflist")
    write(node, "/tmp/cni/bin/weft", "an older one", 0o755)
    follow_hint(node, "cni", "another version", "bin/weft")


def check_underlay(rig, node):
    node.ip(f"addr del {node.address}/24 dev eth0\naddr add 192.168.56.99/24 dev eth0\n"
            "route add default via 192.168.56.1")
    follow_hint(node, "underlay", f"has the address {node.address}", "weftd.conf")
    configure(rig, node, NODE_IP="")
    node.ip("route replace default via 10.0.2.2")
    doctors.restart(node)
    follow_hint(node, "underlay", "10.0.2.15 on eth1", "weftd.conf")
    assert "192.168.56.99" in doctors.read(node, CONF), "the other card is not chosen"


def test_doctor_host():
    rows = (check_agent, check_forward, check_sysctl, check_modules, check_tables, check_networks,
            check_weave, check_overlap, check_kube_proxy, check_managers, check_disk, check_cni,
            check_underlay, check_conditions, check_routing, check_nic, check_pods)
    for row in (row for row in rows if not [] or row.__name__ in sys.argv):
        with Cluster(1, start=False, default_via="eth0") as rig:
            doctors.start_all(rig)
            rig.wait_connected()
            doctors.wait_healthy(rig.nodes[0])
            row(rig, rig.nodes[0])
            step(row.__name__)
