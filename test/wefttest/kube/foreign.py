# SPDX-License-Identifier: Apache-2.0
"""Builds the judge that test/judge holds ours against: the engine of kube-network-policies.
Called by test/tools/build-kube --suites alone."""

import json
import os
import shutil

from wefttest import SOURCE
from wefttest.kube import cache, programs

MODULE = "sigs.k8s.io/kube-network-policies"


def build(out, work, say):
    """The engine's functions are private to its package, so its one file joins our program. Only
    the name of the package changes."""
    module = os.path.join(work, "k8s")
    say(f"the engine of kube-network-policies {cache.ENGINE}")
    programs.kubernetes_module(module)
    shutil.copytree(os.path.join(SOURCE, "test", "judge", "foreign"), os.path.join(module, "judge"))
    said = programs.run("go", "mod", "download", "-json", f"{MODULE}@{cache.ENGINE}", cwd=work)
    with open(os.path.join(json.loads(said)["Dir"], "pkg", "networkpolicy", "networkpolicy.go"),
              encoding="utf-8") as f:
        programs.write(os.path.join(module, "judge", "engine.go"),
                       f.read().replace("package networkpolicy", "package main", 1))
    programs.go_build(module, "./judge", os.path.join(out, "judge"))
