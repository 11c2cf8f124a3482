# SPDX-License-Identifier: Apache-2.0
"""What the tests in test/lint share. Most have a function that returns complaints about the
project, and a second test that gives it something bad: a check that cannot fail is worthless."""

import os
import re
import shutil
import subprocess

from wefttest import SOURCE, Skip


def command(*argv, cwd=SOURCE, text_in=None):
    """(exit code, output and errors together). Without the program, the check is skipped."""
    if "/" not in str(argv[0]) and not shutil.which(argv[0]):
        raise Skip(f"{argv[0]} is not installed: run deploy/packaging/install-packages lint")
    done = subprocess.run(argv, cwd=cwd, input=text_in, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace", check=False)
    return done.returncode, done.stdout


def run(*argv, cwd=SOURCE):
    """The output of a command that must succeed."""
    code, output = command(*argv, cwd=cwd)
    assert code == 0, f"{' '.join(map(str, argv))}:\n{output}"
    return output


def pinned(program):
    """The path of the version that deploy/packaging/packages names. Without it, the check is
    skipped: another version would judge the same files differently."""
    wanted = re.search(rf"(?m) {program}==(\S+)", read("deploy/packaging/packages"))[1]
    path = shutil.which(program)
    if not path or wanted not in run(path, "--version").split():
        raise Skip(f"{program} {wanted} is not installed: run "
                   "deploy/packaging/install-packages lint")
    return path


def global_symbols(objects):
    """(module, nm's letter, name) of each symbol. nm starts slowly, so one call reads all."""
    for line in run("nm", "-g", "--portability", "--print-file-name", *objects).splitlines():
        path, _, rest = line.partition(": ")
        name, kind = rest.split()[:2]
        yield os.path.basename(path).split(".")[0], kind, name


def all_files():
    # safe.directory: a checkout of somebody else's, tested by root, is still only read.
    code, listed = command("env", "git", "-c", "safe.directory=*", "ls-files", "-z")
    if code == 0:
        names = listed.split("\0")
    else:  # an unpacked archive
        names = [os.path.relpath(os.path.join(where, name), SOURCE)
                 for where, _, found in os.walk(SOURCE) for name in found]
        names = [name for name in names if not name.startswith(("build", ".git/"))]
    return sorted(name for name in names if os.path.isfile(os.path.join(SOURCE, name)))


def project_files(*endings):
    """Files of the project with one of these endings ("" for files without any), by name."""
    return [name for name in all_files() if os.path.splitext(name)[1] in endings
            and not re.match(r"test/formats/\d", name)]  # frozen samples, partly binary


def system_tests():
    """The names by which documents cite test/system/pod/test_kill.py and the others: pod/kill."""
    return {"/".join(found.groups()) for name in project_files(".py")
            if (found := re.fullmatch(r"test/(?:system/)?(\w+)/test_(\w+)\.py", name))}


def read(name):
    with open(os.path.join(SOURCE, name), encoding="utf-8", errors="replace") as f:
        return f.read()


def compile_c(path, text, *flags):
    """Writes this source to PATH.c, and compiles it to `path`."""
    path.with_suffix(".c").write_text(text + "\n")
    run("gcc", *flags, path.with_suffix(".c"), "-o", path)
    return str(path)


def assert_clean(complaints, advice):
    __tracebackhide__ = True
    if complaints:
        raise AssertionError("\n".join([*complaints, advice]))
