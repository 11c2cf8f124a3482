# SPDX-License-Identifier: Apache-2.0
"""cyclonus generates policies, computes who may reach whom among nine pods, and tries it. Its other
tags are left out: it misreads NotIn and empty label values. The prober is ours: src/cyclonus."""

import os
import tempfile
from xml.etree import ElementTree

from wefttest import step
from wefttest.kube import trial

TAGS = "conflict,end-port,peer-ipblock,named-port,pathological"
CASES = 94
IMAGE = "registry.k8s.io/e2e-test-images/agnhost:2.43"


def generate(cluster, tags):
    report = os.path.join(tempfile.gettempdir(), f"cyclonus-{cluster.proxy_mode}.xml")
    done = trial.run(cluster, "cyclonus", f"--include={tags}", f"--report={report}", seconds=1400)
    assert os.path.exists(report), (
        f"cyclonus wrote no report: {(done.stdout + done.stderr)[-3000:]}")
    cases = list(ElementTree.parse(report).iter("testcase"))
    failed = [case.get("name") for case in cases if case.find("failure") is not None]
    step(f"kube-proxy {cluster.proxy_mode}: {len(cases) - len(failed)} of {len(cases)} passed")
    if failed:
        print(done.stdout[max(0, done.stdout.find("Discrepancy") - 5000):][:50_000], flush=True)
    assert not failed, f"failed: {'; '.join(failed)}"
    assert len(cases) >= (CASES if tags == TAGS else 1), f"only {len(cases)} cases ran"


def run(mode):
    tags = trial.choice("tags of cyclonus, with commas", TAGS)
    with trial.cluster_for(mode, IMAGE) as cluster:
        generate(cluster, tags)
