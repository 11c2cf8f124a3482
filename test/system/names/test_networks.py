# SPDX-License-Identifier: Apache-2.0
"""A network is a boundary for packets. test/system/runtimes has the same with real runtimes."""

import json
import socket
from types import SimpleNamespace

import pytest

from wefttest import NotYet, dual, traffic, wait_until
from wefttest.layout import OUTSIDE
from wefttest.names import add_container, connect
from wefttest.policies import assert_ruleset_parses, load_policies, pods, policy, rule
from wefttest.traffic import Dial, Stream, assert_verdicts, wait_open

pytestmark = pytest.mark.cores(0.25)

ALLOW_ALL = {"apiVersion": "policy.networking.k8s.io/v1beta1", "kind": "ClusterNetworkPolicy",
             "metadata": {"name": "all"},
             "spec": {"tier": "Admin", "priority": 0, "subject": {"namespaces": {}},
                      "ingress": [{"action": "Accept", "from": [{"namespaces": {}}]}],
                      "egress": [{"action": "Accept", "to": [{"namespaces": {}}]}]}}
ONLY_WEB = policy("db", {"network.weft/shop": "", "name.weft/db": ""}, ns="default",
                  ingress=[rule([pods(**{"name.weft/web": ""})])])


@pytest.fixture(scope="module")
def cluster():
    with dual.DualCluster(2, default_via="eth0") as made:
        yield made


@pytest.fixture(scope="module")
def app(cluster):
    n1, n2 = cluster.nodes
    host_port = {"portMappings": [{"hostPort": 8080, "containerPort": 8080}]}
    made = SimpleNamespace(db=add_container(n1, "db", "shop", runtimeConfig=host_port),
                           web=add_container(n2, "web", "shop"),
                           near=add_container(n1, "near", "blog"),
                           far=add_container(n2, "far", "blog"))
    wait_open(Dial(made.web, made.db), Dial(made.web, made.db, address=made.db.address6),
              Dial(made.near, made.far))
    return made


def assert_apart(app):
    assert_verdicts(allowed=[Dial(app.web, app.db)],
                    refused=[Dial(source, app.db, what, address) for source in (app.near, app.far)
                             for what in ("tcp/80", "udp/53")
                             for address in (app.db.address, app.db.address6)])


def test_networks_are_apart(app):
    assert_apart(app)
    assert_ruleset_parses(app.db.node)


@pytest.mark.parametrize("family", ["address", "address6"])
@pytest.mark.parametrize("stranger", ["near", "far"])
def test_packets_without_a_conntrack_entry_stay_apart(app, stranger, family):
    """The same packet from the container's own network shows that it is able to arrive."""
    with traffic.listen(app.db, family == "address6", "udp", 7) as server:
        for source in (getattr(app, stranger), app.web):
            traffic.send_untracked(source, getattr(source, family), getattr(app.db, family), 7)
        assert traffic.receive(server, "web's packet")[1][0] == getattr(app.web, family)
        traffic.assert_silent(server)
    assert "dport=7 " not in app.db.node.run("conntrack", "-L")


def test_own_host_and_the_outside_stay_in_reach(cluster, app):
    n1, n2 = cluster.nodes
    assert_verdicts([Dial(n1, app.db), Dial(n1, app.db, address=app.db.address6),
                     Dial(app.db, n1, address=n1.overlay_address()),
                     Dial(app.db, cluster.outside, address=OUTSIDE)],
                    refused=[Dial(app.db, n2, address=n2.overlay_address()), Dial(n2, app.db),
                             Dial(n2, app.db, address=app.db.address6)])


def test_rig_does_not_take_a_timeout_for_an_answer(cluster, app):
    class HastyDial(Dial):
        def start(self):
            sock = traffic.new_socket(self.source, False, socket.SOCK_STREAM)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 1)
            sock.connect_ex((self.address, self.port))
            return sock
    n2 = cluster.nodes[1]
    assert not traffic.answered([HastyDial(app.db, n2, address=n2.overlay_address())], [], 2)


