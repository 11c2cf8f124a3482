# SPDX-License-Identifier: Apache-2.0
"""More than 16 blocks on one node (protocol.md 3.4). The node fills up, and the refusal names the
hint. The limit is raised, and the node goes on to 1,100 pods. They outlive its agent."""

import json
from types import SimpleNamespace

import pytest

from wefttest import Cluster, NotYet, step, wait_until
from wefttest.addresses import reach
from wefttest.layout import TOOLS
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25),
              pytest.mark.time_limit(900)]

NODE_LOG = "/var/lib/weft/node.log"
ADD_ALL = f"""
for i in $(seq $1 $2); do
	[ -e /run/netns/p$i ] || ip netns add p$i
	echo "$3" | CNI_COMMAND=ADD CNI_CONTAINERID=p$i CNI_NETNS=/run/netns/p$i CNI_IFNAME=eth0 \\
		CNI_PATH={TOOLS} {TOOLS}/weft || break
	echo
done
"""


def add_pods(node, addresses, total):
    """Appends their addresses. Returns the first refusal, or None."""
    said = node.run("sh", "-c", ADD_ALL, "sh", len(addresses), total - 1, json.dumps(CONFIG),
                    timeout_s=800)
    for result in map(json.loads, filter(None, said.splitlines())):
        if "code" in result:
            return result
        addresses.append(result["ips"][0]["address"].removesuffix("/32"))
    return None


def own_blocks(node):
    return [block for block in node.agent.status("ipam")["blocks"] if block["owner"] == node.name]


def check_pods(node, addresses, witness):
    assert len(set(addresses)) == len(addresses), "different addresses"
    assert len(node.agent.status("pods")["pods"]) == len(addresses), "pods listed"
    for address in (addresses[0], *addresses[-3:]):
        reach(witness, SimpleNamespace(address=address, name=address))


def run_steps(total=1100):
    with Cluster(2) as cluster:
        leader, node = cluster.nodes
        witness, addresses = leader.pod("witness").attach(), []
        refusal = add_pods(node, addresses, total)
        assert refusal and refusal["code"] == 11 and "weftctl set max-blocks" in refusal["msg"], (
            f"after {len(addresses)} pods: {refusal}")
        step(f"pod {len(addresses) + 1} is refused: {refusal['msg']}")

        node.run("weftctl", "set", "max-blocks", "64")
        wait_until(lambda: len(own_blocks(node)) > 16 or NotYet("it has 16"), 60, "a 17th block")
        assert add_pods(node, addresses, total) is None, "a refusal"
        check_pods(node, addresses, witness)
        step(f"{total} pods in {len(own_blocks(node))} blocks; {node.agent.rss_kib()} KiB")

        for lose_log in (False, True):
            node.agent.kill()
            if lose_log:
                node.run("rm", NODE_LOG)
            node.agent.start()
            node.agent.wait_log("-> continuing")
            node.agent.wait_ready()
            assert add_pods(node, addresses, len(addresses) + 1) is None, "a refusal"
            check_pods(node, addresses, witness)
            assert "isolated" not in node.agent.log_text(), "the agent has isolated a pod"
            step(f"all pods outlive kill -9{' and the loss of node.log' * lose_log}")


def test_crowded():
    run_steps()
