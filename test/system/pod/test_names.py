# SPDX-License-Identifier: Apache-2.0
"""The hosts file of --names: its content, a restart, a full /run, and its removal.
test/runtimes serves it with dnsmasq."""

import os
import pathlib
import signal

import pytest

from wefttest import Cluster, NotYet, step, wait_until

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

NAMES = "/run/weft/names"


def hosts(node):
    path = pathlib.Path(node.root(f"{NAMES}/hosts"))
    return sorted(path.read_text().splitlines()) if path.exists() else None


def must_list(node, *pods):
    wanted = sorted(f"{pod.address} {pod.name}.rig.weft" for pod in pods)
    wait_until(lambda: hosts(node) == wanted or NotYet(str(hosts(node))), 10, f"hosts: {wanted}")


def must_warn(node, words):
    wait_until(lambda: words in (said := str(node.agent.status())) or NotYet(said), 20, words)


def test_names():
    with Cluster(2, ("--names", "on")) as cluster:
        n1, n2 = cluster.nodes
        for name in ("a#b", "a..b", "a" * 64):
            n1.pod(name).attach()
        pods = [node.pod("db").attach() for node in cluster.nodes]
        for node in cluster.nodes:
            must_list(node, *pods)
        n2.run("setpriv", "--reuid=65534", "cat", f"{NAMES}/hosts")
        step("valid names only, and everybody can read them")

        before = hosts(n2)
        n1.agent.process.send_signal(signal.SIGSTOP)
        n2.agent.kill()
        n2.agent.start()
        must_warn(n2, "no DNS server")
        assert hosts(n2) == before, "while a new agent has not heard the other node"
        n1.agent.process.send_signal(signal.SIGCONT)

        n2.run("dd", "if=/dev/zero", "of=/run/full", "bs=1M", check=False)
        pods.pop(0).remove()
        must_warn(n2, "names/hosts")
        n2.run("rm", "/run/full")
        must_list(n2, *pods)
        step("a full /run is reported, and the file catches up")

        cluster.power_off(n2)
        cluster.power_on(n2)
        n2.run("mkdir", "-p", NAMES)
        n2.agent.start()
        n2.agent.wait_ready()
        must_list(n2, n2.pod("web").attach())
        step("the agent starts after a boot at which dnsmasq's unit has made the directory")

        n1.agent.stop()
        n1.agent.start(*n1.agent.options, "--names", "off")
        n1.agent.wait_ready()
        assert hosts(n1) is None, "with --names off"
        for node in cluster.nodes:
            node.agent.stop()
        n1.run("sh", "-ec", f"rmdir {NAMES}; ln -s /tmp {NAMES}; touch /tmp/hosts")
        for node in cluster.nodes:
            node.run("weftd", "--reset=force")
        assert os.path.exists(n1.root("/tmp/hosts")), "the reset has followed a link"
        assert n2.run("find", "/run", "-path", "*/weft*") == "", "after the reset"
