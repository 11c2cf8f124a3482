# SPDX-License-Identifier: Apache-2.0
"""UDP is blocked, or large packets are lost: into one node, out of it, and on both ends of a path.
Or a FORWARD chain drops. Every node names the fault within 30 s, and no longer 30 s after the fix.
Firewalls that pods do not notice, stopped agents and a pod's flood are no fault. Each scene mostly
waits, so all run at once, in clusters of their own. An argument runs one of them."""

import signal
import subprocess
import sys

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.verdicts import (
    NOTICED_S,
    POLL_S,
    PROBE_PORT,
    TUNNEL,
    admit_only_weft,
    assert_blamed_nobody,
    firewall,
    path_of,
    wait_path,
    wait_verdict,
    wait_whole,
)

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(400)]

SINCE = r" since \d\d:\d\d"
DROP_ALL = f"{TUNNEL} meta length > 1 drop"  # the agent cannot judge it, so only symptoms show
DROP_LARGE = f"{TUNNEL} meta length > 1400 drop"
READY = "import urllib.request as u; print(u.urlopen('http://127.0.0.1:6786/readyz').status)"
FLOOD = f"""import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("", {PROBE_PORT}))
for i in range(20000):
    s.sendto(bytes(8) + b"\\1\\0\\5\\x94" + bytes(1388), (sys.argv[1], {PROBE_PORT}))
s.settimeout(0.2)
try:
    print(len(s.recv(2000)))
except TimeoutError:
    pass
"""
HOLD_PORT = f"""import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("", {PROBE_PORT}))
print("bound", flush=True)
sys.stdin.read()
"""


def follow_hint(cluster):
    for node in cluster.nodes:
        firewall(node)
    wait_verdict(cluster.nodes, "", "fixed")
    wait_whole(cluster.nodes)
    assert ([node.run("weftctl", "status", check=False).returncode for node in cluster.nodes] ==
            [0] * len(cluster.nodes)), "exit codes after the fix"


def check_screen(node, sentence, advice):
    done = node.run("weftctl", "status", check=False)
    assert done.returncode == 3, f"exit code on {node.name}"
    assert done.stdout.startswith(f"{sentence} since "), f"status begins with: {done.stdout[:200]}"
    assert advice in " ".join(done.stdout.split()), f"no advice '{advice}': {done.stdout}"


def udp_on_one_node():
    with Cluster(3) as cluster:
        n1, _, n3 = cluster.nodes
        wait_whole(cluster.nodes)
        row = path_of(n1, n3)
        assert row["rtt_us"] > 0 and row["path_mtu"] == 1450, f"a whole path: {row}"
        firewall(n3, inbound=DROP_ALL)
        wait_verdict(cluster.nodes, "n3 does not hear the others" + SINCE, "UDP blocked inbound")
        for node in n1, n3:
            check_screen(node, "n3 does not hear the others", "allow UDP 6785 into n3")
        assert n1.agent.status()["faults"][0]["node"] == "n3", "the node to look at"
        wait_path(n1, n3, "unreachable out")
        wait_path(n3, n1, "unreachable in")
        assert "unreachable out" in n1.run("weftctl", "peers"), "peers does not show the path"
        n3.agent.wait_log("this node hears no other node")
        assert n3.agent.status()["state"] == "ready", "state of a deaf node"
        assert n3.run("python3", "-c", READY).strip() == "200", "/readyz"
        n3.pod("n3-a").attach()
        follow_hint(cluster)
        n1.agent.wait_log("path to n3 works again")
        firewall(n3, outbound=DROP_ALL)
        wait_verdict(cluster.nodes, "n3 is not heard by the others" + SINCE, "UDP blocked outbound")
        follow_hint(cluster)


def udp_on_both_ends():
    with Cluster(3, ["--relay=off"]) as cluster:
        n1, n2, _ = cluster.nodes
        firewall(n1, inbound=f"ip saddr {n2.address} {DROP_ALL}")
        firewall(n2, inbound=f"ip saddr {n1.address} {DROP_ALL}")
        wait_verdict(cluster.nodes, f"n[12] neither hears nor is heard by n[12]{SINCE}(, says n.)?",
                     "UDP blocked on both ends of a path")
        follow_hint(cluster)
        for node in cluster.nodes:
            firewall(node, inbound=DROP_ALL)
        wait_verdict(cluster.nodes, "no node hears another" + SINCE, "UDP blocked everywhere")
        follow_hint(cluster)


def large_on_one_node():
    with Cluster(3) as cluster:
        n1, _, n3 = cluster.nodes
        wait_whole(cluster.nodes)
        firewall(n3, inbound=DROP_LARGE)
        wait_verdict(cluster.nodes,
                     "packets above 1350 bytes from n[12] and n[12] do not reach n3" + SINCE,
                     "large packets lost inbound")
        assert path_of(n1, n3)["path_mtu"] == 1350, "the size that passes"
        assert path_of(n3, n1)["path"] == "reachable", "the other direction"
        check_screen(n1, n1.agent.status()["faults"][0]["what"], "on n3 to 1400")
        follow_hint(cluster)
        firewall(n3, outbound=DROP_LARGE)
        wait_verdict(cluster.nodes,
                     f"packets above 1350 bytes from n3 do not reach n[12] and n[12]{SINCE}"
                     "(, says n3)?", "large packets lost outbound")
        follow_hint(cluster)


