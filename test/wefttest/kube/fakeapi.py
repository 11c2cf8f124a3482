# SPDX-License-Identifier: Apache-2.0
"""A FAKE API server, for what a real one cannot be made to do: it speaks HTTPS and knows Nodes,
namespaces, policies, pods, one Secret, pages, watches and bookmarks well enough for weft-kube.
First it does whatever a test has put into its plans. What a real one does is for other tests."""

import collections
import copy
import json
import re
import socket
import ssl
import threading
import urllib.parse

from wefttest.kube.pki import Pki

WAIT_S = 30
LISTED = "list"
WATCHED = "watch"
SECRET_READ = "read_secret"
SECRET_CREATED = "create_secret"
PATCHED = "patch"
LOOKED = "look"
TOKEN = "first-token"
# Requests for the others have the kind "list Pod", "watch Pod" and so on.
RESOURCES = {"/api/v1/nodes": "Node", "/api/v1/namespaces": "Namespace", "/api/v1/pods": "Pod",
             "/apis/networking.k8s.io/v1/networkpolicies": "NetworkPolicy"}

Request = collections.namedtuple("Request", "kind method path query headers body")


# ---- certificates

def make_certificates(directory):
    """Two authorities, and two servers that the first has signed."""
    pki = Pki(directory)
    pki.authority("ca")
    pki.authority("other-ca")
    pki.certificate("server", "/CN=server", "serverAuth", "IP:127.0.0.1")
    pki.certificate("elsewhere", "/CN=elsewhere", "serverAuth", "IP:127.0.0.2")
    return pki


# ---- objects

def node(name, uid=None, address="192.0.2.1", version=1, padding=0, conditions=()):
    addresses = [{"type": "Hostname", "address": name}]
    if address:
        addresses.insert(0, {"type": "InternalIP", "address": address})
    return {
        "kind": "Node", "apiVersion": "v1",
        "metadata": {"name": name, "uid": uid or f"uid-of-{name}",
                     "resourceVersion": str(version),
                     "labels": {"kubernetes.io/hostname": name}, "annotations": {"é": "\n\"{["}},
        "spec": {"taints": [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]},
        "status": {"conditions": [{"type": "Ready", "status": "True"}, *conditions],
                   "addresses": addresses,
                   "images": [{"names": [f"registry.test/image@sha256:{i:064x}"],
                               "sizeBytes": 12345678 + i} for i in range(padding)]},
    }


def thing(kind, name, labels=None, **spec):
    """A Namespace, or with the name NAMESPACE/NAME a NetworkPolicy or a Pod."""
    namespace, _, short = name.rpartition("/")
    metadata = {"name": short, "uid": f"uid-of-{short}", "resourceVersion": "1",
                "annotations": {"é": "\n\"{["}, "managedFields": [{"manager": "kubectl"}]}
    metadata.update({"namespace": namespace} if namespace else {})
    metadata.update({"labels": labels} if labels else {})
    return {"kind": kind, "apiVersion": "networking.k8s.io/v1" if kind == "NetworkPolicy" else "v1",
            "metadata": metadata, "spec": spec}


def name_of(what):
    return "/".join(filter(None, (what["metadata"].get("namespace"), what["metadata"]["name"])))


def is_selected(what, request):
    wanted = request.query.get("fieldSelector")
    return what["kind"] == RESOURCES[request.path] and wanted in (
        None, f"spec.nodeName={what.get('spec', {}).get('nodeName')}")


def status(code, message="no", **more):
    return {"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code,
            "message": message, **more}


NETWORK_UP = {"type": "NetworkUnavailable", "status": "False", "reason": "WeftIsUp"}


# ---- what it may be made to do: each is given the connection and the request

def refuses(code, headers="", message="no"):
    def do(conn, request):
        conn.reply(code, status(code, message), headers)
    return do


def says(text, headers=""):
    """200 and this text, whatever it is."""
    def do(conn, request):
        conn.reply(200, text, headers)
    return do


