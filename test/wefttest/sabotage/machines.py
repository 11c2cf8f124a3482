# SPDX-License-Identifier: Apache-2.0
"""The scene on whole machines, with the package and Docker. Both share a LAN, so that they need no
WireGuard. Its router also leads to the outside host, and for n2 alone to the NAS."""

import json
import re
import time

from wefttest import access, wait_until
from wefttest.journey import debian, images, steps
from wefttest.journey.hosts import LAN, ROUTER, STATIC_ADDRESS, DebianHost, Lan
from wefttest.layout import OUTSIDE
from wefttest.sabotage.scene import CONTAINERS, Scene
from wefttest.sabotage.trial import MINUTE_S

ROUNDS = 8  # a firewall may need one command for each promise


class Machines(Scene):
    outside_name, its_address = "router.lan", ROUTER

    def boot(self, package):
        lan = self.enter_context(Lan())
        lan.start_router()
        lan.connect_internet([])
        self.router = lan.lan
        self.router.ip("link set lo up")
        self.router.nft(f"""flush ruleset
                            table ip nas {{ chain c {{ type filter hook forward priority 0
                                ip saddr {LAN}.11 ip daddr {access.LAN} drop; }}; }}""")
        self.outside = self.add_host("outside", OUTSIDE)
        self.nas = self.add_host("nas", "192.168.1.5")
        image = images.write_busybox(lan.disk("busybox.tar"))
        self.cloud, self.home = self.nodes = [DebianHost(lan, name, debian.root(package))
                                              for name in ("n1", "n2")]

        def set_up(host):
            host.address = host.join_at = f"{LAN}.{11 + self.nodes.index(host)}"
            host.set_up(host.address, STATIC_ADDRESS)
            steps.load(host, image)
            host.put(package, "weft.deb")
        steps.on_each(self.nodes, set_up)
        return self

    def add_host(self, name, address):
        host, gateway = self.router.add_netns(name), f"{address.rpartition('.')[0]}.1"
        self.router.ip(f"""link add {name} up type veth peer name eth0 netns {name}
                           addr add {gateway}/24 dev {name}""")
        host.ip(f"""link set eth0 up
                    addr add {address}/24 dev eth0
                    route add default via {gateway}""")
        host.address = address
        return host

    def install_weft(self, setting=""):
        steps.on_each(self.nodes, lambda host: host.type(
            f"{steps.guide(steps.INSTALL, 'apt install')}\necho {setting} >>/etc/weft/weftd.conf"))
        token = self.cloud.type(f"weftctl init {self.cloud.join_at}").split()[-1]
        self.home.type(f"weftctl join {self.cloud.join_at} {token}")

    def start_containers(self):
        def start(host):
            for network in ("shop", "site"):
                host.type(f"docker network create -d weft --ipam-driver null {network}")
            for name, network in (row[1:] for row in CONTAINERS if row[0] == host.name):
                host.type(f"docker run -d --name {name} --network {network} busybox httpd -f")
        steps.on_each(self.nodes, start)
        self.pods = {name: steps.Container(self.node(node), name, network)
                     for node, name, network in CONTAINERS}
        self.make_promises()
        steps.agree(self.home)
        self.begin_habits()

    def faults(self):
        return [(host, fault) for host in self.nodes for fault in json.loads(
            host.run("weftctl", "status", "-o", "json", check=False).stdout)["faults"]]

    def advice(self):
        """The commands in each status, with the machines on which to type them."""
        found = ((host, re.fullmatch(r"(?:on (\S+), )?run '(.*)'", fault["next"]))
                 for host, fault in self.faults())
        return {(match[1] or host.name, match[2]) for host, match in found if match}

    def follow_status(self, calm_s):
        """Types what status advises, until each promise has held for a while. Returns that."""
        typed, since = [], time.monotonic()

        def is_calm_or_advised():
            last_failure = max(since, *(habit.failed_at for habit in self.witness.habits))
            if new := sorted(self.advice() - set(typed)):
                return new[0]
            trouble = self.witness.failing(since) + [
                f"{fault['what']}: {fault.get('why')}" for _, fault in self.faults()]
            assert time.monotonic() - since < MINUTE_S + calm_s, f"{trouble} after {typed}"
            return not trouble and time.monotonic() - last_failure >= calm_s
        while (step := wait_until(is_calm_or_advised, 600, "calm", poll_s=2)) is not True:
            self.node(step[0]).type(step[1])
            typed.append(step)
            since = time.monotonic()
            assert len(typed) <= ROUNDS, typed
        return typed
