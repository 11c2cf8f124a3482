# SPDX-License-Identifier: Apache-2.0
"""The kernel side of io/ on real namespaces, without core and agent: test/drivers/kernel_test.c
programs two nodes and their pods with CAP_NET_ADMIN alone, no_new_privs and a read-only /proc/sys,
from ip_forward=0. The result works, and a second pass sends nothing. Replacing objects loses no
packet."""

import contextlib
import json
import random
import subprocess

import pytest

from wefttest import random_seed, traffic, wait_until
from wefttest.kernel_node import MTU, Driver, KernelNode, Peer
from wefttest.layout import OUTSIDE, RANGE
from wefttest.place import has_ipv6

pytestmark = [pytest.mark.story, pytest.mark.cores(0.5)]

SPOOFED = "10.32.0.50"  # in the block of n1, of no pod


@pytest.fixture(scope="module")
def other(bare_cluster):
    """n2, with a driver of its own."""
    made = KernelNode(bare_cluster.nodes[1], bare_cluster.logs)
    made.peers = [Peer(bare_cluster.nodes[0])]
    yield made
    made.driver.end()


@contextlib.contextmanager
def tcpdump(place, expression):
    """Gives a function that waits for the first such packet on eth0."""
    with place.popen("tcpdump", "-lnni", "eth0", "-c1", expression, stdout=subprocess.PIPE,
                     stderr=subprocess.PIPE) as process:
        try:
            assert b"listening" in process.stderr.readline() + process.stderr.readline()
            yield lambda: traffic.wait_line(process, 30, "tcpdump")
        finally:
            process.kill()


def test_driver_is_confined(kernel):
    with open(f"/proc/{kernel.driver.process.pid}/status") as f:
        status = f.read()
    assert "CapEff:\t0000000000001000" in status
    assert "NoNewPrivs:\t1" in status
    assert kernel.node.sysctl("net/ipv4/ip_forward") == "0"


# ---- what is made

def test_second_pass_sends_nothing(kernel, other):
    for each in (kernel, other):
        report = each.apply()
        assert report["sent"] > 0
        assert report["repaired"] == 0
        each.quiet_pass("after the first")
        each.attach("a")
        each.quiet_pass("after a pod was wired")


def test_audit_goes_on_after_an_add(kernel, other):
    for each in (kernel, other):
        assert each.driver.call("ahead") == "paused"
        each.attach("b")
        report = each.driver.ask("due")
        assert (report["audited"], report["sent"], report["failed"]) == (True, 0, 0)
        each.quiet_pass("after another pod was wired")


def test_audit_accepts_a_pod_that_is_announced_during_its_dump(kernel):
    """The audit reads the pod's route before it learns which link is the pod's."""
    pod = kernel.pods[-1]
    kernel.node.ip(f"link del {pod.host_if}")
    kernel.drain()
    assert kernel.wire(pod).startswith("ok ")
    assert kernel.driver.call("ahead") == "paused"
    kernel.drain()
    report = kernel.driver.ask("due")
    assert (report["audited"], report["repaired"]) == (True, 0), kernel.lines_tail()


def test_failed_first_pass_keeps_the_table(kernel):
    """A dump fails if links come and go faster than it is read."""
    kernel.restart()
    assert json.loads(kernel.driver.call_unheard("pass"))["failed"]
    assert kernel.node.weft_table()
    kernel.quiet_pass("after one that failed")


def assert_everything_answers(*kernels):
    """Like traffic.matrix(), with the addresses that are known here."""
    pods = [pod for kernel in kernels for pod in kernel.pods]
    targets = [(pod.address, pod.name) for pod in pods] + [(OUTSIDE, "outside")]
    for kernel in kernels:
        targets += [(kernel.address, kernel.node.name), (kernel.overlay, kernel.node.name)]
    traffic.assert_all_answer(
        [(pod, to, what) for pod in pods for to, what in targets if to != pod.address]
        + [(kernel.node, pod.address, pod.name) for kernel in kernels for pod in pods])


def test_everything_answers(kernel, other):
    assert_everything_answers(kernel, other)


