# SPDX-License-Identifier: Apache-2.0
"""podman and Docker follow docs/install/build.md, with a base image that is made here. No registry
is used, and each has a storage of its own, in a mount namespace."""

import json
import os
import shutil
import stat
import subprocess
import tarfile

import pytest

from weftbuild.archive import write_image
from wefttest import SOURCE, lint
from wefttest.install import fresh
from wefttest.install.blocks import blocks_of
from wefttest.kube import conda
from wefttest.runtimes import parts, releases

pytestmark = pytest.mark.root

PAGE = "docs/install/build.md"

# crun refuses hybrid control groups. The default limits need CAP_SYS_RESOURCE.
CONFIG = """
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
"""
# $0: a directory for the storage. The rest of what the engine writes ends with the namespace.
STORAGE = """
mkdir -p "$0/lib" "$0/tmp"
mount --bind "$0/lib" /var/lib
mount --bind "$0/tmp" /var/tmp
mount -t tmpfs engine /run
mount -t tmpfs engine /dev/shm
"""
# Only apt needs the network.
SCRIPT = STORAGE + """
{start}
{engine} image inspect localhost/base >/dev/null || {engine} import {base} localhost/base >&2
docker() {{
	case $1 in
	build) shift; {engine} build --network=host --build-arg BASE=localhost/base "$@" >&2 ;;
	*) {engine} "$@" ;;
	esac
}}
"""
# dockerd ends with the namespace's first process.
DOCKERD = """
export PATH={programs}:$PATH DOCKER_CONFIG=/run/client
mkdir -p /run/client/cli-plugins
dockerd {options} --iptables=false --ip-forward=false --log-level=error >&2 \\
	--exec-opt=native.cgroupdriver=cgroupfs --default-ulimit=nofile=1024:1024 &
until docker info >/dev/null 2>&1; do kill -0 $!; sleep 0.2; done
"""
# In place of the scripts that install Debian's packages and compile for a quarter of an hour.
STAND_INS = {"install-packages": "", "build": """
mkdir -p "$2" blobs/sha256
tar -cf blobs/sha256/layer deploy
tar -cf "$2/weft-0-image-any.tar" blobs
echo package >"$2/weft_0_any.deb"
"""}


def start_docker(release, has_buildx, options=""):
    script = DOCKERD.format(programs=releases.programs(release), options=options)
    if has_buildx:
        plugin = f"{conda.programs('docker-buildx', '0.34.1')}/docker-buildx"
        script += f"ln -s {plugin} /run/client/cli-plugins/\n"
    return script


def script_for(engine):
    base = fresh.archive("bookworm")
    if engine == "docker":
        # Without a bridge, dockerd leaves this machine's network as it is.
        start = start_docker("trixie", has_buildx=True, options="--bridge=none")
        return SCRIPT.format(engine="command docker", base=base, start=start)
    parts.installed("image podman", "podman", "runc")
    return SCRIPT.format(engine="podman", base=base, start="")


