# SPDX-License-Identifier: Apache-2.0
"""SIG Network's conformance suite for ClusterNetworkPolicy: the standard tests, and named ports.
The CRD is installed after Weft. Where the kernel has no SCTP sockets, raw_sctp.c fakes them."""

import pathlib
import re
import shutil
import socket
import subprocess

import pytest

from weftbuild.archive import write_image
from wefttest.kube import cache, networks, suites, weft

pytestmark = [pytest.mark.search("conformance"), pytest.mark.time_limit(3600)]

LEAST = 24


def make_image(directory, sctp_source):
    """Our agnhost, under the name and with the shell that the suite expects."""
    bash = directory / "bash"
    bash.write_text("#!/bin/busybox sh\nexec $2\n")
    bash.chmod(0o755)
    files = {"/agnhost": cache.program("agnhost"), "/bin/busybox": shutil.which("busybox"),
             "/bin/bash": str(bash)}
    try:
        socket.socket(proto=socket.IPPROTO_SCTP).close()
    except OSError:
        subprocess.run(["gcc", "-static", "-o", directory / "sctp", sctp_source], check=True)
        files |= {"/real/agnhost": files["/agnhost"], "/agnhost": str(directory / "sctp")}
    manifests = pathlib.Path(cache.conformance(), "manifests.yaml").read_text()
    archive = str(directory / "agnhost.tar")
    write_image(archive, re.search(r"image: (\S+)", manifests)[1], files, entrypoint=["/agnhost"],
                command=["pause"])
    return archive


def test_cluster_network_policy_conforms(request, tmp_path):
    program = cache.suite(cache.conformance(), "conformance")
    with weft.installed(3, control_plane_joins=True) as kube:
        kube.kubectl("create", "-f", cache.suite(cache.conformance(), "crd.yaml"))
        networks.load_image(kube, make_image(tmp_path, request.path.with_name("raw_sctp.c")))
        weft.wait_logs(kube, "weft", "ds/weft", "weft-kube", "cluster network policies in")
        done = suites.run(
            kube, program, "-test.v", "-test.run=^TestConformance$/",
            "-cleanup-base-resources=false",
            "-supported-features=ClusterNetworkPolicy,ClusterNetworkPolicyNamedPorts", seconds=3300)
        lines = (done.stdout + done.stderr).splitlines()
        print(*(line for line in lines if "not rolled out yet" not in line), sep="\n")
        assert done.returncode == 0
        assert sum(line.startswith("    --- PASS") for line in lines) >= LEAST
