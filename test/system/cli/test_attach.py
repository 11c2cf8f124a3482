# SPDX-License-Identifier: Apache-2.0
"""What `weftctl attach` and `detach` ask of a fake agent, and what they say."""

import os
import re
import socket
import threading

import pytest

from wefttest.cni.canned import KUBE, NODE, PLAIN, POD_KEYS, SECOND, filled
from wefttest.cni.fakeagent import answers, answers_when
from wefttest.place import sandbox

pytestmark = [pytest.mark.root, pytest.mark.sanitized, pytest.mark.cores(0.25)]

REQUEST = {"ifname": "eth0", "args": "", "config": b"", "plain": True}


@pytest.fixture(scope="module")
def host():
    with sandbox("ip netns add a\nip netns add b+c") as made:
        yield made


@pytest.fixture(scope="module")
def netns(host):
    return host.namespaces[0]


@pytest.mark.parametrize("options, changes", [
    pytest.param([], {}, id="default names"),
    pytest.param(["--id", "mine"], {"container_id": "mine"}, id="id"),
    pytest.param(["--ifname=net1"], {"ifname": "net1"}, id="ifname")])
def test_attach_sends_the_namespace(weftctl, fake_agent, netns, options, changes):
    agent = fake_agent(answers(pod=PLAIN))
    assert netns in weftctl("attach", netns, *options)
    request = agent.only_request()["cni"]
    assert request.pop("number") != 0
    assert request == {**REQUEST, "command": "ADD", "netns": netns,
                       "container_id": f"plain-{os.stat(netns).st_ino}", **changes}
    namespace, route = agent.fds[0]
    assert os.path.samestat(os.stat(namespace), os.stat(netns))
    with socket.socket(fileno=os.dup(route)) as sock:
        assert (sock.family, sock.proto) == (socket.AF_NETLINK, socket.NETLINK_ROUTE)


def test_attach_json(weftctl, fake_agent, netns):
    fake_agent(answers(pod=PLAIN))
    assert weftctl.json("attach", netns) == filled(POD_KEYS, PLAIN)


def test_attach_by_name(weftctl, fake_agent, host, screen):
    agent, weftctl.prefix = fake_agent(answers(pod=PLAIN)), host.enter
    for spelling in ("a", "/run/netns/a", "/run/../run/netns//a"):
        screen(weftctl("attach", spelling))
        request = agent.requests[-1]["cni"]
        assert (request["container_id"], request["netns"]) == ("plain-a", "/run/netns/a")


def test_attach_by_a_name_that_no_id_may_have(weftctl, fake_agent, host):
    agent, weftctl.prefix = fake_agent(answers(pod=PLAIN)), host.enter
    weftctl("attach", "b+c")
    assert re.fullmatch(r"plain-\d{4,}", agent.only_request()["cni"]["container_id"])


@pytest.mark.parametrize("place", ["missing", "/dev/null", "/proc/self/ns/uts",
                                   "/proc/self/ns/net"])
def test_attach_needs_another_network_namespace(weftctl, fake_agent, screen, place):
    agent = fake_agent(answers(pod=PLAIN))
    screen(weftctl.refusal("attach", place))
    assert agent.requests == []


def test_attach_is_refused(weftctl, fake_agent, netns):
    error = "no free address: 10.32.0.0/26 has 61 in use -> detach something"
    fake_agent(answers(exit_code=11, error=error))
    assert weftctl.refusal("attach", netns) == f"weftctl: {error}\n"
    assert weftctl.failure_code("attach", netns) == "rejected"


@pytest.mark.parametrize("state, code", [("searching", "wrong-secret"), ("ready", "try-later")])
def test_attach_is_put_off(weftctl, fake_agent, netns, state, code):
    """The verdict is the reason only while this node is not ready."""
    fake_agent(answers(exit_code=1, error="no block", try_later=True),
               answers(status={"state": state, "verdict": {"code": "wrong-secret"}}))
    assert weftctl.failure_code("attach", netns) == code


def test_attach_without_an_agent(weftctl, netns):
    assert weftctl.failure_code("attach", netns) == "not-running"
    assert weftctl.refusal("attach", netns) == weftctl.refusal("status")


def test_agent_that_waits_for_a_block_is_not_called_silent(weftctl, fake_agent, netns, screen):
    may_answer = threading.Event()
    fake_agent(answers_when(may_answer, pod=PLAIN))
    process = weftctl.start("attach", netns)
    meanwhile = process.stderr.readline()
    assert process.poll() is None
    may_answer.set()
    code, _, stderr = weftctl.finish(process)
    assert (code, stderr) == (0, "")
    screen(meanwhile)


def test_detach_finds_the_pod(weftctl, fake_agent, screen):
    for words in ("a", "/run/netns/a", "plain-a", "a --ifname eth0"):
        agent = fake_agent(answers(status={**NODE, "pods": [KUBE, PLAIN]}), answers())
        screen(weftctl("detach", *words.split()))
        request = agent.requests[1]["cni"]
        del request["number"]
        assert request == {**REQUEST, "command": "DEL", "container_id": "plain-a",
                           "netns": "/run/netns/a"}
        assert agent.fds == [[], []]


@pytest.mark.parametrize("words, code", [("b", 1), ("a --ifname net9", 1), ("a", 2)])
def test_detach_needs_exactly_one_match(weftctl, fake_agent, screen, words, code):
    agent = fake_agent(answers(status={**NODE, "pods": [PLAIN, SECOND]}))
    screen(weftctl.refusal("detach", *words.split(), code=code))
    assert agent.only_request()["cni"] is None
