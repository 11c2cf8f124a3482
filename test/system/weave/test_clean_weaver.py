# SPDX-License-Identifier: Apache-2.0
"""With the real weaver of Weave Net 2.8.1 (WEAVER=PATH): the stand-in leaves what it leaves, and
weftctl migrate clean refuses beside it, and afterwards restores the node. It runs in its sleeve, so
the links of its fast datapath and its encryption are not compared here."""

import re

import pytest

from wefttest import Cluster, NotYet, step, wait_until
from wefttest.weave import cleaning, weave_real, weave_standin
from wefttest.weave.cleaning import clean, must_be, world

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25),
              pytest.mark.time_limit(600)]

LEFT = """iptables-save | sed '/^#/d; s/ \\[.*//'
ipset save | grep ^create | cut -d' ' -f1-3 | sort
ip -o link | awk '{sub(/@.*|:/, "", $2); print $2, $4, $5}' | sort; ip -4 route show dev weave
find /tmp/cni /var/lib/weave -printf '%p %y\\n' | sort"""


def leftovers(node):
    text = node.run("sh", "-ec", LEFT)
    text = re.sub(r"vxlan-6784 .*\n|(?<=vethwepl)\w+", "", text)
    return text.replace("vethwe-pcap", "vethwe-datapath").splitlines()


def compare(npc):
    with Cluster(2, start=False) as rig:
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
        assert leftovers(twin) == leftovers(node), "what the stand-in leaves"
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


def test_clean_weaver():
    weave_real.weaver()
    for npc in (True, False):
        compare(npc)
