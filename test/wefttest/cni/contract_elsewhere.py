# SPDX-License-Identifier: Apache-2.0
"""The rules that have no row in `contract`, or not for all that they say, and why. Some are the
runtime's. Others need a hand on the plugin's daemon or installer: for those, Weft's tests are
named, and test_contract.py checks that they exist."""

import collections

Note = collections.namedtuple("Note", "rules text tests")


def note(rules, text, *tests):
    return Note(rules.split(), text, tests)


ELSEWHERE = [
    note("ENV19", "The installer replaces the program by rename, with mode 0755. The program is "
         "static, so that the node's libc does not matter.",
         "unit/io/os/cni_install.c program_is_copied_once",
         "unit/io/os/cni_install.c files_come_by_rename",
         "cni/test_shim.py nothing_is_forked_or_linked_at_run_time"),
    note("ADD6", "An ADD that cannot be served fails within seconds, with code 11. This needs a "
         "daemon that is away or hangs.",
         "system/pod/test_away.py test_without_an_agent",
         "system/pod/test_away.py test_callers_give_up_on_a_hung_agent"),
    note("RES14", "An IPAM plugin's result has no interfaces. The table is for interface plugins."),
    note("ERR6", "containerd treats a DEL as done if its error says 'not found' or 'no such file "
         "or directory'. No DEL fails in that way on a healthy node.",
         "cni/test_shim.py no_agent_DEL", "unit/wire/ctl/local.c del_is_careful_with_words"),
    note("DEL9", "A DEL while the daemon is away succeeds and is made up for, or gets code 11.",
         "system/pod/test_away.py test_without_an_agent",
         "system/pod/test_kill.py test_pods_end_without_an_agent"),
    note("DEL11 DEL12 GC9", "Some DELs never come: libcni's cache is damaged, or containerd died "
         "after ADD. A plugin must free such pods by itself, which takes minutes.",
         "unit/core/pod/lifecycle.c a_thousand_pods_vanish_at_once",
         "unit/core/pod/lifecycle.c host_ends_are_held_against_records"),
    note("CHK5", "CRI-O, Multus and cnitool send CHECK; containerd and podman do not. That is the "
         "runtime's choice."),
    note("CHK6", "CHECK without the daemon is an error by convention. Weft decides otherwise, "
         "and judges by the pod's link (decisions.md 4).",
         "system/pod/test_away.py test_without_an_agent",
         "system/pod/test_verbs.py test_check_needs_no_agent"),
    note("GC5 GC6 GC8", "The runtime sends no ADD or DEL during GC, and first sends DEL for the "
         "stale pods in its cache. Only CRI-O and cnitool send GC. A plugin has no part in this."),
    note("GC7", "GC is passed on to a delegated IPAM plugin. The table cannot see a delegate's "
         "calls, only that the address is released (GC2). Weft has no delegate."),
    note("STA1 STA5", "STATUS gets code 50 if no address is free or the daemon is away, and 51 "
         "only if running pods suffer too.",
         "system/pod/test_away.py test_without_a_free_address",
         "system/pod/test_away.py test_without_an_agent"),
    note("STA6", "A failed STATUS makes the node NotReady. That is the runtime's reaction, and why "
         "Weft's configuration stays at 1.0.0 (decisions.md 4)."),
    note("ORD1", "The runtime calls a chain in order, and in reverse for DEL."),
    note("CAP2", "The installer writes the configuration under another name in the same directory, "
         "and renames it.", "unit/io/os/cni_install.c files_come_by_rename"),
    note("CAP3", "The configuration stays when the daemon stops, or containerd cannot send DEL.",
         "system/pod/test_away.py test_without_an_agent"),
    note("CAP4", "The runtime uses the first file of the directory. The installer warns if that is "
         "another network's, and installs the program first.",
         "system/daemon/test_runtime.py test_warning_while_another_network_sorts_first",
         "system/daemon/test_runtime.py test_node_is_not_ready_without_the_cni_program"),
    note("SA1", "SA is about the inside of a plugin that has a daemon. Its program is static, "
         "starts no process, and answers VERSION alone.",
         "cni/test_shim.py nothing_is_forked_or_linked_at_run_time",
         "cni/test_shim.py VERSION_without_an_agent"),
    note("SA2", "The namespace reaches the daemon as a descriptor.",
         "cni/test_shim.py ADD_carries_everything"),
    note("SA3", "The daemon serves only root. A missing socket and a dead one both mean that it is "
         "away.", "system/pod/test_away.py test_only_root_is_served",
         "cni/test_shim.py no_agent_ADD"),
    note("SA4 SA5", "The daemon does not finish an ADD whose caller has left, and an ADD that it "
         "has answered survives kill -9.",
         "system/pod/test_kill.py test_del_of_a_dead_caller_counts_and_add_does_not",
         "unit/core/pod/lifecycle.c an_add_whose_client_left_is_undone",
         "system/pod/test_kill.py test_kills_during_adds_and_dels"),
    note("SA6", "The daemon orders the calls for one attachment, and serves different ones side by "
         "side.", "system/pod/test_away.py test_del_overtakes_add",
         "system/pod/test_away.py test_killed_adds_in_a_crowd_leak_nothing"),
    note("SA7", "The host veth's name follows from container id and interface name, and its alias "
         "has both.", "cni/test_shim.py no_agent_DEL", "unit/core/core.c creates_and_serves"),
    note("SA8", "A DEL without the daemon is queued in a file. Weft needs no queue: the program "
         "removes the host veth, and the agent notices that.",
         "system/pod/test_kill.py test_pods_end_without_an_agent"),
    note("SA9", "Program and daemon work together if one is a version ahead.",
         "cni/test_shim.py odd_answer", "unit/wire/ctl/local.c newer_clients_are_understood"),
    note("SA10", "The program outlives the daemon, and is removed only with the configuration.",
         "system/pod/test_away.py test_without_an_agent",
         "system/daemon/test_reset.py test_reset_removes_all_of_weft_and_nothing_else"),
]
