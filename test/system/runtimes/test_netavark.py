# SPDX-License-Identifier: Apache-2.0
"""The podman of Debian 13 with Weft's plugin on two nodes: the guide, options, policies, refusals,
and the agent killed."""

import ipaddress
import json

import pytest

from wefttest import step, wait_until
from wefttest.layout import TOOLS
from wefttest.runtimes import books, plugins, releases
from wefttest.runtimes.plugins import SERVER, fetch, must_refuse, must_resolve, shell, type_guide

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(400)]

MAC = "02:11:22:33:44:55"
# crun refuses hybrid control groups. The default limits need CAP_SYS_RESOURCE.
SETUP = f"""
rm -rf /etc/containers; mkdir /etc/containers; cd /etc/containers
echo '{{"default": [{{"type": "insecureAcceptAnything"}}]}}' >policy.json
cat >containers.conf <<END
containers.default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "{TOOLS}/runc"
conmon_path = ["{TOOLS}/conmon"]
helper_binaries_dir = ["{TOOLS}"]
cgroup_manager = "cgroupfs"
events_logger = "none"
END
echo 'storage = {{driver = "vfs", runroot = "/run/c", graphroot = "/var/lib/c"}}' >storage.conf
podman load -i {plugins.IMAGE}
"""


def inspect(node, name, ports=()):
    found, = json.loads(shell(node, f"podman inspect {name}"))
    network, = found["NetworkSettings"]["Networks"].values()
    pod = books.Attached(node, found["NetworkSettings"]["SandboxKey"], name, found["Id"],
                         network["IPAddress"], ports)
    pod.host_name, pod.mac = found["Config"]["Hostname"], network["MacAddress"]
    return pod


def run(node, name, options):
    shell(node, f"podman run -d --name {name} {options} {SERVER}")
    return inspect(node, name)


def check_refusals(node):
    for option in ("--subnet 10.9.0.0/24", "--internal", "--ipv6", "--ipam-driver dhcp",
                   "--interface-name br0", "--route 10.9.0.0/24,10.9.1.1", "--dns 10.9.0.1"):
        must_refuse(node, f"podman network create -d weft {option} x",
                    f"honour {option.split()[0]}")
    must_refuse(node, "podman network create -d weft -o mtu=9 x", "honour mtu")
    for option, words in ((":a=b", "honour a"), (":label.a=/", "honour label.a"),
                          (" --ip 172.16.0.9", "10.32.0.0/12")):
        must_refuse(node, f"podman run --rm --network weft{option} {SERVER}", words)


def check_ipv6_only(node, friend):
    node.agent.stop()
    node.agent.start(*("v6" if word == "v4,v6" else word for word in node.agent.options))
    node.agent.wait_ready()
    wait_until(lambda: not plugins.resolve(node, "web.weft"), 20, "names without IPv4")
    assert type_guide(node, "podman run --rm") == friend.host_name, "the answer over IPv6"


def check_rootless(node):
    """The cache may lie in root's home, so an open directory is mounted over that."""
    cache = releases.directory("trixie")
    must_refuse(node, f"""mount --bind {cache} /mnt; mount -t tmpfs open /root
        mkdir -p {cache}; mount --bind /mnt {cache}; install -d -o nobody /tmp/user; cd /tmp/user
        HOME=$PWD XDG_RUNTIME_DIR=$PWD setpriv --reuid=nobody --regid=nogroup --clear-groups \
            podman network create -d weft x""", "honour rootless podman")


def test_netavark():
    with plugins.Cluster("trixie", ("--families", "v4,v6")) as cluster:
        n1, n2 = cluster.nodes
        for node in cluster.nodes:
            shell(node, SETUP)
            type_guide(node, "podman network create")
        step(shell(n1, "podman --version"))
        type_guide(n1, "podman run -d")
        web = inspect(n1, "web", [(8080, "tcp")])
        must_resolve(cluster.nodes, "web.weft", [web])
        assert type_guide(n2, "podman run --rm") == web.host_name, "the guide's answer"
        plugins.must_publish(cluster, n1, 8080, web.host_name)
        check_refusals(n1)

        wanted = str(ipaddress.ip_address(web.address) + 30)
        fixed = run(n1, "fixed", f"--network weft --ip {wanted} --mac-address {MAC} "
                                 "-p 9079-9080:79-80")
        assert (fixed.address, fixed.mac) == (wanted, MAC), "--ip and --mac-address"
        shell(n1, "podman network reload fixed")
        plugins.must_publish(cluster, n1, 9080, fixed.host_name)
        shell(n1, "podman network connect podman fixed")
        plugins.must_publish(cluster, n1, 9080, fixed.host_name)
        assert (shell(n2, "podman run --rm --network weft busybox wget -qO- fixed/hostname") ==
                fixed.host_name), "a short name, beside a bridge"
        shell(n1, "podman rm -f -t 0 fixed")
        must_resolve(cluster.nodes, "fixed.weft", [])
        books.must_agree(n1, [web])

        shell(n2, "podman network create -d weft -o label.app=friend friends")
        friend = run(n2, "friend", "--network friends --network-alias web")
        other = run(n2, "other", "--network friends:namespace=shop")
        must_resolve(cluster.nodes, "web.weft", [web, friend])
        must_resolve(cluster.nodes, "other.shop.weft", [other])
        said = shell(n2, "podman exec other nslookup web.weft")
        assert web.address in said and friend.address in said, said
        plugins.load_policy(n1)
        assert [fetch(pod, web.address) for pod in (friend, other)] == [web.host_name, ""], "policy"

        n1.agent.kill()
        shell(n1, "podman rm -f -t 0 web")
        must_refuse(n1, f"podman run --rm --network weft {SERVER}", "the agent is not running")
        n1.agent.start()
        books.must_agree(n1, [])
        check_ipv6_only(n1, friend)
        check_rootless(n1)
