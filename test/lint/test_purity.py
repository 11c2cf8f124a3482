# SPDX-License-Identifier: Apache-2.0
"""The core and base may compute, nothing more: what they leave undefined together is held against
a list. They are compiled here without fortification and instrumentation, which would add names
of their own, and with integer registers only: floating point does not compile."""

import os
import platform
import tempfile

import pytest

from wefttest import SOURCE, lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

ALLOWED = set("""
    memcpy memmove memset memcmp memchr
    strlen strnlen strcmp strncmp strchr strrchr strstr strspn strcspn
    malloc calloc realloc free abort __assert_fail vsnprintf qsort bsearch
    __udivti3 __umodti3 __divti3 __modti3 __popcountdi2 __clzdi2 __ctzdi2
    crypto_sign_seed_keypair crypto_sign_detached crypto_sign_verify_detached
    crypto_sign_ed25519_pk_to_curve25519 crypto_sign_ed25519_sk_to_curve25519
    crypto_generichash crypto_generichash_init crypto_generichash_update crypto_generichash_final
""".split())

FLAGS = ["-std=gnu11", "-O0", "-D_GNU_SOURCE", "-U_FORTIFY_SOURCE", "-fno-stack-protector",
         "-fno-pic", "-w"]
NO_FLOAT = {"x86_64": ["-mgeneral-regs-only"], "aarch64": ["-mgeneral-regs-only"]}

# Each must be refused, each for a reason of its own.
IMPURE = {
    "a file": "#include <fcntl.h>\nint f(void) { return open(\"/etc/passwd\", O_RDONLY); }",
    "a clock": "#include <time.h>\nlong f(void) { return (long)time(0); }",
    "the environment": "#include <stdlib.h>\nchar *f(void) { return getenv(\"HOME\"); }",
    "printing": "#include <stdio.h>\nvoid f(int i) { printf(\"%d\", i); }",
    "floating point": "int f(int i) { volatile double d = i; return (int)(d * 0.1); }",
}
PURE = ("#include <assert.h>\n#include <stdlib.h>\n#include <string.h>\n"
        "void *f(int n) { assert(n > 0); return memset(malloc((size_t)n), 0, (size_t)n); }")


def compile_room(directory, room, names):
    """Objects of a room that sees what meson.build lets it see, or a complaint."""
    view = os.path.join(directory, "view-" + room)
    os.makedirs(view)
    for visible in {"base": ["agent/base"],
                    "core": ["agent/base", "agent/core", "include/weft"]}[room]:
        os.symlink(os.path.join(SOURCE, visible),
                   os.path.join(view, os.path.basename(visible)))
    return compile_files(directory, room, names, ["-I", view])


def compile_files(directory, prefix, names, flags):
    objects, complaints = [], []
    for name in names:
        target = os.path.join(directory, f"{prefix}-{name.replace('/', '_')}.o")
        code, output = lint.command(
            "gcc", *FLAGS, *NO_FLOAT.get(platform.machine(), []), *flags, "-c", name, "-o", target)
        if code != 0:
            complaints.append(f"{name} does not compile without floating point or what its room "
                              f"may not see:\n{output}")
        objects.append(target)
    return objects, complaints


def names_in(path):
    return {line.split()[-1] for line in lint.must("nm", "-u", path).splitlines()
            if line.strip() and not line.endswith(":")}


def complaints_about(directory, objects):
    """Ask the linker what is left when the objects are joined."""
    joined = os.path.join(directory, "joined.o")
    lint.must("ld", "-r", "-o", joined, *objects)
    complaints = []
    for name in sorted(names_in(joined) - ALLOWED):
        users = [os.path.basename(path)[:-2] for path in objects if name in names_in(path)]
        complaints.append(f"{', '.join(users)}: uses {name}")
    return complaints


def self_test():
    broken = []
    for what, text in [*IMPURE.items(), (None, PURE)]:
        with tempfile.TemporaryDirectory() as directory:
            path = os.path.join(directory, "fixture.c")
            with open(path, "w", encoding="ascii") as f:
                f.write(text)
            objects, complaints = compile_files(directory, "fixture", [path], [])
            complaints = complaints or complaints_about(directory, objects)
        if what and not complaints:
            broken.append(f"{what} is accepted in the core")
        if not what:
            broken += complaints
    return broken


def run():
    with tempfile.TemporaryDirectory() as directory:
        objects, complaints = [], []
        for room in ("base", "core"):
            names = [name for name in lint.project_files(".c")
                     if name.startswith(f"agent/{room}/")]
            if not names:
                complaints.append(f"agent/{room} has no source that could be asked")
            more, wrong = compile_room(directory, room, names)
            objects += more
            complaints += wrong
        return complaints or complaints_about(directory, objects)


def test_purity():
    assert_clean(run(),
                 "The core gets time and secrets in events, and asks for deeds with "
                 "actions; move the call to io/ or log/.")


def test_the_check_sees_faults():
    assert self_test() == []
