# SPDX-License-Identifier: Apache-2.0
"""What a runtime can ask for a pod in `runtimeConfig`: host ports, bandwidth limits, a MAC."""

from wefttest import Skip
from wefttest.pod import CONFIG

ALL = {
    "mac": "02:00:00:00:27:04",
    "portMappings": [{"hostPort": 8080, "containerPort": 80, "protocol": "tcp"},
                     {"hostPort": 5353, "containerPort": 53, "protocol": "udp"}],
    "bandwidth": {"ingressRate": 10**8, "ingressBurst": 10**6,
                  "egressRate": 2 * 10**8, "egressBurst": 10**6},
}
CONFIGS = {"plain": CONFIG, "full": {**CONFIG, "runtimeConfig": ALL}}


def host_port(number, pod_port=80, protocol="tcp", host_ip=""):
    """With containerd's keys."""
    return {"HostPort": number, "ContainerPort": pod_port, "Protocol": protocol, "HostIP": host_ip}


def with_ports(*ports):
    return {**CONFIG, "runtimeConfig": {"portMappings": ports}}


def skip_without_shaping(node):
    if node.run("sh", "-ec", "ip link add try type ifb; tc qdisc add dev try clsact; "
                "tc qdisc add dev try root tbf rate 1mbit burst 9k limit 9k; ip link del try",
                check=False).returncode:
        raise Skip("this kernel lacks ifb, sch_ingress or sch_tbf")
