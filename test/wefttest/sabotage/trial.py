# SPDX-License-Identifier: Apache-2.0
"""Makes one change to a host, waits for a minute, and compares each status with the witness."""

import dataclasses
import re
import time

from wefttest import wait_until
from wefttest.sabotage.witness import PATIENCE_S, Promise

MINUTE_S = 60
# The words by which a status names each promise.
PODS = r"\b(pods?|containers?)\b"
WORDS = {Promise.INSIDE_NAME: "resolve names", Promise.OUTSIDE_NAME: "resolve (outside )?names",
         Promise.NEIGHBOUR: f"{PODS}.*(reach|lost|connect)", Promise.ROUTE: r"\broute\b",
         Promise.CONTAINER: f"{PODS}.*(reach|lost|connect)|(reach|connections).*{PODS}",
         Promise.EXIT: r"\bexit\b|the internet", Promise.PORT: "published port"}


@dataclasses.dataclass
class Outcome:
    node: str
    change: str
    broken: list  # the habits that failed at each try
    failed: list  # those that failed at least once
    statuses: dict

    def faults(self, node):
        """Without the advice, which may mention anything."""
        status = self.statuses[node]
        return [" ".join(fault.get(key) or "" for key in ("node", "what", "why", "effect"))
                for fault in status["faults"]] if status else []

    def concerned(self):
        return sorted({node for habit in self.broken for node in habit.nodes})

    def is_noticed(self):
        return all(self.faults(node) for node in self.concerned())

    def is_named(self):
        """A cause may stand for its consequences, so one of the broken promises is enough."""
        def names_it(fault):
            return re.search(rf"\b{self.node}\b", fault) and any(
                re.search(WORDS[habit.promise], fault) for habit in self.broken)
        return all(any(map(names_it, self.faults(node))) for node in self.concerned())

    def doubtful(self):
        """The faults of a cluster in which everything works, for a person to read: a warning about
        a blocked port between the agents is true, although no habit shows it."""
        return [] if self.failed else sorted({fault for node in self.statuses
                                              for fault in self.faults(node)})


def make_change(scene, node, command):
    """Returns the time from which the change is in effect, or None if the kernel refuses it."""
    done = node.run("sh", "-c", command.format(**scene.words(node)), check=False)
    return None if done.returncode else time.monotonic()


def breaks_something(scene, since):
    wait_until(lambda: scene.witness.has_tried_all(since), 10 * PATIENCE_S, "a try of each habit",
               poll_s=0.2)
    return bool(scene.witness.failed(since))


def judge(scene, node, command, since):
    statuses = {one.name: one.agent.status() for one in scene.nodes}
    return Outcome(node.name, command, scene.witness.broken(since), scene.witness.failed(since),
                   statuses)


def judge_after_a_minute(scene, node, command, since):
    """Nobody asks for a status before, because that wakes the agents."""
    time.sleep(max(0, since + MINUTE_S - time.monotonic()))  # weft-tidy: the promised time
    return judge(scene, node, command, since)
