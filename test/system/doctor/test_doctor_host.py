# SPDX-License-Identifier: Apache-2.0
"""Breaks each row of `weftctl doctor` that concerns one machine, and runs the printed command. A
test's text says which breakage is faked; doctors.py says which programs are."""

import os
import re
import signal

import pytest

from wefttest import Cluster, doctors, wait_until
from wefttest.doctors import (
    CONF,
    FAKES,
    KUBE_PROXY_RULES,
    Behind,
    configure,
    follow_hint,
    troubles,
    wait_finding,
    write,
)
from wefttest.firewalls import DOCKER, REJECT, load, temporary_chain
from wefttest.layout import RANGE, TOOLS

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.5)]

AGENT = ("agent",)
NFT_SERVICES = """table ip kube-proxy {{
    set cluster-ips {{ type ipv4_addr; elements = {{ {service} }}; }}
    chain mark-for-masquerade {{ meta mark set 0x4000; }}
    chain service-2QRHZV4L-default/kubernetes/tcp/https {{
        ip daddr @cluster-ips ip saddr != {cidr} jump mark-for-masquerade
    }}
}}"""


@pytest.fixture
def cluster():
    with Cluster(1, start=False, default_via="eth0") as made:
        doctors.start_all(made)
        made.wait_connected()
        doctors.wait_healthy(made.nodes[0])
        yield made


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


def restart_with_cni(cluster, node, **settings):
    configure(cluster, node, CNI_CONF_DIR="/tmp/cni/conf", **settings)
    doctors.restart(node)
    wait_until(lambda: os.path.exists(node.root("/tmp/cni/conf/10-weft.conflist")), 60,
               "the CNI configuration", [node.agent.process])


def test_agent_is_dead_or_hangs(node, screen):
    node.agent.kill()
    screen(follow_hint(node, "agent")["what"], "dead")
    node.agent.process.send_signal(signal.SIGSTOP)
    screen(follow_hint(node, "agent")["what"], "hangs")


def test_agent_lacks_its_secret(cluster, node):
    node.agent.kill()
    configure(cluster, node, SECRET_FILE="/etc/weft/none")
    wait_finding(node, "agent", "secret file does not exist")


@pytest.mark.parametrize("how", ["iptables-nft", "iptables-legacy"])
def test_forward_chain_rejects(node, how):
    load(node, how, REJECT)
    follow_hint(node, "forward", "FORWARD", "(?i)10.32.0.0/12.*accept")


def test_forward_policy_drops_and_the_agent_may_not_open_it(cluster, node):
    node.agent.kill()
    configure(cluster, node, OPEN_FORWARD='"off"')
    load(node, "iptables-nft", DOCKER)
    follow_hint(node, "forward", "ip filter FORWARD", "10.32.0.0/12.*accept", but=AGENT)


def test_forward_rule_with_a_condition_is_not_judged(node, screen):
    """The doctor claims no more than it has judged, and names the next step."""
    with temporary_chain(node, "forward", "meta length > 1000 drop"):
        findings, text = doctors.examine(node, "-v"), node.weftctl("doctor", "-v")
    facts = [finding["what"] for finding in findings if finding["check"] == "forward"]
    screen("\n".join([*facts, text.splitlines()[-1]]))


@pytest.mark.parametrize("rule", ["to {pod}/32 blackhole", "from {pod}/32 prohibit",
                                  "to 10.32.0.0/11 unreachable"])
def test_routing_rule_is_told_from_those_that_pods_do_not_meet(node, rule):
    rule = f"pref 100 {rule.format(pod=node.add_pod('web').address)}"
    node.ip("rule add pref 100 fwmark 0x80000/0xff0000 unreachable\n"
            f"rule add pref 101 to {RANGE} iif eth1 prohibit\n"
            f"rule add pref 102 from {RANGE} to 169.254.169.254 prohibit\n"
            f"rule add pref 103 from 203.0.113.0/24 to {RANGE} prohibit\n"
            f"rule add pref 200 to {RANGE} lookup main\n"
            "rule add pref 201 to 10.0.0.0/8 unreachable\nrule add pref 40000 blackhole")
    assert troubles(node) == []
    before = node.run("ip", "rule")
    node.ip(f"rule add {rule}")
    follow_hint(node, "routing", rule)
    assert node.run("ip", "rule") == before


