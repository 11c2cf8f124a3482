# SPDX-License-Identifier: Apache-2.0
"""The real weft-kube between a FAKE API server and a FAKE agent (weftkube.py): the Secret with the
cluster's key file. Every case logs at the level debug, and ends with a search for the keys. A
changed or deleted Secret shows only after a minute: test/unit/kube/secret.c has those cases."""

import base64
import contextlib
import json
import re

import pytest

from wefttest.cni.cases import contains, equal, table
from wefttest.kube.fakeapi import SECRET_CREATED, SECRET_READ, FakeApi, node, status
from wefttest.kube.weftkube import (
    CERTIFICATE,
    THREE,
    TOLD_THREE,
    Agent,
    Kube,
    each_program,
    new_path,
)

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.25)]

FILE = b"Zq7-planted-Xk2-active\nVw9-planted-Jy4-accepted\n"
PIECE = 10  # characters: a quote may be cut short


def encoded(file):
    return base64.b64encode(file).decode()


def secret(**data):
    return {"kind": "Secret", "metadata": {"name": "weft"}, "type": "Opaque", "data": data}


def file_of(a_secret):
    return base64.b64decode(a_secret["data"]["secret"])


def offered(api):
    return [file_of(json.loads(r.body)) for r in api.requests if r.kind == SECRET_CREATED]


def must_not_quote(text, file):
    for form in (file.decode(), encoded(file)):
        pieces = [form[i:i + PIECE] for i in range(len(form) - PIECE + 1)]
        equal([piece for piece in pieces if piece in text], [], f"the key's part of {text}")


@contextlib.contextmanager
def running(program, api, **view):
    agent = Agent(new_path("kube"), **view)
    try:
        with Kube(program, api, agent, "--log-level=debug") as kube:
            yield agent, kube
    finally:
        agent.stop()
    for file in (FILE, *offered(api)):
        must_not_quote(kube.log() + "".join(m["trouble"] for m in agent.messages), file)


def wait_secret(agent):
    """The first one that the agent gets."""
    agent.wait(lambda a: a.told and a.told["secret"], "for a secret")
    return next(m["secret"] for m in agent.messages if m["secret"])


@each_program
def test_the_first_node_creates_it(program):
    with FakeApi(CERTIFICATE, THREE) as api, running(program, api) as (agent, kube):
        file = wait_secret(agent)
        equal(bool(re.fullmatch(rb"[0-9a-f]{64}\n", file)), True, f"the form of {file}")
        equal((offered(api), api.count(SECRET_READ)), ([file], 2), "creates and reads")


@each_program
def test_the_operators_file_is_in_every_message(program):
    with FakeApi(CERTIFICATE, THREE) as api:
        api.secret = secret(secret=encoded(FILE))
        with running(program, api) as (agent, kube):
            wait_secret(agent)
            with agent.changed:
                seen = len(agent.messages)
                agent.forget()
            agent.wait_nodes(TOLD_THREE)
            api.happens("ADDED", node("n4"))
            agent.wait(lambda a: "n4" in a.nodes and not a.told["nodes"], "for n4 and a tick")
            equal({m["secret"] for m in agent.messages[seen:]}, {FILE}, "secrets")
            equal(offered(api), [], "creates")


@each_program
def test_no_answer_waits_for_the_tick(program):
    """The agent is updated between each answer about the Secret and the next request."""
    held, seen = [], []

    def count_messages(conn, request):
        api.wait(lambda a: held, "for a quiet moment")
        seen.append(len(held[0].messages))
        getattr(api, "do_" + request.kind)(conn, request)
    with FakeApi(CERTIFICATE, THREE) as api:
        api.plans.update({SECRET_READ: [count_messages] * 2, SECRET_CREATED: [count_messages]})
        with running(program, api, ready=True) as (agent, kube):
            agent.wait_nodes(TOLD_THREE)
            with api.changed:
                held.append(agent)
                api.changed.notify_all()
            wait_secret(agent)
            equal(len(set(seen)), 3, f"different numbers of messages in {seen}")


@each_program
def test_two_nodes_create_it_at_once(program):
    def meet(conn, request):
        api.wait(lambda a: a.count(SECRET_CREATED) == 2, "for both creates")
        api.do_create_secret(conn, request)
    with FakeApi(CERTIFICATE, THREE) as api:
        api.plans[SECRET_CREATED] = [meet, meet]
        with running(program, api) as (agent, kube), running(program, api) as (agent2, kube2):
            equal({wait_secret(agent), wait_secret(agent2)}, {file_of(api.secret)}, "secrets")
        equal(len(set(offered(api))), 2, "different keys")
        equal((kube.log() + kube2.log()).count("created by another node first"), 1, "losers")


@table([("read, 403", SECRET_READ, 403, "forbids us to read the Secret weft (403"),
        ("create, 403", SECRET_CREATED, 403, "forbids us to create the Secret weft (403"),
        ("create, 409", SECRET_CREATED, 409, "does not create the Secret weft (409"),
        ("create, 500", SECRET_CREATED, 500, "cannot create the Secret weft now (500")])
@each_program
def test_a_refusal_that_quotes_the_key(program, kind, code, words):
    def quote(conn, request):
        file = [FILE, *offered(api)][-1]
        conn.reply(code, status(code, encoded(file), reason=file.decode()))
    with FakeApi(CERTIFICATE, THREE) as api:
        api.plans[kind] = [quote]
        with running(program, api) as (agent, kube):
            equal(wait_secret(agent), file_of(api.secret), "the secret")
            contains("".join(m["trouble"] for m in agent.messages), words, "troubles")
            kube.wait_line(words)
            agent.wait_no_trouble()


@table([("another key", secret(password=encoded(FILE)), "is missing or empty"),
        ("empty", secret(secret=""), "is missing or empty"),
        ("too large", secret(secret=encoded(FILE * 100)), "at most 4096 bytes"),
        ("no base64", secret(secret=FILE.decode()), "expected base64")])
@each_program
def test_a_secret_that_cannot_be_read(program, wrong, words):
    with FakeApi(CERTIFICATE, THREE) as api:
        api.secret = wrong
        with running(program, api) as (agent, kube):
            agent.wait_trouble(words)
            kube.wait_line("-> repair it with 'kubectl -n weft edit secret weft'")
            agent.wait_nodes(TOLD_THREE)
            equal((agent.told["secret"], offered(api)), (b"", []), "secret and creates")