def test_sources(bare_cluster, kernel, other):
    """Pods see a pod's own address, hosts outside the range see it masqueraded, and pods see a node
    by its address in the range."""
    def seen(place, address):
        return traffic.ask(place, address, 7080)["client"]
    pod, far = kernel.pods[0], other.pods[0]
    with traffic.serving([far, other.node, bare_cluster.outside], 7080):
        assert seen(pod, far.address) == pod.address
        assert seen(kernel.node, far.address) == kernel.overlay
        assert seen(far, other.overlay) == far.address
        assert seen(pod, other.address) == kernel.address
        assert seen(pod, OUTSIDE) == "198.51.100.21"


def test_only_the_range_is_masqueraded(kernel):
    """The chain sees the host's own traffic, IPv6 included: only the range may lose its source."""
    rules = kernel.node.run("nft", "list", "chain", "inet", "weft", "postrouting").splitlines()
    masquerading = [line for line in rules if "masquerade" in line]
    assert masquerading, "nothing is masqueraded"
    for line in masquerading:
        assert "ip saddr 10.32.0.0/12" in line


def test_table_suits_older_kernels(kernel):
    """Before 5.19 they refuse a table that asks for the way back anywhere but in prerouting."""
    table = kernel.node.weft_table()
    hooks = {item["chain"]["name"]: item["chain"].get("hook") for item in table if "chain" in item}
    rules = [item["rule"] for item in table if "rule" in item]

    def hooks_of_rules_with(word):
        chains = {rule["chain"] for rule in rules if f'"{word}"' in json.dumps(rule["expr"])}
        return {hook for chain in chains
                for hook in ([hooks[chain]] if hooks[chain] else hooks_of_rules_with(chain))}
    assert hooks_of_rules_with("fib") == {"prerouting"}


def test_nodes_see_a_pods_own_address_without_masquerading(kernel, other):
    """As with --no-masquerade-to=0.0.0.0/0,::/0."""
    kernel.settings["masquerade"] = 0
    assert kernel.apply()["sent"] > 0
    with tcpdump(other.node, f"icmp and dst {other.address}") as first_packet:
        traffic.ping(kernel.pods[0], other.address, 1)
        assert f"{kernel.pods[0].address} > {other.address}" in first_packet()
    kernel.settings["masquerade"] = 1
    kernel.apply()


def test_handshake_tells_a_pod_what_fits_the_tunnel(kernel, other):
    def set_mtu(size):
        kernel.node.ip(f"link set {pod.host_if} mtu {size}")
        pod.ip(f"link set eth0 mtu {size}")
    pod, far = kernel.pods[0], other.pods[0]
    set_mtu(1500)
    with tcpdump(far, "tcp[tcpflags] & tcp-syn != 0") as first_syn, traffic.serving([far], 7080):
        traffic.ask(pod, far.address, 7080)
        assert f"mss {MTU - 40}" in first_syn()
    set_mtu(MTU)


def test_unowned_address_is_unreachable(kernel):
    done = kernel.pods[0].run("ping", "-n", "-c1", "-W30", "10.47.255.1", check=False)
    assert "Unreachable" in done.stdout


# ---- what pods must not do

def send_udp(place, address, port):
    place.run("bash", "-c", f"echo x >/dev/udp/{address}/{port}")


def test_spoofed_packets_are_dropped_and_counted(kernel, other):
    def is_dropped():
        return traffic.ping(pod, other.pods[0].address, 1, "-I", SPOOFED)
    pod, before = kernel.pods[0], kernel.good_pass()["spoofed"]
    pod.ip(f"addr add {SPOOFED}/32 dev eth0")
    assert is_dropped()
    counted = kernel.good_pass()["spoofed"]
    assert counted > before

    # Without the table the filter of the host veth holds, and the counters go on where they were
    # when it comes back.
    kernel.node.nft("delete table inet weft")
    assert is_dropped()
    assert kernel.good_pass()["spoofed"] == counted
    pod.ip(f"addr del {SPOOFED}/32 dev eth0")


def test_vxlan_of_pods_and_strangers_is_dropped(bare_cluster, kernel, other):
    def dropped(counter):
        return kernel.node.drop_counters()[counter] - before[counter]
    before = kernel.node.drop_counters()
    send_udp(kernel.pods[0], kernel.address, 6785)
    send_udp(kernel.pods[0], other.address, 6785)
    assert dropped("drop_weft_port_not_node") == 2
    send_udp(bare_cluster.outside, kernel.address, 6785)
    assert dropped("drop_vxlan_from_stranger") == 1


