# SPDX-License-Identifier: Apache-2.0
"""The real weftd, alone on a host: when it refuses to start, and what it starts in spite of."""

import pathlib
import re
import socket

import pytest

from wefttest.agent import log_messages, warnings_of
from wefttest.cni import localproto
from wefttest.cni.fakeagent import LENGTH, frame
from wefttest.lone import LoneAgent, lone_host

pytestmark = [pytest.mark.root, pytest.mark.sanitized, pytest.mark.cores(0.25)]

# /run is memory. /run/disk, an overlay on it, is not: it stands for a disk.
SETUP = """
cd /run
mkdir lower upper work disk
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work "$0" disk
touch hosts
mount --bind hosts /etc/hosts
"""


@pytest.fixture
def host():
    with lone_host(SETUP) as made:
        yield made


def refusal(host, *options):
    with LoneAgent(host, *options) as weftd:
        assert weftd.wait_end() == (1, "")
        return log_messages(weftd.log())[-1]


@pytest.mark.parametrize("run", ["/run/disk", "/run/disk/weft", "/run/disk/a/b/weft/"])
def test_records_of_pods_must_not_be_on_a_disk(host, screen, run):
    screen(refusal(host, f"--run={run}"))
    assert host.run("ls", "-A", "/run/disk") == ""


def test_route_in_the_range(host, screen):
    host.ip("route add 10.40.0.0/16 via 192.168.2.9")
    screen(refusal(host))
    with LoneAgent(host, "--allow-overlap=on") as weftd:
        weftd.wait_listening()
        screen(weftd.wait_message("10.40.0.0/16"), "allowed")


def test_name_of_a_peer_is_looked_up_again(host, screen):
    """DNS may come after the network."""
    with LoneAgent(host, "--peer=six") as weftd:
        warning = weftd.wait_message("--peer six", level="warn")
        screen(re.sub(": .* ->", ": THE RESOLVER'S WORDS ->", warning), "unknown")
        pathlib.Path(host.root("/run/hosts")).write_text("2001:db8::7 six\n192.0.2.7 six\n")
        screen(weftd.wait_message("--peer six", "192.0.2.7"), "known")


def test_full_disk_while_the_secret_is_saved(host, screen):
    """The new key serves at once, the saved one stays whole, and the next message retries."""
    old, new = "a" * 64, "b" * 64

    def tell(secret):
        """Returns the saved secret, and the warnings about that file."""
        with socket.socket(socket.AF_UNIX) as sock, sock.makefile("rb") as answer:
            sock.settimeout(30)
            sock.connect(host.root("/run/weft/kube.sock"))
            sock.sendall(frame(localproto.encode("Request", {
                "version": 1, "kube": {"list": 1, "secret": secret.encode()}})))
            answer.read(*LENGTH.unpack(answer.read(LENGTH.size)))
        return (host.run("cat", "/run/small/state/kube-secret", check=False).stdout,
                [text for text in warnings_of(weftd.status()) if "No space left" in text])

    host.run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=1m", "small", "/run/small")
    with LoneAgent(host, "--kube=on", "--range=10.32.0.0/12", state="/run/small/state") as weftd:
        weftd.wait_listening()
        assert tell(old) == ("", [])  # The first message only settles the range.
        assert tell(old) == (old, [])
        old_keys = weftd.status()["keys"]
        host.run("cp", "/dev/zero", "/run/small/filler", check=False)
        for _ in range(2):
            saved, warnings = tell(new)
            assert (saved, len(warnings)) == (old, 1)
        screen(warnings[0])
        assert len(weftd.status()["keys"]) == len(old_keys) == 1
        assert weftd.status()["keys"] != old_keys
        host.run("rm", "/run/small/filler")
        assert tell(new) == (new, [])
