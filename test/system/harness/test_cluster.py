# SPDX-License-Identifier: Apache-2.0
"""The rig itself, with kernel tools alone: what it promises about its networks and its removal.
A rig that leaves something behind, or that cannot see a lost packet, makes every other test lie."""

import os
import signal
import subprocess
import sys
import tempfile

import pytest

from wefttest import Cluster, cluster, place, step, traffic, wait_until
from wefttest.agent import NET_ADMIN
from wefttest.layout import OUTSIDE
from wefttest.records import Records
from wefttest.shared.harness_cluster import host_state

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.exclusive]

OWNER = """
import sys
sys.path.insert(0, sys.argv[1])
from rig import Cluster
with Cluster(2, start=False) as r:
    r.nodes[0].popen("tail", "-f", "/dev/null")
    r.nodes[0].pod("orphan").popen("tail", "-f", "/dev/null")
    print(r.id, flush=True)
    sys.stdin.read()
"""
# $1 directory of the modules, $2 of the records, $3 an id
COMES_AND_GOES = """
import sys
sys.path.insert(0, sys.argv[1])
from records import Records
records = Records(sys.argv[2])
print("begun", flush=True)
sys.stdin.read()
for _ in range(1000):
    records.make(sys.argv[3])
    assert records.lives(sys.argv[3]) and sys.argv[3] not in records.dead()
    records.remove(sys.argv[3])
"""


def plain_cable(r):
    """Stand-ins for pods: a namespace on each node, routed by hand, without any Weft."""
    pods = []
    for node in r.nodes:
        pod = node.pod(f"{node.name}-a")
        pod.address = f"172.31.{node.number}.2"
        node.ip(f"""link add c type veth peer name eth0 netns {pod.name}
                    addr add 172.31.{node.number}.1/24 dev c
                    link set c up""")
        pod.ip(f"""addr add {pod.address}/24 dev eth0
                   link set eth0 up
                   route add default via 172.31.{node.number}.1""")
        node.sysctl("net/ipv4/ip_forward", 1)
        for other in r.nodes:
            if other is not node:
                node.ip(f"route add 172.31.{other.number}.0/24 via {other.address}")
        pods.append(pod)
    return pods


def check_node(r):
    node = r.nodes[1]
    assert node.run("hostname").strip() == "n2", "hostname"
    assert node.sysctl("net/ipv4/ip_forward") == "0", "ip_forward at start"
    assert node.run("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward", check=False).returncode, (
        "/proc/sys can be written inside a node")
    assert node.run("touch", "/etc/rig-was-here", check=False).returncode, "/ can be written"
    assert node.run("cat", "/etc/machine-id").strip() == f"{2:032x}", "machine id"
    assert node.run("stat", "-f", "-c", "%T", "/run").strip() == "tmpfs", "/run"
    addresses = [n.run("ip", "-br", "-4", "addr", "show", "eth1").split()[2] for n in r.nodes]
    assert set(addresses) == {"10.0.2.15/24"}, "eth1 of all nodes"
    confined = node.run(*NET_ADMIN, "cat", "/proc/self/status")
    for line in ("CapEff:\t0000000000001000", "CapPrm:\t0000000000001000",
                 "CapBnd:\t0000000000001000", "NoNewPrivs:\t1"):
        assert line in confined, f"an agent would not run with {line}"


def check_paths(r):
    traffic.assert_all_answer([(node, target, name) for node in r.nodes for target, name in
                           [(other.address, other.name) for other in r.nodes] +
                           [(OUTSIDE, "outside")]])
    routes = r.outside.run("ip", "route", "get", "10.32.0.1", check=False)
    assert routes.returncode, "the outside host has a route into the range"
    server = traffic.start_server(r.outside, "tcp", "outside", 80)
    seen = {traffic.ask(node, OUTSIDE, 80)["client"] for node in r.nodes}
    traffic.stop(server)
    assert seen == {"198.51.100.21", "198.51.100.22"}, "who the outside host sees (NAT)"


def check_stream(r, pods):
    """The stream must say 0 where nothing is lost, and must not say 0 where something is."""
    with traffic.Stream(*pods) as stream:
        stream.wait_more(300)
        clean = stream.end()
    assert clean["lost"] == 0, f"lost on a path without faults {clean}"
    with traffic.Stream(*pods) as stream:
        r.cut([r.nodes[0]], [r.nodes[1]])
        assert traffic.ping(r.nodes[0], r.nodes[1].address, 1), "nodes still reach each other"
        r.heal()
        stream.wait_more(100)
        broken = stream.end()
    assert broken["lost"] > 0 and broken["longest_gap_ms"] > 100, (
        f"a path that was cut lost nothing: {broken}")
    assert broken["sent"] - broken["received"] == broken["lost"], "arithmetic of the stream"


