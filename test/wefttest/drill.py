# SPDX-License-Identifier: Apache-2.0
"""Judges what all nodes say about a fault that a test has injected into a Lab.

The drill fails if a node says that all is well while pods are harmed, if a node ever names a cause
that is not true, if the expected first line is late or does not stay, or if the hint does not cure.
`pytest -rP` shows each change of a verdict, and how long the nodes took.
"""

import dataclasses
import re
import time

from wefttest import NotYet, step, wait_until
from wefttest.agent import warnings_of

ANY = ""  # the first line may be any symptom, or "all is well" if the fault does no lasting harm
WATCH_S = 45  # at least, because a wrong cause may come after the right one
STAYS_S = 8
HARM_S = 3
GIVE_UP_S = 100
MARGIN = 2  # a verdict is late after this multiple of its usual time
# These say what was measured, or that it is too early to say. They blame no cause.
SYMPTOMS = ("well|late|unheard|measuring|not-ready|alone|silent|unreachable|unreachable-in|"
            "unreachable-out|cut-off|all-unreachable|packet-loss|tcp-lost|flapping|no-connection")
# Below the first line, these are its consequences.
CONSEQUENCES = "down|leader-missing"
# Where these are true at all, they are about the leader or the reporting node, not the faulty one.
WITHOUT_CULPRIT = "leader-missing|encrypting"


@dataclasses.dataclass
class Expected:
    code: str             # the first line on the faulty node; "a|b" accepts both
    others: str = None    # the same on all other nodes, if it differs
    also: str = ""        # other codes that are true, and so may be said meanwhile
    within_s: int = 60    # the usual time until the first line
    culprit: str = "n2"   # each first line must name it
    evidence: str = ""    # some node must show it
    paste: object = True  # the hint's command; or how a command within the advice begins


def among(code, *lists):
    return code in "|".join(filter(None, lists)).split("|")


