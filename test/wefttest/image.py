# SPDX-License-Identifier: Apache-2.0
"""Weft's container image: building it, and what must hold for it on every architecture."""

import functools
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import tarfile

from wefttest import SOURCE, Skip, build_directory

BUILD = os.path.join(SOURCE, "deploy/packaging/image/build")
# With weft-kube's libcurl, all is 24 MB on Debian 12 and 28 MB on Debian 13.
AGENT_LIMIT, ALL_LIMIT = 8_000_000, 30_000_000
# The path of each program in the image, and in the build directory.
PROGRAMS = {"usr/sbin/weftd": "agent/weftd", "usr/bin/weftctl": "agent/cli/weftctl",
            "usr/sbin/weft-helper": "agent/weft-helper", "usr/lib/weft/weft": "cni-shim/weft",
            "usr/sbin/weft-kube": "agent/kube/weft-kube",
            "usr/sbin/weft-fast": "agent/fast/weft-fast"}
TEXTS = ("etc/passwd", "etc/group")
LICENCES = ("usr/share/doc/", "usr/share/common-licenses/")
# A line of the list that deploy/packaging/image/build prints: size, part, path.
LISTED_FILE = re.compile(r"^ *([0-9,]+)  (agent|weft-kube) +/(\S+)", re.M)


def run_build(out, *options, prefix=(), umask=0o022, **env):
    """Returns the CompletedProcess. `prefix`: a command that runs the builder."""
    if not shutil.which("apt-get"):
        raise Skip("the image is made of Debian's packages, and there is no apt-get here")
    return subprocess.run([*prefix, BUILD, "--out", out, *options], text=True, check=False,
                          stdin=subprocess.DEVNULL, capture_output=True, umask=umask,
                          cwd=os.path.dirname(out),
                          env={**os.environ, "WEFT_BUILD": build_directory(), **env})


def build(out, *options, **how):
    """Writes the archive `out`. The other arguments are those of run_build()."""
    done = run_build(out, *options, **how)
    assert done.returncode == 0, done.stderr
    return Image(pathlib.Path(out), done.stdout)


