# SPDX-License-Identifier: Apache-2.0
"""The rig itself, with kernel tools alone: what it promises about its networks and its removal.
A rig that leaves something behind, or that cannot see a lost packet, makes every other test lie."""

import os
import signal
import subprocess
import sys
import tempfile

import pytest

from wefttest import Cluster, place, traffic, wait_until
from wefttest.agent import NET_ADMIN
from wefttest.cluster import RECORDS, leftovers
from wefttest.layout import OUTSIDE
from wefttest.records import Records

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.exclusive]

OWNER = """
import sys
from wefttest import Cluster
with Cluster(2, start=False) as cluster:
    cluster.nodes[0].popen("tail", "-f", "/dev/null")
    cluster.nodes[0].pod("orphan").popen("tail", "-f", "/dev/null")
    print(cluster.id, flush=True)
    sys.stdin.read()
"""
# $1 the directory of the records, $2 an id
COMES_AND_GOES = """
import sys
from wefttest.records import Records
records = Records(sys.argv[1])
print("begun", flush=True)
sys.stdin.read()
for _ in range(1000):
    records.make(sys.argv[2])
    assert records.lives(sys.argv[2]) and sys.argv[2] not in records.dead()
    records.remove(sys.argv[2])
"""


def plain_cable(cluster):
    """Stand-ins for pods: a namespace on each node, routed by hand, without any Weft."""
    pods = []
    for node in cluster.nodes:
        pod = node.pod(f"{node.name}-a")
        pod.address = f"172.31.{node.number}.2"
        node.ip(f"""link add c type veth peer name eth0 netns {pod.name}
                    addr add 172.31.{node.number}.1/24 dev c
                    link set c up""")
        pod.ip(f"""addr add {pod.address}/24 dev eth0
                   link set eth0 up
                   route add default via 172.31.{node.number}.1""")
        node.sysctl("net/ipv4/ip_forward", 1)
        for other in cluster.nodes:
            if other is not node:
                node.ip(f"route add 172.31.{other.number}.0/24 via {other.address}")
        pods.append(pod)
    return pods


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, start=False) as made:
        yield made


def test_a_node_is_a_confined_machine(cluster):
    node = cluster.nodes[1]
    assert node.run("hostname").strip() == "n2", "hostname"
    assert node.sysctl("net/ipv4/ip_forward") == "0", "ip_forward at start"
    assert node.run("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward", check=False).returncode, (
        "/proc/sys can be written inside a node")
    assert node.run("touch", "/etc/rig-was-here", check=False).returncode, "/ can be written"
    assert node.run("cat", "/etc/machine-id").strip() == f"{2:032x}", "machine id"
    assert node.run("stat", "-f", "-c", "%T", "/run").strip() == "tmpfs", "/run"
    addresses = [n.run("ip", "-br", "-4", "addr", "show", "eth1").split()[2] for n in cluster.nodes]
    assert set(addresses) == {"10.0.2.15/24"}, "eth1 of all nodes"
    confined = node.run(*NET_ADMIN, "cat", "/proc/self/status")
    for line in ("CapEff:\t0000000000001000", "CapPrm:\t0000000000001000",
                 "CapBnd:\t0000000000001000", "NoNewPrivs:\t1"):
        assert line in confined, f"an agent would not run with {line}"


def test_the_network_is_as_drawn(cluster):
    traffic.assert_all_answer([(node, target, name) for node in cluster.nodes for target, name in
                           [(other.address, other.name) for other in cluster.nodes] +
                           [(OUTSIDE, "outside")]])
    routes = cluster.outside.run("ip", "route", "get", "10.32.0.1", check=False)
    assert routes.returncode, "the outside host has a route into the range"
    server = traffic.start_server(cluster.outside, "tcp", "outside", 80)
    seen = {traffic.ask(node, OUTSIDE, 80)["client"] for node in cluster.nodes}
    traffic.stop(server)
    assert seen == {"198.51.100.21", "198.51.100.22"}, "who the outside host sees (NAT)"


