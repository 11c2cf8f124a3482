# SPDX-License-Identifier: Apache-2.0
"""What the tests of the CNI contract work with: a plugin, called as a runtime calls it, and its
pods. Nothing here knows Weft. All of it acts on the node that this thread has entered."""

import contextlib
import ctypes
import ipaddress
import json
import os
import secrets
import socket
import subprocess

from wefttest.place import CLONE_FS
from wefttest.wait import NotYet, wait_until

VERSIONS = ("0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0")
CALL_S = 60    # a runtime's patience with DEL
SETTLE_S = 30  # the kernel removes a namespace, and the links in it, in the background
CLONE_NEWNET, MS_BIND, MNT_DETACH = 0x40000000, 0x1000, 2
ATTACHMENT = ("CNI_CONTAINERID", "CNI_IFNAME", "CNI_NETNS")
OWN_NETNS = "/proc/thread-self/ns/net"

libc = ctypes.CDLL(None, use_errno=True)


# ---- namespaces

def syscall(name, *arguments):
    if getattr(libc, name)(*(a.encode() if isinstance(a, str) else a for a in arguments)) < 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


@contextlib.contextmanager
def on_node(node):
    """This thread, and what it starts, has the network and the mounts of that Space."""
    def enter(fds):
        for fd in fds:
            syscall("setns", fd, 0)

    ours, theirs = ([os.open(f"/proc/{pid}/ns/{kind}", os.O_RDONLY) for kind in ("net", "mnt")]
                    for pid in ("thread-self", node.holder.pid))
    directory = os.getcwd()
    syscall("unshare", CLONE_FS)
    try:
        enter(theirs)
        yield
    finally:
        enter(ours)
        os.chdir(directory)
        for fd in ours + theirs:
            os.close(fd)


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
    assert done.returncode == 0, f"'ip {'; '.join(commands)}' fails: {done.stderr.strip()}"
    return json.loads(done.stdout or "[]")


def link_names():
    return {name for _, name in socket.if_nameindex()}


def addresses_of(link):
    return {ipaddress.ip_interface(f"{a['local']}/{a['prefixlen']}") for a in link["addr_info"]
            if a["scope"] == "global"}


class ContractPod:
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
        assert self.has(name), f"the pod has no {name}"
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
        assert isinstance(value, dict), f"stdout is not one JSON object; {self}"
        return value

    def succeeds(self):
        assert self.status == 0, str(self)
        return self

    def is_silent(self):
        assert self.status == 0 and not self.stdout.strip(), str(self)

    def fails(self, *codes):
        """The error's words. Without `codes` any code will do."""
        assert self.status != 0, f"{self.what} succeeds"
        error = self.object()
        assert not codes or error.get("code") in codes, (
            f"the code is not {' or '.join(map(str, codes))}; {self}")
        return f"{error['msg']}; {error.get('details', '')}"


class Lab:
    """One plugin with one configuration. `spare` is the highest of 8 addresses that a pod may ask
    for, and records() returns a text with the container ids that the plugin holds."""

    def __init__(self, plugin, conf, spare, records):
        self.plugin, self.conf, self.records = plugin, conf, records
        self.spare = ipaddress.ip_address(spare)
        self.pods, self.owed, self.node_links = [], set(), None
        self.version = conf["cniVersion"]
        self.supported = self.call("VERSION").succeeds().object()["supportedVersions"]
        self.version = max(self.since("0.4.0"))
        try:
            assert self.recorded([self.attach()])  # a plugin may make links for its first pod
        finally:
            self.clear()

    def since(self, version):
        """The plugin's versions from this one on."""
        found = [v for v in VERSIONS if v in self.supported and v >= version]
        assert found, f"the plugin has no version from {version} on"
        return found

    def spare_address(self):
        """Each only once, as a plugin may let a freed address rest. Downwards, as host-local goes
        on upwards from the last one that it gave."""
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
                raise AssertionError(f"{what} does not end within {CALL_S} s") from None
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
        self.pods.append(ContractPod(of))
        return self.pods[-1]

    def attach(self, pod=None, env=None, **keys):
        pod = pod or self.pod()
        pod.result = self.call("ADD", pod, env, **keys).succeeds().object()
        return pod

    def check(self, pod, **keys):
        return self.call("CHECK", pod, **{"prevResult": pod.result, **keys})

    def recorded(self, pods):
        shown = self.records() if pods else ""
        return [pod for pod in pods if pod.id in shown]

    def assert_released(self, pod, **keys):
        """Most plugins refuse a new ADD while they hold an address for the container id."""
        assert not self.recorded([pod]), "the attachment is not released: its record is there"
        again = self.call("ADD", self.pod(), {"CNI_CONTAINERID": pod.id}, **keys)
        assert again.status == 0, f"the attachment is not released: a new {again}"

    def new_links(self):
        return sorted(link_names() - self.node_links)

    def wait_no_new_links(self):
        wait_until(lambda: not (left := self.new_links()) or NotYet(left), SETTLE_S,
                   "the end of the pods' links")

    def clear(self):
        """Sends DEL for every ADD and removes the pods. No link or record may be left then."""
        owed, pods, self.owed, self.pods = self.owed, self.pods, set(), []
        for process in [self.feed(self.start("DEL", env={**dict(zip(ATTACHMENT, attachment)),
                                                         "CNI_NETNS_OVERRIDE": "1"}), name=network)
                        for network, *attachment in owed]:
            self.finish(process, "DEL")
        for pod in pods:
            pod.remove()
        try:
            if self.node_links is not None:
                self.wait_no_new_links()
            assert not self.recorded(pods), "a record is left after DEL"
        finally:
            self.node_links = link_names()
