# SPDX-License-Identifier: Apache-2.0
"""The suites. Each is a folder of tests, and a job of the nightly workflow.

A suite's needs are purposes of deploy/packaging/packages, followed by commands that fill a cache.
They are fetched before the first test, so that no test's time depends on the network.
"""

import json
import pathlib

from wefttest import SOURCE

TESTS = pathlib.Path(SOURCE, "test")
GUEST = ("qemu", "test/tools/guest --fetch")
KUBERNETES = ("kube", "test/tools/build-kube --peers --suites")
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
    "access": [("multicast",)],
    "admin": [("etcd",)],
    "bench": [("vm page",), ("kube", "test/tools/build-kube --peers"),
              ("podman", "test/tools/build-runtimes")],
    "firewall": [("ufw firewalld",)],
    "diag": [("ufw",)],
    "doctor": [("ufw",)],
    "image": [("push registry",)],
    "install": [("deb boot cross tarball lintian podman",)],
    "journey": [("compose",)],
    "kube": [KUBERNETES, ("compose",)],
    "leader": [("etcd",)],
    "lint": [("metrics",)],
    "model": [("model",)],
    "page": [("page",)],
    "release": [KUBERNETES, ("cross tarball rpm push registry",)],
    "judge": [KUBERNETES],
    "runtimes": [("podman", "test/tools/build-runtimes")],
    "status": [("etcd metrics",)],
    "vm": [("vm deb cross vagrantfile",)],
}
# With --long, these suites run sanitized agents, except for the tests marked `release`.
SANITIZED_IF_LONG = {"access", "admin", "daemon", "dataplane", "diag", "doctor", "firewall",
                     "flows", "ipam", "leader", "member", "pod", "policy", "route", "ruleset",
                     "status", "weave"}


def of(path):
    """The suite of a test file: the folder that holds it, or `unit`."""
    return "unit" if path.is_relative_to(TESTS / "unit") else path.parent.name


def names():
    files = [*TESTS.glob("*/test_*.py"), *TESTS.glob("*/*/test_*.py")]
    return sorted({"unit", *map(of, files)})


if __name__ == "__main__":
    print(json.dumps(names()))  # for the matrix of the nightly workflow
