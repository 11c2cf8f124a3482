# SPDX-License-Identifier: Apache-2.0
"""`weftctl publish` fills in what it can know, and notices the usual mistakes."""

import select

import pytest

from wefttest import Cluster, names, traffic

pytestmark = [pytest.mark.story, pytest.mark.cores(0.3)]


@pytest.fixture(scope="module")
def node():
    with Cluster(1) as cluster:
        only = cluster.nodes[0]
        only.gitea = names.add_container(only, "gitea-server-1", "gitea_gitea", "alias.weft/gitea")
        only.others = [names.add_container(only, f"db-{network}", network, "alias.weft/db")
                       for network in ("gitea_gitea", "shop")]
        with traffic.listen(only.gitea, False, "tcp", 3000) as only.server:
            yield only


def publish(node, *words):
    done = node.weftctl("publish", *words, check=False)
    return done.returncode, done.stdout + done.stderr


def targets(node):
    return {one["ports"]: one["target"]
            for one in node.weftctl_json("publish", "list")["publications"]}


def test_name_is_enough(node):
    code, text = publish(node, "443:3000", "gitea")
    assert code == 0 and "now leads to gitea-server-1" in text and "listens" not in text
    assert not select.select([node.server], [], [], 0)[0], "the server has seen the check"


def test_choices_are_listed(node):
    code, text = publish(node, "5432", "db")
    assert code != 0 and "gitea_gitea" in text and "shop" in text
    assert "no container is called gtea" in publish(node, "80", "gtea")[1]
    assert list(targets(node)) == ["443:3000"]


def test_closed_port_is_named(node):
    assert "nothing listens on port 8000 in gitea-server-1" in publish(node, "8000", "gitea")[1]
    trace = node.weftctl("trace", "db-gitea_gitea", "gitea-server-1", "8000")
    assert " ".join(trace.split()).endswith("but nothing listens on port 8000 in gitea-server-1")
    assert "passes all rules" in node.weftctl("trace", "db-gitea_gitea", "gitea-server-1", "-v")


def test_only_a_typo_is_replaced(node):
    assert publish(node, "80", "gtea", "--network=gitea_gitea")[0] == 0
    assert "replaces the target gtea" in publish(node, "80:3000", "gitea")[1]
    assert "already published" in publish(node, "80", "db", "--network=shop")[1]
    assert set(targets(node).values()) == {"gitea"}


def test_exit_without_a_container_is_named(node):
    node.weftctl("route", "add", "default", "--network=shop,turn")
    assert "through n1 for shop,turn; nothing runs in turn" in node.weftctl("status")


@pytest.mark.parametrize(("command", "things"), [("publish list", 2), ("names", 3)])
def test_one_line_for_each_thing(node, command, things):
    publish(node, "10000-10100/udp,20000-20100/udp", "a-service-with-a-long-name",
            "--network=a_network_with_a_long_name")
    screen = node.run("script", "-qec", f"stty cols 80; weftctl {command}", "/dev/null")
    assert len(screen.splitlines()) == 1 + things, screen


def test_typo_keeps_its_port_if_the_correction_fails(node):
    assert publish(node, "90,91", "later", "--network=shop")[0] == 0
    with traffic.listen(node, False, "tcp", 92):
        assert "nothing was published" in publish(node, "90,92", "gitea")[1]
    assert "already published" in publish(node, "90,443", "db", "--network=shop")[1]
    assert [set(ports.split(",")) for ports, target in targets(node).items()
            if target == "later"] == [{"90", "91"}]
