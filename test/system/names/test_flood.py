# SPDX-License-Identifier: Apache-2.0
"""One container cannot silence weft-dns for the others. The server for outside names is a fake."""

import contextlib
import pathlib
import resource
import socket
import threading
import time
from types import SimpleNamespace

import pytest

from wefttest import Cluster, step, traffic, wait_until
from wefttest.agent import stopped
from wefttest.names import (
    GATEWAY,
    add_container,
    ask,
    outside_server,
    own_resolv_conf,
    query_for,
    wait_answer,
)

pytestmark = pytest.mark.ci

RATE, LOOKUPS = 5000, 100
PLACES = 4096  # for connections and waiting queries
OUTSIDE = "127.0.0.2"
UDP_SEGMENT = 103


@pytest.fixture(scope="module")
def app():
    with Cluster(1) as cluster:
        node, = cluster.nodes
        own_resolv_conf(node)
        made = SimpleNamespace(node=node, web=add_container(node, "web", "shop"),
                               db=add_container(node, "db", "shop"),
                               evil=add_container(node, "evil", "blog"))
        wait_answer(made.web, "db", [made.db.address])
        with outside_server(node, OUTSIDE):
            yield made


@contextlib.contextmanager
def flooding(place, name):
    """The block begins when the flood has lasted a second."""
    def run():
        while not over.wait(0.002):
            while tally.sent < RATE * (time.monotonic() - begun):
                with contextlib.suppress(BlockingIOError):
                    sock.sendto(query, (GATEWAY, 53))
                tally.sent += 1
    over, tally, query = threading.Event(), SimpleNamespace(sent=0), query_for(name)
    with traffic.udp_socket(place, GATEWAY) as sock:
        thread, begun = threading.Thread(target=run), time.monotonic()
        thread.start()
        try:
            wait_until(lambda: tally.sent >= RATE, 30, "the flood")
            yield
        finally:
            over.set()
            thread.join()
    step(f"{tally.sent / (time.monotonic() - begun):.0f} queries a second")


def assert_all_answered(app):
    """A lookup is one datagram, which is not repeated."""
    for _ in range(LOOKUPS):
        assert ask(app.web, "db") == [app.db.address]
        assert ask(app.web, "example.org") == [OUTSIDE]
    assert ask(app.web, "example.org", tcp=True) == [OUTSIDE]


@pytest.mark.parametrize("name", ["evil", "example.com", "silent.example.com"])
def test_flood_of_queries(app, name):
    server = app.node.agent.dns.pid
    with flooding(app.evil, name):
        assert_all_answered(app)
        assert pathlib.Path(f"/proc/{server}/task/{server}/children").read_text() == ""
    assert app.node.drop_counters()["drop_dns_flood"] > 0


@pytest.mark.parametrize("segment", [1, 7, 900], ids=["many", "longest", "large"])
def test_batches_while_the_server_does_not_run(app, segment):
    """Any program may hand the kernel 64 datagrams as one packet."""
    server = app.node.agent.dns
    with traffic.udp_socket(app.evil, GATEWAY) as evil, traffic.udp_socket(app.web, GATEWAY) as web:
        evil.setsockopt(socket.IPPROTO_UDP, UDP_SEGMENT, segment)
        with stopped(server):
            for _ in range(RATE):
                evil.sendto(bytes(64 * segment), (GATEWAY, 53))
            web.sendto(query_for("db"), (GATEWAY, 53))
        web.settimeout(30)
        assert web.recv(512).endswith(socket.inet_aton(app.db.address))


def test_queries_over_tcp_leave_no_port_in_use(app):
    for _ in range(LOOKUPS):
        assert ask(app.web, "example.com", tcp=True) == [OUTSIDE]
    assert app.node.run("ss", "-Htn", "state", "all", "dst", f"{OUTSIDE}:53") == ""


def test_connections_that_say_nothing(app):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        for _ in range(PLACES + 100):
            sock = stack.enter_context(traffic.new_socket(app.evil, False, socket.SOCK_STREAM))
            sock.connect_ex((GATEWAY, 53))
        assert_all_answered(app)
