# SPDX-License-Identifier: Apache-2.0
"""A machine of a Kubernetes cluster: all namespaces of its own, with a PID 1 that only reaps.

  files    the host's, read-only; /etc, /var and /opt are overlays whose changes are on the
           machine's disk (a directory of the run), containerd's and kubelet's directories lie on
           that disk without an overlay, /run and /tmp are memory; the images are the cache's own
           files, of which containerd's overlays read
  /sys     of its own network, with its own control groups as the root of the tree
  network  one card, eth0, plugged into the underlay by the cluster

Killing PID 1 ends everything in the machine, containers too; mounts, links and pods' namespaces
go with the namespaces. PID 1 ends when its standard input does, that is with the rig's owner.
"""

import os
import shutil
import signal
import subprocess
import time

from wefttest import Host, NotYet, RigError, place, wait_until
from wefttest.agent import StatusReader
from wefttest.kube import containerd
from wefttest.kube.groups import MOUNT
from wefttest.layout import TOOLS
from wefttest.place import child_of

AGENT_S = 180  # the kubelet waits longer and longer before it restarts a container

# Kubelet sets these for the whole host. It gets files that already hold the values that it wants.
HOST_SYSCTLS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10,
                "kernel/panic_on_oops": 1, "kernel/keys/root_maxkeys": 1000000,
                "kernel/keys/root_maxbytes": 25000000}

# $0 tag, $1 name, $2 disk, $3 tools, $4 address, $5 the cache's containerd or nothing.
# /etc/cni and /opt/cni are emptied once: a container engine of the host may have left a
# network there, and nodes would be Ready at once with the wrong one. /sys is unmounted before it
# is mounted: with the old one below, each control group is there twice and runc takes the wrong
# one. SIGCHLD ignored: the kernel reaps.
SETUP = """
hostname "$1"
mount --bind "$2" /mnt
mkdir -p /mnt/log /mnt/containerd /mnt/kubelet
for top in etc var opt; do
	mkdir -p /mnt/over/$top /mnt/spare/$top
	changes="upperdir=/mnt/over/$top,workdir=/mnt/spare/$top"
	mount -t overlay -o "lowerdir=/$top,$changes" "$0" /$top
done
if [ ! -e /mnt/installed ]; then
	rm -rf /etc/cni /opt/cni /var/lib/weft
	mkdir -p /etc/cni/net.d /opt/cni/bin /etc/containerd /var/lib/containerd /var/lib/kubelet
	printf '127.0.0.1 localhost\\n%s %s\\n' "$4" "$1" >/etc/hosts
	echo "$1" >/etc/hostname
	tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
	: >/etc/resolv.conf
	touch /mnt/installed
fi
mount --bind /mnt/containerd /var/lib/containerd
mount --bind /mnt/kubelet /var/lib/kubelet
if [ -n "$5" ]; then
	cd /var/lib/containerd
	mkdir -p CONTENT /mnt/content /mnt/content-work
	mount -t overlay -o "lowerdir=$5/CONTENT,upperdir=/mnt/content,workdir=/mnt/content-work" \
		"$0" CONTENT
	for snapshot in "$5"/SNAPSHOTS/*; do
		mkdir -p "SNAPSHOTS/${snapshot##*/}"
		mount --bind "$snapshot" "SNAPSHOTS/${snapshot##*/}"
		mount -o remount,bind,ro "SNAPSHOTS/${snapshot##*/}"
	done
	cd /
fi
mount --bind "$3" TOOLS
umount -l /sys
mount -t sysfs sysfs /sys
MOUNT_GROUPS
mount -o remount,bind,ro /
mount -t tmpfs -o mode=1777 "$0" /tmp
mount -t tmpfs -o mode=755 "$0" /run
mkdir /run/lock /run/netns /run/sysctl
mount --bind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
for setting in SYSCTLS; do
	path=${setting%=*}
	echo "${setting#*=}" >"/run/sysctl/${path##*/}"
	mount --bind "/run/sysctl/${path##*/}" "/proc/sys/$path"
done
mount --make-rshared /
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 0 >/proc/sys/net/ipv4/conf/all/rp_filter
echo 0 >/proc/sys/net/ipv4/conf/default/rp_filter
for family in ip ip6; do
	call=/proc/sys/net/bridge/bridge-nf-call-${family}tables
	[ ! -e $call ] || echo 1 >$call
done
trap '' CHLD
""".replace("TOOLS", TOOLS).replace("CONTENT", containerd.CONTENT).replace(
    "SNAPSHOTS", containerd.SNAPSHOTS).replace("MOUNT_GROUPS", MOUNT).replace(
    "SYSCTLS", " ".join(f"{path}={value}" for path, value in HOST_SYSCTLS.items()))

