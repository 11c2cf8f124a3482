# SPDX-License-Identifier: Apache-2.0
"""weftctl's command line, and what it says when it gets no answer that it can use."""

import os
import re
import shlex
import shutil
import threading

import pytest

from wefttest.cni import fakeagent
from wefttest.cni.canned import NODE
from wefttest.cni.fakeagent import answers

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.15)]


@pytest.mark.parametrize("line", [
    "statsu", "ipm", "podds", "at x", "frobnicate", pytest.param("x" * 10_000, id="very long"),
    "''", "help peer", "status --id x", "pods --ifname x", "status -o yaml", "who 10.32.0",
    "attach", "attach a b", "pods b"])
def test_usage_error(weftctl, screen, line):
    screen(weftctl.refusal(*shlex.split(line), code=2))
    assert weftctl.failure_code(*shlex.split(line)) == "usage"


@pytest.mark.parametrize("word", ["weave", "forge", "de"])
def test_verb_that_destroys_is_not_suggested(weftctl, word):
    assert "did you mean" not in weftctl.refusal(word, code=2)


def test_no_verb(weftctl):
    assert "weftctl COMMAND" in weftctl.refusal(code=2)
    assert weftctl.failure_code() == "usage"


@pytest.mark.parametrize("line", [
    "status --bogus", "status --bogus=1", "--scoket /x pods", "pods -x", "pods -o",
    "attach ns --id ''", "pods --socket", "--help=yes", "status --wait soon", "status --wait -1",
    "status --wait 5x", "status --wait 49711d"])
def test_wrong_option(weftctl, screen, line):
    screen(weftctl.refusal(*shlex.split(line), code=2))


@pytest.mark.parametrize("line, topic", [
    ("help", "COMMAND"), ("--help", "COMMAND"), ("pods --help", "pods"),
    *((f"help {verb}", verb) for verb in (
        "help", "status", "peers", "ipam", "who", "pods", "attach", "detach", "policy", "trace",
        "policy list", "policy apply", "policy explain"))])
def test_help_needs_no_agent(weftctl, line, topic):
    assert f"usage: weftctl {topic}" in weftctl(*line.split())


@pytest.mark.parametrize("group, subcommands", [
    ("route", "add list remove"), ("client", "add list remove"), ("multicast", "on off list"),
    ("ledger", "save restore"), ("token", "list revoke"),
    ("policy", "apply delete show explain learn try")])
def test_help_of_a_group_lists_its_subcommands(weftctl, group, subcommands):
    text = weftctl(group, "--help")
    assert re.findall(rf"(?m)^  {group} ([a-z]+)", text) == subcommands.split()
    assert weftctl("help", group) == text


@pytest.fixture
def helps(weftctl):
    """The help text of every command, by its name."""
    names = re.findall(r"(?m)^  ([a-z][a-z-]+(?: [a-z]+)?) ", weftctl("help", "--all"))
    assert "client add" in names
    return {name: weftctl("help", *name.split()) for name in names}


def test_first_help_fits_one_screen(weftctl, screen):
    lines = weftctl("--help").splitlines()
    assert len(lines) < 24 and max(map(len, lines)) <= 80
    screen(weftctl("--help"))


def test_first_help_in_kubernetes(weftctl, screen, monkeypatch):
    monkeypatch.setitem(weftctl.env, "KUBERNETES_SERVICE_HOST", "10.96.0.1")
    assert len(weftctl("--help").splitlines()) < 24
    screen(weftctl("--help"))


def test_help_describes_each_option_once(helps):
    for name, text in helps.items():
        usage, body = text.split("\n\n", 1)
        accepted = set(re.findall(r"\[(-[a-z-]+)", usage)) - {"-o", "--socket"}
        assert sorted(re.findall(r"(?m)^  (-[a-z-]+)", body)) == sorted(accepted), name


def test_help_aligns_its_options_and_fits_a_terminal(helps):
    for name, text in helps.items():
        assert len(set(map(len, re.findall(r"(?m)^  -.*?  +", text)))) <= 1, name
        assert max(map(len, text.splitlines())) <= 80, name


def test_version_needs_no_agent(weftctl, screen):
    own = weftctl("--version")
    assert re.match(r"weftctl \d+\.", own)
    screen(weftctl("version").replace(own, "weftctl VERSION\n"))


def test_socket_option_wins(weftctl, fake_agent):
    agent = fake_agent(answers(status={"name": "n1"}))
    weftctl.env["WEFT_SOCKET"] = "/nowhere"
    assert "n1" in weftctl("pods", "--socket", agent.path)


@pytest.mark.parametrize("socket", ["missing", "dead"])
def test_no_agent(weftctl, socket_path, screen, socket):
    if socket == "dead":
        fakeagent.leave_dead_socket(socket_path)
    for words in (["status"], ["pods"], ["detach", "a"]):
        assert weftctl.failure_code(*words) == "not-running"
        screen(weftctl.refusal(*words))


@pytest.mark.root
def test_not_root(weftctl, fake_agent, socket_path, screen):
    directory = os.path.dirname(socket_path)
    os.chmod(directory, 0o777)  # a build for coverage writes its counters there
    weftctl.program = shutil.copy(weftctl.program, directory)  # the build may be out of reach
    weftctl.prefix = ("setpriv", "--reuid=65534", "--clear-groups")
    weftctl.env["GCOV_PREFIX"] = directory
    fake_agent(answers(status=NODE))
    os.chmod(socket_path, 0o600)
    screen(weftctl.refusal("status"))


@pytest.mark.parametrize("behaviour", [
    pytest.param(fakeagent.hangs_up, id="hangs up"),
    pytest.param(fakeagent.answers_bytes(fakeagent.frame(b"\xff")), id="garbled"),
    pytest.param(answers(), id="no status"),
    pytest.param(answers(exit_code=1, error="not while leaving"), id="refuses"),
    pytest.param(answers(exit_code=1), id="refuses without a word"),
    pytest.param(fakeagent.says_nothing, id="silent")])
def test_useless_answer(weftctl, fake_agent, screen, behaviour):
    fake_agent(behaviour)
    screen(weftctl.refusal("status"))


def test_slow_answer_still_counts(weftctl, fake_agent, screen):
    may_answer = threading.Event()
    fake_agent(fakeagent.answers_when(may_answer, status=NODE))
    process = weftctl.start("status")
    meanwhile = process.stderr.readline()
    assert process.poll() is None
    may_answer.set()
    assert weftctl.finish(process) == (0, weftctl("status"), "")
    screen(weftctl.masked(meanwhile))


@pytest.mark.parametrize("line", ["forget n1", "leave"])
def test_no_question_before_a_refusal(weftctl, fake_agent, screen, line):
    fake_agent(answers(status=NODE))
    code, _, stderr = weftctl.finish(weftctl.start(*line.split()))
    assert code == 1
    assert "--yes" not in stderr
    screen(stderr)
