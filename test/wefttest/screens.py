# SPDX-License-Identifier: Apache-2.0
"""Pins the product's sentences in files, so that no test has to repeat them.

The screens of test/system/cli/test_weftd.py are in test/screens/system/cli/weftd.txt, each below a
line "=== TITLE". `pytest --bless` writes them; read the result in `git diff`.
"""

import difflib
import os
import pathlib
import re

from wefttest.context import SOURCE

TESTS = pathlib.Path(SOURCE, "test")
TITLE = re.compile(r"^=== (.*)\n", re.M)
blessed = []  # what a guest writes stays in its memory, so the runner sends these to the host


def masked(text):
    """Hides what differs from run to run: ids, processes, ledger versions and durations."""
    text = re.sub(r"\b(?=[a-f]*\d)[0-9a-f]{8}[0-9a-f-]*\b", "ID", text)
    text = re.sub(r"\b(pid|version)(\s+)\d+", r"\1\2N", text)
    return re.sub(r"\b\d+ ?(ms|s)\b", "N s", text)


def masked_pods(text):
    """Hides the addresses, MACs and host veths of pods, which also differ from run to run."""
    for pattern, word in ((r"\b10\.(3[2-9]|4[0-7])\.\d+\.\d+\b(?!/12)", "ADDRESS"),
                          (r"\b0e:77(:[0-9a-f]{2}){4}\b", "MAC"),
                          (r"\bwf[0-9a-f]{12}\b", "VETH")):
        text = re.sub(pattern, word, text)
    return text


def assert_fits(text):
    """No line is above 80 columns, except commands to paste, which a pipe gets whole."""
    assert [line for line in text.splitlines()
            if len(line) > 80 and not line.startswith(("  next ", "  check "))] == []


def is_blessing():
    return os.environ.get("WEFT_BLESS") == "1"


def path_for(test_file):
    path = TESTS / "screens" / pathlib.Path(test_file).relative_to(TESTS)
    return path.with_name(path.stem.removeprefix("test_") + ".txt")


def load(path):
    parts = TITLE.split(path.read_text("utf-8") if path.exists() else "")
    return dict(zip(parts[1::2], parts[2::2]))


def save(path, title, text):
    pinned = load(path) | {title: text}
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(f"=== {one}\n{pinned[one]}" for one in pinned), "utf-8")


def compare(test_file, title, text):
    __tracebackhide__ = True
    path = path_for(test_file)
    pinned = load(path)
    text = text.encode(errors="backslashreplace").decode().removesuffix("\n") + "\n"
    if pinned.get(title) == text:
        return
    if is_blessing():
        save(path, title, text)
        blessed.append((str(path), title, text))
        return
    diff = difflib.unified_diff(pinned.get(title, "").splitlines(True), text.splitlines(True),
                                os.path.relpath(path, SOURCE), "now")
    raise AssertionError(f"the screen '{title}' has changed; if that is right, run the test with "
                         f"--bless\n{''.join(diff)}")
