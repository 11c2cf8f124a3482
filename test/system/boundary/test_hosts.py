# SPDX-License-Identifier: Apache-2.0
"""A host's services and host ports are closed to other nodes and their containers, until a manager
opens them and the host's root agrees."""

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
        wait_open(Dial(n1, n2, "icmp", n2.overlay_address()), Dial(n2, made.db))
        yield made


def to_host(source, node):
    return [Dial(source, node, what, address) for what in ("tcp/22", "udp/7")
            for address in (node.overlay_address(), dual.node_address(node))]


def wait_closed(source, node):
    wait_until(lambda: not traffic.answered(to_host(node, node), to_host(source, node))
               & {dial.name for dial in to_host(source, node)} or NotYet("open"), 30,
               f"{node.name} to close")


def to_host_port(source, rig):
    return Dial(source, rig.db, "tcp/8080", rig.n2.overlay_address())


def test_other_host_is_closed(rig):
    overlay = rig.n2.overlay_address()
    assert_verdicts(
        refused=[*to_host(rig.blog, rig.n2), *to_host(rig.n1, rig.n2), to_host_port(rig.blog, rig),
                 to_host_port(rig.n1, rig)],
        allowed=[*to_host(rig.blog, rig.n1), Dial(rig.blog, rig.n2, "icmp", overlay),
                 Dial(rig.n1, rig.n2, "icmp", overlay), Dial(rig.blog, rig.n2, "tcp/22"),
                 Dial(rig.blog, rig.db, "tcp/8080", rig.n2.address)])


def test_host_reaches_only_the_network_weft_elsewhere(rig):
    common, plain = add_container(rig.n2, "common", "weft"), rig.n2.pod("plain").attach()
    wait_open(Dial(rig.n1, common), Dial(rig.n1, plain), Dial(rig.n1, rig.blog))
    assert_verdicts(refused=[Dial(rig.n1, rig.db), Dial(rig.n1, rig.db, address=rig.db.address6)])


def test_host_that_masquerades_everything_opens_no_other(rig):
    access.offer(rig.n1, [rig.n2], "route", "add", "n2", "--node=n1")
    wait_open(*to_host(rig.n1, rig.n2))
    rig.n1.nft(MASQUERADE_ALL)
    assert_verdicts(refused=to_host(rig.blog, rig.n2), allowed=to_host(rig.n1, rig.n2)[:2])
    rig.n1.nft("delete table inet careless")
    rig.n1.weftctl("route", "remove", "n2")
    wait_closed(rig.n1, rig.n2)


def test_host_opens_to_another_in_one_direction_and_only_with_agreement(rig, screen):
    asked = rig.n1.weftctl("route", "add", "n2", "--node=n1", check=False)
    screen(asked.stderr + asked.stdout, "asked")
    for node in rig.n1, rig.n2:
        node.agent.wait_code("waiting")
    screen(rig.n1.weftctl("route", "list"), "waiting")
    assert "--yes" in rig.n2.weftctl_refusal("agree")
    assert_verdicts(refused=to_host(rig.n1, rig.n2))
    agreed = rig.n2.weftctl("agree", "--yes", check=False)
    screen(agreed.stderr + agreed.stdout, "agreed")
    wait_open(*to_host(rig.n1, rig.n2), to_host_port(rig.n1, rig))
    assert_verdicts(refused=[*to_host(rig.n2, rig.n1), *to_host(rig.blog, rig.n2)])
    rig.n2.weftctl("agree", "--withdraw")
    wait_closed(rig.n1, rig.n2)
    rig.n1.weftctl("route", "remove", "n2")


def test_trace_names_the_command_that_opens_the_host(rig):
    def run_advice(pod):
        report = tracing.trace(rig.n1, [pod.name, "n2", "udp/7"], "dropped",
                               (pod, rig.n2.overlay_address(), 7))
        assert report["next_node"] == "n1"
        access.offer(rig.n1, [rig.n2], *report["next"].split()[1:])
        wait_open(*to_host(pod, rig.n2))
    run_advice(rig.watcher)
    assert_verdicts(allowed=to_host(rig.watcher, rig.n2), refused=to_host(rig.blog, rig.n2))
    run_advice(rig.blog)
    assert_verdicts(allowed=to_host(rig.watcher, rig.n2))
    assert rig.n2.weftctl_json("route", "list")["open_hosts"] == [
        {"node": "n2", "scopes": "blog,metrics", "guests": "", "waits": False}]
    rig.n1.weftctl("route", "remove", "n2")
    wait_closed(rig.blog, rig.n2)


@pytest.mark.parametrize("rig", ["off"], ids=["tunnel"], indirect=True)
def test_trace_names_the_route_for_a_host_port_too(rig):
    assert "route add n2" in rig.n1.weftctl("trace", "blog", "n2", 8080, check=False).stdout


def test_explain_agrees(rig):
    def verdict(name):
        done = rig.n1.weftctl("policy", "explain", name, "n2", 22, "-o", "json", check=False)
        return json.loads(done.stdout)["verdict"]
    access.offer(rig.n1, [rig.n2], "route", "add", "n2", "--network=metrics")
    assert (verdict("watcher"), verdict("blog")) == ("allowed", "refused")
    rig.n1.weftctl("route", "remove", "n2")


def test_open_host_outlasts_its_agent_and_its_removal_cuts_connections(rig):
    access.offer(rig.n1, [rig.n2], "route", "add", "n2", "--network=metrics")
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
