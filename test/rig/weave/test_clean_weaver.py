#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=clean-weaver time=600 needs=root tier=long
"""With the real weaver of Weave Net 2.8.1 (WEAVER=PATH): the stand-in leaves what it leaves, and
weftctl migrate clean refuses beside it, and afterwards restores the node. It runs in its sleeve, so
the links of its fast datapath and its encryption are not compared here."""

import re

import rigroot  # noqa: F401 - test/rig's modules
import check
import cleaning
import weave_real
import weave_standin
from check import must_equal, step
from cleaning import clean, must_be, world
from rig import Rig
from space import NotYet, wait_until

LEFT = """iptables-save | sed '/^#/d; s/ \\[.*//'
ipset save | grep ^create | cut -d' ' -f1-3 | sort
ip -o link | awk '{sub(/@.*|:/, "", $2); print $2, $4, $5}' | sort; ip -4 route show dev weave
find /tmp/cni /var/lib/weave -printf '%p %y\\n' | sort"""


def leftovers(node):
    text = node.run("sh", "-ec", LEFT)
    text = re.sub(r"vxlan-6784 .*\n|(?<=vethwepl)\w+", "", text)
    return text.replace("vethwe-pcap", "vethwe-datapath").splitlines()


def compare(npc):
    with Rig(2, check.build_directory()) as rig:
        node, twin = rig.nodes
        for place in rig.nodes:
            cleaning.add_foreign(place)
            place.ip("link del datapath")  # Weave does not start beside it
        before = world(node)
        real = weave_real.RealWeave([node], npc=npc).install()
        standin = weave_standin.Weave([twin], npc=npc).install()
        pod = real.attach(node.pod("a"))
        standin.attach(twin.pod("a"))
        wait_until(lambda: node.run("iptables-save").count(":WEAVE-CANARY") == 3 or NotYet("none"),
                   30, "Weave's canary chains")
        must_equal(leftovers(twin), leftovers(node), "what the stand-in leaves")
        step(f"{'with' if npc else 'without'} weave-npc the stand-in leaves the same")

        clean(node, 1, "Weave Net runs")
        clean(pod, 1, "Weave Net runs")  # there only the lock on its database shows it
        real.stop()
        clean(node, 1, "1 pod is still")
        real.start(node)
        real.detach(pod)
        real.stop()
        said = clean(node, 0)
        must_be(node, before, "after the real Weave")
        step(said.splitlines()[-1])


def test():
    weave_real.weaver()
    for npc in (True, False):
        compare(npc)


if __name__ == "__main__":
    check.main(test)
