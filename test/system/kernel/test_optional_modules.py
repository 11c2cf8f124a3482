# SPDX-License-Identifier: Apache-2.0
"""Host ports, bandwidth limits and policies on Debian's kernel, which has modules and SCTP. A
missing module is named, and no request makes the kernel run modprobe."""

import os
import re
import socket

import pytest

from wefttest import NotYet, dual, step, traffic, wait_until
from wefttest.capabilities import host_port, with_ports
from wefttest.layout import UNDERLAY
from wefttest.pod import CONFIG
from wefttest.policies import load_policies, policy
from wefttest.traffic import WAIT_S, Dial
from wefttest.vm import modules

MODULES = ("nft_nat", "ifb", "sch_tbf", "sch_ingress", "cls_u32", "act_mirred")

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.guest(without=(*MODULES, "nft_log"))]

PORT = 7300
BOTH = {"ingressRate": 1_000_000, "egressRate": 2_000_000}
SPY, CALLS = "/run/modprobe", "/run/modprobe.calls"


def asking(limits, *ports):
    return {**CONFIG, "runtimeConfig": {"bandwidth": limits, "portMappings": ports}}


@pytest.fixture(scope="module")
def cluster():
    with dual.DualCluster(2, default_via="eth0") as made:
        near, far = made.nodes[0].pod("near").attach(), made.nodes[1].pod("far").attach()
        made.wait_connected(120)
        dual.reach(far, near.address6)
        yield made


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture
def near(node):
    return node.pods["near"]


def test_status_blames_the_kernel_for_the_missing_fast_path(node):
    assert node.agent.status()["kernel"]["fast_path"] == "ebpf_refused"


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
        modules.withhold(*missing, "nft_log")
        node.run("sh", "-c", command)
        step(f"ADD asked for '{command}'")
    pod.remove()


def test_refusals_are_logged_once_the_module_is_there(node, near):
    db = node.add_pod("db", app="db")
    load_policies([node], [policy("db", {"app": "db"}, [])])
    modules.load_as_told(node, modules.wait_missing(node, "nft_log"))
    with Dial(near, db).start():  # TCP repeats its SYN
        node.agent.wait_log("-> refused")
    load_policies([node], [])
    db.remove()


def exchange(client, server):
    for sender, receiver in ((client, server), (server, client)) * 2:
        sender.send(b"x")
        assert receiver.recv(1) == b"x"


def connect(source, to, address, number, protocol):
    """Both ends of a connection that leads to PORT of the pod `to`."""
    client, listener = (traffic.new_socket(place, ":" in address, socket.SOCK_STREAM, protocol)
                        for place in (source, to))
    with listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("", PORT))
        listener.listen()
        client.settimeout(WAIT_S)
        client.connect((address, number))
        listener.settimeout(WAIT_S)
        return client, listener.accept()[0]


def test_sctp_passes_a_host_port(cluster, node, near):
    pod = node.pod("sctp").attach(with_ports(host_port(3868, PORT, "sctp")))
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
    node.ip(f"addr add {UNDERLAY}.99/32 dev eth0")  # the next host port reads the addresses anew
    for name, asked in (("plain", CONFIG), ("full", asking(BOTH, host_port(8080)))):
        pod = node.pod(name).attach(asked)
        assert pod.cni("CHECK", {**asked, "prevResult": pod.result}) == (0, None)
        pod.detach()
        pod.remove()
    node.run("weftctl", "status", "--all")
    with pytest.raises(OSError):  # shows that the spy works
        socket.if_nametoindex("control")
    with open(CALLS, encoding="utf-8") as f:
        assert [line.split()[-1] for line in f] == ["netdev-control", "control"]
