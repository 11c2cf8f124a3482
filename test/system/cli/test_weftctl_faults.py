# SPDX-License-Identifier: Apache-2.0
"""The verdict at the head of `weftctl status`, its colour, and --wait, with a fake agent."""

import contextlib
import json
import os
import re
import subprocess
import tempfile
import time

import pytest

from wefttest.cni import cases
from wefttest.cni.canned import NODE, PEERS, STATUS_TEXT
from wefttest.cni.cases import contains, equal, table
from wefttest.cni.fakeagent import FakeAgent, answers, hangs_up

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.25)]

each_program = cases.with_each(cases.programs("agent", "cli", "weftctl"))
NOW_S = int(time.time())
FAULTS = [
    {"kind": "unreachable-in", "node": "n17", "what": "n17 does not hear the others",
     "next": "open it", "witness": "", "since_s": NOW_S},
    {"kind": "unreachable", "node": "n2", "what": "n2 does not hear n5", "next": "open that",
     "witness": "n5\x1b", "since_s": 11_520},
    {"kind": "kernel", "node": "n1", "what": "no tunnel", "next": "free its port", "witness": "",
     "since_s": 0},
]
VERDICT = time.strftime("n17 does not hear the others since %H:%M", time.gmtime(NOW_S + 3600))


@contextlib.contextmanager
def agent_that(*behaviours):
    with tempfile.TemporaryDirectory(prefix="weft-s-") as directory:
        with FakeAgent(os.path.join(directory, "s"), *behaviours) as agent:
            yield agent


def run(program, path, *arguments):
    return subprocess.run([program, "status", *arguments], capture_output=True, text=True,
                          env={"WEFT_SOCKET": path, "TZ": "CET-1", "TERM": "xterm"}, timeout=70)


def status(program, *arguments):
    broken = {"health": "broken", "verdict": FAULTS[0], "faults": FAULTS, "more_faults": True}
    with agent_that(answers(status={**NODE, **broken})) as agent:
        done = run(program, agent.path, *arguments)
    equal((done.returncode, done.stderr), (3, ""), "the end")
    return done.stdout


@each_program
def test_faults_come_first(program):
    equal(status(program), f"""{VERDICT}
  next       open it
  also       n2 does not hear n5 since 1970-01-01 04:12, says n5?
  also       no tunnel
  next       free its port
             and more: run 'weftctl peers' on these nodes

{STATUS_TEXT}""", "the text")


@each_program
def test_json_says_the_same(program):
    shown = json.loads(status(program, "-o", "json"))
    equal((shown["verdict"], shown["faults"], shown["more_faults"], shown["state"]),
          (VERDICT, [{**fault, "check": "", "why": "", "effect": "", "command": ""}
                     for fault in FAULTS], True, "ready"), "JSON")


WELL = {**NODE, "auth_none": False, "health": "well",
        "verdict": {"kind": "well", "what": "all is well on 3 nodes"}}
UNSURE = {**WELL, "health": "unsure", "verdict": {"kind": "measuring", "what": "n1 measures"}}
DOWN = {"kind": "down", "what": "n3 is down", "next": "start it", "check": "run 'weftctl doctor'"}
BROKEN = {**WELL, "health": "broken", "verdict": DOWN, "faults": [DOWN]}
UNREADY = {**BROKEN, "state": "denied", "detail": "its name is taken",
           "verdict": {"kind": "not-ready", "what": "n1 cannot serve", "why": "its name is taken"}}


@table([("well", WELL, 0, "all is well on 3 nodes\n\n  this node"),
        ("unsure", UNSURE, 0, "n1 measures\n\n  this node"),
        ("broken", BROKEN, 3,
         "n3 is down\n  next       start it\n  check      run 'weftctl doctor'\n\n  this node"),
        ("not ready", UNREADY, 3, """\
n1 cannot serve
  why        its name is taken
  also       n3 is down
  next       start it

  this node  n1 at 192.168.50.1
""")])
@each_program
def test_the_agents_verdict_comes_first(program, answer, code, begin):
    with agent_that(answers(status=answer)) as agent:
        done = run(program, agent.path)
        equal((done.returncode, done.stdout[:len(begin)]), (code, begin), "the end")
        shown = json.loads(run(program, agent.path, "-o", "json").stdout)
        equal((shown["health"], shown["verdict"]), (answer["health"], begin.split("\n")[0]), "JSON")


