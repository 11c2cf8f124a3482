# SPDX-License-Identifier: Apache-2.0
"""Runs one libFuzzer program for test/hunt. The inputs that it discovers stay beside the program,
so the next run goes on from there."""

import glob
import hashlib
import os
import pathlib
import subprocess
import tempfile

INPUT_MAX = 1 << 17  # above every frame that wire/ accepts
LIMITS = (f"-max_len={INPUT_MAX}", "-rss_limit_mb=1024", "-timeout=60")
SHRINK_RUNS = 20000


def run(*argv):
    return subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", check=False)


def fuzz(program, corpus, seed, seconds):
    """Returns None, or the end of the program's report and the file in `corpus` that now holds the
    smallest input that fails."""
    discovered = program + ".corpus"
    for directory in (discovered, corpus):
        os.makedirs(directory, exist_ok=True)
    with tempfile.TemporaryDirectory() as crashes:
        options = (*LIMITS, f"-seed={seed % 2**31}", f"-artifact_prefix={crashes}/")
        done = run(program, *options, f"-max_total_time={seconds}", discovered, corpus)
        if done.returncode == 0:
            return None
        report = "\n".join(done.stdout.splitlines()[-40:])
        if not (found := glob.glob(f"{crashes}/*")):
            raise OSError(f"{program} failed without an input:\n{report}")
        run(program, *options, "-minimize_crash=1", f"-runs={SHRINK_RUNS}", "-max_total_time=60",
            found[0])
        smallest = min((path.read_bytes() for path in pathlib.Path(crashes).iterdir()), key=len)
    kept = pathlib.Path(corpus, f"crash-{hashlib.sha256(smallest).hexdigest()[:8]}.bin")
    kept.write_bytes(smallest)
    return report, kept
