# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/route/test_paths.py."""


from wefttest import Cluster
from wefttest.verdicts import TUNNEL, firewall


class Walled(Cluster):
    """As ufw and firewalld leave a host on which the manual's ports were opened."""

    def start_agents(self, extra=()):
        for node in self.nodes:
            firewall(node, policy="drop", inbound=f"""ct state established accept
                                                      iif lo accept
                                                      tcp dport 6785 accept
                                                      {TUNNEL} accept""")
        super().start_agents(extra)
