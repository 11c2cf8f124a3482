# SPDX-License-Identifier: Apache-2.0
"""Runs the same small application on a bridge and on Weft, for comparing what it observes.

The application's containers are on n1. Its `client` is there too, except in the way called split.
"""

import contextlib
import json
import select
import socket

from wefttest import NotYet, names, traffic, wait_until
from wefttest.layout import UNDERLAY6
from wefttest.runtimes import engine, plugins
from wefttest.runtimes.consistency import RuntimePod
from wefttest.runtimes.plugins import SERVER, shell
from wefttest.wait import Deadline

WEFT = {"docker": "-d weft --ipam-driver null", "podman": "-d weft"}
SUBNET = "172.30.0"
# Each way's networks. Where Docker can choose, it prefers the first in the alphabet.
WAYS = {"bridge": ["zzz"], "weft": ["app"], "split": ["app"], "beside": ["zzz", "app"]}
ANSWER_S = 2


def set_up(cluster, runtime):
    """Gives the LAN IPv6 too, which Weft's containers do not have by default."""
    cluster.runtime = runtime
    for place, number in ((cluster.router, 1), (cluster.nodes[0], 11)):
        place.sysctl("net/ipv6/conf/eth0/disable_ipv6", 0)
        place.sysctl("net/ipv6/conf/lo/disable_ipv6", 0)
        place.ip(f"addr add {UNDERLAY6}:{number}/64 dev eth0 nodad")
    for node in cluster.nodes:
        if runtime == "docker":
            plugins.start_docker(node)
        else:
            shell(node, f"{plugins.PODMAN_SETUP}\nsed -i /{names.FOR_HOSTS}/d /etc/resolv.conf")
        shell(node, f"{runtime} network create {WEFT[runtime]} app")
    shell(cluster.nodes[0], f"{runtime} network create --subnet {SUBNET}.0/24 zzz")


def echoes(source, address, port, server, protocol="tcp"):
    """Sends a message to `server`, a socket of traffic.listen(), which returns it. Returns the
    source address that the server sees, or NotYet."""
    def wait(sock):
        if not Deadline(ANSWER_S).wait_readable(sock.fileno()):
            raise TimeoutError
    with (traffic.new_socket(source, ":" in address, traffic.KINDS[protocol]) as client,
          contextlib.ExitStack() as stack):
        try:
            client.settimeout(ANSWER_S)
            client.connect((address, port))
            client.send(b"?")
            if client in select.select([server, client], [], [], ANSWER_S)[0]:
                return NotYet("refused")
            wait(server)
            if protocol == "tcp":
                server, sender = server.accept()
                stack.enter_context(server).send(b"!")
            else:
                sender = server.recvfrom(1)[1]
                server.sendto(b"!", sender)
            wait(client)
            return sender[0] if client.recv(1) == b"!" else NotYet("closed")
        except OSError as error:
            return NotYet(repr(error))


