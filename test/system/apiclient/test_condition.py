# SPDX-License-Identifier: Apache-2.0
"""The Node's condition NetworkUnavailable=False: weft-kube sets it, and --reset removes it."""

import datetime
import json
import time

import pytest

from wefttest.kube.fakeapi import (
    LISTED,
    LOOKED,
    NETWORK_UP,
    PATCHED,
    SECRET_READ,
    hangs,
    node,
    refuses,
    says,
)
from wefttest.kube.weftkube import TOLD_THREE

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.1)]

BINDING = "GET /apis/rbac.authorization.k8s.io/v1/clusterrolebindings/weft"
OTHER_IS_UP = {**NETWORK_UP, "reason": "OtherIsUp"}


def reasons(api):
    """Of n1's conditions. That of Ready is None."""
    return [condition.get("reason") for condition in api.nodes["n1"]["status"]["conditions"]]


def wait_applied(api):
    """Patches are not counted, because one is repeated if the watch is slow to show it."""
    api.wait(lambda a: "WeftIsUp" in reasons(a), "the condition")


def test_set_when_the_agent_is_ready(api, agent, kube):
    agent.wait_nodes(TOLD_THREE)
    assert api.count(PATCHED) == 0
    agent.now(ready=True)
    wait_applied(api)
    request = api.last(PATCHED)
    assert request.headers["content-type"] == "application/strategic-merge-patch+json"
    assert request.path == "/api/v1/nodes/n1/status"
    condition = json.loads(request.body)["status"]["conditions"][0]
    assert condition.items() >= NETWORK_UP.items()
    since = datetime.datetime.strptime(condition["lastTransitionTime"], "%Y-%m-%dT%H:%M:%S%z")
    assert since.timestamp() == pytest.approx(time.time(), abs=60)


def test_not_set_twice(api, agent, start):
    api.put(node("n1", conditions=[NETWORK_UP]))
    agent.now(ready=True)
    start()
    agent.wait(lambda a: len(a.messages) > 3 and a.list, "more messages")
    assert api.count(PATCHED) == 0


def test_set_again(api, agent, kube):
    """Somebody takes it away; then the node is registered again under its name."""
    agent.now(ready=True)
    wait_applied(api)
    api.happens("MODIFIED", node("n1", conditions=[
        {**NETWORK_UP, "status": "True", "reason": "OtherIsDown"}]))
    wait_applied(api)
    api.happens("DELETED", node("n1"))
    api.happens("ADDED", node("n1", uid="new"))
    wait_applied(api)


def test_refused_at_first(api, agent, start, sentence):
    api.plans[PATCHED] = [refuses(403, message="never")]
    agent.now(ready=True)
    start()
    sentence(agent.wait_trouble())
    wait_applied(api)
    agent.wait_no_trouble()


def test_pause_after_the_first_success(api, agent, start):
    """The watch has not shown the second patch yet, so the condition still seems to be missing."""
    times = []

    def forgets(conn, request):
        times.append(time.monotonic())
        conn.reply(200, node("n1"))

    api.plans[PATCHED] = [refuses(403, message="never"), forgets, forgets]
    agent.now(ready=True)
    start()
    wait_applied(api)
    assert times[1] - times[0] > 0.4


@pytest.fixture
def reset(api, start, sentence):
    """n1 has the condition. reset() ends by itself, without an agent, and its log is pinned."""
    def run(label=""):
        kube = start("--reset")
        kube.wait_end()
        sentence("\n".join(kube.messages()[1:]), label)
    api.put(node("n1", conditions=[NETWORK_UP]))
    return run


def test_reset_removes_it(api, reset):
    reset()
    assert reasons(api) == [None]
    reset("again")
    assert (api.count(LISTED), api.count(SECRET_READ)) == (0, 0)


def test_reset_leaves_what_others_set(api, reset):
    api.put(node("n1", conditions=[OTHER_IS_UP]))
    reset()
    assert api.count(PATCHED) == 0


def test_reset_of_an_unknown_node(api, reset):
    api.nodes.clear()
    reset()


def test_reset_is_overtaken_by_another_network(api, reset):
    def overtaken(conn, request):
        api.happens("MODIFIED", node("n1", conditions=[OTHER_IS_UP]))
        api.do_patch(conn, request)

    api.plans[PATCHED] = [overtaken]
    reset()
    assert reasons(api) == [None, "OtherIsUp"]


def test_reset_without_rights_at_first(api, reset):
    api.plans[LOOKED] = [refuses(403, message="never")]
    reset()
    assert reasons(api) == [None]


def test_reset_waits_until_weft_is_gone(api, reset):
    api.plans[BINDING] = [says('{"kind":"ClusterRoleBinding"}')] * 2
    reset()
    assert (api.count(BINDING), reasons(api)) == (3, [None])


def test_reset_is_interrupted(api, start):
    api.plans[LOOKED] = [hangs]
    kube = start("--reset")
    api.wait(lambda a: a.count(LOOKED) == 1, "a request")
    kube.stop(code=1)