def test_routing_table_of_a_vpn(node):
    pod = node.add_pod("web")
    # The default route is never without a shield here, or the agent's own check might see it.
    throw = "throw 10.0.0.0/8 table 7777"
    for harmless in ("rule add pref 50 lookup 7777\nroute add 203.0.113.0/24 dev eth1 table 7777",
                     f"route add {throw}\nroute add default dev eth1 table 7777",
                     f"rule add pref 40 lookup main suppress_prefixlength 0\nroute del {throw}"):
        node.ip(harmless)
        assert troubles(node) == [], harmless
    node.ip("rule del pref 40")
    # The agent may notice only now that the default route leads through eth1.
    follow_hint(node, "routing", "pref 50 lookup 7777", "eth1/forwarding")
    assert pod.host_end in node.run("ip", "route", "get", pod.address)


def test_nic_without_gro(node):
    """A bridge stands for the NIC. No driver here has a receive hash, or is vmxnet3."""
    node.ip("link add br0 up type bridge\naddr flush dev eth0\nlink set eth0 master br0\n"
            f"addr add {node.address}/24 dev br0")
    node.agent.wait_log("the underlay interface or address has changed")
    doctors.wait_healthy(node)
    node.run("ethtool", "-K", "br0", "gro", "off")
    assert "br0" in follow_hint(node, "nic", "rx-gro")["what"]


@pytest.fixture
def pod(node):
    """It has both families."""
    node.sysctl("net/ipv6/conf/all/forwarding", 1)
    node.agent.restart("--families", "v4,v6", kill=True)
    return node.add_pod("web")


def levels_of_pods(place, *options):
    return [finding["level"] for finding in doctors.examine(place, *options)
            if finding["check"] == "pods"]


@pytest.mark.parametrize(("damage", "missing"), [
    ("route flush table main", "IPv4 route"), ("route del ::/0", "IPv6 route"),
    ("addr del {pod}/32 dev eth0", "IPv4 address"), ("link set eth0 down", "link")])
def test_pod_is_damaged(node, pod, damage, missing):
    def routes():
        return pod.run("sh", "-c", "ip route; ip -6 route show default; ip neigh show nud permanent"
                       " | sort").replace(" linkdown", "")
    before = routes()
    pod.ip(damage.format(pod=pod.address))
    assert missing in follow_hint(node, "pods", pod.address, pod.host_end)["what"]
    assert routes() == before


def test_pod_behind_a_rule_of_ipv6(node, pod):
    node.run("ip", "-6", "rule", "add", "pref", 9, "to", pod.address6, "blackhole")
    follow_hint(node, "routing", f"{pod.address6}/128 blackhole")


def test_pod_with_two_interfaces_or_its_own_default_route(node, pod):
    assert pod.cni("ADD", CNI_IFNAME="net1")[0] == 0
    node.add_pod("own").ip("link add vpn up type veth peer name far\nroute replace default dev vpn")
    assert levels_of_pods(node, "-v") == ["well"]
    pod.ip("route flush table main")
    assert wait_finding(node, "pods", pod.address)["command"] == ""


@pytest.mark.parametrize("stranger", [
    pytest.param("touch {path}; mount --bind /tmp/other {path}", id="other_namespace"),
    pytest.param("mkfifo {path}", id="fifo"), pytest.param("ln -s /tmp/web {path}", id="link")])
def test_pod_whose_path_leads_elsewhere_is_unseen(node, pod, stranger):
    pod.ip("route flush table main")
    other = node.pod("other")
    other.ip(f"link add eth0 index {pod.link('eth0')['ifindex']} type bridge")
    place = Behind(node, f"touch /tmp/web /tmp/other; mount --bind {pod.path} /tmp/web\n"
                   f"mount --bind {other.path} /tmp/other; mount -t tmpfs ns /run/netns\n"
                   + stranger.format(path=pod.path))
    assert levels_of_pods(place) == ["unseen"]


def test_sysctl_file_is_blamed_once_it_has_done_harm(node):
    write(node, "/etc/sysctl.d/10-router.conf", "net.ipv4.ip_forward=1\n")
    write(node, "/etc/sysctl.d/60-hard.conf", "# hardening\nnet.ipv4.ip_forward = 0\n")
    assert troubles(node) == []
    node.sysctl("net/ipv4/ip_forward", 1)
    node.sysctl("net/ipv4/ip_forward", 0)
    assert "line 2" in follow_hint(node, "sysctl", "/etc/sysctl.d/60-hard.conf", "60-hard")["what"]


def test_sysctl_forwarding_is_off(node):
    node.agent.kill()
    node.sysctl("net/ipv4/conf/eth0/forwarding", 0)
    follow_hint(node, "sysctl", "eth0", "eth0/forwarding")


