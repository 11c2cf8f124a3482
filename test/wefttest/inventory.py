# SPDX-License-Identifier: Apache-2.0
"""Everything that pods leave on a node, as sorted lines that can be compared: records, kernel
objects, rules, and what the agent says. Counters, ages and the numbers of links are left out."""

import contextlib
import json
import os
import re
import socket
import struct

from wefttest import NotYet, wait_until
from wefttest.layout import door_of

ALLOC, FREE = 3, 4
SETTLE_S = 20  # well below a minute, after which the agent's audit would hide a fault
IP = "link show\naddr show\nroute show table all\nneigh show\nrule show\nnetconf show\n"
LINK = ("ifname", "ifalias", "address", "mtu", "txqlen", "flags")


def read_log(node):
    """(type, container id, interface, address, the rest) of each record about a pod. This is a
    second reader of wire/disk/disk.h, so that the agent is not its own witness."""
    try:
        with open(node.root("/run/weft/pods.log"), "rb") as f:
            data = f.read()
    except FileNotFoundError:
        return
    at = 8
    while at + 5 <= len(data):
        length, kind = struct.unpack_from("!IB", data, at)
        body, at = data[at + 5:at + 5 + length], at + 9 + length
        if at > len(data) or kind not in (ALLOC, FREE):
            continue
        key = []
        for _ in range(2):
            end = 2 + int.from_bytes(body[:2], "big")
            key, body = [*key, body[2:end].decode()], body[end:]
        yield kind, *key, socket.inet_ntoa(body[:4]), body[4:]


def recorded(node):
    """{(container id, interface): (address, number of the request)} of the pods in pods.log."""
    pods = {}
    for kind, container, interface, address, rest in read_log(node):
        pods.pop((container, interface), None)
        if kind == ALLOC:
            pods[container, interface] = (address, rest[:8])
    return pods


def lasting_part(rest):
    """Skips the number, name, netns, MTU and time of an ALLOC, which may differ between tries."""
    at = 8
    for _ in range(2):
        at += 2 + int.from_bytes(rest[at:at + 2], "big")
    return rest[at + 12:].hex()


def records(node):
    last = {(container, interface): rest for _, container, interface, _, rest in read_log(node)}
    return ([f"pods.log {key} {address} {lasting_part(last[key])}"
             for key, (address, _) in recorded(node).items()] +
            [f"file {name}" for name in os.listdir(node.root("/run/weft")) if ".lost" in name])


def words(thing, *without):
    return json.dumps({k: v for k, v in thing.items() if k not in without}, sort_keys=True)


def network(place):
    """Without what IPv6 and ARP make by themselves, and without the routes of own blocks: those
    come and go with the number of quarantined addresses."""
    links, addresses, routes, neighbours, rules, settings = map(
        json.loads, place.run("ip", "-j", "-batch", "-", stdin=IP).splitlines())
    lines = [f"link {[link.get(key) for key in LINK]}" for link in links]
    lines += [f"address {link['ifname']} {a['local']}/{a['prefixlen']}" for link in addresses
              for a in link["addr_info"] if "ff:fe" not in a["local"]]
    lines += [f"route {words(route)}" for route in routes
              if route.get("type") != "unreachable"
              and (":" not in route["dst"] or route.get("protocol") != "kernel")]
    lines += [f"neighbour {n['dst']} {n['dev']} {n.get('lladdr')}" for n in neighbours
              if "PERMANENT" in n["state"] or "extern_learn" in n]
    lines += [f"policy rule {words(rule)}" for rule in rules]
    return lines + [f"settings {words(entry)}" for entry in settings]


def shaping(node):
    qdiscs = [q for q in node.json("tc", "-j", "qdisc", "show") if q["kind"] != "noqueue"]
    lines = [f"qdisc {words(qdisc, 'refcnt', 'handle')}" for qdisc in qdiscs]
    for link in (q["dev"] for q in qdiscs if q["kind"] in ("ingress", "clsact")):
        text = node.run("tc", "filter", "show", "dev", link, "ingress")
        text = re.sub(r"index \d+|filter .* bpf .*", "", text)  # eBPF comes a second after its pod
        lines.append(f"filters {link} " + " ".join(text.split()))
    return lines


