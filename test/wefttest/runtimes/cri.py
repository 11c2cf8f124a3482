# SPDX-License-Identifier: Apache-2.0
"""containerd on a node, asked as kubelet asks it: by the CRI, version 1.

Debian has no client for that. gRPC is a POST over HTTP/2, which curl can send, and the few
messages are written here by their field numbers in k8s.io/cri-api, pkg/apis/runtime/v1/api.proto.
"""

import collections
import dataclasses
import json
import os
import re
import signal
import subprocess
import tempfile
import urllib.parse
import uuid

from wefttest import NotYet, RigError, wait_until
from wefttest.kube import containerd
from wefttest.place import child_of
from wefttest.runtimes import engine, parts
from wefttest.runtimes.consistency import RuntimePod

CONFIG = "/run/containerd.toml"
CALL_S = 120  # as kubelet's
PROTOCOLS = ("tcp", "udp", "sctp")
READY = 0  # a sandbox's state


class Refused(RigError):
    """containerd answered with an error."""


def varint(number):
    return bytes([number & 127 | 128]) + varint(number >> 7) if number > 127 else bytes([number])


def encode(message):
    """{field number: value}. A list is a repeated field, and a dict is a message."""
    out = b""
    for number, values in message.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                out += varint(number << 3) + varint(value)
            else:
                data = encode(value) if isinstance(value, dict) else value.encode()
                out += varint(number << 3 | 2) + varint(len(data)) + data
    return out


def take_varint(data):
    length = next(i for i, byte in enumerate(data) if byte < 128) + 1
    return sum((byte & 127) << 7 * i for i, byte in enumerate(data[:length])), data[length:]


class Message:
    """A decoded message; the CRI has no fields of fixed width."""

    def __init__(self, data):
        self.fields = collections.defaultdict(list)
        while data:
            key, data = take_varint(data)
            value, data = take_varint(data)
            if key & 7 == 2:
                value, data = data[:value], data[value:]
            self.fields[key >> 3].append(value)

    def number(self, field):
        return (self.fields[field] or [0])[-1]

    def text(self, field):
        return b"".join(self.fields[field]).decode()

    def one(self, field):
        return Message(b"".join(self.fields[field]))

    def each(self, field):
        return [Message(data) for data in self.fields[field]]


@dataclasses.dataclass
class PodSpec:
    """What a pod's specification says about its network."""
    name: str
    ports: tuple = ()  # (host port, protocol); each leads to engine.PORT
    rates: tuple = (0, 0)  # bits per second, to the pod and from it
    annotations: dict = dataclasses.field(default_factory=dict)
    uid: str = dataclasses.field(default_factory=lambda: str(uuid.uuid4()))

    def config(self):
        annotations = {f"kubernetes.io/{way}-bandwidth": str(rate)
                       for way, rate in zip(("ingress", "egress"), self.rates) if rate}
        annotations.update(self.annotations)
        return {1: {1: self.name, 2: self.uid, 3: "rig"}, 2: self.name,
                4: {1: "10.96.0.10", 2: "rig.svc.cluster.local", 3: "ndots:5"},
                5: [{1: PROTOCOLS.index(protocol), 2: engine.PORT, 3: port}
                    for port, protocol in self.ports],
                7: [{1: key, 2: value} for key, value in annotations.items()],
                8: {2: {1: {}}}}


