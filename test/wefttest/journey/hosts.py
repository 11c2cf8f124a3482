# SPDX-License-Identifier: Apache-2.0
"""Whole machines on a LAN. Each is a container on this kernel, with systemd as PID 1, Debian 13's
root (debian.py) and a disk of its own for all that it changes.

Two things stand in for the internet: apt's source is on the disk, and the image `busybox` is
already loaded into Docker and podman.
"""

import fcntl
import os
import pathlib
import struct
import subprocess

from wefttest import NotYet, wait_until
from wefttest.cluster import PROGRAM_SOURCES
from wefttest.install import boot
from wefttest.kube import groups
from wefttest.layout import TOOLS
from wefttest.place import Space, child_of

LAN = "192.168.2"  # as in the manual's examples
ROUTER = f"{LAN}.1"
OUTER = "198.51.100.7"  # where the internet sees the LAN
HOME_ROUTER = """table ip home {{
    chain hide {{
        type nat hook postrouting priority srcnat
        ip saddr {lan}.0/24 ip daddr != {{ {lan}.0/24, 255.255.255.255 }} snat to {outer}
    }}
    chain protect {{
        type filter hook forward priority filter
        ip saddr != {lan}.0/24 ip daddr {lan}.0/24 ct state new drop
    }}
}}"""

LOOP_MAJOR = 7
EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2

# $0 tag, $1 image of the disk, $2 Debian's root. The runtimes cannot keep their overlays in an
# overlay, so their directories are directly on the disk.
MOUNT_ROOT = """
mount -t tmpfs -o mode=755 "$0" /run
mkdir /run/disk /run/root
mount -t ext4 -o loop "$1" /run/disk
cd /run/disk
mkdir -p changes spare docker containers
mount -t overlay -o "lowerdir=$2,upperdir=changes,workdir=spare" "$0" /run/root
echo "$0" | md5sum | cut -c1-32 >/run/root/etc/machine-id
echo 0 >/proc/sys/net/ipv4/ip_forward  # a new namespace inherits this host's value
"""

STATIC_ADDRESS = f"""
cat >/etc/network/interfaces.d/eth0 <<END
auto eth0
iface eth0 inet static
    address $ADDRESS/24
    gateway $GATEWAY
END
ifup eth0
echo nameserver {ROUTER} >/etc/resolv.conf
"""
DHCP_CLIENT = """
apt install dhcpcd-base
printf 'noarp\nnodelay\n' >>/etc/dhcpcd.conf  # saves six seconds at each boot
printf 'auto eth0\niface eth0 inet dhcp\n' >/etc/network/interfaces.d/eth0
ifup eth0
"""
NETWORKD_AND_RESOLVED = f"""
cat >/etc/systemd/network/eth0.network <<END
[Match]
Name=eth0
[Network]
Address=$ADDRESS/24
Gateway=$GATEWAY
DNS={ROUTER}
END
apt install systemd-resolved
systemctl restart systemd-resolved  # apt has started it before D-Bus knew its name
systemctl enable --now systemd-networkd systemd-networkd-wait-online
"""
UFW = """
apt install ufw
ufw --force enable
"""
# The scripts must leave alone what is this host's: hardware, the kernel's mounts, and limits.
OPENRC = r"""
apt install --allow-remove-essential openrc sysvinit-core systemd-sysv-
cd /etc/init.d
sed -i '/^### END INIT INFO/a exit 0' udev kmod procps hwclock.sh brightness check* *mount*
sed -i 's/^\t*ulimit .*/:/; s,^\t*cgroupfs_mount$,umount /sys,' docker  # it hides nspawn's /sys
"""
# If this host has bound its controllers to cgroup v1, the machines' cgroup v2 has none.
ADAPT_PODMAN = """
grep -qw pids /sys/fs/cgroup/cgroup.controllers ||
    printf '[containers]\npids_limit = 0\n' >/etc/containers/containers.conf
"""


def gateway_of(address):
    return address.rpartition(".")[0] + ".1"


