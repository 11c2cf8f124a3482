# SPDX-License-Identifier: Apache-2.0
"""What weft-dns answers, and to whom. The server for outside names is a fake, which gives its own
address for each name."""

import ipaddress
import json
import pathlib
import re
import select
from types import SimpleNamespace

import pytest

from wefttest import dual, traffic
from wefttest.names import (
    FOR_HOSTS,
    GATEWAY,
    add_container,
    answer_to,
    ask,
    ask_musl,
    assert_burst_answered,
    connect,
    outside_server,
    own_resolv_conf,
    query_for,
    server_socket,
    use_servers,
    wait_answer,
)
from wefttest.policies import block, load_policies, pods, policy, rule

pytestmark = pytest.mark.cores(0.15)

DB = "alias.weft/db"


@pytest.fixture(scope="module")
def cluster():
    with dual.DualCluster(2, dual.FLAGS) as made:
        for node in made.nodes:
            own_resolv_conf(node)
        yield made


@pytest.fixture(scope="module")
def app(cluster):
    n1, n2 = cluster.nodes
    made = SimpleNamespace(db=add_container(n2, "shop-db-1", "shop_default", DB),
                           blog_db=add_container(n2, "blog-db-1", "blog", DB),
                           web=add_container(n1, "web", "shop_default"))
    wait_answer(n1, "db.blog.weft", [made.blog_db.address], server=FOR_HOSTS)
    return made


def reverse(address):
    return ipaddress.ip_address(address).reverse_pointer


@pytest.mark.parametrize("tcp", [False, True], ids=["udp", "tcp"])
@pytest.mark.parametrize("name", ["db", "DB", "shop-db-1", "db.shop_default", "db.weft",
                                  "db.shop_default.weft"])
def test_container_finds_its_own_database(app, name, tcp):
    assert ask(app.web, name, tcp=tcp) == [app.db.address]


def test_other_types(app):
    assert ask(app.web, "db", "AAAA") == [app.db.address6]
    assert ask(app.web, "db", "MX") == []
    for address in (app.db.address, app.db.address6):
        assert ask(app.web, reverse(address), "PTR") == ["shop-db-1.shop_default.weft."]


def test_other_network_is_invisible(app):
    assert ask(app.web, "db.blog.weft") == ask(app.web, "blog-db-1.weft") == "NXDOMAIN"
    assert ask(app.web, reverse(app.blog_db.address), "PTR") == "NXDOMAIN"


def test_nodes_have_names(app):
    address = app.db.node.overlay_address()
    assert ask(app.web, "n2.node.weft") == [address]
    assert ask(app.web, reverse(address), "PTR") == ["n2.node.weft."]


def test_host_gets_only_full_names(app):
    for name in ("db", "db.blog", "example.org"):
        assert ask(app.web.node, name, server=FOR_HOSTS) == "REFUSED"


def test_other_machines_get_no_answer(cluster):
    n1, n2 = cluster.nodes
    for source, address in ((cluster.router, n1.address), (n2, n1.overlay_address())):
        before = sum(n1.drop_counters().values())
        source.run("bash", "-c", f"echo >/dev/udp/{address}/785")
        assert sum(n1.drop_counters().values()) == before + 1


def test_query_without_a_conntrack_entry_is_dropped_too(app):
    node = app.web.node
    before = sum(node.drop_counters().values())
    traffic.send_untracked(app.db, app.db.address, node.overlay_address(), 785)
    assert sum(node.drop_counters().values()) == before + 1


def test_network_called_node_hides_no_node(app):
    node = app.web.node
    impostor = add_container(node, "n1", "node")
    wait_answer(impostor, "n1", [impostor.address])
    assert ask(node, "n1.node.weft", server=FOR_HOSTS) == [node.overlay_address()]


