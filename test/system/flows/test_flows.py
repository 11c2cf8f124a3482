# SPDX-License-Identifier: Apache-2.0
"""weftctl flows, policy learn and policy try. The pods have the names and labels that Kubernetes
would give them, and a rule of the test stands in for kube-proxy."""

import json
import subprocess
from types import SimpleNamespace

import pytest

from wefttest import dual, flows, policies, traffic, wait_until
from wefttest.layout import OUTSIDE, UNDERLAY
from wefttest.names import add_container, connect
from wefttest.pod import cni_config
from wefttest.traffic import Dial, assert_verdicts, wait_open

pytestmark = [pytest.mark.ci, pytest.mark.cores(0.25)]

SERVICE = "10.96.0.9"


@pytest.fixture(scope="module")
def cluster():
    with dual.DualCluster(2, [*dual.FLAGS, f"--allow-from={UNDERLAY}.0/24"]) as made:
        made.wait_connected()
        yield made


def deploy(node, app, release="aa", ns="shop"):
    name = f"{app}-{release}-{node.name}xyz"
    config = cni_config(ns, app=app, version=release, **{"pod-template-hash": release})
    return node.pod(name).attach(config, CNI_ARGS=f"K8S_POD_NAMESPACE={ns};K8S_POD_NAME={name}")


@pytest.fixture(scope="module")
def world(cluster):
    n1, n2 = cluster.nodes
    return SimpleNamespace(n1=n1, n2=n2, web=deploy(n1, "web"), web2=deploy(n2, "web"),
                           db=deploy(n2, "db"), thief=deploy(n1, "thief", ns="blog"))


@pytest.fixture
def rig(cluster, world):
    for node in cluster.nodes:
        node.run("conntrack", "-F")
    flows.start_recording(cluster.nodes)
    yield world
    policies.load_policies([world.n1], [])


def test_ends_are_named(cluster, rig):
    rig.n1.nft("add table ip svc; add chain ip svc c { type nat hook prerouting priority -100; }\n"
               f"add rule ip svc c ip daddr {SERVICE} dnat to {rig.db.address}")
    assert_verdicts([Dial(rig.web, rig.db, "tcp/1", SERVICE), Dial(rig.web2, rig.db, "tcp/1"),
                     Dial(rig.web, rig.db, "udp/2", rig.db.address6),
                     Dial(rig.web, cluster.outside, "tcp/3", OUTSIDE),
                     Dial(rig.web, rig.n1, "tcp/4"), Dial(rig.n1, rig.db, "tcp/5"),
                     Dial(rig.n2, rig.db, "tcp/6"), Dial(rig.web, rig.db, "tcp/8", SERVICE)])
    assert traffic.is_reset(rig.thief, rig.db.address, 7)
    wanted = {"shop/web shop/db tcp/1 allowed", "shop/web shop/db udp/2 allowed",
              f"shop/web {OUTSIDE} tcp/3 allowed", "shop/web node n1 tcp/4 allowed",
              "node n1 shop/db tcp/5 allowed", "node n2 shop/db tcp/6 allowed",
              "blog/thief shop/db tcp/7 unanswered", "shop/web shop/db tcp/8 allowed"}
    assert flows.wait_for(rig.n2, *wanted) == wanted
    for words in (["--namespace=blog"], ["thief"], ["shop/db", "--verdict=unanswered"]):
        assert flows.read(rig.n1, *words) == {"blog/thief shop/db tcp/7 unanswered"}
    print(text := rig.n1.weftctl("flows"))
    assert "on 2 nodes; nothing was missed" in text
    policies.assert_ruleset_parses(rig.n1)


def test_older_connection_is_found(cluster, world):
    world.n1.weftctl("set", "flows", "off")
    with traffic.Flows() as pool:
        pool.open(Dial(world.web, world.db, "tcp/5432"))
        flows.start_recording(cluster.nodes)
        flows.wait_for(world.n2, "shop/web shop/db tcp/5432 allowed")


def test_scan_hides_nothing_and_is_counted(rig):
    traffic.send_datagrams(rig.thief, rig.db.address, range(10000, 16000))
    assert_verdicts([Dial(rig.web, rig.db), Dial(rig.thief, rig.web)])
    found = flows.wait_for(rig.n2, "shop/web shop/db tcp/80 allowed",
                           "blog/thief shop/web tcp/80 allowed")
    assert len(found) <= 256 + 2
    wait_until(lambda: rig.n2.weftctl_json("flows")["missed"] >= 6000 - 256, 30, "the count")
    assert "WARNING: watched for" in rig.n1.weftctl("policy", "learn", "shop")


