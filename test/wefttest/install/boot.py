# SPDX-License-Identifier: Apache-2.0
"""Machines that boot: systemd in a container, on this host's own files. What such a machine changes
is on a disk of its own, so it can be switched off and on again, and the host sees nothing of it.

    Cable       a Space with a bridge, and the record of the run: what a killed one left, the next
                removes (kube/runs.py)
    NspawnHost  a Space with the card eth0, in which systemd-nspawn runs the container. Links,
                routes and /run end when it is switched off, as a real machine's do
"""

import hashlib
import os
import secrets
import shutil
import subprocess

from weftbuild import caches
from wefttest import NotYet, owned, wait_until
from wefttest import place as space
from wefttest.kube import groups, runs
from wefttest.place import Place, Space, child_of

BOOT_S = 60
TYPED_S = 600  # a build, too
CCACHE = "/usr/lib/ccache"  # whoever builds with it does so here
PATH = (f"{CCACHE}:" if CCACHE in os.environ.get("PATH", "") else "") + space.PATH
SYSTEMD = "/lib/systemd/systemd"
# Where systemd looks for control groups: version 1, both versions side by side, version 2.
HIERARCHIES = ("/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified", "/sys/fs/cgroup")

# $0 tag, $1 name, $2 disk, $3 what the disk was copied from or nothing. When it is new, it
# forgets what this host starts at boot, and what an installation of Weft here has left. Its
# packages start their services, its person answers "yes" to apt, and apt has no lists to read.
SETUP = """
ip link set lo up
mount -t tmpfs -o mode=755 "$0" /run
mkdir -p "$2/changes" "$2/spare" /run/root
mount -t overlay -o "lowerdir=$3/,upperdir=$2/changes,workdir=$2/spare" "$0" /run/root
cd /run/root
if [ ! -e "$2/used" ] && [ -z "$3" ]; then
	rm -rf etc/systemd/system etc/rc?.d etc/cni usr/lib/cni etc/weft var/lib/weft
	mkdir etc/systemd/system
	: >etc/fstab
	rm -rf opt/cni usr/sbin/policy-rc.d var/lib/apt/lists/* var/lib/man-db/auto-update
	echo 'APT::Get::Assume-Yes "true";' >etc/apt/apt.conf.d/99yes
fi
touch "$2/used"
echo "$1" >etc/hostname
echo "$1" | md5sum | cut -c1-32 >etc/machine-id
cd /
"""

NSPAWN = ("systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--directory=/run/root",
          "--capability=CAP_NET_ADMIN", "--link-journal=no", "--resolv-conf=off",
          "--timezone=off", "--console=pipe", "--boot")


def why_not():
    """Why no machine can boot here, in a sentence; "" when it can."""
    for program in ("systemd-nspawn", SYSTEMD):
        if not shutil.which(program):
            return f"there is no {program} here"
    for top in ("/usr", "/etc", "/var", "/opt"):
        if os.stat(top).st_dev != os.stat("/").st_dev:
            return f"{top} is a file system of its own here, and a machine sees the root's alone"
    if not group_parents():
        return "there are no control groups here that can be written to"
    return ""


def group_parents():
    return [path for path in HIERARCHIES
            if os.access(os.path.join(path, "cgroup.procs"), os.W_OK)]


class Cable(owned.Owned):
    def __enter__(self):
        self.own()
        runs.remove_dead()
        self.id = secrets.token_hex(4)
        self.tag = runs.tag(self.id)
        self.groups = [os.path.join(parent, self.tag) for parent in group_parents()]
        try:
            runs.make(self.id, self.groups)
            for path in self.groups:
                os.mkdir(path)
            self.lan = Space("lan", f"{self.tag}-lan", "")
            self.lan.ip("link add lan type bridge\nlink set lan up")
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    def remove(self):
        runs.remove(self.id)

    def disk(self, name):
        return os.path.join(runs.files(self.id), name)

    def plug(self, place):
        """A network card keeps its MAC address through a reboot."""
        mac = (b"\2" + hashlib.sha256(place.name.encode()).digest()[:5]).hex(":")
        self.lan.ip(f"""link add {place.name} master lan type veth peer name eth0 address {mac} \
                           netns {place.holder.pid}
                        link set {place.name} up""")

    def unplug(self, name):
        self.lan.ip(f"link del {name}")


