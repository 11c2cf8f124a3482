# SPDX-License-Identifier: Apache-2.0
"""Words that the house does not have. A line that must have one says why behind "weft-tidy:"."""

import re

import pytest

from wefttest import lint
from wefttest.lint import assert_clean

pytestmark = pytest.mark.ci

C = (".c", ".h")
PRODUCT = (".h", ".c")  # the same outside test/, because tests do check sentences
PYTHON = (".py",)
SHELL = (".sh", "")  # files without an ending are shell or Python, by their first line
PROTO = (".proto",)
CODE = C + PYTHON + SHELL
ALL = CODE + (".md", ".build", ".proto", ".yaml", ".yml", ".service")
EXCUSE = "weft-tidy:"

# (what is searched, where, what to do instead, a line that must be refused). The words are cut
# in two so that this file does not refuse itself.
RULES = [
    (r"\b(u|nano|clock_nano)?sleep ?" + r"\(", C, "wait for an event, or use virtual time",
     "\tu" "sleep(1000);"),
    (r"\btime\.sl" + r"eep\(", PYTHON + SHELL, "wait for an event",
     "    time.sl" "eep(1)"),
    (r"^\s*sle" + r"ep [0-9.]", SHELL, "wait for an event", "sle" "ep 5"),
    (r"\b(sys" + r"tem|popen|execv?[lp]?[pe]?) ?\(", C, "nothing is ever executed by the agent",
     "\tsys" "tem(\"ip link\");"),
    (r"#\s*include\s+[\"<][^\">]*\." + r"c[\">]", C, "link the library and use its header",
     "#include \"ledger." "c\""),
    (r"#\s*include\s+\"\.\." + r"/", C, "name the room: \"base/err.h\"",
     "#include \".." "/log/log.h\""),
    (r"\btypedef\s+(str" + r"uct|union|enum)\b", C, "no typedef for structs: write struct name",
     "typedef str" "uct peer peer_t;"),
    (r"\berr_set\([^,]+, (EINVAL|EBADMSG)\b", C, "a whole sentence is err_refuse()'s",
     "\terr_set(err, EINVAL, \"expected a number\");"),
    (r'\b(str(case)?str|strn?(case)?cmp|streq|begins_with)\([^"]*"[^"]*[a-z][,:]? [a-z]', PRODUCT,
     "a sentence may be reworded: compare a code of include/weft/codes.h",
     '\tif (strstr(fault->what, "has no tunnel"))'),
    (r'\b(strn?cmp|streq|begins_with)\([^",]*(state|health|verdict|liveness), "', PRODUCT,
     "a state is a code of include/weft/codes.h", '\tif (strcmp(status->state, "ready") == 0)'),
    (r"^[^/]*(;\s*[^\s/]|\{\s*[^\s/}])", PROTO, "put each field or value on a line of its own",
     "  bytes ip = 1; uint32 port = 2;"),
    (r"\b(u?int32|fixed32) .*//.*\benum \w+_\w+", PROTO, "give it the type codes.NameOfTheEnum",
     "  uint32 state = 7;  // enum agent_state"),
    (r"\b(TO" + r"DO|FIX" + r"ME|XX" + r"X)\b", ALL, "do it, or say in the issue what is missing",
     "/* TO" "DO: later */"),
    (r"^(<<<<<<<|>>>>>>>) ", ALL, "finish the merge", "<<<<<<" "< HEAD"),
    (r"(?<![\w.])/(wo" + r"rk|fa" + r"rm)/", ALL, "take the path of somebody's machine out",
     "cd /wo" "rk/main"),
    (r"\b(pk" + r"ill|kill" + r"all)\b", CODE, "end only what you started, by its pid",
     "pk" "ill weftd"),
    (r"[ \t]+$", ALL, "trailing white space", "int a; "),
]


def is_known(name, text, endings):
    """Python without an ending counts as Python, and not as shell."""
    if name.endswith(CODE[:-1]) or "." in name.rsplit("/", 1)[-1]:
        return name.endswith(tuple(ending for ending in endings if ending))
    if text.startswith("#!") and "python" in text.split("\n", 1)[0]:
        return PYTHON[0] in endings or "" in endings
    return "" in endings


def complaints_about(name, text):
    complaints = []
    for pattern, endings, instead, _ in RULES:
        if not is_known(name, text, endings) or (endings is PRODUCT and name.startswith("test/")):
            continue
        for number, line in enumerate(text.splitlines(), 1):
            if re.search(pattern, line) and EXCUSE not in line:
                complaints.append(f"{name}:{number}: {line.strip()}\n    -> {instead}")
    return complaints


def test_the_tree_is_tidy():
    texts = {name: lint.read(name) for name in lint.project_files(*ALL)}
    assert [name for name, text in texts.items() if text and not text.endswith("\n")] == []
    assert [name for name in texts if ".pb-c." in name] == [], "generated code is committed"
    assert_clean([one for name, text in texts.items() for one in complaints_about(name, text)],
                 "Each arrow says what to do instead.")


@pytest.mark.parametrize("pattern, endings, instead, bad", RULES, ids=map(str, range(len(RULES))))
def test_rule_finds_its_example(pattern, endings, instead, bad):
    assert any(instead in one for one in complaints_about("a" + endings[0], bad + "\n"))
    assert not re.search(pattern, "int ledger_apply(struct ledger *ledger);")


def test_an_excuse_is_accepted():
    assert not complaints_about("a.c", f"\tu" f"sleep(1); /* {EXCUSE} reason */\n")
