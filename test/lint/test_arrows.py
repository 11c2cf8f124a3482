# SPDX-License-Identifier: Apache-2.0
"""A folder of agent/ uses only the folders before it in ORDER, and no other folder's private.h.
This holds for each #include, and for each symbol of the build's object files."""

import collections
import json
import os
import re

import pytest

from wefttest import SOURCE, build_directory, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

ORDER = """
    base log
    core/api core/ledger core/acl core/node core/member core/replica core/ipam core/leader
    core/route core/pod core/policy core/access core/flows core/status core/diag core
    wire/util wire/peer wire/k8s wire/disk wire/cni wire/ctl wire/plugin
    io/os io/netlink io/nft io/firewall io/ruleset io/trace io/access io/dataplane
    config doctor cli kube fast plugin dns helper daemon
""".split()


def may_use(user, used):
    ours, theirs = os.path.dirname(user), os.path.dirname(used)
    if os.path.basename(used) == "private.h":  # the core's top holds the state of its folders
        return ours in (theirs, os.path.dirname(theirs))
    return ORDER.index(theirs) <= ORDER.index(ours)


def backward_symbols(symbols):
    """Two programs may define one name, so one allowed definition is enough."""
    owners = collections.defaultdict(list)
    for source, kind, name in symbols:
        if kind != "U":
            owners[name].append(source)
    return [f"{source} uses {name} of {owners[name][0]}" for source, kind, name in symbols
            if owners[name] and not any(may_use(source, owner) for owner in owners[name])]


def backward_includes(texts):
    return [f"{source} includes {header}" for source, text in texts.items()
            for header in re.findall(r'#include "(.*)"', text)
            if header in texts and not may_use(source, header)]


def symbols_of(build, sources):
    """(source, nm's letter, name) of each global symbol."""
    objects = {}
    for entry in json.loads(lint.read(os.path.join(build, "compile_commands.json"))):
        source = os.path.relpath(os.path.realpath(os.path.join(build, entry["file"])),
                                 os.path.join(SOURCE, "agent"))
        if source in sources and entry["output"].startswith("agent/"):
            objects[entry["output"]] = source
    listed = lint.run("nm", "-g", "--portability", "--print-file-name", *objects, cwd=build)
    return [(objects[path], kind, name)
            for path, name, kind in re.findall(r"^(\S+): (\S+) (\w)", listed, re.M)]


def test_folders_use_only_lower_ones():
    texts = {name.removeprefix("agent/"): lint.read(name)
             for name in lint.project_files(".c", ".h") if name.startswith("agent/")}
    assert set(map(os.path.dirname, texts)) == set(ORDER)
    assert_clean(backward_includes(texts) + backward_symbols(symbols_of(build_directory(), texts)),
                 "Move what both need into the lower folder, or let the lower one call a hook.")


def test_a_backward_symbol_is_found():
    symbols = [("base/a.c", "T", "a"), ("base/a.c", "U", "b"),
               ("log/b.c", "T", "b"), ("log/b.c", "U", "a")]
    assert backward_symbols(symbols) == ["base/a.c uses b of log/b.c"]


def test_a_backward_include_is_found():
    texts = {"base/private.h": '#include "log/b.h"', "base/a.c": '#include "base/private.h"',
             "log/b.h": '#include "base/private.h"'}
    assert backward_includes(texts) == ["base/private.h includes log/b.h",
                                        "log/b.h includes base/private.h"]
