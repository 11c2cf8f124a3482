# SPDX-License-Identifier: Apache-2.0
"""Configures and compiles Weft, and shows the progress. The scripts in deploy/, test/run and the
benches share this module."""

import contextlib
import fcntl
import os
import pathlib
import re
import shutil
import subprocess
import sys
import textwrap
import time

ROOT = os.path.realpath(os.path.join(os.path.dirname(__file__), "..", ".."))
# As in the packages. -O3 would add 100 KB to the memory of each agent.
# Only the CI makes warnings errors: a user's newer compiler must not break the build.
RELEASE = ("-Doptimization=2", "-Ddebug=false",
           f"-Dwerror={os.environ.get('WEFT_WERROR', 'false')}")
WIDTH = 90


class BuildError(Exception):
    """Weft does not build here."""


class Screen:
    """Lines for people: one for each step, with the seconds since the start."""

    def __init__(self, stream):
        self.stream = stream
        self.begun = time.monotonic()
        self.failures = []

    def restart(self):
        self.begun = time.monotonic()

    @property
    def seconds(self):
        return time.monotonic() - self.begun

    def say(self, text=""):
        print(text, file=self.stream, flush=True)

    def step(self, text):
        stamp = f"[{self.seconds:5.1f} s] "
        self.say(textwrap.fill(text, WIDTH, initial_indent=stamp,
                               subsequent_indent=" " * len(stamp), break_long_words=False,
                               break_on_hyphens=False))

    def detail(self, text, indent=10):
        for line in text.splitlines():
            self.say(f"{' ' * indent}{line}".rstrip())

    def failed(self, text):
        self.failures.append(text)
        self.step(f"FAILED: {text}")

    def passing(self, text):
        """A line that the next one overwrites; on terminals only."""
        if self.stream.isatty():
            width = os.get_terminal_size(self.stream.fileno()).columns
            print(f"\r{text[:width - 1]:{width - 1}}\r", end="", file=self.stream, flush=True)


def run_build_command(screen, argv, env, log):
    process = subprocess.Popen(argv, env={**os.environ, **env}, cwd=ROOT, text=True,
                               stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, start_new_session=True)
    try:
        for line in process.stdout:
            log.append(line)
            if re.match(r"\[\d+/\d+\]", line):
                screen.passing(f"[{screen.seconds:5.1f} s] building {line.strip()}")
    finally:
        if process.poll() is None and sys.exc_info()[0]:
            process.terminate()
        process.wait()
    return process.returncode


def make(screen, directory, options, targets=("all",), env=None, inputs=""):
    """Configures the directory if needed, and builds the targets. `inputs` is what meson reads but
    cannot watch: a change of it configures again."""
    def run(*argv):
        log = []
        if run_build_command(screen, argv, env, log):
            screen.say("".join(log[-30:]))
            raise BuildError("Weft does not build on this machine; the lines above say why")

    env = {**os.environ, **(env or {})}
    path = pathlib.Path(directory)
    fixed = [str(ROOT), env.get("CC", "cc"), *(o for o in options if o.startswith("--cross-file="))]
    stamp, wanted = path / "weft-stamp", [" ".join(fixed), f"{options} {inputs}"]
    screen.step(f"building in {os.path.relpath(directory)}")
    with contextlib.ExitStack() as stack:
        # Two runs share the directory: one builds, the other waits for it.
        stack.callback(os.close, lock := os.open(ROOT, os.O_RDONLY | os.O_DIRECTORY))
        fcntl.flock(lock, fcntl.LOCK_EX)
        with contextlib.suppress(OSError):
            path.mkdir(parents=True)
        if not os.access(path, os.W_OK):
            raise BuildError(f"cannot write to {directory}: run this as its owner, or as root")
        if any(path.iterdir()) and not (path / "meson-private").is_dir():
            raise BuildError(f"{directory} is not a build directory of meson: move it away")
        have = stamp.read_text().split("\n", 1) if stamp.exists() else []
        if have and have[0] != wanted[0]:  # meson cannot change these in a configured directory
            for entry in path.iterdir():
                (shutil.rmtree if entry.is_dir() else os.unlink)(entry)
        if have != wanted:  # A directory that the user has set up keeps its other options.
            again = ["--reconfigure"] * (path / "build.ninja").exists()
            run("meson", "setup", *again, *options, directory, ROOT)
        stamp.write_text("\n".join(wanted))
        jobs = os.environ.get("WEFT_JOBS") or str(len(os.sched_getaffinity(0)))
        run("ninja", "-C", directory, "-j", jobs, *targets)


def build(screen, directory=None, target=None, targets=("all",)):
    """Returns the directory of the release build. WEFT_BUILD may name one that is already built
    for this machine. `target` is from cross.py."""
    foreign = target.foreign if target else ""
    ready = os.environ.get("WEFT_BUILD")
    if ready and directory is None and not foreign:
        return ready
    directory = directory or os.path.join(ROOT, f"build-{foreign}" if foreign else "build")
    cross = [f"--cross-file={target.meson_file}"] if foreign else []
    make(screen, directory, (*RELEASE, *cross), targets)
    return directory
