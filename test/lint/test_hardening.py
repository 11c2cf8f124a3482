# SPDX-License-Identifier: Apache-2.0
"""The release programs are what a distribution would ship: position independent, relocations
read-only from the start, stack not executable, locals zeroed, branches protected, FORTIFY 3. The
shim runs on hosts that we know nothing of, so it is static too; its musl has no FORTIFY.
$WEFT_BUILD may also be the output of `deploy/deb/build --programs`."""

import os
import re
import sys
import tempfile

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

DYNAMIC = {"agent/weftd": "the agent", "agent/cli/weftctl": "the CLI",
           "agent/kube/weft-kube": "weft-kube", "agent/fast/weft-fast": "weft-fast",
           "agent/kube/weft-etcd": "weft-etcd", "agent/weft-helper": "weft-helper",
           "agent/plugin/weft-docker": "weft-docker", "agent/plugin/weft": "the netavark plugin"}
OPTIONAL = ("weft-fast",)
STATIC = {"cni-shim/weft": "the shim"}


def stack_is_executable(headers):
    stack = re.search(r"GNU_STACK(?:\s+0x\S+){5} ([RWE ]{3})", headers)
    return not stack or "E" in stack.group(1)


def complaints_about(path, static):
    headers = lint.must("readelf", "-W", "-l", path)
    dynamic = lint.must("readelf", "-W", "-d", path)
    kind = lint.must("readelf", "-h", path)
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
    recorded = lint.must("readelf", "-W", "-p", ".GCC.command.line", path)
    lines = re.findall(r"GNU C.*|.*clang.*", recorded) or [""]
    missing = [flag for flag in ("-ftrivial-auto-var-init=zero", "-fstack-protector-strong",
                                 "-fstack-clash-protection", "-fcf-protection|-mbranch-protection")
               if not all(re.search(flag, line) for line in lines)]
    if not static and not ("-D_FORTIFY_SOURCE=3" in recorded and
                           "printf_chk" in lint.must("readelf", "-W", "--dyn-syms", path)):
        missing.append("-D_FORTIFY_SOURCE=3")
    return [f"it was built without {flag}" for flag in missing]


def self_test():
    broken = []
    good = ["-fPIE", "-pie", "-Wl,-z,relro,-z,now,-z,noexecstack"]
    cases = [(good, False, False), (good, True, True), (["-no-pie"], False, True),
             (["-fPIE", "-pie", "-Wl,-z,lazy,-z,relro"], False, True),
             (["-fPIE", "-pie", "-Wl,-z,now,-z,norelro"], False, True),
             ([*good, "-Wl,-z,execstack"], False, True),
             (["-static", "-no-pie"], True, True), (["-static-pie", "-Wl,-z,now"], True, False)]
    with tempfile.TemporaryDirectory() as directory:
        source = os.path.join(directory, "fixture.c")
        with open(source, "w", encoding="ascii") as f:
            f.write("int main(void) { return 0; }\n")
        for flags, static, bad in cases:
            program = os.path.join(directory, "fixture")
            lint.must("gcc", *flags, source, "-o", program)
            if bool(complaints_about(program, static)) != bad:
                broken.append(f"built with {' '.join(flags)}: it is wrong to "
                              + ("accept" if bad else "refuse"))
        if len(missing_marks(program, False)) != 5:
            broken.append("a program without marks passes")
    return broken


def run():
    build = os.environ.get("WEFT_BUILD", os.path.join(SOURCE, "build"))
    complaints, asked = [], 0
    for names, static in ((DYNAMIC, False), (STATIC, True)):
        for name, who in names.items():
            path = os.path.join(build, name)
            if os.path.isfile(path):
                asked += 1
                complaints += [f"{name} ({who}): {what}" for what in
                               complaints_about(path, static) + missing_marks(path, static)]
            elif who not in OPTIONAL:
                complaints.append(f"{name} ({who}) is not there")
    if asked == 0 and not complaints:
        print("no program is built yet")
        sys.exit(77)
    return complaints


def test_hardening():
    assert_clean(run(),
                 "The flags are in the two meson.build.")


def test_the_check_sees_faults():
    assert self_test() == []
