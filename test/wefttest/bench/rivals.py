# SPDX-License-Identifier: Apache-2.0
"""Real rivals for test/bench/dataplane, each with its default settings on a pair of its own. Only
flannel has a Service. WireGuard, Nebula and Tailscale connect the nodes themselves."""

import contextlib
import json
import os
import shutil
import subprocess

from weftbuild.archive import write_image
from wefttest import NotYet, RigError, wait_until
from wefttest.bench.shapes import ACROSS, LOCAL, Path, node_path, pod_paths
from wefttest.etcd import find_program
from wefttest.kube import cache, groups
from wefttest.place import child_of
from wefttest.runtimes import engine, plugins, releases
from wefttest.runtimes.plugins import shell

DOCKER_SETUP = """
mkdir -p /var/tmp/upper /var/tmp/work /run/home
mount -t overlay -o lowerdir=/etc,upperdir=/var/tmp/upper,workdir=/var/tmp/work x /etc
mount -t tmpfs x /opt
"""
# As in flannel's manifest, but with the plugins' files out of this machine's way.
FLANNEL_NETWORK = {"Network": "10.244.0.0/16", "Backend": {"Type": "vxlan"}}
FLANNEL_CNI = {"cniVersion": "0.3.1", "name": "cbr0", "type": "flannel",
               "delegate": {"hairpinMode": True, "isDefaultGateway": True},
               "dataDir": "/run/cni/flannel", "ipam": {"dataDir": "/run/cni/networks"}}


def built(directory, option):
    if not os.path.isdir(directory):
        raise RigError(f"{os.path.basename(directory)} is not built: run {cache.COMMAND} {option}")
    return directory


def start(rig, node, *argv):
    """Returns the id of the process, which ends with the node."""
    with open(f"{rig.logs}/{node.name}-{os.path.basename(argv[0])}.log", "ab") as log:
        return node.popen(*argv, stdout=log, stderr=log).pid


def wait_success(place, *argv):
    def attempt():
        done = place.run(*argv, check=False)
        return NotYet(done.stdout + done.stderr) if done.returncode else done
    return wait_until(attempt, 60, " ".join(argv), poll_s=0.2).stdout


def require_tun(node):
    if not os.path.exists("/dev/net/tun"):
        node.run("modprobe", "tun")


def vpn_address(node):
    return f"100.64.0.{node.number}"


def vpn_paths(first, second, agents=()):
    wait_success(first, "ping", "-c1", "-W1", vpn_address(second))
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
        require_tun(node)
        agents.append(start(rig, node, f"{programs}/nebula", "-config", "/run/nebula.yml"))
    yield vpn_paths(*pair, tuple(agents))


def start_tailscale(rig, nodes):
    """The first node also runs the servers. Returns the command, and the ids of the daemons."""
    programs, first = built(cache.tailscale(), "--tailscale"), nodes[0]
    command, agents = f"{programs}/tailscale", []
    start(rig, first, f"{programs}/control", first.address)
    for node in nodes:
        require_tun(node)
        # The port is that of its package. With a random one, it tells a wrong one for IPv6.
        agents.append(start(rig, node, f"{programs}/tailscaled", "--statedir=/run/tailscale",
                            "--state=mem:", "--no-logs-no-support", "--port=41641"))
        # The nodes share this machine's /etc/resolv.conf.
        wait_success(node, command, "up", f"--login-server=http://{first.address}",
                     "--accept-dns=false")
    return command, tuple(agents)


@contextlib.contextmanager
def tailscale(rig):
    """The coordination server's time does not count, since users do not run it."""
    first, second = pair = rig.add_pair()
    command, agents = start_tailscale(rig, pair)
    address = second.run(command, "ip", "-4").strip()
    wait_success(first, command, "ping", "--until-direct", address)
    yield {ACROSS: node_path(first, second, address, agents)}


def add_flannel_pod(node, name, programs):
    pod = node.pod(name)
    result = node.run(f"{programs}/flannel", stdin=json.dumps(FLANNEL_CNI),
                      env=pod.cni_env("ADD", CNI_PATH="/usr/lib/cni"))
    pod.address = json.loads(result)["ips"][0]["address"].split("/")[0]
    return pod


@contextlib.contextmanager
def flannel(rig):
    """etcd stands where Kubernetes' API server would, and its time does not count."""
    programs = built(cache.peers(), "--peers")
    first, second = pair = rig.add_pair()
    store, agents = f"http://{first.address}:2379", []
    start(rig, first, find_program("etcd"), "--data-dir=/run/etcd", f"--listen-client-urls={store}",
          f"--advertise-client-urls={store}")
    wait_success(first, find_program("etcdctl"), f"--endpoints={store}", "put",
                 "/coreos.com/network/config", json.dumps(FLANNEL_NETWORK))
    for node in pair:
        node.sysctl("net/ipv4/ip_forward", 1)
        node.run("modprobe", "br_netfilter", check=False)  # flanneld does not start without it
        agents.append(start(rig, node, f"{programs}/flanneld", "--ip-masq", "--iface=eth0",
                            f"--etcd-endpoints={store}"))
        wait_success(node, "test", "-e", "/run/flannel/subnet.env")
    client, beside, remote = (add_flannel_pod(node, name, programs)
                              for node, name in zip((first, first, second), "abc"))
    wait_success(client, "ping", "-c1", "-W1", remote.address)
    yield pod_paths(client, beside, remote, tuple(agents))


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
