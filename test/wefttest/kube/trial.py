# SPDX-License-Identifier: Apache-2.0
"""The frame of a test that runs a suite for network policy that others wrote (judges.py)."""

import argparse
import contextlib
import os

from wefttest import Skip
from wefttest.kube import cache, containerd, kubetest
from wefttest.place import Place

AGNHOST = "weft.test/agnhost:1"


def choice(meaning, default):
    """The part of the suite that a person asks for with --only. Skips if it is not built."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--only", default=default, help=meaning)
    only = parser.parse_args().only
    if reason := cache.missing_suites():
        raise Skip(reason)
    return only


@contextlib.contextmanager
def cluster_for(proxy, *images):
    """`images`: the suite's names for agnhost."""
    with kubetest.weft_cluster(proxy=proxy) as cluster:
        for node in cluster.nodes:
            node.run(*containerd.ctr("images", "tag", AGNHOST, *images))
        yield cluster


def ask(program, *argv):
    """Its output, without a cluster."""
    return Place().run(os.path.join(cache.suites(), program), *argv)


def run(cluster, program, *argv, seconds):
    """As admin, on the control plane's network. Returns the CompletedProcess."""
    return cluster.control.network_only().run(
        os.path.join(cache.suites(), program), *argv, check=False, timeout_s=seconds,
        env={"KUBECONFIG": cluster.pki.path("admin.conf")})
