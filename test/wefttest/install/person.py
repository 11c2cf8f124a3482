# SPDX-License-Identifier: Apache-2.0
"""What a person does and looks at on machines that boot (boot.py), however Weft came there."""

import contextlib
import json
import os

from wefttest import SOURCE, NotYet, Skip, traffic, wait_until
from wefttest.cluster import PROGRAM_SOURCES
from wefttest.layout import TOOLS

READY_S = 60
SECRET = "/etc/weft/secret"
CLONE = "/root/weft"


def clone(image):
    """Clones the source as it is here, with changes that are not committed yet."""
    git = ("git", "-c", "safe.directory=*", "-C", SOURCE)
    if image.space.run(*git, "rev-parse", check=False).returncode:
        raise Skip(f"{SOURCE} is no git repository that could be cloned")
    bare = "/run/root/srv/weft.git"
    image.space.run(*git, "clone", "--quiet", "--bare", SOURCE, bare)
    # The checkout may be on no branch, as a CI's often is; whoever upgrades pulls from one.
    image.space.run("git", "-C", bare, "update-ref", "refs/heads/main", "HEAD")
    image.space.run("git", "-C", bare, "symbolic-ref", "HEAD", "refs/heads/main")
    image.type(f"git clone --quiet /srv/weft.git {CLONE}")
    changed = image.space.run(*git, "ls-files", "-z", "-m", "-o", "--exclude-standard")
    for name in filter(None, changed.split("\0")):
        if os.path.exists(os.path.join(SOURCE, name)):
            image.put(os.path.join(SOURCE, name), f"{CLONE}/{name}")
    image.directory = CLONE


def plug_in(machine, net=10):
    """Sets the address as DHCP would, and as late: 192.168.2.11 for m1."""
    machine.ip(f"addr add 192.168.2.{net + int(machine.name[1:])}/24 dev eth0\nlink set eth0 up")


def wait_ready(machines, links=None):
    """Until each is ready, and connected to that many nodes; by default to all of the others."""
    links = len(machines) - 1 if links is None else links

    def ready(machine):
        done = machine.run("weftctl", "status", "-o", "json", check=False)
        status = json.loads(done.stdout or "{}")
        return (status.get("state") == "ready" and status["connections_up"] == links
                or NotYet(f"{done.stdout}{done.stderr}"))
    for machine in machines:
        wait_until(lambda m=machine: ready(m), READY_S, f"{machine.name} ready, with {links} links")


@contextlib.contextmanager
def lossless(pods):
    """A stream of 1 kHz between two pods, there and back, must lose nothing meanwhile."""
    for pod in pods:
        pod.node.put(os.path.join(PROGRAM_SOURCES, "stream.py"), f"{TOOLS}/stream.py")
    with traffic.Stream(*pods) as stream:
        yield
        stream.wait_more(200)
        stream.assert_no_loss()


def traces(machine):
    """Files, links and tables that are Weft's by their names."""
    return machine.type(
        "find /etc /opt /run /usr/lib/cni /usr/libexec /usr/local /var/lib -name '*weft*' -prune "
        "2>/dev/null || true\nip -o link | grep -e weft -e ': wf' || true\n"
        "nft list tables | grep weft || true").splitlines()
