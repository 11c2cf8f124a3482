# SPDX-License-Identifier: Apache-2.0
"""Packets are judged as policy.md 2 says: both directions and families, on one node, through the
tunnel and over native routes. A change ends running flows, and harms no allowed one."""

import select

import pytest

from wefttest import Deadline, NotYet, dual, step, traffic, wait_until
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
)
from wefttest.policies import select as labels
from wefttest.traffic import Dial, assert_verdicts

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25), pytest.mark.time_limit(400)]

SERVICE, SERVICE6 = "10.96.0.7", "fd00:96::7"
CLOSED = policy("closed", {}, [], [])


def both(source, to, *whats):
    """In both families."""
    return [Dial(source, to, what, address) for what in whats or ["tcp/80"]
            for address in (to.address, to.address6)]


def at_node(pod, what):
    return [Dial(pod, pod.node, what, address)
            for address in (pod.node.overlay_address(), dual.node_address(pod.node))]


def policies(node):
    """The flowtable is none, although its hook is called "ingress"."""
    return [item for item in node.weft_table()
            if "flowtable" not in item and ("judge" in str(item) or "gress" in str(item))]


def check_ingress(cluster, db, web, far, other):
    n1, n2 = cluster.nodes
    load_policies(cluster.nodes, [policy("db", {"app": "db"}, [
        rule([pods(app="web")], [port("http"), port(53, "UDP"), port(90, endPort=92)])])])
    traffic.wait_open(*both(far, db))
    good, bad = ("tcp/80", "udp/53", "tcp/90", "tcp/92"), ("tcp/53", "udp/80", "tcp/93", "icmp")
    assert_verdicts([*both(web, db, *good), *both(far, db, *good), *both(n1, db, "tcp/7", "udp/7"),
                *both(db, other, "tcp/7", "udp/7", "icmp"),
                Dial(db, cluster.outside, "udp/7", OUTSIDE)],
               [*both(web, db, *bad), *both(far, db, *bad), *both(other, db, *good),
                *both(n2, db)], "at ingress")
    step("ingress: peers, ports, names and ranges; answers pass; the own node is let in")


def check_egress(cluster, db, web, far, other):
    load_policies(cluster.nodes, [
        policy("web", {"app": "web"}, None, [
            rule([pods(app="other"), pods(app="db")], [port("http")]),
            rule([block("0.0.0.0/0", "10.0.0.0/8")], [port(7, "UDP")])]),
        policy("db", {"app": "db"}, [])])
    web.ip("neigh flush dev eth0 nud all")  # now it must ask for its gateway
    assert_verdicts([*both(web, other, "tcp/81"), Dial(web, cluster.outside, "udp/7", OUTSIDE),
                *both(other, web, "tcp/7", "udp/7", "icmp"),
                *both(web.node, web, "tcp/7", "udp/7", "icmp")],
               [*both(web, other, "tcp/80", "udp/7", "icmp"), *both(web, db), *both(far, db),
                Dial(web, cluster.outside, "udp/8", OUTSIDE), *at_node(web, "tcp/80"),
                Dial(web, cluster.outside, "udp/7", dual.OUTSIDE)], "at egress")
    step("egress: the peer's own port name, blocks by family, the node; ingress is asked too")


def check_services(cluster, db, web):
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
    load_policies(cluster.nodes, [
        CLOSED, policy("db", {"app": "db"}, [rule([pods(app="web")], [port(80)])]),
        policy("web", {"app": "web"}, None, [rule([pods(app="db")]), rule([], [port(54, "UDP")])])])

    def through(source, *whats):
        return [Dial(source, db, what, address) for what in whats
                for address in (SERVICE, SERVICE6)]
    assert_verdicts([*through(db, "tcp/81", "udp/81"), *through(web, "tcp/80"), *at_node(web, "udp/54")],
               [*through(web, "tcp/81"), *at_node(web, "udp/55")], "through a Service")
    assert_ruleset_parses(db.node)
    step("a Service is judged by its pod, a pod reaches itself, untracked packets are judged")


