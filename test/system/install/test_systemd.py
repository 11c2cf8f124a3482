# SPDX-License-Identifier: Apache-2.0
"""The build's unit and programs on two machines that boot (boot.py): the verdict in `systemctl
status`, reload, the watchdog, and that weftd reads its file as systemd would."""

import os
import re
import secrets
import shutil

import pytest

from wefttest import NotYet, Skip, build_directory, keys, step, wait_until
from wefttest.install import boot
from wefttest.install.person import attach, must_lose_nothing, plug_in

pytestmark = [pytest.mark.root, pytest.mark.slow]

HERE = os.path.dirname(os.path.abspath(__file__))

CONF = "/etc/weft/weftd.conf"
WATCHDOG_S = 8  # by a drop-in: the unit's minute would only be waited for
DROP_IN = f"[Service]\nWatchdogSec={WATCHDOG_S}\nEnvironment=WEFT_CLUSTER=drop-in WEFT_NAME=lost\n"
VALUES = ("a  b \t", " 'a \\ \"b' ", '"a\\"\\$\\`\\\\\\x\'"', "a\\\nb\\ ", '"a\\\nb"', "a'b'\"c\"",
          "'a' \"b\" c d", "a # b", "a\r", "\\'a", "a\nWEFT_LOG_LEVEL = b", "a\n;WEFT_LOG_LEVEL=b",
          "a\nexport WEFT_LOG_LEVEL=b", "$HOME%n")


def put(machine, path, text=None, source=None):
    target = machine.space.root(f"/run/root{path}")
    os.makedirs(os.path.dirname(target), exist_ok=True)
    if source:
        shutil.copy(os.path.join(build_directory(), source), target)
        return
    with open(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w",
              encoding="ascii", newline="") as f:
        f.write(text)


def install(machine, key):
    with open(os.path.join(build_directory(), "deploy/weftd.service"), encoding="ascii") as f:
        unit = f.read()
    put(machine, "/etc/systemd/system/weftd.service", unit)
    put(machine, "/etc/systemd/system/weftd.service.d/test.conf", DROP_IN)
    put(machine, re.search(r"ExecStart=(\S+)", unit)[1], source="agent/weftd")
    put(machine, re.search(r"ExecStartPre=-\+(\S+)", unit)[1], source="agent/weft-helper")
    put(machine, re.search(r"ExecReload=(\S+)", unit)[1], source="agent/cli/weftctl")
    put(machine, "/etc/weft/secret", key)
    machine.type("systemctl daemon-reload")


def configure(machine, text):
    put(machine, CONF, f"WEFT_NAME={machine.name}\n{text}\n")


def show(machine, name):
    return machine.run("systemctl", "show", "--value", "-p", name, "weftd").strip()


def wait_shown(machine, name, words):
    wait_until(lambda: words in (text := show(machine, name)) or NotYet(text), 90,
               f"'{words}' in {name} of {machine.name}", poll_s=0.3)


def wait_journal(machine, words):
    wait_until(lambda: words in machine.run("journalctl", "-u", "weftd") or NotYet("not logged"),
               60, f"'{words}' in the journal", poll_s=0.3)


def wait_replaced(machine, pid):
    wait_until(lambda: show(machine, "MainPID") not in (pid, "0") or NotYet("the same"), 90,
               "a new agent", poll_s=0.3)
    wait_shown(machine, "StatusText", "all is well")


def check_quoting(machine):
    """weftd quotes a log level that it does not know."""
    for value in VALUES:
        put(machine, "/root/file", f"WEFT_LOG_LEVEL={value}\n")
        theirs = machine.run("systemd-run", "-qP", "-p", "EnvironmentFile=/root/file", "printenv",
                             "WEFT_LOG_LEVEL", check=False).stdout.removesuffix("\n")
        ours = machine.run("weftd", "--conf", "/root/file", check=False).stderr
        assert theirs and ours.endswith(f"got '{theirs}'\n"), f"{value!r}: {theirs!r}, but {ours!r}"
    step(f"systemd and weftd read {len(VALUES)} files alike")


