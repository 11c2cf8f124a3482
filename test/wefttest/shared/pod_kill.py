# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/pod/test_kill.py."""


from wefttest import NotYet, wait_until


def everything(cluster, pods):
    """The objects of the data plane, on every node and in every pod."""
    state = {}
    for place in [*cluster.nodes, *pods]:
        for part, value in place.state().items():
            state[f"{place.name} {part}"] = value
    return state


def check_books(node):
    """The runtime, the agent and the kernel name the same pods with the same addresses. Host veths
    of pods that were detached while the agent was away go after its next look."""
    have = sorted(pod.address for pod in node.pods.values() if pod.address)

    def agrees():
        status = node.agent.status("pods")
        if not status:
            return status
        listed = sorted(pod["ip"] for pod in status["pods"])
        if listed != have:
            return NotYet(f"weftctl pods: {listed}, the runtime: {have}")
        ends = [name for name in node.weft_links() if name != "weft-vx"]
        if len(ends) != len(have):
            return NotYet(f"host veths {ends} for {have}")
        return True
    wait_until(agrees, 90, f"runtime, agent and kernel of {node.name} agree")
