# SPDX-License-Identifier: Apache-2.0
"""With the real weaver of Weave Net 2.8.1 (WEAVER=PATH): the stand-in leaves what it leaves, and
weftctl migrate clean refuses beside it, and afterwards restores the node. It runs in its sleeve, so
the links of its fast datapath and its encryption are not compared here."""

import re

import pytest

from wefttest import Cluster, NotYet, wait_until
from wefttest.weave import cleaning, weave_real, weave_standin
from wefttest.weave.cleaning import RUNS, clean, refusal, world

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.25)]

LEFT = """iptables-save | sed '/^#/d; s/ \\[.*//'
ipset save | grep ^create | cut -d' ' -f1-3 | sort
ip -o link | awk '{sub(/@.*|:/, "", $2); print $2, $4, $5}' | sort; ip -4 route show dev weave
find /tmp/cni /var/lib/weave -printf '%p %y\\n' | sort"""


def leftovers(node):
    text = node.run("sh", "-ec", LEFT)
    text = re.sub(r"vxlan-6784 .*\n|(?<=vethwepl)\w+", "", text)
    return text.replace("vethwe-pcap", "vethwe-datapath").splitlines()


@pytest.mark.parametrize("npc", [True, False], ids=["with_npc", "without_npc"])
def test_standin_leaves_what_weave_leaves_and_all_is_cleaned(npc):
    weave_real.weaver()
    with Cluster(2, start=False) as cluster:
        node, twin = cluster.nodes
        for place in cluster.nodes:
            cleaning.add_foreign(place)
            place.ip("link del datapath")  # Weave does not start beside it
        before = world(node)
        real = weave_real.RealWeave([node], npc=npc).install()
        standin = weave_standin.Weave([twin], npc=npc).install()
        pod = real.attach(node.pod("a"))
        standin.attach(twin.pod("a"))
        wait_until(lambda: node.run("iptables-save").count(":WEAVE-CANARY") == 3 or NotYet("none"),
                   30, "Weave's canary chains")
        assert leftovers(twin) == leftovers(node)

        assert RUNS in refusal(node)
        assert RUNS in refusal(pod)  # there only the lock on its database shows it
        real.stop()
        assert "vethwepl" in refusal(node)
        real.start(node)
        real.detach(pod)
        real.stop()
        clean(node)
        assert world(node) == before
