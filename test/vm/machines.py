# SPDX-License-Identifier: Apache-2.0
"""Virtual machines on the rig's underlay, with a kernel, a systemd and a power switch of their own.

  eth0      QEMU's own network, as VirtualBox's NAT: 10.0.2.15 on every machine. The default route
            goes there, and ssh comes from there
  eth1      the cable to the other machines
  console   has the journal too, so also what weftd says: it is the machine's log

QEMU translates every instruction, since few machines in a CI let it use theirs.
"""

import os
import shlex
import subprocess
import tempfile

import rigpath  # noqa: F401: test/rig's modules
import check
import disk
import node
import probe
import rig
from blocks import Readme
from check import must_equal
from node import UNDERLAY
from space import NotYet, Place, wait_until

REAL = "On real machines"  # a section of README
SECRET = "/etc/weft/secret"
README_ADDRESSES = "192.0.2."
SLOW_S = 600  # whatever a machine does that has two cores with others, and no instruction itself
MEMORY_MB = 512
CPU = "Nehalem"  # a newer one has instructions that take QEMU half as long again
KERNEL = ("root=/dev/vda rw net.ifnames=0 console=ttyS0 mitigations=off systemd.show_status=0 "
          "systemd.journald.forward_to_console=1")
CARD = "auto eth1\niface eth1 inet static\n  address"
ARCHIVE = "/dev/vdb"
# The first command opens a connection that the others use.
SSH = ("ssh", "-F", "none", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null",
       "-o", "LogLevel=ERROR", "-o", "ConnectTimeout=60", "-o", "ControlMaster=auto",
       "-o", "ControlPersist=yes")


class Agent(node.Agent):
    """To the rig an agent is a process and a log. Systemd's ends with its machine."""

    def wait_ready(self, seconds=SLOW_S):
        return super().wait_ready(seconds)


class Remote(Place):
    """Where ssh leads: it takes a command as one text."""

    def entering(self, argv):
        return [*self.enter, shlex.join(argv)]


class Machine(Remote):
    """Reached from `host`, as root."""

    def __init__(self, host, number, files, log):
        self.host, self.number, self.name = host, number, f"n{number}"
        self.address = f"{UNDERLAY}.{10 + number}"
        self.files = files
        self.agent = Agent(self, log)
        os.makedirs(files)

    def path(self, name):
        return os.path.join(self.files, name)

    def door(self):
        return [self.address]

    @property
    def enter(self):
        return [*self.host.enter, *SSH, "-o", f"ControlPath={self.path('ssh')}", "-l", "root",
                "-i", disk.path("key"), *self.door()]

    def type(self, text):
        """What a person types, line after line, until something fails."""
        return self.run("bash", "-ec", text, timeout_s=SLOW_S)


class Pod(Remote):
    """A namespace that `weftctl attach` puts into the network."""

    def __init__(self, machine, name):
        self.name = f"{machine.name}-{name}"
        self.enter = [*machine.enter, "ip", "netns", "exec", name]
        machine.type(f"ip netns add {name}\nweftctl attach /run/netns/{name}")
        link, = self.json("ip", "-j", "-4", "addr", "show", "eth0")
        self.address = link["addr_info"][0]["local"]


def must_reach(pods):
    """Every pod every other one. A route may come a moment after its node is ready."""
    pairs = [(a, b.address, b.name) for a in pods for b in pods if a is not b]

    def reached():
        _, failures = probe.ping_all(pairs)
        return not failures or NotYet("; ".join(failures))
    wait_until(reached, SLOW_S, "pods reach each other")


class Emulated(Machine):
    """`archive` appears as its second disk."""

    def __init__(self, host, number, files, log, archive):
        super().__init__(host, number, files, log)
        self.archive = archive
        disk.copy(self.path("disk"))

    def door(self):
        return ["-p", str(2200 + self.number), "localhost"]

    def command(self):
        return ["nice", "qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", CPU,
                "-m", MEMORY_MB, "-display", "none", "-nodefaults", "-no-reboot",
                "-kernel", disk.path("vmlinuz"), "-initrd", disk.path("initrd.img"),
                "-append", f"{KERNEL} systemd.hostname={self.name}",
                "-drive", f"file={self.path('disk')},if=virtio",
                "-drive", f"file={self.archive},if=virtio,format=raw,readonly=on",
                "-chardev", f"file,id=log,path={self.agent.log},append=on",
                "-serial", "chardev:log",
                "-netdev", f"user,id=nat,hostfwd=tcp:127.0.0.1:{2200 + self.number}-:22",
                "-device", "virtio-net-pci,netdev=nat",
                "-netdev", f"tap,id=lan,ifname={self.name},script=no,downscript=no", "-device",
                f"virtio-net-pci,netdev=lan,mac=02:57:00:00:00:{self.number:02x}"]

    def power_on(self):
        self.agent.process = self.host.popen(*self.command())

    def wait_booted(self):
        def answers():
            done = self.run("true", check=False, timeout_s=SLOW_S)
            return done.returncode == 0 or NotYet(done.stderr.strip())
        wait_until(answers, SLOW_S, f"{self.name} lets us in", [self.agent.process])

    def destroy(self):
        """Power is cut."""
        if self.agent.alive:
            self.agent.kill()

    def shut_down(self):
        """As a person does it."""
        self.run("systemctl", "--no-block", "poweroff")
        self.agent.process.wait(SLOW_S)

    def start_agent(self, peers, init=False, _extra=()):
        """Installed, set and started as README says, with the addresses that there are here."""
        self.wait_booted()
        self.type(f"cat >/etc/network/interfaces.d/eth1 <<END\n{CARD} {self.address}/24\nEND\n"
                  f"ifup eth1\ntar -C / -xf {ARCHIVE}")
        readme = Readme()
        typed = readme.take(REAL, "cat >>/etc/weft")
        if init:
            typed += readme.take(REAL, "echo WEFT_INIT")
        else:  # in the place of README's scp; the founder is the first
            typed += f"(umask 077; echo '{peers[0].run('cat', SECRET)}' >{SECRET})\n"
        # README looks at the status then. We do, too, until it is "ready".
        start, look = readme.take(REAL, "systemctl enable").splitlines()
        must_equal(look, "weftctl status", "what README says after the start")
        self.type(typed.replace(README_ADDRESSES, f"{UNDERLAY}.") + start)


class Cluster(check.Cluster):
    """Machines with Weft installed. What a Rig can do to cables and power, it can do here."""

    def make_files(self):
        """Also what `ninja install` puts on a machine, as an archive."""
        super().make_files()
        files = rig.files_path(self.id)
        self.archive = os.path.join(files, "weft.tar")
        with tempfile.TemporaryDirectory(dir=files) as stage:
            for argv in (("meson", "install", "-C", self.build, "--no-rebuild", "--destdir", stage),
                         ("tar", "-C", stage, "--owner=0", "--group=0", "-cf", self.archive, ".")):
                subprocess.run(argv, check=True, stdout=subprocess.DEVNULL)

    def add_node(self, number):
        name = f"n{number}"
        self.underlay.ip(f"tuntap add {name} mode tap\nlink set {name} master lan up")
        machine = Emulated(self.underlay, number, os.path.join(rig.files_path(self.id), name),
                           os.path.join(self.logs, f"{name}.log"), self.archive)
        self.nodes.append(machine)
        machine.power_on()

    def power_off(self, node):
        node.destroy()

    def power_on(self, node):
        node.power_on()
        node.wait_booted()