def test_name_with_a_dot_stands_for_no_other_network(app):
    node = app.web.node
    impostor = add_container(node, "mail.blog", "weft")
    node.add_pod("example", ns="org")
    wait_answer(impostor, "example.org.weft", [node.pods["example"].address])
    assert ask(node, "mail.blog.weft", server=FOR_HOSTS) == "NXDOMAIN"
    with outside_server(node, "127.0.0.2"):
        assert ask(impostor, "example.org") == ["127.0.0.2"]


def test_alias_holds_only_on_its_network(app):
    proxy = add_container(app.web.node, "proxy", "shop_default")
    connect(proxy, "blog", "alias.weft/gate")
    wait_answer(app.blog_db, "gate", [proxy.address])
    wait_answer(proxy, "db.blog", [app.blog_db.address])
    assert ask(app.web, "gate.weft") == "NXDOMAIN"


def test_long_answer_needs_tcp(app):
    many = [add_container(app.web.node, f"r{i}", "shop_default", "alias.weft/many")
            for i in range(18)]
    wait_answer(app.web, "many", sorted(pod.address6 for pod in many), kind="AAAA", tcp=True)
    assert ask(app.web, "many", "AAAA") == "TRUNCATED"


def test_outside_names_follow_the_hosts_servers(app):
    for address in ("127.0.0.2", "127.0.0.3"):
        with outside_server(app.web.node, address):
            assert ask(app.web, "example.org") == [address]


@pytest.mark.parametrize("tcp", [False, True], ids=["udp", "tcp"])
@pytest.mark.parametrize("name", ["example.org", "refused.example.org", "silent.example.org"])
def test_next_server_is_asked(app, name, tcp):
    """Nothing listens at the first address, and the last server has IPv6."""
    node = app.web.node
    with outside_server(node, "127.0.0.2"), outside_server(node, "::1", answers_all=True):
        node.run("tee", "/etc/resolv.conf", stdin="nameserver 127.0.0.9\nnameserver 127.0.0.2\n"
                 "nameserver ::1\noptions timeout:1 attempts:9\n")
        assert ask(app.web, name, tcp=tcp)[0] in (
            ("127.0.0.2", "0.0.0.1") if name == "example.org" else ("0.0.0.1",))


def test_silent_server_is_waited_for_only_once(app):
    """musl gives up after 5 s, or sooner if it is told to."""
    node, first, second = app.web.node, "127.0.0.4", "127.0.0.5"
    with outside_server(node, second):
        with server_socket(node, first):
            use_servers(node, FOR_HOSTS, first, second)
            assert ask_musl(app.web, "example.org") == second
            assert ask_musl(app.web, "example.org", options="timeout:3") == second
        with outside_server(node, first):
            use_servers(node, FOR_HOSTS, first, second)
            wait_answer(app.web, "example.org", [first])


def test_late_answer_restores_a_silent_server(app):
    """Otherwise a distant first server would lose its place for good, and its private names."""
    def query_at(server):
        return traffic.receive(server, "a query")

    def answer(server, query, sender):
        server.sendto(answer_to(query, server.getsockname()[0]), sender)
    node = app.web.node
    with (server_socket(node, "127.0.0.6") as far, server_socket(node, "127.0.0.7") as near,
          traffic.udp_socket(app.web, GATEWAY) as client):
        use_servers(node, "127.0.0.6", "127.0.0.7")
        client.sendto(query_for("example.org"), (GATEWAY, 53))
        answer(near, *query_at(near))
        traffic.receive(client, "the second server's answer")
        answer(far, *query_at(far))
        client.sendto(query_for("example.org"), (GATEWAY, 53))
        asked = query_at(far)
        assert not select.select([near], [], [], 1)[0], "the first server is still hurried"
        answer(far, *asked)
        assert traffic.receive(client, "an answer")[0].endswith(bytes([127, 0, 0, 6]))


def test_burst_of_queries_is_answered(app):
    busy = add_container(app.web.node, "busy", "shop_default")
    with server_socket(busy.node, "127.0.0.8") as upstream:
        use_servers(busy.node, "127.0.0.8")
        wait_answer(busy, "db", [app.db.address])
        assert_burst_answered(busy, upstream, 1000, at_once=1000)
    busy.remove()


