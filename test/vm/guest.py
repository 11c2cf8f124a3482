# SPDX-License-Identifier: Apache-2.0
"""Runs a program of this machine on Debian's kernel, which has modules that this machine's may
lack. QEMU needs no hardware help and no privilege. The guest sees this machine's files, so it runs
the very same build; what it writes stays in its memory. It has no network card.

A test that needs such a kernel calls `guest.enter()` first. By hand: test/vm/run.

With `icount` a nanosecond of the guest is one instruction while it works, and a real nanosecond
while it idles. So the time of work that never waits is a count of instructions, and no wait for
such work runs out, whatever the load of this machine.
"""

import lzma
import os
import secrets
import select
import shlex
import shutil
import socket
import subprocess
import sys

import rigpath  # noqa: F401 - test/rig's modules
from kernels import DEFAULT, Kernel
from space import PATH, RigError

WITHHELD = "/etc/modprobe.d/withheld.conf"  # in the guest; remove it, and the modules load
FIRST_MODULES = ("virtio_pci", "virtio_console", "virtio_rng", "9pnet_virtio", "9p", "overlay")
PASSED_ON = ("WEFT_", "ASAN_", "UBSAN_", "LSAN_", "PYTHON", "LANG", "HOME")
MEMORY_MIB = 2048

INIT = """#!/busybox sh
set -e
b=/busybox
$b mkdir -p /host /own /new
for module in /*.ko; do $b insmod $module; done
$b mount -t 9p -o trans=virtio,version=9p2000.L,msize=262144,cache=loose,ro host /host
$b mount -t tmpfs own /own
$b mkdir /own/files /own/work
$b mount -t overlay -o lowerdir=/host,upperdir=/own/files,workdir=/own/work root /new
$b mount -t proc proc /new/proc
$b mount -t sysfs sys /new/sys
$b mount -t devtmpfs dev /new/dev
$b mkdir -p /new/dev/shm /new/dev/pts
$b mount -t devpts pts /new/dev/pts
for place in dev/shm run; do $b mount -t tmpfs tmpfs /new/$place; done
$b cp /job /new/run/job
exec $b switch_root /new /bin/sh /run/job
"""

# The last line of each output is the token and the exit code.
JOB = """export PATH={path}
ln -s /proc/self/fd /dev/fd
mkdir -p /lib/modules /etc/modprobe.d
mount --bind {modules} /lib/modules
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


def is_inside():
    return "WEFT_GUEST" in os.environ


def job(kernel, argv, without, icount, token):
    env = {name: value for name, value in os.environ.items() if name.startswith(PASSED_ON)}
    env["WEFT_GUEST"] = "icount" if icount else "plain"
    return JOB.format(
        path=PATH,
        modules=shlex.quote(os.path.join(kernel.top, "lib", "modules")),
        withheld=shlex.quote("".join(f"install {name} /bin/false\n" for name in without)),
        withheld_file=WITHHELD, directory=shlex.quote(os.getcwd()), token=token,
        command=shlex.join([*(f"{name}={value}" for name, value in env.items()), *argv]))


def read_file(path):
    with (lzma.open if path.endswith(".xz") else open)(path, "rb") as f:
        return f.read()


def write_initramfs(out, kernel, script):
    files = {"init": INIT.encode(), "job": script.encode(),
             "busybox": read_file(shutil.which("busybox"))}
    for number, path in enumerate(kernel.module_files(FIRST_MODULES)):
        files[f"{number:02}.ko"] = read_file(path)
    write_cpio(out, files)


def write_cpio(out, files):
    """The format: Documentation/driver-api/early-userspace/buffer-format.rst of Linux."""
    for inode, (name, data) in enumerate({**files, "TRAILER!!!": b""}.items(), 1):
        fields = (inode, 0o100755, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name) + 1, 0)
        head = f"070701{''.join(f'{field:08x}' for field in fields)}{name}\0".encode()
        for part in (head, data):
            out.write(part + bytes(-len(part) % 4))
    out.flush()


def qemu_command(kernel, initramfs, console, ports, icount, boot):
    argv = ["setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64", "-M", "q35", "-accel", "tcg",
            "-cpu", "max", "-m", str(MEMORY_MIB), "-nodefaults", "-display", "none", "-no-reboot",
            "-kernel", kernel.image, "-initrd", f"/dev/fd/{initramfs}",
            "-append", f"{boot} console=ttyS0 quiet panic=-1 oops=panic mitigations=off "
                       "no_timer_check cryptomgr.notests",
            "-serial", f"file:/dev/fd/{console}",
            "-fsdev", "local,id=host,path=/,security_model=none,readonly=on,multidevs=remap",
            "-device", "virtio-9p-pci,fsdev=host,mount_tag=host",
            "-device", "virtio-rng-pci", "-device", "virtio-serial-pci"]
    for name, fd in zip(("out", "err"), ports):
        argv += ["-chardev", f"socket,id={name},fd={fd}",
                 "-device", f"virtserialport,chardev={name},name={name}"]
    return argv + (["-icount", "shift=0,sleep=on"] if icount else [])


def relay(targets, token):
    """Copies lines from each socket to its file until the token comes. Returns the exit code, or
    None if the guest ended before."""
    code, pending = None, dict.fromkeys(targets, b"")
    while pending:
        for source in select.select(list(pending), [], [])[0]:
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


def run(argv, kernel=DEFAULT, without=(), icount=False, stdout=None, boot=""):
    """Returns the program's exit code. `without`: modules that do not load. `stdout`: a binary file
    in place of ours. `boot`: more of the kernel's command line. Raises Skip if this machine cannot
    start a guest."""
    kernel, token = Kernel(kernel), secrets.token_hex(16)
    (out, guest_out), (err, guest_err) = socket.socketpair(), socket.socketpair()
    sys.stdout.flush()
    with out, err, open(os.memfd_create("initramfs"), "wb") as initramfs, \
            open(os.memfd_create("console"), errors="replace") as console:
        write_initramfs(initramfs, kernel, job(kernel, argv, without, icount, token))
        with guest_out, guest_err:
            fds = [f.fileno() for f in (initramfs, console, guest_out, guest_err)]
            qemu = subprocess.Popen(qemu_command(kernel, *fds[:2], fds[2:], icount, boot),
                                    pass_fds=fds, stdin=subprocess.DEVNULL)
        try:
            code = relay({out: stdout or sys.stdout.buffer, err: sys.stderr.buffer}, token)
        finally:
            qemu.kill()
            qemu.wait()
        if code is None:
            raise RigError(f"the guest with Linux {kernel.version} ended before its program. Its "
                           f"console:\n{console.read()[-6000:]}")
    return code


def enter(**options):
    """Returns only in a guest. Outside it starts this script again in one, with the options of
    `run`, and exits with its code."""
    if not is_inside():
        sys.exit(run(["python3", "-B", *sys.argv], **options))