def check_start(m1, m2):
    configure(m1, "WEFT_RANGE=tomorrow")
    assert m1.type("systemctl start weftd", check=False).returncode, "a wrong range is accepted"
    wait_shown(m1, "StatusText", "WEFT_RANGE: expected")
    for machine in (m1, m2):
        configure(machine, "")
    m1.type("systemctl start weftd")
    wait_journal(m1, "is in no cluster")
    join = m1.type("weftctl init 192.0.2.11").splitlines()[-1]
    assert "all is well on 2" in (said := m2.type(join)), said
    m2.type("systemctl stop weftd; weftd --reset")
    keys.provide(m2.space.root("/run/root/var/lib/weft"))
    configure(m2, "WEFT_PEER=192.0.2.99")
    m2.type("systemctl start weftd")
    wait_shown(m2, "StatusText", "m2 cannot serve new pods: ")
    step(f"systemctl status: {show(m2, 'StatusText')}")


def check_other_range(machine):
    configure(machine, "WEFT_RANGE=10.64.0.0/12")
    assert machine.type("systemctl restart weftd", check=False).returncode, "the range has changed"
    wait_shown(machine, "StatusText", "belongs to a cluster with --range 10.32.0.0/12")
    machine.type("systemctl stop weftd")


def check_reload(machine, pid):
    configure(machine, "WEFT_PEER=192.0.2.11\nWEFT_PORT=5")
    assert machine.type("systemctl reload weftd", check=False).returncode, "the reload succeeds"
    wait_journal(machine, "weftctl: only a restart changes WEFT_PORT")
    wait_shown(machine, "StatusText", "has refused new settings")
    configure(machine, "WEFT_PEER=192.0.2.11\nWEFT_PATH_METRICS=on")
    machine.type(f"kill -HUP {pid}")
    wait_shown(machine, "StatusText", "all is well on 2 nodes")
    assert (show(machine, "ActiveState"), show(machine, "MainPID")) == ("active", pid), "after"


def check_watchdog(machine, pid):
    def fed_at():
        return int(show(machine, "WatchdogTimestampMonotonic"))
    began = int(show(machine, "ExecMainStartTimestampMonotonic"))
    wait_until(lambda: fed_at() > began + 2e6 * WATCHDOG_S or NotYet("not yet"), 60,
               "two periods of the watchdog", poll_s=0.5)
    assert show(machine, "MainPID") == pid, "the agent that was never stopped"
    machine.type(f"kill -STOP {pid}")
    wait_replaced(machine, pid)
    wait_journal(machine, "Failed with result 'watchdog'")
    wait_journal(machine, "status=9/KILL")


def check_stop(machine):
    """STOPPING=1 must not make systemd think that the operator wants the agent to stay away."""
    pid = show(machine, "MainPID")
    machine.type(f"kill -TERM {pid}")
    wait_replaced(machine, pid)
    machine.type("systemctl stop weftd")
    assert show(machine, "Result") == "success", "the result"
    assert "all is well" not in show(machine, "StatusText"), "a stopped agent has a verdict"


def test_systemd():
    if reason := boot.why_not():
        raise Skip(reason)
    with boot.Cable() as cable:
        m1, m2 = machines = [boot.Machine(cable, name) for name in ("m1", "m2")]
        key = secrets.token_hex(32)
        for machine in machines:
            machine.power_on()
            plug_in(machine)
            install(machine, key)
        check_quoting(m1)
        check_start(m1, m2)
        pid = show(m2, "MainPID")
        configure(m2, "WEFT_PEER=192.0.2.11")
        m2.type("systemctl reload weftd")
        wait_shown(m2, "StatusText", "all is well on 2 nodes")
        status = m2.json("weftctl", "status", "-o", "json")
        assert (status["name"], status["cluster_name"]) == ("m2", "drop-in"), "the precedence"
        step("the second node has joined by a reload")
        pods = [attach(m1), attach(m2)]
        must_lose_nothing(pods, "a refused reload and SIGHUP", lambda: check_reload(m2, pid))
        must_lose_nothing(pods, "SIGSTOP and the watchdog", lambda: check_watchdog(m2, pid))
        must_lose_nothing(pods, "SIGTERM and a stop", lambda: check_stop(m2))
        check_other_range(m2)
