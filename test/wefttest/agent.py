# SPDX-License-Identifier: Apache-2.0
"""The weftd of a host: starting and stopping it, and reading its status and its log.

It runs as the package runs it: beside weft-fast and weft-dns, and with the package's settings."""

import contextlib
import json
import os
import re
import signal
import subprocess

from wefttest import keys
from wefttest.context import is_sanitized
from wefttest.layout import TOOLS
from wefttest.loader import Loader
from wefttest.wait import NotYet, RigError, wait_until

READY_S = 90  # a leader may wait 30 s for witnesses, and a denied node 30 s to ask again

# The rights of an unprivileged container with NET_ADMIN: no other capability, and no way to get
# one. The agent's container has five more, with which weftd changes its user.
NET_ADMIN = ("setpriv", "--no-new-privs", "--inh-caps=-all", "--bounding-set=-all,+net_admin")
CONFINE = (*NET_ADMIN[:-1], NET_ADMIN[-1] + ",+chown,+dac_override,+setgid,+setuid,+setpcap")
WEFTD_UID = 60785
WANTS = ("weft-fast", "weft-dns")  # as weftd.service does
AS_PACKAGED = {"WEFT_NAMES": "on", "GLIBC_TUNABLES": "glibc.malloc.tcache_count=0"}
PLAIN_WEFTCTL = "weftctl-plain"
SLOW_TURN = "the agent did not respond for"


def is_alive(process):
    return process is not None and process.poll() is None


def ask_weftctl(place, *argv):
    """Tests wait by asking often, and a sanitized program takes ten times as long to start."""
    return place.run(PLAIN_WEFTCTL if is_sanitized() else "weftctl", *argv, "-o", "json",
                     check=False)


def warnings_of(status, code=None):
    """The texts of all warnings, or of those with this code of include/weft/faults.h."""
    return [one["text"] for one in status["warnings"] if code in (None, one["code"])]


def log_messages(text, *levels):
    """A reset's lines have no time. Slow turns are left out, because they depend on the load."""
    lines = re.findall(r"^(?:\S+Z )?(bug|err|warn|peer|info|debug) (.*)", text, re.M)
    return [message for level, message in lines
            if (level in levels or not levels) and not message.startswith(SLOW_TURN)]


class StatusReader:
    """Asks the agent of self.node for its status, whoever has started it."""

    def processes(self):
        """A wait fails at once if one of these ends."""
        return []

    def status(self, *sections):
        """`weftctl status -o json`, or NotYet with its sentence when nobody answers. That the agent
        is not ready is an answer."""
        done = ask_weftctl(self.node, *(sections or ("status",)))
        if done.returncode not in (0, 3):
            return NotYet((done.stderr or done.stdout).strip() or "weftctl says nothing")
        return json.loads(done.stdout)

    def count(self, *keys):
        """A number of the status, to wait for: 0 while nobody answers."""
        value = self.status()
        for key in keys:
            value = value[key] if value else 0
        return value

    def wait_status(self, predicate, what, *sections, seconds=60):
        """Until predicate(self.status(*sections)) holds. Returns that status."""
        def matching():
            status = self.status(*sections)
            return status if not status or predicate(status) else NotYet(json.dumps(status))
        return wait_until(matching, seconds, f"{self.node.name}: {what}", self.processes())

    def fault_codes(self):
        """The names of include/weft/faults.h, the gravest first."""
        return [fault["code"] for fault in self.status()["faults"]]

    def wait_fault(self, code, seconds=60):
        """Until the status lists such a fault. Returns it."""
        def find(status):
            return next((fault for fault in status["faults"] if fault["code"] == code), None)
        return find(self.wait_status(find, f"the fault {code}", seconds=seconds))

    def warnings(self, code):
        return warnings_of(self.status(), code)

    def wait_warning(self, code, *values, seconds=60):
        """Until the status has such a warning, which names all of the values. Returns its text."""
        def find(status):
            return next((text for text in warnings_of(status, code)
                         if all(value in text for value in values)), None)
        return find(self.wait_status(find, f"the warning {code}", seconds=seconds))

    def wait_code(self, code, seconds=60):
        """Until the verdict has this code: that of the first fault, or else of the first warning,
        or else "well". Returns the status."""
        return self.wait_status(lambda status: status["code"] == code, f"the verdict {code}",
                                seconds=seconds)


