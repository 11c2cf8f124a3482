# SPDX-License-Identifier: Apache-2.0
"""Builds Tailscale, unchanged, and a coordination server for it. Called by
test/tools/build-kube --tailscale alone."""

import os
import shutil

from wefttest.kube import cache, programs


def build(out, work, say):
    say(f"Tailscale {cache.TAILSCALE} (3 minutes at first)")
    programs.run("go", "mod", "init", "weft.test/control", cwd=work)
    programs.run("go", "mod", "edit", "-require", f"tailscale.com@{cache.TAILSCALE}", cwd=work)
    shutil.copy(os.path.join(cache.HERE, "..", "bench", "control", "main.go"), work)
    for package in (".", "tailscale.com/cmd/tailscaled", "tailscale.com/cmd/tailscale"):
        programs.go_build(work, package, out)
