# SPDX-License-Identifier: Apache-2.0
"""Places: namespaces of our own, and the processes inside them.

A Space is a set of new namespaces (network, mount, uts) kept alive by one holder process; a
Netns is a named network namespace inside a Space, made as a container runtime makes it. Both
can run commands. Nothing is created in the host's own namespaces.

Every Space mounts a tmpfs whose source names the run ("weft-<runid>-<name>"). Each process in one
of our mount namespaces therefore shows the tag in /proc/PID/mountinfo. By this tag a run, or a
later one, finds every process of a run and no other. A pid or an inode number of a namespace may be
in use again by then; a random tag is not.
"""

import contextlib
import ctypes
import functools
import json
import os
import secrets
import signal
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

from weftbuild import caches
from wefttest.wait import EMULATED, NotYet, Process, RigError, wait_until


def kernel_state(place):
    """Links with their addresses, routes and permanent neighbours of a place, without what
    moves by itself (counters, ages), so that two of them can be compared."""
    links = {}
    for link in place.json("ip", "-j", "addr", "show"):
        if link:
            links[link["ifname"]] = (link["ifindex"], link.get("address"), link["mtu"], sorted(
                (a["local"], a["prefixlen"]) for a in link["addr_info"] if a["family"] == "inet"))
    routes = sorted(json.dumps(r, sort_keys=True) for r in
                    place.json("ip", "-j", "route", "show", "table", "all", "proto", "87"))
    # ip also lists a pod's entry here, whose state follows the pod's packets.
    neighbours = sorted(json.dumps(n | {"state": None} if "extern_learn" in n else n,
                                   sort_keys=True)
                        for n in place.json("ip", "-j", "neigh", "show", "nud", "permanent"))
    return {"links": links, "routes": routes, "neighbours": neighbours}


# Leaves out what changes by itself: counters, link-local addresses, and kube-proxy's rules.
SHARED_STATE = """
ip -o link; ip -o addr; ip rule; ip route show table all; ip neigh show nud permanent; tc qdisc
nft list tables; iptables-save | sed '/^#/d; /KUBE-/d; s/ \\[.*//'
cd /proc/sys/net; grep -rs . ipv4/conf ipv6/conf ipv4/ip_* netfilter/*_timeout* netfilter/*_tcp_*
find "$@" -type f -exec md5sum {} +
"""


def shared_state(place, *directories):
    """All that Weft shares with other programs on a host, as a set of lines: the network's
    configuration, and the files in these directories."""
    lines = place.run("sh", "-c", SHARED_STATE, "-", *directories).splitlines()
    return {line for line in lines if "fe80::" not in line and "ff00::" not in line}


def has_ipv6():
    return os.path.exists("/proc/sys/net/ipv6")


PATH = f"/usr/local/sbin:{caches.use_tools()}:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PASSED_ON = ("ASAN_OPTIONS", "UBSAN_OPTIONS", "LSAN_OPTIONS", "GCOV_ERROR_FILE", "PYTHONPATH")
NAMESPACE_TRIAL = """echo 0 >/proc/sys/net/ipv4/ip_forward
mount -t sysfs trial /sys
ip link add trial type vxlan id 1 dstport 6785"""
CLONE_FS = 0x200


@functools.cache
def why_no_namespaces():
    """Returns "" if tests can make their hosts here."""
    if os.geteuid() != 0:
        return "they need root, to make network namespaces"
    done = subprocess.run(["unshare", "--net", "--mount", "--uts", "sh", "-ec", NAMESPACE_TRIAL],
                          env=environment(), capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return ""
    return ("they need network namespaces with VXLAN; a container must be privileged "
            f"({' '.join(done.stderr.split())})")


def waits_in_poll(process):
    """Has it said what it had to say, and waits? x86-64 and arm64 number poll and ppoll so."""
    with open(f"/proc/{process.pid}/syscall", encoding="ascii") as f:
        return f.read().split()[0] in ("7", "73", "271")


def environment(extra=None):
    env = {"PATH": PATH, "LANG": "C.UTF-8"}
    env.update({k: os.environ[k] for k in PASSED_ON if k in os.environ})
    env.update(extra or {})
    return env


def call_inside(namespaces, function):
    """Calls it in a thread that has entered these namespaces, which are paths."""
    def enter_and_call():
        libc = ctypes.CDLL(None, use_errno=True)
        fds = [os.open(path, os.O_RDONLY) for path in namespaces]
        try:
            if libc.unshare(CLONE_FS) or any(libc.setns(fd, 0) for fd in fds):
                raise OSError(ctypes.get_errno(), f"cannot enter {namespaces}")
        finally:
            for fd in fds:
                os.close(fd)
        return function()
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_call).result()


