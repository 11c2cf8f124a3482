# SPDX-License-Identifier: Apache-2.0
"""Builds k3s, unchanged. Called by test/tools/build-kube --k3s alone.

Its release is an archive that unpacks itself. This is the program inside, with containerd, flannel,
kube-proxy and kubectl, and containerd's shim. The manifests and the installer, which the release
embeds or offers beside it, are kept as the module has them.
"""

import json
import os
import shutil

from wefttest.kube import cache, programs

MODULE = "github.com/k3s-io/k3s"
SHIM = "github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2"
TAGS = "ctrd,no_cri_dockerd,netgo,osusergo,providerless,sqlite_omit_load_extension"
CGO = ("CGO_ENABLED=1", "CGO_CFLAGS=-O1 -DSQLITE_ENABLE_DBSTAT_VTAB=1")  # its database needs both
RELEASE = "v1.35.1+k3s1"


def module_text(upstream):
    """Go obeys `replace` only in the main module, and k3s replaces Kubernetes by its own fork."""
    lines = ["module weft.test/k3s", f"go {upstream['Go']}", f"require {MODULE} {cache.K3S}"]
    lines += [f"require {r['Path']} {r['Version']}" for r in upstream["Require"]]
    lines += [f"replace {r['Old']['Path']} => {r['New']['Path']} {r['New']['Version']}"
              for r in upstream["Replace"]]
    return "\n".join(lines) + "\n"


def version_flags():
    """k3s refuses to start unless it is told which Go has built it."""
    go = programs.run("go", "env", "GOVERSION").strip()
    values = {f"{MODULE}/pkg/version.UpstreamGolang": go, f"{MODULE}/pkg/version.Version": RELEASE,
              **{f"{component}.gitVersion": RELEASE for component in programs.COMPONENTS}}
    return " ".join([programs.STRIP, *(f"-X {name}={value}" for name, value in values.items())])


def build(out, work, say):
    say(f"k3s {RELEASE} (8 minutes at first)")
    said = programs.run("go", "mod", "download", "-json", f"{MODULE}@{cache.K3S}", cwd=work)
    source = json.loads(said)["Dir"]
    upstream = json.loads(programs.run("go", "mod", "edit", "-json", f"{source}/go.mod"))
    programs.write(os.path.join(work, "go.mod"), module_text(upstream))
    shutil.copyfile(os.path.join(source, "go.sum"), os.path.join(work, "go.sum"))
    for package, name in ((f"{MODULE}/cmd/server", "k3s"), (SHIM, os.path.basename(SHIM))):
        programs.run("env", *CGO, "go", "build", "-trimpath", "-tags", TAGS,
                     "-gcflags=all=-dwarf=false", "-ldflags", version_flags(), "-o",
                     os.path.join(out, name), package, cwd=work)
    shutil.copytree(os.path.join(source, "manifests"), os.path.join(out, "manifests"))
    shutil.copy(os.path.join(source, "install.sh"), out)
