# SPDX-License-Identifier: Apache-2.0
"""The real weft-kube, and a fake agent for it. fakeapi.py has its other side."""

import json
import os
import subprocess
import tempfile
import threading

from wefttest.agent import log_messages
from wefttest.cni.fakeagent import FakeAgent, frame
from wefttest.context import build_directory
from wefttest.kube import fakeapi
from wefttest.kube.fakeapi import TOKEN, WAIT_S, node
from wefttest.owned import Owned
from wefttest.place import environment
from wefttest.wait import wait_until

UID = bytes(range(1, 17))
CLUSTER = bytes(range(64, 80))
CLUSTER_TEXT = "40414243-4445-4647-4849-4a4b4c4d4e4f"
THREE = [node(f"n{i}", address=f"192.0.2.{i}") for i in (1, 2, 3)]
TOLD_THREE = {f"n{i}": (f"uid-of-n{i}", f"192.0.2.{i}") for i in (1, 2, 3)}
READ_HEAD, READ_LEDGER, WRITE_LEDGER, READ_LEASE, WRITE_LEASE = range(1, 6)
FAILED, DONE, CHANGED = range(3)
YES, NO = 1, 2
TYPES = (None, "namespaces", "policies", "pods")


def program():
    return f"{build_directory()}/agent/kube/weft-kube"


def write(path, text):
    """As kubelet does it: the old file until the new one is whole."""
    with open(path + ".new", "w", encoding="utf-8") as f:
        f.write(text)
    os.rename(path + ".new", path)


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


class FakeWeftd(FakeAgent):
    """Takes what it is told as weftd does."""

    def __init__(self, path, **view):
        self.changed = threading.Condition()
        self.view = {"uid": UID, "name": "n1", **view}
        self.forget()
        self.told = None  # the last message
        self.waiter, self.calls, self.called, self.findings = None, 0, {}, {}
        super().__init__(path, self.behave)

    def forget(self):
        """A restart, seen from outside."""
        with self.changed:
            self.held = {name: Held() for name in ("list", *TYPES[1:])}
            self.messages = []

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
        self.wait(lambda agent: agent.waiter, "weft-kube to wait")
        waiter, self.waiter = self.waiter, None
        self.calls += 1
        with waiter:
            waiter.sendall(frame({"call": {"id": self.calls, "type": kind, **fields}}))
        return self.calls

    def call(self, kind, **fields):
        number = self.begin_call(kind, **fields)
        self.wait(lambda agent: number in agent.called, f"the answer to call {number}")
        return self.called.pop(number)

    def ask(self, *questions):
        """Their findings, in order."""
        self.findings = {}
        self.now(questions=[{"id": i, **question} for i, question in enumerate(questions)])
        self.wait(lambda agent: len(agent.findings) == len(questions), "findings")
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
                raise AssertionError(f"waited {WAIT_S} s for {what}; nodes {self.nodes}, told "
                                     f"{self.told}, errors {self.errors}")

    def wait_nodes(self, nodes):
        self.wait(lambda agent: agent.list and agent.nodes == nodes, f"nodes {nodes}")

    def wait_trouble(self, part=""):
        """Returns the first trouble with this in it. A retry may have ended it by now."""
        def first(agent):
            troubles = (told["trouble"] for told in agent.messages)
            return next((text for text in troubles if text and part in text), None)
        self.wait(first, f"trouble {part!r}")
        return first(self)

    def wait_no_trouble(self):
        self.wait(lambda agent: agent.told and not agent.told["trouble"], "no trouble")


class Kube(Owned):
    """The program, with its files `token` and `proof`. Use it as a context manager."""

    def __init__(self, url, socket, ca, *flags, name="n1", enter=(), token=TOKEN + "\n"):
        """`token`: the text of that file, or None for no file."""
        self.directory = tempfile.TemporaryDirectory(prefix="weft-")
        self.token, self.proof, self.log_path = (
            f"{self.directory.name}/{file}" for file in ("token", "proof", "log"))
        write(self.proof, "first-proof")
        if token is not None:
            write(self.token, token)
        self.has_ended = False
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                [*enter, program(), "--node", name, "--proof-file", self.proof, "--api-server", url,
                 "--token-file", self.token, "--ca-file", ca, "--namespace", "weft",
                 "--socket", socket, *flags], cwd="/", stdin=subprocess.DEVNULL, stderr=log,
                env=environment({"PATH": "/nowhere", "https_proxy": "http://127.0.0.1:1"}))

    def __enter__(self):
        self.own()
        return self

    def __exit__(self, kind, *_):
        try:
            if kind:
                print(self.describe(), flush=True)
            else:
                self.stop()
        finally:
            self.close()

    def remove(self):
        self.process.kill()
        self.process.wait()
        self.directory.cleanup()

    def describe(self):
        return f"--- weft-kube\n{self.log()[-8000:]}"

    def stop(self, code=0):
        if not self.has_ended:
            self.process.terminate()
            self.wait_end(code)

    def wait_end(self, code=0):
        self.has_ended = True
        assert self.process.wait(WAIT_S) == code, self.log()

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as f:
            return f.read()

    def messages(self, *levels):
        return log_messages(self.log(), *levels)

    def count(self, part):
        return self.log().count(part)

    def wait_message(self, *parts, times=1):
        """Until so many messages have all of these parts. Returns the first."""
        def found():
            matching = [text for text in self.messages() if all(part in text for part in parts)]
            return len(matching) >= times and matching[0]
        return wait_until(found, WAIT_S, f"a message with {parts}", [self.process])
