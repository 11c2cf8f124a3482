# SPDX-License-Identifier: Apache-2.0
"""What deploy/packaging/release refuses, and that its directory is complete or absent. The builders
are fakes (tagged.py); the real ones have their own tests, and image/test_push.py tries --push."""

import os
import pathlib
import shutil
import signal
import subprocess

import pytest

from wefttest import SOURCE
from wefttest.install.tagged import TAG, VERSION, Repository, make_key

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.5)]


@pytest.fixture
def repository(tmp_path):
    return Repository(str(tmp_path.resolve() / "weft"))


def release(repository, *argv, **env):
    return subprocess.run([repository.program, *argv], env={**os.environ, **env}, text=True,
                          capture_output=True, check=False, umask=0o077)


def refusal(repository, *argv, **env):
    """Returns the reason, in one line."""
    done = release(repository, *argv, **env)
    assert (done.returncode, done.stdout) == (1, ""), done.stderr
    assert not os.path.exists(repository.out)
    return " ".join(done.stderr.split())


def test_missing_tag_is_refused(repository):
    assert "git tag -a v9" in refusal(repository, "v9")


def test_image_name_without_a_registry_is_refused(repository):
    assert "REGISTRY/NAME" in refusal(repository, TAG, "--push", "weft")


@pytest.mark.parametrize("name", ["forgotten.c", "meson.build"])
def test_uncommitted_file_is_refused(repository, name):
    repository.write(name, "new")
    reason = refusal(repository, TAG)
    assert name in reason and "git status" in reason


def test_other_commit_is_refused(repository):
    repository.tag("v9")
    assert f"git checkout {TAG}" in refusal(repository, TAG)


def test_tag_of_another_version_is_refused(repository):
    repository.tag("v9")
    reason = refusal(repository, "v9")
    assert "version.h" in reason and VERSION in reason


@pytest.mark.parametrize("name, old, new", [
    ("meson.build", VERSION, "0.0.1"),
    ("deploy/kubernetes/reset.yaml", VERSION, "0.0.1"),
    ("deploy/chart/Chart.yaml", VERSION, "0.0.1"),
    ("CHANGELOG.md", VERSION, "0.0.1"),
    ("CHANGELOG.md", "Unreleased", "Unreleased\nNew."),
])
def test_file_with_another_version_is_refused(repository, name, old, new):
    repository.write(name, repository.read(name).replace(old, new, 1))
    repository.tag()
    reason = refusal(repository, TAG)
    assert name in reason and new.split()[0] in reason


def test_failed_builder_leaves_no_release(repository):
    reason = refusal(repository, TAG, FAKE_FAILS="tarballarm64")
    assert "deploy/packaging/tarball/build" in reason.partition("the fake fails")[2]
    assert os.listdir(os.path.dirname(repository.out)) == []


def test_running_release_excludes_another_and_can_be_killed(repository, tmp_path):
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)
    with subprocess.Popen([repository.program, TAG], stderr=subprocess.DEVNULL,
                          env={**os.environ, "FAKE_WAIT": fifo, "TMPDIR": tmp_path}) as first:
        builder = int(fifo.read_text())
        try:
            assert "another release" in refusal(repository, TAG)
        finally:
            first.kill()
            os.kill(builder, signal.SIGKILL)
    assert os.listdir(os.path.dirname(repository.out)) == []
    assert release(repository, TAG).returncode == 0


def test_release_is_complete(repository):
    done = release(repository, TAG, WEFT_BUILD="/stale", CFLAGS="-O0")
    assert (done.returncode, done.stdout) == (0, repository.out + "\n"), done.stderr
    assert "WARNING" in done.stderr and "glibc" in done.stderr, "the fakes' glibcs differ"
    checked = subprocess.check_output(["sha256sum", "--strict", "--check", "SHA256SUMS"],
                                      text=True, cwd=repository.out)
    names = set(os.listdir(repository.out))
    assert {line.partition(":")[0] for line in checked.splitlines()} == names - {"SHA256SUMS"}
    assert {f"weft-{VERSION}.tar.gz", f"weft-{VERSION}.tgz", "weft.yaml", "reset.yaml",
            "SOURCES.md"} <= names
    for arch in ("amd64", "arm64"):
        assert {f"fake-deb-{arch}", f"fake-tarball-{arch}", f"weft-{VERSION}-image-{arch}.tar",
                f"weft-{VERSION}-image-{arch}.cdx.json"} <= names
    assert "/glibc/1%3A2%2Barm64/\n" in repository.read(f"{repository.out}/SOURCES.md")
    assert (repository.read(f"{repository.out}/weft.yaml") ==
            repository.read("deploy/kubernetes/weft.yaml"))


def test_release_is_not_overwritten_and_is_reproducible(repository):
    release(repository, TAG, WEFT_BUILD="/stale", CFLAGS="-O0")
    sums = repository.read(f"{repository.out}/SHA256SUMS")
    again = release(repository, TAG)
    assert again.returncode == 1 and f"weft-{VERSION} exists" in " ".join(again.stderr.split())
    shutil.rmtree(repository.out)
    release(repository, TAG, TZ="Asia/Kathmandu")
    assert repository.read(f"{repository.out}/SHA256SUMS") == sums


def test_missing_key_is_refused(repository):
    assert "/no/such/key" in refusal(repository, TAG, "--sign", "/no/such/key")


def test_fork_without_a_key_is_told_so(repository):
    done = subprocess.run([f"{repository.top}/deploy/packaging/publish"], text=True, check=False,
                          capture_output=True, env={**os.environ, "RELEASE_KEY": ""})
    assert done.returncode == 1 and "RELEASE_KEY" in done.stderr


def test_documented_command_verifies_only_an_unchanged_release(repository, tmp_path):
    def works(line):
        return subprocess.run(line, shell=True, cwd=repository.out, check=False,
                              env={**os.environ, "GNUPGHOME": tmp_path}).returncode == 0
    page = pathlib.Path(SOURCE, "docs/internals/releasing.md").read_text()
    verify, = (line for line in page.splitlines() if line.startswith("gpg --dearmor"))
    release(repository, TAG, "--sign", make_key(tmp_path))
    assert works(verify)
    assert not works(f"echo >>weft.yaml; {verify}")
    assert not works(f"sha256sum weft.yaml >SHA256SUMS; {verify}")
