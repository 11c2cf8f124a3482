# SPDX-License-Identifier: Apache-2.0
"""Two real releases of this checkout, and the registry and web server that publish them.

The later release differs only in its version number; member/test_previous.py covers older code.
Both are built for amd64, once for each state of the sources, and kept in ~/.cache/weft-release.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from weftbuild import caches, packing
from wefttest import SOURCE, wait_until
from wefttest.install import boot, built, tagged
from wefttest.kube.kubernetes import OUTSIDE
from wefttest.place import Space

REGISTRY, WEB = f"{OUTSIDE}:5000", f"http://{OUTSIDE}"
FORK = "Somebody/Weft"
THIS = packing.version()
LATER = re.sub(r"\d+$", lambda match: str(int(match[0]) + 1), THIS)
VERSIONED = ("meson.build", "include/weft/version.h", "deploy/chart/Chart.yaml",
             "deploy/kubernetes/*.yaml", "CHANGELOG.md")


class Checkout(tagged.Repository):
    """All the sources, with the real builders."""

    def fill(self):
        for name in (*packing.source_files(), ".gitignore", ".gitattributes"):
            shutil.copy(os.path.join(SOURCE, name), self.write(name, ""))
        self.write("CHANGELOG.md", f"## {THIS}\n\nA rehearsal.\n")

    def set_version(self, version):
        for pattern in VERSIONED:
            for path in pathlib.Path(self.top).glob(pattern):
                path.write_text(path.read_text().replace(THIS, version))
        self.tag(f"v{version}")


def url(version):
    return f"{WEB}/{FORK}/releases/download/v{version}"


def write_site(site, directory):
    """Lays the releases out as GitHub does."""
    downloads = pathlib.Path(site, FORK, "releases/download")
    downloads.mkdir(parents=True)
    for release in pathlib.Path(directory).glob("weft-*"):
        (downloads / release.name.replace("weft-", "v")).symlink_to(release)


def make_latest(site, release):
    """Returns the directory of a copy, which the caller may damage."""
    latest = pathlib.Path(site, FORK, "releases/latest/download")
    shutil.rmtree(latest, ignore_errors=True)
    return shutil.copytree(release, latest, copy_function=shutil.copy)


def serve(place, directory, site=None):
    """`place` has the address OUTSIDE. The servers end with it. `site` is a new directory for the
    web server, if the caller wants to change what that serves."""
    write_site(site or place.root("/run/site"), directory)
    config = {"version": 0.1, "storage": {"filesystem": {"rootdirectory": f"{directory}/registry"}},
              "http": {"addr": REGISTRY,
                       "tls": {"certificate": f"{directory}/ca.crt", "key": f"{directory}/key"}}}
    place.run("tee", "/run/registry", stdin=json.dumps(config))
    for port, argv in ((5000, ("docker-registry", "serve", "/run/registry")),
                       (80, ("busybox", "httpd", "-f", "-h", site or "/run/site"))):
        server = place.popen(shutil.which(argv[0]), *argv[1:], stdout=subprocess.DEVNULL,
                             stderr=subprocess.DEVNULL)
        wait_until(lambda port=port: place.run("ss", "-Hltn", "sport", port), 60, argv[0], [server])


def build(directory, versions=(THIS, LATER), with_arm64=False):
    # The registry's namespace has no way to Debian's mirror.
    for arch in ("amd64", *["arm64"] * with_arm64):
        subprocess.run([f"{SOURCE}/deploy/packaging/image/build", "--download", "--arch", arch],
                       check=True)
    # With ccache, the later release compiles only the files that name the version.
    env = {**os.environ, "SSL_CERT_FILE": f"{directory}/ca.crt",
           "PATH": f"{boot.CCACHE}:{os.environ['PATH']}"}
    space = Space("releaser", f"weft-releaser-{os.getpid()}", f"""
        mount -t tmpfs "$0" /run
        ip link set lo up
        ip addr add {OUTSIDE}/32 dev lo""")
    try:
        space.run("openssl", "req", "-x509", "-nodes", "-days", 3650, "-subj", "/CN=test",
                  "-addext", f"subjectAltName=IP:{OUTSIDE}", "-keyout", f"{directory}/key",
                  "-out", f"{directory}/ca.crt")
        serve(space, directory)
        with tempfile.TemporaryDirectory() as scratch:
            checkout = Checkout(f"{scratch}/weft")
            env |= {"RELEASE_KEY": pathlib.Path(tagged.make_key(scratch)).read_text("ascii"),
                    "REGISTRY": REGISTRY, "GITHUB_SERVER_URL": WEB, "GITHUB_REPOSITORY": FORK,
                    "GITHUB_ACTOR": "somebody", "GITHUB_TOKEN": "any"}
            for version in versions:
                checkout.set_version(version)
                subprocess.run([*space.enter, f"{checkout.top}/deploy/packaging/publish", "--out",
                                directory, *["--arch=amd64"] * (not with_arm64)],
                               env=env | {"GITHUB_REF_NAME": f"v{version}"}, check=True)
    finally:
        space.destroy()


def releases():
    """Returns the directory to pass to serve()."""
    root = pathlib.Path(caches.root("release"))
    directory = root / built.key()
    with caches.locked(root):
        if not directory.exists():
            for old in filter(pathlib.Path.is_dir, root.iterdir()):
                shutil.rmtree(old)
            with caches.appearing(directory) as fresh:
                build(fresh)
    return directory