class Lan(boot.Cable):
    """A switch, and a router that serves DHCP and DNS but leads nowhere."""

    def start_router(self):
        # The mount's name marks the router's processes for the clean-up: see place.py.
        self.lan.run("mount", "-t", "tmpfs", self.lan.tag, "/run")
        self.lan.run("mount", "--bind", PROGRAM_SOURCES, TOOLS)
        self.lan.ip(f"addr add {ROUTER}/24 dev lan")
        self.lan.popen("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
                       "--no-hosts", "--no-ping", "--leasefile-ro", "--local=/#/",
                       f"--dhcp-range={LAN}.100,{LAN}.200", f"--host-record=router.lan,{ROUTER}",
                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def connect_internet(self, addresses):
        """The router also serves hosts at these public addresses, and hides the LAN behind NAT."""
        for address in addresses:
            self.lan.ip(f"addr add {gateway_of(address)}/24 dev lan")
        self.lan.sysctl("net/ipv4/ip_forward", 1)
        for device in ("all", "lan"):
            self.lan.sysctl(f"net/ipv4/conf/{device}/send_redirects", 0)
        self.hide(LAN, OUTER)

    def hide(self, lan, outer):
        self.lan.ip(f"addr add {outer}/32 dev lan")
        self.lan.nft(HOME_ROUTER.format(lan=lan, outer=outer))


class DebianHost(boot.NspawnHost):
    # Only the network's sysctls are writable, because the others belong to this host too.
    nspawn = ("env", "SYSTEMD_NSPAWN_API_VFS_WRITABLE=network",
              "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1", *boot.NSPAWN,
              "--capability=CAP_BPF,CAP_PERFMON,CAP_IPC_LOCK",
              "--system-call-filter=@keyring bpf landlock_create_ruleset landlock_add_rule "
              "landlock_restrict_self",
              "--bind=/run/disk/docker:/var/lib/docker",
              "--bind=/run/disk/containers:/var/lib/containers")

    def __init__(self, lan, name, root):
        super().__init__(lan, name)
        self.root, self.has_openrc = root, False
        self.image = os.path.join(self.disk, "ext4")
        subprocess.run(["mkfs.ext4", "-q", self.image, "2G"], check=True)

    def make_space(self):
        return Space(self.name, self.tag, MOUNT_ROOT, [self.image, self.root])

    def set_up(self, address, commands, image=None):
        """Does what the machine's owner did before hearing of Weft."""
        self.power_on()
        self.type(f"""ADDRESS={address} GATEWAY={gateway_of(address)}
                      apt update
                      {commands}
                      {ADAPT_PODMAN}
                      getent hosts router.lan""")
        if image:
            self.put(image, "busybox.tar")
            self.type("docker load -i busybox.tar; podman load -i busybox.tar")

    def change_to_openrc(self):
        self.type(OPENRC)
        self.power_off()
        self.has_openrc = True
        self.nspawn = [word for word in self.nspawn if word != "--boot"]
        self.init = ["/sbin/init"]
        self.power_on()

    def has_booted(self):
        if not self.has_openrc:
            return super().has_booted()
        said = self.run("sh", "-c", "docker ps >/dev/null && rc-status -r; pgrep -x openrc",
                        check=False).stdout
        return said.split() == ["default"] or NotYet(said)

    def power_off(self):
        if not self.has_openrc:
            return super().power_off()
        self.run("poweroff")
        self.supervisor.wait(boot.BOOT_S)
        return self.unplug()

    def type(self, text, check=True):
        """Runs lines in root's shell until one fails. The machine's systemd starts that shell, so
        it has the machine's limits and control groups, as after a login."""
        print(f"{self.name}# {text.strip()}")
        if self.has_openrc:
            return super().type(text, check)
        return self.run("systemd-run", "--quiet", "--pipe", "--wait", "--collect", "--uid=root",
                        "--working-directory=/root", "--expand-environment=no",
                        "--property=KillMode=process", "bash", "-e", "-o", "pipefail", "-c", text,
                        check=check, timeout_s=boot.TYPED_S)

    def live_path(self, path):
        """Unlike `path`, this also leads into what the machine has mounted, such as /proc."""
        return f"/proc/{child_of(self.supervisor.pid)}/root{path}"

    def lose_power(self):
        """No program gets a warning, and whatever was not synced to the disk is lost."""
        self.cable.lan.ip(f"link set {self.name} down")
        disk = os.open(self.space.root("/run/disk"), os.O_RDONLY)
        try:
            assert os.major(os.fstat(disk).st_dev) == LOOP_MAJOR, "this is not the machine's disk"
            fcntl.ioctl(disk, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(disk)
        self.unplug()
        self.supervisor.wait()

    def unplug(self):
        super().unplug()
        groups.remove_trees([group for top in self.groups for group in pathlib.Path(top).iterdir()
                             if group.is_dir()])
        wait_until(lambda: not subprocess.check_output(["losetup", "--associated", self.image]),
                   boot.BOOT_S, f"the kernel to release the disk of {self.name}")
