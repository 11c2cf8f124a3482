# SPDX-License-Identifier: Apache-2.0
"""Kernel modules that a guest refuses to load, and what the agent says about them."""

import re

from wefttest.vm import guest


def withhold(*modules):
    """From now on exactly these modules do not load."""
    with open(guest.WITHHELD, "w", encoding="utf-8") as f:
        f.writelines(f"install {name} /bin/false\n" for name in modules)


def complaint(status):
    return next((f"{fault['why']}: {fault['next']}" for fault in status["faults"]
                 if fault["code"] == "no-module"), "")


def wait_missing(node, modules):
    """Until the fault names these modules. Returns the command that it suggests."""
    status = node.agent.wait_status(lambda status: modules in complaint(status),
                                    f"a fault that names {modules}")
    return re.search("run '(.*)'", complaint(status))[1]


def load_as_told(node, command):
    """Allows all modules, runs the fault's command, and waits for the fault to go."""
    withhold()
    node.run("sh", "-c", command)
    node.agent.wait_status(lambda status: not complaint(status), "no missing module")
