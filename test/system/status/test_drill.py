# SPDX-License-Identifier: Apache-2.0
"""Injects each fault of drill_faults.py into a fresh cluster, and judges what all nodes say.
`test_drill.py NAME...` runs some rows; one row alone also prints each change of a verdict.

A row fails if a node says that all is well while pods are harmed, if a node ever names a cause that
is not true, if the expected first line is late or does not stay, or if the hint does not cure."""

import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from wefttest import NotYet, context, step, wait_until
from wefttest.drill_faults import ROWS
from wefttest.drill_lab import Lab

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25),
              pytest.mark.time_limit(900)]

AT_ONCE = 16
WATCH_S = 45  # at least, because a wrong cause may come after the right one
STAYS_S = 8
HARM_S = 3
GIVE_UP_S = 100
# These say what was measured, or that it is too early to say. They blame no cause.
SYMPTOMS = ("well|late|unheard|measuring|not-ready|alone|silent|unreachable|unreachable-in|"
            "unreachable-out|cut-off|all-unreachable|packet-loss|tcp-lost|flapping")
# Below the first line, these are its consequences.
CONSEQUENCES = "down|leader-missing"
COLUMNS = "{:20} {:14} {:>5} {:>5}  {:34} {:11} {:>5}"


def among(code, *lists):
    return code in "|".join(filter(None, lists)).split("|")


class Watch:
    """Asks all nodes once a second, and collects the complaints about their answers."""

    def __init__(self, lab, row):
        self.lab, self.row = lab, row
        self.begun, self.pasted = time.monotonic(), []
        self.said, self.named_s, self.complaints = {}, {}, {}

    def seconds(self):
        return time.monotonic() - self.begun

    def complain(self, node, what):
        self.complaints.setdefault(what, f"{node.name} {what} at {self.seconds():.0f} s: "
                                         f"{self.said[node]['verdict']}")

    def expected(self, node):
        own = node is self.lab.faulty or self.row.others is None
        return self.row.code if own else self.row.others

    def concerns(self, node):
        """For the members, a machine that they have never admitted is only a warning."""
        return self.lab.faulty in (node, self.lab.n2)

    def ask(self):
        before, row = self.said, self.row
        self.said = {node: status for node in self.lab.answering()
                     if (status := node.agent.status())}
        for node, status in self.said.items():
            if any(status[key] != before.get(node, {}).get(key) for key in ("code", "verdict")):
                step(f"{node.name} at {self.seconds():.0f} s: {status['verdict']} "
                     f"{[(f['kind'], f['why']) for f in status['faults']]} {status['detail']}")
            blamed = [(f["kind"], f["what"]) for f in status["faults"]
                      if not among(f["kind"], CONSEQUENCES)]
            for code, text in (status["code"], status["verdict"]), *blamed:
                if not among(code, SYMPTOMS, row.code, row.others, row.also):
                    self.complain(node, f"blames {code}")
                elif not among(code, SYMPTOMS, "leader-missing") and not re.search(row.culprit,
                                                                                   text):
                    self.complain(node, f"blames the wrong node for {code}")
            if row.code == "well" and status["faults"]:
                self.complain(node, "raises a false alarm")

    def is_named(self, node):
        status = self.said[node]
        if not self.expected(node):
            return status["health"] == "broken"
        if status["health"] != "broken" and self.concerns(node) and not among(
                status["code"], "well|off|relayed"):
            return False
        return among(status["code"], self.expected(node)) and (
            status["code"] == "well" or re.search(self.row.culprit, status["verdict"]))

    def has_settled(self):
        late = self.seconds() > self.row.within_s
        self.ask()
        for node, status in self.said.items():
            if self.is_named(node):
                self.named_s.setdefault(node, self.seconds())
            elif node in self.named_s and status["code"] == "well":
                self.complain(node, "takes the fault back")
            elif node not in self.named_s and late and self.expected(node):
                self.complain(node, "is late")
        if all(map(self.is_named, self.said)):
            return self.seconds() > max(WATCH_S, max(self.named_s.values()) + STAYS_S)
        return self.seconds() > (GIVE_UP_S if self.row.code else self.row.within_s + STAYS_S)

    def find_harm(self):
        """It tries for some seconds, because a fault may come and go."""
        until_s = self.seconds() + HARM_S
        found = wait_until(lambda: self.lab.harm() or self.seconds() > until_s, GIVE_UP_S,
                           "the requests", poll_s=1.5)
        return "" if found is True else found

    def judge(self, harm):
        for node, status in self.said.items():
            if harm and self.concerns(node) and status["health"] != "broken":
                self.complain(node, "misses the harm")
            elif self.expected(node) and not self.is_named(node):
                self.complain(node, f"does not say {self.expected(node)}")
        if self.row.words not in str([status["faults"] for status in self.said.values()]):
            self.complain(self.lab.n3, f"and the others omit '{self.row.words}'")

    def command_of(self, status):
        for first in status["faults"][:1]:
            if self.row.paste is True:
                return first["command"]
        hints = [fault["next"] for fault in status["faults"][:1]] or status["warnings"]
        quoted = re.search(f"'({self.row.paste}.*?)'", " ".join(hints))
        return quoted and quoted[1].replace("forget", "forget --yes")

    def paste_hint(self):
        """Runs the command of a first line on its node, unless it has run before."""
        for node, status in self.said.items():
            if (command := self.command_of(status)) and command not in self.pasted:
                step(f"{node.name}# {command}\n{self.lab.shell(node, command)}")
                self.pasted.append(command)

    def wait_cured(self):
        """Returns the seconds until all is well, and is so."""
        def has_ended():
            self.ask()
            if self.pasted:
                self.paste_hint()
            ill = [node for node, status in self.said.items() if status["code"] != "well"]
            if not ill and len(self.said) == len(self.lab.answering()) and not self.lab.harm():
                return True
            if self.seconds() < begun_s + GIVE_UP_S:
                return NotYet("not cured")
            self.complain((*ill, self.lab.n3)[0], "is not cured")
            return True
        begun_s = self.seconds()
        wait_until(has_ended, 3 * GIVE_UP_S, "the cure", poll_s=1)
        return self.seconds() - begun_s


