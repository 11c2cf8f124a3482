# SPDX-License-Identifier: Apache-2.0
"""What the rows of `contract` work with: the plugin, pods, and the two kinds of rows.

A row gets a Lab, and raises Broken or DoesNotApply. After each row the Lab sends DEL for every ADD
and removes the pods; a link or record that is then left fails the row. Nothing here knows Weft,
or imports from its tests."""

import collections
import contextlib
import ctypes
import ipaddress
import json
import os
import secrets
import select
import socket
import subprocess
import time

GROUPS = ("ENV", "CFG", "PREV", "ADD", "RES", "ERR", "DEL", "CHK", "GC", "STA", "VER", "ORD", "CAP",
          "SA")
VERSIONS = ("0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0")
CALL_S = 60    # a runtime's patience with DEL
SETTLE_S = 10  # the kernel removes a namespace, and the links in it, in the background
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
MS_BIND, MS_REC, MS_PRIVATE, MNT_DETACH = 0x1000, 0x4000, 0x40000, 2
ATTACHMENT = ("CNI_CONTAINERID", "CNI_IFNAME", "CNI_NETNS")
OWN_NETNS = "/proc/thread-self/ns/net"

Row = collections.namedtuple("Row", "name rules level text run")
ROWS = []
libc = ctypes.CDLL(None, use_errno=True)


class Broken(Exception):
    """The plugin does not keep the rule; the text says what it did."""


class DoesNotApply(Exception):
    """The plugin does not claim the version or capability that the rule is about."""


def rows_of(level):
    """A decorator that names the rules. The function's docstring says them in words."""
    def of_rules(rules):
        def add(run):
            ROWS.append(Row(run.__name__, rules.split(), level, " ".join(run.__doc__.split()), run))
            return run
        return add
    return of_rules


spec, convention = rows_of("spec"), rows_of("convention")


def rule_order(rule):
    group = rule.rstrip("0123456789")
    return GROUPS.index(group), int(rule[len(group):])


def must(condition, otherwise):
    if not condition:
        raise Broken(otherwise)


def eventually(condition):
    """The condition's first true value, or its last one."""
    deadline = time.monotonic() + SETTLE_S
    while not (value := condition()) and time.monotonic() < deadline:
        select.select([], [], [], 0.02)
    return value


# ---- namespaces

def syscall(name, *arguments):
    if getattr(libc, name)(*(a.encode() if isinstance(a, str) else a for a in arguments)) < 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def isolate():
    """Moves this process to a node of its own, which ends with it. host-local and its kin keep
    their state in /var/lib/cni, which need not exist on the machine."""
    syscall("unshare", CLONE_NEWNS | CLONE_NEWNET)
    syscall("mount", "none", "/", None, ctypes.c_ulong(MS_REC | MS_PRIVATE), None)
    for path in ("/run", "/var/lib/cni" if os.path.isdir("/var/lib/cni") else "/var/lib"):
        syscall("mount", "contract", path, "tmpfs", ctypes.c_ulong(0), None)
    ip("link set lo up")


@contextlib.contextmanager
def entered(path):
    """This thread, and what it starts, is in that network namespace; None: in a new one."""
    with open(OWN_NETNS, "rb") as home:
        if path is None:
            syscall("unshare", CLONE_NEWNET)
        else:
            with open(path, "rb") as there:
                syscall("setns", there.fileno(), CLONE_NEWNET)
        try:
            yield
        finally:
            syscall("setns", home.fileno(), CLONE_NEWNET)


def ip(*commands):
    """The last command's output, if it has any."""
    done = subprocess.run(["ip", "-j", "-batch", "-"], input="\n".join(commands), text=True,
                          capture_output=True, check=False)
    must(done.returncode == 0, f"'ip {'; '.join(commands)}' fails: {done.stderr.strip()}")
    return json.loads(done.stdout or "[]")


def link_names():
    return {name for _, name in socket.if_nameindex()}


def addresses_of(link):
    return {ipaddress.ip_interface(f"{a['local']}/{a['prefixlen']}") for a in link["addr_info"]
            if a["scope"] == "global"}


