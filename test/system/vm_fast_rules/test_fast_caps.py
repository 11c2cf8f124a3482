# SPDX-License-Identifier: Apache-2.0
"""hostPorts and bandwidth on Debian's kernel, which has modules, a flowtable and SCTP. A missing
module is named, no request makes the kernel run modprobe, a limit holds for an offloaded flow, and
such a flow follows its hostPort to the next pod."""

import functools
import os
import re
import select
import socket
import threading
import time

import pytest

from wefttest import NotYet, dual, step, traffic, wait_until
from wefttest.capabilities import host_port, with_ports
from wefttest.layout import UNDERLAY
from wefttest.pod import CONFIG
from wefttest.traffic import WAIT_S, wait_datagram
from wefttest.vm import fast, modules

MODULES = ("nft_nat", "ifb", "sch_tbf", "sch_ingress", "cls_u32", "act_mirred")

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.guest(without=MODULES)]

IN, OUT = 1_000_000, 2_000_000
BOTH = {"ingressRate": IN, "egressRate": OUT}
SPY, CALLS = "/run/modprobe", "/run/modprobe.calls"


def asking(limits, *ports):
    return {**CONFIG, "runtimeConfig": {"bandwidth": limits, "portMappings": ports}}


@pytest.fixture(scope="module")
def cluster():
    with dual.DualCluster(2, default_via="eth0") as made:
        near, far = made.nodes[0].pod("near").attach(), made.nodes[1].pod("far").attach()
        made.wait_connected(120)
        dual.reach(far, near.address6)
        near.node.nft(fast.PROXY)
        yield made


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture
def near(node):
    return node.pods["near"]


@pytest.fixture
def far(cluster):
    return cluster.nodes[1].pods["far"]


def test_refused_add_names_the_missing_modules(node):
    """An operator types each command that a refused ADD prints, and the runtime tries again."""
    pod, before, missing = node.pod("needy"), node.weft_links(), set(MODULES)

    def next_command():
        """The agent notices a new module of nftables within 10 s."""
        code, answer = pod.cni("ADD", asking(BOTH, host_port(8080)))
        if not code:
            assert not missing, f"ADD succeeds without {missing}"
            return "none"
        assert node.weft_links() == before
        found = re.search("run '(modprobe .*?)'", answer["msg"])
        assert found, f"without {missing}: {answer}"
        return found[1] if missing & set(found[1].split()) else NotYet(answer["msg"])
    while (command := wait_until(next_command, 30, "another answer", poll_s=2)) != "none":
        node.pod("plain").attach().remove()
        missing -= set(command.split())
        modules.withhold(*missing)
        node.run("sh", "-c", command)
        step(f"ADD asked for '{command}'")
    pod.remove()


def is_offloaded(node, sock):
    words = f"sport={sock.getsockname()[1]} dport={sock.getpeername()[1]} "
    lines = [line for line in node.run("conntrack", "-L").splitlines() if words in line]
    return any("[OFFLOAD]" in line for line in lines) or NotYet(f"conntrack has {lines}")


def exchange(client, server):
    for sender, receiver in ((client, server), (server, client)) * 2:
        sender.send(b"x")
        assert receiver.recv(1) == b"x"


def offload(node, client, server):
    for sock in (client, server):
        sock.settimeout(WAIT_S)
    wait_until(lambda: exchange(client, server) or is_offloaded(node, client), WAIT_S, "offloading")


def connect(source, to, address, number=fast.PORT, protocol=0):
    """Both ends of a connection that leads to fast.PORT of the pod `to`."""
    client, listener = (traffic.new_socket(place, ":" in address, socket.SOCK_STREAM, protocol)
                        for place in (source, to))
    with listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("", fast.PORT))
        listener.listen()
        client.settimeout(WAIT_S)
        client.connect((address, number))
        listener.settimeout(WAIT_S)
        return client, listener.accept()[0]


def bits_per_s(sender, receiver, rate):
    """Of a second of bytes at `rate`, without the tenth that a burst lets pass at once."""
    left, begun = rate // 8, time.monotonic()
    thread = threading.Thread(target=sender.sendall, args=(bytes(left),))
    thread.start()
    while left:
        data = receiver.recv(left)
        assert data, "the connection has ended"
        left -= len(data)
    thread.join()
    return 0.9 * rate / (time.monotonic() - begun)


