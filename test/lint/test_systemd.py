# SPDX-License-Identifier: Apache-2.0
"""What is installed for systemd: the unit lets the agent do little (`systemd-analyze security`),
and weftd takes every setting that the example of weftd.conf shows."""

import os
import re
import subprocess

import pytest

from wefttest import build_directory, lint

pytestmark = pytest.mark.ci

EXPOSURE = 25  # tenths
AGENT_EXPOSURE = 26  # systemd counts the capabilities that weftd drops when it has changed its user
DRIVER_EXPOSURE = 28  # weft-docker opens containers' host ports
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
    done = subprocess.run([f"{build_directory()}/agent/weftd", "--run=/proc/no-run",
                           "--state=/proc/none"], text=True,
                          env=dict(setting.split("=", 1) for setting in settings),
                          capture_output=True, check=False)
    return [] if done.returncode == 78 else [f"weftd.conf: {done.stderr}"]


@pytest.mark.parametrize("name, most", [("weftd", AGENT_EXPOSURE), ("weft-etcd", EXPOSURE),
                                        ("weft-docker", DRIVER_EXPOSURE), ("weft-fast", EXPOSURE),
                                        ("weft-dns", EXPOSURE)])
def test_unit_is_confined(name, most):
    unit = f"{build_directory()}/deploy/packaging/{name}.service"
    if name == "weft-fast" and not os.path.exists(unit):
        pytest.skip("weft-fast is not built")
    assert exposure_complaints(unit, most) == []


def test_an_open_unit_is_found(tmp_path):
    (tmp_path / "open.service").write_text("[Service]\nExecStart=/bin/true\n")
    assert exposure_complaints(tmp_path / "open.service")


def test_weftd_accepts_the_example_settings():
    assert setting_complaints(lint.read("deploy/packaging/systemd/weftd.conf")) == []


def test_a_wrong_example_is_found():
    assert setting_complaints("#WEFT_RANGE=tomorrow\n")
