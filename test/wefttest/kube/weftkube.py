# SPDX-License-Identifier: Apache-2.0
"""weft-kube between the FAKE API server of fakeapi.py and a FAKE agent, for its tests."""

import atexit
import json
import os
import shutil
import signal
import subprocess
import tempfile
import threading

from wefttest.cni import cases
from wefttest.cni.fakeagent import FakeAgent, frame
from wefttest.kube import fakeapi
from wefttest.kube.fakeapi import TOKEN, WAIT_S, FakeApi, node

HERE = os.path.dirname(os.path.abspath(__file__))

PROGRAMS = cases.programs("agent", "kube", "weft-kube")
if os.environ.get("WEFT_TIER") == "ci":
    del PROGRAMS[:-1]  # The cases wait for real timers, and the gate has run the release build.
each_program = cases.with_each(PROGRAMS)
once = cases.with_each(PROGRAMS[:1])
UID = bytes(range(1, 17))
CLUSTER = bytes(range(64, 80))
CLUSTER_TEXT = "40414243-4445-4647-4849-4a4b4c4d4e4f"
THREE = [node(f"n{i}", address=f"192.0.2.{i}") for i in (1, 2, 3)]
TOLD_THREE = {f"n{i}": (f"uid-of-n{i}", f"192.0.2.{i}") for i in (1, 2, 3)}
READ_HEAD, READ_LEDGER, WRITE_LEDGER, READ_LEASE, WRITE_LEASE = range(1, 6)
FAILED, DONE, CHANGED = range(3)
YES, NO = 1, 2
TYPES = (None, "namespaces", "policies", "pods")

tmp = tempfile.mkdtemp(prefix="weft-k-")
atexit.register(shutil.rmtree, tmp)
places = 0


def new_path(name):
    global places
    places += 1
    return os.path.join(tmp, f"{name}{places}")


def write(path, text):
    """As kubelet does it: the old file until the new one is whole."""
    with open(path + ".new", "w", encoding="utf-8") as f:
        f.write(text)
    os.rename(path + ".new", path)
    return path


fakeapi.make_authority(tmp, "ca")
fakeapi.make_authority(tmp, "other-ca")
CERTIFICATE = fakeapi.make_server(tmp, "server", "ca")
ELSEWHERE = fakeapi.make_server(tmp, "elsewhere", "ca", "127.0.0.2")
CA = os.path.join(tmp, "ca.crt")
OTHER_CA = os.path.join(tmp, "other-ca.crt")


class Held:
    """One list as weftd takes it: from `first` to `last`, then its changes."""

    def __init__(self):
        self.list, self.arriving, self.items, self.coming = 0, 0, {}, {}

    def take(self, head, changes):
        """`changes`: (name, value), with None for a deleted one."""
        if not head["list"]:
            return
        if head["first"]:
            self.arriving, self.coming = head["list"], {}
        items = (self.coming if head["list"] == self.arriving else
                 self.items if head["list"] == self.list else {})
        for name, value in changes:
            if value is None:
                items.pop(name, None)
            else:
                items[name] = value
        if head["last"] and head["list"] == self.arriving:
            self.list, self.items, self.arriving = self.arriving, self.coming, 0