UNSHARE = ("unshare", "--net", "--mount", "--uts", "--ipc", "--pid", "--fork",
           "--kill-child=KILL", "--mount-proc", "--propagation", "private")


class Daemon:
    """A program of a host that runs until it is told otherwise; its output is in a log."""

    def __init__(self, host, name, *argv):
        self.host, self.name, self.argv = host, name, argv
        self.log = os.path.join(host.disk, "log", f"{name}.log")
        self.process = None

    def start(self, *argv):
        """With these arguments, or with those of the last start."""
        self.argv = argv or self.argv
        with open(self.log, "ab") as log:
            self.process = self.host.popen_inside(*self.argv, stdout=log, stderr=log)
        return self

    @property
    def alive(self):
        return self.process is not None and self.process.poll() is None

    @property
    def pid(self):
        """The program's own, as the host counts: `process` is the nsenter above it."""
        return wait_until(lambda: child_of(self.process.pid), 30, f"{self.name} started",
                          [self.process])

    def pause(self):
        """It hangs: connections stay, nobody answers."""
        os.kill(self.pid, signal.SIGSTOP)

    def resume(self):
        """The nsenter too: it stops when its child does, and only it can reap that."""
        os.kill(self.pid, signal.SIGCONT)
        self.process.send_signal(signal.SIGCONT)

    def kill(self):
        """kill -9, and not of the nsenter: its child would become a child of whoever adopts
        orphans, and PID 1 of the machine could not end before that one reaps it."""
        if self.alive:
            os.kill(self.pid, signal.SIGKILL)
            self.process.wait()

    def restart(self, *argv):
        self.kill()
        self.start(*argv)

    def log_text(self):
        try:
            with open(self.log, encoding="utf-8", errors="replace") as f:
                return f.read()
        except OSError:
            return ""


class KubeAgent(StatusReader):
    """The weftd of a KubeHost. It runs in Weft's pod, unless start() runs it as a Daemon."""

    options = ()

    def __init__(self, node):
        self.node = node

    def ready_status(self):
        """Its status if it is ready, else NotYet."""
        status = self.status()
        if status and status["state"] != "ready":
            return NotYet(f"{status['state']}: {status['detail']}")
        return status

    def wait_ready(self):
        daemon = self.node.daemons.get("weftd")
        return wait_until(self.ready_status, AGENT_S, f"agent on {self.node.name} ready",
                          [daemon.process] if daemon else [])

    def signal_in_pod(self, name, program="weftd"):
        """A process may be gone before its turn, because weftd's supervisor ends with its child."""
        for pid in self.node.run("pidof", program).split():
            self.node.run("sh", "-c", f"kill -{name} {pid} || [ ! -e /proc/{pid} ]")

    def crash_in_pod(self):
        """kill -9 of both programs of Weft's pod. Returns when the next agent is ready."""
        def is_back():
            status = self.ready_status()
            if status and status["uptime_ms"] > (time.monotonic() - killed_at) * 1000:
                return NotYet("it has not ended yet")
            return status
        self.wait_ready()
        killed_at = time.monotonic()
        for program in ("weftd", "weft-kube"):
            self.signal_in_pod("KILL", program)
        wait_until(is_back, AGENT_S, f"agent on {self.node.name} again")

    # ---- without a pod

    def start(self, *options, name=None, prefix=()):
        self.node.start_daemon("weftd", *prefix, f"{TOOLS}/weftd", "--name", name or self.node.name,
                               "--node-ip", self.node.address, *options)

    def kill(self):
        self.node.daemons["weftd"].kill()

    def wipe(self):
        """Kills it, and removes all that it knows."""
        self.kill()
        self.node.run("sh", "-c", "rm -rf /var/lib/weft/* /run/weft/*")

    def log_text(self):
        return self.node.daemons["weftd"].log_text()

    def wait_log(self, words):
        wait_until(lambda: words in self.log_text(), AGENT_S, f"{self.node.name} to say '{words}'")


