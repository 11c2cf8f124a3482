# SPDX-License-Identifier: Apache-2.0
"""The record of what Weft does to a host's kernel, in five roles. It is in
test/screens/system/host, where a change to that can be reviewed as a difference. The kernel is
always the same, because Weft adapts its rules to what a kernel has. Each role must also bear
another program's mark bits, and a reload of the saved firewall."""

import subprocess

import pytest

from wefttest import (
    Cluster,
    NotYet,
    RigError,
    access,
    front,
    kernel_record,
    lines,
    policies,
    screens,
    traffic,
    wait_until,
)
from wefttest.kube.homes import Homes
from wefttest.lines import Cloud, Home
from wefttest.names import add_container
from wefttest.traffic import Dial

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900), pytest.mark.guest(kernel="6.12")]

NFT = "v1.0.6"  # Debian 12's


@pytest.fixture(scope="module", autouse=True)
def same_nft():
    if NFT not in subprocess.check_output(["nft", "--version"], text=True):
        pytest.skip(f"the record is in the words of nft {NFT}")


def note_sysctls(nodes):
    for node in nodes:
        node.sysctls_before = kernel_record.read_sysctls(node)


def assert_recorded(role, node, cluster, *places):
    """The agent may still be at work, so this waits for the state that the record has."""
    def read():
        return kernel_record.record(node, words, node.sysctls_before)

    def is_recorded():
        nonlocal parts
        parts = read()
        return {title: text or "\n" for title, text in parts.items()} == pinned or NotYet(role)
    lines.wait_well(cluster.nodes)
    node.agent.wait_fast_path()
    words, parts = kernel_record.Words(cluster.nodes, places), None
    test_file = screens.TESTS / f"system/host/{role}.py"
    pinned = screens.load(screens.path_for(test_file))
    try:
        wait_until(is_recorded, 10, "the recorded state", poll_s=1)
    except RigError:
        for title, text in parts.items():
            screens.compare(test_file, title, text)


def assert_bears_neighbours(nodes, works):
    with access.foreign_bits(nodes):
        works()
    for node in nodes:
        access.reload_saved_firewall(node)
    works()


def test_plain_host_and_multicast():
    with Cluster(2, start=False) as cluster:
        note_sysctls(cluster.nodes)
        cluster.start_agents()
        n1, n2 = cluster.nodes
        web, db = add_container(n1, "web", "shop"), add_container(n2, "db", "shop")
        traffic.wait_open(Dial(web, db))
        assert_recorded("plain-host", n1, cluster, web, db)
        assert_bears_neighbours(cluster.nodes, lambda: traffic.wait_open(Dial(web, db)))
        n1.weftctl("multicast", "on", "--network=shop")
        with access.join(web) as near, access.join(db) as far:
            access.wait_heard(web, far)
            access.wait_heard(db, near)
            assert_recorded("multicast", n1, cluster, web, db)
        with access.join(db) as far:
            assert_bears_neighbours(cluster.nodes, lambda: access.wait_heard(web, far))


def test_kubernetes_node():
    """n1 is public, and reaches n2, which is in a home, at that Node's own address."""
    with Homes(Cloud(), Home()) as net:
        note_sysctls(net.nodes)
        for node in net.nodes:
            net.start(node)
        n1, n2 = net.nodes
        db, web = net.add_pod(n1, "shop/db", app="db"), net.add_pod(n2, "shop/web", app="web")
        net.apply(policies.policy("db", {"app": "db"}, ns="shop", ingress=[
            policies.rule([policies.pods(app="web")], [policies.port(5432)])]))
        policies.wait_enforcement(n1)

        def works():
            traffic.wait_open(Dial(web, db, "tcp/5432"), Dial(db, n2))
        works()
        assert_recorded("kubernetes-node", n1, net, db, web)
        assert_bears_neighbours(net.nodes, works)


class Visited(front.Visited):
    def prepare(self, node):
        super().prepare(node)
        note_sysctls([node])


def test_home_and_public_node():
    """The containers have IPv6 too. n2's home also lends its LAN."""
    with Visited(Cloud(ipv6=True), Home(ipv6=True)) as net:
        cloud, home = net.nodes
        mail = add_container(home, "mail", "shop")
        for command in ("publish 25,80:8080,7000-7002/udp mail --network=shop via n1",
                        "route add default --network=shop",
                        "route add 192.168.1.0/24 via n2 --network=shop",
                        "route add n1 --network=shop"):
            access.offer(cloud, [home], *command.split())
        laptop = net.sites[-1].add_device(net.underlay.add_netns("laptop"), 60)
        access.start_client(laptop, cloud.weftctl("client", "add", "laptop", "--network=shop",
                                                  "--exit"))

        def works():
            traffic.wait_open(Dial(net.visitor, mail, "tcp/25", cloud.address), Dial(laptop, mail),
                              Dial(mail, net.router, "tcp/80", f"{lines.PUBLIC}.1"))
        works()
        assert_recorded("home", home, net, mail, laptop)
        assert_recorded("public-node", cloud, net, mail, laptop)
        assert_bears_neighbours(net.nodes, works)
