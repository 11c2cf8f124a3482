# SPDX-License-Identifier: Apache-2.0
"""Builds the suites for network policy that others wrote: Kubernetes' own e2e tests of it, and
cyclonus. Called by test/tools/build-kube --suites alone."""

import os
import pathlib
import shutil

from wefttest.kube import cache, programs
from wefttest.kube.cache import HERE

CYCLONUS = "github.com/mattfenwick/cyclonus"
EXEC = "e2epod.ExecWithOptions(k.framework, "


def copy_source(name, module):
    return shutil.copytree(os.path.join(HERE, "src", name), os.path.join(module, name))


def copy_netpol(package):
    """The suite's call that starts a probe is private, so its files join our program."""
    said = programs.run("go", "list", "-f", "{{.Dir}}", "k8s.io/kubernetes/test/e2e/network/netpol",
                        cwd=package)
    for path in pathlib.Path(said.strip()).glob("*.go"):
        text = path.read_text(encoding="utf-8").replace("package netpol", "package main", 1)
        programs.write(os.path.join(package, path.name), text.replace(EXEC, "k.connect("))


def build(out, work, say):
    """Programs into `out`; `work` is an empty directory for what is not kept."""
    kubernetes, cyclonus = os.path.join(work, "k8s"), os.path.join(work, "cyclonus")
    say("Kubernetes' tests of NetworkPolicy (2 minutes at first)")
    programs.kubernetes_module(kubernetes)
    copy_source("prober", kubernetes)
    copy_netpol(copy_source("netpol", kubernetes))
    programs.go_build(kubernetes, "./netpol", os.path.join(out, "netpol"), programs.version_flags())
    say(f"cyclonus {cache.CYCLONUS} (3 minutes at first)")
    shutil.copytree(os.path.join(HERE, "src", "cyclonus"), cyclonus)
    copy_source("prober", cyclonus)
    programs.write(os.path.join(cyclonus, "go.mod"),
                   f"module weft.test/cyclonus\n\nrequire {CYCLONUS} {cache.CYCLONUS}\n")
    programs.go_build(cyclonus, ".", os.path.join(out, "cyclonus"), options=[programs.UNOPTIMISED])
