# SPDX-License-Identifier: Apache-2.0
"""Runs a program of this machine on Debian's kernel, which has modules that this machine's may
lack. QEMU needs no hardware help and no privilege. The guest sees this machine's files, so it runs
the very same build; what it writes stays in its memory.

A test asks for a guest with the mark `kernel` or `guest`. By hand, use test/tools/guest.

A nanosecond of the guest is one instruction while it works, and a real nanosecond while it idles.
So the time of work that never waits is a count of instructions, and no wait for such work runs
out, whatever the load of this machine. Only a guest with network cards has the real time, because
it talks to programs outside.
"""

import functools
import os
import re
import secrets
import shlex
import shutil
import socket
import subprocess
import sys

from wefttest import RigError
from wefttest.place import PATH, Place
from wefttest.vm import initramfs
from wefttest.vm.kernels import DEFAULT, Kernel, read_file
from wefttest.wait import EMULATED, Deadline

WITHHELD = "/etc/modprobe.d/withheld.conf"  # in the guest; remove it, and the modules load
FIRST_MODULES = ("virtio_pci", "virtio_console", "virtio_rng", "9pnet_virtio", "9p", "overlay")
PASSED_ON = ("WEFT_", "ASAN_", "UBSAN_", "LSAN_", "PYTHON", "LANG", "HOME")
MEMORY_MIB = 4096  # also for the disks of Kubernetes' nodes; only what is used counts
DAY_S = 24 * 3600
# With fixed addresses QEMU can use again what it has translated for another process. The settings
# of the clocks spare their calibration: a busy wait is the slowest thing to emulate.
BOOT = "console=ttyS0 quiet mitigations=off cryptomgr.notests norandmaps nokaslr no_timer_check"
OWN_CLOCK = "nolapic_timer tsc=reliable tsc_early_khz=1000000"
# (processor, more boot options): those for which the tests' counts of instructions hold, and
# those that are emulated fastest. After cmpxchg16b, QEMU 7.2 once handed the kernel a register in
# place of its flags.
COUNTING = ("max", "")
QUICK = ("Nehalem,-cx16", "init_on_alloc=0 rodata=off audit=0 transparent_hugepage=never")

# Shell commands that succeed in a new network namespace if the kernel has the feature.
PROBES = {
    "wireguard": "ip link add probe type wireguard",
    "ebpf": "tc qdisc add dev lo clsact",
}
OLDEST = (6, 1)  # no test has run on an older kernel

INIT = """#!/busybox sh
set -e
b=/busybox
$b mkdir -p /host /own /new
for module in /*.ko; do $b insmod $module; done
$b mount -t 9p -o trans=virtio,version=9p2000.L,msize=262144,cache=loose,noxattr,ro host /host
$b mount -t tmpfs own /own
$b mkdir /own/files /own/work
$b mount -t overlay -o lowerdir=/copies:/host,upperdir=/own/files,workdir=/own/work root /new
$b mount -t proc proc /new/proc
$b mount -t sysfs sys /new/sys
# As under systemd: control groups of version 2 alone, and the job is not in their root.
$b mount -t cgroup2 -o nsdelegate cgroup2 /new/sys/fs/cgroup
$b mkdir /new/sys/fs/cgroup/job
echo $$ >/new/sys/fs/cgroup/job/cgroup.procs
$b mount -t devtmpfs dev /new/dev
$b ln -s fd/0 /new/dev/stdin
$b ln -s fd/1 /new/dev/stdout
$b ln -s fd/2 /new/dev/stderr
$b mkdir -p /new/dev/shm /new/dev/pts
$b mount -t devpts pts /new/dev/pts
for place in dev/shm run; do $b mount -t tmpfs tmpfs /new/$place; done
$b cp /job /new/run/job
cd /new
$b mount --move . /  # switch_root would delete the copies
exec $b chroot . /bin/sh /run/job
"""

# The last line of each output is the token and the exit code.
JOB = """export PATH={path}
ln -s /proc/self/fd /dev/fd
mkdir -p /lib/modules /etc/modprobe.d
mount --bind {modules} /lib/modules
mount -t tmpfs no-locales /usr/lib/locale  # each program would read a dozen files there
printf %s {withheld} >{withheld_file}
ip link set lo up
for port in /sys/class/virtio-ports/*; do ln -s "${{port##*/}}" "/dev/$(cat "$port/name")"; done
exec </dev/null >/dev/out 2>/dev/err
cd {directory} && env {command}
code=$?
echo {token} $code
echo {token} $code >&2
exec sleep infinity
"""


def job(kernel, argv, without, token):
    env = {name: value for name, value in os.environ.items() if name.startswith(PASSED_ON)}
    env["WEFT_GUEST"] = "yes"
    return JOB.format(
        path=PATH,
        modules=shlex.quote(os.path.join(kernel.top, "lib", "modules")),
        withheld=shlex.quote("".join(f"install {name} /bin/false\n" for name in without)),
        withheld_file=WITHHELD, directory=shlex.quote(os.getcwd()), token=token,
        command=shlex.join([*(f"{name}={value}" for name, value in env.items()), *argv]))


