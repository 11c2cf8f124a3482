# SPDX-License-Identifier: Apache-2.0
"""Virtual machines in a cluster, each with its own kernel, systemd and power switch.

  eth0      QEMU's own network, as VirtualBox's NAT: 10.0.2.15 on every machine. The default route
            goes there, and ssh comes from there
  eth1      the cable to the other machines
  console   has the journal too, so also what weftd says: it is the machine's log

QEMU translates every instruction, since few machines in a CI let it use theirs. While a
machine works, a nanosecond of its clock is one instruction: with the host's clock, systemd's limits
end a boot on a busy host. While it is idle, its clock is the host's.
WEFT_DEB names a package to install in the place of this checkout's.
"""

import os
import shlex
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from wefttest import Agent, Cluster, NotYet, Skip, cluster, step, traffic, wait_until
from wefttest.install import built
from wefttest.install.blocks import INSTALL, Manual
from wefttest.layout import UNDERLAY
from wefttest.place import Place
from wefttest.vm import disk, guest, source

MANUAL_ADDRESSES = "192.168.2."
SLOW_S = 600  # whatever a machine does that has two cores with others, and no instruction itself
MEMORY_MB = 512
CPU, TUNING = guest.QUICK
# They cost seconds at each boot or login, and have nothing to do with a network.
MASKED = ("systemd-logind.service", "getty@tty1.service", "e2scrub_reap.service", "timers.target",
          "modprobe@.service")
KERNEL = " ".join((guest.BOOT, guest.OWN_CLOCK, TUNING, "rw net.ifnames=0 systemd.show_status=0",
                   "systemd.journald.forward_to_console=1",
                   *(f"systemd.mask={unit}" for unit in MASKED)))
CARD = "auto eth1\niface eth1 inet static\n  address"
ARCHIVE = "/dev/vda"
# The first command opens a connection that the others use.
SSH = ("ssh", "-F", "none", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null",
       "-o", "LogLevel=ERROR", "-o", "ConnectTimeout=60", "-o", "ControlMaster=auto",
       "-o", "ControlPersist=yes")
# What Weft may change in a kernel, and a boot does not. `nft` is not on the disk.
KERNEL_STATE = """ip -br link; ip -br -4 addr; ip -4 route show table all; ip rule; ip -6 rule
ip neigh show nud permanent; cd /proc/sys/net
grep -rs . ipv4/ip_forward ipv4/conf ipv4/neigh ipv6/conf || true"""
# Never in a `with`: Ctrl-C would wait there for threads that end only with their machines.
BESIDE = ThreadPoolExecutor()


def package():
    return os.path.abspath(os.environ.get("WEFT_DEB") or built.deb())


def from_manual(words, page=INSTALL):
    """A block of the manual, with the addresses that there are here."""
    return Manual().take(page, words).replace(MANUAL_ADDRESSES, f"{UNDERLAY}.")


def at_once(function, machines):
    return list(BESIDE.map(function, machines))


class VmAgent(Agent):
    """systemd runs it, so `process` is the machine's QEMU and `log` is its console."""

    def wait_ready(self, seconds=SLOW_S):
        return super().wait_ready(seconds)


class SshPlace(Place):
    """Where ssh leads: it takes a command as one text."""

    def entering(self, argv):
        return [*self.enter, shlex.join(argv)]


class SshHost(SshPlace):
    """Reached from the underlay, as root."""

    def __init__(self, underlay, number, files, log):
        self.underlay, self.number, self.name = underlay, number, f"n{number}"
        self.address = f"{UNDERLAY}.{10 + number}"
        self.files = files
        self.agent = VmAgent(self, log)
        os.makedirs(files)

    def path(self, name):
        return os.path.join(self.files, name)

    def dial(self):
        return [self.address]

    @property
    def enter(self):
        return [*self.underlay.enter, *SSH, "-o", f"ControlPath={self.path('ssh')}", "-l", "root",
                "-i", disk.path("key"), *self.dial()]

    def type(self, text):
        """What a person types, line after line, until something fails. A question gets a yes."""
        return self.run("bash", "-ec", text, stdin="y\n", timeout_s=SLOW_S)

    def add_pod(self, name):
        self.type(f"ip netns add {name}\nweftctl attach /run/netns/{name}")
        return SshPod(self, name)

    def kernel_state(self):
        return set(self.type(KERNEL_STATE).splitlines())


class SshPod(SshPlace):
    def __init__(self, node, name):
        self.node, self.name = node, f"{node.name}-{name}"
        self.enter = [*node.enter, "ip", "netns", "exec", name]
        link, = self.json("ip", "-j", "-4", "addr", "show", "eth0")
        self.address = link["addr_info"][0]["local"]


