# SPDX-License-Identifier: Apache-2.0
"""A dead agent shows as down, and that changes no route: its pods stay reachable. The test is long
because an agent suspects nobody in its first minute."""

import pytest

from wefttest import Cluster, NotYet, step, wait_until

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25)]


def wait_state(nodes, target, state):
    for node in nodes:
        def shown():
            peers = (node.agent.status("peers") or {"peers": []})["peers"]
            return (target.name, state) in [(p["name"], p["state"]) for p in peers] \
                or NotYet(str(peers))
        wait_until(shown, 200, f"{node.name} to show '{state}'", [node.agent.process])
        text = node.run("weftctl", "peers")
        assert [target.name, state] in [line.split()[:2] for line in text.splitlines()], text
    step(f"{target.name} is {state}:\n{text}")


def ways(node):
    return node.state(), sorted(node.run("bridge", "fdb", "show", "dev", "weft-vx").splitlines())


def test_down():
    with Cluster(3, start=False) as rig:
        *others, target = rig.nodes
        rig.start_agents()
        rig.wait_connected()
        pods = rig.attach_pods(1)
        before = [ways(node) for node in others]
        target.agent.kill()
        wait_state(others, target, "down")
        done = others[0].run("weftctl", "status", check=False)
        assert done.returncode == 3 and done.stdout.startswith("n3 is down since "), done
        assert [ways(node) for node in others] == before, "the kernels of the others"
        for pod in pods[:2]:
            pod.run("ping", "-c", "1", "-w", "20", pods[2].address)
        target.agent.start()
        wait_state(others, target, "alive")
        pods[2].remove()
        done = target.run("weftctl", "leave", stdin="y\n", check=False)
        assert (done.returncode, "owns 4 blocks" in done.stderr) == (1, True), done.stderr
        target.run("weftctl", "leave", "--yes")
        wait_state(others, target, "left")
