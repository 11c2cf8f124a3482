# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/ruleset/test_ports.py."""


from wefttest.shared.ruleset_service import add_bridge

ENGINE = "172.17.0.1"                        # of the engine's bridge on n1


# ---- who tries, and what

def add_engine(node):
    """A container on a bridge, which the host masquerades, as Docker has it."""
    add_bridge(node)
    container = node.pods["engine"]
    container.ip(f"route add default via {ENGINE}")
    node.sysctl("net/ipv4/conf/docker0/forwarding", 1)
    node.nft("""table ip docker {
        chain postrouting {
            type nat hook postrouting priority srcnat
            ip saddr 172.17.0.0/16 oifname != docker0 masquerade
        }
    }
    """)
    return container