def test_sysctl_rp_filter_matters_only_with_two_ways(cluster, node):
    node.agent.kill()
    configure(cluster, node, PEER="198.51.100.77")
    node.sysctl("net/ipv4/conf/all/rp_filter", 1)
    assert troubles(node, AGENT) == []
    node.ip("route add 198.51.100.77 via 10.0.2.2")
    follow_hint(node, "sysctl", "rp_filter", "eth0/rp_filter|99-weft", but=AGENT,
                place=Behind(node, "mount -o remount,bind,rw /proc/sys"))


def test_module_is_missing(node):
    """Faked: the list of a kernel's modules. kernel/test_modules.py has real ones."""
    where = f"/tmp/lib/modules/{os.uname().release}"
    write(node, f"{where}/modules.builtin", "kernel/net/netfilter/nf_tables.ko\n")
    write(node, f"{where}/modules.dep", "kernel/net/netfilter/nf_conntrack.ko.xz:\n")
    node.agent.kill()
    place = Behind(node, "mount -t overlay -o lowerdir=/tmp/lib:/usr/lib lib /usr/lib\n"
                   "mount -t tmpfs modules /sys/module")
    follow_hint(node, "modules", "vxlan", place=place, but=AGENT, fakes={
        f"apt-get install --reinstall linux-image-{os.uname().release}":
        lambda: write(node, f"{where}/modules.dep", "a/nf_conntrack.ko:\nb/vxlan.ko.zst:\n")})


def test_conntrack_and_neighbour_tables_above_80_percent(node):
    """Faked: /proc, since these limits are the whole machine's. Permanent neighbours are free."""
    place = Behind(node, "mount --bind /tmp/proc /proc")
    for name, text in (("sys/net/netfilter/nf_conntrack_count", "800"),
                       ("sys/net/netfilter/nf_conntrack_max", "1000"),
                       ("sys/net/ipv4/neigh/default/gc_thresh3", "10"),
                       ("net/stat/arp_cache", "entries allocs\n0000000a 00000001\n0000000a 0")):
        write(node, f"/tmp/proc/{name}", text + "\n")
    node.ip("\n".join(f"neigh add 10.0.2.{n} lladdr 2:0:0:0:0:1 dev eth1" for n in (8, 9)))
    assert troubles(place) == []
    write(node, "/tmp/proc/sys/net/netfilter/nf_conntrack_count", "801\n")
    follow_hint(node, "conntrack", "801 of 1000", "99-weft", place=place)
    node.ip("neigh del 10.0.2.9 dev eth1")
    follow_hint(node, "neighbours", "9 of 10", "99-weft", place=place)


@pytest.mark.parametrize("bridge", ["cni0", "weave"])
def test_bridge_of_another_network_is_removed_only_if_unused(node, bridge):
    node.ip(f"link add {bridge} type bridge\nlink add port master {bridge} type veth peer name pod")
    assert wait_finding(node, "networks", bridge)["command"] == ""
    node.ip("link del port")
    follow_hint(node, "networks", bridge, bridge)


def test_configuration_of_another_network_sorts_first(cluster, node):
    write(node, "/tmp/cni/conf/05-cilium.conflist", "{}")
    restart_with_cni(cluster, node)
    follow_hint(node, "networks", "05-cilium.conflist", "05-cilium")
    write(node, "/tmp/cni/conf/00-$(reboot).conf", "{}")
    assert wait_finding(node, "networks", "reboot")["command"] == ""


def test_route_shadows_a_pod(node):
    pod = node.add_pod("shadowed")
    node.ip(f"route prepend {pod.address} via 10.0.2.2")
    # Before the agent has noticed, doctor already has another finding about this address.
    follow_hint(node, "overlap", f"route to {pod.address}/32", f"^{pod.address} via")


def test_network_overlaps_the_range(cluster, node):
    """A member avoids that network. A new node takes the first free range."""
    node.ip("route add 10.40.0.0/16 via 10.0.2.2\nroute add 10.64.0.0/16 via 10.0.2.2")
    follow_hint(node, "overlap", "10.40.0.0/16 on eth1", "weftd.conf|^unreachable 10.32")
    node.agent.kill()
    configure(cluster, node)
    node.run("weftd", "--reset=force")
    finding = follow_hint(node, "overlap", "10.40.0.0/16 on eth1",
                          r"weftd.conf|weft-vx|wf-mirror|10\.1[12]\d|forwarding")
    assert "WEFT_RANGE=10.112.0.0/12" in finding["command"]