class KubeHost(Host):
    """A Host on which a kubelet can run. Its pods and its agent come from Kubernetes.
    `template`: a containerd's directory to copy."""

    def __init__(self, name, tag, address, disk, tools, groups, template=""):
        self.name, self.tag, self.address = name, f"{tag}-{name}", address
        self.disk, self.tools, self.groups, self.template = disk, tools, groups, template
        self.daemons, self.pods, self.agent = {}, {}, KubeAgent(self)
        self.killed = False  # when it was told to end and did not
        os.makedirs(disk, exist_ok=True)
        if template:
            shutil.copytree(template, os.path.join(disk, "containerd"),
                            ignore=shutil.ignore_patterns("blobs", "[0-9]*"))
        self.boot()

    def boot(self):
        script = f"set -e\n{SETUP}\necho ready\nexec cat >/dev/null\n"
        self.holder = subprocess.Popen(
            [*self.groups.boot(self.name), *UNSHARE, "sh", "-c", script, self.tag, self.name,
             self.disk, self.tools, self.address, self.template],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
            env=place.environment(), start_new_session=True, cwd="/")
        if self.holder.stdout.readline() != "ready\n":
            reason = self.holder.stderr.read().strip()
            self.holder.kill()
            self.holder.wait()
            raise RigError(f"machine {self.name} not made: {reason}")
        self.init = child_of(self.holder.pid)

    namespaces = ()  # `enter` leads into more than those of a Space

    @property
    def enter(self):
        return ("nsenter", "-t", str(self.init), "-n", "-m", "-u", "-i", "-p", "--")

    def popen_inside(self, *argv, **kwargs):
        """As `popen`, in the machine's control groups too, and ending with the nsenter."""
        enter = (*self.groups.join(self.name), *self.enter[:-1], "-C", "--",
                 "setpriv", "--pdeathsig", "KILL")
        return subprocess.Popen([*enter, *map(str, argv)], env=place.environment(), cwd="/",
                                stdin=subprocess.DEVNULL, start_new_session=True, **kwargs)

    def root(self, path):
        return f"/proc/{self.init}/root{path}"

    def write(self, path, text):
        """A file inside; its directory is made."""
        self.run("mkdir", "-p", os.path.dirname(path))
        self.run("tee", path, stdin=text)

    def write_secret(self, text):
        """Returns the option that gives it to an agent."""
        self.run("sh", "-c", "umask 077; cat >/run/secret", stdin=text)
        return "--secret-file=/run/secret"

    def proc_of(self, program):
        """The directory in /proc, as this host sees it, of a program such as a container's."""
        return f"/proc/{self.run('pgrep', '-x', program).split()[0]}"

    def start_daemon(self, name, *argv):
        self.daemons[name] = Daemon(self, name, *argv).start()
        return self.daemons[name]

    def assert_daemons_run(self):
        for daemon in self.daemons.values():
            if daemon.process is not None and not daemon.alive:
                raise RigError(f"{daemon.name} on {self.name} ended with "
                               f"{daemon.process.returncode}: {daemon.log_text()[-600:]}")

    def destroy(self):
        """PID 1 ends, and the kernel kills the rest before unshare hears of it."""
        self.holder.stdin.close()
        try:
            self.holder.wait(10)
        except subprocess.TimeoutExpired:
            self.killed = True
            self.holder.kill()
            self.holder.wait()
        place.kill_members(self.tag + " ")
        for daemon in self.daemons.values():
            if daemon.process is not None:
                daemon.process.wait()
        for pipe in (self.holder.stdout, self.holder.stderr):
            pipe.close()
