# SPDX-License-Identifier: Apache-2.0
"""proto/local.proto by hand: protobuf's wire format for the few messages of the local conversation.

The numbers stand here a second time on purpose. Shim and agent may be one version apart during an
upgrade, so a field that changes its number or type breaks a node, and then this disagrees."""

import pathlib
import re
import struct

from wefttest.context import SOURCE

MESSAGES = {
    "Request": {1: ("version", "uint"), 10: ("cni", "Cni"), 11: ("status", "StatusAsk"),
                12: ("leave", "Leave"), 13: ("kube", "Kube"),
                40: ("wait", "bool"), 41: ("called", "Called"), 70: ("query", "QueryAsk"),
                52: ("explain", "ExplainAsk")},
    "ExplainAsk": {1: ("flow", "FlowAsk"), 2: ("ask_nodes", "bool")},
    "FlowAsk": {1: ("from", "string"), 2: ("to", "string"), 3: ("protocol", "uint")},
    "QueryAsk": {1: ("topic", "uint")},
    "Query": {1: ("nodes", "QueryNode*"), 2: ("sampled", "bool")},
    "QueryNode": {1: ("name", "string"), 2: ("liveness", "liveness"), 6: ("answered", "bool"),
                   7: ("state", "agent_state"), 8: ("fault", "string"), 15: ("path_peer", "uint*"),
                   16: ("path_state", "uint*"),
                   17: ("path_size", "uint*"), 18: ("path_rtt_us", "uint*"),
                   30: ("path_loss", "uint*"),
                   19: ("path_unsettled", "bool*")},
    "Cni": {1: ("command", "string"), 2: ("container_id", "string"), 3: ("netns", "string"),
            4: ("ifname", "string"), 5: ("args", "string"), 6: ("config", "bytes"),
            7: ("number", "fixed64"), 8: ("plain", "bool")},
    "StatusAsk": {1: ("peers", "bool"), 2: ("blocks", "bool"), 3: ("pods", "bool"),
                  4: ("config", "bytes"), 5: ("address", "uint"), 12: ("by_operator", "bool")},
    "Leave": {1: ("confirmed", "bool")},
    "Kube": {1: ("list", "fixed64"), 2: ("first", "bool"), 3: ("last", "bool"),
             4: ("nodes", "KubeNode*"), 6: ("trouble", "string"),
             7: ("secret", "bytes"), 8: ("jwt", "string"), 9: ("findings", "Finding*"),
             10: ("role", "uint"), 11: ("objects", "ObjectList*"), 12: ("stale_ms", "uint"),
             21: ("ranges_unknown", "bool"), 22: ("services", "string"),
             23: ("ledger_range", "string"), 24: ("pod_cidr", "string"), 25: ("host_ip", "string"),
             29: ("api_port", "uint")},
    "ObjectList": {1: ("type", "uint"), 2: ("list", "fixed64"), 3: ("first", "bool"),
                   4: ("last", "bool"), 5: ("objects", "Object*")},
    "Object": {1: ("json", "bytes"), 2: ("gone", "bool")},
    "KubeNode": {1: ("name", "string"), 2: ("uid", "string"), 3: ("address", "string"),
                 4: ("gone", "bool")},
    "Question": {1: ("id", "fixed64"), 2: ("jwt", "string"), 3: ("node", "string")},
    "Finding": {1: ("id", "fixed64"), 2: ("result", "uint"), 3: ("node", "string"),
                4: ("node_uid", "string")},
    "Call": {1: ("id", "fixed64"), 2: ("type", "uint"), 3: ("replaces", "string"),
             4: ("head", "string"), 5: ("value", "bytes")},
    "Called": {1: ("id", "fixed64"), 2: ("type", "uint"), 3: ("result", "uint"),
               4: ("revision", "string"), 5: ("head", "string"), 6: ("value", "bytes"),
               7: ("stored_bytes", "uint"), 8: ("holder", "string"), 9: ("text", "string")},
    "Answer": {1: ("version", "uint"), 2: ("exit_code", "int32"), 3: ("output", "bytes"),
               4: ("error", "string"), 10: ("status", "Status"), 11: ("pod", "Pod"),
               6: ("fault", "fault_code"), 7: ("try_later", "bool"), 8: ("again", "bool"),
               12: ("kube", "KubeAnswer"), 40: ("call", "Call"), 70: ("query", "Query"),
               51: ("explanation", "Explanation"), 99: ("not_yet_invented", "string")},
    "Explanation": {2: ("from", "FlowEnd"), 3: ("to", "FlowEnd"), 5: ("egress", "Ruling"),
                    6: ("ingress", "Ruling")},
    "FlowEnd": {1: ("type", "end_type")},
    "Ruling": {1: ("verdict", "uint")},
    "KubeAnswer": {1: ("uid", "bytes"), 2: ("name", "string"), 3: ("cluster", "bytes"),
                   4: ("list", "fixed64"), 6: ("ready", "bool"),
                   7: ("detail", "string"), 8: ("questions", "Question*"), 9: ("lost", "string"),
                   10: ("namespaces", "fixed64"), 11: ("policies", "fixed64"),
                   12: ("pods", "fixed64")},
    "Status": {1: ("agent_version", "string"), 2: ("name", "string"), 3: ("uid", "bytes"),
               5: ("cluster_uuid", "bytes"),
               6: ("cluster_name", "string"), 7: ("state", "agent_state"), 8: ("detail", "string"),
               9: ("uptime_ms", "uint"), 10: ("pid", "uint"), 11: ("range", "string"),
               12: ("block_len", "uint"), 13: ("epoch", "uint"), 14: ("overlay_ip", "string"),
               15: ("underlay", "string"), 16: ("underlay_dev", "string"),
               17: ("underlay_reason", "string"), 18: ("mtu", "uint"), 19: ("election", "Election"),
               20: ("ledger_version", "uint"), 21: ("leader", "string"),
               22: ("is_leader", "bool"), 23: ("leader_path", "string"), 24: ("members", "uint"),
               25: ("connections_up", "uint"), 26: ("pods_up", "uint"), 27: ("blocks_own", "uint"),
               28: ("addresses_free", "uint"), 29: ("addresses_quarantined", "uint"),
               30: ("blocks_free", "uint"), 31: ("blocks_total", "uint"),
               32: ("warnings", "Warning*"), 34: ("detail_code", "fault_code"),
               33: ("counters", "Counter*"), 40: ("peers", "Peer*"),
               41: ("blocks", "Block*"), 42: ("pods", "Pod*"), 43: ("kernel", "Kernel"),
               44: ("port", "uint"), 45: ("targets", "Target*"), 47: ("address", "Address"),
               61: ("range6", "string"), 70: ("enforcing", "Enforcing"),
               130: ("encryption", "Encryption"), 145: ("vxlan_port", "uint"),
               83: ("faults", "Fault*"), 84: ("more_faults", "bool"),
               85: ("verdict", "Fault"), 86: ("health", "health_state"),
               99: ("not_yet_invented", "string")},
    "Address": {1: ("state", "address_state"), 2: ("block", "string"), 3: ("owner", "string"),
                4: ("since_version", "uint"), 5: ("since_s", "uint"), 6: ("evidence", "evidence"),
                7: ("pod", "string")},
    "Fault": {1: ("code", "fault_code"), 2: ("node", "string"), 3: ("what", "string"),
              4: ("next", "string"), 5: ("witness", "string"), 6: ("since_s", "uint"),
              12: ("command", "string"),
              7: ("check", "string"), 8: ("why", "string"), 11: ("effect", "string")},
    "Warning": {1: ("code", "fault_code"), 2: ("text", "string")},
    "Election": {1: ("state", "leader_state")},
    "Counter": {1: ("name", "string"), 2: ("value", "uint"), 3: ("code", "pair_state")},
    "Enforcing": {2: ("policies", "uint")},
    "Encryption": {1: ("rule", "encrypt_rule"), 2: ("pairs", "Counter*"), 5: ("key", "string")},
    "Target": {1: ("target", "string"), 2: ("state", "target_state"), 3: ("why", "string"),
               4: ("since_ms", "uint")},
    "Peer": {1: ("name", "string"), 2: ("uid", "bytes"), 3: ("state", "liveness"),
             4: ("endpoint", "string"), 5: ("underlay", "string"), 6: ("vtep_mac", "string"),
             7: ("mtu", "uint"), 8: ("connection", "peer_conn"), 9: ("since_ms", "uint"),
             10: ("epoch", "uint"), 11: ("blocks", "uint"), 12: ("incarnation", "uint"),
             14: ("overlay_ip", "string"), 15: ("why", "string"), 16: ("facts", "Fact*"),
             30: ("path", "query_path_state"), 31: ("path_since_ms", "uint"),
             32: ("rtt_us", "uint"), 33: ("path_mtu", "uint"), 34: ("loss_percent", "uint")},
    "Fact": {1: ("name", "string"), 2: ("value", "string")},
    "Block": {1: ("prefix", "string"), 2: ("state", "block_state"), 3: ("owner", "string"),
              4: ("own", "bool"), 5: ("confirmed", "bool"), 6: ("used", "uint"),
              7: ("quarantined", "uint"), 8: ("free", "uint"), 9: ("count", "uint")},
    "Pod": {1: ("container_id", "string"), 2: ("ifname", "string"), 3: ("ip", "string"),
            4: ("host_if", "string"), 5: ("pod", "string"), 6: ("state", "pod_status"),
            7: ("since_ms", "uint"), 8: ("mac", "string"), 9: ("mtu", "uint"),
            10: ("netns", "string")},
    "Kernel": {1: ("passes", "uint"), 2: ("repaired", "uint"), 3: ("wanted", "uint"),
               4: ("failed", "uint"), 5: ("last_error", "string"),
               6: ("spoofed_packets", "uint"), 7: ("forged_packets", "uint"),
               8: ("not_node_packets", "uint"), 9: ("stranger_packets", "uint"),
               10: ("loopback_packets", "uint"), 11: ("not_owner_packets", "uint"),
               12: ("outsider_packets", "uint"), 13: ("transit_packets", "uint"),
               20: ("repairs", "Counter*"),
               40: ("fast_path", "fast_path")},
}

