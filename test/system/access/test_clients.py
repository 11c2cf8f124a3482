# SPDX-License-Identifier: Apache-2.0
"""WireGuard clients with wg-quick. They connect to n2, and their containers are on n1 and n2.
The pairs of nodes are encrypted, so this also tests routes and multicast inside WireGuard."""

import re
import shutil
import subprocess
import time
from types import SimpleNamespace

import pytest

from wefttest import access, dual, insider, metrics, names, policies, traffic, wait_until
from wefttest.access import LAN, LAN6, lan_address, start_client, wait_source
from wefttest.layout import OUTSIDE, RANGE, UNDERLAY
from wefttest.relays import both, cut, wait_relays
from wefttest.traffic import Dial
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("wireguard")]


@pytest.fixture(scope="module")
def cluster():
    encrypted.skip_without_wg()
    with dual.DualCluster(3, [*dual.FLAGS, "--encrypt=all", metrics.OPEN]) as made:
        yield made


@pytest.fixture(scope="module")
def rig(cluster):
    n1, n2, n3 = cluster.nodes
    made = SimpleNamespace(n1=n1, n2=n2, n3=n3, nas=access.add_lan(cluster, "home", [n1]),
                           db=names.add_container(n1, "db", "shop"),
                           web=names.add_container(n2, "web", "shop"),
                           blog=names.add_container(n3, "blog", "blog"))
    for number, name in enumerate(("laptop", "phone")):
        setattr(made, name, place := cluster.underlay.add_netns(name))
        cluster.plug(place, "lan", name, "eth0", f"{UNDERLAY}.{100 + number}/24")
    encrypted.wait_sealed([made.db, made.web, made.blog])
    for prefix in (LAN, LAN6):
        n1.weftctl("route", "add", prefix, "via", "n1", "--network=shop")
    return made


def add_client(rig, name, network, *more):
    return rig.n1.weftctl("client", "add", name, "--node=n2", f"--network={network}", *more)


def assert_laptop_works(rig):
    wait_source(rig.laptop, rig.db, rig.laptop.address)
    wait_source(rig.laptop, rig.db, rig.laptop.address6, rig.db.address6)
    wait_source(rig.laptop, rig.nas, lan_address(rig.n1))


def scan(screen):
    """Turns the terminal's half blocks into a picture for zbar."""
    lines = re.sub(r"\x1b\[[0-9;]*m", "", screen).splitlines()
    rows = [bytes(0 if cell in dark else 255 for cell in line for _ in range(4))
            for line in lines for dark in ("\u2580\u2588", "\u2584\u2588") for _ in range(4)]
    picture = b"P5 %d %d 255\n" % (len(rows[0]), len(rows)) + b"".join(rows)
    zbar = shutil.which("zbarimg") or pytest.skip("there is no zbarimg: install zbar-tools")
    return subprocess.check_output([zbar, "-q", "--raw", "--nodbus", "-"], input=picture).decode()


def test_laptop_reaches_its_network_by_name(rig):
    file = add_client(rig, "laptop", "shop")
    laptop = start_client(rig.laptop, file)
    assert_laptop_works(rig)
    wait_source(rig.web, laptop, rig.web.address)
    wait_source(laptop, rig.nas, "fd00:1::11", rig.nas.address6)
    for tcp in (False, True):
        names.wait_answer(laptop, "db.shop.weft", [rig.db.address], server=laptop.name_server,
                          tcp=tcp)
    names.wait_answer(rig.web, "laptop", [laptop.address])
    policies.assert_ruleset_parses(rig.n2)


def test_lan_of_the_clients_node_stays_closed(cluster, rig):
    """It has the same addresses as the LAN of the route."""
    office = access.add_lan(cluster, "office", [rig.n2])
    wait_source(rig.web, office, lan_address(rig.n2))
    traffic.assert_verdicts([Dial(rig.laptop, rig.nas, "udp/7")],
                            [Dial(rig.laptop, rig.n2, address=lan_address(rig.n2))])
    rig.n2.ip("link del eth2")


def test_laptop_does_not_count_as_a_container(rig):
    assert rig.n2.agent.status()["pods_up"] == 1


def test_handshake_is_shown(cluster, rig):
    metrics.wait_samples(cluster, rig.n2, {"weft_client_last_handshake_seconds{client=laptop}":
                                           lambda at: abs(time.time() - at) < 200})
    assert re.search(r"laptop +\S+ +n2 +shop +\d+ \w+ ago", rig.n3.weftctl("client", "list"))


def test_phone_of_another_network_gets_nothing_else(cluster, rig):
    """Its owner widens AllowedIPs, and tries the laptop's address."""
    file = scan(add_client(rig, "phone", "blog", "--qr"))
    assert "192.168.0.0/23" not in file
    phone = start_client(rig.phone, file.replace(
        "AllowedIPs = ", f"AllowedIPs = {LAN}, {OUTSIDE}, {rig.n1.address}, 10.0.2.15, "))
    traffic.wait_open(Dial(phone, rig.blog))
    traffic.assert_verdicts([Dial(phone, rig.blog)], [
        *(Dial(phone, place) for place in (rig.db, rig.web, rig.laptop, rig.nas, rig.n1)),
        *(Dial(phone, node, address=node.overlay_address()) for node in cluster.nodes),
        Dial(phone, rig.n2, address=dual.node_address(rig.n2)),
        Dial(phone, rig.n2, address="10.0.2.15"), Dial(phone, cluster.outside, address=OUTSIDE)])
    with traffic.listen(rig.db, False, "udp", 7) as server:
        for half in (0, 1):
            traffic.send_half(phone, rig.laptop.address, rig.db.address, 1, half)
        assert_laptop_works(rig)
        traffic.assert_silent(server)