@each_program
def test_wait_outlasts_all_that_is_not_well(program):
    with agent_that(hangs_up, hangs_up, hangs_up, answers(status=UNREADY), answers(status=UNSURE),
                    answers(status=WELL)) as agent:
        done = run(program, agent.path, "--wait", "1m")
    equal((done.returncode, done.stdout.split("\n")[0], done.stderr),
          (0, "all is well on 3 nodes", ""), "the end")


@each_program
def test_wait_outlasts_a_missing_socket(program):
    with tempfile.TemporaryDirectory(prefix="weft-s-") as directory:
        path = os.path.join(directory, "s")
        with subprocess.Popen([program, "status", "--wait", "60", "--socket", path],
                              stdout=subprocess.PIPE) as process:
            with contextlib.suppress(subprocess.TimeoutExpired):
                equal(process.wait(0.5), None, "the end, without an agent")
            with FakeAgent(path, answers(status=WELL)):
                process.communicate(timeout=60)
        equal(process.returncode, 0, "the end")


@each_program
def test_wait_ends_with_the_state_as_it_is(program):
    with agent_that(answers(status=BROKEN)) as agent:
        done = run(program, agent.path, "--wait", "1")
        equal((done.returncode, done.stdout.count("n3 is down")), (3, 1), "the end")
    done = run(program, agent.path, "--wait", "1")
    equal((done.returncode, done.stderr.count("is not running")), (1, 1), "without an agent")


@table([(word, word) for word in ("soon", "-1", "5x", "49711d")])
@each_program
def test_wait_needs_a_time(program, word):
    done = run(program, "/nowhere", "--wait", word)
    equal(done.returncode, 2, "the end")
    contains(done.stderr, f"--wait {word}: expected a time like", "stderr")


@table([("a terminal", ["TERM=xterm"], "\x1b[32mall is well on 3 nodes\n\x1b[0m"),
        ("NO_COLOR", ["TERM=xterm", "NO_COLOR=1"], "all is well on 3 nodes\n"),
        ("an empty NO_COLOR", ["TERM=xterm", "NO_COLOR="], "\x1b[32m"),
        ("a dumb terminal", ["TERM=dumb"], "all is well on 3 nodes\n")])
@each_program
def test_colour(program, variables, begin):
    with agent_that(answers(status=WELL)) as agent:
        text = cases.on_terminal(80, "env", "-i", *variables, program, "status", "--socket",
                                 agent.path)
        equal((text[:len(begin)], "\x1b" in text), (begin, "\x1b" in begin), "on a terminal")
        equal("\x1b" in run(program, agent.path).stdout, False, "colour in a pipe")


@each_program
def test_tables_use_the_terminals_width(program):
    with agent_that(answers(status={**NODE, "peers": PEERS})) as agent:
        narrow, wide = (cases.on_terminal(columns, "env", "TERM=xterm", program, "peers",
                                          "--socket", agent.path) for columns in (56, 200))
    contains(narrow, "\nn2.eu-central-1.co", "the cut name")
    contains(narrow, "ADDRESS 192.168.50.1\n", "the cell that has no room")
    contains(wide, "\x1b[1;31mdown 9 s\x1b[0m", "the colour of a cell")
    head, _, row = re.sub(r"\x1b\[[\d;]+m", "", wide).splitlines()[:3]
    equal((row.split()[0], row.index("alive")), (PEERS[1]["name"], head.index("STATE")), "on 200")


@each_program
def test_the_fullest_healthy_status_has_eight_lines(program):
    full = {**WELL, "name": "n" * 253, "leader": "l" * 253, "is_leader": False, "pods_up": 4000,
            "verdict": {**WELL["verdict"], "what": "all is well" + ", and a sample" * 8},
            "underlay": ":".join(["fd00"] * 8), "range": "100.100.100.0/22",
            "range6": "fd12:3456:789a::/50", "targets": [{"target": "a former seed"}],
            "enforcing": {"policies": 1000},
            "encryption": {"rule": "untrusted", "key": "k", "pairs": [
                {"code": "plain", "value": 4000}, {"code": "encrypted", "value": 5000}]}}
    with agent_that(answers(status=full)) as agent:
        text = cases.on_terminal(80, program, "status", "--socket", agent.path)
    equal(sum(max(len(line) - 1, 0) // 80 + 1 for line in text.splitlines()), 8, text)
