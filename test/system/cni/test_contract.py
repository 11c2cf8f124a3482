# SPDX-License-Identifier: Apache-2.0
"""Weft and Debian's bridge go through the table of `contract` side by side. The bridge shows that
the rows are fair. Weft has a real agent, and the configuration that this agent installs.

Each plugin has a list of the rows that it is known to fail. A row on the list must fail, with the
words given there; every other row must pass. Weft's list quotes the decision behind each entry."""

import glob
import json
import os
import re
import shutil
import subprocess
import tempfile

import pytest

from wefttest import Cluster, NotYet, Skip, step, wait_until
from wefttest.cni.contract_elsewhere import ELSEWHERE
from wefttest.cni.contract_lab import GROUPS, ROWS
from wefttest.layout import TOOLS

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

HERE = os.path.dirname(os.path.abspath(__file__))

RULES = dict(zip(GROUPS, (19, 14, 6, 10, 14, 7, 12, 6, 9, 6, 3, 5, 7, 10)))
CONF_DIR = "/var/lib/cni/net.d"
BRIDGE, BRIDGE_VERSION, BRIDGE_NODES = "/usr/lib/cni/bridge", "1.1.1", 3
BRIDGE_CONF = {"cniVersion": "1.0.0", "name": "contract", "type": "bridge", "isGateway": True,
               "capabilities": {"ips": True, "mac": True},
               "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.88.0.0/16"}]],
                        "routes": [{"dst": "0.0.0.0/0"}]}}

# row: (words of the failure, quotation from docs/internals/decisions.md)
WEFT_FAILS = {
    "long_container_ids": ("at most 200", "200 characters, because"),
    "errors_repeat_the_version": ("[CNI_IFNAME] missing", "It parses no JSON"),
    "version_repeats_the_version": ("answered with 1.1.0", "It parses no JSON"),
    "gc_with_null": ("has eth0 after GC", "`null` frees only"),
}

# row: (words of the failure, reason)
BRIDGE_FAILS = {
    "path_is_optional": ("[CNI_PATH] missing", "its library requires CNI_PATH"),
    "own_namespace": ("succeeds", "the ban is newer than this version"),
    "address_of_args_wins": ("all requested IPs", "host-local tries to give both addresses"),
    "previous_result_of_add": ("are dropped", "it writes a result of its own"),
    "check_needs_previous_result": ("Required prevResult missing", "it says so with code 999"),
    "failed_add_is_undone": ("leaves its interface", "it leaves the veth to the runtime's DEL"),
    "versions_of_runtimes": ("lacks ['1.1.0']", "it is older than that specification"),
    "errors_have_a_version": ("no cniVersion", "its library leaves the key out"),
    "errors_repeat_the_version": ("another cniVersion", "its library leaves the key out"),
    "errors_are_short": ("invalid characters in containerID", "it repeats all of a bad value"),
    "namespace_is_a_file": ("unknown FS magic", "only a missing path counts as gone"),
    "namespace_is_not_named": ("has eth0 after DEL", "it finds the veth only from inside the pod"),
    "interface_is_renamed": ("has the interface after DEL", "it finds the veth only by its name"),
    "namespace_is_anothers": ("another container's eth0", "it finds the veth only by its name"),
    "check_finds_host_end_down": ("succeeds", "it does not look at the state of the host veth"),
    "version_repeats_the_version": ("answered with 1.0.0", "its library prints its newest"),
    "configuration_has_changed": ("not released", "host-local files addresses by network name"),
}
BRIDGE_LACKS = ("no version from 1.1.0 on", "does not declare portMappings",
                "does not declare bandwidth", "does not declare dns")


def read(*path):
    with open(os.path.join(HERE, *path), encoding="utf-8") as f:
        return f.read()


def check_lists():
    """Every rule has a row or a note, and what the notes and Weft's list refer to exists."""
    assert ({rule for entry in ROWS + ELSEWHERE for rule in entry.rules} ^
            {f"{group}{n + 1}" for group, count in RULES.items() for n in range(count)} == set()), (
        "rules that are left out or unknown")
    assert len({row.name for row in ROWS}) == len(ROWS), "different names of rows"
    for test in (test for note in ELSEWHERE for test in note.tests):
        path, function = test.split()
        assert re.search(rf"^ *(def {function}\(|TEST\({function}\))", read("..", path), re.M), (
            f"contract_elsewhere.py names {test}, which does not exist")
    decisions = " ".join(read("..", "..", "docs", "internals", "decisions.md").split())
    for row, (_, quotation) in WEFT_FAILS.items():
        assert quotation in decisions, f"Weft fails {row}, and decisions.md lacks '{quotation}'"


