# SPDX-License-Identifier: Apache-2.0
"""What other programs set up beside Weft: kube-proxy's Services, and Docker's bridge."""

from wefttest import traffic
from wefttest.layout import RANGE

SERVICE_NET = "10.96.0"
PORT = 80
TARGET_PORT = 8080
NODE_PORT = 30080
ENGINE = "172.17.0.1"  # the address of the bridge


class Service:
    """One ClusterIP and one NodePort with one endpoint, so that each path can be asked for."""

    def __init__(self, number, pod):
        self.pod = pod
        self.name = pod.name.replace("-", "_")
        self.cluster_ip = f"{SERVICE_NET}.{10 + number}"
        self.node_port = NODE_PORT + number

    def chains(self):
        """svc_, ext_ and sep_ as KUBE-SVC, KUBE-EXT and KUBE-SEP: masquerade what comes from
        outside the cluster, what came by NodePort, and the endpoint that meets itself."""
        return f"""
            chain sep_{self.name} {{
                ip saddr {self.pod.address} meta mark set meta mark or 0x4000
                meta l4proto tcp dnat to {self.pod.address}:{TARGET_PORT}
            }}
            chain svc_{self.name} {{
                ip saddr != {RANGE} ip daddr {self.cluster_ip} meta mark set meta mark or 0x4000
                jump sep_{self.name}
            }}
            chain ext_{self.name} {{
                meta mark set meta mark or 0x4000
                jump svc_{self.name}
            }}"""

    def matches(self):
        return (f"ip daddr {self.cluster_ip} tcp dport {PORT} jump svc_{self.name}\n"
                f"fib daddr type local tcp dport {self.node_port} jump ext_{self.name}\n")


def service_rules(services):
    chains = "".join(service.chains() for service in services)
    matches = "".join(service.matches() for service in services)
    return f"""table ip kube {{
        {chains}
        chain services {{
            {matches}
        }}
        chain prerouting {{
            type nat hook prerouting priority dstnat
            jump services
        }}
        chain output {{
            type nat hook output priority -100
            jump services
        }}
        chain postrouting {{
            type nat hook postrouting priority srcnat
            meta mark and 0x4000 == 0 return
            meta mark set meta mark xor 0x4000
            masquerade fully-random
        }}
        chain forward {{
            type filter hook forward priority filter
            ct state invalid drop
            meta mark and 0x4000 == 0x4000 accept
            ct state related,established accept
        }}
    }}
    """


def add_bridge(node):
    """A container engine's bridge with something on it: br_netfilter does nothing without."""
    other = node.pod("engine")
    node.ip(f"""link add docker0 type bridge
                addr add {ENGINE}/16 dev docker0
                link set docker0 up
                link add engine master docker0 type veth peer name eth0 netns {other.name}
                link set engine up""")
    other.ip("addr add 172.17.0.2/16 dev eth0\nlink set eth0 up")
    assert traffic.ping(node, "172.17.0.2") is None, "the bridge beside Weft does not work"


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
