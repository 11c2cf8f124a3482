# SPDX-License-Identifier: Apache-2.0
"""An agent that has never been ready has changed nothing that matters to others. weftd is real
here too. The Node's condition after a minute is tested in unit/kube/condition.c."""

import pathlib

import pytest

from wefttest import build_directory
from wefttest.kube.fakeapi import PATCHED, node
from wefttest.kube.weft import CONTROL_PLANE
from wefttest.lone import LoneAgent, lone_host
from wefttest.place import shared_state
from wefttest.wait import NotYet, wait_until

pytestmark = [pytest.mark.root, pytest.mark.sanitized, pytest.mark.cores(0.1)]

CONF, BIN = "/run/cni/conf", "/run/cni/bin"
# Docker's policy makes Weft add rules to this chain.
SETUP = f"mkdir -p {CONF} {BIN}; iptables -P FORWARD DROP\n"
# What is on the host, what the status must name, and the command that removes it.
OBSTACLES = {
    "route": ("ip route add 10.32.1.0/24 dev uplink", "10.32.1.0/24", "ip route del 10.32.1.0/24"),
    # Just after a boot, the other network has its file but no routes yet.
    "file": (f"echo {{}} >{CONF}/10-flannel.conflist", "10-flannel", f"rm {CONF}/10-flannel*"),
    # The range is free on this node, but the control plane's agent does not create the cluster.
    "leader": ("", "control-plane", ":"),
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_nothing_changes_until_the_obstacle_is_gone(api, start, obstacle):
    make, reason, remove = OBSTACLES[obstacle]
    del api.nodes["n3"]
    api.nodes["n2"]["metadata"]["labels"][CONTROL_PLANE] = ""
    if obstacle != "leader":
        del api.nodes["n2"]
    with lone_host(SETUP + make) as host:
        before = shared_state(host, CONF, BIN)
        with LoneAgent(host, "--kube=on", f"--cni-conf-dir={CONF}", f"--cni-bin-dir={BIN}",
                       f"--cni-shim={build_directory()}/cni-shim/weft") as weftd:
            def is_waiting():
                status = weftd.status()
                return status and (reason in status["detail"] or NotYet(status["detail"]))

            weftd.wait_listening()
            kube = start(f"--leader-label={CONTROL_PLANE}", socket=host.root("/run/weft/kube.sock"))
            wait_until(is_waiting, 60, f"the agent waits because of {reason}")
            changed = shared_state(host, CONF, BIN) ^ before
            assert [line.split()[-1] for line in changed] == [f"{BIN}/weft"]
            assert api.count(PATCHED) == 0

            host.run("sh", "-c", remove)
            if obstacle == "leader":
                api.happens("DELETED", node("n2"))
            wait_until(pathlib.Path(host.root(f"{CONF}/10-weft.conflist")).exists, 60,
                       "the CNI configuration")
            changed = "\n".join(shared_state(host, CONF, BIN) - before)
            for word in ("weft-vx", "table inet weft", "-A FORWARD", f"{BIN}/loopback"):
                assert word in changed
            kube.stop()
