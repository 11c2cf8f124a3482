# SPDX-License-Identifier: Apache-2.0
"""With whom weft-kube speaks, and for how long: tokens, certificates, redirects and time-outs."""

import pathlib
import time

import pytest

from wefttest.kube.fakeapi import (
    LISTED,
    PATCHED,
    SECRET_READ,
    TOKEN,
    FakeApi,
    dribbles,
    hangs,
    refuses,
)
from wefttest.kube.weftkube import THREE, TOLD_THREE, FakeWeftd, write

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.1)]


def test_slow_server_is_given_up(pki, api, agent, start, sentence):
    """One answers byte by byte and one not at all. Both at once, because each takes 15 s."""
    with FakeApi(pki, THREE) as silent, FakeWeftd(f"{agent.path}2") as other:
        api.plans[LISTED] = [dribbles("{")]
        silent.plans.update({LISTED: [hangs], SECRET_READ: [hangs]})
        begun = time.monotonic()
        start()
        start(url=silent.url, socket=other.path)
        sentence(agent.wait_trouble("nodes"))
        assert time.monotonic() - begun > 14
        other.wait_trouble(silent.url)
        agent.wait_nodes(TOLD_THREE)
        other.wait_nodes(TOLD_THREE)
        other.wait_no_trouble()


def test_token_is_read_for_each_request(api, agent, kube):
    agent.wait_nodes(TOLD_THREE)
    api.wait(lambda a: a.streams == 1, "a watch")
    assert api.last(LISTED).headers["authorization"] == f"Bearer {TOKEN}"
    write(kube.token, "second-token")
    api.tokens = {"second-token"}
    agent.now(ready=True)
    api.wait(lambda a: a.count(PATCHED) == 1, "a request")
    assert api.last(PATCHED).headers["authorization"] == "Bearer second-token"


def test_token_is_not_accepted(api, agent, start, sentence):
    api.tokens = {"second-token"}
    kube = start()
    trouble = agent.wait_trouble(kube.token)
    write(kube.token, "second-token")
    agent.wait_nodes(TOLD_THREE)
    agent.wait_no_trouble()
    assert len([text for text in kube.messages("warn", "err") if kube.token in text]) == 1
    sentence(trouble)


@pytest.mark.parametrize("text", [None, "\n", "a\nInjected: b", "x" * 20_000],
                         ids=["missing", "empty", "two lines", "endless"])
def test_no_token(api, agent, start, sentence, text):
    kube = start(token=text)
    sentence(agent.wait_trouble())
    assert api.requests == []
    write(kube.token, TOKEN)
    agent.wait_nodes(TOLD_THREE)


@pytest.mark.parametrize("certificate, ca", [("server", "other-ca.crt"), ("elsewhere", "ca.crt")],
                         ids=["another CA", "another name"])
def test_server_is_not_ours(pki, agent, start, sentence, certificate, ca):
    with FakeApi(pki, THREE, certificate) as stranger:
        kube = start(url=stranger.url, ca=pki.path(ca))
        sentence(agent.wait_trouble(pki.path(ca)))
        kube.wait_message(pki.path(ca))
        assert stranger.requests == []
        assert len(kube.messages("err")) == 1


def test_ca_is_read_again(pki, api, agent, start, sentence):
    path = pki.path("later.crt")
    start(ca=path)
    missing = agent.wait_trouble()
    write(path, pathlib.Path(pki.path("other-ca.crt")).read_text())
    agent.wait(lambda a: a.told["trouble"] != missing, "another trouble")
    sentence(missing, "missing")
    sentence(agent.told["trouble"], "wrong")
    write(path, pathlib.Path(api.ca).read_text())
    agent.wait_nodes(TOLD_THREE)
    agent.wait_no_trouble()


def test_redirects_are_not_followed(pki, api, agent, start):
    with FakeApi(pki, THREE) as other:
        there = f"Location: {other.url}/api/v1/nodes?limit=100\r\n"
        api.plans.update({LISTED: [refuses(302, there)], SECRET_READ: [refuses(307, there)]})
        kube = start()
        agent.wait_trouble(api.url)
        agent.wait_nodes(TOLD_THREE)
        kube.stop()
        assert other.requests == []


def test_redirect_is_a_trouble(api, agent, start, sentence):
    api.plans[LISTED] = [refuses(302, "Location: https://127.0.0.1:1/\r\n")]
    start()
    sentence(agent.wait_trouble())


def test_nobody_is_there(agent, start, sentence):
    kube = start(url="https://127.0.0.1:1")
    sentence(agent.wait_trouble("(Connection refused)"))
    agent.wait(lambda a: len(a.messages) > 5, "more messages")
    assert kube.process.poll() is None
    assert kube.count("Connection refused") == 1