def rows_of(process):
    rows = [json.loads(line) for line in process.communicate(timeout=150)[0].splitlines()]
    broken = any((row["level"], row["verdict"]) == ("spec", "FAIL") for row in rows)
    assert process.returncode == int(broken), "the exit status of contract"
    return rows


def surprises(plugin, processes, known, lacks=()):
    """How this run differs from the plugin's list, in sentences."""
    rows = [row for process in processes for row in rows_of(process)]
    assert sorted(row["row"] for row in rows) == sorted(row.name for row in ROWS), (
        f"{plugin}: the rows that ran")
    found = [f"{plugin}: its list has {name}, and the table has not"
             for name in set(known) - {row["row"] for row in rows}]
    for row in rows:
        if row["row"] in known:
            expected = row["verdict"] == "FAIL" and known[row["row"]][0] in row["why"]
            advice = " -> its list of known failures says otherwise"
        else:
            expected, advice = row["verdict"] == "ok" or (
                row["verdict"] == "n/a" and row["why"].endswith(lacks)), ""
        if not expected:
            found.append(f"{plugin}: {row['row']} ({' '.join(row['rules'])}, {row['level']}): "
                         f"{row['verdict']} {row['why']}{advice}")
    step(f"{plugin}: " + "; ".join(f"{level} " + ", ".join(
        f"{sum((row['level'], row['verdict']) == (level, verdict) for row in rows)} {verdict}"
        for verdict in ("ok", "FAIL", "n/a")) for level in ("spec", "convention")))
    return found


def start_weft(cluster):
    """Weft also honours dns, which it leaves undeclared because kubelet ignores the result's."""
    node, = cluster.nodes
    installed = node.root(f"{CONF_DIR}/10-weft.conflist")
    wait_until(lambda: os.path.exists(installed) or NotYet("no"), 20, installed)
    conf = json.loads(read(installed))
    conf["plugins"][0]["capabilities"]["dns"] = True
    node.run("tee", "/run/contract.conflist", stdin=json.dumps(conf))
    for path in glob.glob(os.path.join(HERE, "contract*")):  # a node has a /tmp of its own
        shutil.copy(path, cluster.tools)
    return node.popen(f"{TOOLS}/contract", "--here", "--json", "--plugin", f"{TOOLS}/weft",
                      "--conf", "/run/contract.conflist", "--spare", "10.40.0.40", "--records",
                      "weftctl pods -o json", stdout=subprocess.PIPE)


def has_bridge():
    """In the version that its list is of."""
    return os.path.exists(BRIDGE) and shutil.which("dpkg-query") and subprocess.run(
        ["dpkg-query", "-Wf${Version}", "containernetworking-plugins"], capture_output=True,
        text=True, check=False).stdout.startswith(BRIDGE_VERSION)


def start_bridges(conf):
    """The bridge sleeps in each ADD, so several nodes share the rows."""
    json.dump(BRIDGE_CONF, conf)
    conf.flush()
    return [subprocess.Popen(
        [os.path.join(HERE, "contract"), "--json", "--plugin", BRIDGE, "--conf", conf.name,
         "--spare", "10.88.200.8", "--records", "cat /var/lib/cni/networks/*/10.*", "--only",
         *(row.name for row in ROWS[first::BRIDGE_NODES])], stdout=subprocess.PIPE)
        for first in range(BRIDGE_NODES)]


def test_contract():
    check_lists()
    with tempfile.NamedTemporaryFile("w") as conf, \
            Cluster(1, ("--cni-conf-dir", CONF_DIR)) as cluster:
        bridges = start_bridges(conf) if has_bridge() else []
        try:
            found = surprises("weft", [start_weft(cluster)], WEFT_FAILS)
            found += surprises("bridge", bridges, BRIDGE_FAILS, BRIDGE_LACKS) if bridges else []
        finally:
            for process in bridges:
                process.kill()
                process.wait()
        assert not found, "\n  ".join(["rows that end otherwise than expected:", *found])
        assert cluster.nodes[0].agent.status("pods")["pods"] == [], "Weft's pods after the table"
    if not bridges:
        raise Skip(f"Weft passes; the comparison needs Debian's containernetworking-plugins "
                   f"{BRIDGE_VERSION}")
