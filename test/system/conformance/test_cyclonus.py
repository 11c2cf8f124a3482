# SPDX-License-Identifier: Apache-2.0
"""cyclonus generates policies, computes who may reach whom among nine pods, and tries it. The
prober is ours: wefttest/kube/src/cyclonus. kube-proxy is in nftables mode, because Kubernetes' own
tests (test_netpol.py) have the other."""

from xml.etree import ElementTree

import pytest

from wefttest.kube import cache, suites, weft

pytestmark = [pytest.mark.search("conformance"), pytest.mark.time_limit(1800)]

# With its other tags, cyclonus misreads NotIn and empty label values.
TAGS = "conflict,end-port,peer-ipblock,named-port,pathological"
CASES = 94


def test_generated_policies_are_enforced(tmp_path):
    program, report = cache.suite(cache.suites(), "cyclonus"), tmp_path / "report.xml"
    with weft.installed(3, "nftables", control_plane_joins=True) as kube:
        suites.alias_agnhost(kube, "registry.k8s.io/e2e-test-images/agnhost:2.43")
        done = suites.run(kube, program, f"--include={TAGS}", f"--report={report}", seconds=1700)
        assert report.exists(), (done.stdout + done.stderr)[-3000:]
        cases = list(ElementTree.parse(report).iter("testcase"))
        if (first := done.stdout.find("Discrepancy")) >= 0:
            print(done.stdout[max(0, first - 5000):][:50_000])
        assert [case.get("name") for case in cases if case.find("failure") is not None] == []
        assert len(cases) >= CASES
