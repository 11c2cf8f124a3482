# SPDX-License-Identifier: Apache-2.0
"""An exit confines its containers, and never opens by itself. The machines are those of the public
tutorial. boundary/test_break_in.py has the attackers."""

import contextlib
import socket
import struct

import pytest

from wefttest import NotYet, access, break_in, dual, names, tracing, traffic, wait_until
from wefttest.break_in import HOST, LAN
from wefttest.front import NOBODY, wait_seen
from wefttest.layout import BEYOND, NAT_ADDRESS, NAT_ROUTER, OUTSIDE
from wefttest.programs.spoof import checksum
from wefttest.traffic import Dial

pytestmark = [pytest.mark.ci, pytest.mark.story, pytest.mark.cores(0.5)]


@pytest.fixture(scope="module")
def estate():
    with break_in.OnOneLan() as made:
        yield made.build()


def wait_leaves_by_cloud(estate, pod):
    wait_seen(pod, OUTSIDE, 445, estate.internet, estate.cloud.address)


def icmp_socket(place):
    return traffic.new_socket(place, False, socket.SOCK_RAW, socket.IPPROTO_ICMP)


def icmp_sources(sock, kind):
    found = set()
    with contextlib.suppress(BlockingIOError):
        while True:
            data, (source, _) = sock.recvfrom(256)
            found |= {source} if data[20] == kind else set()
    return found


def test_containers_names_and_host_ports_still_work(estate):
    port = {"portMappings": [{"hostPort": 9090, "containerPort": 90}]}
    near = names.add_container(estate.home, "near", "site", runtimeConfig=port)
    far = names.add_container(estate.other, "far", "site")
    names.wait_answer(estate.web, "far", [far.address])
    traffic.wait_open(Dial(estate.web, near), Dial(estate.web, far),
                      Dial(estate.web, far, address=far.address6))
    with traffic.listen(near, False, "tcp", 90) as server:
        assert traffic.connect(estate.router, NAT_ADDRESS, 9090, server)
    wait_leaves_by_cloud(estate, estate.web)


@pytest.mark.parametrize("what", [LAN, HOST])
def test_trace_names_the_route_that_opens_the_rest(estate, screen, what):
    address = estate.nas.address if what == LAN else estate.home.overlay_address()
    report = tracing.trace(estate.home, ["web", address, "udp/7"], "dropped",
                           (estate.web, address, 7))
    screen(f"{report['summary']}\nnext, on {report['next_node']}: {report['next']}\n".replace(
        estate.home.overlay_address(), "HOME"))
    words = report["next"].split()[1:]
    estate.cloud.weftctl(*words)
    estate.home.agent.wait_code("waiting")
    assert "weftctl agree" in " ".join(estate.home.weftctl("events").split())
    assert estate.reached_by(estate.web) == set()
    access.agree(estate.home)
    estate.wait_reaches({what}, estate.web)
    estate.home.agent.restart(kill=True)
    estate.wait_reaches({what}, estate.web)
    estate.cloud.weftctl("route", "remove", words[2])
    wait_until(lambda: not estate.reached_by(estate.web), 30, "the route to close")


def test_route_of_another_network_opens_no_line(estate):
    estate.cloud.weftctl("route", "add", f"{BEYOND}.0/24", "via", "n1", "--network=private")
    wait_leaves_by_cloud(estate, estate.app)
    assert estate.reached_by(estate.web) == set()
    estate.cloud.weftctl("route", "remove", f"{BEYOND}.0/24")
    wait_leaves_by_cloud(estate, estate.web)


def test_server_gets_no_error_from_the_home(estate):
    """Its answers expire at each hop in turn, until one arrives."""
    with (traffic.listen(estate.internet, False, "udp", 446) as server,
          icmp_socket(estate.internet) as errors,
          traffic.udp_socket(estate.web, OUTSIDE) as client):
        source = traffic.wait_datagram(client, (OUTSIDE, 446), server)
        for ttl in 1, 2, 3, 64:
            server.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, ttl)
            server.sendto(b"!", source)
        traffic.receive(client, "the last answer")
        assert not traffic.ping(estate.home, OUTSIDE)
        seen = icmp_sources(errors, 11)
        assert seen and not seen & estate.line


