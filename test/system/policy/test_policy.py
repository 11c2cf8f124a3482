# SPDX-License-Identifier: Apache-2.0
"""Packets are judged as policy.md 2 says: in both directions and families, on one node, through the
tunnel and over native routes. A change ends running flows, and harms no allowed one."""

import select

import pytest

from wefttest import Deadline, dual, traffic, wait_until
from wefttest.layout import OUTSIDE
from wefttest.pod import cni_config
from wefttest.policies import (
    assert_ruleset_parses,
    block,
    load_policies,
    namespace,
    pods,
    policy,
    port,
    rule,
    wait_enforcement,
)
from wefttest.traffic import WAIT_S, Dial, assert_verdicts

pytestmark = pytest.mark.cores(0.15)

SERVICE, SERVICE6 = "10.96.0.7", "fd00:96::7"
CLOSED = policy("closed", {}, [], [])
JOBS = [policy("db", {"app": "db"}, [rule([pods(app="job")])]), policy("job", {"app": "job"}, [])]


@pytest.fixture(scope="module")
def cluster():
    """`db` and `web` are on n1. `far`, `other` and `guest` are on n2."""
    with dual.DualCluster(2, (*dual.FLAGS, "--native-routing=off")) as made:
        n1, n2 = made.nodes
        db = n1.add_pod("db", app="db")
        n1.add_pod("web", app="web", where="near")
        far = n2.add_pod("far", app="web", where="far")
        n2.add_pod("other", app="other", http=81)
        n2.pod("guest").attach(cni_config(ns="guests"), CNI_ARGS="")
        made.wait_connected()
        traffic.wait_open(*both(far, db))
        yield made


def pod_fixture(name):
    @pytest.fixture(name=name)
    def find(cluster):
        return next(node.pods[name] for node in cluster.nodes if name in node.pods)
    return find


db, web, far, other, guest = map(pod_fixture, ("db", "web", "far", "other", "guest"))


@pytest.fixture
def load(cluster):
    """load(*objects) replaces the policies. No agent may take such a change for damage."""
    def repairs():
        return [node.agent.count("kernel", "repaired") for node in cluster.nodes]

    def replace(*objects):
        load_policies(cluster.nodes, objects)
        for node in cluster.nodes:
            wait_enforcement(node)
    before = repairs()
    yield replace
    assert repairs() == before


def both(source, to, *whats):
    """In both families."""
    return [Dial(source, to, what, address) for what in whats or ["tcp/80"]
            for address in (to.address, to.address6)]


def at_node(pod, what):
    return [Dial(pod, pod.node, what, address)
            for address in (pod.node.overlay_address(), dual.node_address(pod.node))]


def policy_objects(node):
    return [item for item in node.weft_table() if "policy_" in str(item) or "gress" in str(item)]


def selected_pods(node):
    return [item["set"].get("elem") for item in node.weft_table()
            if item.get("set", {}).get("name", "").startswith("selected_pods")]


def is_readable(sock):
    return bool(Deadline(WAIT_S).wait_readable(sock.fileno()))


def test_no_policy_no_rules(db):
    assert policy_objects(db.node) == []


def test_egress(cluster, load, db, web, far, other):
    """A port's name is the peer's, a block is of one family, and ingress has its say too."""
    load(policy("web", {"app": "web"}, egress=[
             rule([pods(app="other"), pods(app="db")], [port("http")]),
             rule([block("0.0.0.0/0", "10.0.0.0/8")], [port(7, "UDP")])]),
         policy("db", {"app": "db"}, ingress=[]))
    web.ip("neigh flush dev eth0 nud all")  # now it must ask for its gateway
    assert_verdicts(
        allowed=[*both(web, other, "tcp/81"), Dial(web, cluster.outside, "udp/7", OUTSIDE),
                 *both(other, web, "tcp/7", "udp/7", "icmp"),
                 *both(web.node, web, "tcp/7", "udp/7", "icmp")],
        refused=[*both(web, other, "tcp/80", "udp/7", "icmp"), *both(web, db), *both(far, db),
                 Dial(web, cluster.outside, "udp/8", OUTSIDE), *at_node(web, "tcp/80"),
                 Dial(web, cluster.outside, "udp/7", dual.OUTSIDE)])


