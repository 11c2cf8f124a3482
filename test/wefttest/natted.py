# SPDX-License-Identifier: Apache-2.0
"""A cluster whose nodes n1 and n2 are behind one-to-one NAT, as in a cloud. They trust the
network between them, so they use the plain tunnel."""

from wefttest import Cluster
from wefttest.layout import BEYOND, NAT_ADDRESS, SECRET, UNDERLAY
from wefttest.place import Netns


class Natted(Cluster):
    def outer(self, node):
        return node.address if node.name == "n3" else f"{BEYOND}.{20 + node.number}"

    def make_nat(self, node):
        super().make_nat(node)
        box = Netns(self.underlay, f"nat-{node.name}")
        box.ip(f"route add {UNDERLAY}.0/24 via {BEYOND}.1")
        # As many NATs do, it is silent when the inside asks for the outer address.
        box.nft(f"""table ip nat {{
            chain in {{
                type nat hook prerouting priority dstnat
                iifname eth1 dnat to {NAT_ADDRESS}
                ip daddr {self.outer(node)} drop
            }}
        }}
        """)

    def plug_node(self, node):
        super().plug_node(node)
        node.ip(f"route add {BEYOND}.0/24 via {UNDERLAY}.1" if node.name == "n3"
                else "link set eth0 down")

    def start_agent(self, node, extra=()):
        """All get one list of peers, as from one configuration file."""
        node.agent.creates = node.name == "n1"
        node.agent.start("--name", node.name, "--secret-file", SECRET,
                         "--trusted-network", f"{BEYOND}.0/24",
                         "--peer", ",".join(map(self.outer, self.nodes)),
                         *([] if node.name == "n3" else ["--advertise", self.outer(node)]))
