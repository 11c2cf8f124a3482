# SPDX-License-Identifier: Apache-2.0
"""The core and base may compute, nothing more: what they leave undefined together is held against
a list. They are compiled here without fortification and instrumentation, which would add names
of their own, and with integer registers only: floating point does not compile."""

import os
import platform
import re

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
    crypto_scalarmult crypto_scalarmult_base
    sodium_bin2base64 sodium_is_zero sodium_memzero protobuf_c_message_init
""".split())
# The core fills the status as a message of local.proto. A descriptor is a constant table.
DESCRIPTOR = re.compile(r"weft__local__\w+__descriptor")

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
    if room == "core":
        os.mkdir(os.path.join(view, "proto"))
        for name in ("codes", "local"):
            with open(os.path.join(view, f"proto/{name}.pb-c.h"), "w", encoding="utf-8") as header:
                header.write(lint.run("proto/generate", "protoc-c", f"proto/{name}.proto", "h"))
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
    return {line.split()[-1] for line in lint.run("nm", "-u", path).splitlines()
            if line.strip() and not line.endswith(":")}


def complaints_about(directory, objects):
    """Ask the linker what is left when the objects are joined."""
    joined = os.path.join(directory, "joined.o")
    lint.run("ld", "-r", "-o", joined, *objects)
    complaints = []
    for name in sorted(names_in(joined) - ALLOWED):
        if DESCRIPTOR.fullmatch(name):
            continue
        users = [os.path.basename(path)[:-2] for path in objects if name in names_in(path)]
        complaints.append(f"{', '.join(users)}: uses {name}")
    return complaints


def test_the_core_only_computes(tmp_path):
    objects = []
    for room in ("base", "core"):
        names = [name for name in lint.project_files(".c") if name.startswith(f"agent/{room}/")]
        assert names
        more, complaints = compile_room(tmp_path, room, names)
        assert complaints == []
        objects += more
    assert_clean(complaints_about(tmp_path, objects), "The core gets time and secrets in events, "
                 "and asks for work with actions. Move the call to io/ or log/.")


@pytest.mark.parametrize("text", [*IMPURE.values(), PURE], ids=[*IMPURE, "pure"])
def test_impure_code_is_found(tmp_path, text):
    (tmp_path / "a.c").write_text(text)
    objects, complaints = compile_files(tmp_path, "fixture", [str(tmp_path / "a.c")], [])
    assert bool(complaints or complaints_about(tmp_path, objects)) == (text != PURE)
