# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/vm/test_modules.py."""

import re

from wefttest import NotYet, wait_until
from wefttest.vm import guest


def lacks(node):
    faults = node.agent.wait_listening()["faults"]
    return next(("{why}: {next}".format(**f) for f in faults if f["kind"] == "no-module"), "")


def wait_lacks(node, modules):
    """Returns the command of the sentence."""
    def named():
        text = lacks(node)
        return (modules in text if modules else not text) or NotYet(f"it says '{text}'")
    wait_until(named, 60, f"{node.name} to miss '{modules}'", poll_s=1)
    return modules and re.search("run '(.*)'", lacks(node))[1]


def withhold(*modules):
    with open(guest.WITHHELD, "w", encoding="utf-8") as f:
        f.writelines(f"install {name} /bin/false\n" for name in modules)
