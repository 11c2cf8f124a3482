# SPDX-License-Identifier: Apache-2.0
"""Follows docs/tutorials/public.md with the real Caddy, and goes on with OpenSMTPD and dnsmasq.
`cloud` has ufw, `home` is on PPPoE, and `home2` behind a carrier's NAT. No certificate authority
can be reached, so the name is one for which Caddy signs itself."""

import smtplib

import pytest

from wefttest import Deadline, NotYet, lines, traffic, wait_until
from wefttest.journey import images, steps
from wefttest.journey.hosts import UFW
from wefttest.journey.internet import Internet, wait_verdict
from wefttest.lines import PPPOE, Cloud, Home
from wefttest.vm import guest

pytestmark = [pytest.mark.story, pytest.mark.time_limit(3000),
              pytest.mark.slow if guest.host_has("wireguard") else pytest.mark.search("variants"),
              pytest.mark.kernel("wireguard"), pytest.mark.shares("public")]

TUTORIAL, GUIDE = "docs/tutorials/public.md", "docs/guides/publish.md"
NAME, RELAY = "cloud.local", f"{lines.PUBLIC}.1"
SERVERS = """
docker network create -d weft --ipam-driver null shop
docker run -d --name mail --network shop --restart always servers smtpd -d
docker run -d --name names --network shop --restart always servers \
  dnsmasq -d -q --user=root --no-resolv --address=/game.example/192.0.2.1
"""


@pytest.fixture(scope="module")
def net():
    with Internet({("cloud",): Cloud(one_to_one=True), ("home",): Home(mtu=PPPOE),
                   ("home2",): Home(carrier="aftr", mtu4=1460), (): Home()}) as made:
        yield made


@pytest.fixture(scope="module")
def hosts(net, package):
    cloud, home, home2 = made = net.start(package)
    cloud.type(f"{UFW}ufw allow Weft")
    net.point(NAME, cloud)
    net.visitor = net.sites[-1].add_device(net.lan.add_netns("visitor"), 50)
    net.seen_as, net.public = net.sites[-1].public, cloud.site.public
    steps.load(home, images.write_proxy(net.disk("caddy.tar"), "caddy"))
    servers = images.write_servers(net.disk("servers.tar"), RELAY)
    steps.on_each([home, home2], lambda host: steps.load(host, servers))
    return made


def assert_logged(host, container, words):
    def is_logged():
        log = host.type(f"docker logs --tail 20 {container} 2>&1")
        return [line for line in log.splitlines() if words in line] or NotYet(log)
    print(wait_until(is_logged, steps.WAIT_S, f"{container} to log {words}", poll_s=2)[-1][:300])


def wait_prints(place, words, *argv):
    def prints():
        done = place.run(*argv, check=False)
        return words in done.stdout or NotYet(done.stdout + done.stderr)
    wait_until(prints, steps.WAIT_S, f"{argv[0]} to print {words}", poll_s=2)


def assert_site_is_served(net, home):
    wait_prints(net.visitor, "Caddy works", "curl", "-sSk", "-m20", "--connect-to",
                f"::{net.public}:", f"https://{NAME}")
    assert_logged(home, "web", f'"remote_ip":"{net.seen_as}"')


def assert_mail_and_names_work(net, home):
    def connect():
        try:
            with traffic.inside(net.visitor):
                return smtplib.SMTP(net.public, local_hostname="visitor", timeout=60)
        except OSError as error:
            return NotYet(str(error))
    with traffic.listen(net.router, False, "tcp", 25) as relay:
        with wait_until(connect, steps.WAIT_S, "the mail server", poll_s=2) as smtp:
            smtp.sendmail("a@example.org", "b@example.net",
                          "Subject: hello\r\n\r\n" + "x\r\n" * 9000)
        assert Deadline(steps.WAIT_S).wait_readable(relay.fileno()), "the mail was not passed on"
        connection, (source, _) = relay.accept()
        with connection:
            assert source == net.public
            take_mail(connection)
    assert_logged(home, "mail", f"smtp connected address={net.seen_as}")
    wait_prints(net.visitor, "192.0.2.1", "busybox", "nslookup", "-type=a", "game.example",
                net.public)
    assert_logged(home, "names", f"game.example from {net.seen_as}")


def take_mail(connection):
    connection.settimeout(steps.WAIT_S)
    connection.sendall(b"220 relay\r\n")
    with connection.makefile("rb") as said:
        while (line := said.readline()) != b"DATA\r\n":
            assert line, "the mail server has hung up"
            connection.sendall(b"250 ok\r\n")
        connection.sendall(b"354 go on\r\n")
        assert b"Subject: hello\r\n" in list(iter(lambda: said.readline() or b".\r\n", b".\r\n"))
        connection.sendall(b"250 ok\r\n")


def test_tutorial(net, hosts):
    cloud, home, home2 = hosts
    token = cloud.type(steps.guide(TUTORIAL, "weftctl init")).split()[-1]
    for host in home, home2:
        host.type(steps.guide(TUTORIAL, "weftctl join", CLOUD_NAME=NAME, TOKEN=token))
    home.type(steps.guide(TUTORIAL, "docker network create", CLOUD_NAME=NAME))
    cloud.type(steps.guide(TUTORIAL, "weftctl route add"))
    assert "lead to web on home" in cloud.type(steps.guide(TUTORIAL, "weftctl publish 80"))
    assert_site_is_served(net, home)


def test_mail_and_udp(net, hosts):
    cloud, home, _ = hosts
    home.type(SERVERS)
    cloud.type("""weftctl publish 25 mail --network shop
                  weftctl publish 53/udp names --network shop""")
    cloud.type(steps.guide(GUIDE, "weftctl route add"))
    assert_mail_and_names_work(net, home)
    wait_verdict(hosts, "well")


def test_containers_move_to_another_home(net, hosts):
    _, home, home2 = hosts
    home.type("docker rm -f mail names")
    home2.type(SERVERS)
    assert_mail_and_names_work(net, home2)


def test_upgrade(net, hosts):
    with (traffic.inside(net.visitor),
          smtplib.SMTP(net.public, local_hostname="visitor", timeout=60) as smtp):
        for host in hosts:
            host.type(steps.guide(steps.UPGRADE, "apt install"))
            assert smtp.noop()[0] == 250


def test_reboot(net, hosts):
    _, home, home2 = hosts
    steps.on_each(hosts, lambda host: host.power_off())
    steps.on_each(hosts, lambda host: host.power_on())
    assert_site_is_served(net, home)
    assert_mail_and_names_work(net, home2)
    wait_verdict(hosts, "well")


def test_clean_up(net, hosts):
    hosts[0].type(steps.guide(TUTORIAL, "weftctl publish remove"))
    assert "web" not in hosts[0].type("weftctl publish list; weftctl route list")