def test_service_is_judged_by_its_pod(load, db, web):
    """A pod may always reach itself. Untracked packets are judged too."""
    def through(source, *whats):
        return [Dial(source, db, what, address) for what in whats
                for address in (SERVICE, SERVICE6)]
    db.node.nft(f"""table inet proxy {{
        chain services {{ type nat hook prerouting priority dstnat
            ip daddr {SERVICE} dnat ip to {db.address}
            ip6 daddr {SERVICE6} dnat ip6 to {db.address6}
        }}
        chain hairpin {{ type nat hook postrouting priority srcnat
            ip saddr {db.address} ip daddr {db.address} masquerade
            ip6 saddr {db.address6} ip6 daddr {db.address6} masquerade
        }}
        chain untracked {{ type filter hook prerouting priority raw; udp dport 54-55 notrack; }}
    }}""")
    load(CLOSED, policy("db", {"app": "db"}, [rule([pods(app="web")], [port(80)])]),
         policy("web", {"app": "web"}, None, [rule([pods(app="db")]), rule([], [port(54, "UDP")])]))
    assert_verdicts(
        allowed=[*through(db, "tcp/81", "udp/81"), *through(web, "tcp/80"),
                 *at_node(web, "udp/54")],
        refused=[*through(web, "tcp/81"), *at_node(web, "udp/55")])
    assert_ruleset_parses(db.node)
    db.node.nft("delete table inet proxy")


def test_icmp_errors_pass_only_from_the_ends_of_a_flow(load, db, web, other):
    evil = db.node.add_pod("evil", app="evil")
    load(policy("db", {"app": "db"}, [rule([], [port(53, "UDP")])], []),
         policy("evil", {"app": "evil"}, egress=[]))
    for dial in (*both(web, db, "udp/53"), *both(other, db, "udp/53")):
        with dial.start() as sock:
            assert is_readable(sock), f"no 'port unreachable': {dial.name}"
    with traffic.listen(db, False, "udp", 53) as server, Dial(web, db, "udp/53").start() as client:
        assert is_readable(server)
        flow = (*client.getsockname(), db.address, 53)
        traffic.forge_error(evil, web, flow)
        assert_verdicts([Dial(web, other)], [])
        assert select.select([client], [], [], 0)[0] == [], "the forged error has arrived"
        traffic.forge_error(db, web, flow)
        assert is_readable(client), "the server's own error is dropped"
    evil.remove()


@pytest.mark.parametrize("address", ["address", "address6"])
def test_closed_pod_cannot_add_a_fragment_to_its_neighbours_packet(load, db, web, other, address):
    """Reassembly would give the packet to the pod that sent its last fragment."""
    claimed, to = getattr(web, address), getattr(other, address)
    load(policy("db", {"app": "db"}, [], []))
    with traffic.listen(other, ":" in to, "udp", 7) as sock:
        for number, first in ((1, db), (2, web)):
            traffic.send_half(first, claimed, to, number, 0)
            traffic.send_half(web, claimed, to, number, 1)
        assert traffic.NUMBER.unpack_from(traffic.receive(sock, "the honest datagram")[0]) == (2,)


def test_changes_end_running_flows(load, db, web, far, guest):
    """A policy is deleted, a namespace gets another label, and an egress is closed."""
    always = [policy("from-far", {"app": "db"}, [rule([pods(where="far")])]),
              policy("db", {"app": "db"}, [
                  rule([], [port(70, endPort=79), port(70, "UDP", endPort=79)]),
                  rule([{"namespaceSelector": {"matchLabels": {"trusted": "yes"}}}])])]
    from_near = policy("from-near", {"app": "db"}, [rule([pods(where="near")])])
    trusted, untrusted = (namespace("guests", trusted=word) for word in ("yes", "no"))
    far_open, far_closed = (policy("far", {"where": "far"}, egress=rules)
                            for rules in ([rule()], []))
    load(*always, from_near, trusted, far_open)
    with traffic.Flows() as flows:
        def start(source, number):
            return [flows.open(dial) for dial in both(source, db, f"tcp/{number}", f"udp/{number}")]
        staying = start(web, 70) + start(guest, 71)
        for ending, objects in ((start(web, 100), (trusted, far_open)),
                                (start(guest, 101), (untrusted, far_open)),
                                (start(far, 102), (untrusted, far_closed))):
            flows.wait_more(ending)
            load(*always, *objects)
            flows.assert_ended(ending)
        flows.assert_none_lost(staying)


def test_next_pod_with_an_address_is_judged_as_itself(load, db, far):
    load(*JOBS)
    job = far.node.add_pod("job", app="job")
    traffic.wait_open(*both(job, db))
    assert_verdicts(allowed=both(job, db), refused=both(db, job))
    address = job.address
    job.remove()
    successor = far.node.pod("successor").attach({**cni_config(app="successor"),
                                                  "runtimeConfig": {"ips": [address]}})
    wait_until(lambda: repr(address) not in str(selected_pods(db.node)), WAIT_S, "n1 hears of it")
    assert_verdicts(allowed=both(db, successor), refused=both(successor, db))


