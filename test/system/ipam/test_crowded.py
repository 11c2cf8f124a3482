# SPDX-License-Identifier: Apache-2.0
"""More than 16 blocks on one node (protocol.md 3.4). The node fills up, and the refusal names the
hint. The limit is raised, and the node goes on to 1,100 pods. They outlive its agent."""

import json
from types import SimpleNamespace

import pytest

from wefttest import Cluster
from wefttest.addresses import reach
from wefttest.layout import TOOLS
from wefttest.pod import CONFIG

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.story, pytest.mark.cores(1),
              pytest.mark.time_limit(900)]

PODS = 1100
# One shell adds them all: a Pod would start five programs for each.
ADD_ALL = f"""
for i in $(seq $1 $2); do
	[ -e /run/netns/p$i ] || ip netns add p$i
	echo "$3" | CNI_COMMAND=ADD CNI_CONTAINERID=p$i CNI_NETNS=/run/netns/p$i CNI_IFNAME=eth0 \\
		CNI_PATH={TOOLS} {TOOLS}/weft || break
	echo
done
"""


class Crowd:
    """The pods of one node."""

    def __init__(self, node, witness):
        self.node, self.witness, self.addresses = node, witness, []

    def grow_to(self, total):
        """Returns the first refusal, or None."""
        output = self.node.run("sh", "-c", ADD_ALL, "sh", len(self.addresses), total - 1,
                               json.dumps(CONFIG), timeout_s=800)
        for result in map(json.loads, filter(None, output.splitlines())):
            if "code" in result:
                return result
            self.addresses.append(result["ips"][0]["address"].removesuffix("/32"))
        return None

    def assert_working(self):
        assert len(set(self.addresses)) == len(self.addresses)
        states = [pod["state"] for pod in self.node.weftctl_json("pods")["pods"]]
        assert states == ["up"] * len(self.addresses)
        for address in (self.addresses[0], *self.addresses[-3:]):
            reach(self.witness, SimpleNamespace(address=address, name=address))


@pytest.fixture(scope="module")
def crowd():
    with Cluster(2) as cluster:
        n1, n2 = cluster.nodes
        yield Crowd(n2, n1.add_pod("witness"))


def test_full_node_names_the_setting(crowd):
    refusal = crowd.grow_to(PODS)
    assert refusal and refusal["code"] == 11
    assert "weftctl set max-blocks" in refusal["msg"]


def test_higher_limit_makes_room(crowd):
    crowd.witness.node.weftctl("set", "max-blocks", "64")
    crowd.node.agent.wait_status(lambda status: status["blocks_own"] > 16, "a 17th block")
    assert crowd.grow_to(PODS) is None
    crowd.assert_working()


@pytest.mark.parametrize("loses_log", [False, True], ids=["with node.log", "without node.log"])
def test_pods_outlive_a_killed_agent(crowd, loses_log):
    agent = crowd.node.agent
    agent.kill()
    if loses_log:
        (crowd.node.state_directory / "node.log").unlink()
    agent.restart()
    agent.wait_log("-> continuing")
    assert crowd.grow_to(len(crowd.addresses) + 1) is None
    crowd.assert_working()