class Pod:
    """A network namespace under a name, as runtimes make it. Its loopback is down."""

    def __init__(self, of=None):
        """`of`: the path of a namespace to use in place of a new one."""
        self.id = secrets.token_hex(32)
        self.path = f"/run/netns/contract-{self.id[:12]}"
        self.result = None
        os.makedirs(os.path.dirname(self.path), exist_ok=True)
        with open(self.path, "xb"), entered(of):
            syscall("mount", OWN_NETNS, self.path, None, ctypes.c_ulong(MS_BIND), None)

    def remove(self):
        if os.path.exists(self.path):
            syscall("umount2", self.path, MNT_DETACH)
            os.unlink(self.path)

    def ip(self, *commands):
        with entered(self.path):
            return ip(*commands)

    def has(self, name="eth0"):
        with entered(self.path):
            return name in link_names()

    def link(self, name="eth0"):
        must(self.has(name), f"the pod has no {name}")
        return next(link for link in self.ip("addr show") if link["ifname"] == name)

    def state(self):
        """What another pod's call must not change."""
        link = self.link()
        return link["ifindex"], link["address"], "UP" in link["flags"], addresses_of(link)

    def socket(self, kind=socket.SOCK_DGRAM):
        with entered(self.path):
            return socket.socket(socket.AF_INET6 if ":" in self.address else socket.AF_INET, kind)

    @property
    def address(self):
        return self.result["ips"][0]["address"].partition("/")[0]


# ---- the plugin

class Answer:
    """How one call ended."""

    def __init__(self, what, status, stdout, stderr):
        self.what, self.status, self.stdout, self.stderr = what, status, stdout, stderr

    def __str__(self):
        said = " ".join((self.stdout or self.stderr).decode(errors="replace").split())
        return f"{self.what} ends with {self.status}" + (f": {said[:300]}" if said else "")

    def object(self):
        try:
            value = json.loads(self.stdout)
        except ValueError:
            value = None
        must(isinstance(value, dict), f"stdout is not one JSON object; {self}")
        return value

    def succeeds(self):
        must(self.status == 0, str(self))
        return self

    def is_silent(self):
        must(self.status == 0 and not self.stdout.strip(), str(self))

    def fails(self, *codes):
        """The error's words. Without `codes` any code will do."""
        must(self.status != 0, f"{self.what} succeeds")
        error = self.object()
        must(not codes or error.get("code") in codes,
             f"the code is not {' or '.join(map(str, codes))}; {self}")
        return f"{error['msg']}; {error.get('details', '')}"


