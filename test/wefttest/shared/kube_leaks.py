# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/kube/test_leaks.py."""


from wefttest import Cluster


class OneNode(Cluster):
    def start_agents(self, extra=()):
        node = self.nodes[0]
        node.agent.start("--kube=on", "--name", node.name, "--node-ip", node.address,
                         "--metrics-address", f"{node.address}:6786")
        node.agent.wait_listening()