def large_on_both_ends():
    """The switch's ports are smaller than the cards, as behind a VPN: no ICMP says so."""
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        for node in cluster.nodes:
            cluster.underlay.ip(f"link set {node.name} mtu 1300")
        sizes = {wait_path(a, b, "small")["path_mtu"] for a, b in ((n1, n2), (n2, n1))}
        # A veth and a bridge accept four bytes more, for a VLAN tag.
        assert len(sizes) == 1 and 1250 <= min(sizes) <= 1254, f"sizes that pass: {sizes}"
        wait_verdict(cluster.nodes, f"packets above {min(sizes)} bytes from .*", "small ports")
        for node in cluster.nodes:
            cluster.underlay.ip(f"link set {node.name} mtu 1500")
        follow_hint(cluster)
        firewall(n2, inbound=f"udp dport {PROBE_PORT} drop")
        wait_verdict(cluster.nodes, f"n2 does not hear n1{SINCE}", "only probes are dropped")
        check_screen(n1, "n2 does not hear n1", f"probes are dropped: allow UDP {PROBE_PORT}")


def forward_policy_drop():
    """Probes do not pass that chain: the agent reads it. The tunnel runs over IPv6 here."""
    with Cluster(2, flags=("--open-forward=off",), ipv6_lan=True) as cluster:
        n1, n2 = cluster.nodes
        assert wait_path(n1, n2, "reachable")["path_mtu"] == 1430, "the size over IPv6"
        n2.nft("add table inet firewall\nadd chain inet firewall forward "
               "{ type filter hook forward priority 0; policy drop; }")
        sentence = "n2 drops pods' packets in its firewall"
        wait_verdict(cluster.nodes, sentence + SINCE, "FORWARD policy drop")
        check_screen(n1, sentence, "run 'weftctl status' on n2")
        check_screen(n2, sentence, "firewall forward")
        follow_hint(cluster)


def no_fault():
    with Cluster(3) as cluster:
        n1, n2, n3 = cluster.nodes
        pods = cluster.attach_pods(1)
        wait_whole(cluster.nodes)
        check_flood(cluster.nodes, pods)
        n3.agent.process.send_signal(signal.SIGSTOP)
        wait_path(n1, n3, "silent")
        n3.agent.process.send_signal(signal.SIGCONT)
        n2.agent.kill()
        wait_path(n1, n2, "silent")
        status = n1.agent.status()
        kinds = {fault["kind"] for fault in status["faults"]}
        assert status["health"] != "well" and kinds <= {"down", "silent", "alone"}, status
        step("a stopped and a dead agent are silent, not unreachable")
        with n2.popen("python3", "-c", HOLD_PORT, stdin=subprocess.PIPE,
                      stdout=subprocess.PIPE) as holder:
            traffic.wait_line(holder, NOTICED_S, "the port is taken")
            n2.agent.start()
            wait_until(lambda: "paths are not measured" in str(n2.agent.wait_ready()["warnings"]),
                       NOTICED_S, "the warning")
            wait_path(n1, n2, "not measured")
        wait_whole([n1, n3])
        assert_blamed_nobody(cluster.nodes)


def check_flood(nodes, pods):
    """The kernel drops it all: nothing is queued for the stopped agent, and nothing answered.
    The other agents stop too, because their probes would fill the queue."""
    node = nodes[0]
    for each in nodes:
        each.agent.process.send_signal(signal.SIGSTOP)
    for pod in pods[:2]:
        assert pod.run("python3", "-c", FLOOD, node.overlay_address()) == "", "answers"
    queued = int(node.run("ss", "-Huan", f"sport = {PROBE_PORT}").split()[1])
    for each in nodes:
        each.agent.process.send_signal(signal.SIGCONT)
    assert queued < 100000, f"a pod has put {queued} bytes into the probe socket"


def input_policy_drop():
    with Cluster(3, start=False) as cluster:
        for node in cluster.nodes:
            admit_only_weft(node)
        cluster.start_agents()
        n1, n2, _ = cluster.nodes
        wait_whole(cluster.nodes)
        # The outer packets of probes are fragmented, and arrive. So do those of pods.
        n1.ip(f"route add {n2.address} dev eth0 mtu 1000")
        pods = cluster.attach_pods(1)
        assert traffic.ping(pods[0], pods[1].address, 5, "-s", "1422", "-M", "dont") is None, (
            "a large ping")
        since_ms = path_of(n1, n2)["path_since_ms"]
        wait_until(lambda: path_of(n1, n2)["path_since_ms"] > since_ms + 20000 or NotYet("young"),
                   NOTICED_S, "two more rounds", poll_s=4 * POLL_S)
        assert path_of(n1, n2)["path"] == "reachable", "a path that fragments"
        assert_blamed_nobody(cluster.nodes)


SCENES = {scene.__name__: scene for scene in (
    udp_on_one_node, udp_on_both_ends, large_on_one_node, large_on_both_ends, forward_policy_drop,
    no_fault, input_policy_drop)}


def run_steps():
    running = {name: subprocess.Popen([sys.executable, __file__, name], text=True,
                                      stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
               for name in SCENES}
    for name, process in running.items():
        print(f"=== {name}\n{process.communicate()[0]}", end="", flush=True)
    failed = [name for name, process in running.items() if process.returncode]
    assert not failed, f"failed: {', '.join(failed)}"


def test_paths():
    (SCENES[sys.argv[1]] if sys.argv[1:] else run_steps)()
