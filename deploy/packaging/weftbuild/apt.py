# SPDX-License-Identifier: Apache-2.0
"""Makes a release's directory an apt repository. It is a flat one, without subdirectories, since a
release on GitHub can have none."""

import email.utils
import hashlib
import pathlib
import subprocess

from weftbuild import packing, signing

# The key is part of the entry, so apt trusts it for this repository alone.
SOURCE = """Types: deb
URIs: {url}/
Suites: ./
Signed-By:
{key}"""
RELEASE = """Origin: Weft
Label: Weft
Date: {date}
SHA256:
 {digest} {size} Packages
"""


def write_repository(directory, url, key):
    def write(name, text):
        pathlib.Path(directory, name).write_text(text, "utf-8")

    packages = subprocess.run(["dpkg-scanpackages", "--multiversion", "."], cwd=directory,
                              check=True, capture_output=True).stdout
    packages = packages.replace(b"\nFilename: ./", b"\nFilename: ")
    write("Packages", packages.decode())
    write("InRelease", signing.sign(key, RELEASE.format(
        date=email.utils.formatdate(packing.source_time(), usegmt=True), size=len(packages),
        digest=hashlib.sha256(packages).hexdigest()), "--clearsign"))
    write("weft.sources", SOURCE.format(url=url.rstrip("/"), key="".join(
        f" {line or '.'}\n" for line in signing.public_key(key).splitlines())))