def write_initramfs(out, kernel, script):
    files = {"init": INIT.encode(), "job": script.encode(),
             "busybox": read_file(shutil.which("busybox"))}
    for number, path in enumerate(kernel.module_files(FIRST_MODULES)):
        files[f"{number:02}.ko"] = read_file(path)
    initramfs.write(out, {**files, **initramfs.often_used("copies")})


def qemu_command(kernel, archive, console, ports, counting, boot, taps):
    cpu, tuning = COUNTING if counting else QUICK
    argv = ["setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64", "-M", "q35", "-accel", "tcg",
            "-cpu", cpu, "-m", str(MEMORY_MIB), "-nodefaults",
            "-display", "none", "-no-reboot", "-kernel", kernel.image,
            "-initrd", f"/dev/fd/{archive}",
            "-append", f"{BOOT} {'' if taps else OWN_CLOCK} {tuning} panic=-1 oops=panic {boot}",
            "-serial", f"file:/dev/fd/{console}",
            "-fsdev", "local,id=host,path=/,security_model=none,readonly=on,multidevs=remap",
            "-device", "virtio-9p-pci,fsdev=host,mount_tag=host",
            "-device", "virtio-rng-pci", "-device", "virtio-serial-pci"]
    if not taps:
        argv += ["-icount", "shift=0,sleep=on"]
    for tap, _, model in (tap.partition(":") for tap in taps):
        argv += ["-netdev", f"tap,id={tap},ifname={tap},script=no,downscript=no",
                 "-device", f"{model or 'virtio-net-pci'},netdev={tap},romfile="]
    for name, fd in zip(("out", "err"), ports):
        argv += ["-chardev", f"socket,id={name},fd={fd}",
                 "-device", f"virtserialport,chardev={name},name={name}"]
    return argv


def relay(targets, token, silence_s):
    """Copies lines from each socket to its file until the token comes. Returns the exit code, or
    None if the guest ended or fell silent before."""
    code, pending = None, dict.fromkeys(targets, b"")
    while pending:
        if not (ready := Deadline(silence_s).wait_readable(*pending)):
            return None
        for source in ready:
            if not (data := source.recv(65536)):
                return None
            lines, newline, pending[source] = (pending[source] + data).rpartition(b"\n")
            text, found, rest = (lines + newline).partition(token.encode())
            targets[source].write(text)
            targets[source].flush()
            if found:
                code = int(rest.split()[0])
                del pending[source]
    return code


def run(argv, kernel=DEFAULT, without=(), counting=False, stdout=None, boot="", taps=(),
        silence_s=DAY_S):
    """Returns the program's exit code. `without`: modules that do not load. `stdout`: a binary file
    in place of ours. `boot`: more of the kernel's command line. `counting`: the program counts
    instructions. `taps`: devices that become its cards, as NAME or NAME:MODEL. `silence_s`: a guest
    that prints nothing for so long has frozen. Raises Skip if this machine cannot start one."""
    kernel, token = Kernel(kernel), secrets.token_hex(16)
    (out, guest_out), (err, guest_err) = socket.socketpair(), socket.socketpair()
    sys.stdout.flush()
    with out, err, open(os.memfd_create("initramfs"), "wb") as archive, \
            open(os.memfd_create("console"), errors="replace") as console:
        write_initramfs(archive, kernel, job(kernel, argv, without, token))
        with guest_out, guest_err:
            fds = [f.fileno() for f in (archive, console, guest_out, guest_err)]
            qemu = subprocess.Popen(qemu_command(kernel, *fds[:2], fds[2:], counting, boot, taps),
                                    pass_fds=fds, stdin=subprocess.DEVNULL)
        try:
            code = relay({out: stdout or sys.stdout.buffer, err: sys.stderr.buffer}, token,
                         silence_s)
        finally:
            qemu.kill()
            qemu.wait()
        if code is None:
            raise RigError(f"the guest with Linux {kernel.version} stopped before its "
                           f"program ended. Its console:\n{console.read()[-6000:]}")
    return code


def pytest_command(*arguments):
    return ["python3", "-B", "-m", "pytest", "-o", "cache_dir=/tmp/pytest", *arguments]


@functools.cache
def host_has(feature):
    version = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    return version >= OLDEST and not Place().run("unshare", "--net", "sh", "-c", PROBES[feature],
                                                 check=False).returncode


def enter(**options):
    """For a benchmark. Returns only in a guest. Outside it starts this script again in one, with
    the options of run(), and exits with its code."""
    if not EMULATED:
        sys.exit(run(["python3", "-B", *sys.argv], **options))
