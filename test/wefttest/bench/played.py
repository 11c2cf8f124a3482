# SPDX-License-Identifier: Apache-2.0
"""One real agent among the played members of test/bench/played.c."""

import os
import shutil
import subprocess

from wefttest import NotYet, wait_until
from wefttest.layout import TOOLS

LEADER, SECRET = "172.18.0.1", "1" * 64  # as in stage.c
PATIENCE_S = 180


def join(cluster, size, mode, *flags):
    """The cluster's first machine plays, and its second is the guest. Returns the player."""
    stage, node = cluster.nodes
    shutil.copy(os.path.join(cluster.build, "test/bench/played"), cluster.tools)
    stage.ip(f"addr add {LEADER}/32 dev eth0")
    node.ip(f"route add {LEADER} via {stage.address}")
    played = stage.popen(f"{TOOLS}/played", size, mode, stdout=subprocess.PIPE, text=True)
    assert played.stdout.readline() == "serving\n"
    node.run("sh", "-c", f"umask 077; echo {SECRET} >/run/secret")
    node.agent.start("--name=guest", "--node-ip", node.address, "--peer", LEADER,
                     "--secret-file", "/run/secret", *flags)

    def knows_all():
        routes = node.run("ip", "route").count("onlink")
        return routes >= size - 1 or NotYet(f"{routes} routes")
    wait_until(knows_all, PATIENCE_S, "all routes", [node.agent.process, played], poll_s=1)
    node.agent.wait_ready()
    return played