def test_large_recording_comes_in_parts(rig):
    wanted = []
    for number in range(12):
        pod, ports = deploy(rig.n1, f"job{number}"), range(number + 1, 50000, 200 + number)
        assert_verdicts([Dial(pod, rig.db, f"tcp/{port}") for port in ports[:1]])
        flows.wait_for(rig.n1, f"shop/job{number} shop/db tcp/{ports[0]} allowed")
        traffic.send_datagrams(pod, rig.db.address, ports)
        wanted += [f"shop/job{number} shop/db udp/{port} unanswered" for port in ports]
    flows.wait_for(rig.n2, *wanted)
    file = rig.n1.state_directory / "flows"
    wait_until(lambda: file.exists() and file.stat().st_size > 8192, 30, "more than one answer")


def test_learned_policy_survives_a_rollout(cluster, rig):
    def needed(web, db):
        return [Dial(web, db, "tcp/5432"), Dial(web, cluster.outside, "udp/123", OUTSIDE),
                Dial(rig.thief, web), Dial(rig.n1, db, "tcp/9187")]
    assert_verdicts(needed(rig.web, rig.db))
    assert traffic.is_reset(rig.thief, rig.db.address, 22)
    flows.wait_for(rig.n1, "blog/thief shop/db tcp/22 unanswered",
                   "node n1 shop/db tcp/9187 allowed")
    print(learned := rig.n2.weftctl("policy", "learn", "shop"))
    assert "# left out: blog/thief -> shop/db tcp/22, unanswered" in learned
    print(rig.n1.weftctl("policy", "try", "-", stdin=learned))
    rig.n1.weftctl("policy", "apply", "-", stdin=learned)
    web, db = deploy(rig.n1, "web", "bb"), deploy(rig.n2, "db", "bb")
    wait_open(*needed(web, db))
    assert_verdicts(needed(web, db), [Dial(db, web), Dial(web, db), Dial(web, rig.thief),
                                      Dial(rig.thief, db, "tcp/22"), Dial(web, rig.web2)])
    flows.wait_for(rig.n1, "blog/thief shop/db tcp/22 refused shop/learned-db",
                   "shop/web shop/db tcp/5432 allowed shop/learned-db")


def test_deleted_pod_is_listed_by_its_address(rig):
    """In a rollout, kube-proxy sends a Service's clients to the old pod a moment too long."""
    policies.load_policies([rig.n1], [policies.policy(
        "web", {"app": "web"}, egress=[policies.rule([policies.pods(app="db")])], ns="shop")])
    old = deploy(rig.n1, "db", "dd")
    address = old.address
    wait_open(Dial(rig.web, old))
    old.detach()
    traffic.send_datagrams(rig.web, address, [9])
    flows.wait_for(rig.n1, f"shop/web {address} udp/9 refused shop/web")


def test_new_policy_is_named_at_once(rig):
    """Both replicas' flows usually fall into the same second, which was a tie."""
    assert_verdicts([Dial(rig.web, rig.db)])
    policies.load_policies([rig.n1], [policies.policy("all", {}, [policies.rule()], ns="shop")])
    wait_open(Dial(deploy(rig.n1, "web", "cc"), rig.db))
    flows.wait_for(rig.n1, "shop/web shop/db tcp/80 allowed shop/all")


def test_try_changes_nothing_and_fails_a_job(rig):
    assert_verdicts([Dial(rig.web, rig.db), Dial(rig.web, rig.web2)])
    flows.wait_for(rig.n1, "shop/web shop/db tcp/80 allowed", "shop/web shop/web tcp/80 allowed")
    file = json.dumps(policies.policy("none", {"app": "web"}, [], ns="shop"))
    report = rig.n2.weftctl_json("policy", "try", "-", stdin=file, code=3)
    assert flows.lines_of(report) == {"shop/web shop/web tcp/80 refused shop/none"}
    assert_verdicts([Dial(rig.web, rig.web2)])
    assert "stdin:1" in rig.n2.weftctl_refusal("policy", "try", "-",
                                               stdin=file.replace("ingress", "ingres"))


def test_many_outside_clients_become_one(cluster, rig):
    cluster.router.ip(f"route add {rig.web.address} via {rig.n1.address}")
    with traffic.listen(rig.web, False, "tcp", 443) as server:
        for number in range(100, 120):
            cluster.router.ip(f"""addr add {UNDERLAY}.{number} dev eth0
                route replace {rig.web.address} via {rig.n1.address} src {UNDERLAY}.{number}""")
            assert traffic.connect(cluster.router, rig.web.address, 443, server)
    assert len(flows.wait_for(rig.n1, "many addresses shop/web tcp/443 allowed")) == 17
    web, _ = rig.n1.weftctl_json("policy", "learn", "shop")["items"]
    outside = policies.block("0.0.0.0/0", "10.32.0.0/12", "169.254.0.0/16")
    assert web["spec"]["ingress"] == [{"from": [outside], "ports": [{"port": 443}]}]
    only_lan = policies.policy("lan", {}, [policies.rule([policies.block(f"{UNDERLAY}.0/24")])])
    del only_lan["metadata"]["namespace"]
    assert "many addresses" in rig.n1.weftctl("policy", "try", "-", "--namespace=shop", code=3,
                                              stdin=json.dumps(only_lan))