class App:
    """The application in one of the WAYS."""

    def __init__(self, cluster, way):
        self.cluster, self.way, self.networks = cluster, way, WAYS[way]
        self.runtime, self.weft = cluster.runtime, WEFT[cluster.runtime]
        self.host, self.visitor = cluster.nodes[0], cluster.router
        self.address6 = f"{UNDERLAY6}:11"
        self.client_host = cluster.nodes[way == "split"]
        self.client = self.run(f"client-{way}", node=self.client_host, lasting=True)

    def options(self, each="", first=""):
        """`each` is a setting for all of the container's networks, such as alias=www."""
        form = "--network name={},{}" if self.runtime == "docker" else "--network {}:{}"
        return " ".join(form.format(name, ",".join(filter(None, (each, own)))).rstrip(",:")
                        for name, own in zip(self.networks, (first, "")))

    def inspect(self, name, node=None):
        node = node or self.host
        found, = json.loads(shell(node, f"{self.runtime} inspect {name}"))
        settings = found["NetworkSettings"]
        networks = settings["Networks"]
        own = networks.get("zzz") or networks.get("app") or next(iter(networks.values()))
        container = RuntimePod(node, settings["SandboxKey"], name, found["Id"], own["IPAddress"])
        container.details = found
        container.resolver = shell(node, "awk '/^nameserver/ { print $2; exit }' " +
                                   found["ResolvConfPath"])
        return container

    def try_run(self, name, flags="", command=SERVER, node=None, lasting=False, **settings):
        return shell(node or self.host,
                     f"{self.runtime} run -d --stop-timeout 0 {'-l brief' * (not lasting)} "
                     f"--name {name} {self.options(**settings)} {flags} {command}", check=False)

    def run(self, name, flags="", node=None, **how):
        done = self.try_run(name, flags, node=node, **how)
        assert done.returncode == 0, done.stderr
        return self.inspect(name, node)

    def server(self, flags="", **how):
        """Starts the container `web`, and waits until the client finds it."""
        web = self.run("web", flags, **how)
        self.wait_found("web", web)
        return web

    def docker(self, words):
        """Or podman, which takes the same commands."""
        return shell(self.host, f"{self.runtime} {words}")

    def works(self, words):
        return shell(self.host, f"{self.runtime} {words}", check=False).returncode == 0

    def compose(self, services, words="up -d", **networks):
        """Each service is on the application's networks, and runs a web server."""
        usual = {"image": "busybox", "command": SERVER.split()[1:], "networks": self.networks,
                 "labels": ["brief"], "stop_grace_period": "0s"}
        engine.write(self.host, "/run/home/compose.yaml", json.dumps({
            "name": "it", "services": {name: usual | own for name, own in services.items()},
            "networks": {name: {"external": True} for name in self.networks} | networks}))
        return self.works(f"compose {words}")

    def look_up(self, name, source=None, **how):
        source = source or self.client
        return names.ask(source, name, server=source.resolver, **how)

    def finds(self, name, *containers, source=None, seconds=ANSWER_S):
        """Whether the name comes to stand for just these containers."""
        wanted, deadline = sorted(c.address for c in containers), Deadline(seconds)

        def is_right():
            found = self.look_up(name, source)
            return found == wanted or (not wanted and isinstance(found, str))
        wait_until(lambda: is_right() or deadline.is_over(), 60, f"a verdict on {name}")
        return is_right()

    def wait_found(self, name, *containers):
        assert self.finds(name, *containers, seconds=20), self.look_up(name)

    def seen(self, source, address, port, container, protocol="tcp", seconds=0):
        """Who seems to call the container's port 81 when `source` sends to an address and a port.
        Returns None if nobody does, even in that many seconds."""
        deadline = Deadline(seconds)
        with traffic.listen(container, False, protocol, 81) as server:
            found = wait_until(lambda: echoes(source, address, port, server, protocol) or
                               deadline.is_over(), 60, f"a verdict on {address} port {port}")
        return None if found is True else found

    def reaches(self, source, container):
        return bool(self.seen(source, container.address, 81, container, seconds=ANSWER_S))

    def open_to(self, container, port=8080, protocol="tcp"):
        """From where a host port can be reached."""
        ways_in = {"IPv6": (self.visitor, self.address6), "IPv4": (self.visitor, self.host.address),
                   "127.0.0.1": (self.host, "127.0.0.1"), "::1": (self.host, "::1")}
        # Weft starts docker-proxy while Docker starts the container, and does not wait for it.
        return {label for label, (source, address) in ways_in.items()
                if self.seen(source, address, port, container, protocol, seconds=label == "IPv6")}

    def host_can_take(self, port, protocol="tcp"):
        """Docker 28 would share a UDP port with a socket that has SO_REUSEADDR."""
        with (contextlib.suppress(OSError),
              traffic.new_socket(self.host, False, traffic.KINDS[protocol]) as sock):
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, protocol == "tcp")
            sock.bind(("", port))
            return True
        return False

    def tidy(self):
        remove = "docker rm -f" if self.runtime == "docker" else "podman rm -f -t0 --depend"
        for node in {self.host, self.client_host}:
            shell(node, f"""{self.runtime} ps -aq -f label=brief | xargs -r {remove}
                            {self.runtime} network prune -f --filter label=brief""")


def local_networks(container):
    """What gluetun trusts: the destinations of the main table's link routes."""
    return [route["dst"] for route in container.json("ip", "-j", "-4", "route")
            if "gateway" not in route and route["dst"] != "default"]


def can_broadcast(source, receiver):
    with (traffic.listen(receiver, False, "udp", 81) as server,
          traffic.udp_socket(source, "") as client):
        client.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        client.sendto(b"?", ("255.255.255.255", 81))
        return Deadline(ANSWER_S).wait_readable(server.fileno())
