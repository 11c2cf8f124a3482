# SPDX-License-Identifier: Apache-2.0
"""The cache of Kubernetes' programs and images, which Debian does not have. test/tools/build-kube
fills it once, outside the checkout. This module says where it is, and whether it is complete.

  $WEFT_KUBE_CACHE, else $XDG_CACHE_HOME/weft-kube, else ~/.cache/weft-kube
    programs-VERSION-KEY   Kubernetes as one binary and its names, CoreDNS, test servers
    images-VERSION-KEY     image archives, and a containerd's directory that has them imported
    peers-VERSION-KEY      flannel's programs and image; only build --peers makes it
    tailscale-VERSION-KEY  Tailscale and a coordination server; only build --tailscale makes it
    suites-VERSION-KEY     others' tests of network policy; only build --suites makes it
    judge-VERSION-KEY      another engine for network policy, for test/judge; the same
    e2e-VERSION-KEY        Kubernetes' tests of SIG Network; the same
    metallb-VERSION        MetalLB; only build --neighbours makes it
    istio-VERSION          Istio's CNI plugin and its installer; the same
    k3s-VERSION-KEY        k3s, its manifests and its installer; only build --k3s makes it
    cache                  Go's modules and objects

With WEFT_KUBE_BINARIES=DIR the programs of that directory are copied and not built, as from a
release's archive. Go then builds only what the directory lacks: agnhost, and perhaps CoreDNS.

A key is a hash of the files that made the directory, so another checkout makes its own. A
directory appears under its name when it is complete.
"""

import functools
import glob
import os
import re
import shutil
import subprocess
import sys

from weftbuild import caches
from wefttest import Skip


def version():
    if not BINARIES:
        return os.environ.get("WEFT_KUBE_VERSION", "v1.35.4")
    kubelet = os.path.join(BINARIES, "kubelet")
    if not os.access(kubelet, os.X_OK):
        sys.exit(f"WEFT_KUBE_BINARIES must name a directory with Kubernetes' programs, and there "
                 f"is no {kubelet}")
    said = subprocess.check_output([kubelet, "--version"], text=True)
    return re.search(r"v\d+\.\d+\.\d+", said)[0]


HERE = os.path.dirname(os.path.abspath(__file__))
BINARIES = os.environ.get("WEFT_KUBE_BINARIES")
KUBERNETES = version()
COREDNS = "v1.15.0"
FLANNEL = "v0.28.4"
TAILSCALE = "v1.102.5"
CYCLONUS = "v0.5.6"
ENGINE = "v0.8.0"  # of kube-network-policies
POLICY_API = "v0.3.1"
METALLB = "v0.16.2"
ISTIO = "v0.0.0-20260827124520-eed52ebb66ad"  # its releases have no tags that Go accepts
K3S = "v1.35.1-0.20260211145931-c5b158798933"  # nor have these
COMMAND = "test/tools/build-kube"
KUBERNETES_NAMES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet",
                    "kube-proxy", "kubectl")
PROGRAM_SOURCES = ("programs.py", "src/*")
IMAGE_SOURCES = (*PROGRAM_SOURCES, "images.py", "containerd.py")
PEER_SOURCES = ("peers.py",)
TAILSCALE_SOURCES = ("tailscale.py", "../bench/control/*")
K3S_SOURCES = ("k3s_programs.py",)
SUITE_SOURCES = ("programs.py", "judges.py", "src/*/*")
JUDGE_SOURCES = ("programs.py", "foreign.py", "../../judge/foreign/*")
E2E_SOURCES = ("programs.py", "sig_network.py", "src/netpol/main.go")
# Programs that a cluster needs and a minimal Debian has not; deploy/packaging/packages, group kube.
NEEDED = ("etcd", "containerd", "ctr", "runc", "iptables", "nft", "conntrack", "curl", "openssl")


def root():
    return caches.root("kube")


@functools.cache
def key(patterns):
    """Of the files as they were when it was first asked for."""
    found = [glob.glob(os.path.join(HERE, pattern)) for pattern in patterns]
    assert all(found), f"one of {patterns} has moved"
    return caches.key(COREDNS, filter(os.path.isfile, sum(found, [])))


def programs():
    return os.path.join(root(), f"programs-{KUBERNETES}-{key(PROGRAM_SOURCES)}")


def images():
    return os.path.join(root(), f"images-{KUBERNETES}-{key(IMAGE_SOURCES)}")


def peers():
    return os.path.join(root(), f"peers-{FLANNEL}-{key(PEER_SOURCES)}")


def tailscale():
    return os.path.join(root(), f"tailscale-{TAILSCALE}-{key(TAILSCALE_SOURCES)}")


def k3s():
    return os.path.join(root(), f"k3s-{K3S}-{key(K3S_SOURCES)}")


def suites():
    return os.path.join(root(), f"suites-{KUBERNETES}-{CYCLONUS}-{key(SUITE_SOURCES)}")


def judge():
    return os.path.join(root(), f"judge-{ENGINE}-{key(JUDGE_SOURCES)}")


def conformance():
    return os.path.join(root(), f"conformance-{POLICY_API}")


def e2e():
    return os.path.join(root(), f"e2e-{KUBERNETES}-{key(E2E_SOURCES)}")


def metallb():
    return os.path.join(root(), f"metallb-{METALLB}")


def istio():
    return os.path.join(root(), f"istio-{ISTIO}")


def program(name):
    return os.path.join(programs(), name)


def missing():
    """Why no cluster can be started yet, in a sentence with the command; "" when it can."""
    lacking = [name for name in NEEDED if not shutil.which(name)]
    if lacking:
        return f"{', '.join(lacking)} not installed: run {COMMAND} once"
    for directory in (programs(), images()):
        if not os.path.isdir(directory):
            return (f"Kubernetes {KUBERNETES} is not built ({directory} is not there): run "
                    f"{COMMAND} once, it takes 10 minutes")
    return ""


def missing_peers():
    if not os.path.isdir(peers()):
        return (f"flannel {FLANNEL} is not built ({peers()} is not there): run {COMMAND} --peers "
                "once, it takes 4 minutes")
    return ""


def neighbour(directory, name):
    """A file in one of the directories that --neighbours makes. Skips the test without it."""
    if not os.path.isdir(directory):
        raise Skip(f"{os.path.basename(directory)} is not built: run {COMMAND} --neighbours once, "
                   "it takes 8 minutes")
    return os.path.join(directory, name)


def suite(directory, name):
    """A file in one of the directories that --suites makes. Skips the test if it is not there."""
    if not os.path.isdir(directory):
        raise Skip(f"{name} is not built ({directory} is not there): run {COMMAND} --suites once, "
                   "it takes 5 minutes")
    return os.path.join(directory, name)
