# SPDX-License-Identifier: Apache-2.0
"""Signs with an OpenPGP key that is a file, so that nobody's keyring is read or changed."""

import subprocess
import tempfile

from weftbuild.building import BuildError


def run_with(key, text, *argv):
    def gpg(*words):
        done = subprocess.run(["gpg", "--homedir", home, "--batch", "--armor", *words], input=text,
                              text=True, capture_output=True, check=False)
        if done.returncode:
            raise BuildError(f"cannot sign with {key}: {done.stderr.strip()}")
        return done.stdout

    with tempfile.TemporaryDirectory() as home:
        try:
            gpg("--import", key)
            return gpg(*argv)
        finally:
            subprocess.run(["gpgconf", "--homedir", home, "--kill", "all"], check=False)


def sign(key, text, how):
    """`how` is --clearsign or --detach-sign."""
    return run_with(key, text, "--digest-algo=SHA512", how)


def public_key(key):
    return run_with(key, "", "--export")