class Image:
    """An image archive, and the list that its builder has printed."""

    def __init__(self, path, listing):
        self.path, self.listing = path, listing
        self.name, self.architecture, self.digest = listing.splitlines()[-2].split()
        with tarfile.open(path) as archive:
            self.members = {m.name: archive.extractfile(m).read() for m in archive.getmembers()}
        described, = json.loads(self.members["index.json"])["manifests"]
        assert described["digest"] == self.digest
        manifest = json.loads(self.blob(described))
        self.config = json.loads(self.blob(manifest["config"]))
        layer, = manifest["layers"]
        self.layer = self.blob(layer)
        assert self.config["rootfs"]["diff_ids"] == [layer["digest"]]
        docker, = json.loads(self.members["manifest.json"])
        assert [self.members[name] for name in docker["Layers"]] == [self.layer]
        with tarfile.open(fileobj=io.BytesIO(self.layer)) as files:
            self.entries = files.getmembers()
        self.sizes = {entry.name: entry.size for entry in self.entries if entry.isfile()}

    def blob(self, described):
        algorithm, _, digest = described["digest"].partition(":")
        blob = self.members[f"blobs/{algorithm}/{digest}"]
        assert (hashlib.sha256(blob).hexdigest(), len(blob)) == (digest, described["size"])
        return blob

    def unpack(self, directory):
        directory.mkdir(0o755)
        subprocess.run(["tar", "-xpf", "-", "-C", directory], input=self.layer, check=True)
        return directory

    @functools.cached_property
    def tree(self):
        """Its files, beside the archive. A test that changes them unpacks its own copy."""
        return self.unpack(self.path.with_suffix(".tree"))

    @property
    def programs(self):
        """Those that this machine can build."""
        return [name for name, built in PROGRAMS.items()
                if os.path.exists(os.path.join(build_directory(), built))]

    def linked(self, name):
        """(the loader, the libraries) that a program asks for"""
        said = subprocess.check_output(["readelf", "-W", "-l", "-d", self.tree / name], text=True,
                                       env={**os.environ, "LC_ALL": "C"})
        return (re.findall(r"interpreter: /(\S+)\]", said),
                re.findall(r"\(NEEDED\).*\[(\S+)\]", said))

    def needed_by(self, programs):
        """The programs and all that they link, found in another way than the builder's."""
        by_name = {os.path.basename(name): name for name in self.sizes if name.startswith("lib")}
        found, todo = set(), list(programs)
        while todo:
            name = todo.pop()
            if name in found:
                continue
            found.add(name)
            loader, libraries = self.linked(name)
            assert set(libraries) <= set(by_name), f"the image lacks a library of {name}"
            todo += loader + [by_name[library] for library in libraries]
        return found

    def assert_entries(self):
        """The printed list is complete. Owners, times and modes reveal nothing of this machine."""
        for entry in self.entries:
            assert (entry.uid, entry.gid, entry.uname + entry.gname, entry.mtime) == (0, 0, "", 0)
            assert entry.isdir() or entry.isfile()
            assert entry.mode in ((0o755, 0o644) if entry.isfile() else (0o755,)), entry.name
        assert self.sizes == {name: int(size.replace(",", ""))
                              for size, _, name in LISTED_FILE.findall(self.listing)}

    def assert_contents(self):
        """Programs, their libraries, two texts and licences. So there is no shell either."""
        assert "usr/sbin/weftd" in self.programs
        others = set(self.sizes) - self.needed_by(self.programs) - set(TEXTS)
        assert [name for name in others if not name.startswith(LICENCES)] == []
        assert self.linked("usr/lib/weft/weft") == ([], [])
        for name in others:
            (self.tree / name).read_text("utf-8")
            assert not os.access(self.tree / name, os.X_OK), f"{name} is executable"
        assert "weft:x:6786:6786:" in (self.tree / "etc/passwd").read_text()
        for name in self.programs:
            for place in map(os.path.realpath, (SOURCE, build_directory())):
                assert (self.tree / name).read_bytes().count(place.encode()) == 0, (
                    f"{name} names {place}: another checkout would give another image")

    def assert_sizes(self):
        agent = self.needed_by(set(self.programs) - {"usr/sbin/weft-kube"})
        least = sum(self.sizes[name] for name in agent)
        # This counts the licences of weft-kube's libraries too.
        most = least + sum(size for name, size in self.sizes.items()
                           if name in TEXTS or name.startswith(LICENCES))
        listed = int(re.search(r"^ *([0-9,]+)  agent$", self.listing, re.M)[1].replace(",", ""))
        assert least <= listed <= most
        assert listed < AGENT_LIMIT
        assert sum(self.sizes.values()) < ALL_LIMIT

    def assert_sbom(self, path):
        """It lists exactly the image's files, each below its package, and what is linked in."""
        sbom = json.loads(pathlib.Path(path).read_bytes())
        assert self.digest in sbom["metadata"]["component"]["purl"]
        parts = {part["name"]: part for part in sbom["components"]}
        files = [(entry["name"][1:], entry["hashes"][0]["content"], part["name"])
                 for part in parts.values() for entry in part.get("components", ())]
        assert sorted(entry[:2] for entry in files) == [
            (name, hashlib.sha256((self.tree / name).read_bytes()).hexdigest())
            for name in sorted(self.sizes)]
        for name, _, owner in files:
            is_ours = (name in (*PROGRAMS, *TEXTS, "usr/share/doc/weft/copyright")
                       or name.startswith(LICENCES[1]))
            assert (owner == "weft") == is_ours, f"{name} is listed in {owner}"
        assert re.fullmatch(rf"pkg:deb/debian/libc6@(.+)\?arch={self.config['architecture']}"
                            r"&distro=debian-\w+&upstream=glibc%40\1", parts["libc6"]["purl"])
        for name, program in (("musl-dev", "/usr/lib/weft/weft"),
                              ("libprotobuf-c-dev", "/usr/lib/weft/weft"),
                              ("node-d3-color", "/usr/sbin/weftd")):
            assert {"name": "weft:linked-into", "value": program} in parts[name]["properties"]
