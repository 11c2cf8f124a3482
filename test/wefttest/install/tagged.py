# SPDX-License-Identifier: Apache-2.0
"""A scratch repository with a tag, for tests of deploy/packaging/release. Its four builders are
fakes that compile nothing; deploy/packaging/release, the manifests and the files that name the
version are real."""

import glob
import os
import shutil
import subprocess
import tempfile

from weftbuild import packing
from wefttest import SOURCE
from wefttest.install.blocks import blocks_of

VERSION = packing.version()
TAG = f"v{VERSION}"
COPIED = (".gitignore", "meson.build", "include/weft/version.h", "deploy/packaging/release",
          "deploy/packaging/python", "deploy/packaging/weftbuild/*.py", "deploy/kubernetes/*.yaml",
          "deploy/chart/*.*", "deploy/chart/*/*", "deploy/packaging/install.sh.in",
          "deploy/kubectl-weft", "deploy/packaging/build", "deploy/packaging/publish")
# $FAKE_WAIT names a FIFO. The fake writes its pid there, and then waits for a signal.
FAKE = f"""#!/usr/bin/env -S sh -c 'exec "${{0%/*}}/../python" "$0" "$@"'
import json, os, signal, sys
kind = os.path.basename(os.path.dirname(__file__))
given = dict(zip(sys.argv[1::2], sys.argv[2::2]))
arch, out = given["--arch"], given["--out"]
assert "WEFT_BUILD" not in os.environ and "CFLAGS" not in os.environ
assert not os.path.exists(os.path.dirname(__file__) + "/../../../build"), "an ignored file is here"
if os.environ.get("FAKE_FAILS") == kind + arch:
    sys.exit("the fake fails")
if "FAKE_WAIT" in os.environ and kind == "deb":
    with open(os.environ["FAKE_WAIT"], "w") as f:
        print(os.getpid(), file=f)
    signal.pause()
if kind == "image":
    from weftbuild import archive
    archive.write_image(out, "localhost/weft:{VERSION}", {{"/fake": b"yes"}}, architecture=arch)
    source = {{"name": "weft:source", "value": "glibc 1:2+" + arch}}
    with open(given["--sbom"], "w") as f:
        json.dump({{"components": [{{"properties": [source]}}]}}, f)
else:
    out += f"/fake-{{kind}}-{{arch}}"
    open(out, "w").close()
print(out)
"""


def make_key(directory):
    """Types the manual's commands, and returns the path of the secret key."""
    commands, = (text for text in blocks_of("docs/internals/releasing.md") if "--quick-gen" in text)
    with tempfile.TemporaryDirectory() as home:
        subprocess.run(["sh", "-ec", f"trap 'gpgconf --kill all' EXIT\n{commands}"], check=True,
                       cwd=directory, env={**os.environ, "GNUPGHOME": home})
    return os.path.join(directory, "weft-release.key")


class Repository:
    def __init__(self, top):
        self.top, self.program = top, os.path.join(top, "deploy/packaging/release")
        self.out = os.path.join(top, "build-packages", f"weft-{VERSION}")
        self.fill()
        self.git("init", "--quiet")
        self.tag()

    def fill(self):
        for name in (n for pattern in COPIED for n in glob.glob(pattern, root_dir=SOURCE)):
            shutil.copy(os.path.join(SOURCE, name), self.write(name, ""))
        for kind in ("image", "deb", "rpm", "tarball"):
            os.chmod(self.write(f"deploy/packaging/{kind}/build", FAKE), 0o755)
        self.write("CHANGELOG.md", f"## Unreleased\n\n## {VERSION} - 2000-01-01\n\nAll.\n")
        self.write("build/ignored", "")

    def write(self, name, text):
        path = os.path.join(self.top, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as f:
            f.write(text)
        return path

    def read(self, name):
        with open(os.path.join(self.top, name), encoding="utf-8") as f:
            return f.read()

    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=Test", "-c", "user.email=test@weft.test", *words],
                       cwd=self.top, env={"PATH": os.defpath}, check=True, capture_output=True)

    def tag(self, name=TAG):
        self.git("add", "--all")
        self.git("commit", "--allow-empty", "--message", name)
        self.git("tag", "--force", "--annotate", "--message", name, name)