def test_a_stream_counts_losses(cluster):
    """The stream must say 0 where nothing is lost, and must not say 0 where something is."""
    pods = plain_cable(cluster)
    with traffic.Stream(*pods) as stream:
        stream.wait_more(300)
        clean = stream.end()
    assert clean["lost"] == 0, f"lost on a path without faults {clean}"
    with traffic.Stream(*pods) as stream:
        cluster.cut([cluster.nodes[0]], [cluster.nodes[1]])
        assert traffic.ping(cluster.nodes[0], cluster.nodes[1].address, 1), "no cut"
        cluster.heal()
        stream.wait_more(100)
        broken = stream.end()
    assert broken["lost"] > 0 and broken["longest_gap_ms"] > 100, (
        f"a path that was cut lost nothing: {broken}")
    assert broken["sent"] - broken["received"] == broken["lost"], "arithmetic of the stream"


def test_a_reboot_keeps_only_the_disk(cluster):
    node = cluster.nodes[0]
    node.run("sh", "-c", "mkdir -p /var/lib/weft; echo kept >/var/lib/weft/note; touch /run/gone")
    before = node.run("cat", "/sys/class/net/eth0/address", "/etc/machine-id")
    cluster.power_off(node)
    cluster.power_on(node)
    assert node.run("cat", "/var/lib/weft/note").strip() == "kept", "the disk after a reboot"
    assert node.run("ls", "/run/gone", check=False).returncode, "/run survived a reboot"
    assert node.run("cat", "/sys/class/net/eth0/address", "/etc/machine-id") == before, (
        "MAC and machine id after a reboot")
    other = cluster.nodes[1]
    traffic.assert_all_answer([(node, other.address, "n2"), (other, node.address, "n1")])


def test_records_come_and_go():
    """Runs that come and go at once take the directory from each other, and nobody minds."""
    with tempfile.TemporaryDirectory() as above:
        records = Records(os.path.join(above, "records"))
        runs = [subprocess.Popen([sys.executable, "-B", "-c", COMES_AND_GOES,
                                  records.directory, f"{number:08x}"], text=True,
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE)
                for number in range(4)]
        for run in runs:
            run.stdout.readline()
        for run in runs:
            run.stdin.close()
        wait_until(lambda: all(run.poll() is not None for run in runs), 60, "the runs")
        assert [run.returncode for run in runs] == [0] * len(runs), "exit codes"
        for run in runs:
            run.stdout.close()
        records.wait_tidy()


def test_a_running_cluster_does_not_change_the_host(host_is_unchanged):
    with Cluster(2, start=False) as cluster:
        host_is_unchanged()
    assert leftovers(cluster.id) == []


def test_two_clusters_run_side_by_side():
    with Cluster(1, start=False, default_via="eth0") as one:
        with Cluster(1, start=False, default_via="eth0") as two:
            traffic.assert_all_answer([(side.nodes[0], OUTSIDE, "outside") for side in (one, two)])
        assert RECORDS.lives(one.id)


def test_an_exception_removes_the_cluster():
    with pytest.raises(ZeroDivisionError), Cluster(1, start=False) as cluster:
        raise ZeroDivisionError
    assert leftovers(cluster.id) == []


@pytest.fixture
def owner():
    """A process that holds a cluster, with that cluster's id."""
    with subprocess.Popen([sys.executable, "-B", "-c", OWNER], text=True, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as process:
        yield process, process.stdout.readline().strip()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_removes_the_cluster(owner, number):
    process, run_id = owner
    process.send_signal(number)
    assert process.wait(60) != 0
    assert leftovers(run_id) == []


def test_the_next_cluster_removes_a_killed_one(owner):
    process, run_id = owner
    with Cluster(1, start=False) as living:
        assert run_id in RECORDS.names(), "a living run was removed by another"
        process.kill()
        process.wait()
        assert len(place.members(f"weft-{run_id}-")) >= 2, "the killed run left nothing to clean"
        with Cluster(1, start=False):
            assert leftovers(run_id) == []
        traffic.assert_all_answer([(living.nodes[0], "192.168.56.1", "the router")])
