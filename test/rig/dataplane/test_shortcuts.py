#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=shortcuts time=400 needs=root tier=long
"""weft-fast on this machine's kernel, with a FAKE flowtable (test/vm has the real one). A shortcut
lets nothing pass that the kernel would stop, and outlives no change, no agent and no reset."""

import os
import select
import socket
import struct
import time

import rigroot  # noqa: F401 - test/rig's modules
import check
import ebpf
import talk
from check import Cluster, Skip, must, must_equal, step
from ebpf import WAIT_S, Loader, Pair, programs
from node import CONFINE
from policy_objects import policy
from space import NotYet, wait_until

LEASE_S = 5
# Another program's: it matches nothing.
FOREIGN = "filter add dev eth0 ingress prio 7 protocol ip u32 match ip dst 203.0.113.1 flowid :1"


def check_refusals(node, loader):
    loader.start(["net_admin"])
    node.agent.wait_log("weft-fast is not permitted to load its programs")
    must("lacks CAP_BPF, CAP_PERFMON:" in loader.said(), f"weft-fast says: {loader.said()}")
    loader.stop()
    for offer, fds in ((struct.pack("II", 99, 0), [0] * 5), (b"x", []), (struct.pack("II", 1, 0),
                                                                         [0] * 40)):
        with socket.socket(socket.AF_UNIX) as liar:
            liar.connect(node.root("/run/weft/fast.sock"))
            socket.send_fds(liar, [offer], fds)
            liar.send(b"more than an offer")
            must(select.select([liar], [], [], WAIT_S)[0], "the agent keeps a liar's connection")
    node.agent.wait_log("of another version")
    must_equal(programs(node, "eth0"), [], "filters after refused offers")
    step("missing capabilities and wrong offers are named")


def check_offers(node):
    path = node.root("/run/weft/fast.sock")

    def offer(sock):
        socket.send_fds(sock, [struct.pack("II", 1, 0)], [empty.fileno()] * 5)

    def must_be_dropped(sock, what):
        must(select.select([sock], [], [], WAIT_S)[0], f"the agent keeps {what}")
    with open(os.memfd_create("empty"), "rb") as empty, socket.socket(socket.AF_UNIX) as liar, \
            socket.socket(socket.AF_UNIX) as unlucky:
        liar.connect(path)
        offer(liar)
        node.agent.wait_log("map the table of weft-fast")
        liar.close()
        highest = max(map(int, os.listdir(f"/proc/{node.agent.pid}/fd")))
        limit = node.agent.limit_files(highest + 1)
        unlucky.connect(path)
        offer(unlucky)
        must_be_dropped(unlucky, "a connection whose descriptors it could not take")
        node.agent.limit_files(limit)
    handle = os.open(path, os.O_PATH)
    os.chmod(path, 0o666)
    with socket.socket(socket.AF_UNIX) as user:
        os.seteuid(65534)
        try:
            user.connect(f"/proc/self/fd/{handle}")
        finally:
            os.seteuid(0)
            os.close(handle)
        must_be_dropped(user, "the connection of another user")
    step("an empty table, a lack of descriptors and another user do no harm")


def check_no_flowtable(loader):
    node = loader.node
    if node.agent.status()["kernel"]["fast_path"] != "no_flowtable":
        return
    loader.start()

    def maps_table():
        with open(f"/proc/{node.agent.pid}/maps", encoding="utf-8") as f:
            return "bpf-map" in f.read() or NotYet(loader.said()[-3000:])
    wait_until(maps_table, WAIT_S, "the agent taking the programs")
    node.agent.status()  # it has finished that turn
    must("clsact" not in node.run("tc", "qdisc", "show"), "a qdisc without a flowtable")
    loader.stop()
    step("a node without a flowtable gets no filters")


def check_permit(nodes, client, far):
    """Without a flowtable, or with the setting that hides it."""
    with Pair(client, far) as pair:
        if nodes[0].agent.status()["kernel"]["fast_path"] == "no_flowtable":
            ebpf.must_carry_none(nodes, lambda: pair.echo(200), "without a flowtable")
        for node in nodes:
            ebpf.fake_flowtable(node)
        pair.warm()
        nodes[0].run("tee", "/tmp/one", stdin="0\n")
        wait_quiet(nodes[0], pair, "with ip_forward_update_priority=0")
        nodes[0].run("tee", "/tmp/one", stdin="1\n")
        pair.warm()
    step("only the flowtable's flows get shortcuts")


