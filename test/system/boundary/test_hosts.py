# SPDX-License-Identifier: Apache-2.0
"""A container reaches the services of its own host, and those of another host only if a manager has
opened that host to its network."""

import json
from types import SimpleNamespace

import pytest

from wefttest import NotYet, access, dual, tracing, traffic, wait_until
from wefttest.names import add_container
from wefttest.routes import wait_device
from wefttest.traffic import Dial, assert_verdicts, wait_open

pytestmark = [pytest.mark.ci, pytest.mark.cores(0.25)]

MASQUERADE_ALL = """table inet careless {
    chain out { type nat hook postrouting priority srcnat; oifname != lo masquerade; }
}"""


@pytest.fixture(scope="module", params=["off", "auto"], ids=["tunnel", "native"])
def rig(request):
    with dual.DualCluster(2, [*dual.FLAGS, f"--native-routing={request.param}"]) as cluster:
        n1, n2 = cluster.nodes
        host_port = {"portMappings": [{"hostPort": 8080, "containerPort": 8080}]}
        made = SimpleNamespace(n1=n1, n2=n2, blog=add_container(n1, "blog", "blog"),
                               watcher=add_container(n1, "watcher", "metrics"),
                               db=add_container(n2, "db", "shop", runtimeConfig=host_port))
        wait_device(made.blog, made.db, "eth0" if request.param == "auto" else "weft-vx")
        wait_open(*to_host(n1, n2), Dial(made.blog, made.db, "tcp/8080", n2.overlay_address()))
        yield made


def to_host(source, node):
    return [Dial(source, node, what, address) for what in ("tcp/22", "udp/7")
            for address in (node.overlay_address(), dual.node_address(node))]


def wait_closed(source, node):
    wait_until(lambda: not traffic.answered(to_host(node, node), to_host(source, node))
               & {dial.name for dial in to_host(source, node)} or NotYet("open"), 30,
               f"{node.name} to close")


def test_other_host_is_closed(rig):
    overlay = rig.n2.overlay_address()
    assert_verdicts(refused=to_host(rig.blog, rig.n2), allowed=[
        *to_host(rig.blog, rig.n1), *to_host(rig.n1, rig.n2), Dial(rig.n2, rig.blog),
        Dial(rig.blog, rig.n2, "icmp", overlay), Dial(rig.blog, rig.db, "tcp/8080", overlay),
        Dial(rig.blog, rig.n2, "tcp/22", rig.n2.address)])


def test_host_that_masquerades_everything_opens_no_other(rig):
    rig.n1.nft(MASQUERADE_ALL)
    assert_verdicts(refused=to_host(rig.blog, rig.n2),
                    allowed=[Dial(rig.blog, rig.db, "tcp/8080", rig.n2.overlay_address())])
    rig.n1.nft("delete table inet careless")


def test_trace_names_the_command_that_opens_the_host(rig):
    def run_advice(pod):
        report = tracing.trace(rig.n1, [pod.name, "n2", "udp/7"], "dropped",
                               (pod, rig.n2.overlay_address(), 7))
        assert report["next_node"] == "n1"
        rig.n1.run("sh", "-ec", report["next"])
        wait_open(*to_host(pod, rig.n2))
    run_advice(rig.watcher)
    assert_verdicts(allowed=to_host(rig.watcher, rig.n2), refused=to_host(rig.blog, rig.n2))
    run_advice(rig.blog)
    assert_verdicts(allowed=to_host(rig.watcher, rig.n2))
    assert rig.n2.weftctl_json("route", "list")["open_hosts"] == [
        {"node": "n2", "scopes": "blog,metrics"}]
    rig.n1.weftctl("route", "remove", "n2")
    wait_closed(rig.blog, rig.n2)


def test_trace_does_not_blame_the_host_for_a_host_port(rig):
    report = rig.n1.weftctl("trace", "blog", "n2", 8080, check=False).stdout
    assert "translated to" in report and "route add" not in report


def test_explain_agrees(rig):
    def verdict(name):
        done = rig.n1.weftctl("policy", "explain", name, "n2", 22, "-o", "json", check=False)
        return json.loads(done.stdout)["verdict"]
    rig.n1.weftctl("route", "add", "n2", "--network=metrics")
    assert (verdict("watcher"), verdict("blog")) == ("allowed", "refused")
    rig.n1.weftctl("route", "remove", "n2")


def test_open_host_outlasts_its_agent_and_its_removal_cuts_connections(rig):
    rig.n1.weftctl("route", "add", "n2", "--network=metrics")
    dial = Dial(rig.watcher, rig.n2, "tcp/9100", rig.n2.overlay_address())
    wait_open(dial)
    with traffic.Flows() as flows:
        flows.open(dial)
        rig.n2.agent.restart(kill=True)
        flows.wait_more([dial])
        flows.assert_none_lost([dial])
        rig.n1.weftctl("route", "remove", "n2")
        flows.assert_ended([dial])
    access.wait_no_leftovers([rig.n1, rig.n2])


@pytest.mark.parametrize("rig", ["off"], ids=["tunnel"], indirect=True)
def test_mistakes(rig, screen):
    for words in ("add n9 --network=shop", "add n2", "remove n2", "add 10.9.0.0/16 --network=shop"):
        screen(rig.n1.weftctl("route", *words.split(), check=False).stderr, words)
    assert "only a manager" in rig.n2.weftctl_refusal("route", "add", "n2", "--network=shop")