# ---- what we change

def test_own_changes_lose_no_packet_and_are_no_drift(kernel, other):
    with traffic.Stream(kernel.pods[0], other.pods[0]) as stream:
        for overlay in (f"10.32.0.{kernel.block + 40}", kernel.overlay) * 2:
            kernel.overlay = overlay
            assert kernel.apply()["repaired"] == 0
            kernel.quiet_pass("after the node's address changed")
        for lines in ([f"peer {other.uid} {other.address} 0 2 3"], ["free 0"],
                      ["free 2", "free 3"], ["unreachable 10.32.9.0/26"]):
            report = kernel.change(*lines)
            assert report["sent"] > 0 and not report["audited"], f"after {lines}: {report}"
            kernel.quiet_pass("after a peer's run or our blocks changed")
        for mtu in (1400, MTU):
            kernel.tunnel["mtu"] = mtu
            assert kernel.apply()["repaired"] == 0
        for masquerade in (0, 1):
            kernel.settings["masquerade"] = masquerade
            assert kernel.apply()["repaired"] == 0
        kernel.restart()
        kernel.quiet_pass("of a new process")
        stream.wait_more(300)
        stream.assert_no_loss()


def test_objects_of_an_unheard_peer_stay(kernel):
    """Objects of a peer that we have not heard of yet stay, with all that they need; objects of
    others go, even in the same block."""
    node, peer = kernel.node, kernel.peers[0]

    def held():
        return (node.run("ip", "-4", "route", "show", "proto", "87", "dev", "weft-vx") +
                node.run("ip", "-4", "neigh", "show", "nud", "permanent", "dev", "weft-vx") +
                node.run("bridge", "fdb", "show", "dev", "weft-vx") +
                node.run("nft", "list", "set", "inet", "weft", "members"))
    before = held()
    kernel.apply("peer 99:00:00:00:77:00 192.168.56.77 24")
    hop = node.json("ip", "-j", "route", "show", "10.32.6.0/26")[0]["gateway"]
    node.ip(f"route add 10.32.0.{peer.block}/28 via {hop} dev weft-vx onlink proto 87")
    assert held().count(f"{hop} ") == 3 and held().count("192.168.56.77") == 2, (
        f"of the second peer there is: {held()}")
    peers, kernel.peers = kernel.peers, []
    keep = f"peer {peer.uid} - {peer.block // 64}"
    for what in ("of the same process", "of a new process"):
        kernel.apply(keep)
        assert held() == before
        kernel.quiet_pass(f"{what} that keeps a way")
        kernel.driver.kill()
        kernel.driver = Driver(node, kernel.log)
    kernel.apply(keep)
    kernel.peers = peers
    report = kernel.change("peer 99:00:00:00:78:00 192.168.56.78 25")
    assert not report["audited"], "a peer that is not heard of makes each change an audit"
    kernel.change("leave 99:00:00:00:78:00")
    kernel.change("peer 99:00:00:00:79:00 192.168.56.79 26 27")
    kernel.apply("peer 99:00:00:00:79:00 - 27")
    assert node.json("ip", "-j", "route", "show", "10.32.6.128/25"), (
        "an unheard peer that has released a block loses the route to its other one")
    kernel.change("leave 99:00:00:00:79:00")
    for address in (peer.address, "-", peer.address):
        report = kernel.change(f"peer {peer.uid} {address}")
        assert (report["sent"], report["failed"]) == (0, 0), f"the peer is at {address}"
    kernel.change(f"peer {peer.uid} -")
    report = kernel.change(f"leave {peer.uid}")
    assert (report["sent"], report["repaired"]) == (5, 0), "a spared peer leaves"
    kernel.change(f"peer {peer.uid} {peer.address} {peer.block // 64}")
    kernel.quiet_pass("after the peer was heard of")
    assert held() == before


def test_peers_go_only_once_there_is_a_ledger(kernel):
    peers, kernel.peers = kernel.peers, []
    kernel.settings["peers_known"] = 0
    assert kernel.apply()["sent"] == 0, "messages without a ledger"
    kernel.settings["peers_known"] = 1
    # route, neighbour, forwarding entry and member
    assert kernel.apply()["sent"] == 5, "messages that take a peer away"
    assert kernel.node.json("bridge", "-j", "fdb", "show", "dev", "weft-vx") == []
    kernel.peers = peers
    assert kernel.apply()["sent"] == 5, "messages that add a peer"


