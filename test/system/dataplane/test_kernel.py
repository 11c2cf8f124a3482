# SPDX-License-Identifier: Apache-2.0
"""The kernel side of io/ on real namespaces, without core and agent: test/drivers/kernel_test.c
programs two nodes and their pods with CAP_NET_ADMIN alone, no_new_privs and a read-only /proc/sys,
from ip_forward=0. The result works, and a second pass sends nothing. Changes by other programs are
noticed, repaired and logged. Replacing objects loses no packet."""

import json
import subprocess

import pytest

from wefttest import Cluster, step, traffic, wait_until
from wefttest.kernel_drift import (
    check_drift_of_links,
    check_drift_of_routes,
    check_drift_of_table,
    check_gateway,
    check_members_wait,
    check_overrun,
    check_refused_table,
    check_routes_of_others,
)
from wefttest.kernel_node import MTU, Driver, KernelNode, Peer
from wefttest.kernel_random import check_random_changes, check_random_changes6
from wefttest.layout import OUTSIDE, RANGE

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

SPOOFED = "10.32.0.50"  # in the block of n1, of no pod


def confined(kernel):
    with open(f"/proc/{kernel.driver.process.pid}/status") as f:
        status = f.read()
    for line in ("CapEff:\t0000000000001000", "NoNewPrivs:\t1"):
        assert line in status, f"kernel_test does not run with {line}"
    assert kernel.node.sysctl("net/ipv4/ip_forward") == "0", "ip_forward"


# ---- what is made

def check_pass(kernels):
    for kernel in kernels:
        kernel.peers = [Peer(other.node) for other in kernels if other is not kernel]
        kernel.want()
        report = kernel.good_pass()
        assert report["sent"] > 0 and report["repaired"] == 0, f"first pass: {report}"
        kernel.quiet_pass("after the first")
        kernel.attach("a")
        kernel.quiet_pass("after a pod was wired")
        assert kernel.driver.call("ahead") == "paused", "an audit after its first slice"
        kernel.attach("b")
        report = kernel.driver.ask("due")
        assert [report[key] for key in ("audited", "sent", "failed")] == [True, 0, 0], (
            "an audit that an ADD has interrupted")
        kernel.quiet_pass("after another one was")


def pairs(r, kernels):
    """The matrix of the rig, with addresses known here."""
    pods = [pod for kernel in kernels for pod in kernel.pods]
    targets = [(pod.address, pod.name) for pod in pods]
    for kernel in kernels:
        targets += [(kernel.address, kernel.node.name), (kernel.overlay, f"{kernel.node.name}*")]
    targets.append((OUTSIDE, "outside"))
    every = [(pod, address, what) for pod in pods for address, what in targets
             if address != pod.address]
    return every + [(node, pod.address, pod.name) for node in r.nodes for pod in pods]


def check_sources(r, kernels):
    """Pods see a pod's own address, hosts outside the range see it masqueraded, and pods see a node
    by its address in the range."""
    first, second = kernels
    pod, far = first.pods[0], second.pods[0]
    for place, server, address, want in (
            (pod, far, far.address, pod.address),
            (first.node, far, far.address, first.overlay),
            (pod, second.node, second.overlay, pod.address),
            (pod, second.node, second.address, first.address),
            (pod, r.outside, OUTSIDE, "198.51.100.21")):
        process = traffic.start_server(server, "tcp", server.name, 7080)
        try:
            seen = traffic.ask(place, address, 7080)["client"]
        finally:
            traffic.stop(process)
        assert seen == want, f"whom {server.name} sees when {place.name} asks {address}"


