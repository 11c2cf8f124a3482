# SPDX-License-Identifier: Apache-2.0
"""The hosts of a cluster.

A Host is a machine to the agent: a network of its own with two cards, its own hostname, machine
id, /run (memory), /var/lib (a directory that outlives a reboot), a read-only root and a
read-only /proc/sys, except for what weft-fast needs. eth1 has the same address on every node, as
Vagrant's NAT card has.
"""

import json
import os
import pathlib
import secrets

from wefttest import keys
from wefttest import place as space
from wefttest.agent import Agent
from wefttest.context import build_directory, has_coverage
from wefttest.layout import CONF, OWN_SECRET, SECRET, TOOLS, UNDERLAY
from wefttest.place import Space, kernel_state
from wefttest.pod import Pod, cni_config
from wefttest.wait import NotYet, RigError

# $0 tag, $1 name, $2 disk, $3 tools, $4 machine id, $5 a build that stays writable for its coverage
# counters. A new network inherits the host's IPv4 settings, hence ip_forward=0 by hand: forwarding
# is the agent's job. The root is read-only so that nothing of the host can change; tmpfs comes
# after everything that is bound from there.
SETUP = f"""
hostname "$1"
echo 0 >/proc/sys/net/ipv4/ip_forward
echo 0 >/proc/sys/net/ipv4/conf/all/rp_filter
echo 0 >/proc/sys/net/ipv4/conf/default/rp_filter
ip link set lo up
[ -z "$5" ] || mount --bind "$5" "$5"
mount --bind "$2" /var/lib
mount --bind "$3" {TOOLS}
if [ ! -e /etc/machine-id ]; then
	mount -t tmpfs "$0" /mnt
	mkdir /mnt/over /mnt/spare
	mount -t overlay -o lowerdir=/etc,upperdir=/mnt/over,workdir=/mnt/spare "$0" /etc
	touch /etc/machine-id
	umount -l /mnt
fi
mount --bind "$4" /etc/machine-id
[ ! -d /etc/weft ] || mount -t tmpfs "$0" /etc/weft
mount -t sysfs -o ro "$0" /sys
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net/netfilter /proc/sys/net/netfilter
mount -o remount,bind,ro /proc/sys
mount -o remount,bind,ro /
mount -t tmpfs -o mode=1777,size=64m "$0" /tmp
mount -t tmpfs -o mode=755,size=64m "$0" /run
mkdir /run/netns /run/lock
"""


