# SPDX-License-Identifier: Apache-2.0
"""Another program changes Weft's objects in the kernel. Each change is noticed, repaired in one
pass, and logged. test/drivers/kernel_test.c stands in for the agent."""

import re

import pytest

from wefttest.kernel_node import METRIC_LAST
from wefttest.layout import RANGE
from wefttest.screens import masked_pods

pytestmark = pytest.mark.cores(0.5)

BLOCK, METRIC = "10.32.0.64/26", 2 * 32 + 26  # of the route to the peer
WRONG_MAC = "02:00:00:00:00:77"


@pytest.fixture(scope="module", autouse=True)
def pod(kernel):
    kernel.apply()
    kernel.attach("b")
    made = kernel.attach("a")
    kernel.quiet_pass("after the pods were wired")
    return made


def handle_of(node, comment):
    return next(item["rule"]["handle"] for item in node.weft_table()
                if "rule" in item and comment in item["rule"].get("comment", ""))


@pytest.fixture
def assert_repairs(kernel, peer, pod, screen):
    """Fills in the names of a shell command, runs it, and pins the warning about `value`."""
    def run(value, command):
        names = {"block": BLOCK, "metric": METRIC, "range": RANGE, "last": METRIC_LAST,
                 "mac": WRONG_MAC, "hop": kernel.next_hop(peer), "own": kernel.overlay,
                 "peer": peer, "pod": pod, "conf": "/proc/sys/net/ipv4/conf"}
        warning = kernel.assert_repairs(
            value.format(**names),
            lambda: kernel.node.network_only().run("sh", "-ec", command.format(**names)))
        screen(masked_pods(re.sub(r" \[[0-9a-f]{8}\]", "", warning)))  # the hash of a rule
    return run


def cases(**by_name):
    return pytest.mark.parametrize("value, command", by_name.values(), ids=by_name.keys())


@cases(
    deleted=("{block}", "ip route del {block}"),
    changed=("{block}", "ip route replace {block} metric {metric} dev weft-vx proto 87"),
    added=("10.40.0.0/16", "ip route add 10.40.0.0/16 dev weft-vx proto 87"),
    unreachable=("{range}", "ip route del unreachable {range} metric {last}"),
    to_pod=("{pod.address}/32", "ip route del {pod.address}"),
    to_gateway=("169.254.1.1/32", "ip route del 169.254.1.1"))
def test_route(assert_repairs, value, command):
    assert_repairs(value, command)


@cases(
    of_pod=("{pod.address}", "ip neigh replace {pod.address} lladdr {mac} dev {pod.host_if}"),
    deleted=("{hop}", "ip neigh del {hop} dev weft-vx"),
    changed=("{hop}", "ip neigh replace {hop} lladdr {mac} dev weft-vx"),
    added=("169.254.9.9", "ip neigh add 169.254.9.9 lladdr {mac} dev weft-vx"))
def test_neighbour(assert_repairs, value, command):
    assert_repairs(value, command)


@cases(
    deleted=("{own}/32", "ip addr del {own}/32 dev weft-vx"),
    added=("10.99.0.1/32", "ip addr add 10.99.0.1/32 dev weft-vx"),
    on_host_veth=("10.99.0.2/32", "ip addr add 10.99.0.2/32 dev {pod.host_if}"))
def test_address(assert_repairs, value, command):
    assert_repairs(value, command)


@cases(
    deleted=("{peer.vtep}", "bridge fdb del {peer.vtep} dev weft-vx"),
    changed=("{peer.vtep}", "bridge fdb replace {peer.vtep} dev weft-vx dst 192.168.56.99"),
    added=("{mac}", "bridge fdb add {mac} dev weft-vx dst 192.168.56.99"))
def test_forwarding_entry(assert_repairs, value, command):
    assert_repairs(value, command)


@cases(
    mtu=("weft-vx", "ip link set weft-vx mtu 1400"),
    mac=("weft-vx", "ip link set weft-vx address {mac}"),
    down=("weft-vx", "ip link set weft-vx down"),
    deleted=("weft-vx", "ip link del weft-vx"),
    host_veth_down=("{pod.host_if}", "ip link set {pod.host_if} down"),
    host_veth_alias=("{pod.host_if}", "ip link set {pod.host_if} alias other"))
def test_link(assert_repairs, value, command):
    assert_repairs(value, command)


@cases(
    other_card=("eth1", "echo 0 >{conf}/eth1/forwarding"),
    underlay=("eth0", "echo 0 >{conf}/eth0/forwarding"),
    tunnel=("weft-vx", "echo 0 >{conf}/weft-vx/forwarding"),
    tunnel_rp_filter=("weft-vx", "echo 1 >{conf}/weft-vx/rp_filter"),
    host_veth_rp_filter=("{pod.host_if}", "echo 0 >{conf}/{pod.host_if}/rp_filter"),
    host_veth_proxy_arp=("{pod.host_if}", "echo 0 >{conf}/{pod.host_if}/proxy_arp"))