@pytest.mark.parametrize("limits", [{"ingressRate": IN}, {"egressRate": OUT}, BOTH], ids="+".join)
def test_limit_holds_for_an_offloaded_flow(node, near, far, limits):
    """A direction without a limit shows that this machine could break one."""
    pod = node.pod("-".join(limits).lower()).attach(asking(limits))
    fast.wait_listed(node, without=["wb" + pod.host_end[2:]])
    for source, to, address in ((near, pod, pod.address), (far, pod, pod.address6),
                                (pod, far, far.address)):
        ends = connect(source, to, address)
        offload(node, *ends)
        inner, outer = ends if source is pod else reversed(ends)
        for key, rate, way in (("ingressRate", IN, (outer, inner)),
                               ("egressRate", OUT, (inner, outer))):
            slow, have = fast.count(node, "slow"), bits_per_s(*way, rate)
            slow = fast.count(node, "slow") - slow
            step(f"{source.name} -> {address}, {key}: {have:.0f} bit/s, {slow} slow packets")
            assert rate / 4 < have <= rate if key in limits else have > 2 * rate
            assert slow == 0 or "egressRate" in limits, "the flow is not on the fast path"
        assert is_offloaded(node, ends[0]), "the flow has left the flowtable"
        for sock in ends:
            sock.close()
    assert fast.count(node, "invalid") == 0, "kube-proxy would drop these packets"
    pod.remove()


def is_reset(sock):
    try:
        sock.send(b"x")
        assert not select.select([sock], [], [], 0)[0] or not sock.recv(1), "a deleted pod answers"
    except ConnectionError:
        return True
    return NotYet("it is open")


def lose_link(node, pod):
    """Until the agent has noticed, it tells the next pod to try again later."""
    def has_rule():
        return " . 5353 " in node.run("nft", "list", "ruleset")
    assert has_rule(), "no rule has the port"
    node.ip(f"link del {pod.host_end}")
    wait_until(lambda: not has_rule(), WAIT_S, "the end of the port's rule")


@pytest.mark.parametrize("way", ["card", "card-ipv6", "overlay"])
def test_offloaded_flows_follow_a_host_port_or_are_reset(node, near, far, way):
    """One UDP socket keeps sending while three pods have the port, one after the other. The first
    gets a DEL, and the second only loses its link."""
    source, address = {"card": (near, node.address), "card-ipv6": (near, dual.card_of(node)),
                       "overlay": (far, node.overlay_address())}[way]
    with traffic.new_socket(source, ":" in address, socket.SOCK_DGRAM) as client:
        client.connect((address, 5353))
        old = None
        for name in ("deleted", "vanished", "last"):
            pod = node.pod(name).attach(with_ports(host_port(5353, fast.PORT, "udp"),
                                                   host_port(8080, fast.PORT)))
            fast.wait_listed(node)
            with traffic.listen(pod, ":" in address, "udp", fast.PORT) as server:
                server.connect(wait_datagram(client, (address, 5353), server))
                while select.select([server], [], [], 0.2)[0]:
                    server.recv(1)
                offload(node, client, server)
                if old:
                    with old:
                        wait_until(functools.partial(is_reset, old), 60, "the old one's reset")
                old, accepted = connect(source, pod, address, 8080)
                with accepted:
                    offload(node, old, accepted)
                    slow = fast.count(node, "slow")
                    exchange(client, server)
                    exchange(old, accepted)
                    assert fast.count(node, "slow") == slow
                    if name == "vanished":
                        lose_link(node, pod)
                    else:
                        pod.detach()
        old.close()
    for name in ("deleted", "vanished", "last"):
        node.pods[name].remove()


def test_sctp_passes_a_host_port(cluster, node, near):
    pod = node.pod("sctp").attach(with_ports(host_port(3868, fast.PORT, "sctp")))
    for source in (cluster.outside, near):
        for address in (node.address, dual.card_of(node)):
            client, server = connect(source, pod, address, 3868, socket.IPPROTO_SCTP)
            with client, server:
                server.settimeout(WAIT_S)
                exchange(client, server)


def test_add_check_del_and_status_run_no_modprobe(node):
    """The kernel waits for modprobe, and so does the agent's only thread."""
    with open(SPY, "w", encoding="utf-8") as f:
        f.write(f'#!/bin/sh\necho "$*" >>{CALLS}\nexec /sbin/modprobe "$@"\n')
    os.chmod(SPY, 0o755)
    with open("/proc/sys/kernel/modprobe", "w", encoding="utf-8") as f:
        f.write(SPY)
    node.ip(f"addr add {UNDERLAY}.99/32 dev eth0")  # the next hostPort reads the addresses anew
    for name, asked in (("plain", CONFIG), ("full", asking(BOTH, host_port(8080)))):
        pod = node.pod(name).attach(asked)
        assert pod.cni("CHECK", {**asked, "prevResult": pod.result}) == (0, None)
        pod.detach()
        pod.remove()
    node.run("weftctl", "status", "--all")  # looks for Weave Net's bridge
    with pytest.raises(OSError):  # shows that the spy works
        socket.if_nametoindex("control")
    with open(CALLS, encoding="utf-8") as f:
        assert [line.split()[-1] for line in f] == ["netdev-control", "control"]
