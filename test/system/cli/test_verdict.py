# SPDX-License-Identifier: Apache-2.0
"""The verdict at the head of `weftctl status`, its colour, and --wait, with a fake agent."""

import subprocess
import time

import pytest

from wefttest.cni.canned import NODE
from wefttest.cni.fakeagent import answers, hangs_up

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.15)]

ALL_WELL = "all is well on 3 nodes"
WELL = {**NODE, "health": "well", "verdict": {"code": "well", "what": ALL_WELL}}
UNSURE = {**WELL, "health": "unsure", "verdict": {"code": "measuring", "what": "n1 measures"}}
DOWN = {"code": "down", "what": "n3 is down", "next": "start it", "check": "run 'weftctl doctor'"}
BROKEN = {**WELL, "health": "broken", "verdict": DOWN, "faults": [DOWN]}
UNREADY = {**BROKEN, "state": "denied", "detail": "its name is taken",
           "verdict": {"code": "not-ready", "what": "n1 cannot serve", "why": "its name is taken"}}


def test_faults_come_first(weftctl, fake_agent, screen):
    now_s = int(time.time())
    faults = [{"code": "unreachable-in", "node": "n17", "what": "n17 does not hear the others",
               "next": "open it", "witness": "", "since_s": now_s},
              {"code": "unreachable", "node": "n2", "what": "n2 does not hear n5",
               "next": "open that", "witness": "n5\x1b", "since_s": 11_520},
              {"code": "kernel", "node": "n1", "what": "no tunnel", "next": "free its port",
               "witness": "", "since_s": 0}]
    fake_agent(answers(status={**NODE, "health": "broken", "verdict": faults[0], "faults": faults,
                               "more_faults": True}))
    weftctl.env["TZ"] = "CET-1"
    text, shown = weftctl("status", code=3), weftctl.json("status", code=3)
    screen(text.replace(time.strftime("%H:%M", time.gmtime(now_s + 3600)), "NOW", 1))
    assert shown["verdict"] == text.splitlines()[0]
    assert shown["faults"] == [{**fault, "check": "", "why": "", "effect": "", "command": ""}
                               for fault in faults]
    assert (shown["more_faults"], shown["state"]) == (True, "ready")


@pytest.mark.parametrize("status, code", [
    pytest.param(WELL, 0, id="well"), pytest.param(UNSURE, 0, id="unsure"),
    pytest.param(BROKEN, 3, id="broken"), pytest.param(UNREADY, 3, id="not ready")])
def test_verdict(weftctl, fake_agent, screen, status, code):
    fake_agent(answers(status=status))
    screen(weftctl("status", code=code))
    shown = weftctl.json("status", code=code)
    assert (shown["health"], shown["verdict"]) == (status["health"], status["verdict"]["what"])


def test_wait_outlasts_all_that_is_not_well(weftctl, fake_agent):
    fake_agent(hangs_up, hangs_up, hangs_up, answers(status=UNREADY), answers(status=UNSURE),
               answers(status=WELL))
    assert weftctl("status", "--wait", "1m").startswith(f"{ALL_WELL}\n")


def test_wait_outlasts_a_missing_socket(weftctl, fake_agent):
    process = weftctl.start("status", "--wait", "60")
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(0.5)
    fake_agent(answers(status=WELL))
    assert weftctl.finish(process)[0] == 0


def test_wait_ends_with_the_state_as_it_is(weftctl, fake_agent):
    assert weftctl.refusal("status", "--wait", "1") == weftctl.refusal("status")
    fake_agent(answers(status=BROKEN))
    assert weftctl("status", "--wait", "1", code=3) == weftctl("status", code=3)


@pytest.mark.parametrize("variables, has_colour", [
    ("TERM=xterm", True), ("TERM=xterm NO_COLOR=1", False), ("TERM=xterm NO_COLOR=", True),
    ("TERM=dumb", False)])
def test_colour(weftctl, fake_agent, variables, has_colour):
    fake_agent(answers(status=WELL))
    weftctl.env.update(one.split("=") for one in variables.split())
    text = weftctl.on_terminal(80, "status")
    assert text.startswith(f"\x1b[32m{ALL_WELL}\n\x1b[0m" if has_colour else f"{ALL_WELL}\n")
    assert ("\x1b" in text) == has_colour
    assert "\x1b" not in weftctl("status")


def test_fullest_healthy_status_has_eight_lines(weftctl, fake_agent):
    fake_agent(answers(status={
        **WELL, "name": "n" * 253, "leader": "l" * 253, "is_leader": False, "pods_up": 4000,
        "verdict": {**WELL["verdict"], "what": "all is well" + ", and a sample" * 8},
        "underlay": ":".join(["fd00"] * 8), "range": "100.100.100.0/22",
        "range6": "fd12:3456:789a::/50", "targets": [{"target": "a former seed"}],
        "enforcing": {"policies": 1000},
        "encryption": {"rule": "all", "key": "k", "pairs": [
            {"code": "plain", "value": 4000}, {"code": "encrypted", "value": 5000}]}}))
    text = weftctl.on_terminal(80, "status")
    assert sum(max(len(line) - 1, 0) // 80 + 1 for line in text.splitlines()) == 8, text
