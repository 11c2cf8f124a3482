# SPDX-License-Identifier: Apache-2.0
"""How weft-kube lists and watches Nodes, also through 410 Gone, garbage, 429 and 500."""

import json
import os
import time

import pytest

from wefttest.cni.fakeagent import answers
from wefttest.kube.fakeapi import (
    LISTED,
    SECRET_READ,
    WATCHED,
    breaks_off,
    node,
    refuses,
    says,
    sends,
    status,
    streams,
)
from wefttest.kube.weftkube import CLUSTER, CLUSTER_TEXT, THREE, TOLD_THREE, FakeWeftd

pytestmark = [pytest.mark.ci, pytest.mark.sanitized, pytest.mark.cores(0.15)]

TOLD_FOUR = {**TOLD_THREE, "n4": ("uid-of-n4", "192.0.2.4")}


def n4(**more):
    return node("n4", **{"address": "192.0.2.4", **more})


def wait_watch(api, lists=1):
    api.wait(lambda a: a.count(LISTED) == lists and a.streams == 1, f"a watch after list {lists}")


def test_nodes_come_and_change(api, agent, kube):
    agent.wait_nodes(TOLD_THREE)
    assert agent.told["trouble"] == ""
    wait_watch(api)
    assert api.last(WATCHED).query["resourceVersion"] == "100"
    assert api.last(LISTED).headers["user-agent"] == "weft-kube/0.2.0"
    api.happens("ADDED", n4())
    agent.wait_nodes(TOLD_FOUR)
    api.happens("MODIFIED", n4(address="192.0.2.44"))
    agent.wait_nodes({**TOLD_THREE, "n4": ("uid-of-n4", "192.0.2.44")})
    api.happens("DELETED", n4(address="192.0.2.44"))
    agent.wait_nodes(TOLD_THREE)
    api.happens("ADDED", n4(uid="other", address=None))
    agent.wait_nodes({**TOLD_THREE, "n4": ("other", "")})
    assert (api.count(LISTED), api.count(WATCHED)) == (1, 1)


def test_node_that_only_reports_its_health_is_no_news(api, agent, kube):
    agent.wait_nodes(TOLD_THREE)
    wait_watch(api)
    api.happens("MODIFIED", node("n2", address="192.0.2.2", padding=50))
    api.happens("ADDED", n4())
    agent.wait_nodes(TOLD_FOUR)
    assert [n["name"] for m in agent.messages if not m["first"] for n in m["nodes"]] == ["n4"]


def test_pages_of_a_list(api, agent, start):
    api.nodes.clear()
    api.put(*(node(f"m{i}", address=f"198.51.100.{i % 250}") for i in range(700)))
    api.page = 90
    start()
    agent.wait(lambda a: len(a.nodes) == 700, "700 nodes")
    assert (api.count(LISTED), api.last(LISTED).query["limit"]) == (8, "100")
    assert [(m["first"], m["last"], len(m["nodes"])) for m in agent.messages if m["nodes"]] == [
        (True, False, 256), (False, False, 256), (False, True, 188)]


def test_cluster_without_nodes(api, agent, start):
    api.nodes.clear()
    start()
    agent.wait_nodes({})
    api.happens("ADDED", node("n1"))
    agent.wait_nodes({"n1": TOLD_THREE["n1"]})


def test_restarted_agent_needs_no_new_list(api, agent, kube):
    agent.wait_nodes(TOLD_THREE)
    agent.forget()
    agent.wait_nodes(TOLD_THREE)
    assert api.count(LISTED) == 1


def test_agent_comes_late_goes_and_returns(api, start, socket_path, sentence):
    kube = start()
    absence = kube.wait_message(socket_path)
    wait_watch(api)
    with FakeWeftd(socket_path) as agent:
        agent.wait_nodes(TOLD_THREE)
        sentence(kube.wait_message("agent", "node n1"), "first answer")
    kube.wait_message(socket_path, times=2)
    api.happens("ADDED", n4())
    sentence(kube.wait_message("node n4"), "new node")
    os.unlink(socket_path)
    with FakeWeftd(socket_path, ready=True, cluster=CLUSTER) as agent:
        agent.wait_nodes(TOLD_FOUR)
        sentence(kube.wait_message(CLUSTER_TEXT), "in a cluster")
        assert kube.count(absence.partition(" (")[0]) == 2, "one line for each change"
    sentence(absence, "absence")


