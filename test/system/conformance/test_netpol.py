# SPDX-License-Identifier: Apache-2.0
"""Kubernetes' own e2e tests of NetworkPolicy, but not those of SCTP, whose sockets a kernel may
lack. kube-proxy is in iptables mode, because the test with cyclonus has the other."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from wefttest import step
from wefttest.kube import cache, suites, weft
from wefttest.place import Place

pytestmark = [pytest.mark.search("conformance"), pytest.mark.cores(2), pytest.mark.time_limit(3000)]

AT_ONCE = 4  # each is a process of its own, and mostly waits
LEAST = 45   # in Kubernetes 1.35
CHOICE = ("--ginkgo.focus=Feature:NetworkPolicy", "--ginkgo.skip=SCTPConnectivity")


def list_specs(program, report):
    """(text, FILE:LINE) of each test."""
    Place().run(program, *CHOICE, "--ginkgo.dry-run", f"--ginkgo.json-report={report}")
    return sorted((spec["LeafNodeText"].split(" [")[0],
                   "{FileName}:{LineNumber}".format(**spec["LeafNodeLocation"]))
                  for spec in json.loads(report.read_text())[0]["SpecReports"]
                  if spec["LeafNodeType"] == "It" and spec["State"] == "passed")


def passes(kube, program, text, location):
    done = suites.run(kube, program, *CHOICE, f"--ginkgo.focus-file={location}", "--ginkgo.v",
                      "--ginkgo.no-color", "--dump-logs-on-failure=false", seconds=900)
    has_passed = done.returncode == 0 and "SUCCESS! -- 1 Passed" in done.stdout
    step(f"{'ok  ' if has_passed else 'FAIL'} {location}: {text}")
    lines = (done.stdout + done.stderr).splitlines()
    if not has_passed or "SECOND TRY" in done.stdout:
        print(*[line[:300] for line in lines if "was instead" in line][:20], sep="\n")
    if not has_passed:
        print(*lines[-30:], sep="\n")
    return has_passed


def test_e2e_tests_of_kubernetes_pass(tmp_path):
    program = cache.suite(cache.suites(), "netpol")
    specs = list_specs(program, tmp_path / "specs.json")
    assert len(specs) >= LEAST
    images = re.findall(r"\S+/agnhost:\S+", Place().run(program, "--list-images"))
    with weft.installed(3, "iptables", control_plane_joins=True) as kube, \
            ThreadPoolExecutor(AT_ONCE) as pool:
        suites.alias_agnhost(kube, *images)
        results = pool.map(lambda spec: passes(kube, program, *spec), specs)
        assert [text for (text, _), has_passed in zip(specs, results) if not has_passed] == []