def drill(name):
    with Lab() as lab:
        lab.prepare()
        if ROWS[name].aged:
            lab.age()
        undo = ROWS[name].inject(lab)
        watch, pair = Watch(lab, ROWS[name]), (lab.faulty, lab.n3)
        wait_until(watch.has_settled, 3 * GIVE_UP_S, "the verdicts", poll_s=1)
        harm = watch.find_harm()
        watch.ask()
        watch.judge(harm)
        codes = {node: watch.said[node]["code"] for node in pair if node in watch.said}
        seconds = [f"{watch.named_s[node]:.0f}" if node in watch.named_s and
                   codes.get(node) != "well" else "-" for node in pair]
        watch.paste_hint()
        if undo and not watch.pasted:
            undo()
        cured_s = watch.wait_cured()
        hint = (f"{len(watch.pasted)} pasted" if watch.pasted else
                "-" if set(codes.values()) == {"well"} else
                "advice" if watch.row.paste else "not pasted")
        print("|", COLUMNS.format(name, harm or "none", *seconds,
                                  " / ".join(dict.fromkeys(codes.values())), hint,
                                  f"{cured_s:.0f}"))
        assert not watch.complaints, "; ".join(watch.complaints.values())


def drill_apart(name):
    return subprocess.run([sys.executable, __file__, name], text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def test_drill():
    names, failed = [] or list(ROWS), {}
    assert set(names) <= set(ROWS), f"the rows are: {' '.join(ROWS)}"
    if len(names) == 1:
        return drill(names[0])
    print("HARM: failed downloads between pods, else TCP's timeouts; whether a new pod fails.\n"
          "HERE, THERE: seconds until the verdict on the faulty node, and on a bystander.\n"
          "CURED: seconds from the pasted command or the followed advice until all is well.")
    print(COLUMNS.format("FAULT", "HARM", "HERE", "THERE", "CODE", "HINT", "CURED"), flush=True)
    with ThreadPoolExecutor(AT_ONCE) as threads:
        for name, done in zip(names, threads.map(drill_apart, names)):
            lines = re.findall(r"^\| (.*)", done.stdout, re.M) or [
                f"{name:20} {done.stdout.splitlines()[-1]}"]
            print(*lines, *re.findall("^FAILED.*", done.stdout, re.M), sep="\n    ", flush=True)
            if done.returncode not in (0, context.SKIP):
                failed[name] = done.stdout
    for name, output in failed.items():
        print(f"==== {name}\n{output}")
    assert not failed, f"{len(failed)} of {len(names)} rows: {' '.join(failed)}"