def on_tunnel(node):
    return node.json("ip", "-s", "-j", "link", "show", "weft-vx")[0]["stats64"]["tx"]["packets"]


def wait_quiet(node, pair, what):
    """Until all packets take the tunnel's device. It does not ask the agent."""
    def all_slow():
        before = on_tunnel(node)
        pair.echo(200)
        return on_tunnel(node) - before >= 200 or NotYet("some take a shortcut")
    wait_until(all_slow, LEASE_S + WAIT_S, f"the end of shortcuts {what}", poll_s=0.2)


def check_closing(client, far):
    """Conntrack must see the last ACK, which has no flag that shows it."""
    with ebpf.one_processor():
        for _ in range(5):
            ebpf.transfer(client, far, bytes(300_000))

    def closed():
        states = {line.split()[3] for node in (client.node, far.node) for line in
                  node.run("conntrack", "-L", "-p", "tcp", "-s", client.address).splitlines()}
        return states == {"TIME_WAIT"} or NotYet(f"states: {states}")
    wait_until(closed, WAIT_S / 3, "closed connections in conntrack")
    step("conntrack sees connections end")


def check_ingress_qdisc(loader, client):
    """As the bandwidth plugin leaves it. It takes a filter for egress as one for ingress."""
    node = loader.node
    loader.stop()
    wait_until(lambda: not programs(node, "eth0") or NotYet("still there"), WAIT_S,
               "the filters going with weft-fast")
    pod = node.pod("chained").attach()
    node.run("tc", "qdisc", "add", "dev", pod.host_end, "ingress")
    loader.start().wait_attached()
    with Pair(client, pod) as pair:
        ebpf.wait_carried([client.node], pair.echo, "to a pod with the qdisc ingress")
    must("host veth" not in node.agent.log_text(), "the agent complains of a host veth")
    pod.remove()
    step("a host veth with the qdisc ingress works")


def check_ingress_card(loader):
    node = loader.node
    loader.stop()
    node.run("tc", "-batch", "-", stdin="qdisc del dev eth0 clsact\nqdisc add dev eth0 ingress\n")
    loader.start()
    node.agent.wait_log("the qdisc ingress is in its place")
    must_equal(programs(node, "eth0"), [], "filters on a card with the qdisc ingress")
    node.run("tc", "qdisc", "del", "dev", "eth0", "ingress")
    loader.wait_attached()
    step("a card with the qdisc ingress is named, and used once that is gone")


def check_pass(client, far):
    node = far.node
    for _ in range(3):
        with Pair(client, far) as pair:
            pair.mark_after(lambda: talk.load([node], [policy("closed", {}, [])]))
            must(b"after" not in ebpf.drain(pair.server), "a shortcut outlives a pass")
        talk.load([node], [])
    step("no shortcut outlives the pass that forbids its flow")


def check_trace(client, far):
    node = client.node
    with Pair(client, far) as pair, open(os.devnull, "wb") as nothing:
        pair.warm()
        trace = node.popen("weftctl", "trace", client.address, far.address, "9", "--watch",
                           stdout=nothing)
        wait_quiet(node, pair, "during a trace")
        trace.terminate()
        trace.wait()
        pair.warm("after a trace")
    step("a trace sees all packets")


def check_stopped(client, far):
    node = client.node
    with Pair(client, far) as pair, ebpf.one_processor():
        pair.warm()
        with talk.stopped(node.agent):
            pair.echo()
            node.ip(f"route add blackhole {far.address}")
            until = time.monotonic() + 0.2
            wait_until(lambda: time.monotonic() > until or NotYet("not yet"), 1, "a shortcut's end")
            pair.client.send(b"after")
            must_equal(list(ebpf.drain(pair.server)), [], "datagrams after a foreign route")
            node.ip(f"route del blackhole {far.address}")
            wait_quiet(node, pair, "while the agent is stopped")
        pair.warm("when the agent goes on")
    step("shortcuts follow another program's route, and end without their agent")