class Lab:
    """One plugin with one configuration, on the node that this process is on."""

    def __init__(self, plugin, conf, spare, records):
        self.plugin, self.conf, self.records = plugin, conf, records
        self.spare = spare and ipaddress.ip_address(spare)
        self.pods, self.owed, self.node_links = [], set(), None
        self.version = conf["cniVersion"]
        self.supported = self.call("VERSION").succeeds().object().get("supportedVersions", [])
        self.version = max(self.since("0.3.0", needed=False), default=self.version)
        try:
            pod = self.attach()  # a plugin may make links of its own for the first pod
            must(not records or self.recorded([pod]), f"'{records}' does not show its container id")
        finally:
            self.clear()

    def since(self, version, needed=True):
        """The plugin's versions from this one on."""
        found = [v for v in VERSIONS if v in self.supported and v >= version]
        if needed and not found:
            raise DoesNotApply(f"the plugin has no version from {version} on")
        return found

    def needs(self, capability):
        if not self.conf.get("capabilities", {}).get(capability):
            raise DoesNotApply(f"the configuration does not declare {capability}")

    def spare_address(self):
        """Each only once, as a plugin may let a freed address rest. Downwards, as host-local goes
        on upwards from the last one that it gave."""
        if not self.spare:
            raise DoesNotApply("no address is known that a pod may ask for: --spare")
        self.spare -= 1
        return str(self.spare + 1)

    def config(self, **keys):
        """In the plugin's newest version. A key that is None is left out."""
        config = {**self.conf, "cniVersion": self.version, **keys}
        return {key: value for key, value in config.items() if value is not None}

    def start(self, command, pod=None, env=None, network=None, inherit=True, **popen):
        """The plugin, which waits for its stdin. A variable that is None is left out."""
        given = {key: value for key, value in os.environ.items()
                 if inherit and not key.startswith("CNI_")}
        given.update(CNI_COMMAND=command, CNI_PATH=os.path.dirname(self.plugin))
        if pod:
            given.update(CNI_CONTAINERID=pod.id, CNI_NETNS=pod.path, CNI_IFNAME="eth0")
        given = {key: value for key, value in {**given, **(env or {})}.items() if value is not None}
        if command == "ADD":
            self.owed.add((network or self.conf["name"], *map(given.get, ATTACHMENT)))
        return subprocess.Popen([self.plugin], env=given, stdin=subprocess.PIPE,
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                start_new_session=True, **popen)

    def call(self, command, pod=None, env=None, stdin=None, how=None, **keys):
        """`keys` change the configuration, `stdin` replaces it; `how` is for start."""
        changes = [f"{key}={value!r:.40}" for key, value in {**(env or {}), **keys}.items()]
        changes += [] if stdin is None else [f"stdin={stdin!r:.40}"]
        what = f"{command}{' with ' * bool(changes)}{', '.join(changes)}"
        if stdin is None:
            stdin = json.dumps(self.config(**keys)).encode()
        process = self.start(command, pod, env, keys.get("name"), **(how or {}))
        return self.finish(process, what, stdin)

    @staticmethod
    def finish(process, what, stdin=None):
        with process:
            try:
                stdout, stderr = process.communicate(stdin, CALL_S)
            except subprocess.TimeoutExpired:
                raise Broken(f"{what} does not end within {CALL_S} s") from None
            finally:
                process.kill()
        return Answer(what, process.returncode, stdout, stderr)

    def feed(self, process, **keys):
        """Lets a plugin that was started go on, and does not wait for it."""
        with contextlib.suppress(BrokenPipeError), process.stdin:
            process.stdin.write(json.dumps(self.config(**keys)).encode())
        process.stdin = None
        return process

    def at_once(self, command, calls):
        """The answers to (pod, env) pairs."""
        processes = [self.start(command, pod, env) for pod, env in calls]
        return [self.finish(process, f"one {command} of {len(calls)} at once")
                for process in [self.feed(process) for process in processes]]

    def pod(self, of=None):
        self.pods.append(Pod(of))
        return self.pods[-1]

    def attach(self, pod=None, env=None, **keys):
        pod = pod or self.pod()
        pod.result = self.call("ADD", pod, env, **keys).succeeds().object()
        return pod

    def check(self, pod, **keys):
        self.since("0.4.0")
        return self.call("CHECK", pod, **{"prevResult": pod.result, **keys})

    def recorded(self, pods):
        """Those of the pods that --records shows."""
        if not self.records or not pods:
            return []
        shown = subprocess.run(self.records, shell=True, capture_output=True, text=True,
                               check=False).stdout
        return [pod for pod in pods if pod.id in shown]

    def must_be_released(self, pod, **keys):
        """Without --records only a new ADD tells: most plugins refuse it while they hold an address
        for the container id."""
        must(not self.recorded([pod]), "the attachment is not released: its record is there")
        again = self.call("ADD", self.pod(), {"CNI_CONTAINERID": pod.id}, **keys)
        must(again.status == 0, f"the attachment is not released: a new {again}")

    def new_links(self):
        return sorted(link_names() - self.node_links)

    def clear(self):
        """Returns what is left on the node, in words; "" if nothing is."""
        owed, pods, self.owed, self.pods = self.owed, self.pods, set(), []
        for process in [self.feed(self.start("DEL", env={**dict(zip(ATTACHMENT, attachment)),
                                                         "CNI_NETNS_OVERRIDE": "1"}), name=network)
                        for network, *attachment in owed]:
            self.finish(process, "DEL")
        for pod in pods:
            pod.remove()
        left = ""
        if self.node_links is not None and not eventually(lambda: not self.new_links()):
            left = f"after DEL of every pod the node still has {self.new_links()}"
        elif self.recorded(pods):
            left = "after DEL of every pod a record is left"
        self.node_links = link_names()
        return left
