# SPDX-License-Identifier: Apache-2.0
"""Pushes the archives from deploy/packaging/image/build to a registry as one multi-architecture
image, using skopeo.

The data is pushed unchanged, so each architecture keeps the digest that is recorded in its archive
and its bill of materials. The drawback is that the layer stays uncompressed.
"""

import hashlib
import json
import os
import re
import subprocess
import tarfile
import tempfile

from weftbuild.archive import INDEX, LAYOUT, ImageError, blob_of

# Image names follow the grammar of github.com/distribution/reference, except that we require a
# host, so that a typo cannot send the image to Docker Hub.
HOST = r"(?:localhost|[\w-]+(?:\.[\w-]+)+|[\w-]+(?=:)|\[[0-9a-fA-F:]+\])(?::\d+)?"
REF = re.compile(rf"({HOST}(?:/[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*)+)(?::(\w[\w.-]{{0,127}}))?",
                 re.ASCII)
BLOB = re.compile(r"blobs/sha256/([0-9a-f]{64})")


def parse(ref):
    """Splits an image name into (repository, tag or None)."""
    if not (match := REF.fullmatch(ref)):
        raise ImageError(f"{ref} is not REGISTRY/NAME[:TAG]: write it like ghcr.io/you/weft or "
                         "docker.io/you/weft:1")
    return match.groups()


def write(layout, name, content):
    with open(os.path.join(layout, name), "wb") as f:
        f.write(content)


def add_archive(layout, path):
    """Copies an archive's blobs into the OCI layout. Returns (image name, entry for the index)."""
    try:
        with tarfile.open(path) as archive:
            for member in archive:
                if match := BLOB.fullmatch(member.name):
                    content = archive.extractfile(member).read()
                    if hashlib.sha256(content).hexdigest() != match[1]:
                        raise ValueError("a damaged blob")
                    write(layout, member.name, content)
            entry, = json.load(archive.extractfile("index.json"))["manifests"]
        return entry.pop("annotations")["io.containerd.image.name"], entry
    except (tarfile.TarError, KeyError, ValueError) as error:
        raise ImageError(f"{path} is damaged, or is no image archive: make it with "
                         "deploy/packaging/image/build") from error


def write_layout(layout, archives):
    """Merges the archives into one OCI layout directory. Returns (index digest, image tag)."""
    os.makedirs(os.path.join(layout, "blobs/sha256"))
    names, entries = zip(*(add_archive(layout, path) for path in archives))
    by_arch = {entry["platform"]["architecture"]: entry for entry in entries}
    if len(by_arch) < len(entries):
        raise ImageError("two archives are for the same architecture: name one of each")
    if len(set(names)) > 1:
        raise ImageError(f"the archives are different images, {' and '.join(sorted(set(names)))}: "
                         "build all from the same sources, with the same --ref")
    index = blob_of({"schemaVersion": 2, "mediaType": INDEX,
                     "manifests": [by_arch[arch] for arch in sorted(by_arch)]})
    write(layout, index.path, index.content)
    write(layout, "oci-layout", LAYOUT)
    write(layout, "index.json",
          blob_of({"schemaVersion": 2, "manifests": [index.described(INDEX)]}).content)
    return index.digest, names[0].rpartition(":")[2]


def skopeo(ref, *argv):
    done = subprocess.run(["skopeo", *argv], stdin=subprocess.DEVNULL, capture_output=True,
                          check=False)
    if not done.returncode:
        return done.stdout
    said = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
    said = re.sub(r'^.*(msg="| at destination: )|"$|\\', "", said)
    host, hint = ref.partition("/")[0], "check the name, and that the registry runs"
    if re.search("unauthorized|authentication required|denied", said, re.I):
        hint = f"run 'skopeo login {host}' as a user who may write there"
    elif re.search("x509|HTTP response to HTTPS", said):
        hint = (f"put its CA into /etc/containers/certs.d/{host}/ca.crt, or mark it as insecure in "
                "/etc/containers/registries.conf")
    raise ImageError(f"cannot push to {ref} ({said}): {hint}")


def must_reach(ref):
    """Fails if the registry is unreachable or rejects the login, so that the user finds out before
    a long build. Other errors are ignored, because registries also refuse to list the tags of a
    repository that does not exist yet."""
    repository, _ = parse(ref)
    try:
        skopeo(ref, "list-tags", f"docker://{repository}")
    except ImageError as error:
        if re.search("pinging container registry|invalid username", str(error)):
            raise


def push(ref, archives):
    """Pushes the archives, verifies the digest in the registry, and returns
    REPOSITORY:TAG@DIGEST."""
    repository, tag = parse(ref)
    with tempfile.TemporaryDirectory() as layout:
        digest, own_tag = write_layout(layout, archives)
        ref = f"{repository}:{tag or own_tag}"
        skopeo(ref, "copy", "--quiet", "--all", "--preserve-digests", f"oci:{layout}",
               f"docker://{ref}")
    stored = skopeo(ref, "inspect", "--raw", f"docker://{ref}")
    if f"sha256:{hashlib.sha256(stored).hexdigest()}" != digest:
        raise ImageError(f"{ref} is another image than the one just pushed: push to a tag that "
                         "nobody else writes")
    return f"{ref}@{digest}"
