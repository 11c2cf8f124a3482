# SPDX-License-Identifier: Apache-2.0
"""Builds the suites for network policy that others wrote: Kubernetes' own e2e tests of it, and
cyclonus. Called by test/kube/build --suites alone."""

import os
import shutil

import cache
import programs
from rigpath import HERE

CYCLONUS = "github.com/mattfenwick/cyclonus"


def build(out, work, say):
    """Programs into `out`; `work` is an empty directory for what is not kept."""
    kubernetes, cyclonus = os.path.join(work, "k8s"), os.path.join(work, "cyclonus")
    say("Kubernetes' tests of NetworkPolicy (2 minutes at first)")
    programs.kubernetes_module(kubernetes)
    shutil.copytree(os.path.join(HERE, "src", "netpol"), os.path.join(kubernetes, "netpol"))
    programs.go_build(kubernetes, "./netpol", os.path.join(out, "netpol"), programs.version_flags())
    say(f"cyclonus {cache.CYCLONUS} (3 minutes at first)")
    shutil.copytree(os.path.join(HERE, "src", "cyclonus"), cyclonus)
    programs.write(os.path.join(cyclonus, "go.mod"),
                   f"module weft.test/cyclonus\n\nrequire {CYCLONUS} {cache.CYCLONUS}\n")
    programs.go_build(cyclonus, ".", os.path.join(out, "cyclonus"))
