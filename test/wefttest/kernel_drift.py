# SPDX-License-Identifier: Apache-2.0
"""What others change of Weft's in the kernel: each is heard, mended in one pass, and said."""

import subprocess

from wefttest import wait_until
from wefttest.kernel_node import METRIC_LAST
from wefttest.layout import RANGE


def check_drift_of_routes(kernel, peer):
    node, pod = kernel.node, kernel.pods[0]
    block = f"10.32.0.{peer.block}/26"
    metric = (peer.block // 64 + 1) * 32 + 26
    tunnel, hop = "dev weft-vx", kernel.next_hop(peer)
    for what, command in (
            (f"route to {block} deleted by another program", f"route del {block}"),
            (f"route to {block} changed", f"route replace {block} metric {metric} "
             f"{tunnel} proto 87"),
            ("route to 10.40.0.0/16 added", f"route add 10.40.0.0/16 {tunnel} proto 87"),
            (f"unreachable route {RANGE} deleted", f"route del unreachable {RANGE} metric "
             f"{METRIC_LAST}"),
            (f"route to {pod.address}/32 deleted", f"route del {pod.address}"),
            (f"neighbour {pod.address}", f"neigh replace {pod.address} lladdr 02:00:00:00:00:77 "
             f"dev {pod.host_if} nud permanent"),
            (f"neighbour {hop}", f"neigh del {hop} {tunnel}"),
            (f"neighbour {hop}", f"neigh replace {hop} lladdr "
             f"02:00:00:00:00:77 {tunnel} nud permanent"),
            ("neighbour 169.254.9.9", f"neigh add 169.254.9.9 lladdr 02:00:00:00:00:77 {tunnel} "
             "nud permanent"),
            (f"address {kernel.overlay}/32 deleted", f"addr del {kernel.overlay}/32 {tunnel}"),
            ("address 10.99.0.1/32 added", f"addr add 10.99.0.1/32 {tunnel}"),
            ("address 10.99.0.2/32 added", f"addr add 10.99.0.2/32 dev {pod.host_if}")):
        kernel.assert_repairs(what, lambda: node.ip(command))
    for what, command in (
            (f"forwarding entry {peer.vtep}", f"fdb del {peer.vtep} {tunnel}"),
            (f"forwarding entry {peer.vtep}", f"fdb replace {peer.vtep} {tunnel} dst 192.168.56.99 "
             "self permanent"),
            ("forwarding entry 02:00:00:00:00:66", f"fdb add 02:00:00:00:00:66 {tunnel} "
             "dst 192.168.56.99 self permanent")):
        kernel.assert_repairs(what, lambda: node.run("bridge", *command.split()))


def check_routes_of_others(kernel, peer):
    """Nobody's route is replaced: what is in the way is told."""
    node, block, hop = kernel.node, f"10.32.0.{peer.block}/26", kernel.next_hop(peer)
    theirs = f"{block} metric {(peer.block // 64 + 1) * 32 + 26} via {hop} dev weft-vx"
    node.ip(f"route replace {theirs} onlink proto static")
    kernel.wait_news("drift")
    said = kernel.make_pass()["text"]
    assert f"route to {block}: another program's" in said, f"with another's route: {said}"
    assert "proto static" in node.run("ip", "route", "show", block), "another's route was replaced"
    node.ip(f"route del {theirs}")
    kernel.wait_news("drift")
    kernel.good_pass()
    kernel.quiet_pass("after another's route went away")


def check_overrun(kernel, count=60000):
    """The notification about our route is lost behind those of another program."""
    kernel.drain()
    kernel.node.ip("".join(f"route {verb} 192.0.2.1 dev eth1 table 9\n"
                           for verb in ("add", "del")) * (count // 2) +
                   f"route del {kernel.pods[0].address}")
    assert kernel.wait_news("drift")["pods"], f"{count} notifications are no overrun"
    kernel.drain()
    assert kernel.driver.ask("due")["repaired"] == 1, "repairs after an overrun"


def check_gateway(kernel):
    """The host may have a device at the address of the pods' gateway: whoever leads there comes
    first, and gets nothing taken away."""
    node, gateway = kernel.node, "169.254.1.1"

    def way():
        return node.run("ip", "route", "get", gateway)
    kernel.assert_repairs(f"route to {gateway}/32 deleted", lambda: node.ip(f"route del {gateway}"))
    for theirs in (gateway, "169.254.0.0/16"):
        node.ip(f"route add {theirs} dev eth1")
        kernel.good_pass()
        assert "dev eth1" in way(), f"{theirs} was taken over: {way()}"
        node.ip(f"route del {theirs} dev eth1")
        kernel.good_pass()
        assert "dev weft-vx" in way(), f"after {theirs} went away: {way()}"


def check_drift_of_links(kernel):
    node, pod = kernel.node, kernel.pods[0]
    for what, command in (
            ("MTU of weft-vx", "link set weft-vx mtu 1400"),
            ("MAC of weft-vx", "link set weft-vx address 02:00:00:00:00:55"),
            ("state 'up' of weft-vx", "link set weft-vx down"),
            ("tunnel weft-vx deleted", "link del weft-vx"),
            (f"host veth {pod.host_if}: state 'up'", f"link set {pod.host_if} down")):
        kernel.assert_repairs(what, lambda: node.ip(command))
    kernel.assert_repairs(f"host veth {pod.host_if}: alias",
                     lambda: node.ip(f"link set {pod.host_if} alias other"))
    for what, key, value in (
            ("forwarding of eth1 switched off", "net/ipv4/conf/eth1/forwarding", 0),
            ("forwarding of eth0 switched off", "net/ipv4/conf/eth0/forwarding", 0),
            ("forwarding or source check of weft-vx", "net/ipv4/conf/weft-vx/forwarding", 0),
            ("forwarding or source check of weft-vx", "net/ipv4/conf/weft-vx/rp_filter", 1),
            (f"host veth {pod.host_if}: forwarding, source check or ARP",
             f"net/ipv4/conf/{pod.host_if}/rp_filter", 0),
            (f"host veth {pod.host_if}: forwarding, source check or ARP",
             f"net/ipv4/conf/{pod.host_if}/proxy_arp", 0)):
        kernel.assert_repairs(what, lambda: node.sysctl(key, value))

    # A script of the host may well do this: the value for all sets every device's.
    node.sysctl("net/ipv4/ip_forward", 1)
    kernel.assert_repairs("forwarding of eth0 switched off",
                     lambda: node.sysctl("net/ipv4/ip_forward", 0))


def check_drift_of_table(kernel, peer):
    node, pod = kernel.node, kernel.pods[0]

    def handle(comment):
        return next(i["rule"]["handle"] for i in node.weft_table()
                    if "rule" in i and comment in i["rule"].get("comment", ""))
    table = "inet weft"
    for what, command in (
            ("deleted by", f"delete table {table}"),
            ("rule 'not the pod's own address", "delete rule inet weft from_pods handle "
             f"{handle('not the pod')}"),
            ("rule '.*added", f"insert rule {table} postrouting_filter accept"),
            ("rule '127.0.0.0/8", "replace rule inet weft prerouting handle {} accept"),
            ("policy", f"add chain {table} postrouting_filter {{ policy drop; }}"),
            ("chain mine added", f"add chain {table} mine"),
            ("set mine", f"add set {table} mine {{ type ipv4_addr; }}"),
            ("flags", f"add table {table} {{ flags dormant; }}"),
            (f"{pod.address} of {pod.host_if} deleted",
             f"delete element {table} pods {{ {pod.host_if} . {pod.address} }}"),
            (f"{peer.address} deleted from set members",
             f"delete element {table} members {{ {peer.address} }}"),
            ("UDP 6785 deleted from set weft_ports",
             f"delete element {table} weft_ports {{ udp . 6785 }}")):
        if "{}" in command:
            command = command.format(handle("127.0.0.0/8"))
        elif "from_pods" in command:
            command = f"delete rule inet weft from_pods handle {handle('not the pod')}"
        kernel.assert_repairs(what, lambda: node.nft(command), f"table inet weft.*{what}.*->")

    # An element too many is taken out again, without the whole table being written.
    kernel.drain()
    node.nft(f"add element {table} members {{ 192.168.56.99 }}")
    kernel.wait_news("drift")
    assert kernel.good_pass()["sent"] == 1, "messages that take one element out"

    # Other tables are none of our business, and nobody's rules but ours are touched.
    kernel.quiet_pass("before another table comes")
    node.nft("add table ip other\nadd chain ip other input { type filter hook input priority 0; }")
    assert not kernel.news(100)["drift"], "somebody else's table was taken for ours"
    kernel.quiet_pass("beside another table")
    assert "ip other" in node.run("nft", "list", "tables"), "another table went away"


def check_members_wait(kernel):
    """Until the peers are known, no member is removed: not even with a set that is made anew."""
    node, stranger = kernel.node, "192.168.56.98"
    kernel.driver.kill()
    node.nft("flush table inet weft; delete set inet weft members\n"
             f"add set inet weft members {{ type ipv4_addr; elements = {{ {stranger} }}; }}")
    kernel.settings["peers_known"] = 0
    kernel.restart()
    for known in (0, 1):
        kernel.settings["peers_known"] = known
        kernel.want()
        kernel.good_pass()
        members = node.run("nft", "list", "set", "inet", "weft", "members")
        assert (stranger in members, "size" in members) == (not known, True), members


def check_refused_table(kernel):
    """Another program's, which the kernel lets nobody else change, is in the way: told apart from
    other failures."""
    assert kernel.good_pass()["no_table"] == "", "why there is no table"
    owner = kernel.node.popen("nft", "-i", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    kernel.drain()
    owner.stdin.write(b"delete table inet weft; add table inet weft { flags owner; }\n")
    owner.stdin.flush()
    wait_until(lambda: "table inet weft" in kernel.make_pass()["no_table"], 30, "a refused table",
               [owner])
    owner.stdin.close()
    owner.wait()
    kernel.good_pass()
