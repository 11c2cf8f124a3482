# SPDX-License-Identifier: Apache-2.0
"""Answers for the fake agent, and the JSON that weftctl makes of them."""

import ipaddress

UID = bytes(range(1, 17))

NODE = {
    "agent_version": "0.1.0", "name": "n1", "uid": UID, "port": 6785,
    "vxlan_port": 6785,
    "cluster_uuid": bytes(range(16, 32)), "state": "ready", "uptime_ms": 185_000, "pid": 4711,
    "range": "10.32.0.0/12", "block_len": 26, "epoch": 3, "overlay_ip": "10.32.0.1",
    "underlay": "192.168.50.1", "underlay_dev": "eth0",
    "underlay_reason": "192.168.50.1 on eth0: given as --node-ip",
    "mtu": 1450, "ledger_version": 7, "leader": "n1", "is_leader": True,
    "leader_path": "this node", "members": 3, "connections_up": 2, "pods_up": 2, "blocks_own": 1,
    "addresses_free": 60, "addresses_quarantined": 1, "blocks_free": 16381, "blocks_total": 16384,
    "counters": [{"name": "pods_attached", "value": 3}, {"name": "pods_detached", "value": 0},
                 {"name": "connections_opened", "value": 2}],
    "kernel": {"passes": 12, "repaired": 1, "wanted": 31, "spoofed_packets": 4,
               "repairs": [{"name": "route", "value": 1}],
               "not_node_packets": 1, "fast_path": "not_loaded"},
}
PEERS = [
    {"name": "n1", "uid": UID, "state": "this node", "endpoint": "192.168.50.1:6785",
     "underlay": "192.168.50.1", "vtep_mac": "02:00:00:00:00:01", "mtu": 1450, "connection": "self",
     "since_ms": 185_000, "epoch": 3, "blocks": 2, "incarnation": (1 << 63) + 1,
     "facts": [{"name": "agent_version", "value": "0.1.0"}], "overlay_ip": "10.32.0.1"},
    {"name": "n2.eu-central-1.compute.internal", "state": "alive", "connection": "dialled",
     "endpoint": "192.168.50.2:6785", "since_ms": 7_500_000, "blocks": 4,
     "path": "small", "path_since_ms": 9_000, "rtt_us": 1_057, "path_mtu": 1350, "loss_percent": 1,
     "facts": [{"name": "agent_version", "value": "0.2.0"}], "overlay_ip": "10.32.1.1"},
    {"name": "n3", "state": "down", "connection": "none", "since_ms": 9_000,
     "facts": [{"name": "agent_version", "value": "0.3.0"}],
     "why": "no connection\x1b[2J: dialled again\u009bK \u202esoon\udcc2"},
]
RANGE = ipaddress.ip_network(NODE["range"])
BLOCKS = [
    {"prefix": "10.32.0.0/26", "state": "owned", "owner": "n1", "own": True, "confirmed": True,
     "used": 2, "quarantined": 1, "free": 60, "count": 1},
    {"prefix": "10.32.0.64/26", "state": "owned", "owner": "n1", "own": True, "free": 63,
     "count": 1},
    {"prefix": "10.32.0.128/25", "state": "cooling", "count": 2},
    {"prefix": "10.32.1.0/24", "state": "owned", "owner": "n2", "count": 4},
    *({"prefix": f"{RANGE[64 << i]}/{26 - i}", "state": "free", "count": 1 << i}
      for i in range(3, 14)),
]
PLAIN = {"container_id": "plain-a", "ifname": "eth0", "ip": "10.32.0.2",
         "host_if": "wf0123456789ab", "state": "up", "since_ms": 61_000,
         "mac": "0a:00:0a:20:00:02", "mtu": 1450, "netns": "/run/netns/a"}
KUBE = {"container_id": "f" * 64, "ifname": "eth0", "ip": "10.32.0.3", "host_if": "wfba98765432",
        "pod": "default/web-1", "state": "up", "since_ms": 183_600_000, "netns": "/run/netns/cni-1"}
SECOND = {**PLAIN, "ifname": "net1", "ip": "10.32.0.4"}

TARGETS = [
    {"target": "192.0.2.11", "state": "refuses", "why": "refuses: its --range is another",
     "since_ms": 185_000},
    {"target": "n3.example", "state": "no address", "why": "has no address now", "since_ms": 0},
]


def filled(kinds, values):
    """The JSON for a message: every key is there, with its default if the field is absent."""
    values = {**values, **{fact["name"]: fact["value"] for fact in values.get("facts", [])}}
    return {key: values.get(key, default) for key, default in kinds.items()}


PEER_KEYS = {"name": "", "state": "", "connection": "", "since_ms": 0, "endpoint": "",
             "underlay": "",
             "vtep_mac": "", "mtu": 0, "overlay_ip": "", "epoch": 0, "incarnation": 0, "blocks": 0,
             "agent_version": "", "why": "", "ipv6": False, "native": False,
             "encryption": "", "encryption_why": "", "wireguard_key": "",
             "path": "not measured", "path_since_ms": 0, "rtt_us": 0, "path_mtu": 0,
             "loss_percent": 0, "relay": "", "behind_nat": False, "manager": False, "token": ""}
BLOCK_KEYS = {"prefix": "", "count": 0, "state": "", "owner": "", "own": False,
              "confirmed": False, "used": 0, "quarantined": 0, "free": 0}
POD_KEYS = {"container_id": "", "ifname": "", "ip": "", "mac": "", "mtu": 0, "host_if": "",
            "ingress_bits_per_s": 0, "egress_bits_per_s": 0, "host_ports": [],
            "netns": "", "pod": "", "state": "", "since_ms": 0, "ip6": "", "ip6_routed": False}
STATUS_JSON = {
    "clients": [], "routes": [], "multicast": [], "open_hosts": [], "node_routes": [],
    "publications": [], "unrouted": "", "waiting": [], "standalone": False,
    **{k: v for k, v in NODE.items() if k not in ("uid", "cluster_uuid", "counters")},
    "uid": UID.hex(), "cluster_uuid": "10111213-1415-1617-1819-1a1b1c1d1e1f",
    "detail": "", "cluster_name": "", "warnings": [], "keys": [], "targets": TARGETS,
    "verdict": "", "code": "", "health": "well", "faults": [], "more_faults": False,
    "range6": "", "overlay_ip6": "", "containers": [], "service_ranges": [],
    "policy": {"state": "off", "policies": 0, "unknown_pods": 0, "stale_ms": 0,
               "plain_machines": 0},
    "encryption": {"rule": "auto", "pairs": {}, "unable_peers": 0, "port": 0, "key": "",
                   "trouble": ""},
    "counters": {"pods_attached": 3, "pods_detached": 0, "connections_opened": 2},
    "kernel": {"passes": 12, "repaired": 1, "wanted": 31, "failed": 0, "last_error": "",
               "repairs": {"route": 1}, "fast_path": "not_loaded", "lacks_mirror": False,
               "spoofed_packets": 4, "forged_packets": 0, "not_node_packets": 1,
               "stranger_packets": 0, "loopback_packets": 0, "not_owner_packets": 0,
               "outsider_packets": 0, "transit_packets": 0},
}