def rules(node):
    lines, places = [], {}
    for item in node.json("nft", "-j", "--stateless", "list", "ruleset")["nftables"]:
        (kind, thing), = item.items()
        if kind == "rule":
            thing["place"] = places[thing["chain"]] = places.get(thing["chain"], 0) + 1
        members = thing.get("elem", thing.get("dev", []))
        lines.append(f"{kind} {words(thing, 'handle', 'elem', 'dev', 'packets', 'bytes')}")
        lines += [f"{kind} {thing['name']} has {json.dumps(member)}"
                  for member in (members if isinstance(members, list) else [members])]
    return lines


def agent(node):
    """A descriptor of a pod's namespace would keep that alive."""
    pods, ipam = node.agent.status("pods"), node.agent.status("ipam")
    lines = [f"weftctl pods {words(pod, 'since_ms')}" for pod in pods["pods"]]
    lines.append(f"used {sum(block['used'] for block in ipam['blocks'] if block['own'])}")
    for entry in os.scandir(f"/proc/{node.agent.pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            if (target := os.readlink(entry.path)).startswith(("net:", "/run/netns/")):
                lines.append(f"descriptor {target}")
    return lines


class Inventory:
    """Of a node, and of the inside of `pod`. Each ADD gives that pod other addresses, so they are
    replaced by words."""

    def __init__(self, node, pod=None):
        self.node, self.pod = node, pod
        # The agent comes last: a question makes it look at the kernel, which could hide a fault.
        self.parts = {"records": lambda: records(node), "node": lambda: network(node),
                      "shaping": lambda: shaping(node), "rules": lambda: rules(node),
                      "pod": lambda: network(pod) if pod else [], "agent": lambda: agent(node)}

    def read(self, part):
        text, pod = "\n".join(self.parts[part]()), self.pod
        if pod and pod.address:
            mac = socket.inet_aton(pod.address).hex(":")
            for value, word in ((pod.address, "ADDRESS"), (pod.address6, "ADDRESS6"), (mac, "MAC"),
                                (door_of(pod.address), "DOOR")):
                if value:
                    text = re.sub(rf"{re.escape(value)}\b", word, text)
        return sorted(text.splitlines())

    def take(self):
        return {part: self.read(part) for part in self.parts}

    def differs(self, part, wanted):
        have = self.read(part)
        if have == wanted:
            return ""
        return "".join([f"\n  too much: {line}" for line in have
                        if have.count(line) > wanted.count(line)] +
                       [f"\n  missing:  {line}" for line in wanted
                        if have.count(line) < wanted.count(line)])

    def wait_for(self, wanted, what):
        for part, lines in wanted.items():
            wait_until(lambda: not (text := self.differs(part, lines)) or NotYet(text), SETTLE_S,
                       f"{what}: {part}", [self.node.agent.process], poll_s=0.1)


def data_plane(cluster, pods):
    """The objects of the data plane, on every node and in every pod."""
    state = {}
    for place in [*cluster.nodes, *pods]:
        for part, value in place.state().items():
            state[f"{place.name} {part}"] = value
    return state


def wait_pods_agree(node):
    """The runtime, the agent and the kernel name the same pods with the same addresses. Host veths
    of pods that were detached while the agent was away go after its next look."""
    have = sorted(pod.address for pod in node.pods.values() if pod.address)

    def agrees():
        status = node.agent.status("pods")
        if not status:
            return status
        listed = sorted(pod["ip"] for pod in status["pods"])
        if listed != have:
            return NotYet(f"weftctl pods: {listed}, the runtime: {have}")
        ends = [name for name in node.weft_links() if name != "weft-vx"]
        if len(ends) != len(have):
            return NotYet(f"host veths {ends} for {have}")
        return True
    wait_until(agrees, 90, f"runtime, agent and kernel of {node.name} agree")