def test_two_peers_may_have_one_mac(kernel, peer):
    kernel.apply(f"peer {peer.uid[:-1]}1 192.168.56.77")
    kernel.quiet_pass("with two peers of one MAC")


def test_another_vni_needs_another_device(kernel):
    for vni in (99, 6785):
        kernel.tunnel["vni"] = vni
        kernel.apply()
        link = kernel.node.json("ip", "-j", "-d", "link", "show", "weft-vx")[0]
        assert link["linkinfo"]["info_data"]["id"] == vni
        kernel.quiet_pass("after the tunnel was made anew")


@pytest.mark.parametrize("ipv6, rounds", [(0, 150), (1, 40)], ids=["v4", "v4,v6"])
def test_random_changes_of_peers(kernel, ipv6, rounds):
    """Changes need no audit, and leave none anything to do. Some of these peers share a next hop's
    first choice, a MAC or an address."""
    kernel.drain()
    kernel.settings["ipv6"] = ipv6
    dice, present = random.Random(random_seed()), set()
    uids = [f"98:00:00:{i // 512:02x}:{i // 2 % 256:02x}:{i % 2:02x}" for i in range(1500)]

    def peer(uid):
        present.add(uid)
        first = dice.randrange(4, 60)
        return (f"peer {uid} 172.16.0.{dice.randrange(1, 200)} " +
                " ".join(str(first + i) for i in range(dice.randrange(6))))

    def something():
        uid = dice.choice(uids)
        if dice.random() < 0.2:
            return f"free {dice.randrange(4, 64)}"
        if uid in present and dice.random() < 0.6:
            present.remove(uid)
            return f"leave {uid}"
        return peer(uid)
    kernel.apply(*[peer(uid) for uid in uids[:1000]])
    kernel.drain()
    twins = ("98:00:00:09:00:00", "98:00:00:09:00:01")
    fixed = [[f"peer {twins[0]} 172.16.1.1"],
             [f"peer {twins[1]} 172.16.1.2", *(f"leave {uid}" for uid in twins)]]
    for _ in range(rounds):
        lines = fixed.pop(0) if fixed else [something() + dice.choice(["", "\nchange"])
                                            for _ in range(dice.randrange(1, 30))]
        report = kernel.change(*lines)
        assert (report["audited"], report["repaired"]) == (False, 0), f"pass for {lines}"
        assert not kernel.news()["drift"], f"taken for drift: {lines}"
        audit = kernel.good_pass()
        assert audit["sent"] == 0, f"messages of an audit after {lines}"
    kernel.apply()
    if ipv6 and has_ipv6():
        assert "fd00:" in kernel.node.run("ip", "-6", "route", "show", "dev", "weft-vx")
    kernel.settings["ipv6"] = 0
    kernel.apply()


def test_mtu_below_1280(kernel):
    """Below 1280 bytes a link has no IPv6, and the kernel refuses settings of it."""
    kernel.node.ip("link del weft-vx")
    kernel.tunnel["mtu"] = 1200
    kernel.apply()
    pod = kernel.add_pod("s")
    assert kernel.wire(pod, mtu=1200).startswith("ok"), "a pod with a small MTU"
    kernel.want()
    kernel.quiet_pass("with a small MTU")
    kernel.drain()
    kernel.good_pass()
    outcome, _, asked = kernel.driver.call(f"unwire {pod.host_if}").split()
    assert (outcome, asked) == ("ok", "0"), "unwire, and its questions that wait for RTNL"
    kernel.pods.remove(pod)
    kernel.tunnel["mtu"] = MTU
    kernel.apply()


def test_foreign_link_of_our_name_stays(kernel):
    """Each report names it, and the log does so once."""
    kernel.node.ip("link del weft-vx")
    kernel.node.ip("link add weft-vx type bridge")
    for _ in range(2):
        report = kernel.make_pass()
        assert report["failed"] >= 1 and "bridge" in report["text"], f"a bridge weft-vx: {report}"
    said = [line for line in kernel.driver.lines() if "bridge" in line]
    assert len(said) == 1
    assert (kernel.node.json("ip", "-j", "-d", "link", "show", "weft-vx")[0]["linkinfo"]
            ["info_kind"] == "bridge")
    kernel.node.ip("link del weft-vx")
    kernel.good_pass()
    kernel.quiet_pass("after the bridge went away")


