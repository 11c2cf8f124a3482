# SPDX-License-Identifier: Apache-2.0
"""Builds SIG Network's conformance suite for ClusterNetworkPolicy, unchanged, and keeps its CRD.
Called by test/tools/build-kube --suites alone."""

import json
import os
import shutil

from wefttest.kube import cache, programs

MODULE = "sigs.k8s.io/network-policy-api"
CRD = "config/crd/experimental/policy.networking.k8s.io_clusternetworkpolicies.yaml"


def build(out, work, say):
    say(f"the conformance suite of network-policy-api {cache.POLICY_API} (4 minutes at first)")
    programs.write(os.path.join(work, "go.mod"),
                   f"module weft.test/conformance\n\nrequire {MODULE} {cache.POLICY_API}\n")
    source = json.loads(programs.run("go", "mod", "download", "-json", MODULE, cwd=work))["Dir"]
    shutil.copyfile(os.path.join(source, CRD), os.path.join(out, "crd.yaml"))
    shutil.copy(os.path.join(source, "conformance/base/manifests.yaml"), out)
    programs.run("go", "test", "-c", "-vet=off", "-trimpath", programs.UNOPTIMISED,
                 "-ldflags", programs.STRIP, "-o", os.path.join(out, "conformance"),
                 f"{MODULE}/conformance", cwd=work)
