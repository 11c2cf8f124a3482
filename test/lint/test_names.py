# SPDX-License-Identifier: Apache-2.0
"""An exported function carries the name of its file or its folder, so that a name in a backtrace
says where to look. docs/internals/house.md has the rule."""

import pathlib
import re

import pytest

from wefttest import lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

# Every C programmer knows xmalloc() and its kin under these names. The eBPF source exports nothing.
EXEMPT = ("agent/base/xalloc.c", "agent/fast/forward.bpf.c")
ATTRIBUTE = re.compile(r"__attribute__\(\(.*\)\)\s")
DEFINITION = re.compile(r"^(?!static\b)(?:\w[^\n;(){}=]*?[ *])?([a-z]\w*)\([^;{}]*\)\n\{", re.M)


def prefixes(path, sources):
    """slices_send.c is a part of the module "slices" if another file's name begins like that."""
    module = path.stem.split("_")[0]
    is_part = any(other != path and other.parent == path.parent
                  and other.stem.split("_")[0] == module for other in sources)
    name = (module if is_part else path.stem).removesuffix("s")
    own = [name, name + "s", name.removesuffix("y") + "ies"]
    return own + [f"{folder}_{one}" for folder in path.parts[:-1] for one in own] + [
        path.parent.name]


def misnamed(texts):
    sources = [pathlib.PurePath(name) for name in texts]
    complaints = []
    for path, text in zip(sources, texts.values()):
        allowed = re.compile(rf"({'|'.join(prefixes(path, sources))})\d*(_|$)|main$")
        complaints += [f"{path}: {function}"
                       for function in DEFINITION.findall(ATTRIBUTE.sub("", text))
                       if not allowed.match(function)]
    return complaints


def test_functions_are_named_after_their_file():
    texts = {name: lint.read(name) for name in lint.project_files(".c")
             if name.startswith(("agent/", "cni-shim/")) and name not in EXEMPT}
    assert texts
    assert_clean(misnamed(texts), "Rename the function, or the file if that is the better name.")


@pytest.mark.parametrize("definition, is_refused", [
    ("void slices_send_all", False),
    ("void slice_free", False),
    ("int policy_count", False),
    ("static void endpoints_send", False),
    ("const char *endpoints_name", True),
    ("void slicer_run", True),
    ("void core_run", True),
])
def test_the_rule(definition, is_refused):
    texts = {"agent/core/policy/slices.c": "",
             "agent/core/policy/slices_send.c": definition + "(int a,\n\tint b)\n{\n}\n"}
    assert bool(misnamed(texts)) == is_refused
