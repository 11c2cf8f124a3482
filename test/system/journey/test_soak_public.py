# SPDX-License-Identifier: Apache-2.0
"""The soak of a public node and two homes, with the package and its default settings. A container
with a published port and an exit moves between the homes, while lines fail, addresses change,
daemons are killed and machines reboot. It lasts an hour, or WEFT_SOAK_MINUTES."""

import collections
import os
import random
import time

import pytest

from wefttest import NotYet, lines, random_seed, step, wait_until
from wefttest.journey import steps, usage
from wefttest.journey.internet import Internet, wait_fetches, wait_verdict
from wefttest.lines import PPPOE, Cloud, Home

DURATION_S = 60 * int(os.environ.get("WEFT_SOAK_MINUTES", 60))
pytestmark = [pytest.mark.search("soak"), pytest.mark.story, pytest.mark.kernel("wireguard"),
              pytest.mark.shares("public soak"), pytest.mark.time_limit(DURATION_S + 3000)]

FAR = f"{lines.PUBLIC}.1"
# It calls out all the time, so that a gap in the exit would show.
WEB = f"""docker run -d --init --name web --hostname web --network shop --restart always busybox \\
    sh -c 'httpd -f -vv -h /etc & while :; do nc -w 2 {FAR} 445; busybox sleep 1; done'"""
WATCH = """table inet watch {{
    counter through_exit {{}}
    counter past_exit {{}}
    counter in_clear {{}}
    chain arriving {{
        type filter hook prerouting priority raw
        tcp dport 445 ip saddr {public} counter name through_exit accept
        tcp dport 445 counter name past_exit
        udp dport 6785 counter name in_clear
    }}
}}"""


class Soak:
    def __init__(self, net, hosts, seed):
        self.net, self.hosts, self.random = net, hosts, random.Random(seed)
        self.cloud, self.home, self.other = hosts
        self.counts, self.samples = collections.Counter(), []

    def counted(self, name):
        return self.net.router.json("nft", "-j", "list", "counter", "inet", "watch",
                                    name)["nftables"][1]["counter"]["packets"]

    def check_safety(self):
        assert self.counted("past_exit") == 0, "a packet has left by a home's own line"
        assert self.counted("in_clear") == 0, "VXLAN has crossed the internet"

    def wait_recovered(self):
        def is_served():
            done = self.net.visitor.run("curl", "-sSm20", f"{self.cloud.site.public}/hostname",
                                        check=False)
            return done.stdout == "web\n" or NotYet(done.stderr)
        wait_until(is_served, steps.WAIT_S, "the visitor's page", poll_s=2)
        assert self.net.sites[-1].public in self.home.type("docker logs --tail 50 web 2>&1")
        before = self.counted("through_exit")
        wait_until(lambda: self.counted("through_exit") > before, steps.WAIT_S, "the exit")
        wait_fetches(self.other, "guest", "web")
        wait_verdict(self.hosts, "well")

    # ---- faults; each is over when its method returns

    def move_container(self, _):
        self.home.type("docker rm -f web")
        self.home, self.other = self.other, self.home
        self.home.type(WEB)

    def change_address(self, _):
        self.home.site.change_address()

    def cut_line(self, host):
        witness = self.home if host is self.cloud else self.cloud
        host.site.above.nft(f"""table inet cut {{ chain passing {{
            type filter hook prerouting priority raw + 1
            iifname {host.site.name} drop; }}; }}""")
        wait_until(lambda: witness.run("weftctl", "status", check=False).returncode, steps.WAIT_S,
                   "status to report the line", poll_s=2)
        host.site.above.nft("delete table inet cut")

    def kill_daemon(self, host):
        unit = self.random.choice(["weftd", "weft-fast", "weft-dns"])
        old = host.unit(unit, "MainPID")
        host.type(f"kill -9 {old}  # {unit}")
        wait_until(lambda: host.unit(unit, "MainPID") not in (old, "0"), 120, f"a new {unit}")

    def reboot(self, host):
        host.power_off()
        host.power_on()

    def run_round(self, spares_cloud):
        faults = [self.move_container, self.change_address, self.cut_line, self.kill_daemon,
                  self.reboot]
        for fault in self.random.sample(faults, len(faults)):
            is_spared = spares_cloud and fault != self.cut_line
            host = self.random.choice(self.hosts[1:] if is_spared else self.hosts)
            step(f"{fault.__name__} {host.name}")
            fault(host)
            self.counts[fault.__name__] += 1
            self.wait_recovered()
            self.check_safety()
        if spares_cloud:
            self.samples.append(usage.measure(self.cloud))


@pytest.fixture(scope="module")
def soak(package):
    with Internet({("cloud",): Cloud(one_to_one=True), ("home",): Home(mtu=PPPOE),
                   ("home2",): Home(), (): Home()}) as net:
        cloud, *homes = hosts = net.start(package)
        net.point("cloud.local", cloud)
        net.visitor = net.sites[-1].add_device(net.lan.add_netns("visitor"), 50)
        net.router.nft(WATCH.format(public=cloud.site.public))
        token = cloud.type("weftctl init").split()[-1]
        for home in homes:
            home.type(f"""weftctl join cloud.local {token}
                docker network create -d weft --ipam-driver null shop
                docker run -d --init --name guest --network shop --restart always busybox \
                    httpd -f""")
        cloud.type("""weftctl publish 80 web --network shop via cloud
                      weftctl route add default --network shop""")
        homes[0].type(WEB)
        yield Soak(net, hosts, random_seed())


def test_faults_break_no_promise(soak):
    soak.wait_recovered()
    begun = time.monotonic()
    while (elapsed := time.monotonic() - begun) < DURATION_S:
        soak.run_round(spares_cloud=elapsed > DURATION_S / 4)
    step(f"after {elapsed / 60:.0f} minutes: {dict(soak.counts)}, and "
         f"{soak.counted('through_exit')} packets through the exit")


def test_nothing_has_grown_on_the_public_node(soak):
    assert usage.find_grown(soak.samples) == {}
