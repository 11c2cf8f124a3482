# SPDX-License-Identifier: Apache-2.0
"""All tests of Kubernetes' conformance suite that belong to SIG Network, unchanged. None is left
out. One image of ours, with agnhost and Debian's tools, stands in for those that they would pull.
"""

import json
import re
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from weftbuild import libraries
from weftbuild.archive import write_image
from wefttest import step
from wefttest.kube import cache, containerd, networks, suites, weft, workloads
from wefttest.place import Place
from wefttest.runtimes import parts

pytestmark = [pytest.mark.search("conformance"), pytest.mark.cores(2), pytest.mark.time_limit(1800)]

AT_ONCE = 8  # each is a process of its own, and mostly waits
LEAST = 45   # Kubernetes 1.35 has 47
CHOICE = r"--ginkgo.focus=\[sig-network\].*\[Conformance\]"
IMAGE = "weft.test/e2e:1"
# The tests never speak to their nginx: it only has to run.
PULLED = r"\S+/(?:agnhost|busybox|jessie-dnsutils|nginx|pause):\S+"
# The shell is bash, because that of busybox would prefer its own nc, which has no UDP.
TOOLS = ("bash", "busybox", "curl", "dig", "getent", "nc.openbsd", "nslookup")
APPLETS = ("cat", "grep", "hostname", "seq", "sleep", "timeout")


def make_image(archive):
    parts.installed("kube", *TOOLS)
    tools = {f"/bin/{name}": shutil.which(name) for name in TOOLS}
    files = {"/agnhost": cache.program("agnhost"), **tools,
             **{path: path for path in libraries.needed_by(tools.values())}}
    links = {"/bin/sh": "bash", "/bin/nc": "nc.openbsd",
             **{f"/bin/{name}": "busybox" for name in APPLETS}}
    # agnhost's porter serves HTTPS with these.
    for_porter = {f"/localhost.{kind}": f"{archive}.{kind}" for kind in ("crt", "key")}
    Place().run("openssl", "req", "-x509", "-nodes", "-subj", "/CN=localhost", "-newkey", "ed25519",
                "-out", f"{archive}.crt", "-keyout", f"{archive}.key")
    write_image(archive, IMAGE, files | for_porter, links, {"/tmp": 0o1777},
                entrypoint=["/agnhost"], command=["pause"])
    return archive


def list_specs(program, report):
    """(text, FILE:LINE) of each test."""
    Place().run(program, CHOICE, "--ginkgo.dry-run", f"--ginkgo.json-report={report}")
    return sorted((" ".join([*spec["ContainerHierarchyTexts"], spec["LeafNodeText"]]),
                   "{FileName}:{LineNumber}".format(**spec["LeafNodeLocation"]))
                  for spec in json.loads(report.read_text())[0]["SpecReports"]
                  if spec["LeafNodeType"] == "It" and spec["State"] == "passed")


def passes(kube, program, text, location):
    """A test that skips itself has not passed."""
    begun = time.monotonic()
    done = suites.run(kube, "env", f"KUBECACHEDIR={kube.path('kubectl')}", program, CHOICE,
                      f"--ginkgo.focus-file={location}", "--ginkgo.no-color", "--ginkgo.timeout=6m",
                      f"--kubectl-path={cache.program('kubectl')}", "--dump-logs-on-failure=false",
                      seconds=600)
    has_passed = done.returncode == 0 and "SUCCESS! -- 1 Passed" in done.stdout
    step(f"{'ok  ' if has_passed else 'FAIL'} {time.monotonic() - begun:3.0f} s {text}")
    if not has_passed:
        print(*(line[:300] for line in (done.stderr + done.stdout).splitlines()[-50:]), sep="\n")
    return has_passed


def test_network_conforms(tmp_path):
    program = cache.suite(cache.e2e(), "e2e")
    specs = list_specs(program, tmp_path / "specs.json")
    assert len(specs) >= LEAST
    archive = make_image(str(tmp_path / "e2e.tar"))
    names = set(re.findall(PULLED, Place().run(program, "--list-images")))
    with weft.installed(2, control_plane_joins=True) as kube, ThreadPoolExecutor(AT_ONCE) as pool:
        networks.load_image(kube, archive)
        for node in kube.nodes:
            node.run(*containerd.ctr("images", "tag", IMAGE, *names))
        workloads.install_dns(kube)
        results = pool.map(lambda spec: passes(kube, program, *spec), specs)
        failed = [text for (text, _), has_passed in zip(specs, results) if not has_passed]
        step(f"[sig-network] conformance of Kubernetes {cache.KUBERNETES}: "
             f"{len(specs) - len(failed)} of {len(specs)} passed")
        assert failed == []
