# SPDX-License-Identifier: Apache-2.0
"""The Debian 13 root that all machines of a journey boot from. It is made once, and kept in
~/.cache/weft-journey.

Docker and podman are installed, and Weft is not. The machines have no way to the internet, so the
root holds a small package source in place of Debian's mirror. apt takes Weft's libraries from it,
and so a journey fails if the package forgets to depend on one that Docker and podman do not bring.
"""

import os
import shlex
import subprocess
import tempfile

from weftbuild import caches

# Python is for ufw. An emulated machine would take minutes to install it.
INSTALLED = ("systemd-sysv", "dbus", "ifupdown", "iproute2", "iputils-ping", "nftables", "procps",
             "docker.io", "docker-cli", "docker-compose", "podman", "aardvark-dns", "python3")
# Besides Weft's dependencies, a machine can `apt install` these.
AVAILABLE = ("dhcpcd-base", "dnsmasq", "systemd-resolved", "ufw", "wireguard-tools", "curl", "rpm",
             "dhcpcd", "fail2ban", "firewalld", "network-manager", "wireguard-go")

# mmdebstrap runs this last. $1 is the new root, and $WANTED a list of dependencies.
MAKE_SOURCE = """
mkdir -p "$1/srv/debian/partial"
export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG
apt-get satisfy --yes --download-only -o Dir::Cache::archives="$1/srv/debian" "$WANTED"
apt-get install --yes --download-only -o Dir::Cache::archives="$1/srv/debian" \
	--allow-remove-essential openrc sysvinit-core systemd-sysv-
(cd "$1/srv/debian" && dpkg-scanpackages . >Packages)
echo 'deb [trusted=yes] file:/srv/debian ./' >"$1/etc/apt/sources.list"
echo 'APT::Get::Assume-Yes "true";' >"$1/etc/apt/apt.conf.d/99yes"
rm "$1/etc/resolv.conf" "$1/etc/hostname"
"""
# mmdebstrap mounts /proc and /sys in the new root, and would leave them there if it were killed.
UNSHARE = ("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")


def bootstrap(directory, wanted):
    with tempfile.NamedTemporaryFile() as settings:
        # This host may need a proxy to reach the mirror.
        subprocess.run(["apt-config", "dump", "--no-empty", "Acquire"], stdout=settings, check=True)
        subprocess.run([*UNSHARE, "mmdebstrap", "--variant=minbase", "--aptopt", settings.name,
                        f"--include={','.join(INSTALLED)}",
                        f'--customize-hook=sh -ec {shlex.quote(MAKE_SOURCE)} hook "$1"',
                        "trixie", directory],
                       env={**os.environ, "WANTED": wanted}, stdin=subprocess.DEVNULL, check=True)


def root(package):
    """Returns the directory of a root in which apt can install this .deb file."""
    depends = subprocess.check_output(["dpkg-deb", "--field", package, "Depends"], text=True)
    wanted = ", ".join([depends.strip(), *AVAILABLE])
    cache = caches.root("journey")
    directory = os.path.join(cache, f"debian-{caches.key(wanted, [__file__])}")
    with caches.locked(cache):
        if not os.path.isdir(directory):
            with caches.appearing(directory) as fresh:
                bootstrap(fresh, wanted)
    return directory
