# SPDX-License-Identifier: Apache-2.0
"""The steps that journeys share. Each takes its commands from the manual."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

from wefttest import NotYet, names, traffic, wait_until
from wefttest.install import person
from wefttest.install.blocks import INSTALL, UNINSTALL, Manual
from wefttest.place import Place

REQUIREMENTS, UPGRADE = "docs/install/requirements.md", "docs/operate/upgrade.md"
MANAGERS, TUTORIAL = "docs/operate/managers.md", "docs/tutorials/docker.md"
WAIT_S = 120
ADDRESS6 = "2001:db8:2::11"


def guide(page, first_words, **blanks):
    """A block of commands as it stands. `blanks` fills in what the page leaves to its reader."""
    text = Manual().take(page, first_words)
    for blank, value in blanks.items():
        assert blank.isupper() and blank in text
        text = text.replace(blank, value)
    return text


def on_each(hosts, function):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(function, hosts))


def install(host):
    host.type(guide(INSTALL, "apt install"))
    if host.unit("ufw", "LoadState") == "loaded":
        host.type(guide(REQUIREMENTS, "ufw allow").splitlines()[0])  # many read no further


def load(host, image):
    host.put(image, "image.tar")
    host.type("docker load -i image.tar; rm image.tar")


def address_of(host):
    return host.json("ip", "-j", "-4", "addr", "show", "eth0")[0]["addr_info"][0]["local"]


def add_ipv6(host):
    """Gives one host ADDRESS6 until it reboots, and the router an address from which to visit."""
    host.ip(f"addr add {ADDRESS6}/64 dev eth0 nodad")
    host.cable.lan.sysctl("net/ipv6/conf/lan/disable_ipv6", 0)
    host.cable.lan.ip("addr add 2001:db8:2::1/64 dev lan nodad")


def create_cluster(hosts):
    printed = hosts[0].type(guide(INSTALL, "weftctl init"))
    address, token = re.search(r"weftctl join (\S+) (\S+)", printed).groups()
    for host in hosts[1:]:
        host.type(guide(INSTALL, "weftctl join", ADDRESS=address, TOKEN=token))


def agree(host):
    """At a terminal, as soon as the manager's entry has come."""
    wait_until(lambda: "weftctl agree" in host.run("weftctl", "status", check=False).stdout, WAIT_S,
               f"an entry that waits for {host.name}")
    command = guide("docs/tutorials/homes.md", "weftctl agree").strip()
    assert "has agreed" in host.type(f"echo y | script -qec '{command}' /dev/null")


def wait_all_is_well(hosts):
    def is_well(host):
        done = host.run("weftctl", "status", "-o", "json", check=False)
        is_complete = json.loads(done.stdout).get("connections_up") == len(hosts) - 1
        return (done.returncode == 0 and is_complete) or NotYet(done.stdout[:1000])
    for host in hosts:
        wait_until(lambda host=host: is_well(host), WAIT_S, f"all to be well on {host.name}")


class Container(Place):
    """A running container. Its `run` starts this host's programs in its network."""

    def __init__(self, host, name, network="weft", runtime="docker"):
        found, = host.json(runtime, "inspect", name)
        assert found["State"]["Running"], found["State"]
        self.name = f"{name} on {host.name}"
        self.address = found["NetworkSettings"]["Networks"][network]["IPAddress"]
        path = host.live_path(f"/proc/{found['State']['Pid']}/ns/net")
        self.enter = (*host.cable.lan.enter, "nsenter", f"--net={path}")
        self.namespaces = [path, *host.cable.lan.namespaces[1:]]


def start_servers(hosts):
    for host in hosts:
        host.type(guide(TUTORIAL, "docker run -d"))


def assert_containers_connect(hosts):
    """New containers of both runtimes on each host ask for `web`, and the server on the next host
    by its address."""
    servers = [Container(host, "web") for host in hosts]
    for client, own, other in zip(hosts, servers, servers[1:] + servers[:1]):
        names.wait_answer(own, "web", sorted(server.address for server in servers))
        for first_words in ("docker run --rm", "podman run --rm"):
            command = f"{guide(TUTORIAL, first_words).strip()} http://{other.address}/hostname"
            assert client.type(command).split() == ["web", "web"]


def power_on(hosts):
    """Everything must come back without anybody typing a command."""
    on_each(hosts, lambda host: host.power_on())
    for host in hosts:
        assert host.run("systemctl", "--failed", "--no-legend") == ""
        assert host.unit("weftd", "SubState") == "running", host.unit("weftd", "StatusText")
        assert host.unit("weftd", "NRestarts") == "0"
    wait_all_is_well(hosts)
    assert_containers_connect(hosts)


def reboot(hosts):
    on_each(hosts, lambda host: host.power_off())
    power_on(hosts)


def upgrade(hosts):
    """Weft has had no release yet, so the package replaces itself."""
    with traffic.Stream(Container(hosts[0], "web"), Container(hosts[1], "web"), rate=100) as stream:
        for host in hosts:
            old_agent = host.unit("weftd", "MainPID")
            host.type(guide(UPGRADE, "apt install"))
            assert host.unit("weftd", "MainPID") not in (old_agent, "0")
            wait_all_is_well(hosts)
        assert stream.end()["lost"] == 0
    assert_containers_connect(hosts)


def purge(hosts):
    """The first host is the leader, so the others must also survive its leaving."""
    for number, host in enumerate(hosts):
        for successor in hosts[number + 1:number + 2]:
            host.type(guide(MANAGERS, "weftctl promote", NODE=successor.name))
        host.type(guide(UNINSTALL, "apt purge"))
        assert "weft" not in host.type("docker network ls; podman network ls")
        assert person.traces(host) == []
        wait_all_is_well(hosts[number + 1:])
