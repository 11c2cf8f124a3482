# SPDX-License-Identifier: Apache-2.0
"""The filters of weft-fast come, stay and go as they should, beside those of other programs."""

import os
import select
import socket
import struct

import pytest

from wefttest import Cluster, NotYet, ebpf, traffic, wait_until
from wefttest.agent import CONFINE, stopped
from wefttest.ebpf import SYSCTLS, WAIT_S, Pair, on_tunnel
from wefttest.ebpf_flows import is_stopped
from wefttest.loader import programs

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.25)]

# Another program's: it matches nothing.
FOREIGN = "filter add dev eth0 ingress prio 7 protocol ip u32 match ip dst 203.0.113.1 flowid :1"
OFFER = struct.pack("II", 6, 0)  # EBPF_VERSION
USUAL, RAISED = map(list, zip(*SYSCTLS.values()))


@pytest.fixture(scope="module")
def pods():
    ebpf.skip_unless_built()
    with Cluster(2, wants=["weft-dns"]) as cluster:
        if cluster.nodes[1].run("tc", "-batch", "-", check=False,
                                stdin=f"qdisc replace dev eth0 clsact\n{FOREIGN}\n").returncode:
            pytest.skip("this kernel lacks sch_ingress or cls_u32")
        made = cluster.attach_pods(1)
        cluster.wait_connected()
        yield made


@pytest.fixture(scope="module")
def loaders(pods):
    return [pod.node.agent.fast for pod in pods]


def wait_fast_path(node, code):
    node.agent.wait_status(lambda status: status["kernel"]["fast_path"] == code, code)


def test_missing_capabilities_and_wrong_offers_are_named(loaders):
    loader, node = loaders[0], loaders[0].node
    loader.start(["net_admin"])
    wait_fast_path(node, "ebpf_not_permitted")
    assert "CAP_BPF, CAP_PERFMON" in loader.said()
    loader.stop()
    for offer, fds in ((struct.pack("II", 99, 0), [0] * 7), (b"x", []), (OFFER, [0] * 40)):
        with socket.socket(socket.AF_UNIX) as liar:
            liar.connect(node.root("/run/weft/fast.sock"))
            socket.send_fds(liar, [offer], fds)
            liar.send(b"more than an offer" * 2)
            assert select.select([liar], [], [], WAIT_S)[0], "the agent keeps a liar's connection"
    node.agent.wait_log("have different versions")
    assert programs(node, "eth0") == [], "filters after refused offers"


def test_empty_table_few_descriptors_and_another_user_do_no_harm(pods):
    node = pods[0].node
    path = node.root("/run/weft/fast.sock")

    def offer(sock):
        socket.send_fds(sock, [OFFER], [empty.fileno()] * 7)

    def assert_dropped(sock, what):
        assert select.select([sock], [], [], WAIT_S)[0], f"the agent keeps {what}"
    with open(os.memfd_create("empty"), "rb") as empty, socket.socket(socket.AF_UNIX) as liar, \
            socket.socket(socket.AF_UNIX) as unlucky:
        liar.connect(path)
        offer(liar)
        node.agent.wait_log("map the memory of weft-fast")
        liar.close()
        used = set(map(int, os.listdir(f"/proc/{node.agent.pid}/fd")))
        limit = node.agent.limit_files(min(set(range(1000)) - used) + 1)
        unlucky.connect(path)
        offer(unlucky)
        assert_dropped(unlucky, "a connection whose descriptors it could not take")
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
        assert_dropped(user, "the connection of another user")


def wait_quiet(node, pair, what):
    """Until all packets take the tunnel's device. It does not ask the agent."""
    def all_slow():
        before = on_tunnel(node)
        pair.echo(200)
        return on_tunnel(node) - before >= 200 or NotYet("eBPF carries some")
    wait_until(all_slow, WAIT_S, f"the end of eBPF {what}", poll_s=0.2)


def read_sysctls(node):
    return [int(node.run("cat", f"/proc/sys/{name}")) for name in SYSCTLS]