@pytest.mark.parametrize("how", ["nft", "iptables-nft", "iptables-legacy"])
def test_kube_proxy_is_missing_or_has_other_ranges(cluster, node, how):
    """Faked: kube-proxy, by rules of its shape, and kubectl, by a file."""
    def run_proxy(cidr, service="10.96.0.1"):
        rules = "flush ruleset\n" + NFT_SERVICES if how == "nft" else KUBE_PROXY_RULES
        load(node, how, rules.format(service=service, cidr=cidr))

    node.agent.kill()
    configure(cluster, node, KUBE="on", INIT="no", RANGE=RANGE)
    wait_finding(node, "kube-proxy", "no kube-proxy rules")
    write(node, f"{FAKES}/kubectl", '#!/bin/sh\ncase "$*" in\n'
          '*get\\ configmap*) echo "clusterCIDR: 10.244.0.0/16,fd00::/48" ;;\n'
          f'replace*) cat >/tmp/replaced ;;\n*) exec {FAKES}/more/kubectl "$@" ;;\nesac\n', 0o755)
    write(node, f"{FAKES}/more/kubectl", doctors.FAKE, 0o755)
    node.nft("flush ruleset")
    run_proxy(RANGE, "10.43.0.1")
    assert wait_finding(node, "overlap", "10.43.0.1")["command"] == "", "a member's range is fixed"
    run_proxy("10.244.0.0/16")
    follow_hint(node, "kube-proxy", "10.244.0.0/16", "10.244.0.0|10.32.0.0", but=AGENT, fakes={
        "kubectl -n kube-system rollout restart daemonset/kube-proxy":
        lambda: run_proxy(re.split("[ ,]", doctors.read(node, "/tmp/replaced"))[1])})


def test_network_managers_are_blamed_once_they_have_done_harm(node):
    """Faked: the managers, by their files in /run, and by an address that is removed."""
    index = node.json("ip", "-j", "link", "show", "weft-vx")[0]["ifindex"]
    write(node, f"/run/NetworkManager/devices/{index}", "[device]\nmanaged=true\n")
    write(node, f"/run/systemd/netif/links/{index}", "ADMIN_STATE=unmanaged\n")
    assert troubles(node) == []
    node.ip("addr flush dev weft-vx")
    follow_hint(node, "managers", "NetworkManager", "conf.d/weft.conf",
                {"systemctl reload NetworkManager": lambda: None})
    write(node, f"/run/systemd/netif/links/{index}", "ADMIN_STATE=configured\n")
    follow_hint(node, "managers", "networkd", "00-weft.network",
                {"networkctl reload": lambda: None})


def test_disk_is_read_only_or_full(cluster, node):
    """Only a disk that holds the journal can be freed by a command."""
    node.agent.kill()
    configure(cluster, node, STATE="/tmp/disk/weft")
    node.run("sh", "-ec", "mkdir /tmp/disk; mount -t tmpfs -o ro,size=9m disk /tmp/disk")
    follow_hint(node, "disk", "read-only", but=AGENT)
    node.run("fallocate", "-l", "9m", "/tmp/disk/journal")
    assert wait_finding(node, "disk", "full")["command"] == ""
    node.run("mount", "--bind", "/tmp/disk", "/var/log")
    follow_hint(node, "disk", "full", but=AGENT, fakes={
        "journalctl --vacuum-size=100M": lambda: node.run("rm", "/tmp/disk/journal")})


@pytest.mark.parametrize(("name", "damage"), [
    ("bin/weft", "rm"), ("conf/10-weft.conflist", "rm"), ("bin/weft", "echo an older one >")])
def test_cni_file_is_missing_or_old(cluster, node, screen, name, damage):
    restart_with_cni(cluster, node, CNI_BIN_DIR="/tmp/cni/bin", CNI_SHIM=f"{TOOLS}/weft")
    node.run("sh", "-ec", f"{damage} /tmp/cni/{name}")
    screen(follow_hint(node, "cni", name, f"{name}|conflist")["what"])


def test_underlay_address_is_gone_or_on_the_nat_card(cluster, node):
    node.ip(f"addr del {node.address}/24 dev eth0\naddr add 192.168.56.99/24 dev eth0\n"
            "route add default via 192.168.56.1")
    follow_hint(node, "underlay", node.address, "weftd.conf")
    configure(cluster, node, NODE_IP="")
    node.ip("route replace default via 10.0.2.2")
    doctors.restart(node)
    follow_hint(node, "underlay", "10.0.2.15 on eth1", "weftd.conf")
    assert "192.168.56.99" in doctors.read(node, CONF)
