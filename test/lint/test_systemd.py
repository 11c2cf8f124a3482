# SPDX-License-Identifier: Apache-2.0
"""What is installed for systemd: the unit lets the agent do little (`systemd-analyze security`),
and weftd takes every setting that the example of weftd.conf shows."""

import os
import re
import shutil
import subprocess
import sys
import tempfile

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

BUILD = os.environ.get("WEFT_BUILD", os.path.join(SOURCE, "build"))
UNIT = os.path.join(BUILD, "deploy", "weftd.service")
FAST_UNIT = os.path.join(BUILD, "deploy", "weft-fast.service")  # only with clang and libbpf
EXPOSURE = 25  # tenths
AGENT_EXPOSURE = 26  # systemd counts the capabilities that weftd drops when it has changed its user
SETTING = re.compile(r"^#?(WEFT_[A-Z_]+=.*)$", re.M)


def exposure_complaints(unit, most=EXPOSURE):
    code, said = lint.command("systemd-analyze", "security", "--offline=yes", "--no-pager",
                                  f"--threshold={most}", unit)
    return [f"{unit} is exposed by more than {most / 10}:\n{said}"] if code else []


def setting_complaints(text):
    """Without a key it ends with 78 when it has read them all; 2 is a wrong one."""
    settings = SETTING.findall(text)
    if not settings:
        return ["there are no settings in weftd.conf"]
    done = subprocess.run([os.path.join(BUILD, "agent", "weftd"), "--run=/proc/no-run",
                           "--state=/proc/none"], text=True,
                          env=dict(setting.split("=", 1) for setting in settings),
                          capture_output=True, check=False)
    return [] if done.returncode == 78 else [f"weftd.conf: {done.stderr}"]


def self_test():
    broken = []
    with tempfile.TemporaryDirectory() as directory:
        unit = os.path.join(directory, "open.service")
        with open(unit, "w", encoding="ascii") as f:
            f.write("[Service]\nExecStart=/bin/true\n")
        if not exposure_complaints(unit):
            broken.append("a unit that may do everything passes")
    if not setting_complaints("WEFT_AUTH=none\n#WEFT_RANGE=tomorrow\n"):
        broken.append("an example that weftd refuses passes")
    return broken


def run():
    return (exposure_complaints(UNIT, AGENT_EXPOSURE) +
            exposure_complaints(os.path.join(BUILD, "deploy", "weft-etcd.service")) +
            exposure_complaints(os.path.join(BUILD, "deploy", "weft-docker.service")) +
            (exposure_complaints(FAST_UNIT) if os.path.exists(FAST_UNIT) else []) +
            setting_complaints(lint.read("deploy/systemd/weftd.conf")))


def test_systemd():
    if not shutil.which("systemd-analyze"):
        print("there is no systemd-analyze here")
        sys.exit(77)
    assert_clean(run(),
                 "Both are in deploy/systemd.")


def test_the_check_sees_faults():
    assert self_test() == []
