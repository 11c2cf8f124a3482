# SPDX-License-Identifier: Apache-2.0
"""Real rivals for test/bench/dataplane, each with its default settings on a pair of its own. Their
nodes have no rules like kube-proxy's. WireGuard and Nebula connect the nodes themselves."""

import contextlib
import json
import os
import shutil
import subprocess

from weftbuild.archive import write_image
from wefttest import wait_until
from wefttest.bench.shapes import ACROSS, LOCAL, Path, node_path
from wefttest.kube import groups
from wefttest.place import child_of
from wefttest.runtimes import engine, plugins, releases
from wefttest.runtimes.plugins import shell

DOCKER_SETUP = """
mkdir -p /var/tmp/upper /var/tmp/work /run/home
mount -t overlay -o lowerdir=/etc,upperdir=/var/tmp/upper,workdir=/var/tmp/work x /etc
mount -t tmpfs x /opt
"""


def vpn_address(node):
    return f"100.64.0.{node.number}"


def vpn_paths(first, second, agents=()):
    wait_until(lambda: not first.run("ping", "-c1", "-W1", vpn_address(second),
                                     check=False).returncode, 60, "the VPN")
    return {ACROSS: node_path(first, second, vpn_address(second), agents)}


@contextlib.contextmanager
def wireguard(rig):
    pair = rig.add_pair()
    keys = {node: node.run("wg", "genkey") for node in pair}
    for node, peer in (pair, pair[::-1]):
        node.ip(f"link add wg0 up type wireguard\naddr add {vpn_address(node)}/24 dev wg0")
        node.run("wg", "set", "wg0", "listen-port", 51820, "private-key", "/dev/stdin",
                 "peer", node.run("wg", "pubkey", stdin=keys[peer]).strip(),
                 "endpoint", f"{peer.address}:51820", "allowed-ips", vpn_address(peer),
                 stdin=keys[node])
    yield vpn_paths(*pair)


@contextlib.contextmanager
def nebula(rig):
    def certify(*argv):
        subprocess.run([f"{programs}/nebula-cert", *argv], cwd=rig.tools, check=True)
    programs, pair = releases.programs("trixie"), rig.add_pair()
    anything = [{"port": "any", "proto": "any", "host": "any"}]
    certify("ca", "-name", "bench")
    agents = []
    for node, peer in (pair, pair[::-1]):
        certify("sign", "-name", node.name, "-ip", f"{vpn_address(node)}/24")
        files = {"ca": "ca.crt", "cert": f"{node.name}.crt", "key": f"{node.name}.key"}
        engine.write(node, "/run/nebula.yml", json.dumps({
            "pki": {name: f"{plugins.TOOLS}/{file}" for name, file in files.items()},
            "static_host_map": {vpn_address(peer): [f"{peer.address}:4242"]},
            "listen": {"port": 4242}, "firewall": {"inbound": anything, "outbound": anything}}))
        if not os.path.exists("/dev/net/tun"):
            node.run("modprobe", "tun")
        agents.append(node.popen(f"{programs}/nebula", "-config", "/run/nebula.yml",
                                 stdout=subprocess.DEVNULL).pid)
    yield vpn_paths(*pair, tuple(agents))


def start_container(node):
    """Returns its namespace and its address."""
    name = shell(node, "docker run -d --network bench busybox /bin/busybox httpd -f")
    settings = json.loads(shell(node, f"docker inspect {name}"))[0]["NetworkSettings"]
    inside = settings["SandboxKey"].removeprefix("/var")
    return (f"/proc/{child_of(node.engine.holder.pid)}/root{inside}",
            settings["Networks"]["bench"]["IPAddress"])


@contextlib.contextmanager
def swarm(rig):
    programs = releases.programs("trixie")
    first, second = pair = rig.add_pair()
    for name in os.listdir(programs):
        os.symlink(f"{programs}/{name}", f"{rig.tools}/{name}")
    write_image(f"{rig.tools}/busybox.tar", "docker.io/library/busybox:latest",
                {"/bin/busybox": shutil.which("busybox")})
    with contextlib.ExitStack() as stack:
        own_groups = groups.Groups(engine.GROUPS + rig.id)
        stack.callback(own_groups.remove)
        own_groups.make()
        for node in pair:
            node.engine = engine.Engine(node, own_groups)
            stack.callback(node.engine.end)
            node.engine.run("sh", "-ec", DOCKER_SETUP)
            plugins.start_dockerd(node)
        shell(first, f"docker swarm init --advertise-addr {first.address}\n"
                     "docker network create -d overlay --attachable bench")
        token = shell(first, "docker swarm join-token -q worker")
        shell(second, f"docker swarm join --token {token} {first.address}")
        (client, _), beside, remote = map(start_container, (first, first, second))
        agents = tuple(node.dockerd.process.pid for node in pair)
        yield {ACROSS: Path(client, *remote, agents), LOCAL: Path(client, *beside, agents)}
