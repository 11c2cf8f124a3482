# SPDX-License-Identifier: Apache-2.0
"""The page without a browser: its files and documents are true, only this host gets them, and
greedy or slow clients neither starve the probes nor grow the agent."""

import contextlib
import gzip
import http.client
import ipaddress
import json
import re

import pytest

from wefttest import Cluster, NotYet, port_forward, step, wait_until
from wefttest.agent import stopped

pytestmark = [pytest.mark.root, pytest.mark.release, pytest.mark.cores(0.25)]

GROWTH_KIB = 1024
CLIENTS = 300  # more than the agent has places


def get(node, path, address="127.0.0.1", **headers):
    """(status, headers, body)"""
    client = http.client.HTTPConnection("localhost", 8080)
    with contextlib.closing(client):
        client.sock = port_forward.connect(node, address)
        client.request("GET", path, headers={k.replace("_", "-"): v for k, v in headers.items()})
        answer = client.getresponse()
        return answer.status, answer.headers, answer.read()


def document(node, name):
    status, _, body = get(node, f"/{name}.json")
    return json.loads(body) if status == 200 else NotYet(f"{status} {body}")


def check_files(node):
    paths, size = ["/"], 0
    for path in paths:
        status, headers, body = get(node, path)
        assert status == 200, path
        assert "default-src 'none'" in headers["Content-Security-Policy"], f"policy of {path}"
        assert get(node, path, If_None_Match=headers["ETag"])[::2] == (304, b""), f"{path} again"
        named = re.findall(r'(?:src=|href=|^import .* from )"(?:\./)?([^"]+)"',
                           gzip.decompress(body).decode(), re.M)
        paths += sorted({f"/{name}" for name in named} - set(paths))
        size += len(body)
    assert "/canvas.js" in paths and size < 60_000, f"{size} bytes in {paths}"
    step(f"{len(paths)} files, {size} bytes")


def check_strangers(n1, n2):
    for path in ("/", "/status.json", "/nodes.json", "/outline.json", "/events.json"):
        assert get(n2, path, n1.address)[0] == 403, f"{path} from another host"
        assert get(n1, path, Host="evil.example")[0] == 403, f"{path} under another name"
    assert get(n1, "/status.json", Sec_Fetch_Site="cross-site")[0] == 403, "for another site"
    assert get(n1, "/metrics", Host="evil.example")[0] == 403, "/metrics under another name"
    for path in ("/healthz", "/readyz", "/metrics"):
        assert get(n2, path, n1.address, Host="n1.example")[0] == 200, f"{path} from elsewhere"


def addresses_in(node):
    return {str(ipaddress.ip_network(prefix)[bit]) for prefix, used, *_ in node["blocks"]
            for bit in range(64) if int(used or "0", 16) >> bit & 1}


def check_documents(rig):
    n1 = rig.nodes[0]
    want = {node.name: (node.address, {pod.address for pod in node.pods.values()},
                        [other.name for other in rig.nodes if other is not node])
            for node in rig.nodes}

    def true():
        nodes = (document(n1, "nodes") or {"nodes": []})["nodes"]
        have = {node["name"]: (node["underlay"], addresses_in(node), sorted(
            nodes[path[0]]["name"] for path in node["paths"] if path[1] > 0)) for node in nodes}
        return have == want or NotYet(f"{have}, not {want}")
    wait_until(true, 90, "the nodes with their pods and paths", poll_s=0.5)
    rows = [node["name"] for node in document(n1, "nodes")["nodes"]]
    for first in (1, 2, 999):
        part = json.loads(get(n1, f"/nodes.json?from={first}")[2])["nodes"]
        assert ([(node["name"], addresses_in(node)) for node in part] ==
                [(name, want[name][1]) for name in rows[first:]]), f"the nodes from {first}"
    wait_until(lambda: document(n1, "status")["verdict"]["what"] == n1.agent.status()["verdict"],
               30, "the verdict of weftctl", poll_s=0.5)
    everything = json.dumps([document(n1, name) for name in ("status", "nodes", "events")])
    assert "n1-a" not in everything and "n2-a" not in everything, f"a pod's name: {everything}"
    assert "n2" in json.dumps(document(n1, "events")), "no event names the node that joined"
    step("the documents are true")


@contextlib.contextmanager
def crowd(node, path):
    """Clients that have all asked, and that read nothing by themselves."""
    with contextlib.ExitStack() as stack:
        with stopped(node.agent):
            socks = [stack.enter_context(port_forward.connect(node, receive_buffer=1))
                     for _ in range(CLIENTS)]
            for sock in socks:
                sock.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        yield socks


def check_greedy(node):
    """The files meet the limit of slow readers, and the small document that of the rate."""
    for path in ("/d3.js", "/status.json"):
        with crowd(node, path) as socks:
            assert get(node, "/readyz")[0] == 200, f"a probe in a crowd that asks for {path}"
            statuses = {sock.recv(12)[9:] for sock in socks}
            assert statuses == {b"200", b"429"}, f"answers to a crowd that asks for {path}"
        wait_until(lambda: document(node, "status"), 30, "the page after the crowd")


class SmallBuffers(Cluster):
    """Otherwise the kernel takes a whole answer, however slowly its client reads."""

    def start_agent(self, node, extra=()):
        node.sysctl("net/ipv4/tcp_wmem", "4096 4096 4096")
        super().start_agent(node, extra)


def test_page_http():
    with SmallBuffers(2, flags=["--metrics-address", "0.0.0.0:6786"]) as rig:
        n1, n2 = rig.nodes
        rig.attach_pods(1)
        before = n1.agent.rss_kib()
        check_files(n1)
        check_strangers(n1, n2)
        check_documents(rig)
        check_greedy(n1)
        grown = n1.agent.rss_kib() - before
        assert grown <= GROWTH_KIB, f"the agent has grown by {grown} KiB"
        step(f"the agent has grown by {grown} KiB")