def wait_all_reach(pods):
    """Every pod every other one. A route may come a moment after its node is ready."""
    pairs = [(a, b.address, b.name) for a in pods for b in pods if a is not b]

    def reached():
        _, failures = traffic.ping_all(pairs)
        return not failures or NotYet("; ".join(failures))
    wait_until(reached, SLOW_S, "pods reach each other")


class VmHost(SshHost):
    """`archive` appears as its second disk."""

    def __init__(self, underlay, number, files, log, archive):
        super().__init__(underlay, number, files, log)
        self.archive = archive
        self.fresh_state = self.prompted_at = None
        disk.copy(self.path("disk"))

    def dial(self):
        return ["-p", str(2200 + self.number), "localhost"]

    def command(self):
        return ["nice", "qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", CPU,
                "-m", MEMORY_MB, "-display", "none", "-nodefaults", "-no-reboot",
                "-icount", "shift=0,sleep=on", "-kernel", disk.path("vmlinuz"),
                "-append", f"root=/dev/nvme0n1 rootwait {KERNEL} systemd.hostname={self.name}",
                "-drive", f"file={self.path('disk')},if=none,id=disk",
                "-device", "nvme,drive=disk,serial=1",  # the kernel needs no initrd for it
                "-drive", f"file={self.archive},if=virtio,format=raw,readonly=on",
                "-chardev", f"file,id=log,path={self.agent.log},append=on",
                "-serial", "chardev:log",
                "-netdev", f"user,id=nat,hostfwd=tcp:127.0.0.1:{2200 + self.number}-:22",
                "-device", "virtio-net-pci,netdev=nat",
                "-netdev", f"tap,id=lan,ifname={self.name},script=no,downscript=no", "-device",
                f"virtio-net-pci,netdev=lan,mac=02:57:00:00:00:{self.number:02x}"]

    def power_on(self):
        log = self.agent.log
        self.agent.last_start = os.path.getsize(log) if os.path.exists(log) else 0
        self.agent.process = self.underlay.popen(*self.command())

    def wait_booted(self):
        wait_until(lambda: " login:" in self.agent.log_text(True), SLOW_S,
                   f"{self.name}'s login prompt", [self.agent.process], poll_s=0.5)
        self.prompted_at = time.monotonic()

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

    def install(self):
        self.wait_booted()
        self.type(f"cat >/etc/network/interfaces.d/eth1 <<END\n{CARD} {self.address}/24\nEND\n"
                  f"ifup eth1\ntar -C / -xf {ARCHIVE}\napt-get update")
        self.fresh_state = self.kernel_state()
        self.type(from_manual("apt install ./"))

    def create_cluster(self, others):
        join = self.type(f"weftctl init {self.address}").splitlines()[-1]
        for other in others:
            other.type(f"{join} --wait {SLOW_S}")

    def reboot(self):
        self.shut_down()
        self.power_on()
        self.wait_booted()


class VmCluster(Cluster):
    """Machines with Weft's package. What a Cluster can do to cables and power, it can do here."""

    def __init__(self, nodes):
        if reason := disk.missing():
            raise Skip(reason)
        disk.directory()  # takes minutes at first
        super().__init__(nodes)
        self.build = None  # all programs come from the package

    def make_files(self):
        """Also an archive with the package and with what it depends on."""
        super().make_files()
        files, deb = cluster.files_path(self.id), package()
        self.archive = os.path.join(files, "weft.tar")
        content = {"root/weft.deb": deb, disk.SOURCE.lstrip("/"): source.directory(deb)}
        with tempfile.TemporaryDirectory(dir=files) as stage:
            for name, path in content.items():
                os.makedirs(os.path.dirname(os.path.join(stage, name)))
                os.symlink(path, os.path.join(stage, name))
            subprocess.run(["tar", "-C", stage, "--owner=0", "--group=0", "--mode=a+rX", "-chf",
                            self.archive, *content], check=True)

    def start_agents(self, extra=()):
        """Installed as the manual says, and rebooted."""
        at_once(VmHost.install, self.nodes)
        self.nodes[0].create_cluster(self.nodes[1:])
        step("the package is installed")
        at_once(VmHost.reboot, self.nodes)
        at_once(lambda machine: machine.agent.wait_ready(), self.nodes)

    def add_node(self, number):
        name = f"n{number}"
        self.underlay.ip(f"tuntap add {name} mode tap\nlink set {name} master lan up")
        machine = VmHost(self.underlay, number, os.path.join(cluster.files_path(self.id), name),
                           os.path.join(self.logs, f"{name}.log"), self.archive)
        self.nodes.append(machine)
        machine.power_on()

    def power_off(self, node):
        node.destroy()

    def power_on(self, node):
        node.power_on()
        node.wait_booted()