def test_error_of_a_visitor_keeps_no_private_source(estate):
    with (traffic.listen(estate.web, False, "tcp", 80) as server,
          icmp_socket(estate.web) as errors,
          traffic.new_socket(estate.visitor, False, socket.SOCK_RAW, socket.IPPROTO_RAW) as forger,
          traffic.new_socket(estate.visitor, False, socket.SOCK_STREAM) as client):
        client.settimeout(30)
        client.connect((estate.public, 80))
        ends = socket.inet_aton(estate.public) + socket.inet_aton(OUTSIDE)
        answer = (struct.pack("!BBH4xBB2x", 0x45, 0, 1500, 64, 6) + ends +
                  struct.pack("!HH4x", 80, client.getsockname()[1]))
        too_big = struct.pack("!BB4xH", 3, 4, 1300) + answer
        too_big = too_big[:2] + struct.pack("!H", checksum(too_big)) + too_big[4:]
        forged = socket.inet_aton("192.168.56.77")
        estate.cluster.router.sysctl("net/ipv4/conf/all/rp_filter", 0)

        def arrives():
            header = struct.pack("!BBH4xBB2x", 0x45, 0, 0, 64, 1) + forged + ends[:4]
            forger.sendto(header + too_big, (estate.public, 0))
            return icmp_sources(errors, 3) or NotYet("no error came")
        assert wait_until(arrives, 30, "the error") == {NOBODY}
        server.accept()[0].close()


def test_target_on_another_node_is_an_event(estate):
    thief = names.add_container(estate.other, "thief", "site", "alias.weft/web")
    wait_until(lambda: "appeared on n3" in " ".join(estate.cloud.weftctl("events").split()), 30,
               "the event")
    thief.remove()


def test_command_without_via_does_not_agree_to_a_thiefs_front_node(estate):
    cloud, home = estate.cloud, estate.home
    cloud.weftctl("promote", "n2")
    cloud.weftctl("route", "add", "default", "via", "n1,n2", "--network=private")
    home.agent.wait_code("waiting")
    before = home.agent.status()["waiting"]
    said = home.weftctl("route", "add", "default", "--network=private", check=False).stderr
    assert "n2 must agree" in said and home.agent.status()["waiting"] == before
    cloud.weftctl("route", "remove", "default", "--network=private")
    wait_until(lambda: "private has lost its exit" in " ".join(home.weftctl("events").split()), 30,
               "the event")
    cloud.weftctl("demote", "n2")
    estate.type("weftctl route add default")
    home.agent.wait_code("well")


def test_new_container_is_confined_from_its_first_packet(estate):
    with traffic.listen(estate.router, False, "udp", 447) as router:
        for number in range(10):
            pod = estate.home.pod(f"eager{number}")
            with traffic.Hammer(pod, NAT_ROUTER, 447) as hammer:
                pod.attach(names.config_for("site"))
                hammer.wait_more(10)
        traffic.assert_silent(router)


def test_boot_without_a_ledger(estate):
    cluster, home = estate.cluster, estate.home
    for node in estate.cloud, estate.other:
        node.agent.stop()
    cluster.power_off(home)
    (home.state_directory / "ledger-backup").unlink()
    cluster.power_on(home)
    home.sysctl(dual.FORWARDING, 1)
    home.agent.restart(ready=False)
    home.agent.wait_listening()
    estate.start_containers()
    traffic.wait_open(Dial(estate.app, estate.internet, address=OUTSIDE))
    traffic.assert_verdicts(
        allowed=[Dial(estate.app, estate.router, address=NAT_ROUTER)],
        refused=[Dial(estate.web, estate.router, address=NAT_ROUTER),
                 Dial(estate.web, estate.internet, address=OUTSIDE)])
    for node in estate.cloud, estate.other:
        node.agent.start()
    wait_leaves_by_cloud(estate, estate.web)


@pytest.mark.parametrize("answer", ["lost", "stolen"])
def test_recover_says_what_it_drops(estate, screen, answer):
    if answer == "lost":
        access.offer(estate.cloud, [estate.home], "route", "add", "192.0.2.0/24", "via", "n2",
                     "--network=private")
        estate.cloud.weftctl("route", "add", "n2", "--network=site")
        estate.home.agent.wait_code("waiting")
    shown = estate.home.run("script", "-qc", "weftctl recover", "/dev/null",
                            stdin=f"{answer}\nn\n", check=False).stdout.replace("\r", "")
    screen(shown[shown.index("These are not carried"):shown.index("Recover the cluster")])


def test_recover_keeps_the_exit_closed_until_it_has_a_node(estate):
    home, other = estate.home, estate.other
    estate.cluster.power_off(estate.cloud)
    with (break_in.Witness(estate.internet) as internet,
          traffic.Hammer(estate.web, OUTSIDE, 448) as hammer):
        estate.enrol(other, *estate.enrol(home, "recover", "--lost", "--yes").split()[-3:])
        home.agent.wait_status(lambda status: "internet has no gateway" in str(status), "a fault")
        hammer.wait_more(100)
        assert not internet.sources(hammer.sock.getsockname()[1])
    status = home.agent.status()
    assert [route["prefix"] for route in status["routes"]] == ["default", "192.0.2.0/24"]
    assert [one["what"] for one in status["waiting"]] == ["the route to n2 for site"]
    access.offer(home, [other], "route", "add", "default", "via", "n3", "--network=site")
    wait_seen(estate.web, OUTSIDE, 445, estate.internet, f"{BEYOND}.23")