class Agent(StatusReader):
    """One weftd process after another on one node; all write to one log."""

    def __init__(self, node, log):
        self.node, self.log = node, log
        self.process = None
        self.options = []
        self.env = {}
        self.rights, self.prefix, self.program = CONFINE, (), "weftd"
        self.creates, self.peers, self.token = False, [], keys.TOKEN
        self.makes_managers = False  # of that token
        self.wants, self.fast, self.dns = WANTS, Loader(node), None

    def directory(self, name, default):
        words = [part for option in self.options for part in option.split("=", 1)]
        given = dict(zip(words, words[1:])).get(f"--{name}")
        return self.node.root(given or self.env.get(f"WEFT_{name.upper()}", default))

    def provide_key(self):
        """As the manual's recipes do, this creates only if no peer has a cluster."""
        if self.is_in_kubernetes() or os.path.exists(
                self.directory("run", "/run/weft") + "/identity"):
            return
        keys.provide(self.directory("state", "/var/lib/weft"), self.creates and not any(
            keys.has_cluster(f"{peer.directory}/var-lib/weft") for peer in self.peers), self.token,
            self.makes_managers)

    def start(self, *options):
        """Start with these options, or with those of the last start."""
        self.options = list(map(str, options)) or self.options
        self.provide_key()
        env = self.env if self.is_in_kubernetes() else AS_PACKAGED | self.env
        self.last_start = os.path.getsize(self.log) if os.path.exists(self.log) else 0
        with open(self.log, "ab") as log:
            self.process = self.node.popen(*self.rights, *self.prefix, f"{TOOLS}/{self.program}",
                                           *self.options, env=env, stdout=log, stderr=log)
        if "weft-fast" in self.wants and self.fast.is_built() and not is_alive(self.fast.process):
            self.fast.start()
        if "weft-dns" in self.wants and not self.is_in_kubernetes() and not is_alive(self.dns):
            self.dns = self.node.popen("weft-dns", stdout=subprocess.DEVNULL)

    def is_in_kubernetes(self):
        return "--kube=on" in self.options

    @property
    def pid(self):
        return self.process.pid

    @property
    def alive(self):
        return is_alive(self.process)

    def kill(self):
        """kill -9; returns when the process is gone."""
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()

    def stop(self, seconds=20):
        """SIGTERM; the agent leaves the data plane as it is and exits with 0."""
        self.process.send_signal(signal.SIGTERM)
        try:
            code = self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            raise RigError(f"agent on {self.node.name}: SIGTERM, and alive {seconds} s later"
                           ) from None
        if code:
            raise RigError(f"agent on {self.node.name}: SIGTERM ended it with {code}")

    def restart(self, *options, kill=False, ready=True):
        """Stops or kills it if it runs, and starts it as start() does. Returns its status when it
        is ready, or with ready=False as soon as it answers."""
        if self.alive and kill:
            self.kill()
        elif self.alive:
            self.stop()
        self.start(*options)
        return self.wait_ready() if ready else self.wait_listening()

    def options_with(self, *flags):
        """The options of the last start, in which each --NAME=VALUE replaces an earlier one."""
        names = tuple(flag.partition("=")[0] + "=" for flag in flags if "=" in flag)
        return [*(word for word in self.options if not word.startswith(names)), *flags]

    def processes(self):
        return [self.process]

    def wait_ready(self, seconds=READY_S):
        def ready():
            status = self.status()
            if not status or status.get("state") == "ready":
                return status
            return NotYet(f"{status.get('state')}: {status.get('detail')}")
        return wait_until(ready, seconds, f"agent on {self.node.name} ready", [self.process])

    def wait_fast_path(self):
        """Until it uses eBPF, or knows why it cannot."""
        if is_alive(self.fast.process):
            self.wait_status(lambda status: status["kernel"]["fast_path"] not in ("", "not_loaded"),
                             "an answer of weft-fast", seconds=READY_S)

    def wait_listening(self, seconds=READY_S):
        """Until the local socket is there; says nothing about the cluster."""
        return wait_until(lambda: self.status() or NotYet("no answer on the local socket"),
                          seconds, f"agent on {self.node.name} answers", [self.process])

    def wait_first_pass(self):
        """Until this process has compared the kernel with what it wants."""
        self.wait_status(lambda status: status["kernel"]["passes"], "a pass over the kernel")

    def wait_adopted_unchanged(self):
        """Until this process has found the kernel as it wants it. Only the log tells that."""
        self.wait_log("0 added, 0 changed, 0 old ones removed")

    def log_text(self, last_start_only=False):
        try:
            with open(self.log, encoding="utf-8", errors="replace") as f:
                f.seek(self.last_start if last_start_only else 0)
                return f.read()
        except OSError:
            return ""

    def messages(self, *levels):
        """The log since the last start, without times and levels; or only that of these levels."""
        return log_messages(self.log_text(last_start_only=True), *levels)

    def wait_log(self, words, seconds=60):
        wait_until(lambda: words in self.log_text(True) or NotYet("not logged"), seconds,
                   f"{self.node.name} to say '{words}'", [self.process])

    def confinement(self):
        """The lines of /proc/PID/status that tell what the process may do."""
        with open(f"/proc/{self.pid}/status") as f:
            lines = dict(line.rstrip("\n").split(":\t", 1) for line in f if ":\t" in line)
        return {k: lines[k] for k in ("CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb",
                                      "NoNewPrivs")}

    def limit_files(self, most):
        """Returns the old limit. Without CAP_SYS_RESOURCE only the same user may set it."""
        prlimit = ("setpriv", f"--reuid={WEFTD_UID}", f"--regid={WEFTD_UID}", "--clear-groups",
                   "prlimit", f"--pid={self.pid}")
        old = int(self.node.run(*prlimit, "--nofile", "--noheadings", "--output=SOFT"))
        self.node.run(*prlimit, f"--nofile={most}:")
        return old

    def rss_kib(self, which="VmRSS"):
        with open(f"/proc/{self.pid}/status") as f:
            return next(int(line.split()[1]) for line in f if line.startswith(which))


@contextlib.contextmanager
def stopped(agent):
    os.kill(agent.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(agent.pid, signal.SIGCONT)
