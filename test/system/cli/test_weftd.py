# SPDX-License-Identifier: Apache-2.0
"""The real weftd at its dial: whom it turns away, in which one sentence, and that nothing stays
behind. It runs in a network and a file system of its own."""

import os
import socket
import subprocess

import pytest

from wefttest import keys
from wefttest.cni import cases, localproto
from wefttest.cni.cases import contains, equal, table
from wefttest.cni.fakeagent import LENGTH, frame

pytestmark = [pytest.mark.root, pytest.mark.sanitized, pytest.mark.cores(0.25)]

PROGRAMS = cases.programs("agent", "weftd")
each_program = cases.with_each(PROGRAMS)
WAIT_S = 20
FAILED = 1

# /run is memory and /run/disk, an overlay on it, is none: it stands for a disk.
SETUP = """
mount -t tmpfs -o size=16m weft-d /run
cd /run
mkdir lower upper work disk
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work weft-d disk
touch hosts
mount --bind hosts /etc/hosts
ip link set lo up
ip link add uplink type veth peer name cable
ip addr add 192.0.2.7/24 dev uplink
ip link set cable up
ip link set uplink up
echo ready
exec cat
"""

place = None


class Place:
    """Namespaces that live as long as a process of ours."""

    def __init__(self):
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--propagation", "private", "sh", "-ec", SETUP],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        equal(self.holder.stdout.readline(), b"ready\n", "namespaces")

    def argv(self, *words):
        return ["nsenter", "-t", str(self.holder.pid), "-n", "-m", "--", *words]

    def run(self, *words):
        return subprocess.run(self.argv(*words), stdin=subprocess.DEVNULL, text=True, cwd="/",
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=WAIT_S,
                              env={"PATH": os.environ["PATH"]})

    def close(self):
        self.holder.stdin.close()
        self.holder.wait()
        self.holder.stdout.close()


def weftd(program, *options, state="/run/state", run="/run/weft", auth="--secret-file=none"):
    if auth != "--kube=on":
        keys.provide(f"/proc/{place.holder.pid}/root{state}")
    return [program, auth, "--name=n1", f"--state={state}",
            f"--run={run}", *options]


def refused(program, *options, **directories):
    """Its last line, without what is said of every refusal."""
    done = place.run(*weftd(program, *options, **directories))
    equal((done.returncode, done.stdout), (FAILED, ""), "the end")
    line = done.stderr.splitlines()[-1]
    contains(line, " -> not started", "the last line")
    return line.removesuffix(" -> not started")


@table([("itself", "/run/disk"), ("below it", "/run/disk/weft"),
        ("far below it", "/run/disk/a/b/weft/")])
@each_program
def test_pods_records_on_a_disk(program, run):
    said = refused(program, run=run)
    contains(said, f"{run.rstrip('/')} is on a disk", "the refusal")
    contains(said, "mount a tmpfs, or name another directory with --run", "the refusal")
    equal(place.run("ls", "-A", "/run/disk").stdout, "", "what stays behind")


@each_program
def test_a_route_in_the_range(program):
    place.run("ip", "route", "add", "10.40.0.0/16", "via", "192.0.2.1")
    try:
        said = refused(program)
        contains(said, "the range 10.32.0.0/12 overlaps the route 10.40.0.0/16 on uplink", "what")
        for advice in ("another --range", "--allow-overlap=on"):
            equal(said.count(advice), 1, f"times that {advice} is advised in {said!r}")
        shared(program)
    finally:
        place.run("ip", "route", "del", "10.40.0.0/16")


@each_program
def test_a_peer_whose_name_is_not_known(program):
    """It starts, says so, and waits: DNS may come after the network. Then it goes on."""
    with open(f"/proc/{place.holder.pid}/root/run/hosts", "w") as f:
        f.write("")
    state = f"/run/names-{PROGRAMS.index(program)}"
    process = start(program, "--peer=six", state=state)
    try:
        wait_for_line(process, " -> retrying every 5 s, going on without it")
        with open(f"/proc/{place.holder.pid}/root/run/hosts", "w") as f:
            f.write("2001:db8::7 six\n192.0.2.7 six\n")
        wait_for_line(process, "--peer six is at 192.0.2.7")
    finally:
        end(process)


def ask(dial, **request):
    with socket.socket(socket.AF_UNIX) as sock, sock.makefile("rb") as answer:
        sock.settimeout(WAIT_S)
        sock.connect(f"/proc/{place.holder.pid}/root/run/weft/{dial}.sock")
        sock.sendall(frame(localproto.encode("Request", {"version": 1, **request})))
        return answer.read(*LENGTH.unpack(answer.read(LENGTH.size))).decode(errors="replace")


@each_program
def test_a_full_disk_while_the_secret_is_saved(program):
    """The new key serves at once, the saved one stays whole, and the next message retries."""
    old, new, warning = "a" * 64, "b" * 64, "until then a restart needs the API server"
    disk = f"/run/small-{PROGRAMS.index(program)}"

    def tell(secret):
        ask("kube", kube={"list": 1, "secret": secret.encode()})
        return (place.run("cat", f"{disk}/state/kube-secret").stdout,
                warning in ask("weft", status={}))
    place.run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=1m", "weft-d", disk).check_returncode()
    process = start(program, "--metrics-address=off", "--range=10.32.0.0/12", auth="--kube=on",
                    state=f"{disk}/state")
    try:
        wait_for_line(process, "ipalloc: ")
        equal(tell(old), (old, False), "file and warning at first")
        place.run("cp", "/dev/zero", f"{disk}/filler")
        for _ in range(2):
            equal(tell(new), (old, True), "file and warning on a full disk")
        wait_for_line(process, "was removed from the secret")
        place.run("rm", f"{disk}/filler")
        equal(tell(new), (new, False), "file and warning with room again")
    finally:
        end(process)


def start(program, *options, **directories):
    return subprocess.Popen(place.argv(*weftd(program, *options, **directories)), text=True,
                            stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)


def wait_for_line(process, text):
    lines = []
    for line in process.stderr:
        lines.append(line)
        if text in line:
            return
    raise AssertionError(f"it ended with {process.wait()}, without {text!r}: {lines}")


def end(process):
    process.kill()
    process.wait()
    process.stderr.close()


def shared(program):
    """--allow-overlap starts, and says so."""
    process = start(program, "--allow-overlap=on")
    try:
        wait_for_line(process, " -> shared\n")
    finally:
        end(process)


@pytest.fixture(scope="module", autouse=True)
def surroundings():
    global place
    place = Place()
    try:
        yield
    finally:
        place.close()