def check_power(r):
    node = r.nodes[0]
    node.run("sh", "-c", "mkdir -p /var/lib/weft; echo kept >/var/lib/weft/note; touch /run/gone")
    before = node.run("cat", "/sys/class/net/eth0/address", "/etc/machine-id")
    r.power_off(node)
    r.power_on(node)
    assert node.run("cat", "/var/lib/weft/note").strip() == "kept", "the disk after a reboot"
    assert node.run("ls", "/run/gone", check=False).returncode, "/run survived a reboot"
    assert node.run("cat", "/sys/class/net/eth0/address", "/etc/machine-id") == before, (
        "MAC and machine id after a reboot")
    traffic.assert_all_answer([(node, r.nodes[1].address, "n2"), (r.nodes[1], node.address, "n1")])


def check_removal_of_killed(before):
    """The owner is killed with -9; a run beside it that lives is not touched."""
    here = os.path.dirname(os.path.abspath(__file__))
    owner = subprocess.Popen([sys.executable, "-B", "-c", OWNER, here], text=True,
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    dead_id = owner.stdout.readline().strip()
    with Cluster(1, start=False) as living:
        assert dead_id in cluster.RECORDS.names(), "a run that lives was removed by another"
        owner.send_signal(signal.SIGKILL)
        owner.wait()
        owner.stdin.close()
        owner.stdout.close()
        assert len(place.members(f"weft-{dead_id}-")) >= 2, "the killed run left nothing to clean"
        with Cluster(1, start=False):
            assert cluster.leftovers(dead_id) == [], "left of the killed run"
        assert cluster.leftovers(living.id) and not traffic.ping(living.nodes[0], "192.168.56.1"), (
            "a living run was harmed")
    assert cluster.leftovers(living.id) == [], "left of a run"
    assert host_state() == before, "the host"


def check_signals(before):
    """Ctrl-C and SIGTERM clean up as a regular end does."""
    here = os.path.dirname(os.path.abspath(__file__))
    for number in (signal.SIGINT, signal.SIGTERM):
        owner = subprocess.Popen([sys.executable, "-B", "-c", OWNER, here], text=True,
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                 stderr=subprocess.DEVNULL)
        run_id = owner.stdout.readline().strip()
        owner.send_signal(number)
        code = owner.wait(60)
        owner.stdin.close()
        owner.stdout.close()
        assert code != 0, f"signal {number} was ignored"
        assert cluster.leftovers(run_id) == [], f"left after signal {number}"
    assert host_state() == before, "the host"


def check_records():
    """Runs that come and go at once take the directory from each other, and nobody minds."""
    here = os.path.dirname(os.path.abspath(__file__))
    with tempfile.TemporaryDirectory() as above:
        records = Records(os.path.join(above, "records"))
        runs = [subprocess.Popen([sys.executable, "-B", "-c", COMES_AND_GOES, here,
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


def check_exception():
    class Wanted(Exception):
        pass
    try:
        with Cluster(1, start=False) as r:
            raise Wanted
    except Wanted:
        assert cluster.leftovers(r.id) == [], "left after an exception"


def test_rig():
    cluster.remove_dead_runs()
    before = host_state()
    with Cluster(2, start=False) as r:
        step(f"two nodes, run {r.id}")
        assert host_state() == before, "the host while a run lives"
        check_node(r)
        check_paths(r)
        step("nodes, router, NAT and outside are as drawn")
        check_stream(r, plain_cable(r))
        step("the stream counts")
        check_power(r)
        step("a reboot keeps the disk and nothing else")
    assert cluster.leftovers(r.id) == [], "left of a run"
    with Cluster(1, start=False, default_via="eth0") as one, Cluster(1, start=False, default_via="eth0") as two:
        assert one.id != two.id, "two runs have one id"
        for side in (one, two):
            traffic.assert_all_answer([(side.nodes[0], OUTSIDE, "outside")])
        two.close()
        assert cluster.RECORDS.lives(one.id), "a run that ended took its neighbour's record"
    step("two side by side")
    check_records()
    step("runs that come and go do not disturb each other")
    check_exception()
    check_signals(before)
    check_removal_of_killed(before)
    cluster.RECORDS.wait_tidy()
    step("nothing is left on any way out, and a killed run is removed by the next")
