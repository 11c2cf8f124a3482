# SPDX-License-Identifier: Apache-2.0
"""What the user of a Docker host reads, with one container on two networks."""

import re

import pytest

from wefttest import Cluster, metrics
from wefttest.names import add_container, connect
from wefttest.policies import load_policies, policy
from wefttest.traffic import Dial, wait_open

pytestmark = [pytest.mark.story, pytest.mark.cores(0.15)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, [metrics.OPEN]) as made:
        n1, n2 = made.nodes
        web = add_container(n1, "blog-web-1", "blog_front", "alias.weft/web")
        connect(web, "blog_back", "alias.weft/web")
        add_container(n1, "stranger", "shop")
        wait_open(Dial(web, add_container(n2, "blog-db-1", "blog_back", "alias.weft/db")))
        yield made


def masked(text):
    return re.sub(r" +", " ", re.sub(r"10\.[\d.]+|wf[0-9a-f]+|\d+ s\b", "*", text))


def test_container_has_one_row(cluster, screen):
    screen(masked(cluster.nodes[0].weftctl("names")))
    listed = cluster.nodes[0].weftctl("pods")
    assert "CONTAINER" in listed and listed.count("blog-web-1") == listed.count("  also ") == 1


def test_containers_are_counted(cluster):
    assert "2 containers here" in masked(cluster.nodes[0].weftctl("status"))


def test_trace_names_the_missing_network(cluster, screen):
    screen(cluster.nodes[0].weftctl("trace", "stranger", "blog-web-1", "80",
                                    check=False).stdout.splitlines()[0])


def test_policy_needs_no_prefixes(cluster, screen):
    back = {"network.weft/blog_back": ""}
    load_policies(cluster.nodes[:1], [
        policy("deny-learned-blog-back", back, [], ns="default"),
        policy("learned-blog-db", back | {"name.weft/db": ""}, [], ns="default")])
    screen(cluster.nodes[0].weftctl("policy"))


def test_page_says_how_to_reach_it(cluster, screen):
    screen(cluster.nodes[0].run("env", "SUDO_USER=ada", "weftctl", "page"))


def test_fault_speaks_of_containers(cluster, screen):
    n1, n2 = cluster.nodes
    cluster.power_off(n1)
    n2.agent.wait_code("leader-missing")
    screen(re.sub(r"\d\d:\d\d", "TIME",
                  n2.weftctl("status", check=False).stdout.partition("\n  next")[0]))
