# SPDX-License-Identifier: Apache-2.0
"""A cluster of dozens of nodes on one machine."""

from wefttest import Cluster, wait_until

SETTLE_S = 90


class Many(Cluster):
    def __init__(self, *arguments, **options):
        """Without eBPF, because weft-fast would load its programs for minutes."""
        super().__init__(*arguments, wants=["weft-dns"], **options)

    def start_agents(self, extra=()):
        for node in self.nodes:
            # All namespaces share the host's limit of learnt neighbours (gc_thresh3, usually
            # 1024). Permanent entries do not count.
            node.ip("\n".join(f"neigh replace {n.address} lladdr {n.macs[0]} dev eth0 nud permanent"
                              for n in self.nodes if n is not node))
            node.agent.env["UV_THREADPOOL_SIZE"] = "2"
            node.start_agent(self.nodes[:3], node is self.nodes[0], extra)
            node.agent.wait_listening()
        for node in self.nodes:
            node.agent.wait_ready()

    def wait_for(self, condition, what):
        return wait_until(condition, SETTLE_S, what,
                          [node.agent.process for node in self.nodes if node.agent.alive])
