# SPDX-License-Identifier: Apache-2.0
"""SIG Network's conformance suite for ClusterNetworkPolicy: the standard tests, and named ports.
The CRD is installed after Weft. Where the kernel has no SCTP sockets, raw_sctp.c fakes them."""

import os
import re
import shutil
import socket
import subprocess
from pathlib import Path

import pytest

from weftbuild import archive as images
from wefttest import Skip, step, wait_until
from wefttest.kube import cache, containerd, kubetest, trial
from wefttest.kube.cache import HERE

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(3600)]

LEAST = 24


def make_image(archive):
    manifests = Path(cache.conformance(), "manifests.yaml").read_text(encoding="utf-8")
    bash = Path(archive).with_name("bash")
    bash.write_text('#!/bin/busybox sh\nexec $2\n', encoding="ascii")
    bash.chmod(0o755)
    files = {"/agnhost": cache.program("agnhost"), "/bin/busybox": shutil.which("busybox"),
             "/bin/bash": str(bash)}
    try:
        socket.socket(proto=socket.IPPROTO_SCTP).close()
    except OSError:
        step("this kernel has no SCTP sockets -> they are faked")
        subprocess.run(["gcc", "-static", "-o", f"{archive}.sctp", f"{HERE}/raw_sctp.c"],
                       check=True)
        files |= {"/real/agnhost": files["/agnhost"], "/agnhost": f"{archive}.sctp"}
    images.write_image(archive, re.search(r"image: (\S+)", manifests)[1], files,
                       entrypoint=["/agnhost"], command=["pause"])


def run_steps():
    only = trial.choice("a regular expression for the tests' names", "")
    if not os.path.isdir(cache.conformance()):
        raise Skip(f"the conformance suite is not built: run {cache.COMMAND} --suites")
    with kubetest.weft_cluster() as cluster:
        cluster.kubectl("create", "-f", "-",
                        stdin=Path(cache.conformance(), "crd.yaml").read_text(encoding="utf-8"))
        make_image(archive := cluster.path("agnhost.tar"))
        for node in cluster.nodes:
            with open(archive, "rb") as image:
                assert node.popen(*containerd.ctr("images", "import", "-"), stdin=image).wait() == 0, "the import fails"
        wait_until(lambda: cluster.kubectl(
            "-n", "weft", "logs", "daemonset/weft", "--all-pods", "-c", "weft-kube", "--tail=-1"
        ).count("cluster network policies in") == len(cluster.nodes), 120, "the CRD", poll_s=5)
        suite = cluster.control.network_only().popen(
            os.path.join(cache.conformance(), "conformance"), "-test.v",
            f"-test.run=^TestConformance$/{only}", "-cleanup-base-resources=false",
            "-supported-features=ClusterNetworkPolicy,ClusterNetworkPolicyNamedPorts",
            env={"KUBECONFIG": cluster.pki.path("admin.conf")}, stdout=subprocess.PIPE, text=True)
        passed = 0
        for line in suite.stdout:
            passed += line.startswith("    --- PASS")
            if "not rolled out yet" not in line:
                print(line, end="", flush=True)
        step(f"{passed} tests passed")
        assert suite.wait() == 0 and passed >= (1 if only else LEAST), "the suite has failed"


def test_conformance():
    kubetest.main(run_steps)
