# SPDX-License-Identifier: Apache-2.0

import os
import re
import subprocess

import pytest

# Nodes and what is named after them, bridges, NATs, tunnel and host veths, directories of a run.
RIGS_OWN = re.compile(r"(n[0-9]+|nat-n[0-9]+|cut[0-9]+|weft)([-.].*)?$|lan$|beyond$|outside$|"
                      r"wf[0-9a-f]{12}$")


def host_state():
    """The state that a rig must never change. The host's other users go on meanwhile: of links,
    mounts and namespaces only those with a rig's names count."""
    def output(*argv):
        return subprocess.run(argv, capture_output=True, text=True, check=True).stdout

    def of_a_rig(names):
        return sorted(name for name in names if RIGS_OWN.match(name))
    with open("/proc/self/mounts") as f:
        mounts = of_a_rig(os.path.basename(line.split()[1]) for line in f)
    links = of_a_rig(line.split()[1].split("@")[0].rstrip(":")
                     for line in output("ip", "-o", "link").splitlines())
    names = of_a_rig(os.listdir("/run/netns")) if os.path.isdir("/run/netns") else []
    with open("/proc/sys/net/ipv4/ip_forward") as f:
        forward = f.read()
    return links, mounts, names, os.uname().nodename, forward, output("ip", "route")


@pytest.fixture(autouse=True)
def host_is_unchanged():
    """Checks this after each test. A test can call it earlier too."""
    def check():
        assert host_state() == before
    before = host_state()
    yield check
    check()