def test_sysctl(assert_repairs, value, command):
    assert_repairs(value, command)


def test_ip_forward_switched_on_and_off(kernel):
    """A script of the host may well do this. It sets the value of every device."""
    kernel.node.sysctl("net/ipv4/ip_forward", 1)
    kernel.assert_repairs("eth0", lambda: kernel.node.sysctl("net/ipv4/ip_forward", 0))


@cases(
    deleted=("inet weft", "nft delete table inet weft"),
    dormant=("inet weft", "nft 'add table inet weft {{ flags dormant; }}'"),
    rule_added=("inet weft", "nft insert rule inet weft postrouting_filter accept"),
    policy=("inet weft", "nft 'add chain inet weft postrouting_filter {{ policy drop; }}'"),
    chain_added=("mine", "nft add chain inet weft mine"),
    set_added=("mine", "nft 'add set inet weft mine {{ type ipv4_addr; }}'"),
    pod=("{pod.address}", "nft delete element inet weft pods {{ {pod.host_if} . {pod.address} }}"),
    member=("{peer.address}", "nft delete element inet weft members {{ {peer.address} }}"),
    port=("weft_ports", "nft delete element inet weft weft_ports {{ udp . 6785 }}"))
def test_table(assert_repairs, value, command):
    assert_repairs(value, command)


@cases(deleted=("not the pod's own address", "delete rule inet weft from_pods handle {}"),
       replaced=("127.0.0.0/8", "replace rule inet weft prerouting handle {} accept"))
def test_rule(kernel, assert_repairs, value, command):
    assert_repairs(value, "nft " + command.format(handle_of(kernel.node, value)))


def test_extra_element_costs_one_message(kernel):
    kernel.drain()
    kernel.node.nft("add element inet weft members { 192.168.56.99 }")
    kernel.wait_news("drift")
    assert kernel.good_pass()["sent"] == 1


def test_other_tables_are_left_alone(kernel):
    kernel.quiet_pass("before another table comes")
    kernel.node.nft("table ip other { chain input { type filter hook input priority 0; }; }")
    assert not kernel.news(100)["drift"]
    kernel.quiet_pass("beside another table")
    assert "ip other" in kernel.node.run("nft", "list", "tables")


def test_route_of_another_program_is_named_and_not_replaced(kernel, peer, screen):
    node, theirs = kernel.node, f"{BLOCK} metric {METRIC} via {kernel.next_hop(peer)} dev weft-vx"
    node.ip(f"route replace {theirs} onlink proto static")
    kernel.wait_news("drift")
    screen(kernel.make_pass()["text"])
    assert "proto static" in node.run("ip", "route", "show", BLOCK)
    node.ip(f"route del {theirs}")
    kernel.wait_news("drift")
    kernel.good_pass()
    kernel.quiet_pass("after another's route went away")


@pytest.mark.parametrize("theirs", ["169.254.1.1", "169.254.0.0/16"])
def test_route_of_the_host_to_the_gateways_address_comes_first(kernel, theirs):
    """The host may have a device at the address of the pods' gateway."""
    for verb, device in (("add", "eth1"), ("del", "weft-vx")):
        kernel.node.ip(f"route {verb} {theirs} dev eth1")
        kernel.good_pass()
        assert kernel.node.route_to("169.254.1.1")[0] == device


def test_lost_notification_is_made_up_for(kernel, pod):
    """The one about our route is lost behind those of another program."""
    kernel.drain()
    kernel.node.ip("".join(f"route {verb} 192.0.2.1 dev eth1 table 9\n"
                           for verb in ("add", "del")) * 30000 + f"route del {pod.address}")
    assert kernel.wait_news("drift")["pods"], "the socket has not overrun"
    kernel.drain()
    assert kernel.driver.ask("due")["repaired"] == 1


def test_no_member_is_removed_until_the_peers_are_known(kernel):
    """Not even with a set that is made anew."""
    node, stranger = kernel.node, "192.168.56.98"
    kernel.driver.kill()
    node.nft("flush table inet weft; delete set inet weft members\n"
             f"add set inet weft members {{ type ipv4_addr; elements = {{ {stranger} }}; }}")
    kernel.settings["peers_known"] = 0
    kernel.restart()
    for known in (0, 1):
        kernel.settings["peers_known"] = known
        kernel.apply()
        members = node.run("nft", "list", "set", "inet", "weft", "members")
        assert (stranger in members) == (not known)
        assert "size" in members


def test_table_of_another_owner_is_told_from_other_failures(kernel):
    assert kernel.good_pass()["no_table"] == ""
    with kernel.table_taken():
        assert kernel.make_pass()["failed"]
    kernel.good_pass()