def test_without_its_sysctls_there_is_no_ebpf(loaders):
    loader, node = loaders[0], loaders[0].node
    loader.start(prefix=("unshare", "-m", "sh", "-c",
                         'mount -o remount,bind,ro /proc/sys/net/netfilter && exec "$@"', "sh"))
    wait_fast_path(node, "ebpf_no_sysctls")
    assert "cannot set net.netfilter.nf_conntrack_tcp_be_liberal" in loader.said()
    assert programs(node, "eth0") == [] and read_sysctls(node) == USUAL
    loader.stop()


def test_filters_are_attached(loaders):
    for loader in loaders:
        loader.start().wait_attached()
        assert read_sysctls(loader.node) == RAISED


def test_lowered_sysctl_is_raised_again_and_stays_without_weft_fast(loaders):
    loader, node = loaders[1], loaders[1].node
    node.sysctl(next(iter(SYSCTLS)), 0)
    wait_until(lambda: read_sysctls(node)[0], WAIT_S, "the sysctl", poll_s=0.2)
    loader.stop()
    ebpf.wait_detached(node)
    assert read_sysctls(node) == RAISED
    loader.start().wait_attached()


def test_card_with_the_qdisc_ingress_is_used_once_that_is_gone(loaders):
    loader = loaders[0]
    node = loader.node
    loader.stop()
    ebpf.wait_detached(node)
    node.run("tc", "-batch", "-", stdin="qdisc del dev eth0 clsact\nqdisc add dev eth0 ingress\n")
    loader.start()
    node.agent.wait_log("has the older qdisc ingress")
    assert programs(node, "eth0") == [], "filters on a card with the qdisc ingress"
    node.run("tc", "qdisc", "del", "dev", "eth0", "ingress")
    loader.wait_attached()


def is_loaded(number):
    attributes = struct.pack("III", number, 0, 0)
    fd = traffic.LIBC.syscall({"x86_64": 321, "aarch64": 280}[os.uname().machine],
                           13, attributes, len(attributes))  # bpf(BPF_PROG_GET_FD_BY_ID)
    return fd >= 0 and not os.close(fd)


def test_new_pod_has_its_filters_at_once(pods):
    node = pods[1].node
    for number in range(3):  # One might be lucky, and meet the agent's tick.
        new = node.pod(f"new{number}").attach()
        node.weftctl("status")  # The agent has had its turn.
        assert programs(node, new.host_end)
    ebpf.wait_open(pods[0], new)


def test_pod_with_a_foreign_qdisc_takes_the_kernels_path(pods):
    client, node = pods[0], pods[1].node
    chained = node.pod("chained").attach()
    with stopped(node.agent):
        node.run("tc", "qdisc", "del", "dev", chained.host_end, "clsact")
        node.run("tc", "qdisc", "add", "dev", chained.host_end, "ingress")
    ebpf.wait_open(client, node.pod("later").attach())
    with Pair(client, chained) as pair:
        ebpf.assert_carries_none([node], lambda: pair.echo(200), "beside the qdisc ingress")


@pytest.mark.parametrize("place", ["veth", "tunnel"])
def test_foreign_queue_gets_the_carried_packets(pods, place):
    def all_queued():
        before = queued()
        ebpf.wait_carried([pod.node for pod in pods], lambda: ebpf.transfer(*pods, data), "queued")
        return queued() - before > len(data)

    def queued():
        return node.json("tc", "-s", "-j", "qdisc", "show", "dev", device, "root")[0]["bytes"]
    node, device = {"veth": (pods[1].node, pods[1].host_end),
                    "tunnel": (pods[0].node, "weft-vx")}[place]
    data = os.urandom(8 << 20)
    node.run("tc", *f"qdisc add dev {device} root tbf rate 9gbit burst 9k limit 9m".split())
    wait_until(all_queued, WAIT_S, f"the queue of {device}")
    node.run("tc", "qdisc", "del", "dev", device, "root")


@pytest.mark.parametrize("side", ["ingress", "egress"])
@pytest.mark.parametrize("place", ["veth", "tunnel"])
def test_foreign_filter_stops_a_carried_flow(pods, place, side):
    node, device = pods[1].node, pods[1].host_end if place == "veth" else "weft-vx"
    where = f"dev {device} {side} prio 9 protocol ip".split()
    with Pair(*pods) as pair:
        pair.warm()
        node.run("tc", "filter", "add", *where,
                 *"u32 match u32 0 0 action mirred egress redirect dev lo".split())
        wait_until(lambda: is_stopped(*pair.ends) or is_stopped(*pair.ends[::-1]), 5, "the filter")
    node.run("tc", "filter", "del", *where)


