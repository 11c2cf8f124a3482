# SPDX-License-Identifier: Apache-2.0
"""Kubernetes' own e2e tests of NetworkPolicy, but not those of SCTP, whose sockets a kernel may
lack. Each is a process of its own, because they mostly wait."""

import json
import os
import re
import tempfile
from concurrent.futures import ThreadPoolExecutor

from wefttest import step
from wefttest.kube import trial

AT_ONCE = 4
LEAST = 45  # in Kubernetes 1.35
CHOICE = ("--ginkgo.focus=Feature:NetworkPolicy", "--ginkgo.skip=SCTPConnectivity")


def specs():
    """(text, FILE:LINE) of each test."""
    report = os.path.join(tempfile.gettempdir(), "specs.json")
    trial.ask("netpol", *CHOICE, "--ginkgo.dry-run", f"--ginkgo.json-report={report}")
    with open(report, encoding="utf-8") as f:
        found = [(spec["LeafNodeText"].split(" [")[0],
                  "{FileName}:{LineNumber}".format(**spec["LeafNodeLocation"]))
                 for spec in json.load(f)[0]["SpecReports"]
                 if spec["LeafNodeType"] == "It" and spec["State"] == "passed"]
    assert len(found) >= LEAST, f"the suite has only {len(found)} tests"
    return sorted(found)


def passes(cluster, text, place):
    done = trial.run(cluster, "netpol", *CHOICE, f"--ginkgo.focus-file={place}", "--ginkgo.v",
                       "--ginkgo.no-color", "--dump-logs-on-failure=false", seconds=900)
    good = done.returncode == 0 and "SUCCESS! -- 1 Passed" in done.stdout
    again = " (at the suite's second try)" * ("SECOND TRY" in done.stdout)
    step(f"{'ok  ' if good else 'FAIL'} {os.path.basename(place)}: {text}{again}")
    if not good or again:
        lines = (done.stdout + done.stderr).splitlines()
        print("\n".join([line[:300] for line in lines if "was instead" in line][:20] +
                        lines[-30:] * (not good)), flush=True)
    return good


def run(mode):
    only = trial.choice("a regular expression for the tests' names", "")
    chosen = [spec for spec in specs() if re.search(only, spec[0])]
    images = re.findall(r"\S+/agnhost:\S+", trial.ask("netpol", "--list-images"))
    with trial.cluster_for(mode, *images) as cluster, ThreadPoolExecutor(AT_ONCE) as pool:
        good = sum(pool.map(lambda spec: passes(cluster, *spec), chosen))
        step(f"kube-proxy {mode}: {good} of {len(chosen)} passed")
        assert 0 < good == len(chosen), f"{len(chosen) - good} of {len(chosen)} tests failed"