# ---- wiring

def has_link(place, name):
    return place.run("ip", "link", "show", name, check=False).returncode == 0


def index_of(place, name):
    return place.json("ip", "-j", "link", "show", name)[0]["ifindex"]


def test_refused_pod_leaves_no_link(kernel, screen):
    def assert_refused(label, pod, **how):
        links = kernel.node.weft_links()
        answer = kernel.wire(pod, **how)
        assert answer.startswith("error")
        screen(answer, label)
        assert kernel.node.weft_links() == links
    pod, known = kernel.add_pod("c"), kernel.pods[0]
    kernel.want()
    own = f"/proc/{kernel.node.holder.pid}/ns/net"
    assert_refused("node's namespace", pod, netns=own, route_netns=own)
    assert_refused("foreign socket", pod, route_netns=kernel.node.root(known.path))
    assert_refused("host veth exists", pod, host_if=known.host_if)
    assert_refused("eth0 exists", known, host_if="wf0123456789ab")
    pod.ip("link add gw type veth peer name gw2\nlink set gw up\naddr add 10.9.9.1/24 dev gw\n"
           "route add default via 10.9.9.2 metric 4294967295")  # nothing comes behind it
    assert_refused("default route", pod)
    assert not has_link(pod, "eth0")
    pod.ip("link del gw")
    assert kernel.wire(pod).startswith("ok")


def test_pod_is_wired_again(kernel):
    known, pod = kernel.pods[0], kernel.pods[-1]
    assert kernel.wire(pod, replace=1).startswith("ok")
    traffic.assert_all_answer([(pod, known.address, known.name),
                               (kernel.node, pod.address, pod.name)])
    # The node's address is about to change: the route comes without it, the next pass sets it.
    assert kernel.wire(pod, replace=1, overlay_ip="10.32.0.61").startswith("ok")
    assert kernel.good_pass()["sent"] >= 1


def test_pods_are_found_in_the_kernel(kernel):
    assert sorted(map(tuple, kernel.driver.ask("pods"))) == sorted(
        (pod.host_if, pod.container_id, "eth0", pod.address, MTU) for pod in kernel.pods)


def test_first_packet_reaches_a_new_pod(kernel):
    """A pod is reached as soon as it is wired, however late the kernel comes to look at its new
    carrier: it looks at those of all namespaces in turn, and here many others come first."""
    crowd, pod = kernel.node.pod("crowd"), kernel.add_pod("p")
    kernel.want()
    crowd.ip("\n".join(f"link add a{i} group 7 type veth peer name b{i}\nlink set b{i} group 7"
                       for i in range(500)))
    crowd.ip("link set group 7 up")
    wired, answer = kernel.wire(pod), traffic.ping(kernel.node, pod.address)
    crowd.ip("link del group 7")
    assert wired.startswith("ok"), wired
    assert answer is None, f"the first packet to a new pod: {answer}"


def test_unwiring_is_no_drift(kernel):
    pod = kernel.pods.pop()
    index = index_of(kernel.node, pod.host_if)
    kernel.want()
    kernel.drain()
    assert kernel.driver.call(f"unwire {pod.host_if}").startswith("ok")
    news = kernel.wait_news("pods")
    assert news["gone"] == [index]
    assert not news["drift"], "the end of a pod was taken for drift"
    assert kernel.driver.call(f"unwire {pod.host_if}").startswith("ok"), "unwire of what is gone"
    assert not has_link(pod, "eth0"), "the pod kept its eth0"
    assert kernel.good_pass()["sent"] == 1, "messages that take the pod's address out of the set"


def test_renamed_host_veth_is_unwired(kernel):
    pod = kernel.add_pod("r")
    kernel.want()
    assert kernel.wire(pod).startswith("ok")
    kernel.node.ip(f"link set {pod.host_if} down\nlink set {pod.host_if} name other")
    name = next(end[0] for end in kernel.driver.ask("pods") if end[1] == pod.container_id)
    assert kernel.driver.call(f"unwire {name}").startswith("ok")
    assert not has_link(kernel.node, "other"), "a renamed host veth stays behind"
    kernel.pods.remove(pod)
    kernel.apply()