class Agent(FakeAgent):
    """Takes what it is told as weftd does."""

    def __init__(self, path, **view):
        self.changed = threading.Condition()
        self.view = {"uid": UID, "name": "n1", **view}
        self.forget()
        self.messages = []
        self.told = None  # the last message
        self.waiter, self.calls, self.called, self.findings = None, 0, {}, {}
        super().__init__(path, self.behave)

    def forget(self):
        """A restart, seen from outside."""
        self.held = {name: Held() for name in ("list", *TYPES[1:])}

    list = property(lambda self: self.held["list"].list)
    nodes = property(lambda self: self.held["list"].items)

    def take(self, kube):
        self.held["list"].take(kube, [(n["name"], None if n["gone"] else (n["uid"], n["address"]))
                                      for n in kube["nodes"]])
        for head in kube["objects"]:
            found = [(json.loads(one["json"]), one["gone"]) for one in head["objects"]]
            self.held[TYPES[head["type"]]].take(
                head, [(fakeapi.name_of(what), None if gone else what) for what, gone in found])

    def behave(self, conn, agent):
        request = conn.request()
        if request["kube"]:
            self.update(conn, request["kube"])
            return
        with self.changed:
            if request["wait"]:
                self.waiter = conn.sock.dup()
            else:
                self.called[request["called"]["id"]] = request["called"]
                conn.sock.sendall(frame({"version": 1}))
            self.changed.notify_all()

    def stop(self):
        super().stop()
        if self.waiter:
            self.waiter.close()

    def begin_call(self, kind, **fields):
        self.wait(lambda agent: agent.waiter, "for weft-kube to wait")
        waiter, self.waiter = self.waiter, None
        self.calls += 1
        with waiter:
            waiter.sendall(frame({"call": {"id": self.calls, "type": kind, **fields}}))
        return self.calls

    def call(self, kind, **fields):
        number = self.begin_call(kind, **fields)
        self.wait(lambda agent: number in agent.called, f"for the answer to call {number}")
        return self.called.pop(number)

    def ask(self, *questions):
        """Their findings, in order."""
        self.findings = {}
        self.now(questions=[{"id": i, **question} for i, question in enumerate(questions)])
        self.wait(lambda agent: len(agent.findings) == len(questions), "for findings")
        return [self.findings[i] for i in range(len(questions))]

    def update(self, conn, kube):
        with self.changed:
            if len(kube["nodes"]) > 256:
                raise ValueError("more than 256 nodes in a message")
            self.take(kube)
            self.told = kube
            self.messages.append(kube)
            lists = {name: held.list for name, held in self.held.items()}
            answer = frame({"version": 1, "kube": {**self.view, **lists}})
            self.view.pop("questions", None)
            self.findings.update({finding["id"]: finding for finding in kube["findings"]})
            self.changed.notify_all()
        conn.sock.sendall(answer)

    def now(self, **view):
        with self.changed:
            self.view.update(view)

    def wait(self, condition, what):
        with self.changed:
            if not self.changed.wait_for(lambda: condition(self), WAIT_S):
                raise AssertionError(f"waited {WAIT_S} s: {what}; nodes {self.nodes}, told "
                                     f"{self.told}, errors {self.errors}")

    def wait_nodes(self, nodes):
        self.wait(lambda agent: agent.list and agent.nodes == nodes, f"for nodes {nodes}")

    def wait_trouble(self, part):
        """Returns the first message with it. A retry may have ended the trouble by now."""
        def first(agent):
            return next((told for told in agent.messages if part in told["trouble"]), None)
        self.wait(first, f"for trouble {part!r}")
        return first(self)

    def wait_no_trouble(self):
        self.wait(lambda agent: agent.told and not agent.told["trouble"], "for no trouble")


class Kube:
    """The program, its token, and what it prints."""

    def __init__(self, program, api, agent, *flags, name="n1", enter=(), **files):
        self.token = files.get("token", write(new_path("token"), TOKEN + "\n"))
        self.ca = files.get("ca", CA)
        self.proof = write(new_path("proof"), "first-proof")
        self.lines, self.heard = [], threading.Condition()
        self.process = subprocess.Popen(
            [*enter, program, "--node", name, "--proof-file", self.proof,
             "--api-server", api if isinstance(api, str) else api.url,
             "--token-file", self.token, "--ca-file", self.ca, "--namespace", "weft", "--socket",
             agent if isinstance(agent, str) else agent.path, *flags],
            env={"PATH": "/nowhere", "https_proxy": "http://127.0.0.1:1"}, cwd="/",
            stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stderr:
            with self.heard:
                self.lines.append(line)
                self.heard.notify_all()

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        self.process.send_signal(signal.SIGTERM)
        try:
            code = self.process.wait(WAIT_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            code = "no end after SIGTERM"
            self.process.wait()
        self.reader.join(WAIT_S)
        self.process.stderr.close()
        if kind:
            print(self.log(), flush=True)
        elif code != 0:
            raise AssertionError(f"ended with {code}:\n{self.log()}")

    def log(self):
        with self.heard:
            return "".join(self.lines)

    def count(self, part):
        return self.log().count(part)

    def wait_line(self, part, times=1):
        with self.heard:
            if not self.heard.wait_for(
                    lambda: sum(part in line for line in self.lines) >= times, WAIT_S):
                raise AssertionError(f"waited {WAIT_S} s for a line with {part!r}")

    def must_run(self):
        cases.equal(self.process.poll(), None, "the program's end")


class World:
    """An API server, an agent and the program between them."""

    def __init__(self, program, nodes=THREE, plans=None, page=None, things=(), **view):
        self.api = FakeApi(CERTIFICATE, nodes, page, things)
        for kind, plan in (plans or {}).items():
            self.api.plans[kind] = list(plan)
        self.agent = Agent(new_path("kube"), **view)
        self.kube = Kube(program, self.api, self.agent)

    def __enter__(self):
        return self.api, self.agent, self.kube

    def __exit__(self, *error):
        try:
            self.kube.__exit__(*error)
        finally:
            self.agent.stop()
            self.api.stop()
