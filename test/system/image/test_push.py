# SPDX-License-Identifier: Apache-2.0
"""deploy/packaging/image/push and deploy/packaging/release --push against Debian's registry, with
TLS and a password. containerd then pulls by the printed name. The archive of the other architecture
is a stand-in with one text file (kernel/test_arm64.py has the real one), and the release has fake
builders."""

import base64
import json
import os
import re
import shutil
import subprocess

import pytest

from weftbuild.archive import write_image
from wefttest import SOURCE, image, wait_until
from wefttest.install import tagged
from wefttest.kube import chart
from wefttest.kube.containerd import ctr

pytestmark = [pytest.mark.root, pytest.mark.slow]

PUSH = os.path.join(SOURCE, "deploy/packaging/image/push")
# Not localhost: containerd would not use TLS there.
REGISTRY, USER, PASSWORD = "192.0.2.1:5000", "releaser", "for-this-test"
BCRYPT = "$2b$04$iF5WDjiLapO7vqt7vdPUrOLd2wHF6fVrEdQHldWtZNN1lkEjKW7ZW"  # of PASSWORD
SETUP = """
ip link set lo up
ip addr add 192.0.2.1/32 dev lo
mkdir -p /run/home/.docker
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test \\
	-addext subjectAltName=IP:192.0.2.1 -keyout /run/key -out /run/certificate
"""
CONFIG = {"version": 0.1, "storage": {"filesystem": {"rootdirectory": "/var/lib/registry"}},
          "http": {"addr": REGISTRY, "tls": {"certificate": "/run/certificate", "key": "/run/key"}},
          "auth": {"htpasswd": {"realm": "test", "path": "/run/passwords"}}}
# The environments of three users.
WITHOUT_CA = {"HOME": "/run/home"}
LOGGED_IN = {**WITHOUT_CA, "SSL_CERT_FILE": "/run/certificate"}
WITHOUT_PASSWORD = {**LOGGED_IN, "HOME": "/nonexistent"}


@pytest.fixture(scope="module", autouse=True)
def registry(host):
    if not (shutil.which("skopeo") and shutil.which("docker-registry")):
        pytest.skip("skopeo or the registry is missing: run "
                    "deploy/packaging/install-packages push registry")
    host.run("sh", "-ec", SETUP)
    secret = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    login = {"auths": {REGISTRY: {"auth": secret}}}
    for name, text in (("registry", json.dumps(CONFIG)), ("passwords", f"{USER}:{BCRYPT}\n"),
                       ("home/.docker/config.json", json.dumps(login))):
        host.run("tee", f"/run/{name}", stdin=text)
    with host.popen("docker-registry", "serve", "/run/registry", stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL) as server:
        try:
            wait_until(lambda: ":5000" in host.run("ss", "-ltn"), 60, "the registry", [server])
            yield
        finally:
            server.kill()


@pytest.fixture(scope="module")
def archives(tmp_path_factory):
    """A directory with small archives: one.tar, other.tar of another name, and damaged.tar."""
    directory = tmp_path_factory.mktemp("archives")
    for name, architecture in (("one", "amd64"), ("other", "arm64")):
        write_image(str(directory / f"{name}.tar"), f"localhost/weft:{name}", {"/a": b"a"},
                    architecture=architecture)
    (directory / "damaged.tar").write_bytes(
        (directory / "other.tar").read_bytes().replace(b"packaging/image", b"packaging/imago"))
    (directory / "text.tar").write_text("no archive\n")
    return directory


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    return tagged.Repository(str(tmp_path_factory.mktemp("release").resolve() / "weft"))


def pull(host, name):
    """{architecture: digest}"""
    host.run(*ctr("images", "pull", "--user", f"{USER}:{PASSWORD}", "--tlscacert",
                  "/run/certificate", "--snapshotter", "overlayfs", name))
    index = host.json(*ctr("content", "get", name.partition("@")[2]))
    return {entry["platform"]["architecture"]: entry["digest"] for entry in index["manifests"]}