class Containerd:
    def __init__(self, node):
        self.node, self.process = node, None
        self.log = os.path.join(os.path.dirname(node.agent.log), f"{node.name}-containerd.log")
        engine.write(node, CONFIG, containerd.config().replace("/opt/cni/bin", engine.BIN_DIR)
                     .replace("/etc/cni/net.d", engine.CONF_DIR))

    def start(self):
        with open(self.log, "ab") as log:
            self.process = self.node.engine.popen("containerd", "-c", CONFIG, stdout=log,
                                                  stderr=log)

    def wait_ready(self):
        def ready():
            try:
                return self.network_ready()
            except Refused as error:
                return NotYet(str(error))
        wait_until(ready, 120, f"containerd on {self.node.name}", [self.process], poll_s=0.1)

    def kill(self):
        """kill -9 of containerd alone: its pods stay."""
        os.kill(child_of(self.process.pid), signal.SIGKILL)
        self.process.wait()

    def call(self, method, request, service="RuntimeService"):
        data = encode(request)
        with tempfile.TemporaryFile() as given:
            given.write(b"\0" + len(data).to_bytes(4, "big") + data)
            given.seek(0)
            process = self.node.popen(
                "curl", "-qsS", "--http2-prior-knowledge", "--unix-socket", containerd.SOCKET,
                "-H", "content-type: application/grpc", "-H", "te: trailers", "-D", "/dev/stderr",
                "--data-binary", "@-", f"http://cri/runtime.v1.{service}/{method}",
                stdin=given, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            body, head = process.communicate(timeout=CALL_S)
        if not re.search(rb"^grpc-status: 0\s", head, re.M):
            said = re.search(rb"^grpc-message: (.*)", head, re.M)
            raise Refused(f"{self.node.name}: {method}: "
                          + urllib.parse.unquote(said[1] if said else head).strip())
        return Message(body[5:])

    def version(self):
        return self.call("Version", {}).text(3)

    def network_ready(self):
        """The condition by which kubelet calls its node Ready."""
        found = next(condition for condition in self.call("Status", {}).one(1).each(1)
                     if condition.text(1) == "NetworkReady")
        return bool(found.number(2)) or NotYet(found.text(4))

    def run(self, spec):
        return self.describe(self.call("RunPodSandbox", {1: spec.config()}).text(1), spec)

    def describe(self, container_id, spec):
        answer = self.call("PodSandboxStatus", {1: container_id, 2: 1})
        info = next(json.loads(pair.text(2)) for pair in answer.each(2) if pair.text(1) == "info")
        path = next(namespace["path"] for namespace in info["runtimeSpec"]["linux"]["namespaces"]
                    if namespace["type"] == "network")
        return RuntimePod(self.node, path, spec.name, container_id, answer.one(1).one(5).text(1),
                          spec.ports, spec.rates)

    def remove(self, container_id):
        self.call("StopPodSandbox", {1: container_id})
        self.call("RemovePodSandbox", {1: container_id})

    def sandboxes(self):
        """id -> (name, whether it runs)"""
        return {item.text(1): (item.one(2).text(1), item.number(3) == READY)
                for item in self.call("ListPodSandbox", {}).each(1)}


class ContainerdCluster(engine.EngineCluster):
    """Every node has a `runtime`: Debian's containerd, or the one of the cache if `major` is 2."""

    def __init__(self, nodes, major=1, flags=()):
        parts.installed("image", "containerd", "ctr", "curl")
        super().__init__(nodes, containerd.PAUSE, flags,
                         [parts.built("containerd")] if major == 2 else [])

    def start_agents(self, extra=()):
        super().start_agents(extra)
        for node in self.nodes:
            node.runtime = Containerd(node)
            node.runtime.start()
        for node in self.nodes:
            node.runtime.wait_ready()
            containerd.import_image(node.engine, engine.ARCHIVE)
            # The CRI learns of an image by an event, and would try to pull one that it lacks.
            wait_until(lambda: node.runtime.call("ImageStatus", {1: {1: self.image}},
                                                 "ImageService").each(1), 60, "the image")

    def describe(self):
        text = super().describe()
        for node in self.nodes:
            if hasattr(node, "runtime"):
                with open(node.runtime.log, encoding="utf-8", errors="replace") as f:
                    lines = [line for line in f if "level=info" not in line]
                text += f"\n--- containerd of {node.name}, without info\n{''.join(lines[-10:])}"
        return text
