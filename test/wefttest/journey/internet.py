# SPDX-License-Identifier: Apache-2.0
"""Whole machines on the internet lines of lines.py. Each is behind its site's NAT, so it keeps its
own address when the site gets a new one. The internet's router is everybody's DNS server."""

import json
import signal
import subprocess

from wefttest import NotYet, lines, wait_until
from wefttest.install import boot
from wefttest.journey import debian, images, steps
from wefttest.journey.hosts import ROUTER, STATIC_ADDRESS, DebianHost

TUTORIAL = "docs/tutorials/homes.md"


class Internet(boot.Cable):
    """`kinds` has the kind of each site, under a tuple with the names of its machines."""

    def __init__(self, kinds):
        self.kinds = kinds

    def start(self, package):
        """Returns the running machines, on which Weft is installed."""
        self.lan.run("mount", "-t", "tmpfs", self.lan.tag, "/run")
        net = lines.Internet(self.lan, list(self.kinds.values()))
        self.router, self.sites = net.router, net.sites
        self.site_of = {name: site for names, site in zip(self.kinds, net.sites) for name in names}
        hosts = [DebianHost(self, name, debian.root(package)) for name in self.site_of]
        image = images.write_busybox(self.disk("busybox.tar"))
        self.start_dns(net.router)

        def set_up(host):
            number = next(names.index(host.name) for names in self.kinds if host.name in names)
            host.site = self.site_of[host.name]
            host.set_up(f"{host.site.gateway}{number}", STATIC_ADDRESS)
            if host.site.is_home:
                steps.load(host, image)
            host.put(package, "weft.deb")
            steps.install(host)
        steps.on_each(hosts, set_up)
        return hosts

    def start_dns(self, router):
        router.ip(f"addr add {ROUTER}/32 dev lo")
        router.run("touch", "/run/names")
        self.dns = router.popen(
            "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
            "--local=/#/", f"--listen-address={ROUTER}", "--bind-interfaces",
            f"--host-record=router.lan,{ROUTER}", "--addn-hosts=/run/names",
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def point(self, name, host):
        """As a dynamic DNS client does."""
        with open(self.lan.root("/run/names"), "w", encoding="ascii") as f:
            f.write(f"{host.site.public} {name}\n")
        self.dns.send_signal(signal.SIGHUP)

    def plug(self, place):
        self.site_of[place.name].router.ip(f"link add {place.name} up master lan type veth "
                                           f"peer name eth0 netns {place.holder.pid}")

    def unplug(self, name):
        self.site_of[name].router.ip(f"link del {name}")


def start_server(host, name):
    if "shop" not in host.type("docker network ls"):
        host.type(steps.guide(TUTORIAL, "docker network create"))
    host.type(f"docker run -d --name {name} --hostname {name} --network shop --restart always "
              "busybox httpd -f -h /etc")


def wait_fetches(host, client, server):
    """One container asks another, which it knows only by name."""
    def has_answer():
        done = host.type(f"timeout 30 docker exec {client} wget -qO- http://{server}/hostname",
                         check=False)
        return done.stdout.split() == [server] or NotYet(done.stderr)
    wait_until(has_answer, steps.WAIT_S, f"{client} to reach {server}", poll_s=2)


def wait_verdict(hosts, code):
    def has_verdict(host):
        done = host.run("weftctl", "status", "-o", "json", check=False)
        if json.loads(done.stdout or "{}").get("code") == code:
            return True
        return NotYet(host.run("weftctl", "status", check=False).stdout)
    for host in hosts:
        wait_until(lambda host=host: has_verdict(host), steps.WAIT_S,
                   f"the verdict {code} on {host.name}", poll_s=2)
        print(host.type("weftctl status; weftctl peers", check=False).stdout)
