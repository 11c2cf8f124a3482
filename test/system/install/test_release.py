# SPDX-License-Identifier: Apache-2.0
"""What deploy/release refuses, and that its directory is complete or absent. The builders are
fakes (tagged.py); the real ones have their own tests, and image-push tries --push."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile

import pytest

from wefttest import step
from wefttest.install.tagged import SOURCE, TAG, VERSION, Repository

pytestmark = pytest.mark.slow


def release(repository, *argv, **env):
    return subprocess.run([repository.program, *argv], env={**os.environ, **env}, text=True,
                          capture_output=True, check=False, umask=0o077)


def must_refuse(repository, why, *argv, **env):
    done = release(repository, *(argv or [TAG]), **env)
    assert done.returncode == 1 and why in " ".join(done.stderr.split()) and not done.stdout, (
        f"not refused with '{why}': {done}")
    assert not os.path.exists(repository.out), f"refused with '{why}', and yet there is a release"


def check_checkout(repository):
    must_refuse(repository, "there is no tag v9", "v9")
    must_refuse(repository, "is not REGISTRY/NAME", TAG, "--push", "weft")
    for name in ("forgotten.c", "meson.build"):
        repository.write(name, "new")
        must_refuse(repository, f"{name} is not committed")
        repository.git("stash", "--include-untracked")
    repository.tag("v9")
    must_refuse(repository, f"{TAG} is not checked out")
    must_refuse(repository, f"version.h says {VERSION}", "v9")
    step("a dirty tree, a missing tag, another commit and a wrong tag are refused")


def check_versions(repository):
    for name, old, new, said in (("meson.build", VERSION, "0.0.1", "0.0.1"),
                                 ("deploy/kubernetes/reset.yaml", VERSION, "0.0.1", "0.0.1"),
                                 ("deploy/chart/Chart.yaml", VERSION, "0.0.1", "0.0.1"),
                                 ("CHANGELOG.md", VERSION, "0.0.1", "0.0.1"),
                                 ("CHANGELOG.md", "Unreleased", "Unreleased\nNew.", "Unreleased")):
        before = repository.read(name)
        repository.write(name, before.replace(old, new, 1))
        repository.tag()
        must_refuse(repository, f"{name} says {said}")
        repository.write(name, before)
    repository.tag()
    step("a file that names another version is refused")


def check_interrupted(repository, tmp):
    must_refuse(repository, "deploy/tarball/build failed", FAKE_FAILS="tarballarm64")
    fifo = os.path.join(tmp, "fifo")
    os.mkfifo(fifo)
    with subprocess.Popen([repository.program, TAG], stderr=subprocess.DEVNULL,
                          env={**os.environ, "FAKE_WAIT": fifo, "TMPDIR": tmp}) as first:
        with open(fifo, encoding="ascii") as f:
            builder = int(f.read())
        try:
            must_refuse(repository, "another release is being built")
        finally:
            first.kill()
            os.kill(builder, signal.SIGKILL)
    assert os.listdir(os.path.dirname(repository.out)) == [], "what kill -9 leaves"
    step("a failed builder, a second release at once and kill -9 leave nothing")


def check_whole(repository):
    done = release(repository, TAG, WEFT_BUILD="/stale", CFLAGS="-O0")
    assert (done.returncode, done.stdout) == (0, repository.out + "\n"), done.stderr
    assert "lack Debian's updates of glibc" in " ".join(done.stderr.split()), "no warning"
    checked = subprocess.run(["sha256sum", "--strict", "--check", "SHA256SUMS"], text=True,
                             cwd=repository.out, stdout=subprocess.PIPE, check=True).stdout
    names = set(os.listdir(repository.out))
    assert {line.partition(":")[0] for line in checked.splitlines()} == names - {"SHA256SUMS"}, (
        "the files with a checksum")
    wanted = {f"weft-{VERSION}.tar.gz", f"weft-{VERSION}.tgz", "weft.yaml", "reset.yaml",
              "SOURCES.md"} | {
        name for arch in ("amd64", "arm64") for name in
        (f"fake-deb-{arch}", f"fake-tarball-{arch}", f"weft-{VERSION}-image-{arch}.tar",
         f"weft-{VERSION}-image-{arch}.cdx.json")}
    assert wanted <= names, f"the release lacks {wanted - names}"
    assert "/glibc/1%3A2%2Barm64/\n" in repository.read(f"{repository.out}/SOURCES.md"), (
        "SOURCES.md does not lead to the libraries' source")
    assert (repository.read(f"{repository.out}/weft.yaml") ==
            repository.read("deploy/kubernetes/weft.yaml")), "the manifest without --push"
    sums = repository.read(f"{repository.out}/SHA256SUMS")
    assert "exists" in release(repository, TAG).stderr, "a release is overwritten"
    shutil.rmtree(repository.out)
    release(repository, TAG, TZ="Asia/Kathmandu")
    assert repository.read(f"{repository.out}/SHA256SUMS") == sums, "the second release"
    step("the release is complete, and the same when made again")


def check_signed(repository, tmp):
    def shell(line):
        return subprocess.run(line, shell=True, cwd=repository.out, capture_output=True,
                              check=False).returncode
    page = repository.read(os.path.join(SOURCE, "docs/internals/releasing.md"))
    verify, = (line for line in page.splitlines() if line.startswith("ssh-keygen -Y"))
    shell(f"ssh-keygen -t ed25519 -N '' -f {tmp}/key")
    shutil.rmtree(repository.out)
    assert "cannot sign" in release(repository, TAG, "--sign", f"{tmp}/none").stderr, "a wrong key"
    release(repository, TAG, "--sign", f"{tmp}/key")
    assert shell(f"echo weft $(cat {tmp}/key.pub) >signers; {verify}") == 0, "the verification"
    assert shell(f"echo >>weft.yaml; {verify}"), "a changed file passes"
    assert shell(f"sha256sum weft.yaml >SHA256SUMS; {verify}"), "changed checksums pass"
    step("the documented command verifies a signed release, and no changed one")


def run_steps():
    with tempfile.TemporaryDirectory() as tmp:
        repository = Repository(os.path.join(os.path.realpath(tmp), "weft"))
        check_checkout(repository)
        check_versions(repository)
        check_interrupted(repository, tmp)
        check_whole(repository)
        check_signed(repository, tmp)


def test_release():
    try:
        run_steps()
    except AssertionError as error:
        sys.exit(f"FAILED: {error}")
