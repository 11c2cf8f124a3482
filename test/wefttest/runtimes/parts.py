# SPDX-License-Identifier: Apache-2.0
"""The programs that the tests of container runtimes run, and where they are. Debian has containerd
1.6 and podman. test/tools/build-runtimes makes the others through Go's module proxy, below the
cache of Kubernetes, whose modules and objects it shares. No test builds anything: it is skipped,
and names the part."""

import glob
import os
import shutil

from weftbuild import caches
from wefttest import Skip

HERE = os.path.dirname(os.path.abspath(__file__))

COMMAND = "test/tools/build-runtimes"
# A part is a module and its version. Our own sources for a part are in the directory of its name.
MODULES = {"cnitool": ("github.com/containernetworking/cni", "v1.3.0"),
           "ocicni": ("github.com/cri-o/ocicni", "v0.5.1"),
           "multus": ("gopkg.in/k8snetworkplumbingwg/multus-cni.v4", "v4.2.2"),
           "nerdctl": ("github.com/containerd/nerdctl/v2", "v2.4.2"),
           "containerd": ("github.com/containerd/containerd/v2", "v2.4.2"),
           "moby": ("github.com/moby/moby/v2", "v2.0.0-beta.24")}  # Docker 29.8


def root():
    return os.path.join(caches.root("kube"), "runtimes")


def sources(part):
    return glob.glob(os.path.join(HERE, part, "*.go"))


def directory(part):
    module, version = MODULES[part]
    return os.path.join(root(), f"{part}-{version}-{caches.key(module, sources(part))}")


def built(part):
    """The directory with the programs of a part."""
    if not os.path.isdir(directory(part)):
        raise Skip(f"{part} {MODULES[part][1]} is not built: run {COMMAND} once")
    return directory(part)


def installed(purpose, *programs):
    lacking = [name for name in programs if not shutil.which(name)]
    if lacking:
        raise Skip(f"{', '.join(lacking)} not installed: run "
                   f"deploy/packaging/install-packages {purpose} "
                   "once")
