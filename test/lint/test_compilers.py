# SPDX-License-Identifier: Apache-2.0
"""The sources compile without a warning with other compilers than the gate's.

This machine's clang builds Weft without its optional parts, and those programs must run. The newest
gcc and clang then repeat that build's commands, also those for the tests. Only gcc finds more when
it optimizes, so only gcc makes code, and only of the programs. The compilers are the paths in
$WEFT_COMPILERS, or else micromamba installs them from conda-forge into
$XDG_CACHE_HOME/weft-compilers (remove it to get newer ones)."""

import concurrent.futures
import gzip
import json
import os
import shlex
import shutil

import pytest

from weftbuild import caches
from wefttest import lint, step
from wefttest.lint import assert_clean

pytestmark = [pytest.mark.search("builds"), pytest.mark.exclusive, pytest.mark.time_limit(1500)]

WITHOUT = ("-Dpage=disabled", "-Dstatic_cni=disabled")
WARNS = "int f(void) { int unused; return 0; }\n"


def newest():
    if named := os.environ.get("WEFT_COMPILERS", "").split():
        return named
    top = caches.root("compilers")
    compilers = [f"{top}/conda/bin/{name}" for name in ("gcc", "clang")]
    with caches.locked(top):
        if not all(map(os.path.exists, compilers)):
            if not shutil.which("micromamba"):
                return []
            lint.run("micromamba", "create", "--yes", "--prefix", f"{top}/conda",
                     "--override-channels", "--channel", "conda-forge", "gcc", "clang")
    return compilers


def page_of(build):
    """What weftd holds for /, from the source that it was compiled from."""
    numbers = lint.read(f"{build}/agent/page/page_files.c").split("{")[1].split("}")[0]
    return gzip.decompress(bytes(map(int, numbers.split(",")))).decode()


def commands_of(build, gcc):
    """{source: its arguments}. A source of several programs is compiled once."""
    found = {}
    for entry in json.loads(lint.read(f"{build}/compile_commands.json")):
        words = shlex.split(entry["command"])
        first = next(at for at, word in enumerate(words) if word.startswith("-"))
        flags = [word for word in words[first:words.index("-MD")] if "color" not in word]
        mode = "-c" if gcc and not entry["output"].startswith("test/") else "-fsyntax-only"
        found.setdefault(entry["file"], [*flags, mode, entry["file"]])
    return found


def complaints_of(compiler, build):
    """A compiler of conda-forge has a C library of its own, and finds no other library."""
    multiarch = lint.run("gcc", "-print-multiarch").strip()
    start = [compiler, "-idirafter", f"/usr/include/{multiarch}", "-idirafter", "/usr/include",
             "-o", "/dev/null"]
    version = lint.run(compiler, "--version").splitlines()[0]
    commands = commands_of(build, gcc := "clang" not in version)
    if gcc:  # Meson has left out the warnings that only gcc knows.
        start += ["-Wlogical-op", "-Wduplicated-cond"]
    code, said = lint.command(*start, "-Wall", "-Werror", "-xc", "-c", "-", text_in=WARNS)
    assert code != 0 and "unused" in said, f"{compiler} does not warn of an unused variable: {said}"
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        results = list(pool.map(lambda argv: lint.command(*start, *argv, cwd=build),
                                commands.values()))
    step(f"{version}: {len(results)} files")
    return [said for code, said in results if code != 0]


@pytest.fixture(scope="module")
def build(tmp_path_factory):
    if not shutil.which("clang"):
        pytest.skip("clang is not installed: run deploy/packaging/install-packages ebpf")
    build = str(tmp_path_factory.mktemp("build"))
    lint.run("env", "CC=clang", "meson", "setup", "--buildtype=release", "-Dwerror=true", *WITHOUT,
             build)
    lint.run("ninja", "-C", build)
    return build


def test_weftd_works_without_its_page(build):
    lint.run(f"{build}/agent/weftd", "--version")
    assert "without its page" in page_of(build)


def test_the_cni_program_works_without_musl(build):
    assert "INTERP" in lint.run("readelf", "-l", f"{build}/cni-shim/weft"), "it is static"
    code, said = lint.command("env", "CNI_COMMAND=VERSION", f"{build}/cni-shim/weft",
                              text_in='{"cniVersion":"1.0.0"}')
    assert code == 0 and "supportedVersions" in said


def test_the_newest_compilers_do_not_warn(build):
    if not (compilers := newest()):
        pytest.skip("the newest compilers are missing: install micromamba, or set WEFT_COMPILERS")
    assert_clean([said for compiler in compilers for said in complaints_of(compiler, build)], "")