def test_agent_refuses(api, fake_agent, start, sentence):
    fake_agent(answers(exit_code=1, error="never heard of it"))
    kube = start()
    sentence(kube.wait_message("never heard of it"))
    wait_watch(api)
    kube.stop()
    assert kube.count("never heard of it") == 1


# ---- lists and watches that fail

def test_change_between_two_pages_is_not_lost(api, agent, start):
    def add_then_list(conn, request):
        api.happens("ADDED", THREE[0])
        api.do_list(conn, request)
    api.happens("DELETED", THREE[0])
    api.page, api.plans[LISTED] = 1, [None, add_then_list]
    start()
    agent.wait_nodes(TOLD_THREE)


def test_gone_while_listing(api, agent, start, sentence):
    api.page, api.plans[LISTED] = 1, [None, refuses(410)]
    kube = start()
    agent.wait_nodes(TOLD_THREE)
    assert [r.query.get("continue") for r in api.requests if r.kind == LISTED] == [
        None, "from=/1", None, "from=/1", "from=/2"]
    sentence(kube.wait_message("(410)"))


@pytest.mark.parametrize("gone", [
    pytest.param(refuses(410), id="HTTP"),
    pytest.param(streams({"type": "ERROR", "object": status(410, "too old", reason="Expired")},
                         end=None), id="event")])
def test_gone_while_watching(api, agent, start, sentence, gone):
    api.plans[WATCHED] = [gone]
    kube = start()
    wait_watch(api, lists=2)
    agent.wait_nodes(TOLD_THREE)
    sentence(kube.wait_message("(410)"))
    agent.wait_no_trouble()


def test_history_is_forgotten_while_the_server_is_away(api, agent, kube):
    agent.wait_nodes(TOLD_THREE)
    wait_watch(api)
    api.stop()
    agent.wait_trouble(api.url)
    del api.nodes["n2"]
    api.forget_history()
    api.start()
    agent.wait_nodes({name: TOLD_THREE[name] for name in ("n1", "n3")})
    agent.wait_no_trouble()


def bookmark(version):
    return {"type": "BOOKMARK", "object": {"kind": "Node", "apiVersion": "v1", "metadata": {
        "resourceVersion": str(version), "creationTimestamp": None}, "spec": {}}}


@pytest.mark.parametrize("end", [True, False], ids=["ended", "cut off"])
def test_watch_goes_on_where_it_was(api, agent, start, end):
    api.plans[WATCHED] = [streams(bookmark(120), bookmark(130), '{"type":"ADDED","obj', end=end)]
    kube = start()
    api.wait(lambda a: a.count(WATCHED) == 2, "a second watch")
    assert (api.last(WATCHED).query["resourceVersion"], api.count(LISTED)) == ("130", 1)
    agent.wait_nodes(TOLD_THREE)
    assert agent.told["trouble"] == ""
    kube.stop()
    assert kube.messages("warn", "err") == []


def test_line_in_pieces(api, agent, start):
    text = json.dumps({"type": "ADDED", "object": n4(version=150, padding=1000)}) + "\n"
    pieces = [text[i:i + 7919] for i in range(0, len(text), 7919)]
    api.plans[WATCHED] = [streams(*pieces, bookmark(160), end=None)]
    start()
    agent.wait_nodes(TOLD_FOUR)


@pytest.mark.parametrize("line, times", [
    pytest.param("Once upon a time\n", 1, id="no JSON"),
    pytest.param(json.dumps({"type": "ADDED", "object": {"kind": "Pod"}}) + "\n", 1, id="a pod"),
    pytest.param("[" * 100_000 + "\n", 1, id="depth"),
    pytest.param("x", (16 << 20) + 1, id="no end"),
    pytest.param(json.dumps({"type": "ERROR", "object": status(500, "etcd is ill")}) + "\n", 1,
                 id="an error")])