class NspawnHost(Place):
    """Made switched off. It begins with the disk of `like`, which is never switched on again."""

    directory = "/root"  # where a person types
    nspawn, init = NSPAWN, ()  # `init` is the program that takes the place of --boot

    def __init__(self, cable, name, like=None):
        self.name, self.cable, self.disk = name, cable, cable.disk(name)
        self.tag = f"{cable.tag}-{name}"
        self.lower = f"{like.disk}/changes:" if like else ""
        self.groups = [os.path.join(top, name) for top in cable.groups]
        for path in (self.disk, *self.groups):
            os.mkdir(path)

    def make_space(self):
        """Returns new namespaces, with the machine's root mounted at /run/root."""
        return Space(self.name, self.tag, SETUP, [self.name, self.disk, self.lower])

    def power_on(self):
        """Returns when everything that starts at boot has started, or has failed."""
        self.space = self.make_space()
        self.cable.plug(self.space)
        self.supervisor = self.space.popen(
            "sh", "-c", groups.JOIN, "join", " ".join(self.groups), *self.nspawn,
            f"--machine={self.name}", *self.init, stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL)
        wait_until(self.has_booted, BOOT_S, f"{self.name} boots", [self.supervisor])

    def has_booted(self):
        done = self.run("systemctl", "is-system-running", check=False)
        state = done.stdout.strip()
        return state in ("running", "degraded") or NotYet(state or done.stderr.strip())

    def power_off(self):
        """As a person does it; the disk stays."""
        self.run("systemctl", "poweroff")
        self.supervisor.wait(BOOT_S)
        self.unplug()

    def unplug(self):
        # The kernel removes a namespace's links in the background: too late for the next boot.
        self.cable.unplug(self.name)
        self.space.destroy()

    @property
    def enter(self):
        # The Space is entered by an nsenter, which becomes the supervisor; its child is PID 1.
        return ("nsenter", "-t", str(child_of(self.supervisor.pid) or 0), "-m", "-u", "-i", "-n",
                "-p", "-C", "--")

    def path(self, name):
        """A file of its disk, as the host can open it while the machine runs."""
        return self.space.root("/run/root" + os.path.join(self.directory, name))

    def put(self, source, name):
        os.makedirs(os.path.dirname(self.path(name)), exist_ok=True)
        shutil.copy(source, self.path(name))

    def write(self, name, text):
        os.makedirs(os.path.dirname(self.path(name)), exist_ok=True)
        with open(self.path(name), "w", encoding="utf-8") as f:
            f.write(text)

    def type(self, text, check=True):
        """Types lines as a person does, until one fails."""
        shell = ("bash", "-e", "-o", "pipefail", "-c", f"cd {self.directory}\n{text}")
        env = {"HOME": "/root", "PATH": PATH, "WEFT_CROSS_CACHE": caches.root("cross")}
        return self.run(*shell, check=check, timeout_s=TYPED_S, env=env)

    def weftctl_json(self, *argv):
        return self.json("weftctl", *argv, "-o", "json")

    def unit(self, name, key):
        """A property of one of systemd's units."""
        return self.run("systemctl", "show", "--value", "--property", key, name).strip()

    def add_pod(self, name):
        self.type(f"ip netns add {name}\nweftctl attach /run/netns/{name}")
        return NspawnPod(self, name)


class NspawnPod(Place):
    """Its programs stay outside the machine's PID namespace. There nsenter would fork, a killed one
    would leave an orphan to test/run, and the machine cannot end before that is reaped."""

    def __init__(self, node, name):
        self.node, self.name = node, f"{node.name}-{name}"
        self.enter = (*(word for word in node.enter if word != "-p"),
                      "nsenter", f"--net=/run/netns/{name}")
        link, = self.json("ip", "-j", "-4", "addr", "show", "eth0")
        self.address = link["addr_info"][0]["local"]