class Place:
    """Somewhere a command can run. Subclasses give `enter`, the argv that leads there, and
    `enter_net_only`: its network with the host's mounts, for sysctls that are read-only inside."""

    name = "?"
    enter = enter_net_only = ()
    namespaces = ()  # those that `enter` leads into, if it does nothing else; the network first

    def entering(self, argv):
        """What to execute here so that argv runs there."""
        return [*self.enter, *argv]

    def popen(self, *argv, env=None, **kwargs):
        """Start a process here, in a session of its own: Ctrl-C is for the rig's owner alone."""
        kwargs.setdefault("stdin", subprocess.DEVNULL)
        kwargs.update(env=environment(env), start_new_session=True, cwd="/")
        argv = list(map(str, argv))
        if EMULATED and self.namespaces:  # nsenter would double the cost
            return call_inside(self.namespaces, lambda: Process(argv, **kwargs))
        return Process(self.entering(argv), **kwargs)

    def run(self, *argv, check=True, stdin=None, timeout_s=60, env=None):
        """Run to the end. Returns the output; with check=False the CompletedProcess."""
        with tempfile.TemporaryFile("w+") as given:
            given.write(stdin or "")
            given.seek(0)
            with self.popen(*argv, env=env, text=True, stdin=given, stdout=subprocess.PIPE,
                            stderr=subprocess.PIPE) as process:
                try:
                    stdout, stderr = process.communicate(timeout=timeout_s)
                except BaseException:
                    process.kill()
                    raise
        if not check:
            return subprocess.CompletedProcess(process.args, process.returncode, stdout, stderr)
        if process.returncode:
            raise RigError(f"{self.name}: '{' '.join(map(str, argv))}' ended with "
                           f"{process.returncode}: {(stderr or stdout).strip()}")
        return stdout

    def json(self, *argv):
        return json.loads(self.run(*argv) or "[]")

    def ip(self, lines):
        """Several ip commands, one a line, in one process; the first failure ends it."""
        self.run("ip", "-batch", "-", stdin="\n".join(l.strip() for l in lines.splitlines()))

    def nft(self, rules):
        self.run("nft", "-f", "-", stdin=rules)

    def network_only(self):
        place = Place()
        place.name, place.enter = self.name, self.enter_net_only
        return place

    def sysctl(self, key, value=None):
        path, place = f"/proc/sys/{key}", self.network_only()
        if value is None:
            return place.run("cat", path).strip()
        place.run("tee", path, stdin=f"{value}\n")
        return str(value)


class Space(Place):
    """New network, mount and uts namespaces, held by a process that ends with its owner."""

    def __init__(self, name, tag, setup, args=()):
        """`setup` is a shell script with $1.. = args, run inside before anybody else enters."""
        self.name, self.tag = name, tag
        script = f"set -e\n{setup}\necho ready\nexec cat >/dev/null\n"
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "--propagation", "private",
             "sh", "-c", script, tag, *map(str, args)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
            env=environment(), start_new_session=True, cwd="/")
        if self.holder.stdout.readline() != "ready\n":
            reason = self.holder.stderr.read().strip()
            self.holder.kill()
            self.holder.wait()
            raise RigError(f"namespaces for {name} not made: {reason}")

    @property
    def enter(self):
        pid = str(self.holder.pid)
        return ("nsenter", "-t", pid, "-n", "-m", "-u", "--")

    @property
    def enter_net_only(self):
        return ("nsenter", "-t", str(self.holder.pid), "-n", "--")

    @property
    def namespaces(self):
        return [f"/proc/{self.holder.pid}/ns/{kind}" for kind in ("net", "uts", "mnt")]

    def root(self, path):
        """A path of this mount namespace as the host can open it."""
        return f"/proc/{self.holder.pid}/root{path}"

    def add_netns(self, name):
        self.run("ip", "netns", "add", name)
        return Netns(self, name)

    def destroy(self):
        """Kill everybody inside; the kernel takes the namespaces with the last of them."""
        kill_members(self.tag + " ")
        self.holder.wait()
        for pipe in (self.holder.stdin, self.holder.stdout, self.holder.stderr):
            pipe.close()