def test_compose_project(rig):
    def service(node, name, number=1):
        return add_container(node, f"app-{name}-{number}", "app_front", f"alias.weft/{name}")
    proxy, web = service(rig.n1, "proxy"), service(rig.n2, "web")
    connect(web, "app_back")
    job, next_job = (add_container(rig.n1, f"app-job-run-{n:012}", "app_back") for n in (1, 2))
    wait_open(Dial(proxy, web), Dial(job, web))
    flows.wait_for(rig.n1, "app/proxy app/web tcp/80 allowed",
                   "app/app-job-run app/web tcp/80 allowed")
    rig.n1.weftctl("policy", "apply", "-", stdin=rig.n1.weftctl("policy", "learn", "app"))
    second = service(rig.n1, "proxy", 2)
    wait_open(Dial(second, web), Dial(next_job, web))
    assert_verdicts([Dial(rig.web, rig.db)], [Dial(service(rig.n1, "new"), web), Dial(web, proxy)])


def test_host_port_stays_open_to_visitors_who_have_not_come_yet(cluster, rig):
    site = add_container(rig.n1, "site", "www", runtimeConfig={
        "portMappings": [{"hostPort": 8080, "containerPort": 80}]})
    idle = add_container(rig.n1, "idle", "www", runtimeConfig={
        "portMappings": [{"hostPort": 8081, "containerPort": 80}]})
    with traffic.listen(site, False, "tcp", 80) as server:
        assert traffic.connect(rig.n1, "127.0.0.1", 8080, server)
    flows.wait_for(rig.n1, "node n1 www/site tcp/80 allowed")
    learned = rig.n1.run("weftctl", "policy", "learn", "www", check=False)
    assert "www/site, ingress on port 80: all outside" in learned.stderr
    rig.n1.weftctl("policy", "apply", "-", stdin=learned.stdout)
    neighbour = add_container(rig.n1, "neighbour", "www")
    assert_verdicts([Dial(rig.n1, site)], [Dial(neighbour, site)])
    for container, port in ((site, 8080), (idle, 8081)):
        with traffic.listen(container, False, "tcp", 80) as server:
            assert traffic.connect(cluster.router, rig.n1.address, port, server)


def test_one_node_stands_for_all(rig):
    """The pod's own node needs no rule, but the next visitor may come through another one."""
    assert_verdicts([Dial(rig.n1, rig.web, "tcp/8443")])
    flows.wait_for(rig.n1, "node n1 shop/web tcp/8443 allowed")
    rig.n1.weftctl("policy", "apply", "-", stdin=rig.n1.weftctl("policy", "learn", "shop"))
    assert_verdicts([Dial(rig.n2, rig.web, "tcp/8443")], [Dial(rig.n2, rig.web, "tcp/8444")])


def test_follow(rig):
    process = rig.n2.popen("weftctl", "flows", "-f", "--verdict=allowed", stdout=subprocess.PIPE)
    for port in ("tcp/1", "tcp/2"):
        assert_verdicts([Dial(rig.web, rig.db, port)])
        assert traffic.wait_line(process, 30, "-f").endswith(f"web -> shop/db {port}: allowed")
    traffic.stop(process)


def test_off_leaves_nothing(cluster, rig):
    rig.n1.weftctl("set", "flows", "off")
    for node in cluster.nodes:
        wait_until(lambda node=node: "flows_" not in node.run("nft", "list", "ruleset") and
                   not (node.state_directory / "flows").exists(), 30, "the clean-up")
    assert "weftctl set flows on" in rig.n1.weftctl_refusal("flows")


def test_recording_survives_a_reboot(cluster, rig):
    assert_verdicts([Dial(rig.web2, rig.db)])
    before = flows.wait_for(rig.n1, "shop/web shop/db tcp/80 allowed")
    rig.n2.agent.stop()
    cluster.power_off(rig.n2)
    assert "n2 did not answer" in rig.n1.weftctl("flows")
    cluster.power_on(rig.n2)
    rig.n2.agent.start()
    flows.wait_for(rig.n1, *before)
