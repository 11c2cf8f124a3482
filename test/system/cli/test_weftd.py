# SPDX-License-Identifier: Apache-2.0
"""The real weftd, alone on a host: when it refuses to start, and what it starts in spite of."""

import pathlib
import re

import pytest

from wefttest import wait_until
from wefttest.agent import log_messages, warnings_of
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

    def tell(secret, saved, n_warnings):
        """Waits for the saved secret and the warnings about that file, and returns the warnings."""
        def settled():
            now = host.run("cat", "/run/small/state/kube-secret", check=False).stdout
            warnings[:] = [text for text in warnings_of(weftd.status()) if "No space left" in text]
            return (now, len(warnings)) == (saved, n_warnings)
        warnings = []
        weftd.tell_kube_news(secret=secret.encode())
        wait_until(settled, 60, "the attempt to save the secret", [weftd.process])
        return warnings

    host.run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=1m", "small", "/run/small")
    with LoneAgent(host, "--kube=on", "--range=10.32.0.0/12", state="/run/small/state") as weftd:
        weftd.wait_listening()
        tell(old, "", 0)  # The first message only settles the range.
        tell(old, old, 0)
        old_keys = weftd.status()["keys"]
        host.run("cp", "/dev/zero", "/run/small/filler", check=False)
        screen(tell(new, old, 1)[0])
        assert len(weftd.status()["keys"]) == len(old_keys) == 1
        assert weftd.status()["keys"] != old_keys
        host.run("rm", "/run/small/filler")
        tell(new, new, 0)