def test_failure_of_all_servers_is_reported(app):
    with outside_server(app.web.node, "127.0.0.2"):
        assert ask(app.web, "refused.example.org") == "SERVFAIL"


def test_alias_that_hides_a_name_on_the_internet_is_shown(app, screen):
    node = app.web.node
    mirror = add_container(app.db.node, "mirror", "shop_default", "alias.weft/deb.example.net",
                           "alias.weft/cache.internal")
    wait_answer(app.web, "deb.example.net", [mirror.address])
    screen(node.weftctl("names", "shop_default").splitlines()[-1])
    events = node.weftctl("events")
    assert events.count("deb.example.net") == 1 and "cache.internal" not in events
    mirror.remove()


def test_container_that_may_send_nothing_out_gets_no_outside_names(app):
    node = app.web.node
    with outside_server(node, "127.0.0.2"):
        inner = add_container(node, "inner", "vault", "weft/internal")
        assert [ask(inner, "example.org"), ask(inner, "inner")] == ["NXDOMAIN", [inner.address]]
        for peer, answer in ((pods(), "NXDOMAIN"), (block("192.0.2.0/24"), ["127.0.0.2"])):
            load_policies([node], [policy("web", {}, egress=[rule([peer])], ns="default")])
            wait_answer(app.web, "example.org", answer)
            assert ask(app.web, "db") == [app.db.address]
    load_policies([node], [])


def test_pass_for_one_network_does_not_hide_a_later_accept(app):
    node, deny_all = app.web.node, policy("web", {}, egress=[], ns="default")
    admin = {"apiVersion": "policy.networking.k8s.io/v1beta1", "kind": "ClusterNetworkPolicy",
             "metadata": {"name": "internet"},
             "spec": {"tier": "Admin", "priority": 1, "subject": {"namespaces": {}}, "egress": [
                 {"action": "Pass", "to": [{"networks": ["10.0.0.0/8"]}]},
                 {"action": "Accept", "to": [{"networks": ["0.0.0.0/0"]}]}]}}
    with outside_server(node, "127.0.0.2"):
        for policies, answer in (([deny_all], "NXDOMAIN"), ([deny_all, admin], ["127.0.0.2"])):
            load_policies([node], policies)
            wait_answer(app.web, "example.org", answer)
    load_policies([node], [])


def test_weftctl_speaks_of_containers(app, screen):
    node = app.db.node
    listed = node.weftctl_json("names", "blog")["containers"][0]
    assert (listed["names"], listed["address"]) == (["blog-db-1", "db"], app.blog_db.address)
    assert app.blog_db.address in node.weftctl("who", "db.blog")
    screen(re.sub(r"10\.[\d.]+", "ADDRESS", node.weftctl_refusal("who", "db")))
    screen(node.weftctl_refusal("policy", "apply", "-",
                                stdin=json.dumps(policy("db", {}, [], ns="blog"))), "namespace")


def test_server_has_no_rights(cluster):
    pid = re.search(r"pid=(\d+)", cluster.nodes[0].run("ss", "-Hlunp", "sport", "785"))[1]
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    assert "Uid:\t65534" in status and f"CapPrm:\t{0:016}" in status


def test_names_outlive_the_agent(app):
    app.web.node.agent.kill()
    assert ask(app.web, "db") == [app.db.address]
    app.web.node.agent.restart()


def test_dead_node_leaves_a_name_that_a_live_one_has(cluster, app):
    """This ends n2, so it comes last."""
    n1, n2 = cluster.nodes
    new = add_container(n1, "shop-db-2", "shop_default", DB)
    wait_answer(app.web, "db", sorted([new.address, app.db.address]))
    cluster.power_off(n2)
    wait_answer(app.web, "db", [new.address])
    assert ask(app.web, "shop-db-1") == [app.db.address]
    n1.agent.wait_status(lambda status: "shop-db-1" in status["verdict"], "the loss")
