# SPDX-License-Identifier: Apache-2.0
"""The Secret with the cluster's key file. Every test logs at the level debug, and ends with a
search for the keys. A changed or deleted Secret shows only after a minute: test/unit/kube/secret.c
has those cases."""

import base64
import json
import re
import threading

import pytest

from wefttest.kube.fakeapi import SECRET_CREATED, SECRET_READ, WAIT_S, node, status
from wefttest.kube.weftkube import TOLD_THREE, FakeWeftd

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.1)]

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


@pytest.fixture
def start_for(api, start):
    """Starts a weft-kube for an agent. No key may appear in its log or its troubles."""
    started = []

    def start_one(agent):
        started.append((start("--log-level=debug", socket=agent.path), agent))
        return started[-1][0]

    yield start_one
    for kube, agent in started:
        kube.stop()
        text = kube.log() + "".join(told["trouble"] for told in agent.messages)
        for file in (FILE, *offered(api)):
            for form in (file.decode(), encoded(file)):
                pieces = [form[i:i + PIECE] for i in range(len(form) - PIECE + 1)]
                assert [piece for piece in pieces if piece in text] == []


def wait_secret(agent):
    """The first one that the agent gets."""
    agent.wait(lambda a: a.told and a.told["secret"], "a secret")
    return next(m["secret"] for m in agent.messages if m["secret"])


def test_first_node_creates_it(api, agent, start_for):
    start_for(agent)
    file = wait_secret(agent)
    assert re.fullmatch(rb"[0-9a-f]{64}\n", file)
    assert (offered(api), api.count(SECRET_READ)) == ([file], 2)


def test_operators_file_is_in_every_message(api, agent, start_for):
    api.secret = secret(secret=encoded(FILE))
    start_for(agent)
    wait_secret(agent)
    agent.forget()
    agent.wait_nodes(TOLD_THREE)
    api.happens("ADDED", node("n4"))
    agent.wait(lambda a: "n4" in a.nodes and not a.told["nodes"], "n4 and a tick")
    assert {told["secret"] for told in agent.messages} == {FILE}
    assert offered(api) == []


def test_no_answer_waits_for_the_tick(api, agent, start_for):
    """The agent is updated between each answer about the Secret and the next request."""
    is_quiet, counts = threading.Event(), []

    def count_messages(conn, request):
        is_quiet.wait(WAIT_S)
        counts.append(len(agent.messages))
        getattr(api, f"do_{request.kind}")(conn, request)

    api.plans.update({SECRET_READ: [count_messages] * 2, SECRET_CREATED: [count_messages]})
    agent.now(ready=True)
    start_for(agent)
    agent.wait_nodes(TOLD_THREE)
    is_quiet.set()
    wait_secret(agent)
    assert len(set(counts)) == 3


def test_two_nodes_create_it_at_once(api, agent, start_for, sentence):
    def meet(conn, request):
        api.wait(lambda a: a.count(SECRET_CREATED) == 2, "both creates")
        api.do_create_secret(conn, request)

    api.plans[SECRET_CREATED] = [meet, meet]
    with FakeWeftd(f"{agent.path}2") as other:
        kubes = start_for(agent), start_for(other)
        assert {wait_secret(agent), wait_secret(other)} == {file_of(api.secret)}
        for kube in kubes:
            kube.stop()
    assert len(set(offered(api))) == 2
    sentence("\n".join(sorted(text for kube in kubes for text in kube.messages("info")
                              if "Secret" in text)))


@pytest.mark.parametrize("kind, code", [(SECRET_READ, 403), (SECRET_CREATED, 403),
                                        (SECRET_CREATED, 409), (SECRET_CREATED, 500)])
def test_refusal_that_quotes_the_key(api, agent, start_for, sentence, kind, code):
    def quote(conn, request):
        file = [FILE, *offered(api)][-1]
        conn.reply(code, status(code, encoded(file), reason=file.decode()))

    api.plans[kind] = [quote]
    kube = start_for(agent)
    assert wait_secret(agent) == file_of(api.secret)
    sentence(agent.wait_trouble())
    kube.wait_message(f"({code}")
    agent.wait_no_trouble()


@pytest.mark.parametrize("data", [
    pytest.param({"password": encoded(FILE)}, id="another key"),
    pytest.param({"secret": ""}, id="empty"),
    pytest.param({"secret": encoded(FILE * 100)}, id="too large"),
    pytest.param({"secret": FILE.decode()}, id="no base64")])
def test_secret_cannot_be_read(api, agent, start_for, sentence, data):
    api.secret = secret(**data)
    kube = start_for(agent)
    sentence(agent.wait_trouble())
    kube.wait_message("kubectl -n weft edit secret weft")
    agent.wait_nodes(TOLD_THREE)
    assert (agent.told["secret"], offered(api)) == (b"", [])