VARINT, FIXED64, BYTES = 0, 1, 2
DEFAULTS = {"string": "", "bytes": b"", "bool": False, "uint": 0, "int32": 0, "fixed64": 0}


def read_codes():
    """enum -> the number of each code, by its identifier and by its name."""
    folder = pathlib.Path(SOURCE, "include/weft")
    text, codes = (folder / "codes.h").read_text() + (folder / "faults.h").read_text(), {}
    for enum, rows in re.findall(r"#define (\w+)_LIST\(X\)(.*?)\nenum", text, re.S):
        numbers = codes[enum.lower()] = {}
        for number, (code, name) in enumerate(re.findall(r'X\((\w+), "(.*?)"', rows)):
            numbers[code] = number
            numbers.setdefault(name, number)
    return codes


CODES = read_codes()


def varint(value):
    out = bytearray()
    value &= (1 << 64) - 1  # negative numbers travel as ten bytes
    while value > 0x7f:
        out.append(value & 0x7f | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def encode_field(number, kind, value):
    if kind in CODES:
        kind, value = "uint", CODES[kind][value]
    if kind in ("uint", "int32", "bool"):
        return varint(number << 3 | VARINT) + varint(int(value))
    if kind == "fixed64":
        return varint(number << 3 | FIXED64) + struct.pack("<Q", value)
    if kind == "string":
        value = value.encode("utf-8", "surrogateescape")
    elif kind != "bytes":
        value = encode(kind, value)
    return varint(number << 3 | BYTES) + varint(len(value)) + value


def encode(message, fields):
    """Bytes of `message` with the given fields; a name that it does not have is a mistake."""
    numbers = {name: (number, kind) for number, (name, kind) in MESSAGES[message].items()}
    out = b""
    for name, value in fields.items():
        number, kind = numbers[name]
        for item in value if kind.endswith("*") else [value]:
            out += encode_field(number, kind.rstrip("*"), item)
    return out


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, size):
        if self.at + size > len(self.data):
            raise ValueError("message ends in the middle")
        self.at += size
        return self.data[self.at - size:self.at]

    def varint(self):
        value = shift = 0
        while True:
            byte = self.take(1)[0]
            value |= (byte & 0x7f) << shift
            if byte < 0x80:
                return value
            shift += 7


def decode_value(kind, raw):
    if kind == "string":
        return raw.decode("utf-8", "surrogateescape")
    if kind == "bool":
        return bool(raw)
    if kind in ("bytes", "uint", "int32", "fixed64", *CODES):
        return raw
    return decode(kind, raw)


def decode(message, data):
    """Fields of a message; scalars that are absent have their default, messages are None, what
    repeats is a list."""
    fields = {name: [] if kind.endswith("*") else DEFAULTS.get(kind)
              for name, kind in MESSAGES[message].values()}
    reader = Reader(data)
    while reader.at < len(data):
        key = reader.varint()
        wire = key & 7
        if wire == VARINT:
            raw = reader.varint()
        elif wire == FIXED64:
            raw = struct.unpack("<Q", reader.take(8))[0]
        elif wire == BYTES:
            raw = reader.take(reader.varint())
        else:
            raise ValueError(f"wire type {wire} of field {key >> 3}")
        name, kind = MESSAGES[message][key >> 3]  # a field we do not know is a KeyError
        if kind.endswith("*"):
            fields[name].append(decode_value(kind.rstrip("*"), raw))
        else:
            fields[name] = decode_value(kind, raw)
    return fields
