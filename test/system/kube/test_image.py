# SPDX-License-Identifier: Apache-2.0
"""The container image: the same bits every time, what it holds and nothing else, small enough, and
its programs start with nothing but the image around them."""

import os
import re
import shutil
import subprocess
import tempfile

import pytest

from weftbuild import caches
from wefttest import SOURCE, Skip, build_directory, step
from wefttest.shared.kube_image import (
    BUILD_IMAGE,
    LINE,
    OURS,
    Archive,
    check_contents,
    check_entries,
    check_sbom,
    check_sizes,
    content,
)

pytestmark = [pytest.mark.root, pytest.mark.ci]

VERSION_CONFIG = '{"cniVersion":"1.0.0"}'
HOST = """
#include <netdb.h>
int main(void)
{
	struct addrinfo *found;
	return getaddrinfo("here.test", 0, 0, &found) != 0;
}
"""


def build_image(out, *argv, build=None, umask=0o022, **env):
    """(exit code, the list, the complaints)"""
    done = subprocess.run([BUILD_IMAGE, "--out", out, *argv], text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, check=False,
                          umask=umask, cwd=os.path.dirname(out),
                          env={**os.environ, "WEFT_BUILD": build or build_directory(), **env})
    return done.returncode, done.stdout, done.stderr


def must_build(out, *argv, **how):
    if not shutil.which("apt-get"):
        raise Skip("the image is made of Debian's packages, and there is no apt-get here")
    code, listed, said = build_image(out, *argv, **how)
    assert code == 0, f"deploy/image/build ended with {code}: {said}"
    return listed


def check_same(tmp):
    """Nothing of the moment, the place or the person is in it."""
    first, second = os.path.join(tmp, "first.tar"), os.path.join(tmp, "second.tar")
    listed = must_build(first, "--sbom", first + ".json")
    os.mkdir(os.path.join(tmp, "elsewhere"))
    again = must_build(second, "--sbom", second + ".json", umask=0o077, TZ="Asia/Kathmandu",
                       HOME="/", WEFT_CROSS_CACHE=caches.root("cross"), LC_ALL="C",
                       TMPDIR=os.path.join(tmp, "elsewhere"))
    assert listed.splitlines()[:-1] == again.splitlines()[:-1], "the second list"
    assert content(first) == content(second), "the second archive differs from the first"
    assert content(first + ".json") == content(second + ".json"), "the second SBOM differs"
    archive = Archive(first)
    assert archive.digest in listed, f"{archive.digest} is not told"
    return archive, listed


def check_licence(tree):
    """Weft's notice, and the licences that it names, whole."""
    notice = content(os.path.join(tree, "usr/share/doc/weft/copyright"))
    assert notice == content(os.path.join(SOURCE, "LICENSE")), "Weft's notice"
    for name in ("Apache-2.0", "GPL-3"):
        path = "/usr/share/common-licenses/" + name
        assert path.encode() in notice, f"Weft's notice does not say where {name} is"
        assert content(tree + path) == content(path), f"the text of {name}"


def inside(tree, *argv, stdin="", **env):
    """Runs it with the image as its root: no /proc, no network, nothing of the host."""
    return subprocess.run(["unshare", "--mount", "--net", "--ipc", "--pid", "--fork",
                           "--kill-child", f"--root={tree}", "--wd=/", *argv], input=stdin,
                          text=True, capture_output=True, check=False, env=env, timeout=20)


def must_say(tree, wanted, *argv, **how):
    done = inside(tree, *argv, **how)
    assert done.returncode == 0 and re.search(wanted, done.stdout + done.stderr), (
        f"{' '.join(argv)} ended with {done.returncode} inside the image and said:\n"
        f"{done.stdout}{done.stderr}")


def check_starts(tree, programs):
    must_say(tree, r"\b0\.\d+\.\d+", "/usr/sbin/weftd", "--version")
    must_say(tree, "status", "/usr/bin/weftctl", "--help")
    must_say(tree, '"supportedVersions"', "/usr/lib/weft/weft", stdin=VERSION_CONFIG,
             CNI_COMMAND="VERSION")
    for name in {"usr/sbin/weft-kube", "usr/sbin/weft-fast"} & set(programs):
        must_say(tree, r"\b0\.\d+\.\d+", f"/{name}", "--version")


def compile_program(source, out, *options):
    subprocess.run(["gcc", "-x", "c", "-", "-x", "none", "-o", out, *options], input=source,
                   text=True, check=True)
    return out


