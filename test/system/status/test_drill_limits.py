# SPDX-License-Identifier: Apache-2.0
"""A node runs out of something: disk, descriptors, rules, flows, bandwidth or its port."""

import contextlib
import json
import resource
import socket
import subprocess
import time

import pytest

from wefttest import wait_until
from wefttest.drill import ANY, Expected, drill
from wefttest.layout import UNDERLAY
from wefttest.policies import policy, port, rule

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.15),
              pytest.mark.time_limit(600)]


def fill_up(node, directory):
    node.run("cp", "/dev/zero", f"{directory}/junk", check=False)
    return lambda: node.run("rm", f"{directory}/junk")


def test_disk_full(lab):
    lab.n2.agent.stop()
    lab.n2.run("sh", "-ec", "cp -a /var/lib/weft /tmp; cd /var/lib\n"
               "mount -t tmpfs -o size=32m,mode=700 disk weft; cp -a /tmp/weft/* weft")
    lab.restart(lab.n2)
    lab.wait_well()
    drill(lab, Expected("disk-full"), fill_up(lab.n2, "/var/lib/weft"))


def test_run_full(lab):
    """The last page of the pods' records has room for some more. Names are off, because each
    replaced table of names gives a page back later, and one page cures the fault."""
    lab.restart(lab.n2, "--names=off")
    lab.n2.agent.dns.kill()
    lab.n2.agent.dns.wait()
    lab.wait_well()
    undo = fill_up(lab.n2, "/run")
    wait_until(lambda: not lab.starts_pod(lab.n2), 120, "a pod to fail", poll_s=0.01)
    drill(lab, Expected("disk-full"), undo)


def test_out_of_descriptors(lab):
    limit = lab.n2.agent.limit_files(8)
    lab.frozen = (lab.n2,)
    drill(lab, Expected("no-files"), lambda: lab.n2.agent.limit_files(limit))


def test_policy_budget(lab):
    """Each policy is valid, but together they need more than 1,024 rules for a pod."""
    def load(*firsts):
        items = [policy(f"p{first}", {}, [rule(ports=map(port, range(first, first + 1200, 2)))])
                 for first in firsts]
        lab.n1.weftctl("policy", "apply", "--prune", "-", check=False,
                       stdin=json.dumps({"kind": "List", "items": items}))
    load(2000, 8080)
    drill(lab, Expected("policy-budget", culprit="", evidence="rig"), lambda: load(8080))


def open_flows(lab, source, target, side):
    """Opens side * side flows of UDP. The kernel evicts none that has had traffic for 2 s."""
    def send(pod, peer):
        for sock in sockets[pod]:
            for number in ports:
                sock.sendto(b"", (peer.address, number))
    ports = range(20000, 20000 + side)
    sockets = {pod: lab.open_sockets(pod, side, socket.SOCK_DGRAM) for pod in (source, target)}
    for sock, number in zip(sockets[source] + sockets[target], [*ports, *ports]):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        sock.bind(("", number))
    send(source, target)
    grown_at = time.monotonic() + 2
    send(target, source)
    wait_until(lambda: time.monotonic() > grown_at, 10, "the flows to be streams")
    send(source, target)


def test_conntrack_full(lab):
    """The limit belongs to the host, so the command that raises it is not pasted."""
    source, target = lab.n2.pods.values()
    side = int((int(lab.n2.sysctl("net/netfilter/nf_conntrack_max")) - 200) ** 0.5)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for timeout in ("udp_timeout", "udp_timeout_stream"):
        lab.n2.sysctl(f"net/netfilter/nf_conntrack_{timeout}", 600)
    open_flows(lab, source, target, side)
    listener, *clients = lab.open_sockets(target, 1) + lab.open_sockets(source, 2 * side + 300)
    listener.bind(("", 9000))
    listener.listen(len(clients))
    for sock in clients:
        sock.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            sock.connect((target.address, 9000))
    drill(lab, Expected("conntrack-full", evidence="web1", paste=False),
          lambda: lab.n2.run("conntrack", "-F"))


def test_tunnel_throttled(lab):
    drill(lab, Expected("qdisc"), lab.change_host(
        "tc qdisc add dev weft-vx root tbf rate 64kbit burst 4k limit 8k",
        "tc qdisc del dev weft-vx root"))


def test_uplink_congested(lab):
    def undo():
        flood.kill()
        lab.n2.run(*"tc qdisc del dev eth0 root".split())
    lab.n2.run(*"tc qdisc add dev eth0 root tbf rate 1mbit burst 8k limit 16k".split())
    lab.router.popen("iperf3", "-s", stdout=subprocess.DEVNULL)
    wait_until(lambda: lab.router.run("ss", "-Hltn"), 30, "iperf3 to listen")
    flood = lab.n2.popen("iperf3", "-ub2M", "-t0", "-c", f"{UNDERLAY}.1", stdout=subprocess.DEVNULL)
    drill(lab, Expected(ANY), undo)


def test_tunnel_port_taken(lab):
    lab.n2.agent.stop()
    lab.n2.ip("link del weft-vx")
    squatter, = lab.open_sockets(lab.n2, 1, socket.SOCK_DGRAM)
    squatter.bind(("", 6785))
    lab.restart(lab.n2)
    drill(lab, Expected("no-tunnel"), squatter.close)