def test_next_pod_with_an_address_inherits_no_flow_on_other_nodes(load, db, far):
    """db may ask anybody, and admits only jobs. TCP is spared: its pod might still live."""
    load(*JOBS)
    asked = far.node.add_pod("asked", app="asked")

    def tracked():
        lines = db.node.run("conntrack", "-L", "-d", asked.address).splitlines()
        return {line.split()[0] for line in lines}
    with traffic.Flows() as flows:
        flows.wait_more([flows.open(Dial(db, asked, what)) for what in ("udp/7", "tcp/7")])
        flows.sending = False
        flows.wait_ticks(2)
        assert tracked() >= {"udp", "tcp"}
        for flow in ("-p udp --sport 1 --dport 9 -u SEEN_REPLY,ASSURED", "-p 253 -u SEEN_REPLY"):
            db.node.run("conntrack", "-I", "-s", db.address, "-d", asked.address, "-t", 99,
                        *flow.split())
        asked.cni("DEL")
        wait_until(lambda: tracked() <= {"tcp"}, WAIT_S, "n1 forgets the flows")
        assert tracked() == {"tcp"}


def test_purge_finds_flows_from_before_and_after_the_last_dump(load, db, far):
    """Only a dump knows the flow to `older`, and only the rules know that to `newer`."""
    def end_and_await_purge(pod):
        def tracked():
            return db.node.run("conntrack", "-L", "-d", pod.address)
        assert tracked()
        pod.cni("DEL")
        wait_until(lambda: not tracked(), WAIT_S, f"n1 forgets the flow to {pod.name}")
    load(policy("db", {"app": "db"}, [rule([pods(app="job")])]))
    db.node.sysctl("net/netfilter/nf_conntrack_udp_timeout", 99)
    first, older, newer = jobs = [far.node.add_pod(f"served{i}", app="job") for i in range(3)]
    wait_until(lambda: all(repr(pod.address) in str(selected_pods(db.node)) for pod in jobs),
               WAIT_S, "n1 hears of them")
    db.node.run("conntrack", "-I", "-s", db.address, "-d", older.address, "-t", 99, "-p", 253)
    assert_verdicts([Dial(db, first, "udp/7")], [])
    end_and_await_purge(first)
    end_and_await_purge(older)
    assert_verdicts([Dial(db, newer, "udp/7")], [])
    end_and_await_purge(newer)


def test_host_veth_in_no_map_is_closed_until_the_next_agent(cluster, db, web):
    load_policies(cluster.nodes, JOBS)
    wait_enforcement(db.node)
    db.node.agent.kill()
    db.node.nft("\n".join(f"delete element inet weft {name} {{ {web.host_end} }}"
                          for name in ("ingress_policy", "egress_policy")))
    dials = [*both(db, web), *at_node(web, "tcp/80")]
    assert_verdicts(allowed=both(db.node, web), refused=dials)
    db.node.agent.restart()
    traffic.wait_open(*dials)


@pytest.fixture(scope="class", params=["weft-vx", "eth0"], ids=["tunnel", "native"])
def path(request, cluster):
    """The device by which the pods of the two nodes talk."""
    n1, n2 = cluster.nodes
    if request.param == "eth0":
        for node in cluster.nodes:
            node.agent.restart(*node.agent.options_with("--native-routing=auto"))
    for node, pod in ((n1, n2.pods["far"]), (n2, n1.pods["web"])):
        wait_until(lambda: (node.route_to(pod.address) or [0])[0] == request.param, 90, "the route")


@pytest.mark.usefixtures("path")
class TestOnEachPath:
    def test_ingress(self, cluster, load, db, web, far, other):
        """Peers, ports, their names and ranges. Answers pass, and the pod's own node is let in."""
        load(policy("db", {"app": "db"}, ingress=[
            rule([pods(app="web")], [port("http"), port(53, "UDP"), port(90, endPort=92)])]))
        traffic.wait_open(*both(far, db))
        good, bad = ("tcp/80", "udp/53", "tcp/90", "tcp/92"), ("tcp/53", "udp/80", "tcp/93", "icmp")
        assert_verdicts(
            allowed=[*both(web, db, *good), *both(far, db, *good),
                     *both(db.node, db, "tcp/7", "udp/7"),
                     *both(db, other, "tcp/7", "udp/7", "icmp"),
                     Dial(db, cluster.outside, "udp/7", OUTSIDE)],
            refused=[*both(web, db, *bad), *both(far, db, *bad), *both(other, db, *good),
                     *both(far.node, db)])

    def test_block_admits_a_node_and_not_its_pods(self, load, db, other):
        """So a webhook admits the API server."""
        load(CLOSED, policy("hook", {"app": "db"}, [rule([block(f"{other.node.address}/32")])]),
             policy("other", {"app": "other"}, egress=[rule()]))
        assert_verdicts(allowed=[Dial(other.node, db)], refused=both(other, db))


def test_rules_go_with_the_last_policy(cluster, load, db):
    load(CLOSED)
    assert policy_objects(db.node)
    load_policies(cluster.nodes, [])
    wait_until(lambda: not policy_objects(db.node), 90, "the end of the rules")
