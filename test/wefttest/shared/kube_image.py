# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/kube/test_image.py."""

import hashlib
import io
import json
import os
import re
import subprocess
import tarfile

from wefttest import SOURCE, build_directory

BUILD_IMAGE = os.path.join(SOURCE, "deploy", "image", "build")
# With weft-kube's libcurl, all is 24 MB on Debian 12 and 28 MB on Debian 13.
AGENT_LIMIT, ALL_LIMIT = 8_000_000, 30_000_000
OURS = {"usr/sbin/weftd": "agent/weftd", "usr/bin/weftctl": "agent/cli/weftctl",
        "usr/sbin/weft-helper": "agent/weft-helper",
        "usr/lib/weft/weft": "cni-shim/weft", "usr/sbin/weft-kube": "agent/kube/weft-kube",
        "usr/sbin/weft-fast": "agent/fast/weft-fast"}
TEXTS = ("etc/passwd", "etc/group")
LICENCES = ("usr/share/doc/", "usr/share/common-licenses/")
LINE = re.compile(r"^ *([0-9,]+)  (agent|weft-kube) +(/\S+)", re.M)


def content(path):
    with open(path, "rb") as f:
        return f.read()


class Archive:
    """An image archive, held against its own digests."""

    def __init__(self, path):
        with tarfile.open(path) as archive:
            self.files = {m.name: archive.extractfile(m).read() for m in archive.getmembers()}
        manifests = json.loads(self.files["index.json"])["manifests"]
        assert len(manifests) == 1, "manifests"
        self.digest = manifests[0]["digest"]
        manifest = json.loads(self.blob(manifests[0]))
        self.config = json.loads(self.blob(manifest["config"]))
        assert len(manifest["layers"]) == 1, "layers"
        self.layer = self.blob(manifest["layers"][0])
        assert self.config["rootfs"]["diff_ids"] == [manifest["layers"][0]["digest"]], (
            "diff_ids of an uncompressed layer")
        docker = json.loads(self.files["manifest.json"])[0]
        assert [self.files[name] for name in docker["Layers"]] == [self.layer], (
            "the layer that docker load reads")
        with tarfile.open(fileobj=io.BytesIO(self.layer)) as layer:
            self.entries = layer.getmembers()

    def blob(self, described):
        algorithm, _, digest = described["digest"].partition(":")
        blob = self.files[f"blobs/{algorithm}/{digest}"]
        assert (hashlib.sha256(blob).hexdigest(), len(blob)) == (digest, described["size"]), (
            "a blob's digest and size")
        return blob

    def unpack(self, directory):
        os.mkdir(directory, 0o755)
        subprocess.run(["tar", "-xpf", "-", "-C", directory], input=self.layer, check=True)
        return directory


def check_entries(archive, listed):
    """The printed list is the content; owners, times and modes reveal nothing of this machine."""
    for entry in archive.entries:
        assert (entry.uid, entry.gid, entry.uname + entry.gname, entry.mtime) == (0, 0, "", 0), (
            f"owner and time of {entry.name}")
        assert entry.isdir() or entry.isfile(), f"{entry.name} is neither file nor directory"
        assert entry.mode == 0o755 or entry.isfile() and entry.mode == 0o644, (
            f"{entry.name} has mode {entry.mode:o}")
    told = {path.lstrip("/"): int(size.replace(",", ""))
            for size, _, path in LINE.findall(listed)}
    held = {entry.name: entry.size for entry in archive.entries if entry.isfile()}
    assert told == held, "the list that is printed"
    return held


def readelf(tree, name):
    """(the loader, the libraries) that a program asks for"""
    said = subprocess.run(["readelf", "-W", "-l", "-d", os.path.join(tree, name)], text=True,
                          capture_output=True, check=True, env={**os.environ, "LC_ALL": "C"})
    return (re.findall(r"interpreter: /(\S+)\]", said.stdout),
            re.findall(r"\(NEEDED\).*\[(\S+)\]", said.stdout))


