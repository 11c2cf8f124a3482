# SPDX-License-Identifier: Apache-2.0
"""Runs deploy/try, and reads what it prints."""

import os
import re
import subprocess

from wefttest import SOURCE, RigError, build_directory

TRY = os.path.join(SOURCE, "deploy", "try")


def start(*options, **kwargs):
    env = {**os.environ, "WEFT_BUILD": build_directory()}
    return subprocess.Popen([TRY, *options], env=env, text=True, stdin=subprocess.DEVNULL,
                            stdout=subprocess.PIPE, start_new_session=True, **kwargs)


def read_until(process, pattern, lines):
    for line in process.stdout:
        lines.append(line)
        found = re.search(pattern, line)
        if found:
            return found
    raise RigError(f"no line with {pattern} before the end:\n{''.join(lines)}")