def test_nonsense_in_a_watch(api, agent, start, sentence, line, times):
    api.plans[WATCHED] = [streams(line * times, end=None)]
    start()
    sentence(agent.wait_trouble(api.url))
    wait_watch(api, lists=2)
    api.happens("ADDED", n4())
    agent.wait_nodes(TOLD_FOUR)
    agent.wait_no_trouble()


def node_list(*items):
    return json.dumps({"kind": "NodeList", "metadata": {"resourceVersion": "7"}, "items": items})


BAD_LISTS = {
    "nothing": says(""),
    "no JSON": says("<html>"),
    "another list": says('{"kind":"PodList","metadata":{},"items":[]}'),
    "a node without uid": says(node_list(THREE[0], {
        **THREE[1], "metadata": {"name": "n2", "resourceVersion": "1"}})),
    "no end": says(node_list(*THREE)[:-9]),
    "too many nodes": says(node_list(*[{}] * 16385)),
    "cut off": breaks_off(node_list(*THREE)[:99]),
    "no HTTP": sends("220 smtp.test\r\n"),
    "400": refuses(400, message="bad request"),
    "403": refuses(403, message="nodes is forbidden"),
    "429": refuses(429, message="too many"),
    "500": refuses(500, message="etcd is ill"),
    "503 of a proxy": sends("HTTP/1.1 503 No\r\nContent-Length: 2\r\n\r\nno"),
}


@pytest.mark.parametrize("answer", BAD_LISTS)
def test_list_fails(api, agent, start, sentence, answer):
    api.plans[LISTED] = [BAD_LISTS[answer]]
    kube = start()
    trouble = agent.wait_trouble(api.url)
    agent.wait_nodes(TOLD_THREE)
    agent.wait_no_trouble()
    kube.stop()
    assert kube.count(trouble) == 1
    sentence(trouble)


def test_end_of_a_trouble_is_logged(api, agent, start, sentence):
    api.plans[LISTED] = [refuses(500)]
    kube = start()
    trouble = agent.wait_trouble()
    agent.wait_no_trouble()
    kube.stop()
    later = kube.messages()[kube.messages().index(trouble) + 1:]
    sentence("\n".join(text for text in later if api.url in text))


def test_endless_answer_halves_the_page(api, agent, start, sentence):
    def pour(conn, request):
        conn.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        for _ in range(17):
            conn.chunk(" " * (1 << 20))
        conn.wait_for_end()

    api.plans[LISTED] = [pour] * 7
    start()
    sentence(agent.wait_trouble())
    agent.wait_nodes(TOLD_THREE)
    assert [r.query["limit"] for r in api.requests if r.kind == LISTED] == [
        "100", "50", "25", "12", "6", "3", "1", "1", "1", "1"]


def timed(plan, times):
    """The server notes when it is asked, because the test may get its turn much later."""
    def answer(conn, request):
        times.append(time.monotonic())
        plan(conn, request)
    return answer


def test_retry_after_is_obeyed(api, agent, start):
    times = []
    api.plans[LISTED] = [timed(refuses(429, "Retry-After: 3\r\n"), times)]
    start()
    api.wait(lambda a: a.count(LISTED) == 2, "a second list")
    assert time.monotonic() - times[0] > 2.9


def test_retry_after_does_not_hold_up_other_requests(api, agent, start):
    """An API server that has just started says 403 to all."""
    api.plans[LISTED] = [refuses(403)]
    api.plans[SECRET_READ] = [refuses(403, "Retry-After: 100\r\n")]
    start()
    agent.wait_trouble("(403")
    agent.wait_nodes(TOLD_THREE)
    agent.wait_no_trouble()


def test_each_retry_waits_longer(api, agent, start):
    times = []
    api.plans[LISTED] = [timed(refuses(500), times)] * 4
    kube = start()
    agent.wait_nodes(TOLD_THREE)
    assert time.monotonic() - times[0] > (0.5 + 1 + 2 + 4) / 2
    kube.stop()
    assert len(kube.messages("warn")) == 1