def check_moved(loader, client, far):
    node = loader.node
    node.sysctl("net/ipv4/conf/eth0/arp_ignore", 1)  # else packets may still come in by eth0
    node.ip(f"""link add moved link eth0 type macvlan mode bridge
                addr del {node.address}/24 dev eth0
                addr add {node.address}/24 dev moved
                link set moved up""")
    far.node.ip("neigh flush dev eth0")
    loader.wait_attached("moved")
    must_equal(programs(node, "eth0"), [], "filters on the old underlay")
    wait_until(lambda: node.route_to(far.address), WAIT_S, "the route in the new tunnel")
    with Pair(client, far) as pair:
        pair.warm("on a moved underlay")
    step("the filters follow the underlay")


def is_loaded(number):
    attributes = struct.pack("III", number, 0, 0)
    fd = talk.LIBC.syscall({"x86_64": 321, "aarch64": 280}[os.uname().machine],
                           13, attributes, len(attributes))  # bpf(BPF_PROG_GET_FD_BY_ID)
    return fd >= 0 and not os.close(fd)


def check_ends(loader, client, far):
    node = loader.node
    with Pair(client, far) as pair:
        loader.kill()
        wait_until(lambda: not programs(node, "eth0") or NotYet("still there"), WAIT_S,
                   "the filters going with weft-fast")
        loader.start()
        pair.warm("of a new weft-fast")
        flags = node.agent.options
        node.agent.kill()
        node.agent.start(*flags, "--fast-path=auto")
        node.agent.wait_listening()
        must_equal(programs(node, "eth0") + programs(node, far.host_end), [],
                   "filters that a killed agent has left to the next")
        node.agent.stop()
        node.agent.start(*flags)
        node.agent.wait_ready()
        pair.warm("of a new agent")
    numbers = programs(node, "eth0") + programs(node, far.host_end)
    must_equal([is_loaded(number) for number in numbers], [True] * 4, "loaded programs")
    node.agent.kill()
    node.run("rm", ebpf.FAKE_MARK)
    node.run(*CONFINE, "weftd", "--reset=force")
    wait_until(lambda: not any(map(is_loaded, numbers)) or NotYet("still loaded"), WAIT_S,
               "the programs going with a reset")
    must("pref 7 u32" in node.run("tc", "filter", "show", "dev", "eth0", "ingress"),
         "another program's filter is gone")
    must(not os.path.exists(node.root("/run/weft")), "the reset leaves files")
    step("the filters go with weft-fast, with the next agent and with a reset; others stay")


class FakeCluster(Cluster):
    def start_agents(self, extra=()):
        ebpf.install_fake_weftd(self)
        super().start_agents(extra)


def test():
    ebpf.must_be_built()
    with FakeCluster(2, ["--fast-path=ebpf"]) as cluster:
        n1, n2 = nodes = cluster.nodes
        if n2.run("tc", "-batch", "-", stdin=f"qdisc add dev eth0 clsact\n{FOREIGN}\n",
                  check=False).returncode:
            raise Skip("this kernel lacks sch_ingress or cls_u32")
        client, near, far = (node.pod(name).attach() for node, name in
                             ((n1, "client"), (n1, "near"), (n2, "far")))
        cluster.wait_connected()
        loaders = [Loader(node) for node in nodes]
        check_refusals(n1, loaders[0])
        check_offers(n1)
        check_no_flowtable(loaders[0])
        for loader in [loader.start() for loader in loaders]:
            ebpf.claim_flowtable(loader.node)
            loader.wait_attached()
        check_permit(nodes, client, far)
        check_closing(client, far)
        ebpf.check_packets(cluster, client, near, far, loaders)
        check_ingress_qdisc(loaders[1], client)
        check_ingress_card(loaders[0])
        check_pass(client, far)
        check_trace(client, far)
        check_stopped(client, far)
        ebpf.check_mtu(client, far)
        check_moved(loaders[0], client, far)
        check_ends(loaders[1], client, far)


if __name__ == "__main__":
    check.main(test)
