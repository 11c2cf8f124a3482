# SPDX-License-Identifier: Apache-2.0
"""For the tests of `weftctl migrate clean`: a node with other programs' objects that look like
Weave's, and the state that a cleaning must restore."""

import re

from wefttest.agent import NET_ADMIN
from wefttest.weave.weave_standin import BIN_DIR, CONF_DIR

DIRS = (f"WEFT_CNI_CONF_DIR={CONF_DIR}", f"WEFT_CNI_BIN_DIR={BIN_DIR}")
COMMAND = (*NET_ADMIN, "env", *DIRS, "weftctl", "migrate", "clean")

FOREIGN = f"""
ip link add datapath type bridge; ip link add vethweb type veth peer name weave2
ip link add vethwg0 type veth peer name vethwlan0
ip link add vxlan-67840 type vxlan id 9 dstport 4789
mkdir -p {CONF_DIR} {BIN_DIR}; touch {BIN_DIR}/portmap {BIN_DIR}/weave-network
echo '{{"name": "weave"}}' | tee {CONF_DIR}/00-switch-to-weft.conflist >{CONF_DIR}/10-weave.old
"""
WORLD = """ip -d -o link; ip -4 -o addr; ip -4 route show table all
find /tmp/cni /var/lib -not -path '/var/lib/weft*' -printf '%p %y\\n' | sort"""


def add_foreign(node):
    node.run("sh", "-ec", FOREIGN)


def world(node):
    """Links and files, without timers. Weave's rules stay until a reboot."""
    return re.sub(r"_timer +[\d.]+", "", node.run("sh", "-ec", WORLD)).splitlines()


def must_be(node, before, what):
    now = world(node)
    assert ([f"+ {line}" for line in now if line not in before] +
            [f"- {line}" for line in before if line not in now] == []), what
    assert now == before, f"{what}, the order"


def clean(place, code, *words, flags=()):
    """Runs with CAP_NET_ADMIN alone. Returns what it has said, in which `words` must be."""
    done = place.run(*COMMAND, *flags, check=False)
    assert done.returncode == code, f"the exit status of cleaning after\n{done.stderr}"
    for word in words:
        assert word in done.stderr, f"cleaning does not say '{word}':\n{done.stderr}"
    assert code == 0 or "is clean" not in done.stderr, f"a failed cleaning says:\n{done.stderr}"
    return done.stderr