def check_out(directory, script, only=""):
    made = directory / "weft"
    (directory / "script").write_text(script)
    (directory / "containers.conf").write_text(CONFIG)
    for name in (name for name in lint.all_files() if name.startswith(only)):
        (made / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(f"{SOURCE}/{name}", made / name, follow_symlinks=False)
    return made


def run(sources, commands, *unshare):
    return subprocess.check_output(
        ["unshare", "--mount-proc", "--pid", "--kill-child", *unshare, "sh", "-ec",
         (sources.parent / "script").read_text() + commands, sources.parent],
        cwd=sources, stdin=subprocess.DEVNULL, text=True,
        env={**os.environ, "CONTAINERS_CONF": sources.parent / "containers.conf"})


def command(words):
    line, = (line for text in blocks_of(PAGE) for line in text.splitlines() if words in line)
    return line + "\n"


def copying_out():
    block, = (text for text in blocks_of(PAGE) if "docker cp" in text)
    return block


def read_image(path):
    """Returns the settings and the files of an archive with one layer."""
    with tarfile.open(path) as archive:
        manifest, = json.load(archive.extractfile("manifest.json"))
        config = json.load(archive.extractfile(manifest["Config"]))["config"]
        name, = manifest["Layers"]
        with tarfile.open(fileobj=archive.extractfile(name)) as layer:
            files = {one.name: (stat.S_IMODE(one.mode), one.uid, one.linkname,
                                one.isfile() and layer.extractfile(one).read()) for one in layer}
    return manifest["RepoTags"], config["Entrypoint"], sorted(config["Env"]), files


def test_every_copy_of_the_command_is_the_same():
    copies = {line.strip("# ") for name in lint.all_files()
              if name.endswith((".md", "Containerfile"))
              for line in lint.read(name).splitlines() if "--target packages" in line}
    assert copies == {command("--target packages").strip()}


@pytest.mark.slow
class TestWithStandIns:
    """The engines, the commands and the Containerfile are real, but nothing is compiled: busybox
    stands in for Debian's image, and STAND_INS for the two scripts that the Containerfile runs."""

    def prepare(self, directory, start, engine="docker"):
        parts.installed("image", "busybox")
        write_image(directory / "base.tar", "docker.io/library/debian:12",
                    {"/bin/busybox": shutil.which("busybox")},
                    {f"/bin/{name}": "busybox" for name in ("sh", "mkdir", "tar", "ls", "head")})
        made = check_out(directory, f'{STORAGE}{start}{engine} load -i "$0/base.tar"\n',
                         only=("deploy/", ".dockerignore"))
        for name, text in STAND_INS.items():
            (made / "deploy/packaging" / name).write_text(f"#!/bin/sh -e\n{text}")
        return made

    def type(self, sources, commands):
        """The engine may make its bridge, because it has a network of its own."""
        return run(sources, commands, "--net")

    @pytest.mark.parametrize("release, has_buildx", [("bookworm", False), ("trixie", True)])
    def test_docker_gives_the_packages(self, tmp_path, release, has_buildx):
        """Without BuildKit, the Docker 20.10 of Debian 12 ignores -o and reports success."""
        sources = self.prepare(tmp_path, start_docker(release, has_buildx))
        self.type(sources, command("--target packages"))
        assert list(sources.glob("build-packages/weft_*.deb"))

    def test_podman_gives_the_packages(self, tmp_path):
        parts.installed("image podman", "podman", "runc")
        sources = self.prepare(tmp_path, "", "podman")
        self.type(sources, command("--target packages").replace("docker", "podman"))
        assert list(sources.glob("build-packages/weft_*.deb"))

    def test_newer_docker_asks_for_buildx_and_can_do_without(self, tmp_path):
        sources = self.prepare(tmp_path, start_docker("trixie", has_buildx=False))
        build = command("--target packages").strip()
        said = self.type(sources, f"if {build} 2>&1; then exit 1; fi")
        assert "buildx component is missing" in said
        self.type(sources, copying_out())
        assert list(sources.glob("build-packages/weft_*.deb"))


@pytest.mark.search("builds")
@pytest.mark.story
@pytest.mark.time_limit(1800)
class TestWholeBuild:
    @pytest.fixture(scope="class", params=["podman", "docker"])
    def sources(self, request, tmp_path_factory):
        return check_out(tmp_path_factory.mktemp("container"), script_for(request.param))

    def test_one_build_gives_the_packages(self, sources):
        run(sources, command("--target packages"))
        for pattern in "weft_*.deb", "weft-*.rpm", "weft-*-linux-*.tar.gz":
            assert list((sources / "build-packages").glob(pattern)), pattern

    def test_packages_can_be_copied_out_instead(self, sources):
        """Docker does this without BuildKit, as if it had no plugin."""
        shutil.rmtree(sources / "build-packages")
        run(sources, f"export DOCKER_BUILDKIT=0\n{copying_out()}")
        assert list((sources / "build-packages").glob("weft_*.deb"))

    def test_one_build_gives_the_image_of_a_release(self, sources):
        run(sources, command("-t localhost/weft") + command("docker save"))
        released, = (sources / "build-packages").glob("weft-*-image-*.tar")
        assert read_image(sources / "weft.tar") == read_image(released)

    def test_try_works_in_the_container(self, sources):
        outcome = json.loads(run(sources, command("--target dev") + """
            docker run --rm --privileged --network=none weft-dev deploy/try --once --json"""))
        assert outcome["pings_ok"] >= 100
        assert outcome["pings_failed"] == 0
