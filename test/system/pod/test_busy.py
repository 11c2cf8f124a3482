# SPDX-License-Identifier: Apache-2.0
"""STATUS never calls a busy agent "not ready": containerd 2 would report the node as NotReady."""

import os
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from wefttest.pod import NEWEST, CniCall

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(1)]

PODS, AT_ONCE, ASKERS = 500, 100, 3


def keep_asking(pod, over):
    """Returns when each STATUS began and ended, and its error."""
    found = []
    while not over.is_set():
        begun, (code, error) = time.monotonic(), pod.cni("STATUS", NEWEST)
        found.append((begun, time.monotonic(), code and error))
    return found


def run_wave(pods, command):
    calls = [CniCall(pod, command) for pod in pods]
    begun = time.monotonic()
    for call in calls:
        call.send()
    for call in calls:
        call.end()
    return begun, time.monotonic()


def test_ready_while_pods_come_and_go(cluster):
    """On the way, the node runs out of addresses seven times and gets a block from the other."""
    pods, over = cluster.nodes[1].many_pods("pod", PODS), threading.Event()
    with ThreadPoolExecutor(ASKERS) as pool:
        askers = [pool.submit(keep_asking, pods[0], over) for _ in range(ASKERS)]
        try:
            waves = [run_wave(pods[first:first + AT_ONCE], command)
                     for command in ("ADD", "DEL") for first in range(0, PODS, AT_ONCE)]
        finally:
            over.set()
    answers = [answer for asker in askers for answer in asker.result()]
    assert [error for _, _, error in answers if error] == []
    for start, end in waves:
        assert any(begun < end and start < ended for begun, ended, _ in answers), (
            "a wave met no STATUS")


@pytest.mark.parametrize("age_s, code", [pytest.param(0, 0, id="records-pods"),
                                         pytest.param(3, 50, id="only-spins")])
def test_silent_agent_is_ready_if_it_records_pods(node, pod, age_s, code):
    """Only a loaded machine makes a wave outlast the 900 ms that STATUS waits. So this process
    fakes an agent that never answers, and whose pods.log has this age."""
    path = f"/tmp/silent-{age_s}.sock"
    with socket.socket(socket.AF_UNIX) as silent, open(node.root("/tmp/pods.log"), "wb") as log:
        silent.bind(node.root(path))
        silent.listen()
        status = CniCall(pod, "STATUS", ("env", f"WEFT_SOCKET={path}")).send()
        while status.process.poll() is None:
            os.utime(log.fileno(), (0, time.time() - age_s))
        message = status.end(code)
    assert code == 0 or "900 ms" in message