@contextlib.contextmanager
def sandbox(setup=""):
    """A Space with an empty /run, for a test that needs namespaces but no Cluster."""
    space = Space("sandbox", f"weft-sandbox-{secrets.token_hex(4)}",
                  f'mount -t tmpfs -o size=16m "$0" /run\nip link set lo up\n{setup}')
    try:
        yield space
    finally:
        space.destroy()


class Netns(Place):
    """A network namespace with a name in its Space's /run/netns, as runtimes make them."""

    def __init__(self, space, name):
        self.space, self.name = space, name
        self.path = f"/run/netns/{name}"

    @property
    def enter(self):
        pid = str(self.space.holder.pid)
        return ("nsenter", "-t", pid, "-m", "-u", f"--net={self.space.root(self.path)}", "--")

    @property
    def enter_net_only(self):
        return ("nsenter", f"--net={self.space.root(self.path)}", "--")

    @property
    def namespaces(self):
        return [self.space.root(self.path), *self.space.namespaces[1:]]

    def remove(self):
        self.space.run("ip", "netns", "del", self.name)


def start_time(pid):
    """When the process started, in ticks since boot; None when there is none. With the pid it
    names a process for good."""
    try:
        with open(f"/proc/{pid}/stat") as f:
            fields = f.read().rpartition(")")[2].split()
    except OSError:
        return None
    return None if fields[0] in "ZX" else fields[19]


def child_of(pid):
    """The first child of a process, such as the program below an nsenter; None if it has none."""
    try:
        with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as f:
            found = f.read().split()
    except OSError:
        return None
    return int(found[0]) if found else None


def mount_view(pid):
    return os.readlink(f"/proc/{pid}/ns/mnt"), os.readlink(f"/proc/{pid}/root")


def sees_tag(pid, tag):
    with open(f"/proc/{pid}/mountinfo") as f:
        return f" {tag}" in f.read()


def members(tag):
    """Pids that live in a mount namespace where `tag` begins the source of a mount: a trailing
    blank means this Space alone (n1, not n10), a trailing dash the whole run."""
    found = []
    # A mount table is expensive to read, and is the same for all processes that share a mount
    # namespace and a root directory.
    tagged = {}
    for entry in os.listdir("/proc"):
        if not entry.isdigit() or int(entry) == os.getpid():
            continue
        try:
            view = mount_view(entry)
            is_member = tagged[view] if view in tagged else sees_tag(entry, tag)
            if is_member:
                found.append(int(entry))
            if view not in tagged and view == mount_view(entry):  # nsenter may have moved on
                tagged[view] = is_member
        except OSError:
            pass  # ended meanwhile
    return found


def kill_member(pid, tag):
    """SIGKILL through a pidfd taken before the second look: never somebody else's pid."""
    try:
        fd = os.pidfd_open(pid)
    except OSError:
        return
    try:
        if sees_tag(pid, tag):
            signal.pidfd_send_signal(fd, signal.SIGKILL)
    except OSError:
        pass
    finally:
        os.close(fd)


def kill_members(tag, seconds=30):
    """Kill whoever is inside, again and again until nobody is: forks may outrun one round."""
    def nobody_left():
        left = members(tag)
        for pid in left:
            kill_member(pid, tag)
        return not left or NotYet(f"pids {left} of {tag} still there")
    wait_until(nobody_left, seconds, f"end of all processes of {tag}")


def fail_on_difference(before, after, what):
    """Two results of Place.state(), told by what differs."""
    for part in {**before, **after}:
        if before.get(part) != after.get(part):
            raise RigError(f"{what}: {part} changed:\n  before {before.get(part)}\n"
                           f"  after  {after.get(part)}")
