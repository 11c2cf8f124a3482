# SPDX-License-Identifier: Apache-2.0
"""The installed configuration keeps portmap while a pod may have its rules, and no longer.
Faked: portmap is an empty file, because only the runtime would run it."""

import json

import pytest

from wefttest import Cluster, NotYet, step, wait_until
from wefttest.layout import TOOLS
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

DIR = "/var/lib/cni"


class Installing(Cluster):
    def start_agents(self, extra=()):
        self.nodes[0].run("install", "-D", "/dev/null", f"{DIR}/portmap")
        super().start_agents(("--cni-conf-dir", DIR, "--cni-bin-dir", DIR, "--cni-shim",
                              f"{TOOLS}/weft", "--cni-status=on"))


def must_map(node, plugin):
    node.agent.wait_ready()

    def written():
        text = node.run("cat", f"{DIR}/10-weft.conflist", check=False).stdout
        declaring = [p["type"] for p in json.loads(text or '{"plugins": []}')["plugins"]
                     if p.get("capabilities", {}).get("portMappings")]
        return json.loads(text) if declaring == [plugin] else NotYet(text)
    conflist = wait_until(written, 20, f"{plugin} alone to declare portMappings")
    assert ((conflist["plugins"][-1]["type"], conflist.get("disableCheck", False)) ==
            (plugin, plugin == "portmap")), "the last plugin, and disableCheck"
    assert ("cniVersions" in conflist) == (plugin == "weft"), "the offer of CNI 1.1.0"


def restart(node):
    node.agent.stop()
    node.agent.start()


def test_leave_portmap():
    with Installing(1) as cluster:
        node, = cluster.nodes
        must_map(node, "weft")
        pod = node.pod("old").attach()
        node.run("sh", "-c", f"echo '{{}}' >{DIR}/10-weave.conflist")
        restart(node)
        must_map(node, "portmap")
        step("portmap is there for the pods of Weave Net")
        node.run("rm", f"{DIR}/10-weave.conflist")
        restart(node)
        node.agent.wait_log("pods here may have rules of portmap")
        must_map(node, "portmap")
        step("it stays while there are pods")
        pod.detach()
        node.agent.stop()
        with node.popen(f"{TOOLS}/weft", env=pod.cni_env("ADD"), stdin=-1, stdout=-1) as early:
            early.stdin.write(json.dumps(CONFIG).encode())
            early.stdin.close()
            node.agent.start()
            assert json.load(early.stdout).get("code") == 11, "an ADD from before the change"
        must_map(node, "weft")
        pod.attach({**CONFIG, "capabilities": {"portMappings": True}})
        step("it goes at a start without pods")
