# SPDX-License-Identifier: Apache-2.0
"""The suites, each a folder of tests on one subject, and the kinds of searches.

Their needs are purposes of deploy/packaging/packages, followed by commands that fill a cache.
They are fetched before the first test, so that no test's time depends on the network.
"""

import pathlib

from wefttest import SOURCE

TESTS = pathlib.Path(SOURCE, "test")
GUEST = ("qemu", "test/tools/guest --fetch")
KUBERNETES = ("kube", "test/tools/build-kube --peers")
IMAGE = ("image", "deploy/packaging/image/build --download")

# For the tests marked `ci` or `sanitized`.
CI_NEEDS = {
    "cli": [("shells",)],
    "encrypt": [GUEST],
    "image": [IMAGE],
    "journey": [("deb journey",)],
    "kernel": [GUEST],
    "lint": [("lint",)],
    "runtimes": [("image",)],
}
# Slow tests need all of the above, and these.
SLOW_NEEDS = {
    "access": [("multicast wireguard",)],
    "admin": [("etcd",)],
    "boundary": [("scapy wireguard",)],
    "diag": [("ufw",)],
    "doctor": [("ufw",)],
    "encrypt": [("wireguard",)],
    "firewall": [("ufw firewalld",)],
    "host": [("wireguard",)],
    "image": [("push registry",)],
    "install": [("deb boot tarball",)],
    "journey": [("compose tarball wireguard",), ("podman", "test/tools/build-runtimes"),
                ("kube", "test/tools/build-kube --tailscale")],
    "kube": [KUBERNETES, ("compose wireguard", "test/tools/build-kube --k3s")],
    "leader": [("etcd",)],
    "lines": [("wireguard",)],
    "lint": [("metrics",)],
    "model": [("model",)],
    "package": [("deb cross tarball lintian podman push",),
                ("podman", "test/tools/build-runtimes")],
    "page": [("page",)],
    "release": [KUBERNETES, ("cross tarball rpm push registry ccache",)],
    "route": [("wireguard",)],
    "runtimes": [("podman", "test/tools/build-runtimes"), ("compose",)],
    "status": [("etcd metrics",)],
}
# The kinds of the mark `search`, and what they need beyond that.
SEARCHES = {
    "soak": [("scanner",)],
    "bench": [("vm page compose wireguard",), KUBERNETES, ("podman", "test/tools/build-runtimes"),
              ("kube", "test/tools/build-kube --tailscale")],
    "conformance": [("kube", "test/tools/build-kube --suites")],
    "builds": [("deb cross tarball vm",), ("podman", "test/tools/build-runtimes")],
    "variants": [("vm deb cross",), ("kube", "test/tools/build-kube --neighbours --tailscale",
                                     "test/tools/build-runtimes --only multus")],
    "vagrant": [("vm vagrant",)],
}
# With --release, these suites run sanitized agents, except for the tests marked `unsanitized`.
SANITIZED_IN_RELEASE = {"access", "admin", "daemon", "dataplane", "diag", "doctor", "ebpf",
                        "firewall", "flows", "ipam", "leader", "member", "pod", "policy", "route",
                        "ruleset", "status", "weave"}


def of(path):
    """The suite of a test file: the folder that holds it, or `unit`."""
    return "unit" if path.is_relative_to(TESTS / "unit") else path.parent.name