def release(host, repository, env):
    return host.run(repository.program, tagged.TAG, "--push", f"{REGISTRY}/released", env=env,
                    check=False)


def refusal(host, archives, target, names, env):
    """The one line of a push that must fail."""
    done = host.run(PUSH, target, *(archives / f"{name}.tar" for name in names), env=env,
                    check=False)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (1, "", 1), done.stderr
    return done.stderr.replace(f"{archives}/", "")


@pytest.mark.parametrize("target", ["weft", "you/weft:1", f"{REGISTRY}/Weft",
                                    f"{REGISTRY}/weft@sha256:00", REGISTRY])
def test_bad_name_is_refused(host, archives, target):
    assert "REGISTRY/NAME" in refusal(host, archives, target, ["one"], LOGGED_IN)


@pytest.mark.parametrize("names", ["one one", "one other", "damaged", "text"])
def test_bad_archives_are_refused(host, archives, names, screen):
    screen(refusal(host, archives, f"{REGISTRY}/weft", names.split(), LOGGED_IN))


@pytest.mark.parametrize("target, env, hint", [
    pytest.param("localhost:1", LOGGED_IN, "that the registry runs", id="no registry"),
    pytest.param(REGISTRY, WITHOUT_CA, " CA", id="unknown CA"),
    pytest.param(REGISTRY, WITHOUT_PASSWORD, f"skopeo login {REGISTRY}", id="no password")])
def test_failed_push_gives_a_hint(host, archives, target, env, hint):
    assert hint in refusal(host, archives, f"{target}/weft", ["other"], env)


def test_containerd_pulls_by_the_printed_name(host, tmp_path):
    def push(*paths):
        manifest = host.run(PUSH, f"{REGISTRY}/team/weft", *paths, "--out=/run/out", env=LOGGED_IN)
        name, = set(re.findall(r"image: (\S+)", manifest))
        return name
    own, foreign = image.build(tmp_path / "own.tar"), str(tmp_path / "foreign.tar")
    stand_in = write_image(foreign, own.name, {"/stand-in": b"yes"},
                           architecture="amd64" if own.architecture == "arm64" else "arm64")
    name = push(own.path, foreign)
    assert name.startswith(f"{REGISTRY}/team/weft:{own.name.rpartition(':')[2]}@sha256:")
    assert push(foreign, own.path) == name
    push(foreign)  # The tag moves, and the digest stays.
    assert pull(host, name) == {own.architecture: own.digest,
                                stand_in.architecture: stand_in.digest}
    host.run(*ctr("images", "mount", "--snapshotter", "overlayfs", name, "/run/image"))
    host.run("chroot", "/run/image", "/usr/sbin/weftd", "--version")


def test_release_refuses_an_unknown_ca_before_it_builds(host, repository):
    said = release(host, repository, WITHOUT_CA).stderr
    assert " CA" in said and "deploy/packaging/deb/build" not in said


def test_release_without_a_password_leaves_no_files(host, repository):
    done = release(host, repository, WITHOUT_PASSWORD)
    assert done.returncode == 1 and "unauthorized" in done.stderr
    assert not os.path.exists(repository.out)


def test_manifests_of_a_release_name_the_pushed_image(host, repository):
    done = release(host, repository, LOGGED_IN)
    assert done.returncode == 0, done.stderr
    texts = [repository.read(f"{repository.out}/{name}") for name in ("weft.yaml", "reset.yaml")]
    texts.append(chart.render(source=f"{repository.out}/weft-{tagged.VERSION}.tgz"))
    for text in texts:
        assert "image: " in text
        assert "localhost/weft" not in text and "Policy: Never" not in text
    name, = {name for text in texts for name in re.findall(r"image: (\S+)", text)}
    assert sorted(pull(host, name)) == ["amd64", "arm64"]
