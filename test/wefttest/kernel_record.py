# SPDX-License-Identifier: Apache-2.0
"""What Weft has put into a node's kernel, as the usual tools print it.

Whatever differs from run to run is replaced by a word in angle brackets, such as <web> for the
address of the container web. Lists that the kernel orders by such values are sorted afterwards.
The rules of a chain keep their order.
"""

import ipaddress
import re

from wefttest.layout import RANGE

POD_RANGE = ipaddress.ip_network(RANGE)
# Values that the kernel draws or counts by itself.
NOT_SETTINGS = re.compile(r"nf_conntrack_count|tcp_fastopen_key|stable_secret|/neigh/.*_time$")


# ---- words for what differs from run to run

class Words:
    """`places` are the containers and clients, of all nodes."""

    def __init__(self, nodes, places):
        self.names = {node.overlay_address(): node.name for node in nodes}
        self.names |= {place.address: place.name for place in places}
        self.blocks = [(ipaddress.ip_network(block["prefix"]), block["owner"])
                       for block in nodes[0].weftctl_json("ipam")["blocks"] if block["owner"]]
        self.links = {route["dev"]: self.names[route["dst"]] for node in nodes
                      for route in node.json("ip", "-j", "route")
                      if route["dst"] in self.names and re.fullmatch(r"wf\w{12}", route["dev"])}
        range6 = nodes[0].agent.status().get("range6")
        self.range6 = ipaddress.ip_network(range6) if range6 else None

    def of_address(self, address):
        if str(address) in self.names:
            return self.names[str(address)]
        return next((f"block of {owner}" for block, owner in self.blocks if address in block), None)

    def of_ip4(self, match):
        address = ipaddress.ip_address(match[0])
        word = address != POD_RANGE[0] and self.of_address(address)
        return f"<{word}>" if word else match[0]

    def of_ip6(self, match):
        """A pod's address ends with its IPv4 address, and a block's /64 is numbered as in IPv4."""
        try:
            address = ipaddress.IPv6Address(match[0])
        except ValueError:
            return match[0]
        if not self.range6 or address not in self.range6:
            return match[0]
        if address == self.range6[0]:
            return "<range6>"
        block = POD_RANGE[64 * int.from_bytes(address.packed[6:8], "big")]
        twin = ipaddress.ip_address(address.packed[12:])
        return f"<{self.of_address(twin if int(twin) else block)}>"

    def mask(self, text):
        for link, name in self.links.items():
            text = text.replace(link, f"<veth of {name}>")
        if self.range6:
            text = text.replace(hex(int(self.range6[0])), "<range6>")
        for pattern, word in (
                (r'( \[[0-9a-f]{8}\])"$', '"'),  # the hash of a rule's expressions
                (r"(?<=_)[0-9a-f]{16}\b", "<id>"),
                (r"(?<=wf-client)[0-9a-f]{5}\b", "<number>"),
                (r'(wf-mcast-|deliver_|check_size_|scope_|log prefix ")\d+\b', r"\1<vni>"),
                (r"\bvia (0\.\d+\.\d+\.\d+|fe80::57:\w+)", "via <next hop>"),
                (r"\b\d+\.\d+\.\d+\.\d+\b", self.of_ip4),
                (r"\b[0-9a-f]{4}:[0-9a-f:]*:[0-9a-f]*", self.of_ip6)):
            text = re.sub(pattern, word, text, flags=re.M)
        return text


# ---- the parts of the record

def sorted_elements(match):
    """nft prints block numbers in hexadecimal, and a node has several blocks."""
    elements = {re.sub(r"\b0x[0-9a-f]+$", "<block>", one.strip()) for one in match[1].split(",")}
    return f"\t\telements = {{ {', '.join(sorted(elements))} }}\n"


def tidy_object(text):
    """Packets fill a dynamic set, so its elements are no part of what Weft has configured."""
    if "flags dynamic" in text:
        return re.sub(r"(?s)\t\telements = \{.*?\}\n", "", text)
    return re.sub(r"(?s)\t\telements = \{(.*?)\}\n", sorted_elements, text)


def ruleset(node, words):
    tables = []
    listed = words.mask(node.run("nft", "--stateless", "list", "ruleset"))
    for head, body in re.findall(r"(?ms)^(table \w+ weft\S*) \{[^\n]*\n(.*?)^\}", listed):
        flags = re.findall(r"(?m)^\tflags .*\n", body)
        objects = map(tidy_object, re.findall(r"(?ms)^\t\w+ [^\n]* \{\n.*?^\t\}\n", body))
        tables.append(f"{head} {{\n{''.join(flags)}{''.join(sorted(objects))}}}\n")
    return "".join(sorted(tables)).replace(" {\n\t}\n", " { }\n")


def routes(node, words, family):
    """Of Weft's protocol, in all tables. A route's metric numbers its next hop."""
    listed = words.mask(node.run("ip", family, "route", "show", "table", "all", "proto", "87"))
    listed = re.sub(r"(via <next hop> .*src \S+ metric )\d+", r"\1<next hop>", listed)
    return "".join(sorted({f"{line.strip()}\n" for line in listed.splitlines()}))


def filters(node, words):
    found = []
    for link in node.json("ip", "-j", "link"):
        for hook in "ingress", "egress":
            listed = node.run("tc", "filter", "show", "dev", link["ifname"], hook)
            found += [words.mask(f"{link['ifname']} {hook}: {line.strip()}\n")
                      for line in re.sub(r" (id \d+|tag \w+|jited)", "", listed).splitlines()
                      if "handle" in line]
    return "".join(sorted(found))


def read_sysctls(node):
    listed = node.network_only().run("grep", "-rs", "", "/proc/sys/net", check=False).stdout
    return {key: value for key, value in re.findall(r"(?m)^/proc/sys/(\S+?):(.*)", listed)
            if not NOT_SETTINGS.search(key)}


def sysctls(node, words, before):
    """Those that have changed. A new link is compared with the defaults for new links."""
    def usual(key):
        default = re.sub(r"/(conf|neigh)/[^/]+/", r"/\1/default/", key)
        return before.get(key, before.get(default))
    return "".join(sorted(words.mask(f"{key} = {value}\n")
                          for key, value in read_sysctls(node).items()
                          if usual(key) not in (None, value)))


def record(node, words, sysctls_before):
    """Returns the text of each part, by its title."""
    return {"nft list ruleset": ruleset(node, words),
            "ip rule": words.mask(node.run("ip", "rule")),
            "ip -6 rule": words.mask(node.run("ip", "-6", "rule")),
            "ip route": routes(node, words, "-4"),
            "ip -6 route": routes(node, words, "-6"),
            "tc filter": filters(node, words),
            "sysctl": sysctls(node, words, sysctls_before)}