class Watch:
    """Asks all nodes once a second, and collects the complaints about their answers."""

    def __init__(self, lab, expected):
        self.lab, self.expected = lab, expected
        self.begun, self.pasted = time.monotonic(), []
        self.statuses, self.named_s, self.complaints = {}, {}, {}

    def seconds(self):
        return time.monotonic() - self.begun

    def complain(self, node, what):
        self.complaints.setdefault(what, f"{node.name} {what} at {self.seconds():.0f} s: "
                                         f"{self.statuses[node]['verdict']}")

    def code_for(self, node):
        is_own = node is self.lab.faulty or self.expected.others is None
        return self.expected.code if is_own else self.expected.others

    def concerns(self, node):
        """For the members, a machine that they have never admitted is only a warning."""
        return self.lab.faulty in (node, self.lab.n2)

    def check_blame(self, node, status):
        expected = self.expected
        blamed = [(fault["code"], fault["what"]) for fault in status["faults"]
                  if not among(fault["code"], CONSEQUENCES)]
        for code, text in (status["code"], status["verdict"]), *blamed:
            needs_culprit = not among(code, SYMPTOMS, WITHOUT_CULPRIT)
            if not among(code, SYMPTOMS, expected.code, expected.others, expected.also):
                self.complain(node, f"blames {code}")
            elif needs_culprit and not re.search(expected.culprit, text):
                self.complain(node, f"blames the wrong node for {code}")
        if expected.code == "well" and status["faults"]:
            self.complain(node, "raises a false alarm")

    def ask(self):
        before = self.statuses
        self.statuses = {node: status for node in self.lab.answering()
                         if (status := node.agent.status())}
        for node, status in self.statuses.items():
            if any(status[key] != before.get(node, {}).get(key) for key in ("code", "verdict")):
                step(f"{node.name} at {self.seconds():.0f} s: {status['verdict']} "
                     f"{[(f['code'], f['why']) for f in status['faults']]} {status['detail']}")
            self.check_blame(node, status)

    def is_named(self, node):
        status = self.statuses[node]
        if self.code_for(node) == ANY:
            return status["health"] == "broken"
        is_harmless = among(status["code"], "well|off|relayed")
        if status["health"] != "broken" and self.concerns(node) and not is_harmless:
            return False
        return among(status["code"], self.code_for(node)) and (
            status["code"] == "well" or re.search(self.expected.culprit, status["verdict"]))

    def has_settled(self):
        late_s = MARGIN * self.expected.within_s
        is_late = self.seconds() > late_s
        self.ask()
        for node, status in self.statuses.items():
            if self.is_named(node):
                self.named_s.setdefault(node, self.seconds())
            elif node in self.named_s and status["code"] == "well":
                self.complain(node, "takes the fault back")
            elif node not in self.named_s and is_late and self.code_for(node) != ANY:
                self.complain(node, "is late")
        if all(map(self.is_named, self.statuses)):
            return self.seconds() > max(WATCH_S, max(self.named_s.values()) + STAYS_S)
        if self.expected.code == ANY:
            return self.seconds() > self.expected.within_s + STAYS_S
        return self.seconds() > max(GIVE_UP_S, late_s)

    def find_harm(self):
        """It tries for some seconds, because a fault may come and go."""
        until_s = self.seconds() + HARM_S
        found = wait_until(lambda: self.lab.harm() or self.seconds() > until_s, GIVE_UP_S,
                           "the requests", poll_s=1.5)
        return "" if found is True else found

    def judge(self, harm):
        self.ask()
        for node, status in self.statuses.items():
            if harm and self.concerns(node) and status["health"] != "broken":
                self.complain(node, "misses the harm")
            elif self.code_for(node) != ANY and not self.is_named(node):
                self.complain(node, f"does not say {self.code_for(node)}")
        if self.expected.evidence not in str([one["faults"] for one in self.statuses.values()]):
            self.complain(self.lab.n3, f"and the others omit '{self.expected.evidence}'")

    def command_of(self, status):
        if status["faults"] and self.expected.paste is True:
            return status["faults"][0]["command"]
        hints = [fault["next"] for fault in status["faults"][:1]] or warnings_of(status)
        quoted = re.search(f"'({self.expected.paste}.*?)'", " ".join(hints))
        return quoted and quoted[1].replace("forget", "forget --yes")

    def paste_hints(self):
        """Runs the command of a first line on its node, unless it has run before."""
        for node, status in self.statuses.items():
            if (command := self.command_of(status)) and command not in self.pasted:
                step(f"{node.name}# {command}\n{self.lab.shell(node, command)}")
                self.pasted.append(command)

    def wait_cured(self):
        """Returns the seconds until all is well, and is so."""
        def has_ended():
            self.ask()
            if self.pasted:
                self.paste_hints()
            ill = [node for node, status in self.statuses.items() if status["code"] != "well"]
            if not ill and len(self.statuses) == len(self.lab.answering()) and not self.lab.harm():
                return True
            if self.seconds() < begun_s + GIVE_UP_S:
                return NotYet("not cured")
            self.complain((*ill, self.lab.n3)[0], "is not cured")
            return True
        begun_s = self.seconds()
        wait_until(has_ended, 3 * GIVE_UP_S, "the cure", poll_s=1)
        return self.seconds() - begun_s


def drill(lab, expected, undo=None, then=None):
    """Call it right after the fault. If no hint has a command, `undo` does what the advice says.
    `then` does what the hints' commands leave to the operator."""
    watch = Watch(lab, expected)
    wait_until(watch.has_settled, 3 * GIVE_UP_S, "the verdicts", poll_s=1)
    harm = watch.find_harm()
    watch.judge(harm)
    watch.paste_hints()
    if undo and not watch.pasted:
        undo()
    if then:
        then()
    cured_s = watch.wait_cured()
    named_s = {node.name: round(seconds) for node, seconds in watch.named_s.items()}
    step(f"harm: {harm or 'none'}; seconds until the verdict: {named_s}; "
         f"{len(watch.pasted)} commands pasted; cured {cured_s:.0f} s later")
    assert not watch.complaints, "; ".join(watch.complaints.values())
