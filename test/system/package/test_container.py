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

from wefttest import SOURCE, lint
from wefttest.install import fresh
from wefttest.install.blocks import blocks_of
from wefttest.kube import conda
from wefttest.runtimes import parts, releases

pytestmark = [pytest.mark.root, pytest.mark.search("builds"), pytest.mark.story,
              pytest.mark.time_limit(1800)]

# crun refuses hybrid control groups. The default limits need CAP_SYS_RESOURCE.
CONFIG = """
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
"""
# $0: a directory for the storage, $1: the base image. The rest of what the engine writes ends with
# the namespace. Only apt needs the network.
SCRIPT = """
mkdir -p "$0/lib" "$0/tmp"
mount --bind "$0/lib" /var/lib
mount --bind "$0/tmp" /var/tmp
mount -t tmpfs engine /run
mount -t tmpfs engine /dev/shm
{start}
{engine} image inspect localhost/base >/dev/null || {engine} import "$1" localhost/base >&2
docker() {{
	case $1 in
	build) shift; {engine} build --network=host --build-arg BASE=localhost/base "$@" >&2 ;;
	*) {engine} "$@" ;;
	esac
}}
"""
# dockerd leaves this machine's network as it is, and ends with the namespace's first process.
DOCKERD = """
export PATH={programs}:$PATH DOCKER_CONFIG=/run/client
mkdir -p /run/client/cli-plugins
ln -s {buildx}/docker-buildx /run/client/cli-plugins/
dockerd --bridge=none --iptables=false --ip-forward=false --log-level=error >&2 \\
	--exec-opt=native.cgroupdriver=cgroupfs --default-ulimit=nofile=1024:1024 &
until docker info >/dev/null 2>&1; do kill -0 $!; sleep 0.2; done
"""


def script_for(engine):
    if engine == "docker":
        return SCRIPT.format(engine="command docker", start=DOCKERD.format(
            programs=releases.programs("trixie"), buildx=conda.programs("docker-buildx", "0.34.1")))
    parts.installed("image podman", "podman", "runc")
    return SCRIPT.format(engine="podman", start="")


@pytest.fixture(scope="module", params=["podman", "docker"])
def sources(request, tmp_path_factory):
    made = tmp_path_factory.mktemp("container") / "weft"
    (made.parent / "script").write_text(script_for(request.param))
    (made.parent / "containers.conf").write_text(CONFIG)
    for name in lint.all_files():
        (made / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(f"{SOURCE}/{name}", made / name, follow_symlinks=False)
    return made


def run(sources, commands):
    return subprocess.check_output(
        ["unshare", "--mount-proc", "--pid", "--kill-child", "sh", "-ec",
         (sources.parent / "script").read_text() + commands, sources.parent,
         fresh.archive("bookworm")], cwd=sources, stdin=subprocess.DEVNULL, text=True,
        env={**os.environ, "CONTAINERS_CONF": sources.parent / "containers.conf"})


def command(words):
    line, = (line for text in blocks_of("docs/install/build.md") for line in text.splitlines()
             if words in line)
    return line + "\n"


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


def test_one_build_gives_the_packages(sources):
    run(sources, command("--target packages"))
    for pattern in "weft_*.deb", "weft-*.rpm", "weft-*-linux-*.tar.gz":
        assert list((sources / "build-packages").glob(pattern)), pattern


def test_packages_can_be_copied_out_instead(sources):
    """Docker does this without BuildKit, as if it had no plugin."""
    shutil.rmtree(sources / "build-packages")
    block, = (text for text in blocks_of("docs/install/build.md") if "docker cp" in text)
    run(sources, f"export DOCKER_BUILDKIT=0\n{block}")
    assert list((sources / "build-packages").glob("weft_*.deb"))


def test_one_build_gives_the_image_of_a_release(sources):
    run(sources, command("-t localhost/weft") + command("docker save"))
    released, = (sources / "build-packages").glob("weft-*-image-*.tar")
    assert read_image(sources / "weft.tar") == read_image(released)


def test_try_works_in_the_container(sources):
    outcome = json.loads(run(sources, command("--target dev") + """
        docker run --rm --privileged --network=none weft-dev deploy/try --once --json"""))
    assert outcome["pings_ok"] >= 100
    assert outcome["pings_failed"] == 0
