# SPDX-License-Identifier: Apache-2.0
"""deploy/image/push against Debian's registry, with TLS and a password; containerd then pulls by
the printed name. The arm64 archive is a stand-in with one text file: test/vm has the real one.
The same for deploy/release --push, with fake builders."""

import base64
import json
import os
import re
import shutil
import subprocess
import tempfile

import pytest

from weftbuild.archive import write_image
from wefttest import SOURCE, Skip, step, wait_until
from wefttest.install import tagged
from wefttest.kube import chart, containerd
from wefttest.place import Space
from wefttest.shared.kube_image_import import build_image

pytestmark = [pytest.mark.root, pytest.mark.slow]

PUSH = os.path.join(SOURCE, "deploy/image/push")
# Not localhost: containerd would not use TLS there.
HOST, USER, PASSWORD = "192.0.2.1:5000", "releaser", "for-this-test"
BCRYPT = "$2b$04$iF5WDjiLapO7vqt7vdPUrOLd2wHF6fVrEdQHldWtZNN1lkEjKW7ZW"  # of PASSWORD
SETUP = """
ip link set lo up
ip addr add 192.0.2.1/32 dev lo
mount -t tmpfs -o mode=755 "$0" /run
mount -t tmpfs "$0" /var/lib
mkdir /run/image /run/home /run/home/.docker
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test \\
	-addext subjectAltName=IP:192.0.2.1 -keyout /run/key -out /run/certificate 2>/dev/null
"""
REGISTRY = {"version": 0.1, "storage": {"filesystem": {"rootdirectory": "/var/lib/registry"}},
            "http": {"addr": HOST, "tls": {"certificate": "/run/certificate", "key": "/run/key"}},
            "auth": {"htpasswd": {"realm": "test", "path": "/run/passwords"}}}
STRANGER = {"HOME": "/run/home"}
TRUSTING = {**STRANGER, "SSL_CERT_FILE": "/run/certificate"}


def must_refuse(space, why, *argv, env=None):
    done = space.run(PUSH, *argv, env=env or TRUSTING, check=False)
    assert (done.returncode == 1 and why in done.stderr and done.stderr.count("\n") == 1
            and not done.stdout), f"not refused in one line with '{why}': {done}"
    print(done.stderr, end="")


def check_refusals(space, tmp, archive):
    other, damaged = os.path.join(tmp, "other.tar"), os.path.join(tmp, "damaged.tar")
    write_image(other, "localhost/weft:other", {"/a": b"a"}, architecture="arm64")
    with open(other, "rb") as f, open(damaged, "wb") as out:
        out.write(f.read().replace(b"deploy/image", b"deploy/imago"))
    for ref in ("weft", "you/weft:1", f"{HOST}/Weft", f"{HOST}/weft@sha256:00", HOST):
        must_refuse(space, "is not REGISTRY/NAME", ref, archive)
    must_refuse(space, "same architecture", f"{HOST}/weft", archive, archive)
    must_refuse(space, "different images", f"{HOST}/weft", archive, other)
    must_refuse(space, "is damaged", f"{HOST}/weft", damaged)
    must_refuse(space, "no image archive", f"{HOST}/weft", PUSH)
    must_refuse(space, "that the registry runs", "localhost:1/weft", other)
    must_refuse(space, "put its CA", f"{HOST}/weft", other, env=STRANGER)
    must_refuse(space, f"skopeo login {HOST}", f"{HOST}/weft", other)
    step("bad names and archives, an unknown CA and a missing password are refused")


def log_in(space):
    """The file that `docker login` leaves."""
    secret = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    space.run("tee", "/run/home/.docker/config.json",
              stdin=json.dumps({"auths": {HOST: {"auth": secret}}}))


def pull(space, name):
    """{architecture: digest}"""
    space.run(*containerd.ctr("images", "pull", "--user", f"{USER}:{PASSWORD}", "--tlscacert",
                              "/run/certificate", "--snapshotter", "overlayfs", name))
    digest = name.partition("@")[2]
    index = space.json(*containerd.ctr("content", "get", digest))
    return {entry["platform"]["architecture"]: entry["digest"] for entry in index["manifests"]}