def check_names(tree):
    """Names are found without any further file: the agent looks its peers up."""
    compile_program(HOST, os.path.join(tree, "host"))
    assert inside(tree, "/host").returncode == 1, "a name is found that is nowhere"
    with open(os.path.join(tree, "etc/hosts"), "w", encoding="ascii") as f:
        f.write("10.9.8.7 here.test\n")
    assert inside(tree, "/host").returncode == 0, "a name in /etc/hosts is not found"


def check_alone(tree, held):
    """Were anything of the host visible, a library that is taken away would be found there."""
    library = next(name for name in held if "/libuv.so" in name)
    os.unlink(os.path.join(tree, library))
    done = inside(tree, "/usr/sbin/weftd", "--version")
    assert done.returncode != 0 and "libuv.so" in done.stderr, (
        f"weftd starts without {library}: the host is visible")


def other_build(tmp, name, replaced, source, *options):
    """A build directory with a program of another kind in the place of one of ours."""
    directory = os.path.join(tmp, name)
    for built in OURS.values():
        program = os.path.join(build_directory(), built)
        os.makedirs(os.path.join(directory, os.path.dirname(built)), exist_ok=True)
        if os.path.exists(program):
            shutil.copy(program, os.path.join(directory, built))
    compile_program(source, os.path.join(directory, replaced), *options)
    return directory


def must_refuse(tmp, build, why):
    out = os.path.join(tmp, "refused.tar")
    code, listed, said = build_image(out, build=build)
    assert code == 1 and why in " ".join(said.split()), (
        f"exit code {code}, not refused because '{why}': {listed}{said}")
    assert not os.path.exists(out), f"refused because '{why}', and yet an archive is there"


def check_refusals(tmp):
    """A library of no package, and a program that is not built."""
    private = os.path.join(tmp, "libprivate.so")
    compile_program("int private(void) { return 0; }", private, "-shared", "-fPIC")
    must_refuse(tmp, other_build(tmp, "private", "agent/weftd",
                                 "int private(void); int main(void) { return private(); }",
                                 private, f"-Wl,-rpath,{tmp}"), "belongs to no Debian package")
    must_refuse(tmp, other_build(tmp, "dynamic", "cni-shim/weft", "int main(void) { return 0; }"),
                "is not static")
    lacking = other_build(tmp, "lacking", "agent/weftd", "int main(void) { return 0; }")
    os.unlink(os.path.join(lacking, "agent/cli/weftctl"))
    must_refuse(tmp, lacking, "weftctl is not built")


def check_changed_machine(tmp):
    """A library of this machine that differs from its package does not reach the image."""
    changed, out = os.path.join(tmp, "changed.so"), os.path.join(tmp, "changed.tar")
    library = os.path.realpath(subprocess.check_output(["gcc", "-print-file-name=libuv.so"],
                                                       text=True).strip())
    with open(changed, "wb") as f:
        f.write(content(library) + b"changed")
    subprocess.run(["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" "$1"; shift; "$@"',
                    changed, library, BUILD_IMAGE, "--out", out], stdout=subprocess.DEVNULL,
                   env={**os.environ, "WEFT_BUILD": build_directory()}, check=True)
    assert content(out) == content(os.path.join(tmp, "first.tar")), f"{library} changes the image"


def check_parts(tmp):
    """Files that only weft-kube needs are in weft-kube's part."""
    out = os.path.join(tmp, "parts.tar")
    source = "double cbrt(double); int main(int n, char **v) { return (int)cbrt(n); }"
    build = other_build(tmp, "parts", "agent/kube/weft-kube", source, "-fno-builtin", "-lm")
    parts = {os.path.basename(path): part for _, part, path in LINE.findall(
        must_build(out, build=build))}
    assert ((parts["weft-kube"], parts["libm.so.6"], parts["libc.so.6"], parts["passwd"]) ==
            ("weft-kube", "weft-kube", "agent", "agent")), "whose part a file is"


def test_image():
    with tempfile.TemporaryDirectory() as tmp:
        archive, listed = check_same(tmp)
        print(listed)
        step("built twice, the same bits")
        held = check_entries(archive, listed)
        tree = archive.unpack(os.path.join(tmp, "tree"))
        programs = check_contents(tree, held)
        check_licence(tree)
        check_sizes(tree, held, programs, listed)
        check_sbom(os.path.join(tmp, "first.tar.json"), archive, tree, held)
        step("it holds what its programs link, its list and its SBOM")
        check_starts(tree, programs)
        assert "WEFT_CNI_SHIM=/usr/lib/weft/weft" in archive.config["config"]["Env"], (
            "weftd is not told where its image has the CNI program")
        check_names(tree)
        check_alone(tree, held)
        step("its programs start with nothing around them")
        check_changed_machine(tmp)
        step("this machine's own libraries do not matter")
        check_refusals(tmp)
        check_parts(tmp)
        step("what is too big, foreign or missing is refused")