@pytest.mark.parametrize("what", ["tcp/80", "udp/80"])
def test_rig_takes_a_rejection_for_neither_verdict(cluster, app, what):
    nobody_listens = Dial(app.db, cluster.outside, what, cluster.nodes[0].overlay_address())
    is_open = Dial(app.db, cluster.outside, "icmp", OUTSIDE)
    assert not traffic.answered([nobody_listens], [], 0.5)
    assert nobody_listens.name in traffic.answered([is_open], [nobody_listens])


def test_host_port_is_open_to_other_networks(app):
    assert_verdicts([Dial(source, app.db, "tcp/8080", app.db.node.address)
                     for source in (app.near, app.far)])


def test_pod_without_a_network_is_on_weft(cluster, app):
    n1, n2 = cluster.nodes
    pod, container = n1.add_pod("cni"), add_container(n2, "plain", "weft")
    wait_open(Dial(pod, container), Dial(container, pod))
    assert_verdicts(refused=[Dial(pod, app.db), Dial(app.db, pod), Dial(app.web, pod)])


def test_internal_network_has_no_way_out(cluster, app):
    inner, peer = (add_container(node, "inner", "vault", "weft/internal") for node in cluster.nodes)
    ways_out = [Dial(inner, cluster.outside, address=OUTSIDE),
                Dial(inner, cluster.outside, address=dual.OUTSIDE),
                Dial(inner, app.db, "tcp/8080", app.db.node.address),
                Dial(peer, app.db, "tcp/8080", app.db.node.overlay_address())]
    app.db.node.weftctl("route", "add", app.db.node.name, "--network=blog,vault")
    wait_open(Dial(inner, peer), Dial(peer.node, peer))
    assert_verdicts(refused=ways_out)
    for container in inner, peer:
        connect(container, "blog")
    wait_open(*ways_out)
    app.db.node.weftctl("route", "remove", app.db.node.name)


def test_second_network_comes_and_goes(cluster, app):
    proxy = add_container(cluster.nodes[0], "proxy", "blog")
    second = connect(proxy, "shop")
    wait_open(Dial(proxy, app.web), Dial(proxy, app.far), Dial(app.web, proxy, "udp/53"),
              Dial(app.web, proxy, address=second))
    assert proxy.cni("DEL", CNI_IFNAME="eth1")[0] == 0
    assert_verdicts(allowed=[Dial(proxy, app.far)],
                    refused=[Dial(proxy, app.web), Dial(app.web, proxy)])


def test_boundary_holds_while_the_agents_restart(cluster, app):
    n1, n2 = cluster.nodes
    with Stream(app.web, app.db) as stream:
        n2.agent.kill()
        n1.agent.restart(kill=True, ready=False)
        n1.agent.wait_first_pass()
        assert_apart(app)
        n2.agent.restart()
        stream.wait_more(100)
        stream.assert_no_loss()


def test_policy_does_not_widen_a_network(cluster, app):
    load_policies(cluster.nodes, [ALLOW_ALL, policy("all", {}, [rule()], [rule()], "default")])
    assert_apart(app)


def test_policy_narrows_a_network_also_before_the_aliases_are_known(cluster, app):
    n1 = cluster.nodes[0]
    load_policies(cluster.nodes, [ONLY_WEB])
    job = add_container(n1, "job", "shop")
    perhaps_db = add_container(n1, "new1", "shop", "weft/incomplete")
    unconcerned = add_container(n1, "new2", "blog", "weft/incomplete")
    assert_verdicts(allowed=[Dial(app.web, app.db), Dial(perhaps_db, job),
                             Dial(app.near, unconcerned)],
                    refused=[Dial(job, app.db), Dial(job, perhaps_db)])


def test_explain_names_the_boundary(app):
    def explain():
        done = app.db.node.weftctl("policy", "explain", "far", "db.shop", 80, "-o", "json",
                                   check=False)
        return json.loads(done.stdout) if done.returncode == 3 else NotYet(done.stdout)
    assert wait_until(explain, 30, "a verdict")["ingress"]["reason"] == "other network"