class Host(Space):
    """One machine. `number` is 1 for n1; the addresses and MACs follow from it."""

    def __init__(self, number, run_tag, tools, directory, log_directory):
        self.number = number
        self.directory = directory
        self.tools = tools
        self.address = f"{UNDERLAY}.{10 + number}"
        self.macs = [f"02:57:{card:02x}:00:00:{number:02x}" for card in (0, 1)]
        self.pods = {}
        name = f"n{number}"
        os.makedirs(os.path.join(directory, "var-lib"), exist_ok=True)
        self.machine_id = os.path.join(directory, "machine-id")
        with open(self.machine_id, "w") as f:
            f.write(f"{number:032x}\n")
        self.agent = Agent(self, os.path.join(log_directory, f"{name}.log"))
        self.name, self.tag = name, f"{run_tag}-{name}"
        self.boot()

    def boot(self):
        """Make the namespaces; the disk is what it was. The cards come from the underlay."""
        self.pods = {}
        super().__init__(self.name, self.tag, SETUP,
                         [self.name, os.path.join(self.directory, "var-lib"), self.tools,
                          self.machine_id, build_directory() if has_coverage() else ""])

    @property
    def state_directory(self):
        """Its /var/lib/weft as a test can reach it, also while the node is down."""
        return pathlib.Path(self.directory, "var-lib", "weft")

    def forget_disk(self):
        """Replaces the disk by a new one; only while the node is down."""
        for path in self.state_directory.glob("*"):
            path.unlink()

    def change_machine_id(self):
        """As new hardware or a new installation does."""
        with open(self.machine_id, "w") as f:
            f.write(secrets.token_hex(16) + "\n")

    def start_agent(self, peers, init=False, extra=()):
        options = ["--name", self.name, "--node-ip", self.address, "--secret-file", SECRET]
        options += [word for peer in peers for word in ("--peer", peer.address)]
        self.agent.creates, self.agent.peers = init, peers
        self.agent.start(*options, *extra)

    def start_agent_as(self, other, *extra):
        """With the other host's name and options, but with its own address."""
        self.agent.start(*(self.address if word == other.address else word
                           for word in other.agent.options), *extra)

    def install(self, *settings):
        """For enrol(). The files are on the disk, because /etc is read-only."""
        self.run("tee", CONF, stdin="\n".join((f"WEFT_SECRET_FILE={OWN_SECRET}", *settings)))

    def weftctl(self, *argv, code=0, check=True, **how):
        """Returns its output, if it exits with `code`; with check=False the CompletedProcess."""
        done = self.run("weftctl", *argv, env={"WEFT_CONF": CONF}, check=False, **how)
        if not check:
            return done
        if done.returncode != code:
            raise RigError(f"{self.name}: 'weftctl {' '.join(map(str, argv))}' ended with "
                           f"{done.returncode}, not {code}: {done.stdout}{done.stderr}")
        return done.stdout

    def weftctl_json(self, *argv, **how):
        """The result of `-o json`. That of a failure is {"code": ..., "error": ...}."""
        return json.loads(self.weftctl(*argv, "-o", "json", **how))

    def weftctl_refusal(self, *argv, code=1, **how):
        """Asserts that weftctl fails with this exit code, and returns what it wrote to stderr."""
        done = self.weftctl(*argv, check=False, **how)
        if done.returncode != code or not done.stderr:
            raise RigError(f"{self.name}: expected a refusal with exit code {code}: {done}")
        return done.stderr

    def enrol(self, *argv):
        """`weftctl init`, `join` or `recover`. The rig is the init system. Returns the output."""
        output = self.weftctl(*argv)
        self.agent.restart("--conf", CONF)
        return output

    def invitation(self, *options):
        """The arguments of weftctl for another host: "join", an address and a token."""
        return self.weftctl("token", *options).split()[1:]

    def invite(self, other, *options):
        """For a cluster with the keys of keys.py, after `weftctl forget` has revoked their token.
        The other host can join at its agent's next start."""
        other.agent.token = self.invitation(*options)[2]
        if (other.state_directory / "identity").exists():
            keys.give_ticket(other.state_directory, other.agent.token)

    def pod(self, name):
        """A pod's namespace, not attached yet."""
        self.pods[name] = Pod(self, name).make()
        return self.pods[name]

    def many_pods(self, stem, count):
        """Like pod(), for many at the cost of one. Their loopback stays down."""
        names = [f"{stem}-{number}" for number in range(count)]
        self.ip("\n".join(f"netns add {name}" for name in names))
        self.pods.update((name, Pod(self, name)) for name in names)
        return [self.pods[name] for name in names]

    def add_pod(self, name, **labels):
        """An attached pod. The arguments are those of cni_config()."""
        return self.pod(name).attach(cni_config(**labels))

    def weft_links(self):
        """Names of Weft's links: the tunnel, and the pods' host veths and ifbs. The mirror
        comes and goes with the tunnel, and is listed only if it has outlasted that."""
        names = {link["ifname"] for link in self.json("ip", "-j", "link", "show")}
        if "weft-vx" in names:
            names -= {"wf-mirror-host", "wf-mirror-peer"}
        return sorted(name for name in names if name.startswith(("wf", "wb", "weft-")))

    def overlay_address(self):
        """The node's address in the range, None before its first block."""
        if "weft-vx" not in self.weft_links():
            return None
        links = self.json("ip", "-j", "addr", "show", "dev", "weft-vx")
        found = [a["local"] for l in links if l for a in l["addr_info"] if a["family"] == "inet"]
        return found[0] if found else None

    def route_to(self, address):
        """(device, source) for an address, or NotYet with the kernel's sentence."""
        done = self.run("ip", "-j", "route", "get", address, check=False)
        if done.returncode:
            return NotYet(done.stderr.strip())
        route = json.loads(done.stdout)[0]
        return route.get("dev"), route.get("prefsrc")

    def weft_table(self):
        """The rules of `inet weft` as nft's JSON; [] when there is no such table."""
        done = self.run("nft", "-j", "list", "table", "inet", "weft", check=False)
        return [] if done.returncode else json.loads(done.stdout)["nftables"]

    def drop_counters(self):
        """Packets of every rule of `inet weft` that counts and drops, by chain and handle, or by
        the name of the counter that it uses."""
        table = self.weft_table()
        named = {i["counter"]["name"]: i["counter"]["packets"] for i in table if "counter" in i}
        found = {}
        for rule in (item["rule"] for item in table if "rule" in item):
            if not any("drop" in part for part in rule["expr"]):
                continue
            for counter in (p["counter"] for p in rule["expr"] if "counter" in p):
                if isinstance(counter, str):
                    found[counter] = named[counter]
                else:
                    found[f"{rule['chain']}/{rule['handle']}"] = counter["packets"]
        return found

    def state(self):
        return kernel_state(self)

    def owned_pids(self):
        return space.members(self.tag + " ")