def check_unmasqueraded(kernels):
    """--no-masquerade-to=0.0.0.0/0,::/0: other nodes see a pod's own address."""
    first, second = kernels
    capture = second.node.popen("tcpdump", "-lnni", "eth0", "-c1", f"icmp and dst {second.address}",
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert b"listening" in capture.stderr.readline() + capture.stderr.readline(), "tcpdump"
    first.settings["masquerade"] = 0
    first.want()
    assert first.good_pass()["sent"] > 0, "other rules were not sent"
    traffic.ping(first.pods[0], second.address, 1)
    seen = traffic.wait_line(capture, 30, "tcpdump")
    traffic.stop(capture)
    capture.stderr.close()
    assert f"{first.pods[0].address} > {second.address}" in seen, f"n2 saw {seen}"
    first.settings["masquerade"] = 1
    first.want()
    first.good_pass()


def check_segments(kernels):
    """A pod that believes in more than fits the tunnel is told so in its TCP handshake."""
    first, second = kernels
    pod, far = first.pods[0], second.pods[0]
    capture = far.popen("tcpdump", "-lnni", "eth0", "-c1", "tcp[tcpflags] & tcp-syn != 0",
                        stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert b"listening" in capture.stderr.readline() + capture.stderr.readline(), "tcpdump"
    first.node.ip(f"link set {pod.host_if} mtu 1500")
    pod.ip("link set eth0 mtu 1500")
    server = traffic.start_server(far, "tcp", far.name, 7080)
    traffic.ask(pod, far.address, 7080)
    traffic.stop(server)
    seen = traffic.wait_line(capture, 30, "tcpdump")
    traffic.stop(capture)
    capture.stderr.close()
    assert f"mss {MTU - 40}" in seen, f"a SYN through the tunnel: {seen}"
    first.node.ip(f"link set {pod.host_if} mtu {MTU}")
    pod.ip(f"link set eth0 mtu {MTU}")


def check_unreachable(kernels):
    """An address of the range that nobody owns goes nowhere, least of all through the default
    route."""
    done = kernels[0].pods[0].run("ping", "-n", "-c1", "-W1", "10.47.255.1", check=False)
    assert "Unreachable" in done.stdout, f"ping to nobody's address: {done.stdout}"


# ---- what pods must not do

def send_udp(place, address, port):
    place.run("bash", "-c", f"echo x >/dev/udp/{address}/{port}")


def check_guards(r, kernels):
    first, second = kernels
    pod = first.pods[0]
    before = first.good_pass()["spoofed"]
    pod.ip(f"addr add {SPOOFED}/32 dev eth0")
    assert traffic.ping(pod, second.pods[0].address, 1, "-I", SPOOFED), (
        "a spoofed ping was answered")
    assert first.good_pass()["spoofed"] > before, "spoofed packets were not counted"
    counted = first.good_pass()["spoofed"]

    drops = first.node.drop_counters()
    send_udp(pod, first.address, 6785)
    send_udp(pod, second.address, 6785)
    assert (first.node.drop_counters()["drop_weft_port_not_node"] ==
            drops["drop_weft_port_not_node"] + 2), "VXLAN from a pod"
    send_udp(r.outside, first.address, 6785)
    assert (first.node.drop_counters()["drop_vxlan_from_stranger"] ==
            drops["drop_vxlan_from_stranger"] + 1), "VXLAN from an outsider"

    # The table is the second line: without it the filter of the host veth holds, and the counters
    # go on where they were when it comes back.
    first.node.run("nft", "delete", "table", "inet", "weft")
    assert traffic.ping(pod, second.pods[0].address, 1, "-I", SPOOFED), "rp_filter lets it through"
    assert first.good_pass()["spoofed"] == counted, "the counter after the table was put back"
    pod.ip(f"addr del {SPOOFED}/32 dev eth0")


# ---- what we change

def check_changes(kernels):
    """Each of these under a stream that must lose nothing."""
    first, second = kernels
    other = f"10.32.0.{first.block + 40}"
    base = first.overlay
    with traffic.Stream(first.pods[0], second.pods[0]) as stream:
        for overlay in (other, base, other, base):
            first.overlay = overlay
            first.want()
            assert first.good_pass()["repaired"] == 0, "a change of ours taken for drift"
            first.quiet_pass("after the node's address changed")
        for lines in ([f"peer {second.uid} {second.address} 0 2 3"], ["free 0"],
                      ["free 2", "free 3"], ["unreachable 10.32.9.0/26"]):
            report = first.change(*lines)
            assert report["sent"] > 0 and not report["audited"], f"after {lines}: {report}"
            first.quiet_pass("after a peer's run or our blocks changed")
        for mtu in (1400, MTU):
            first.tunnel["mtu"] = mtu
            first.want()
            assert first.good_pass()["repaired"] == 0, "a change of ours taken for drift"
        for masquerade in (0, 1):
            first.settings["masquerade"] = masquerade
            first.want()
            assert first.good_pass()["repaired"] == 0, "a change of ours taken for drift"
        first.restart()
        first.quiet_pass("of a new process")
        stream.wait_more(300)
        assert stream.end()["lost"] == 0, "lost while wants changed and the process was killed"


def check_kept(kernel):
    """Objects of a peer that we have not heard of yet stay, with all that they need; objects of
    others go, even in the same block."""
    node, peer = kernel.node, kernel.peers[0]

    def held():
        return (node.run("ip", "-4", "route", "show", "proto", "87", "dev", "weft-vx") +
                node.run("ip", "-4", "neigh", "show", "nud", "permanent", "dev", "weft-vx") +
                node.run("bridge", "fdb", "show", "dev", "weft-vx") +
                node.run("nft", "list", "set", "inet", "weft", "members"))
    before = held()
    kernel.want("peer 99:00:00:00:77:00 192.168.56.77 24")
    kernel.good_pass()
    hop = node.json("ip", "-j", "route", "show", "10.32.6.0/26")[0]["gateway"]
    node.ip(f"route add 10.32.0.{peer.block}/28 via {hop} dev weft-vx onlink proto 87")
    assert held().count(f"{hop} ") == 3 and held().count("192.168.56.77") == 2, (
        f"of the second peer there is: {held()}")
    peers, kernel.peers = kernel.peers, []
    keep = f"peer {peer.uid} - {peer.block // 64}"
    for what in ("of the same process", "of a new process"):
        kernel.want(keep)
        kernel.good_pass()
        assert held() == before, "what is kept"
        kernel.quiet_pass(f"{what} that keeps a way")
        kernel.driver.kill()
        kernel.driver = Driver(node, kernel.log)
    kernel.want(keep)
    kernel.good_pass()
    kernel.peers = peers
    report = kernel.change("peer 99:00:00:00:78:00 192.168.56.78 25")
    assert not report["audited"], "a peer that is not heard of makes each change an audit"
    kernel.change("leave 99:00:00:00:78:00")
    kernel.change("peer 99:00:00:00:79:00 192.168.56.79 26 27")
    kernel.want("peer 99:00:00:00:79:00 - 27")
    kernel.good_pass()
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
    assert held() == before, "after the peer was heard of"


def check_peers(kernel):
    """Peers stay while there is no ledger, and go when there is one; a VNI needs another
    device."""
    peers, kernel.peers = kernel.peers, []
    kernel.settings["peers_known"] = 0
    kernel.want()
    assert kernel.good_pass()["sent"] == 0, "messages without a ledger"
    kernel.settings["peers_known"] = 1
    kernel.want()
    # route, neighbour, forwarding entry and member
    assert kernel.good_pass()["sent"] == 5, "messages that take a peer away"
    assert kernel.node.json("bridge", "-j", "fdb", "show", "dev", "weft-vx") == [], "entries"
    kernel.peers = peers
    kernel.want()
    assert kernel.good_pass()["sent"] == 5, "messages that add a peer"
    kernel.want(f"peer {peers[0].uid[:-1]}1 192.168.56.77")
    kernel.good_pass()
    kernel.quiet_pass("with two peers of one MAC")
    kernel.want()
    for vni in (99, 6785):
        kernel.tunnel["vni"] = vni
        kernel.want()
        kernel.good_pass()
        link = kernel.node.json("ip", "-j", "-d", "link", "show", "weft-vx")[0]
        assert link["linkinfo"]["info_data"]["id"] == vni, "VNI"
        kernel.quiet_pass("after the tunnel was made anew")


def check_small(kernel):
    """Below 1280 bytes a link has no IPv6, and the kernel refuses settings of it."""
    kernel.node.ip("link del weft-vx")
    kernel.tunnel["mtu"] = 1200
    kernel.want()
    kernel.good_pass()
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
    kernel.want()
    kernel.good_pass()


def check_foreign_link(kernel):
    """A link that has our name and is not ours is not touched, and the report says so, once."""
    kernel.node.ip("link del weft-vx")
    kernel.node.ip("link add weft-vx type bridge")
    for _ in range(2):
        report = kernel.make_pass()
        assert report["failed"] >= 1 and "bridge" in report["text"], f"a bridge weft-vx: {report}"
    said = [line for line in kernel.driver.lines() if "bridge" in line]
    assert len(said) == 1, f"lines about it: {said}"
    assert (kernel.node.json("ip", "-j", "-d", "link", "show", "weft-vx")[0]["linkinfo"]
            ["info_kind"] == "bridge"), "what weft-vx is"
    kernel.node.ip("link del weft-vx")
    kernel.good_pass()
    kernel.quiet_pass("after the bridge went away")


# ---- wiring

def has_link(place, name):
    return place.run("ip", "link", "show", name, check=False).returncode == 0


def index_of(place, name):
    return place.json("ip", "-j", "link", "show", name)[0]["ifindex"]


def must_refuse(kernel, pod, words, **how):
    links = kernel.node.weft_links()
    answer = kernel.wire(pod, **how)
    assert answer.startswith("error") and words in answer, f"expected '{words}', got '{answer}'"
    assert kernel.node.weft_links() == links, f"links after '{answer}'"


def check_wiring(kernel):
    pod, known = kernel.add_pod("c"), kernel.pods[0]
    kernel.want()
    own = f"/proc/{kernel.node.holder.pid}/ns/net"
    must_refuse(kernel, pod, "the node's own", netns=own, route_netns=own)
    must_refuse(kernel, pod, "not in the pod's", route_netns=kernel.node.root(known.path))
    must_refuse(kernel, pod, "already exists on the node", host_if=known.host_if)
    must_refuse(kernel, known, "eth0 already exists in the pod's", host_if="wf0123456789ab")
    pod.ip("link add gw type veth peer name gw2\nlink set gw up\naddr add 10.9.9.1/24 dev gw\n"
           "route add default via 10.9.9.2 metric 4294967295")  # nothing comes behind it
    must_refuse(kernel, pod, "the default route")
    assert not has_link(pod, "eth0"), "eth0 was left behind"
    pod.ip("link del gw")
    assert kernel.wire(pod).startswith("ok"), "the pod after the refusals"
    assert kernel.wire(pod, replace=1).startswith("ok"), "the same pod again"
    traffic.assert_all_answer([(pod, known.address, known.name), (kernel.node, pod.address, pod.name)])
    # The node's address is about to change: the route comes without it, the next pass sets it.
    assert kernel.wire(pod, replace=1, node_ip="10.32.0.61").startswith("ok"), (
        "an address not there")
    assert kernel.good_pass()["sent"] >= 1, "the route's source was not set"
    listed = sorted(map(tuple, kernel.driver.ask("pods")))
    assert listed == sorted((p.host_if, p.container_id, "eth0", p.address, MTU)
                            for p in kernel.pods), "pods found in the kernel"


def check_first_packet(kernel, count=500):
    """A pod is reached as soon as it is wired, however late the kernel comes to look at its new
    carrier: it looks at those of all namespaces in turn, and here many others come first."""
    crowd, pod = kernel.node.pod("crowd"), kernel.add_pod("p")
    kernel.want()
    crowd.ip("\n".join(f"link add a{i} group 7 type veth peer name b{i}\nlink set b{i} group 7"
                       for i in range(count)))
    crowd.ip("link set group 7 up")
    wired, answer = kernel.wire(pod), traffic.ping(kernel.node, pod.address)
    crowd.ip("link del group 7")
    assert wired.startswith("ok"), wired
    assert answer is None, f"the first packet to a new pod: {answer}"


def check_unwiring(kernel):
    pod = kernel.pods.pop()
    index = index_of(kernel.node, pod.host_if)
    kernel.want()
    kernel.drain()
    assert kernel.driver.call(f"unwire {pod.host_if}").startswith("ok"), "unwire"
    news = kernel.wait_news("pods")
    assert news["gone"] == [index], "host veths heard to be gone"
    assert not news["drift"], "the end of a pod was taken for drift"
    assert kernel.driver.call(f"unwire {pod.host_if}").startswith("ok"), "unwire of what is gone"
    assert not has_link(pod, "eth0"), "the pod kept its eth0"
    assert kernel.good_pass()["sent"] == 1, "messages that take the pod's address out of the set"

    # Another program gave it another name.
    pod = kernel.add_pod("r")
    kernel.want()
    assert kernel.wire(pod).startswith("ok"), "wire"
    kernel.node.ip(f"link set {pod.host_if} down\nlink set {pod.host_if} name other")
    name = next(end[0] for end in kernel.driver.ask("pods") if end[1] == pod.container_id)
    assert kernel.driver.call(f"unwire {name}").startswith("ok"), "unwire of a renamed one"
    assert not has_link(kernel.node, "other"), "a renamed host veth stays behind"
    kernel.pods.remove(pod)
    kernel.want()
    kernel.good_pass()

    # The runtime removes the namespace first: the host veth goes by itself.
    pod = kernel.attach("d")
    index = index_of(kernel.node, pod.host_if)
    kernel.drain()
    pod.remove_netns()
    assert kernel.wait_news("pods")["gone"] == [index], "host veths heard to be gone"
    kernel.pods.remove(pod)
    kernel.want()
    kernel.good_pass()
    kernel.quiet_pass("after pods went away")


def check_ends_in_pass(kernel, number):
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
    kernel.want()
    kernel.good_pass()
    return stopped


def check_many_unwired(kernel, count=32):
    """Barriers overlap: all at once takes about as long as one."""
    pods = [kernel.node.pod(f"many-{i}") for i in range(count)]
    for i, pod in enumerate(pods):
        pod.address, pod.mac = f"10.32.9.{i}", f"02:aa:00:00:09:{i:02x}"
        pod.host_if = f"wf9999999999{i:02x}"
    wired = [int(kernel.wire(pod).split()[1]) for pod in pods]
    one = int(kernel.driver.call(f"unwire {pods[0].host_if}").split()[1])
    rest = int(kernel.driver.call("unwire " + " ".join(p.host_if for p in pods[1:])).split()[1])
    step(f"wire {sorted(wired)[count // 2]} us (median), unwire one {one} us, "
         f"{count - 1} at once {rest} us")
    for pod in pods:
        pod.remove_netns()
    kernel.good_pass()


# ---- the host, and size

def check_host(kernel, peer):
    node = kernel.node
    by_peer = kernel.underlay(peers=[peer.address])
    assert (by_peer["ip"], by_peer["dev"], by_peer["mtu"]) == (kernel.address, "eth0", 1500), (
        "underlay")
    assert "10.0.2.15 on eth1" in by_peer["text"], f"who was passed over: {by_peer['text']}"
    assert kernel.underlay(peers=[])["ip"] == "10.0.2.15", "underlay without peers"
    assert kernel.underlay(iface="eth0", peers=[])["ip"] == kernel.address, "--iface"
    assert kernel.underlay(node_ip="10.0.2.15")["dev"] == "eth1", "--node-ip"
    for how in ({"node_ip": "192.0.2.1"}, {"iface": "eth7"}, {"node_ip": kernel.overlay}):
        assert not kernel.underlay(**how)["have"], f"an underlay for {how}"

    assert kernel.driver.call(f"overlap {RANGE}") == "ok", "overlap with what is ours"
    for route in ("10.33.0.0/16", "10.0.0.0/8"):
        node.ip(f"route add {route} dev eth1")
        answer = kernel.driver.call(f"overlap {RANGE}")
        assert f"{route} on eth1" in answer, f"overlap: {answer}"
        node.ip(f"route del {route} dev eth1")

    facts = kernel.driver.ask("facts")
    assert facts["cookie"] > 0 and len(facts["boot"]) == 36, f"facts: {facts}"
    assert ([kernel.driver.call(f"memory {path}") for path in ("/run", "/proc")] ==
            ["memory", "disk"]), "file systems"


def check_size(r):
    """Messages grow with the peers and nothing else does; seconds are told, not judged."""
    times = {}
    for count in (1000, 5000):
        node = r.add_node(len(r.nodes) + 1)
        kernel = KernelNode(node, r.logs)
        kernel.want(f"peers {count}")
        first = kernel.good_pass()
        times[count] = first["us"] / 1000
        # A peer is a route, a neighbour and a forwarding entry; a thousand members are a message.
        fixed = first["sent"] - 3 * count - count // 1000
        assert 0 < fixed < 85, f"{count} peers took {first['sent']} messages"
        quiet = kernel.quiet_pass(f"with {count} peers")
        report = kernel.change("leave 98:00:00:00:07:00")
        assert (report["sent"], report["audited"]) == (5, False), f"one of {count} leaves"
        step(f"{count} peers: {times[count]:.0f} ms, {quiet['us'] / 1000:.0f} ms to find nothing")
        kernel.driver.end()
    step(f"5 times the peers took {times[5000] / times[1000]:.1f} times as long")


def test_kernel():
    with Cluster(2, start=False) as r:
        kernels = [KernelNode(node, r.logs) for node in r.nodes]
        try:
            run(r, kernels)
        except BaseException:
            for kernel in kernels:
                print(f"--- {kernel.node.name}", *kernel.driver.lines()[-30:], sep="\n")
            raise


def check_masquerade_is_named(kernel):
    """The chain sees the host's own traffic, IPv6 included: only the range may lose its source."""
    rules = kernel.node.run("nft", "list", "chain", "inet", "weft", "postrouting").splitlines()
    masquerading = [line for line in rules if "masquerade" in line]
    assert masquerading, "nothing is masqueraded"
    for line in masquerading:
        assert "ip saddr 10.32.0.0/12" in line, f"masquerades more than the range: {line.strip()}"


def check_older_kernels(kernel):
    """Before 5.19 they refuse a table that asks for the way back anywhere but in prerouting."""
    table = kernel.node.weft_table()
    hooks = {item["chain"]["name"]: item["chain"].get("hook") for item in table if "chain" in item}
    asking = {hooks[item["rule"]["chain"]] for item in table
              if "rule" in item and '"fib"' in json.dumps(item["rule"]["expr"])}
    assert asking == {"prerouting"}, "hooks with fib"


def check_failed_start(kernel):
    """A dump fails if links come and go faster than it is read."""
    kernel.restart()
    assert json.loads(kernel.driver.call_unheard("pass"))["failed"], "the dump did not fail"
    assert kernel.node.weft_table(), "a first pass that failed has deleted the table"
    kernel.quiet_pass("after one that failed")


def run(r, kernels):
    first, second = kernels
    confined(first)
    check_pass(kernels)
    check_failed_start(first)
    answered = traffic.assert_all_answer(pairs(r, kernels))
    step(f"{answered} pings, with CAP_NET_ADMIN alone and ip_forward=0")
    check_sources(r, kernels)
    check_masquerade_is_named(first)
    check_older_kernels(first)
    check_unmasqueraded(kernels)
    check_segments(kernels)
    check_unreachable(kernels)
    check_guards(r, kernels)
    step("sources, segments, guards")
    check_drift_of_routes(first, second)
    check_routes_of_others(first, second)
    check_gateway(first)
    check_overrun(first)
    step("routes mended")
    check_drift_of_links(first)
    step("links mended")
    check_drift_of_table(first, second)
    check_members_wait(first)
    check_refused_table(first)
    step("table mended")
    check_changes(kernels)
    step("changes of ours lose nothing")
    check_kept(first)
    check_peers(first)
    check_random_changes(first)
    check_random_changes6(first)
    check_small(first)
    check_foreign_link(first)
    check_wiring(first)
    check_first_packet(first)
    check_unwiring(first)
    times = next(n for n in range(1, 100) if not check_ends_in_pass(first, n))
    assert times > 5, f"a pod ended at {times - 1} moments of a pass only"
    check_many_unwired(first)
    traffic.assert_all_answer(pairs(r, kernels))
    check_host(first, second)
    for kernel in kernels:
        kernel.driver.end()
    check_size(r)