def breaks_off(text, length=100_000):
    """A promise of so many bytes, some of them, and the end."""
    def do(conn, request):
        conn.send(f"HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{text}")
        conn.hang_up()
    return do


def sends(data):
    """Bytes that need not be HTTP, and the end."""
    def do(conn, request):
        conn.send(data)
        conn.hang_up()
    return do


def hangs(conn, request):
    conn.wait_for_end()


def dribbles(text):
    """A byte of the answer whenever the other side has not hung up for a tenth of a second."""
    def do(conn, request):
        conn.send("HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")
        for byte in text * 100_000:
            conn.send(byte)
            if conn.has_ended(0.1):
                break
        conn.hang_up()
    return do


def streams(*lines, end=True):
    """A watch with these lines, then its end, proper or (None) not at all, or (False) cut off."""
    def do(conn, request):
        conn.begin_stream()
        for line in lines:
            conn.chunk(line if isinstance(line, str) else json.dumps(line) + "\n")
        if end is None:
            conn.wait_for_end()
        elif end:
            conn.send("0\r\n\r\n")
        else:
            conn.hang_up()
    return do


class Conn:
    def __init__(self, api, sock):
        self.api = api
        self.sock = sock
        self.buffer = b""
        self.over = False

    def send(self, data):
        data = data.encode() if isinstance(data, str) else data
        self.api.bytes_sent += len(data)
        self.sock.sendall(data)

    def hang_up(self):
        self.over = True

    def reply(self, code, body, headers=""):
        data = body if isinstance(body, str) else json.dumps(body)
        self.send(f"HTTP/1.1 {code} Word\r\nContent-Type: application/json\r\n{headers}"
                  f"Content-Length: {len(data.encode())}\r\n\r\n{data}")

    def begin_stream(self):
        self.send("HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n"
                  "Transfer-Encoding: chunked\r\n\r\n")

    def chunk(self, text):
        data = text.encode()
        self.send(f"{len(data):x}\r\n".encode() + data + b"\r\n")

    def has_ended(self, seconds):
        """True when the other side hung up within that time."""
        self.sock.settimeout(seconds)
        try:
            return not self.sock.recv(1)
        except TimeoutError:
            return False
        except OSError:
            return True
        finally:
            self.sock.settimeout(WAIT_S)

    def wait_for_end(self):
        self.has_ended(WAIT_S)
        self.hang_up()

    def fill(self):
        some = self.sock.recv(65536)
        if not some:
            raise EOFError
        self.buffer += some

    def request(self):
        while b"\r\n\r\n" not in self.buffer:
            self.fill()
        head, _, self.buffer = self.buffer.partition(b"\r\n\r\n")
        first, *lines = head.decode().split("\r\n")
        headers = {name.lower(): value.strip()
                   for name, _, value in (line.partition(":") for line in lines)}
        while len(self.buffer) < int(headers.get("content-length", 0)):
            self.fill()
        body, self.buffer = self.buffer, b""
        method, target, _ = first.split(" ")
        path, _, query = target.partition("?")
        query = dict(urllib.parse.parse_qsl(query))
        return Request(kind_of(method, path, query), method, path, query, headers, body)


def kind_of(method, path, query):
    if path in RESOURCES and method == "GET":
        return f"{WATCHED if 'watch' in query else LISTED} {RESOURCES[path]}".removesuffix(" Node")
    if method == "PATCH" and re.fullmatch(r"/api/v1/nodes/[^/]+/status", path):
        return PATCHED
    if method == "GET" and re.fullmatch(r"/api/v1/nodes/[^/]+", path):
        return LOOKED
    if path == "/api/v1/namespaces/weft/secrets/weft" and method == "GET":
        return SECRET_READ
    if path == "/api/v1/namespaces/weft/secrets" and method == "POST":
        return SECRET_CREATED
    return f"{method} {path}"


