# SPDX-License-Identifier: Apache-2.0
"""Attempts that fail on a healthy host: the sender has spoilt them, or was refused on purpose."""

import contextlib
import shutil
import socket
import struct
import subprocess
import time

import pytest

from wefttest import poor, traffic
from wefttest.layout import OUTSIDE
from wefttest.policies import load_policies, policy
from wefttest.sabotage.scene import Scene

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.1), pytest.mark.time_limit(400)]

LONG_S = 35  # twice what a real fault needs to be named


@pytest.fixture
def scene():
    with Scene() as made:
        made.build()
        made.cloud.weftctl("publish", "82", "web")  # which the witness does not visit
        yield made


def assert_stays_well(scene, knock=lambda: None, seconds=LONG_S):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        knock()
        for node in scene.nodes:
            status = node.agent.status()
            assert status["code"] == "well", status["faults"] or status["warnings"]
        time.sleep(0.5)  # weft-tidy: paces the attempts


def dial(place, address, port, ttl=64):
    with (traffic.new_socket(place, False, socket.SOCK_STREAM) as sock,
          contextlib.suppress(OSError)):
        sock.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, ttl)
        sock.connect((address, port))


def test_scanner_with_bad_checksums(scene):
    syn = struct.pack("!HHIIBBHHH", 40000, 82, 1, 0, 0x50, 0x02, 1024, 0xbad, 0)
    with traffic.new_socket(scene.cluster.outside, False, socket.SOCK_RAW,
                            socket.IPPROTO_TCP) as raw:
        assert_stays_well(scene, lambda: raw.sendto(syn, (scene.cloud.address, 0)))


@pytest.mark.parametrize("verdict", ["drop", "jump banned"])
def test_banned_visitor(scene, verdict):
    scene.cloud.nft(f"""table ip ban {{ chain banned {{ drop; }}
                            chain c {{ type filter hook prerouting priority -300
                                       ip saddr {OUTSIDE} tcp dport 82 {verdict}; }}; }}""")
    assert_stays_well(scene, lambda: dial(scene.cluster.outside, scene.cloud.address, 82))


def test_visitor_from_the_lan_at_a_closed_port(scene):
    assert_stays_well(scene, lambda: dial(scene.home, scene.cloud.address, 82))


def test_container_with_a_short_ttl(scene):
    assert_stays_well(scene, lambda: dial(scene.pods["app"], scene.pods["db"].address, 99, ttl=1))


def test_policy(scene):
    load_policies(scene.nodes, [policy("closed", {}, [], ns="default")])
    since = time.monotonic()
    assert_stays_well(scene)
    assert scene.witness.failed(since)


@pytest.mark.search("soak")
@pytest.mark.time_limit(2100)
def test_half_an_hour_on_a_poor_line_with_a_scanner(scene):
    """Only the scanner visits port 82, so no success vouches for it."""
    if not shutil.which("nmap"):
        pytest.skip("nmap is not installed")
    scene.cloud.weftctl("publish", "remove", "82")
    scene.cloud.weftctl("publish", "82:8080,9000-9020", "web")
    poor.lay_line(scene.cluster, scene.home, 0.15, 0.01)
    scanner = scene.outside.popen("sh", "-c", f"""while :; do
        for how in -sS -sT -sA -sF -sN -sX "-sS -f" "-sS --badsum" "-sS --ttl 3" \
            "-sS --data-length 1300" "-sS -D 203.0.113.5,203.0.113.6,10.0.0.9"
        do nmap -n -Pn --max-rate 20 --max-retries 1 $how -p 80-82,9000-9020 \
            {scene.cloud.address} || exit
        done; done""", stdout=subprocess.DEVNULL)
    assert_stays_well(scene, seconds=1800)
    assert scanner.poll() is None
