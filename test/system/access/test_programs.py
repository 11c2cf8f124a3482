# SPDX-License-Identifier: Apache-2.0
"""Debian's Avahi and Cyclone DDS find their peers on three nodes. A fourth copy of each runs on
another network that also has multicast."""

import re
import shutil
import socket
import subprocess

import pytest

from wefttest import Cluster, Deadline, NotYet, traffic
from wefttest.names import add_container

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.5)]

# Gives a program what its image would: a host name, a user, and a /run without D-Bus.
IMAGE = """hostname "$0"; mount -t tmpfs run /run
echo avahi:x:0:0::/: >/run/passwd; echo avahi:x:0: >/run/group
mount --bind /run/passwd /etc/passwd; mount --bind /run/group /etc/group
printf '[server]\\nenable-dbus=no\\n' >/run/avahi.conf
exec "$@"
"""


@pytest.fixture(scope="module")
def pods():
    with Cluster(3) as cluster:
        cluster.nodes[0].weftctl("multicast", "on", "--network=robot,other")
        yield [*(add_container(node, f"robot{node.number}", "robot") for node in cluster.nodes),
               add_container(cluster.nodes[1], "stranger", "other")]


def start(pod, name, *arguments):
    program = shutil.which(name) or pytest.skip(f"{name} is not installed")
    return pod.popen("unshare", "-mu", "sh", "-ec", IMAGE, pod.name, program, *arguments,
                     stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def resolve(avahi, name):
    """Asks as nss-mdns does."""
    with socket.socket(socket.AF_UNIX) as sock:
        sock.connect(f"/proc/{avahi.pid}/root/run/avahi-daemon/socket")
        sock.send(f"RESOLVE-HOSTNAME-IPV4 {name}.local\n".encode())
        answer = sock.recv(200).decode()
    return answer.split()[-1] if answer.startswith("+") else NotYet(answer)


def test_avahi(pods):
    *robots, stranger = daemons = [
        start(pod, "avahi-daemon", "--no-drop-root", "--no-chroot", "-f", "/run/avahi.conf")
        for pod in pods]
    for daemon in daemons:
        while "startup complete" not in traffic.wait_line(daemon, 30, "Avahi"):
            pass
    for daemon in robots:
        for pod in pods[:3]:
            assert resolve(daemon, pod.name) == pod.address
    assert "Timeout" in resolve(stranger, "robot2")
    for daemon in daemons:
        traffic.stop(daemon)


def test_cyclone_dds(pods):
    """If all start at once, their first announcements may come before the joins take effect. They
    then meet at the next ones, some seconds later."""
    programs = [start(pod, "ddsperf", "pub", "10Hz", "size", "8k", "sub") for pod in pods]
    newcomer, deadline = re.compile(r"participant (\w+):\d+: new"), Deadline(60)
    for program in programs[:3]:
        found = set()
        while len(found) < 3 and not deadline.is_over():
            found.update(newcomer.findall(traffic.wait_line(program, 60, "ddsperf")))
        assert found == {"robot1", "robot2", "robot3"}
    for program in programs:
        program.terminate()
    *_, stranger = (program.communicate()[0].decode() for program in programs)
    assert newcomer.findall(stranger) == ["stranger"]