def test_node_whose_packets_get_lost_falls_back(cluster):
    """The switch drops VXLAN with TCP inside if it has no UDP checksum, which only eBPF omits."""
    n1, n2, _ = cluster.nodes
    client, far = n1.add_pod("client"), n2.add_pod("far")
    cluster.underlay.nft("table bridge picky { chain c { type filter hook forward priority 0; "
                         "udp dport 6785 udp checksum 0 @th,312,8 6 drop; }; }")
    with Pair(client, far) as pair:  # A node tests eBPF only while that carries something.
        for node in (n1, n2):
            wait_until(lambda n=node: pair.echo() or n.agent.status()["kernel"]["fast_path"] ==
                       "ebpf_failed", 3 * WAIT_S, f"{node.name} falling back", poll_s=0.5)
    ebpf.transfer(client, far, bytes(1 << 20))
    n1.agent.wait_log("fails with eBPF, but works without it")
    assert programs(n1, "eth0") == []


def test_trace_sees_all_packets(pods):
    client, far = pods
    node = client.node
    with Pair(client, far) as pair, open(os.devnull, "wb") as nothing:
        pair.warm()
        trace = node.popen("weftctl", "trace", client.address, far.address, "9", "--watch",
                           stdout=nothing)
        wait_quiet(node, pair, "during a trace")
        trace.terminate()
        trace.wait()
    ebpf.wait_open(client, far)


def test_deleted_filters_come_back(pods):
    client, far = pods
    node = client.node
    for device in ("eth0", "weft-vx", client.host_end):
        before = programs(node, device)
        node.run("tc", "qdisc", "del", "dev", device, "clsact")
        wait_until(lambda d=device, b=before: programs(node, d) == b or NotYet("missing"), WAIT_S,
                   f"the filters of {device}", poll_s=0.2)
    node.ip("link del weft-vx")
    wait_until(lambda: node.route_to(far.address), WAIT_S, "the route in the new tunnel")
    far.ip("link set eth0 address 02:aa:00:00:00:01")
    ebpf.wait_open(client, far)


def test_host_with_ipsec_policies_has_no_ebpf(pods):
    client, far = pods
    node = client.node
    node.ip("xfrm policy add dst 203.0.113.1 dir out tmpl proto esp")
    ebpf.wait_detached(node)
    wait_fast_path(node, "ebpf_ipsec")
    node.ip("xfrm policy flush")
    ebpf.wait_open(client, far)


def test_packet_above_the_mtu_of_the_route_is_refused(pods):
    ebpf.check_mtu(*pods)


def test_filters_follow_the_underlay(loaders, pods):
    loader, (client, far) = loaders[0], pods
    node = loader.node
    node.sysctl("net/ipv4/conf/eth0/arp_ignore", 1)  # else packets may still come in by eth0
    node.ip(f"""link add moved link eth0 type macvlan mode bridge
                addr del {node.address}/24 dev eth0
                addr add {node.address}/24 dev moved
                link set moved up""")
    far.node.ip("neigh flush dev eth0")
    loader.wait_attached("moved")
    assert programs(node, "eth0") == [], "filters on the old underlay"
    wait_until(lambda: node.route_to(far.address), WAIT_S, "the route in the new tunnel")
    ebpf.wait_open(client, far)


def test_reset_removes_only_our_filters(loaders, pods):
    loader, far = loaders[1], pods[1]
    node = loader.node
    numbers = programs(node, "eth0") + programs(node, far.host_end)
    node.agent.kill()
    loader.kill()
    assert [is_loaded(number) for number in numbers] == [True] * 4, "loaded programs"
    node.run(*CONFINE, "weftd", "--reset=force")
    wait_until(lambda: not any(map(is_loaded, numbers)) or NotYet("still loaded"), WAIT_S,
               "the programs going with a reset")
    assert "pref 7 u32" in node.run("tc", "filter", "show", "dev", "eth0", "ingress"), (
        "another program's filter is gone")
    assert read_sysctls(node) == USUAL
    assert not os.path.exists(node.root("/run/weft")), "the reset leaves files"