def check_errors(cluster, db, web, other):
    """`evil` may not send, and has no part in the flow."""
    evil = db.node.add_pod("evil", app="evil")
    load_policies(cluster.nodes, [policy("db", {"app": "db"}, [rule([], [port(53, "UDP")])], []),
                              policy("evil", {"app": "evil"}, None, [])])
    for dial in (*both(web, db, "udp/53"), *both(other, db, "udp/53")):
        with dial.start() as sock:
            assert Deadline(5).wait_readable(sock.fileno()), f"no 'port unreachable': {dial.name}"
    dial = Dial(web, db, "udp/53")
    with traffic.listen(db, False, "udp", 53) as server, dial.start() as client:
        assert Deadline(5).wait_readable(server.fileno()), f"{dial.name} is closed"
        traffic.forge_error(evil, web, (*client.getsockname(), db.address, 53))
        assert_verdicts([Dial(web, other)], [], "beside a forged error")
        assert select.select([client], [], [], 0)[0] == [], "sockets with a forged error"
        traffic.forge_error(db, web, (*client.getsockname(), db.address, 53))
        assert Deadline(5).wait_readable(client.fileno()), "the server's own error is dropped"
    evil.remove()
    step("ICMP errors pass from the ends of a flow, and not from a closed bystander")


def check_webhook(cluster, db, other):
    control = other.node
    load_policies(cluster.nodes, [CLOSED, policy("hook", {"app": "db"},
                                             [rule([block(f"{control.address}/32")])]),
                              policy("other", {"app": "other"}, None, [rule()])])
    assert_verdicts([Dial(control, db)], both(other, db), "to a webhook")
    step("an ipBlock with a node's address admits that node, and not its pods")


def check_running(cluster, db, web, far, guest):
    def world(clients=True, trusted="yes", egress=None):
        rules = [rule([], [port(70, endPort=79), port(70, "UDP", endPort=79)]),
                 rule([{"namespaceSelector": labels(trusted="yes")}])]
        return [namespace("guests", trusted=trusted), policy("db", {"app": "db"}, rules),
                policy("far", {"where": "far"}, None, egress),
                *([policy("clients", {"app": "db"}, [rule([pods(where="near")])])] * clients),
                policy("from-far", {"app": "db"}, [rule([pods(where="far")])])]

    def start(flows, source, first):
        return [flows.open(dial) for dial in both(source, db, f"tcp/{first}", f"udp/{first}")]
    load_policies(cluster.nodes, world(egress=[rule()]))
    with traffic.Flows() as flows:
        staying = start(flows, web, 70) + start(flows, guest, 71)
        for dials, change in ((start(flows, web, 100), {"clients": False, "egress": [rule()]}),
                              (start(flows, guest, 101), {"clients": False, "trusted": "no",
                                                          "egress": [rule()]}),
                              (start(flows, far, 102), {"clients": False, "trusted": "no",
                                                        "egress": []})):
            flows.wait_more(dials)
            load_policies(cluster.nodes, world(**change))
            flows.assert_ended(dials)
        flows.assert_none_lost(staying)
    step("a deleted policy, a relabelled namespace and a closed egress end running flows")


def check_fragments(cluster, db, web, other):
    """Reassembly would give the packet to the pod that sent its last fragment."""
    load_policies(cluster.nodes, [policy("db", {"app": "db"}, [], [])])
    for claimed, to in ((web.address, other.address), (web.address6, other.address6)):
        with traffic.listen(other, ":" in to, "udp", 7) as sock:
            for number, first in ((1, db), (2, web)):
                traffic.send_half(first, claimed, to, number, 0)
                traffic.send_half(web, claimed, to, number, 1)
            assert Deadline(traffic.WAIT_S).wait_readable(sock.fileno()), f"no fragments reach {to}"
            assert traffic.NUMBER.unpack_from(sock.recv(64)) == (2,), f"the first datagram at {to}"
    step("fragments pass, but none that a closed pod writes in its neighbour's name")


