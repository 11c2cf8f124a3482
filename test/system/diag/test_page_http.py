# SPDX-License-Identifier: Apache-2.0
"""The page without a browser: its files and documents are true, only this host gets them, and
greedy or slow clients neither starve the probes nor grow the agent."""

import contextlib
import gzip
import ipaddress
import json
import re

import pytest

from wefttest import Cluster, NotYet, metrics, wait_until, web
from wefttest.agent import stopped

pytestmark = [pytest.mark.unsanitized, pytest.mark.cores(0.15)]

GROWTH_KIB = 1024
CLIENTS = 300  # more than the agent has places


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, start=False) as made:
        for node in made.nodes:
            # Otherwise the kernel takes a whole answer, however slowly its client reads.
            node.sysctl("net/ipv4/tcp_wmem", "4096 4096 4096")
        made.start_agents([metrics.OPEN])
        made.attach_pods(1)
        yield made


@pytest.fixture(scope="module", autouse=True)
def first_rss_kib(cluster):
    """Of n1, before the first request."""
    return cluster.nodes[0].agent.rss_kib()


def document(node, path):
    def fetched():
        response = web.get(node, path)
        return json.loads(response.body) if response.status == 200 else NotYet(response.status)
    return wait_until(fetched, 30, path)


def addresses_in(row):
    return {str(ipaddress.ip_network(prefix)[bit]) for prefix, used, *_ in row["blocks"]
            for bit in range(64) if int(used or "0", 16) >> bit & 1}


@pytest.fixture(scope="module")
def rows(cluster):
    """Those of /nodes.json, once each node has told its pods and paths."""
    def complete():
        found = document(cluster.nodes[0], "/nodes.json")["nodes"]
        is_complete = len(found) == 2 and all(
            addresses_in(row) and any(path[1] > 0 for path in row["paths"]) for row in found)
        return found if is_complete else NotYet(found)
    return wait_until(complete, 90, "the nodes with their pods and paths", poll_s=0.5)


def test_files_are_small_confined_and_cacheable(cluster):
    node, paths, size = cluster.nodes[0], ["/"], 0
    for path in paths:
        response = web.get(node, path)
        assert response.status == 200, path
        assert "default-src 'none'" in response.headers["Content-Security-Policy"], path
        again = web.get(node, path, If_None_Match=response.headers["ETag"])
        assert (again.status, again.body) == (304, b""), path
        named = re.findall(r'(?:src=|href=|^import .* from )"(?:\./)?([^"]+)"',
                           gzip.decompress(response.body).decode(), re.M)
        paths += sorted({f"/{name}" for name in named} - set(paths))
        size += len(response.body)
    assert "/canvas.js" in paths
    assert size < 60_000


@pytest.mark.parametrize("path",
                         ["/", "/status.json", "/nodes.json", "/outline.json", "/events.json"])
def test_page_is_only_for_this_host(cluster, path):
    n1, n2 = cluster.nodes
    assert web.get(n2, path, n1.address).status == 403
    assert web.get(n2, path, n1.address, Host=f"127.0.0.1:{web.PORT}").status == 403
    assert web.get(n1, path, Host="evil.example").status == 403


def test_other_sites_cannot_use_a_local_browser(cluster):
    node = cluster.nodes[0]
    assert web.get(node, "/status.json", Sec_Fetch_Site="cross-site").status == 403
    assert web.get(node, "/metrics", Host="evil.example").status == 403


@pytest.mark.parametrize("path", ["/healthz", "/readyz", "/metrics"])
def test_probes_and_metrics_are_for_other_hosts_too(cluster, path):
    n1, n2 = cluster.nodes
    assert web.get(n2, path, n1.address, Host="n1.example").status == 200


def test_nodes_have_their_addresses_pods_and_paths(cluster, rows):
    n1, n2 = cluster.nodes
    shown = {row["name"]: (row["underlay"], addresses_in(row),
                           [rows[path[0]]["name"] for path in row["paths"] if path[1] > 0])
             for row in rows}
    assert shown == {"n1": (n1.address, {n1.pods["n1-a"].address}, ["n2"]),
                     "n2": (n2.address, {n2.pods["n2-a"].address}, ["n1"])}


@pytest.mark.parametrize("first", [1, 2, 999])
def test_nodes_come_in_parts(cluster, rows, first):
    part = document(cluster.nodes[0], f"/nodes.json?from={first}")["nodes"]
    assert ([(row["name"], addresses_in(row)) for row in part] ==
            [(row["name"], addresses_in(row)) for row in rows[first:]])


def test_verdict_is_that_of_weftctl(cluster):
    node = cluster.nodes[0]
    wait_until(lambda: document(node, "/status.json")["verdict"]["what"] ==
               node.agent.status()["verdict"], 30, "the verdict of weftctl", poll_s=0.5)


def test_documents_name_nodes_but_no_pod(cluster, rows):
    status, events = (document(cluster.nodes[0], path) for path in ("/status.json", "/events.json"))
    assert not re.search("n[12]-a", json.dumps([status, rows, events]))
    assert "n2" in json.dumps(events)


@pytest.mark.parametrize("path", [pytest.param("/d3.js", id="slow_readers"),
                                  pytest.param("/status.json", id="high_rate")])
def test_crowd_neither_starves_probes_nor_grows_the_agent(cluster, first_rss_kib, path):
    node = cluster.nodes[0]
    with contextlib.ExitStack() as stack:
        with stopped(node.agent):
            crowd = [stack.enter_context(web.connect(node, receive_buffer=1))
                     for _ in range(CLIENTS)]
            for sock in crowd:
                sock.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        assert web.get(node, "/readyz").status == 200
        assert {sock.recv(12)[9:] for sock in crowd} == {b"200", b"429"}
    document(node, "/status.json")
    assert node.agent.rss_kib() - first_rss_kib <= GROWTH_KIB