def reachable(tree, held, programs):
    """The programs and what they link: found apart from how deploy/image/build finds it."""
    by_name = {os.path.basename(name): name for name in held if name.startswith("lib")}
    found, todo = set(), list(programs)
    while todo:
        name = todo.pop()
        if name in found:
            continue
        found.add(name)
        loader, libraries = readelf(tree, name)
        absent = [library for library in libraries if library not in by_name]
        assert not absent, f"{name} links {absent}, and the image lacks it"
        todo += loader + [by_name[library] for library in libraries]
    return found


def check_contents(tree, held):
    """Programs, libraries that they reach, two texts, licences. So there is no shell either."""
    programs = [name for name, built in OURS.items()
                if os.path.exists(os.path.join(build_directory(), built))]
    assert "usr/sbin/weftd" in programs, "there is no weftd"
    wanted = reachable(tree, held, programs)
    left = set(held) - wanted - set(TEXTS)
    more = sorted(name for name in left if not name.startswith(LICENCES))
    assert not more, f"nobody needs {', '.join(more)}"
    assert readelf(tree, "usr/lib/weft/weft") == ([], []), "what the CNI binary links"
    for name in left:
        content(os.path.join(tree, name)).decode("utf-8")
        assert not os.access(os.path.join(tree, name), os.X_OK), f"{name} is executable"
    assert b"weft:x:6786:6786:" in content(os.path.join(tree, "etc/passwd")), "no user weft"
    for name in programs:
        for place in (SOURCE, build_directory()):
            assert os.path.realpath(place).encode() not in content(os.path.join(tree, name)), (
                f"{name} names {place}: another checkout would give another image")
    return programs


def check_sizes(tree, held, programs, listed):
    agent = reachable(tree, held, [name for name in programs if name != "usr/sbin/weft-kube"])
    texts = [name for name in held if name in TEXTS or name.startswith(LICENCES)]
    # This counts the licences of weft-kube's libraries too, so it is an upper bound.
    agent_bytes = sum(held[name] for name in agent | set(texts))
    assert sum(held.values()) < ALL_LIMIT, f"the image has {sum(held.values())} bytes"
    told = int(re.search(r"^ *([0-9,]+)  agent$", listed, re.M)[1].replace(",", ""))
    assert sum(held[name] for name in agent) <= told <= agent_bytes, (
        f"the agent's part is told to have {told} bytes, and has up to {agent_bytes}")
    assert told < AGENT_LIMIT, f"the agent's part has {told} bytes"


def check_sbom(path, archive, tree, held):
    """It lists exactly the image's files, each below its package, and what is linked in."""
    bill = json.loads(content(path))
    assert archive.digest in bill["metadata"]["component"]["purl"], "the SBOM names another image"
    parts = {part["name"]: part for part in bill["components"]}
    files = [(entry["name"][1:], entry["hashes"][0]["content"], part["name"])
             for part in parts.values() for entry in part.get("components", ())]
    assert (sorted(entry[:2] for entry in files) ==
            [(name, hashlib.sha256(content(os.path.join(tree, name))).hexdigest())
             for name in sorted(held)]), "the SBOM's files"
    for name, _, owner in files:
        assert (owner == "weft") == (name in (*OURS, *TEXTS, "usr/share/doc/weft/copyright") or
                                     name.startswith(LICENCES[1])), f"{name} is listed in {owner}"
    wanted = (r"pkg:deb/debian/libc6@(.+)\?arch=%s&distro=debian-\w+&upstream=glibc%%40\1"
              % archive.config["architecture"])
    assert re.fullmatch(wanted, parts["libc6"]["purl"]), f"the purl {parts['libc6']['purl']}"
    for name, program in (("musl-dev", "/usr/lib/weft/weft"), ("node-d3-color", "/usr/sbin/weftd"),
                          ("libprotobuf-c-dev", "/usr/lib/weft/weft")):
        assert ({"name": "weft:linked-into", "value": program} in
                parts.get(name, {}).get("properties", ())), f"the SBOM lacks {name} in {program}"
