# SPDX-License-Identifier: Apache-2.0
"""Helpers for the packaging scripts, which find the source files and their version and timestamp.
The sources may be a git checkout, or a copy without .git."""

import os
import re
import shutil
import signal
import subprocess
import sys

from weftbuild import building
from weftbuild.building import ROOT

# The sources needed to build a package. test/ is included only because meson checks that its files
# exist.
SOURCES = ("LICENSE", "README.md", "CHANGELOG.md", "meson.build", "meson_options.txt", "agent",
           "cni-shim", "deploy", "docs", "include", "proto", "test")


def output(*argv):
    return subprocess.run(argv, check=True, text=True, stdout=subprocess.PIPE).stdout.strip()


def git(*words):
    """Returns git's output, or None if git is missing or the sources have no .git of their own."""
    if not os.path.exists(os.path.join(ROOT, ".git")) or not shutil.which("git"):
        return None
    return output("git", "-c", "safe.directory=*", "-C", ROOT, *words)


def source_files():
    """Returns the relative paths of the source files, including any that are not committed yet."""
    listed = git("ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *SOURCES)
    if listed is None:
        names = [*SOURCES] + [os.path.relpath(os.path.join(where, name), ROOT) for top in SOURCES
                              for where, _, files in os.walk(os.path.join(ROOT, top))
                              for name in files if "/.vagrant" not in where.removeprefix(ROOT)]
    else:
        names = listed.split("\0")
    return sorted({name for name in names if os.path.isfile(os.path.join(ROOT, name))})


def source_time():
    """Returns the timestamp for packaged files. Without git, we use the time of meson.build, which
    `git archive` sets to the time of the commit."""
    return int(os.environ.get("SOURCE_DATE_EPOCH") or git("log", "-1", "--format=%ct") or
               os.stat(os.path.join(ROOT, "meson.build")).st_mtime)


def version():
    with open(os.path.join(ROOT, "include/weft/version.h"), encoding="ascii") as f:
        return re.search(r'WEFT_VERSION "([^"]+)"', f.read())[1]


def commit():
    return output(sys.executable, os.path.join(ROOT, "deploy/packaging/commit"))


def install_tools(*purposes):
    if subprocess.run([os.path.join(ROOT, "deploy/packaging/install-packages"), *purposes],
                      stdout=sys.stderr, check=False).returncode:
        raise building.BuildError("the build tools are missing; the lines above say why")


def run_builder(screen, script, *argv, tree=ROOT):
    """Runs one of the build scripts, and returns its last line of output: the path of its
    result."""
    log = []
    screen.step(f"{script} {' '.join(argv[:2])}")
    if building.run_build_command(screen, [os.path.join(tree, script), *argv], {}, log):
        screen.say("".join(log[-40:]))
        raise building.BuildError(f"{script} failed; the lines above say why")
    return log[-1].strip()


def publish(path, directory):
    """Copies a file into `directory` atomically, even if two builds run at once. Returns the new
    path."""
    target = os.path.join(directory, os.path.basename(path))
    partial = f"{target}.{os.getpid()}"
    try:
        shutil.copyfile(path, partial)
        os.rename(partial, target)
    finally:
        if os.path.exists(partial):
            os.unlink(partial)
    return target


def add_out(parser):
    parser.add_argument("--out", metavar="DIR", type=os.path.abspath,
                        default=os.path.join(ROOT, "build-packages"),
                        help="the output directory (default: build-packages)")


def main(make, options):
    """Calls make(screen, options) and prints the path that it returns. Returns the exit status."""
    screen = building.Screen(sys.stderr)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that scratch files are removed
    try:
        print(make(screen, options))
    except (OSError, subprocess.CalledProcessError, building.BuildError) as error:
        screen.failed(str(error))
        return 1
    except KeyboardInterrupt:
        return 130
    return 0
