# SPDX-License-Identifier: Apache-2.0
"""The release programs are what a distribution would ship: position independent, relocations
read-only from the start, stack not executable, locals zeroed, branches protected, FORTIFY 3. The
shim runs on hosts that we know nothing of, so it is static too; its musl has no FORTIFY.
$WEFT_BUILD may also be the output of `deploy/packaging/deb/build --programs`."""

import os
import re

import pytest

from wefttest import build_directory, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

DYNAMIC = ("agent/weftd", "agent/cli/weftctl", "agent/kube/weft-kube", "agent/fast/weft-fast",
           "agent/kube/weft-etcd", "agent/weft-helper", "agent/plugin/weft-docker",
           "agent/dns/weft-dns",
           "agent/plugin/weft")
OPTIONAL = ("agent/fast/weft-fast",)
STATIC = ("cni-shim/weft",)
HARDENED = "-fPIE -pie -Wl,-z,relro,-z,now,-z,noexecstack"


def stack_is_executable(headers):
    stack = re.search(r"GNU_STACK(?:\s+0x\S+){5} ([RWE ]{3})", headers)
    return not stack or "E" in stack.group(1)


def complaints_about(path, static):
    headers = lint.run("readelf", "-W", "-l", path)
    dynamic = lint.run("readelf", "-W", "-d", path)
    kind = lint.run("readelf", "-h", path)
    complaints = []
    if stack_is_executable(headers):
        complaints.append("its stack is executable")
    if "GNU_RELRO" not in headers:
        complaints.append("relocations stay writable (-Wl,-z,relro)")
    if static and "INTERP" in headers:
        complaints.append("it asks for a dynamic loader, so it is not static")
    if not re.search(r"Type:\s+DYN", kind):
        complaints.append("it is not position independent (-pie)")
    if not re.search(r"\bNOW\b", dynamic):
        complaints.append("symbols are bound late (-Wl,-z,now)")
    return complaints


def missing_marks(path, static):
    """The compiler records one line for each set of flags. The processor enforces branch protection
    only if the libc's start files have it too, which Debian 12's do not."""
    recorded = lint.run("readelf", "-W", "-p", ".GCC.command.line", path)
    lines = re.findall(r"GNU C.*|.*clang.*", recorded) or [""]
    missing = [flag for flag in ("-ftrivial-auto-var-init=zero", "-fstack-protector-strong",
                                 "-fstack-clash-protection", "-fcf-protection|-mbranch-protection")
               if not all(re.search(flag, line) for line in lines)]
    if not static and not ("-D_FORTIFY_SOURCE=3" in recorded and
                           "printf_chk" in lint.run("readelf", "-W", "--dyn-syms", path)):
        missing.append("-D_FORTIFY_SOURCE=3")
    return [f"it was built without {flag}" for flag in missing]


@pytest.mark.parametrize("name", [*DYNAMIC, *STATIC])
def test_program_is_hardened(name):
    path = os.path.join(build_directory(), name)
    if name in OPTIONAL and not os.path.exists(path):
        pytest.skip(f"{name} is not built")
    assert_clean(complaints_about(path, name in STATIC) + missing_marks(path, name in STATIC),
                 "The flags are in meson.build and cni-shim/meson.build.")


@pytest.mark.parametrize("flags, static, is_wrong", [
    (HARDENED, False, False),
    (HARDENED, True, True),
    ("-no-pie", False, True),
    ("-fPIE -pie -Wl,-z,lazy,-z,relro", False, True),
    ("-fPIE -pie -Wl,-z,now,-z,norelro", False, True),
    (f"{HARDENED} -Wl,-z,execstack", False, True),
    ("-static -no-pie", True, True),
    ("-static-pie -Wl,-z,now", True, False),
])
def test_a_weak_program_is_found(tmp_path, flags, static, is_wrong):
    program = lint.compile_c(tmp_path / "a", "int main(void) { return 0; }", *flags.split())
    assert bool(complaints_about(program, static)) == is_wrong
    assert len(missing_marks(program, False)) == 5
