# SPDX-License-Identifier: Apache-2.0
"""weftctl migrate clean, against the stand-in for Weave: refused while Weave runs or has pods; else
kernel and files are as before Weave, with all that only looks like Weave's and with the counters of
others' rules. Both kinds of iptables."""

import pytest

from wefttest import Cluster, step
from wefttest.weave import cleaning, weave_standin
from wefttest.weave.cleaning import clean, must_be, world

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]


def check_refusals(weave, node):
    pod = weave.attach(node.pod("a"))
    weave.stop()
    installed = [line for line in world(node) if "-A " not in line]
    clean(node, 2, "prints no JSON", flags=["-o", "json"])
    clean(node, 1, "1 pod is still", weave.host_end(pod), "clean --force")
    weave.start(node)
    clean(node, 1, "Weave Net runs", "delete ds weave-net", flags=["--force"])
    weave.stop()
    assert installed == [line for line in world(node) if "-A " not in line], "a refusal has removed"


def test_clean():
    with Cluster(1, start=False) as rig:
        node = rig.nodes[0]
        cleaning.add_foreign(node)
        before = world(node)
        for backend, npc in zip(cleaning.BACKENDS * 2, (True, True, False, False)):
            weave = weave_standin.Weave([node], iptables=backend, npc=npc, encrypted=npc).install()
            node.run(f"{backend}-restore", "--noflush", stdin=cleaning.LAUNCH_RULES)
            if backend == "iptables-nft" and npc:
                check_refusals(weave, node)
                said = clean(node, 0, "1 pod loses", "xfrm policy", flags=["--force"])
            else:
                weave.stop()
                said = clean(node, 0)
            for words in (f"{backend} -t nat -A POSTROUTING -j WEAVE", "link weave",
                          f"{backend} -t mangle, chain WEAVE-CANARY", "ipset weaver-no-masq-local",
                          "/10-weave.conflist", "/weave-ipam", "/var/lib/weave"):
                assert f"{words} -> removed" in said, f"cleaning does not name '{words}':\n{said}"
            must_be(node, before, f"after {backend}")
            step(f"{backend}, {'with' if npc else 'without'} weave-npc: {said.splitlines()[-1]}")
        clean(node, 0, "nothing of Weave Net was found")
