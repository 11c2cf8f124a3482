# SPDX-License-Identifier: Apache-2.0
"""The page "What Weft does to a host" agrees with the record of real kernels, which
test/system/host keeps true, and with the tree."""

import pathlib
import re

from wefttest import SOURCE

TREE = pathlib.Path(SOURCE)
PAGE = (TREE / "docs/reference/host.md").read_text()
RECORD = "".join(path.read_text() for path in TREE.glob("test/screens/system/host/*.txt"))
PRIORITIES = {"raw": -300, "mangle": -150, "dstnat": -100, "filter": 0, "srcnat": 100}
IN_SOURCE = {"FIRST": -3000, "LAST": 3000, "CONNTRACK": -200,
             **{name.upper(): value for name, value in PRIORITIES.items()}}
HOOKS = {"PRE_ROUTING": "prerouting", "LOCAL_IN": "input", "FORWARD": "forward",
         "LOCAL_OUT": "output", "POST_ROUTING": "postrouting"}
# The kernel gives a new link these by its kind or its MTU.
NOT_WEFTS_SYSCTLS = {"mtu", "accept_dad", "use_tempaddr"}


def number_of(priority, names):
    return sum(names[word] if word in names else int(word)
               for word in priority.replace("+ ", "").replace("- ", "-").split())


def chains_of_page():
    return [(hook, int(priority), name)
            for hook, priority, names in re.findall(r"(?m)^\| (\w+) \| (-?\d+) \| (.*?) \|", PAGE)
            for name in re.findall("`(.*?)`", names)]


def test_base_chains_of_the_record_are_listed():
    found = {(hook, number_of(priority, PRIORITIES),
              re.sub(r"(_from_|_to_|_scope_).*", r"\1*", name) if hook == "ingress" else name)
             for name, hook, priority in re.findall(
                 r"chain (.*) \{\n\s*type \w+ hook (\w+) .*?priority (.*?);", RECORD)}
    assert len(found) > 30 and found - set(chains_of_page()) == set()


def test_all_base_chains_are_listed_in_their_order():
    source = (TREE / "agent/io/ruleset/base_chains.c").read_text()
    defined = [("ingress", 0, name.replace("#", "*"))
               for name in re.findall(r'INGRESS\("(.*?)"', source)]
    defined += [(HOOKS[hook], number_of(priority, IN_SOURCE), name) for hook, name, priority
                in re.findall(r'\tON\((\w+), "\w+", "(\w+)", (.*?),', source)]
    listed = chains_of_page()
    assert sorted(listed) == sorted(defined)
    assert [row[:2] for row in listed] == [row[:2] for row in defined]


def test_tables_rules_and_marks_of_the_record_are_listed():
    for pattern in (r"(?m)^table (\w+ \S+)", r"(?m)^\d+:\t.* proto 87$", r"\b0x5[0-9a-f]000000\b",
                    r"pref (\d+) bpf", r"log .*?group (\d+)"):
        found = set(re.findall(pattern, RECORD))
        assert found and {one for one in found if one not in PAGE} == set()


def test_interfaces_and_sysctls_of_the_record_are_listed():
    settings = re.findall(r"(?m)^net/(?:ipv./conf/(.*)|netfilter)/(\w+) = ", RECORD)
    links = {link.partition("<")[0] for link, _ in settings if link.startswith("w")}
    words = links | {name for _, name in settings} - NOT_WEFTS_SYSCTLS
    assert len(words) > 10 and {word for word in words if f"`{word}`" not in PAGE} == set()


def test_all_units_are_listed():
    units = {path.name.removesuffix(".in") for kind in ("service", "socket")
             for path in TREE.glob(f"deploy/packaging/systemd/*.{kind}*")}
    assert set(re.findall(r"`(\S+\.(?:service|socket))`", PAGE)) == units
