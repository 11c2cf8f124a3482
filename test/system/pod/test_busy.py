# SPDX-License-Identifier: Apache-2.0
"""STATUS never says "not ready" while 500 pods come and go, 100 at once: containerd 2 would report
the node as NotReady. On the way the node runs out of addresses seven times, and gets a block."""

import concurrent.futures
import os
import socket
import threading
import time

import pytest

from wefttest import Cluster, step
from wefttest.shared.pod_away import NEWEST, Call, make_pods

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25)]

PODS, AT_ONCE, ASKERS = 500, 100, 3


def keep_asking(pod, over):
    """Returns when each STATUS began and ended, and its error."""
    found = []
    while not over.is_set():
        begun, (code, error) = time.monotonic(), pod.cni("STATUS", NEWEST)
        found.append((begun, time.monotonic(), code and error))
    return found


def run_wave(pods, command):
    calls = [Call(pod, command) for pod in pods]
    begun = time.monotonic()
    for call in calls:
        call.send()
    for call in calls:
        call.end(0, seconds=60)
    return begun, time.monotonic()


def check_silent_agent(pod):
    """Only a loaded machine makes a wave last 900 ms. So this process FAKES an agent that works and
    never answers. It is ready only if it records pods."""
    with socket.socket(socket.AF_UNIX) as silent, open(pod.node.root("/tmp/pods.log"), "wb") as log:
        silent.bind(pod.node.root("/tmp/silent.sock"))
        silent.listen()
        for age_s, code, words in ((0, 0, ""), (3, 50, "did not answer within 900 ms")):
            status = Call(pod, "STATUS", ("env", "WEFT_SOCKET=/tmp/silent.sock")).send()
            while status.process.poll() is None:
                os.utime(log.fileno(), (0, time.time() - age_s))
            status.end(code, words)
    step("a silent agent is ready if it records pods, and not if it only spins")


def test_busy():
    with Cluster(2) as cluster, concurrent.futures.ThreadPoolExecutor(ASKERS) as pool:
        node, over = cluster.nodes[1], threading.Event()  # its blocks come from another node
        pods = make_pods(node, "pod", PODS)
        askers = [pool.submit(keep_asking, pods[0], over) for _ in range(ASKERS)]
        try:
            waves = [run_wave(pods[first:first + AT_ONCE], command)
                     for command in ("ADD", "DEL") for first in range(0, PODS, AT_ONCE)]
        finally:
            over.set()
        answers = [answer for asker in askers for answer in asker.result()]
        assert [error for _, _, error in answers if error][:3] == [], "errors of STATUS"
        met = [sum(begun < end and start < ended for begun, ended, _ in answers)
               for start, end in waves]
        assert all(met), f"a wave met no STATUS: {met}"
        step(f"{sum(met)} of {len(answers)} calls of STATUS met a wave; the slowest took "
             f"{max(ended - begun for begun, ended, _ in answers):.2f} s")
        check_silent_agent(pods[0])
