#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=weftctl-faults time=60 tier=quick build=gcc,sanitized
"""The verdict at the head of `weftctl status`, from a fake agent's canned faults."""

import json
import os
import subprocess
import tempfile
import time

import cases
from canned import NODE, STATUS_TEXT
from cases import case, equal
from fakeagent import FakeAgent, answers

each_program = cases.with_each(cases.programs("agent", "cli", "weftctl"))
NOW_S = int(time.time())
FAULTS = [
    {"kind": "deaf", "node": "n17", "what": "n17 does not hear the others", "next": "open it",
     "witness": "", "since_s": NOW_S},
    {"kind": "torn", "node": "n2", "what": "n2 does not hear n5", "next": "open that",
     "witness": "n5\x1b", "since_s": 11_520},
    {"kind": "kernel", "node": "n1", "what": "no tunnel", "next": "free its port", "witness": "",
     "since_s": 0},
]
VERDICT = time.strftime("n17 does not hear the others since %H:%M", time.gmtime(NOW_S + 3600))


def status(program, *arguments):
    canned = answers(status={**NODE, "faults": FAULTS, "more_faults": True})
    with tempfile.TemporaryDirectory(prefix="weft-s-") as directory:
        with FakeAgent(os.path.join(directory, "s"), canned) as agent:
            done = subprocess.run([program, "status", *arguments], capture_output=True, text=True,
                                  env={"WEFT_SOCKET": agent.path, "TZ": "CET-1"}, timeout=20)
    equal((done.returncode, done.stderr), (3, ""), "the end")
    return done.stdout


@case
@each_program
def faults_come_first(program):
    equal(status(program), f"""{VERDICT}
  next       open it
  also       n2 does not hear n5 since 1970-01-01 04:12, says n5?
  also       no tunnel
  next       free its port
             and more: run 'weftctl peers' on these nodes

{STATUS_TEXT}""", "the text")


@case
@each_program
def json_says_the_same(program):
    shown = json.loads(status(program, "-o", "json"))
    equal((shown["verdict"], shown["faults"], shown["more_faults"], shown["state"]),
          (VERDICT, FAULTS, True, "ready"), "JSON")


if __name__ == "__main__":
    cases.main()
