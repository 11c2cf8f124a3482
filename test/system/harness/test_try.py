# SPDX-License-Identifier: Apache-2.0
"""deploy/try as people run it: two side by side, --once --json, Ctrl-C, without root, and after a
run that was killed. The host is as before each time."""

import json
import os
import pwd
import shutil
import signal
import subprocess
import tempfile
import urllib.request

import pytest

from wefttest import Cluster, cluster, step
from wefttest.tour import TRY, read_until, start

pytestmark = [pytest.mark.root, pytest.mark.ci, pytest.mark.unsanitized, pytest.mark.cores(0.5)]

KEYS = {"pings_ok", "pings_failed", "lost_on_kill", "seconds"}


def check_outcome(process, stdout, stderr):
    assert process.returncode == 0, f"exit of deploy/try --once --json\n{stderr}"
    assert stdout.count("\n") == 1, f"lines on stdout:\n{stdout}"
    outcome = json.loads(stdout)
    assert set(outcome) == KEYS, "keys of the JSON line"
    assert (outcome["pings_failed"], outcome["lost_on_kill"]) == (0, 0), "losses"
    assert outcome["pings_ok"] >= 100, f"only {outcome['pings_ok']} pings"
    return outcome


def test_two_run_side_by_side():
    runs = [start("--once", "--json", stderr=subprocess.PIPE) for _ in range(2)]
    for run in runs:
        step(json.dumps(check_outcome(run, *run.communicate(timeout=200))))


def test_it_stays_until_ctrl_c():
    """It stays with commands that work when they are copied, and Ctrl-C removes everything."""
    process, lines = start(stderr=subprocess.STDOUT), []
    run_id = read_until(process, r"\(run ([0-9a-f]{8})\)", lines)[1]
    read_until(process, "commands to copy", lines)
    commands = []
    while len(commands) < 3:
        commands.append(read_until(process, r"^  (nsenter .*)", lines)[1])
    log = read_until(process, r"^  tail -f (.*)", lines)[1]
    with open(log, encoding="utf-8") as f:
        assert "weftd " in f.readline(), f"{log} is no log of an agent"
    url = read_until(process, r"^  (http://\S+)", lines)[1]
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f"{url}status.json", timeout=20) as answer:
        assert json.load(answer)["name"] == "n1", f"the node behind {url}"
    read_until(process, "Ctrl-C", lines)
    assert process.poll() is None, "it did not stay"
    for command in commands:
        command = command.replace(" ping ", " ping -c 1 ")
        done = subprocess.run(["sh", "-c", command], input="weftctl peers\n", text=True,
                              capture_output=True, timeout=20)
        assert done.returncode == 0, f"'{command}': {done.stdout}{done.stderr}"
        step(f"works when copied: {command}")
    process.send_signal(signal.SIGINT)
    rest, _ = process.communicate(timeout=30)
    assert process.returncode == 0, f"exit after Ctrl-C: {rest}"
    assert cluster.leftovers(run_id) == [], "left after Ctrl-C"


def test_the_next_run_removes_a_killed_one():
    """kill -9 in the middle; the next run removes what is left of it."""
    process, lines = start(stderr=subprocess.STDOUT), []
    run_id = read_until(process, r"\(run ([0-9a-f]{8})\)", lines)[1]
    read_until(process, "agents ready", lines)
    # Before the kill, because after it any test that starts a rig removes the remains.
    assert cluster.leftovers(run_id), "kill -9 would leave nothing: what is tested here?"
    with process:  # what it leaves behind may hold its output open, so we do not read to the end
        process.kill()
    with Cluster(1, start=False):
        assert cluster.leftovers(run_id) == [], "left of a killed run"


def test_a_user_is_sent_to_sudo():
    def drop():
        nobody = pwd.getpwnam("nobody")
        os.setgid(nobody.pw_gid)
        os.setuid(nobody.pw_uid)
    # A copy, because nobody may not be able to read the checkout.
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        copy = shutil.copy(TRY, os.path.join(directory, "try"))
        done = subprocess.run([copy, "--once"], capture_output=True, text=True, cwd="/",
                              preexec_fn=drop)
    assert (done.returncode == 1 and "root" in done.stderr and "sudo" in done.stderr and
            "Traceback" not in done.stderr), f"without root: {done}"


