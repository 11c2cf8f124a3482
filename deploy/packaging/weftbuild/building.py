# SPDX-License-Identifier: Apache-2.0
"""Configures and compiles Weft, and shows the progress. The packaging scripts, test/run and the
benchmarks share this module."""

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

ROOT = os.path.realpath(os.path.join(os.path.dirname(__file__), "../../.."))
# Use -O2, as the packages do; -O3 would add 100 KB to each agent's memory. Warnings are errors only
# in CI, so that new warnings from a user's newer compiler do not break the build.
RELEASE = ("-Doptimization=2", "-Ddebug=false",
           f"-Dwerror={os.environ.get('WEFT_WERROR', 'false')}")
WIDTH = 90


class BuildError(Exception):
    """The build has failed. The message is shown to the user."""


class Screen:
    """Prints progress for the user: one line per step, with the elapsed time in seconds."""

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
        """Shows a progress line that the next output overwrites. Does nothing outside a
        terminal."""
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
    """Configures the directory if needed, and builds the targets. `inputs` describes anything that
    affects the configuration but that meson cannot track. If it changes, we reconfigure."""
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
        # Concurrent runs may use the same build directory, so they take turns.
        stack.callback(os.close, lock := os.open(ROOT, os.O_RDONLY | os.O_DIRECTORY))
        fcntl.flock(lock, fcntl.LOCK_EX)
        with contextlib.suppress(OSError):
            path.mkdir(parents=True)
        if not os.access(path, os.W_OK):
            raise BuildError(f"cannot write to {directory}: run this as its owner, or as root")
        if any(path.iterdir()) and not (path / "meson-private").is_dir():
            raise BuildError(f"{directory} is not a build directory of meson: move it away")
        have = stamp.read_text().split("\n", 1) if stamp.exists() else []
        # Meson cannot change the source path, compiler or cross file of a configured directory, so
        # start afresh.
        if have and have[0] != wanted[0]:
            for entry in path.iterdir():
                (shutil.rmtree if entry.is_dir() else os.unlink)(entry)
        if have != wanted:  # Reconfiguring keeps any other options that the user has set.
            again = ["--reconfigure"] * (path / "build.ninja").exists()
            run("meson", "setup", *again, *options, directory, ROOT)
        stamp.write_text("\n".join(wanted))
        jobs = os.environ.get("WEFT_JOBS") or str(len(os.sched_getaffinity(0)))
        run("ninja", "-C", directory, "-j", jobs, *targets)


def build(screen, directory=None, target=None, targets=("all",)):
    """Builds Weft with the release options, and returns the build directory. By default, a native
    build is skipped if WEFT_BUILD points to an existing one. `target` is a cross.Target."""
    foreign = target.foreign if target else ""
    ready = os.environ.get("WEFT_BUILD")
    if ready and directory is None and not foreign:
        return ready
    directory = directory or os.path.join(ROOT, f"build-{foreign}" if foreign else "build")
    cross = [f"--cross-file={target.meson_file}"] if foreign else []
    make(screen, directory, (*RELEASE, *cross), targets)
    return directory
