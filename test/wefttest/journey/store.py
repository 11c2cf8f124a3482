# SPDX-License-Identifier: Apache-2.0
"""An application of five real services, whose policies are learned with Compose and in Kubernetes.

    proxy (nginx) -> assets (httpd)
                  -> api (webdis, with a pool of connections) -> db (Redis) <- replica (Redis)
"""

import contextlib
import itertools
import json
import re
import select
import socket
import threading

from weftbuild import archive
from wefttest import NotYet, traffic, wait_until
from wefttest.journey import images

IMAGE = "docker.io/library/store:latest"
REDIS = "exec redis-server --protected-mode no --dir /run"
WEBDIS = json.dumps({"redis_host": "db", "http_port": 80, "threads": 2, "pool_size": 4})
NGINX = ("daemon off; events {} http { server { location / { proxy_pass http://api; } "
         "location /passwd { proxy_pass http://assets; } } }")
# Each service's port and shell command, in the order in which they start.
SERVICES = {
    "db": (6379, REDIS),
    "replica": (6379, f"{REDIS} --replicaof db 6379"),
    "api": (80, f"echo '{WEBDIS}' >/run/conf; exec webdis /run/conf"),
    "assets": (80, "exec httpd -f -h /etc"),
    "proxy": (80, f"echo '{NGINX}' >/run/conf; exec nginx -c /run/conf"),
}
NEEDED = {("proxy", "assets"), ("proxy", "api"), ("api", "db"), ("replica", "db")}


def write_image(path):
    programs = {"/bin/webdis": "webdis", "/bin/busybox": "busybox", **images.IMAGES["redis"],
                **images.IMAGES["nginx"]}
    archive.write_image(path, IMAGE, images.files_for(programs),
                        {"/bin/sh": "busybox", "/bin/httpd": "busybox"})


def exchange(client, address, port, request):
    try:
        with traffic.new_socket(client, False, socket.SOCK_STREAM) as sock:
            sock.settimeout(5)
            sock.connect((address, port))
            sock.send(request.encode())
            with sock.makefile("rb") as answer:
                return answer.read().decode()
    except OSError as error:
        return str(error)


def visit(client, address, port):
    """Returns the visitor's number, or NotYet."""
    said = "".join(exchange(client, address, port, f"GET /{path} HTTP/1.0\r\n\r\n")
                   for path in ("INCR/visits", "passwd"))
    found = re.search(r'(?s)"INCR":(\d+).*root:', said)
    return int(found[1]) if found else NotYet(said)


def wait_working(front, replica):
    """`front` has the arguments of visit()."""
    number = wait_until(lambda: visit(*front), 90, "the store")
    wait_until(lambda: f"\n{number}\r" in exchange(replica, "127.0.0.1", 6379,
                                                  "GET visits\r\nQUIT\r\n"), 60, "the replica")


@contextlib.contextmanager
def no_visit_fails(front):
    results, over = [], threading.Event()

    def run():
        while not over.wait(0.01):
            results.append(visit(*front))
    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
        goal = len(results) + 100
        wait_until(lambda: len(results) >= goal or not all(results), 60, "more visits")
    finally:
        over.set()
        thread.join()
    failed = [f"visit {number}: {result!r}" for number, result in enumerate(results) if not result]
    assert not failed, "\n".join(failed)


def wait_recorded(read_flows):
    def has_all():
        found = {(flow["from"].partition("/")[2], flow["to"].partition("/")[2])
                 for flow in read_flows() if flow["verdict"] == "allowed"}
        return found >= NEEDED or NotYet(str(found))
    wait_until(has_all, 60, "the store's flows")


def assert_none_refused(refused, replaced):
    """For a moment, kube-proxy or a client that has cached a name may still use the address of a
    server in `replaced`. Nobody has it any more, so the policies are right to refuse it."""
    late = {(client, replaced[server].address, SERVICES[server][0]) for client, server in NEEDED}
    wrong = [flow for flow in refused
             if (flow["from"].partition("/")[2], flow["to"], flow["port"]) not in late]
    assert not wrong, json.dumps(wrong)


def open_pairs(places):
    """Tries each service from each other one."""
    with contextlib.ExitStack() as stack:
        tries = {(a, b): stack.enter_context(
                     traffic.Dial(places[a], places[b], f"tcp/{SERVICES[b][0]}").start())
                 for a, b in itertools.permutations(SERVICES, 2)}
        found = set()
        while ready := select.select([], [tries[pair] for pair in tries.keys() - found], [], 2)[1]:
            found.update(pair for pair, sock in tries.items() if sock in ready)
        return found
