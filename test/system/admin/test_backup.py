# SPDX-License-Identifier: Apache-2.0
"""The only manager is lost, and its files are restored on a new machine, as in
docs/operate/managers.md. The backup is from before any other node joined. Like homes, the other
nodes accept no connections, and have joined by name."""

import pytest

from wefttest import Cluster, doctors, wait_until
from wefttest.access import offer
from wefttest.ledger import DB_ONLY, assert_db_only_is_enforced
from wefttest.new_address import accept_no_connections, back_up, point_name, restore
from wefttest.policies import load_policies
from wefttest.traffic import Dial, wait_open

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.15)]

LAN = "192.168.1.0/24"


def settings_of(node):
    status = node.agent.status()
    return ([route["prefix"] for route in status["routes"]], len(status["multicast"]),
            node.weftctl_json("set"))


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, start=False, default_via="eth0") as made:
        n1, *homes = made.nodes
        n1.install("WEFT_NAME=cloud")
        n1.enrol("init")
        made.backup = back_up(n1)
        for home in homes:
            home.install()
            home.run("sh", "-ec", doctors.OWN_ETC)
            point_name(home, n1.address)
            home.enrol("join", "cloud", n1.invitation()[2])
            accept_no_connections(home)
        yield made


def test_restored_manager_waits_for_the_other_nodes(cluster, screen):
    n1, n2, n3 = cluster.nodes
    uid, saved = bytes.fromhex(n3.agent.status()["uid"]), n2.state_directory / "ledger-backup"
    wait_until(lambda: saved.exists() and uid in saved.read_bytes(), 30, "n2 to remember n3")
    n2.agent.stop()  # n2 misses these changes, and is the first to find the new machine.
    load_policies([n1, n3], [DB_ONLY])
    offer(n1, [n3], "route", "add", LAN, "via", "n3", "--network=shop")
    n1.weftctl("multicast", "on", "--network=shop")
    n1.weftctl("set", "max-blocks", "20")
    cluster.settings = settings_of(n1)
    n3.agent.wait_status(lambda _: settings_of(n3) == cluster.settings, "the last change")
    cluster.power_off(n1)
    new = restore(cluster.add_node(4), cluster.backup)
    status = new.agent.wait_status(lambda status: status["uptime_ms"] > 25000, "25 s alone")
    assert (status["state"], status["code"]) == ("waiting", "restored")
    assert "restored" in new.weftctl_refusal("token")
    screen(status["faults"][0]["next"])


def test_one_node_with_an_old_ledger_is_not_enough(cluster):
    _, n2, _, new = cluster.nodes
    point_name(n2, new.address)
    n2.agent.restart(ready=False)
    new.agent.wait_status(lambda status: "n3 may have" in str(status["faults"]), "the name of n3")
    new.agent.restart(ready=False)
    status = new.agent.wait_status(lambda status: status["uptime_ms"] > 25000, "25 s with n2")
    assert (status["state"], status["code"], status["connections_up"]) == ("waiting", "restored", 1)


def test_nothing_is_lost_once_the_name_points_at_the_new_machine(cluster):
    _, n2, n3, new = cluster.nodes
    point_name(n3, new.address)
    new.agent.wait_ready()
    new.agent.wait_status(lambda status: status["is_leader"], "the manager to lead again")
    assert settings_of(new) == cluster.settings
    assert_db_only_is_enforced(new)
    wait_open(Dial(new.add_pod("a"), n3.add_pod("b"), "tcp/80"))
    new.weftctl("set", "max-blocks", "21")


def test_reboot_is_no_restore(cluster):
    _, n2, n3, new = cluster.nodes
    for node in n3, new:
        cluster.power_off(node)
    cluster.power_on(new)
    new.agent.restart()
    new.weftctl("token")


def test_operator_ends_the_wait_for_a_node_that_is_gone(cluster):
    _, n2, _, old = cluster.nodes
    cluster.power_off(old)
    new = restore(cluster.add_node(5), cluster.backup)
    n2.weftctl("join", new.address, "--wait=15")
    new.agent.wait_code("restored")
    new.weftctl("leader", "move", "--force")
    new.agent.wait_ready()
    new.weftctl("forget", "n3", "--yes")


def test_reinstalled_machine_is_not_awaited_under_its_old_name(cluster):
    _, n2, _, _, old = cluster.nodes
    invitation = old.invitation()
    cluster.power_off(n2)
    n2.forget_disk()
    cluster.power_on(n2)
    n2.install()
    n2.enrol(*invitation)
    assert "n2.old-" in old.weftctl("peers")
    cluster.power_off(old)
    new = restore(cluster.add_node(6), cluster.backup)
    n2.weftctl("join", new.address, "--wait=15")
    new.agent.wait_ready(30)
