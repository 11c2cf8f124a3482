# SPDX-License-Identifier: Apache-2.0
"""Every rule of the CNI contract has a test in test_contract_*.py, or a note here that says why
not. Some rules are the runtime's. Others need a hand on the plugin's daemon or installer: for those
the note names Weft's own tests."""

import collections
import re

import pytest

from wefttest import lint

pytestmark = pytest.mark.cores(0.1)

RULES = {"ENV": 19, "CFG": 14, "PREV": 6, "ADD": 10, "RES": 14, "ERR": 7, "DEL": 12, "CHK": 6,
         "GC": 9, "STA": 6, "VER": 3, "ORD": 5, "CAP": 7, "SA": 10}

Note = collections.namedtuple("Note", "rules text tests")


def note(rules, text, *tests):
    return Note(rules.split(), text, tests)


ELSEWHERE = [
    note("ENV19", "The installer replaces the program by rename, with mode 0755. The program is "
         "static, so that the node's libc does not matter.",
         "unit/io/os/cni_install.c program_is_copied_once",
         "unit/io/os/cni_install.c files_come_by_rename", "cni/shim"),
    note("ADD6", "An ADD that cannot be served fails within seconds, with code 11. This needs a "
         "daemon that is away or hangs.", "pod/away"),
    note("RES14", "An IPAM plugin's result has no interfaces. Weft is an interface plugin."),
    note("ERR6", "containerd treats a DEL as done if its error says 'not found' or 'no such file "
         "or directory'. No DEL fails in that way on a healthy node.",
         "cni/shim", "unit/wire/ctl/local.c del_is_careful_with_words"),
    note("DEL9", "A DEL while the daemon is away succeeds and is made up for, or gets code 11.",
         "pod/away", "pod/kill"),
    note("DEL11 DEL12 GC9", "Some DELs never come: libcni's cache is damaged, or containerd died "
         "after ADD. A plugin must free such pods by itself, which takes minutes.",
         "unit/core/pod/lifecycle.c a_thousand_pods_vanish_at_once",
         "unit/core/pod/lifecycle.c host_ends_are_held_against_records"),
    note("CHK5", "CRI-O, Multus and cnitool send CHECK; containerd and podman do not. That is the "
         "runtime's choice."),
    note("CHK6", "CHECK without the daemon is an error by convention. Weft decides otherwise, "
         "and judges by the pod's link (decisions.md 4).", "pod/away", "pod/verbs"),
    note("GC5 GC6 GC8", "The runtime sends no ADD or DEL during GC, and first sends DEL for the "
         "stale pods in its cache. Only CRI-O and cnitool send GC. A plugin has no part in this."),
    note("GC7", "GC is passed on to a delegated IPAM plugin. A test cannot see a delegate's "
         "calls, only that the address is released (GC2). Weft has no delegate."),
    note("STA1 STA5", "STATUS gets code 50 if no address is free or the daemon is away, and 51 "
         "only if running pods suffer too.", "pod/away"),
    note("STA3", "STATUS takes less than 100 ms, as containerd holds a lock meanwhile. "
         "test/bench/start measures that."),
    note("STA6", "A failed STATUS makes the node NotReady. That is the runtime's reaction, and why "
         "Weft's configuration stays at 1.0.0 (decisions.md 4)."),
    note("ORD1", "The runtime calls a chain in order, and in reverse for DEL."),
    note("CAP2", "The installer writes the configuration under another name in the same directory, "
         "and renames it.", "unit/io/os/cni_install.c files_come_by_rename"),
    note("CAP3", "The configuration stays when the daemon stops, or containerd cannot send DEL.",
         "pod/away"),
    note("CAP4", "The runtime uses the first file of the directory. The installer warns if that is "
         "another network's, and installs the program first.", "daemon/runtime"),
    note("SA1", "SA is about the inside of a plugin that has a daemon. Its program is static, "
         "starts no process, and answers VERSION alone.", "cni/shim"),
    note("SA2", "The namespace reaches the daemon as a descriptor.", "cni/shim"),
    note("SA3", "The daemon serves only root. A missing socket and a dead one both mean that it is "
         "away.", "pod/away", "cni/shim"),
    note("SA4 SA5", "The daemon does not finish an ADD whose caller has left, and an ADD that it "
         "has answered survives kill -9.", "pod/kill",
         "unit/core/pod/lifecycle.c an_add_whose_client_left_is_undone"),
    note("SA6", "The daemon orders the calls for one attachment, and serves different ones side by "
         "side.", "pod/away"),
    note("SA7", "The host veth's name follows from container id and interface name, and its alias "
         "has both.", "cni/shim", "unit/core/core.c creates_and_serves"),
    note("SA8", "A DEL without the daemon is queued in a file. Weft needs no queue: the program "
         "removes the host veth, and the agent notices that.", "pod/kill"),
    note("SA9", "Program and daemon work together if one is a version ahead.",
         "cni/shim", "unit/wire/ctl/local.c newer_clients_are_understood"),
    note("SA10", "The program outlives the daemon, and is removed only with the configuration.",
         "pod/away", "daemon/reset"),
]


@pytest.fixture(scope="module")
def contract():
    """The source of the contract's tests."""
    return "".join(lint.read(f"test/system/cni/test_contract_{part}.py")
                   for part in ("formats", "pods", "capabilities"))


def test_every_rule_has_a_test_or_a_note(contract):
    tested = " ".join(re.findall(r'mark\.(?:spec|convention)\("(.*)"\)', contract)).split()
    assert {*tested, *(rule for one in ELSEWHERE for rule in one.rules)} == {
        f"{group}{number + 1}" for group, count in RULES.items() for number in range(count)}


def test_notes_name_tests_that_exist():
    system_tests = lint.system_tests()
    for cited in (test for one in ELSEWHERE for test in one.tests):
        if cited.startswith("unit/"):
            path, name = cited.split()
            assert f"\nTEST({name})" in lint.read(f"test/{path}"), cited
        else:
            assert cited in system_tests


def test_weft_deviates_only_by_decision(contract):
    decisions = " ".join(lint.read("docs/internals/decisions.md").split())
    quotations = re.findall(r'mark\.deviates\("weft", ".*",\s+"(.*)"\)', contract)
    assert quotations
    assert [one for one in quotations if one not in decisions] == []