def check_pull(space, name, digests):
    assert pull(space, name) == digests, "the index that containerd has pulled"
    space.run(*containerd.ctr("images", "mount", "--snapshotter", "overlayfs", name, "/run/image"))
    step("pulled: " + space.run("chroot", "/run/image", "/usr/sbin/weftd", "--version").strip())


def check_push(space, tmp):
    own, foreign = os.path.join(tmp, "own.tar"), os.path.join(tmp, "foreign.tar")
    ref, arch, digest = build_image(own)
    stand_in = write_image(foreign, ref, {"/stand-in": b"yes"},
                           architecture="amd64" if arch == "arm64" else "arm64")
    check_refusals(space, tmp, own)
    log_in(space)
    name = space.run(PUSH, f"{HOST}/team/weft", own, foreign, env=TRUSTING).strip()
    assert name.startswith(f"{HOST}/team/weft:{ref.rpartition(':')[2]}@sha256:"), f"printed: {name}"
    assert space.run(PUSH, f"{HOST}/team/weft", foreign, own, env=TRUSTING).strip() == name, (
        "pushed again, in the other order")
    step(f"pushed {name}")
    space.run(PUSH, f"{HOST}/team/weft", foreign, env=TRUSTING)  # the tag moves, the digest stays
    check_pull(space, name, {arch: digest, stand_in.architecture: stand_in.digest})


def check_release(space, tmp):
    repository = tagged.Repository(os.path.join(os.path.realpath(tmp), "weft"))
    argv = (repository.program, tagged.TAG, "--push", f"{HOST}/released")
    done = space.run(*argv, env=STRANGER, check=False)
    assert "put its" in done.stderr and "deploy/deb/build" not in done.stderr, (
        f"an unknown CA is not refused before the builds: {done}")
    done = space.run(*argv, env={**TRUSTING, "HOME": "/nonexistent"}, check=False)
    assert (done.returncode == 1 and "unauthorized" in done.stderr
            and not os.path.exists(repository.out)), f"a release without a password: {done}"
    space.run(*argv, env=TRUSTING)
    texts = [repository.read(f"{repository.out}/{name}") for name in ("weft.yaml", "reset.yaml")]
    texts.append(chart.render(source=f"{repository.out}/weft-{tagged.VERSION}.tgz").stdout)
    assert "image: " in texts[-1], "helm cannot render the chart of the release"
    assert not any("localhost/weft" in text or "Policy: Never" in text for text in texts), (
        "a manifest would not pull its image")
    name, = {name for text in texts for name in re.findall(r"image: (\S+)", text)}
    assert sorted(pull(space, name)) == ["amd64", "arm64"], f"the architectures of {name}"
    step(f"the manifests of a release name {name}")


def test_image_push():
    for program in ("containerd", "ctr", "skopeo", "docker-registry"):
        if not shutil.which(program):
            raise Skip(f"{program} is not installed: deploy/install-packages kube push registry")
    run_id = os.environ.get("WEFT_RUN_ID", f"push{os.getpid()}")
    space, servers = Space("registry", f"weft-{run_id}-registry", SETUP), []
    try:
        for name, text in (("config.toml", containerd.config()), ("registry", json.dumps(REGISTRY)),
                           ("passwords", f"{USER}:{BCRYPT}\n")):
            space.run("tee", f"/run/{name}", stdin=text)
        for argv in (("containerd", "-c", "/run/config.toml"),
                     ("docker-registry", "serve", "/run/registry")):
            servers.append(space.popen(*argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        wait_until(lambda: all(place in space.run("ss", "-ltxn")
                               for place in (":5000", containerd.SOCKET + " ")),
                   60, "the registry and containerd listen", servers, poll_s=0.2)
        with tempfile.TemporaryDirectory() as tmp:
            check_push(space, tmp)
            check_release(space, tmp)
    finally:
        space.destroy()
        for server in servers:
            server.wait()