def check_reuse(cluster, db, far):
    node = far.node
    load_policies(cluster.nodes, [policy("db", {"app": "db"}, [rule([pods(app="job")])]),
                              policy("job", {"app": "job"}, [])])
    job = node.add_pod("job", app="job")
    traffic.wait_open(*both(job, db))
    assert_verdicts(both(job, db), both(db, job), "of a job")
    address = job.address
    job.remove()
    successor = node.pod("successor").attach({**cni_config(app="successor"),
                                              "runtimeConfig": {"ips": [address]}})
    wait_until(lambda: address not in str(policy_sets(db.node)) or NotYet("in a set"), 5, address)
    assert_verdicts(both(db, successor), both(successor, db), "of the next pod with that address")
    step("the next pod with an address is judged as itself")


def check_inherited_flow(db, node):
    """db may ask anybody, and admits nobody but jobs."""
    asked = node.add_pod("asked", app="asked")
    address = asked.address
    with traffic.Flows() as flows:
        flows.wait_more([flows.open(Dial(db, asked, what)) for what in ("udp/7", "tcp/7")])
        flows.sending = False

        def tracked(protocol):
            return db.node.run("conntrack", "-L", "-p", protocol, "-d", address, "--dport", "7")
        flows.wait_ticks(2)
        assert tracked("udp"), "the flow is not tracked"
        for flow in ("-p udp --sport 1 --dport 9 -u SEEN_REPLY,ASSURED", "-p 253 -u SEEN_REPLY"):
            db.node.run("conntrack", "-I", "-s", db.address, "-d", address, "-t", 99, *flow.split())
        asked.cni("DEL")
        wait_until(lambda: all(line.startswith("tcp") for line in db.node.run(
            "conntrack", "-L", "-d", address).splitlines()), 20, "n1 to forget the flows")
        assert tracked("tcp"), "TCP is forgotten too, which would cut a pod that still lives"
    step("the next pod with an address inherits no flow on other nodes")


def policy_sets(node):
    return [item["set"].get("elem") for item in node.weft_table()
            if item.get("set", {}).get("name", "").startswith("selected_pods")]


def check_unknown_end(db, web):
    db.node.agent.kill()
    db.node.nft("\n".join(f"delete element inet weft {name} {{ {web.host_end} }}"
                          for name in ("ingress_policy", "egress_policy")))
    assert_verdicts(both(db.node, web), [*both(db, web), *at_node(web, "tcp/80")], "of an unknown pod")
    db.node.agent.start()
    traffic.wait_open(*both(db, web), *at_node(web, "tcp/80"))
    step("a host veth that is in no map is closed, and the next agent repairs that")


def use_native(cluster, far, web):
    for node in cluster.nodes:
        node.agent.stop()
        node.agent.start(*node.agent.options, "--native-routing=auto")
    wait_until(lambda: all((a.node.route_to(b.address) or [0])[0] == "eth0"
                           for a, b in ((far, web), (web, far))), 90, "native routes")


def test_policy():
    with dual.DualCluster(2, (*dual.FLAGS, "--native-routing=off")) as cluster:
        n1, n2 = cluster.nodes
        db, web = n1.add_pod("db", app="db"), n1.add_pod("web", app="web", where="near")
        far = n2.add_pod("far", app="web", where="far")
        other = n2.add_pod("other", app="other", http=81)
        guest = n2.pod("guest")
        guest.cni_env = lambda *a, env=guest.cni_env, **k: env(*a, **k, CNI_ARGS="")
        guest.attach(cni_config(ns="guests"))
        cluster.wait_connected()
        traffic.wait_open(*both(far, db))
        assert policies(n1) == [], "objects of policy without a policy"
        check_ingress(cluster, db, web, far, other)
        check_egress(cluster, db, web, far, other)
        check_services(cluster, db, web)
        check_errors(cluster, db, web, other)
        check_fragments(cluster, db, web, other)
        check_webhook(cluster, db, other)
        check_running(cluster, db, web, far, guest)
        check_reuse(cluster, db, far)
        check_inherited_flow(db, n2)
        for node in cluster.nodes:
            assert node.agent.count("kernel", "repaired") == 0, f"repairs on {node.name}"
        check_unknown_end(db, web)
        use_native(cluster, far, web)
        step("now over native routes")
        check_ingress(cluster, db, web, far, other)
        check_webhook(cluster, db, other)
        load_policies(cluster.nodes, [])
        wait_until(lambda: not policies(n1), 70, "the last policy's objects to go")
