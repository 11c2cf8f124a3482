# SPDX-License-Identifier: Apache-2.0
"""Shows pytest each TEST(name) of the C files in this folder."""

import pathlib
import re
import subprocess

import pytest

from wefttest import build_directory
from wefttest.context import SKIP

UNIT = pathlib.Path(__file__).parent
TEST = re.compile(r"^TEST\((\w+)\)", re.M)


def pytest_collect_file(file_path, parent):
    if file_path.suffix == ".c" and not file_path.is_relative_to(UNIT / "lib"):
        return CFile.from_parent(parent, path=file_path)
    return None


class CFile(pytest.File):
    def collect(self):
        self.add_marker(pytest.mark.sanitized)
        for name in TEST.findall(self.path.read_text("utf-8")):
            yield CTest.from_parent(self, name=name)


class CTest(pytest.Item):
    def command(self):
        file = self.path.relative_to(UNIT).with_suffix("")
        return [f"{build_directory()}/test/unit/unit-{file.parts[0]}", f"{file}/{self.name}"]

    def runtest(self):
        done = subprocess.run(self.command(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, errors="replace", check=False)
        if done.returncode == SKIP:
            pytest.skip(done.stdout.splitlines()[-1])
        if done.returncode:
            pytest.fail(f"{done.stdout}\nTo debug it: gdb --args {' '.join(self.command())}",
                        pytrace=False)

    def reportinfo(self):
        return self.path, 0, self.name
