# SPDX-License-Identifier: Apache-2.0
"""The container image: the same bits every time, nothing in it that is not needed, and programs
that start with nothing but the image around them."""

import filecmp
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from weftbuild import caches
from wefttest import SOURCE, build_directory, image

pytestmark = [pytest.mark.root, pytest.mark.ci]

VERSION = r"\b0\.\d+\.\d+"
EMPTY_PROGRAM = "int main(void) { return 0; }"
RESOLVER = """
#include <netdb.h>
int main(void)
{
	struct addrinfo *found;
	return getaddrinfo("here.test", 0, 0, &found) != 0;
}
"""


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    out = tmp_path_factory.mktemp("image") / "weft.tar"
    return image.build(out, "--sbom", out.with_suffix(".json"))


@pytest.fixture
def other_build(tmp_path):
    """A copy of the built programs, in which a test can replace one."""
    for name in image.PROGRAMS.values():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        if os.path.exists(program := os.path.join(build_directory(), name)):
            shutil.copy(program, tmp_path / name)
    return tmp_path


def compile_program(source, out, *options):
    subprocess.run(["gcc", "-x", "c", "-", "-x", "none", "-o", out, *options], input=source,
                   text=True, check=True)


def run_inside(tree, *argv, stdin="", **env):
    """With the image as its root: no /proc, no network, nothing of the host."""
    return subprocess.run(["unshare", "--mount", "--net", "--ipc", "--pid", "--fork",
                           "--kill-child", f"--root={tree}", "--wd=/", *argv], input=stdin,
                          text=True, capture_output=True, check=False, env=env, timeout=60)


def test_time_place_and_user_do_not_change_it(built, tmp_path):
    (tmp_path / "elsewhere").mkdir()
    again = image.build(tmp_path / "again.tar", "--sbom", tmp_path / "again.json", umask=0o077,
                        TZ="Asia/Kathmandu", HOME="/", WEFT_CROSS_CACHE=caches.root("cross"),
                        LC_ALL="C", TMPDIR=tmp_path / "elsewhere")
    assert again.listing.splitlines()[:-1] == built.listing.splitlines()[:-1]
    for suffix in (".tar", ".json"):
        assert filecmp.cmp(again.path.with_suffix(suffix), built.path.with_suffix(suffix), False)


def test_changed_library_of_this_machine_does_not_reach_it(built, tmp_path):
    library = pathlib.Path(subprocess.check_output(["gcc", "-print-file-name=libuv.so"],
                                                   text=True).strip()).resolve()
    (tmp_path / "changed.so").write_bytes(library.read_bytes() + b"changed")
    mount = ("unshare", "--mount", "sh", "-ec", 'mount --bind "$0" "$1"; shift; "$@"',
             tmp_path / "changed.so", library)
    assert filecmp.cmp(image.build(tmp_path / "again.tar", prefix=mount).path, built.path, False)


def test_printed_list_is_the_content(built):
    built.assert_entries()


def test_holds_only_what_its_programs_need(built):
    built.assert_contents()


def test_is_small(built):
    built.assert_sizes()


def test_sbom_lists_every_file(built):
    built.assert_sbom(built.path.with_suffix(".json"))


def test_holds_the_licences_that_its_notice_names(built):
    notice = (built.tree / "usr/share/doc/weft/copyright").read_text()
    assert notice == pathlib.Path(SOURCE, "deploy/packaging/deb/debian/copyright").read_text()
    for name in ("Apache-2.0", "GPL-3"):
        path = f"usr/share/common-licenses/{name}"
        assert f"/{path}" in notice
        assert filecmp.cmp(built.tree / path, f"/{path}", False)


@pytest.mark.parametrize("manifest", ["weft.yaml", "reset.yaml"])
def test_manifest_names_it(built, manifest):
    text = pathlib.Path(SOURCE, "deploy", "kubernetes", manifest).read_text()
    assert set(re.findall(r"^ *image: (\S+)$", text, re.M)) == {built.name}


@pytest.mark.parametrize("program, option, output", [
    ("usr/sbin/weftd", "--version", VERSION), ("usr/sbin/weft-kube", "--version", VERSION),
    ("usr/sbin/weft-fast", "--version", VERSION), ("usr/bin/weftctl", "--help", "status"),
], ids=["weftd", "weft-kube", "weft-fast", "weftctl"])
def test_program_starts(built, program, option, output):
    if program not in built.programs:
        pytest.skip(f"{program} is not built")
    done = run_inside(built.tree, f"/{program}", option)
    assert done.returncode == 0, done.stderr
    assert re.search(output, done.stdout + done.stderr)


def test_cni_program_starts_where_weftd_looks_for_it(built):
    assert "WEFT_CNI_SHIM=/usr/lib/weft/weft" in built.config["config"]["Env"]
    done = run_inside(built.tree, "/usr/lib/weft/weft", stdin='{"cniVersion":"1.0.0"}',
                      CNI_COMMAND="VERSION")
    assert done.returncode == 0 and '"supportedVersions"' in done.stdout


def test_names_resolve_without_further_libraries(built, tmp_path):
    """The agent looks its peers up."""
    tree = built.unpack(tmp_path / "tree")
    compile_program(RESOLVER, tree / "resolve")
    assert run_inside(tree, "/resolve").returncode == 1
    (tree / "etc/hosts").write_text("10.9.8.7 here.test\n")
    assert run_inside(tree, "/resolve").returncode == 0


def test_programs_see_no_library_of_the_host(built, tmp_path):
    """Otherwise the tests above would prove nothing."""
    tree = built.unpack(tmp_path / "tree")
    (tree / next(name for name in built.sizes if "/libuv.so" in name)).unlink()
    done = run_inside(tree, "/usr/sbin/weftd", "--version")
    assert done.returncode != 0 and "libuv.so" in done.stderr


def test_library_of_weft_kube_alone_counts_for_its_part(other_build):
    compile_program("double cbrt(double); int main(int n, char **v) { return (int)cbrt(n); }",
                    other_build / "agent/kube/weft-kube", "-fno-builtin", "-lm")
    listing = image.build(other_build / "weft.tar", WEFT_BUILD=other_build).listing
    parts = {os.path.basename(name): part for _, part, name in image.LISTED_FILE.findall(listing)}
    assert parts["weft-kube"] == parts["libm.so.6"] == "weft-kube"
    assert parts["libc.so.6"] == parts["passwd"] == "agent"


def link_private_library(build):
    compile_program("int private(void) { return 0; }", build / "libprivate.so", "-shared", "-fPIC")
    compile_program("int private(void); int main(void) { return private(); }",
                    build / "agent/weftd", build / "libprivate.so", f"-Wl,-rpath,{build}")


def link_cni_program_dynamically(build):
    compile_program(EMPTY_PROGRAM, build / "cni-shim/weft")


def remove_weftctl(build):
    (build / "agent/cli/weftctl").unlink()


@pytest.mark.parametrize("spoil", [link_private_library, link_cni_program_dynamically,
                                   remove_weftctl])
def test_bad_build_is_refused(other_build, spoil, screen):
    spoil(other_build)
    done = image.run_build(other_build / "weft.tar", WEFT_BUILD=other_build)
    assert done.returncode == 1
    assert not (other_build / "weft.tar").exists()
    said = done.stderr.partition("FAILED:")[2].replace(str(other_build), "BUILD")
    screen(" ".join(said.split()))