def test_packets_without_a_conntrack_entry_get_no_further(rig):
    """The last of them is allowed, and shows that the others have had their time."""
    laptop = rig.laptop
    with (traffic.listen(rig.blog, False, "udp", 7) as other_network,
          traffic.listen(rig.n2, False, "udp", 53) as server_of_the_host,
          traffic.listen(rig.db, False, "udp", 7) as own_network):
        for to, port in ((rig.blog.address, 7), (laptop.name_server, 53), (rig.db.address, 7)):
            traffic.send_untracked(laptop, laptop.address, to, port)
        traffic.receive(own_network, "the allowed packet")
        traffic.assert_silent(other_network)
        traffic.assert_silent(server_of_the_host)


def test_agent_cannot_put_a_line_into_the_file(rig):
    """wg-quick would run it as root. A relay at the socket plays the compromised agent."""
    with insider.editing_answers(rig.n1, "/run/liar.sock", RANGE.encode(), b"\nPostUp=evil"):
        file = add_client(rig, "victim", "shop", "--socket=/run/liar.sock")
    rig.n1.weftctl("client", "remove", "victim")
    assert "PostUp" not in file and f"AllowedIPs = {RANGE}" in file


def test_policy_selects_a_client(rig):
    from_clients = policies.rule([policies.pods(**{"weft/client": ""})], [policies.port(5432)])
    policies.load_policies([rig.n1], [policies.policy("db", {}, [from_clients], ns="default")])
    traffic.wait_open(Dial(rig.laptop, rig.db, "tcp/5432"))
    traffic.assert_verdicts([Dial(rig.laptop, rig.db, "tcp/5432")],
                            [Dial(rig.laptop, rig.db), Dial(rig.web, rig.db, "tcp/5432")])
    policies.load_policies([rig.n1], [])
    traffic.wait_open(Dial(rig.laptop, rig.db))


def test_restarts_lose_nothing(rig):
    with encrypted.lossless(rig.laptop, rig.nas) as stream:
        for node in (rig.n2, rig.n1):
            node.agent.restart(kill=True)
            stream.wait_more(300)


@pytest.mark.parametrize("deed", ["ip link del wf-clients-hub", "ip link del {far_end}"])
def test_lost_link_is_repaired(rig, deed):
    far_end = min(re.findall(r"wf-client[0-9a-f]+", rig.n2.run("ip", "-br", "link")))
    rig.n2.run(*deed.format(far_end=far_end).split())
    assert_laptop_works(rig)


def test_routes_and_multicast_are_encrypted_also_through_a_relay(cluster, rig):
    rig.n1.weftctl("multicast", "on", "--network=shop")
    with (access.join(rig.db) as listener,
          encrypted.nothing_readable(rig.n2, f"{encrypted.VXLAN} or net {LAN} or port 6789")):
        access.wait_heard(rig.web, listener)
        access.assert_each_hears_once(rig.web, [listener])
        assert_laptop_works(rig)
        cut(cluster, *both(rig.n1, rig.n2))
        wait_relays(rig.n1, rig.n2, True)
        assert_laptop_works(rig)
        access.wait_heard(rig.web, listener)
        access.assert_each_hears_once(rig.web, [listener])
    cut(cluster)


def test_removal_cuts_an_open_connection(rig):
    traffic.wait_open(Dial(rig.phone, rig.blog))  # its session went with the hub
    with (traffic.listen(rig.blog, False, "udp", 7) as server,
          traffic.udp_socket(rig.phone, rig.blog.address) as client):
        client.sendto(b"?", (rig.blog.address, 7))
        server.sendto(*traffic.receive(server, "the phone's question"))
        rig.n1.weftctl("client", "remove", "phone")
        client.sendto(b"?", (rig.blog.address, 7))
        assert_laptop_works(rig)
        traffic.assert_silent(server)


def test_own_key(rig):
    secret = rig.phone.run("wg", "genkey").strip()
    public = rig.phone.run("wg", "pubkey", stdin=secret).strip()
    file = add_client(rig, "phone", "blog,shop", f"--public-key={public}")
    phone = start_client(rig.phone, file.replace("PUT THE PRIVATE KEY HERE", secret))
    traffic.wait_open(Dial(phone, rig.blog), Dial(phone, rig.db), Dial(phone, rig.laptop))


def test_forgetting_the_node_removes_its_clients(rig):
    assert "clients connect to this node" in rig.n2.weftctl_refusal("leave", "--yes")
    rig.n1.weftctl("forget", "n2", "--yes")
    assert rig.n1.weftctl_json("client", "list")["clients"] == []
    wait_until(lambda: "wf-clients-hub" not in encrypted.devices(rig.n2), 60, "the hub to go")