def test_host_veth_goes_with_its_namespace(kernel):
    pod = kernel.attach("d")
    index = index_of(kernel.node, pod.host_if)
    kernel.drain()
    pod.remove_netns()
    assert kernel.wait_news("pods")["gone"] == [index]
    kernel.pods.remove(pod)
    kernel.apply()
    kernel.quiet_pass("after pods went away")


def end_pod_in_pass(kernel, number):
    """A pod ends after the pass has asked the kernel for the number-th time: nobody deleted
    anything, nothing is refused. False: the pass was over before."""
    pod = kernel.attach("e")
    kernel.good_pass()
    said = len(kernel.driver.lines())
    with kernel.driver.stopped_after(number, "pass") as stopped:
        if stopped:
            pod.remove_netns()
            wait_until(lambda: pod.host_if not in kernel.node.weft_links(), 30, "end of the pod")
    report = json.loads(kernel.driver.answer())
    said = [l for l in kernel.driver.lines()[said:] if not l.startswith("info")]
    assert (report["failed"], said) == (0, []), f"a pod ended after message {number} of a pass"
    kernel.pods.remove(pod)
    kernel.apply()
    return stopped


def test_pod_may_end_at_any_moment_of_a_pass(kernel):
    moments = next(number for number in range(1, 100) if not end_pod_in_pass(kernel, number))
    assert moments > 5


def test_many_pods_are_unwired_at_once(kernel, other):
    pods = kernel.node.many_pods("many", 32)
    for i, pod in enumerate(pods):
        pod.address, pod.mac = f"10.32.9.{i}", f"02:aa:00:00:09:{i:02x}"
        pod.host_if = f"wf9999999999{i:02x}"
        assert kernel.wire(pod).startswith("ok")
    assert kernel.driver.call("unwire " + " ".join(pod.host_if for pod in pods)).startswith("ok")
    assert not {pod.host_if for pod in pods} & set(kernel.node.weft_links())
    kernel.node.ip("\n".join(f"netns del {pod.name}" for pod in pods))
    kernel.good_pass()
    assert_everything_answers(kernel, other)


# ---- the host, and size

def test_choice_of_the_underlay(kernel, peer):
    by_peer = kernel.underlay(peers=[peer.address])
    assert (by_peer["ip"], by_peer["dev"], by_peer["mtu"]) == (kernel.address, "eth0", 1500)
    assert "10.0.2.15" in by_peer["text"] and "eth1" in by_peer["text"], "what was passed over"
    assert kernel.underlay(peers=[])["ip"] == "10.0.2.15"
    assert kernel.underlay(iface="eth0", peers=[])["ip"] == kernel.address
    assert kernel.underlay(node_ip="10.0.2.15")["dev"] == "eth1"
    for how in ({"node_ip": "192.0.2.1"}, {"iface": "eth7"}, {"node_ip": kernel.overlay}):
        assert not kernel.underlay(**how)["have"], how


@pytest.mark.parametrize("route", ["10.33.0.0/16", RANGE])
def test_route_that_overlaps_the_range_is_named(kernel, route):
    assert kernel.driver.call(f"overlap {RANGE}") == "ok"
    kernel.node.ip(f"route add {route} dev eth1")
    answer = kernel.driver.call(f"overlap {RANGE}")
    kernel.node.ip(f"route del {route} dev eth1")
    assert route in answer and "eth1" in answer


def test_facts_of_the_host(kernel):
    facts = kernel.driver.ask("facts")
    assert facts["cookie"] > 0
    assert len(facts["boot"]) == 36
    assert kernel.driver.call("memory /run") == "memory"
    assert kernel.driver.call("memory /proc") == "disk"


@pytest.mark.parametrize("count", [1000, 5000])
def test_messages_grow_only_with_the_peers(bare_cluster, count):
    kernel = KernelNode(bare_cluster.add_node(len(bare_cluster.nodes) + 1), bare_cluster.logs)
    # A peer is a route, a neighbour and a forwarding entry; a thousand members are a message.
    fixed = kernel.apply(f"peers {count}")["sent"] - 3 * count - count // 1000
    assert 0 < fixed < 145
    kernel.quiet_pass(f"with {count} peers")
    report = kernel.change("leave 98:00:00:00:07:00")
    assert (report["sent"], report["audited"]) == (5, False)
    kernel.driver.end()
