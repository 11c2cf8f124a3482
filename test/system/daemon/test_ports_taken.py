# SPDX-License-Identifier: Apache-2.0
"""A local user takes the agent's ports while it restarts. The agent serves pods, names that user,
and gets each port back by itself."""

import subprocess

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

PORTS = ("6785/tcp", "6786/tcp", "6787/udp")
HOLD = """
import socket, sys
held = []
for port, protocol in (word.split("/") for word in sys.argv[1:]):
    if protocol == "tcp":
        held.append(socket.create_server(("", int(port))))
    else:
        held.append(socket.socket(socket.AF_INET6, socket.SOCK_DGRAM))
        held[-1].bind(("", int(port)))
print("ready", flush=True)
sys.stdin.read()
"""


def hold(node, *ports):
    holder = node.popen("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "python3",
                        "-c", HOLD, *ports, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    traffic.wait_line(holder, 30, "the ports are taken")
    return holder


def wait_status(node, code, *ports):
    def says():
        status = node.agent.status()
        named = all(f"user 65534 holds port {port}" in str(status) for port in ports)
        return status and (status["code"] == code and named or NotYet(str(status)))
    wait_until(says, 60, f"{node.name} says {code}", [node.agent.process])


def test_ports_taken():
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        old, new = n1.pod("old"), n2.pod("new")
        old.attach()
        cluster.wait_connected()
        n2.agent.kill()
        with hold(n2, "6787/tcp"):
            with hold(n2, *PORTS):
                n2.agent.start()
                n2.agent.wait_ready()
                new.attach()
                traffic.assert_all_answer([(old, new.address, new.name)])
                wait_status(n2, "port-taken", *PORTS)
                wait_status(n1, "port-taken")
                step("without its ports, n2 serves a pod and names the user")
            wait_status(n2, "probe-port", "6787/tcp")
        for node in cluster.nodes:
            wait_status(node, "well")
        n1.run("weftctl", "ping", "n2")
        assert n2.run("ss", "-Hltnp").count("weftd") == 3, "a port is not taken back"
