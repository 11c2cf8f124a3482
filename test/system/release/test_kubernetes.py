# SPDX-License-Identifier: Apache-2.0
"""A cluster made by kubeadm pulls Weft from a registry: first the image of a release, which is
upgraded and rolled back, and then one that its operator pushes while following the tutorial."""

import os
import shutil

import pytest

from weftbuild import archive, caches
from wefttest import build_directory, traffic, wait_until
from wefttest.install import rehearsal
from wefttest.install.blocks import Manual
from wefttest.install.rehearsal import LATER, THIS
from wefttest.kube import chart, networks, weft
from wefttest.kube.kubeadm import Kubeadm
from wefttest.kube.kubernetes import WAIT_S
from wefttest.kube.sample import NAMESPACE, Sample

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(3000)]

APPLETS = ("httpd", "sleep", "timeout", "wget")
TUTORIAL = "docs/tutorials/kubernetes.md"


@pytest.fixture(scope="module")
def kube(tmp_path_factory):
    published = shutil.copytree(rehearsal.releases(), tmp_path_factory.mktemp("server") / "files")
    with Kubeadm("1.34.3", "10.244.0.0/16") as made:
        made.join(made.node("n2"))
        rehearsal.serve(made.outside, published)
        for node in made.nodes:
            node.write("/etc/ssl/certs/registry.crt", (published / "ca.crt").read_text())
        archive.write_image(made.path("busybox.tar"), "docker.io/library/busybox:stable",
                            {"/bin/busybox": shutil.which("busybox")},
                            {f"/bin/{name}": "busybox" for name in APPLETS})
        networks.load_image(made, made.path("busybox.tar"))
        yield made


@pytest.fixture(scope="module")
def shell(kube):
    return chart.HelmShell(kube)


@pytest.fixture(scope="module")
def manual():
    return Manual()


@pytest.fixture(scope="module")
def follow(shell, manual):
    """Types a block of the tutorial. Its files go to the shell's directory, not to this host."""
    os.mkdir(f"{shell.home}/bin")

    def type_block(first_words):
        text = manual.take(TUTORIAL, first_words).replace("/usr/local/bin", "bin").replace(
            "REGISTRY/weft", f"{rehearsal.REGISTRY}/weft --out build-packages")
        return shell.type(f"export SSL_CERT_FILE={rehearsal.releases()}/ca.crt PATH=$PWD/bin:$PATH "
                          f"WEFT_BUILD={build_directory()} WEFT_CROSS_CACHE={caches.root('cross')}"
                          f"\n{text}")
    return type_block


def apply_release(kube, shell, version):
    shell.type(f"kubectl apply -f {rehearsal.url(version)}/weft.yaml")
    weft.wait_rolled_out(kube)
    weft.wait_well(kube)
    for pod in weft.agent_pods(kube).values():
        assert version in weft.weftctl(kube, "--version", pod=pod).stdout


def test_release_is_pulled(kube, shell):
    apply_release(kube, shell, THIS)


def test_upgrade_and_rollback_lose_no_packet(kube, shell):
    app = Sample(kube)
    app.assert_policy_works()
    with traffic.Stream(app.web, app.db, rate=100) as stream:
        for version in (LATER, THIS):
            apply_release(kube, shell, version)
            assert not app.source_seen(app.other)
        stream.assert_no_loss()


def test_release_is_removed(shell):
    """CoreDNS loses its network, so its pods are replaced for the next installation."""
    shell.type(f"""kubectl -n {NAMESPACE} delete pods --all --now
                   kubectl delete -f {rehearsal.url(THIS)}/weft.yaml
                   kubectl apply -f {rehearsal.url(THIS)}/reset.yaml
                   kubectl -n weft-reset rollout status ds/weft-reset
                   kubectl delete -f {rehearsal.url(THIS)}/reset.yaml
                   kubectl -n kube-system delete pods --force -l k8s-app=kube-dns""")


def test_tutorial_installs_weft(follow):
    follow("deploy/packaging/image/push")
    follow("kubectl apply -f weft.yaml")
    assert follow("install").startswith("all is well")


def test_tutorial_connects_pods(kube, follow):
    follow("kubectl run")
    # CoreDNS is new, and kube-proxy learns of it some time after it is ready.
    wait_until(lambda: kube.kubectl("exec", "friend", "--", "timeout", "5", "wget", "-qO-",
                                    "http://web/hostname", check=False).stdout,
               WAIT_S, "the name of the Service", poll_s=1)
    assert follow("kubectl exec friend -- wget -qO-").split() == ["web", "web"]


def test_tutorial_refuses_the_stranger(kube, follow, manual):
    follow("kubectl apply -f - ")
    explain = manual.take(TUTORIAL, "kubectl weft policy explain").split()[2:]
    weft.wait_answer(kube, explain, code=3)
    assert follow("kubectl exec friend -- timeout").split() == ["web", "blocked"]


def test_tutorial_cleans_up(kube, follow, manual):
    follow("kubectl delete --now")
    follow("kubectl delete -f")
    assert [link for node in kube.nodes for link in node.weft_links()] == []
    assert manual.left(TUTORIAL) == []
