# SPDX-License-Identifier: Apache-2.0
"""The build's unit and programs on two machines that boot (boot.py): the verdict in `systemctl
status`, reload, the watchdog, and that weftd reads its file as systemd would."""

import os
import re
import secrets
import shutil

import pytest

from wefttest import NotYet, build_directory, keys, wait_until
from wefttest.install.person import lossless, plug_in

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.5)]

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
    with open(f"{build_directory()}/deploy/packaging/weftd.service", encoding="ascii") as f:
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
    return machine.unit("weftd", name)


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


def fails(machine, command):
    return machine.type(command, check=False).returncode != 0


@pytest.fixture(scope="module")
def machines(machines):
    key = secrets.token_hex(32)
    for machine in machines:
        plug_in(machine)
        install(machine, key)
    return machines


@pytest.mark.parametrize("value", VALUES, ids=range(len(VALUES)))
def test_weftd_reads_a_file_as_systemd_does(machines, value):
    """weftd quotes a log level that it does not know."""
    m1, _ = machines
    put(m1, "/root/file", f"WEFT_LOG_LEVEL={value}\n")
    theirs = m1.run("systemd-run", "-qP", "-p", "EnvironmentFile=/root/file", "printenv",
                    "WEFT_LOG_LEVEL").removesuffix("\n")
    assert theirs
    assert m1.run("weftd", "--conf", "/root/file", check=False).stderr.endswith(f" '{theirs}'\n")


def test_sandbox_lets_weft_dns_make_room_for_bursts(machines):
    """It raises its limit of descriptors last, when it has given up CAP_NET_ADMIN."""
    m1, _ = machines
    with open(f"{build_directory()}/deploy/packaging/weft-dns.service", encoding="ascii") as f:
        unit = f.read()
    put(m1, "/etc/systemd/system/weft-dns.service", unit)
    put(m1, re.search(r"ExecStart=(\S+)", unit)[1], source="agent/dns/weft-dns")
    m1.type("systemctl daemon-reload; systemctl start weft-dns")
    pid = m1.unit("weft-dns", "MainPID")
    wait_until(lambda: re.search(r"open files +8224 ", m1.run("cat", f"/proc/{pid}/limits")), 60,
               "a higher limit")
    assert f"CapPrm:\t{0x400:016x}" in m1.run("cat", f"/proc/{pid}/status")  # NET_BIND_SERVICE
    m1.type("systemctl stop weft-dns; rm /etc/systemd/system/weft-dns.service\n"
            "systemctl daemon-reload")


def test_status_names_a_wrong_setting(machines):
    m1, _ = machines
    configure(m1, "WEFT_RANGE=tomorrow")
    assert fails(m1, "systemctl start weftd")
    wait_shown(m1, "StatusText", "WEFT_RANGE: ")


def test_init_and_join_start_the_unit(machines):
    m1, m2 = machines
    for machine in machines:
        configure(machine, "")
    m1.type("systemctl start weftd")
    wait_journal(m1, "is not in a cluster")
    assert "all is well on 2" in m2.type(m1.type("weftctl init 192.168.2.11").splitlines()[-1])


def test_status_shows_that_the_node_is_not_ready(machines):
    m1, m2 = machines
    m2.type("systemctl stop weftd; weftd --reset")
    keys.provide(m2.space.root("/run/root/var/lib/weft"), token=m1.weftctl_json("token")["token"])
    configure(m2, "WEFT_PEER=192.168.2.99")
    m2.type("systemctl start weftd")
    wait_shown(m2, "StatusText", "m2 cannot serve new pods: ")


def test_reload_takes_a_new_peer(machines):
    _, m2 = machines
    pid = show(m2, "MainPID")
    configure(m2, "WEFT_PEER=192.168.2.11")
    m2.type("systemctl reload weftd")
    wait_shown(m2, "StatusText", "all is well on 2 nodes")
    assert show(m2, "MainPID") == pid


def test_file_overrides_the_environment_of_a_drop_in(machines):
    status = machines[1].weftctl_json("status")
    assert (status["name"], status["cluster_name"]) == ("m2", "drop-in")


def test_refused_reload_is_shown_until_sighup_brings_good_settings(machines, pods):
    _, m2 = machines
    pid = show(m2, "MainPID")
    with lossless(pods):
        configure(m2, "WEFT_PEER=192.168.2.11\nWEFT_PORT=5")
        assert fails(m2, "systemctl reload weftd")
        wait_journal(m2, "weftctl: changing WEFT_PORT requires a restart")
        wait_shown(m2, "StatusText", "has rejected its new settings")
        configure(m2, "WEFT_PEER=192.168.2.11\nWEFT_PATH_METRICS=on")
        m2.type(f"kill -HUP {pid}")
        wait_shown(m2, "StatusText", "all is well on 2 nodes")
    assert (show(m2, "ActiveState"), show(m2, "MainPID")) == ("active", pid)


def test_watchdog_replaces_only_a_stopped_agent(machines, pods):
    _, m2 = machines
    pid, began = show(m2, "MainPID"), int(show(m2, "ExecMainStartTimestampMonotonic"))
    with lossless(pods):
        wait_until(lambda: int(show(m2, "WatchdogTimestampMonotonic")) > began + 2e6 * WATCHDOG_S,
                   60, "two periods of the watchdog", poll_s=0.5)
        assert show(m2, "MainPID") == pid
        assert "result 'watchdog'" not in m2.run("journalctl", "-u", "weftd")
        m2.type(f"kill -STOP {pid}")
        wait_replaced(m2, pid)
        wait_journal(m2, "Failed with result 'watchdog'")
        wait_journal(m2, "status=9/KILL")


def test_agent_returns_after_sigterm_but_not_after_a_stop(machines, pods):
    """STOPPING=1 must not make systemd think that the operator wants the agent to stay away."""
    _, m2 = machines
    pid = show(m2, "MainPID")
    with lossless(pods):
        m2.type(f"kill -TERM {pid}")
        wait_replaced(m2, pid)
        m2.type("systemctl stop weftd")
    assert show(m2, "Result") == "success"
    assert "all is well" not in show(m2, "StatusText")


def test_status_names_the_range_that_must_not_change(machines):
    _, m2 = machines
    configure(m2, "WEFT_RANGE=10.64.0.0/12")
    assert fails(m2, "systemctl restart weftd")
    wait_shown(m2, "StatusText", "--range 10.32.0.0/12")
    m2.type("systemctl stop weftd")