class FakeApi:
    """Does what is planned for a kind of request, one plan each, None for nothing special, and
    afterwards what an API server does. All that it holds may be looked at and changed under
    `changed`, a condition."""

    def __init__(self, pki, objects=(), certificate="server"):
        self.certificate = pki.path(f"{certificate}.crt"), pki.path(f"{certificate}.key")
        self.ca = pki.path("ca.crt")
        self.changed = threading.Condition()
        self.version = 100
        self.nodes = {}
        self.held = {"Node": self.nodes, "Namespace": {}, "NetworkPolicy": {}, "Pod": {}}
        self.snapshots = {}  # (version, objects) of the latest list, by path
        self.put(*objects)
        self.events = []  # (version, type, object)
        self.oldest = 0   # versions before it were forgotten
        self.secret, self.stored = None, {}
        self.page = None  # the size of a page, instead of what is asked for
        self.tokens = {TOKEN}
        self.requests, self.bytes_sent = [], 0
        self.streams = 0  # of Nodes
        self.plans = collections.defaultdict(list)
        self.stopping = False
        self.conns, self.threads = set(), []
        self.socket = None
        self.port = 0
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    @property
    def url(self):
        return f"https://127.0.0.1:{self.port}"

    def put(self, *objects):
        """They are there from the beginning. happens() is for an event."""
        for what in objects:
            self.held[what["kind"]][name_of(what)] = what

    def advertise(self, address):
        self.stored["api"] = {"kind": "APIVersions", "serverAddressByClientCIDRs": [
            {"clientCIDR": "0.0.0.0/0", "serverAddress": address},
            {"clientCIDR": "10.96.0.0/12", "serverAddress": "10.96.0.1:443"}]}

    def start(self):
        """Also after stop(), at the same port."""
        self.stopping = False
        self.socket = socket.create_server(("127.0.0.1", self.port), backlog=64)
        self.port = self.socket.getsockname()[1]
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*self.certificate)
        self.spawn(self.accept, context)

    def stop(self):
        with self.changed:
            self.stopping = True
            self.changed.notify_all()
        self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()
        for sock in list(self.conns):
            try:
                sock.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass
        for thread in self.threads:
            thread.join(WAIT_S)
        self.threads.clear()

    def spawn(self, function, *arguments):
        thread = threading.Thread(target=function, args=arguments, daemon=True)
        self.threads.append(thread)
        thread.start()

    def accept(self, context):
        while True:
            try:
                sock, _ = self.socket.accept()
            except OSError:
                return
            self.spawn(self.serve, sock, context)

    def serve(self, sock, context):
        sock.settimeout(WAIT_S)
        self.conns.add(sock)
        try:
            with context.wrap_socket(sock, server_side=True) as secure:
                self.conns.add(secure)
                conn = Conn(self, secure)
                while not conn.over and not self.stopping:
                    self.answer(conn, conn.request())
                self.conns.discard(secure)
        except (OSError, EOFError, ValueError):
            pass  # the other side went away, or would not have us
        finally:
            self.conns.discard(sock)
            sock.close()

    def answer(self, conn, request):
        with self.changed:
            plan = self.plans[request.kind].pop(0) if self.plans[request.kind] else None
            self.requests.append(request)
            self.changed.notify_all()
        if plan:
            plan(conn, request)
        elif request.headers.get("authorization", "").removeprefix("Bearer ") not in self.tokens:
            conn.reply(401, status(401, "Unauthorized"))
        else:
            getattr(self, "do_" + request.kind.split()[0], self.do_other)(conn, request)

    # ---- what an API server does

    def do_other(self, conn, request):
        """The ledger and its Lease, for one writer: no write conflicts."""
        name = request.path.split("/")[-1]
        if request.body:
            new = json.loads(request.body)
            name = new["metadata"]["name"]
            new["metadata"]["resourceVersion"] = str(len(self.requests))
            self.stored[name] = new
        if name in self.stored:
            conn.reply(200, self.stored[name])
        else:
            conn.reply(404, status(404, reason="NotFound", details={"name": name}))

    def do_list(self, conn, request):
        """All pages of a list come from the snapshot that its first page took."""
        with self.changed:
            if "continue" not in request.query:
                self.snapshots[request.path] = (self.version,
                                                dict(self.held[RESOURCES[request.path]]))
            version, held = self.snapshots[request.path]
            names = sorted(name for name in held if is_selected(held[name], request))
            limit = self.page or int(request.query.get("limit", len(names) or 1))
            at = int(request.query.get("continue", "0").removeprefix("from=/"))
            rest = {"continue": f"from=/{at + limit}"} if at + limit < len(names) else {}
            body = {"kind": RESOURCES[request.path] + "List", "apiVersion": "v1",
                    "metadata": {"resourceVersion": str(version), **rest},
                    "items": [{key: value for key, value in held[name].items()
                               if key not in ("kind", "apiVersion")}
                              for name in names[at:at + limit]]}
        conn.reply(200, body)

    def do_watch(self, conn, request):
        at = int(request.query["resourceVersion"])
        if at < self.oldest:
            conn.reply(410, status(410, f"too old resource version: {at}", reason="Expired"))
            return
        conn.begin_stream()
        with self.changed:
            self.streams += request.kind == WATCHED
            self.changed.notify_all()
        try:
            while True:
                with self.changed:
                    self.changed.wait_for(lambda: self.stopping or self.version > at, WAIT_S)
                    if self.stopping:
                        return
                    news = [e for e in self.events if e[0] > at and is_selected(e[2], request)]
                    at = self.version
                for _, kind, what in news:
                    conn.chunk(json.dumps({"type": kind, "object": what}) + "\n")
        finally:
            conn.hang_up()

    def do_read_secret(self, conn, request):
        conn.reply(200 if self.secret else 404, self.secret or status(404, reason="NotFound"))

    def do_create_secret(self, conn, request):
        with self.changed:
            if self.secret:
                conn.reply(409, status(409, reason="AlreadyExists", details={"name": "weft"}))
                return
            self.secret = json.loads(request.body)
            self.changed.notify_all()
        conn.reply(201, self.secret)

    def do_look(self, conn, request):
        found = self.nodes.get(request.path.split("/")[4])
        conn.reply(200 if found else 404, found or status(404, "no such node"))

    def do_patch(self, conn, request):
        name = request.path.split("/")[4]
        patch = json.loads(request.body)
        conditions = patch["status"]["conditions"]
        wanted = patch.get("metadata", {}).get("resourceVersion")
        with self.changed:
            new = copy.deepcopy(self.nodes.get(name))
            if new and wanted not in (None, new["metadata"]["resourceVersion"]):
                conn.reply(409, status(409, "the object has been modified", reason="Conflict"))
                return
            if new:
                kept = [c for c in new["status"]["conditions"]
                        if c["type"] not in {p["type"] for p in conditions}]
                new["status"]["conditions"] = kept + [c for c in conditions
                                                      if c.get("$patch") != "delete"]
                self.happened("MODIFIED", new)
        conn.reply(200 if new else 404, new or status(404, "no such node"))

    # ---- what happens in the cluster

    def happened(self, kind, what):
        """An event for all watches, under `changed`; the object gets its version."""
        self.version += 1
        what["metadata"]["resourceVersion"] = str(self.version)
        self.events.append((self.version, kind, what))
        if kind == "DELETED":
            self.held[what["kind"]].pop(name_of(what), None)
        elif kind != "BOOKMARK":
            self.held[what["kind"]][name_of(what)] = what
        self.changed.notify_all()

    def happens(self, kind, what):
        with self.changed:
            self.happened(kind, copy.deepcopy(what))

    def forget_history(self):
        with self.changed:
            self.version += 10
            self.oldest = self.version
            self.events.clear()

    def count(self, kind):
        return sum(request.kind == kind for request in self.requests)

    def last(self, kind):
        return [request for request in self.requests if request.kind == kind][-1]

    def wait(self, condition, what):
        with self.changed:
            if not self.changed.wait_for(lambda: condition(self), WAIT_S):
                raise AssertionError(f"waited {WAIT_S} s for {what}; requests: "
                                     f"{[(r.kind, r.query) for r in self.requests][-10:]}")
