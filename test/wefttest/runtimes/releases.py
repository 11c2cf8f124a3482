# SPDX-License-Identifier: Apache-2.0
"""Docker, podman and dnsmasq of three Debian releases. test/tools/build-runtimes unpacks them with
their libraries into the cache, so they run on any machine."""

import glob
import os
import subprocess
import tempfile

from weftbuild import caches
from wefttest import Skip
from wefttest.runtimes import parts

PACKAGES = {"bookworm": "docker.io,dnsmasq-base",
            "trixie": "docker.io,docker-cli,docker-compose,podman,netavark,aardvark-dns,"
                      "dnsmasq-base,nebula",
            "forky": "docker.io,docker-cli,dnsmasq-base"}
PROGRAMS = ("docker*", "containerd*", "runc", "podman", "conmon", "netavark", "aardvark-dns",
            "dnsmasq", "nebula*")
HOMES = ("usr/*bin", "usr/lib/podman", "usr/libexec/docker/cli-plugins")


def directory(release):
    return os.path.join(parts.root(), f"{release}-{caches.key(PACKAGES[release], [])}")


def link_programs(out, final):
    """A program that cannot use the machine's libraries gets those of its release."""
    loader = [path for top in ("usr/lib", "lib")
              for path in glob.glob(f"{top}/*-linux-gnu/ld-linux*", root_dir=out)][0]
    arch = os.path.basename(os.path.dirname(loader))
    os.mkdir(f"{out}/programs")
    for path in [path for home in HOMES for name in PROGRAMS
                 for path in glob.glob(f"{home}/{name}", root_dir=out)
                 if not os.path.islink(f"{out}/{path}")]:
        os.symlink(f"../{path}", f"{out}/programs/{os.path.basename(path)}")
        found = subprocess.run(["ldd", f"{out}/{path}"], capture_output=True, text=True)
        if "not found" in found.stdout + found.stderr:
            subprocess.run(["patchelf", "--set-interpreter", f"{final}/{loader}", "--force-rpath",
                            "--set-rpath", f"{final}/usr/lib/{arch}:{final}/lib/{arch}",
                            f"{out}/{path}"], check=True)


def unpack_all():
    for release, packages in PACKAGES.items():
        if os.path.isdir(directory(release)):
            continue
        print(f"unpacking {packages} of {release}", flush=True)
        with tempfile.NamedTemporaryFile() as settings, caches.appearing(directory(release)) as out:
            subprocess.run(["apt-config", "dump", "--no-empty", "Acquire"], stdout=settings,
                           check=True)
            subprocess.run(["mmdebstrap", "--quiet", "--variant=extract", "--aptopt", settings.name,
                            f"--include={packages}", release, out], stdin=subprocess.DEVNULL,
                           check=True)
            link_programs(out, directory(release))


def programs(release):
    if not os.path.isdir(directory(release)):
        raise Skip(f"{PACKAGES[release]} of {release} are not unpacked: run {parts.COMMAND} once")
    return f"{directory(release)}/programs"
