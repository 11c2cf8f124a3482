# SPDX-License-Identifier: Apache-2.0
"""weftctl migrate clean, against the stand-in for Weave: refused while Weave runs or has pods; else
links and files are as before Weave, with all that only looks like Weave's. Weave's rules stay, and
must do Weft no harm, even in Weave's own range."""

import pytest

from wefttest import Cluster, NotYet, traffic, wait_until
from wefttest.doctors import troubles
from wefttest.layout import OUTSIDE
from wefttest.pod import CONFIG
from wefttest.policies import block, pods, policy, rule
from wefttest.weave import cleaning, weave_standin
from wefttest.weave.cleaning import clean, must_be, world
from wefttest.weave.migration import load_policies

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

PORT, HOST_PORT = 80, 8080


def check_refusals(weave, node):
    pod = weave.attach(node.pod("a"))
    weave.stop()
    installed = world(node)
    clean(node, 2, "prints no JSON", flags=["-o", "json"])
    clean(node, 1, "1 pod is still", weave.host_end(pod), "clean --force")
    weave.start(node)
    clean(node, 1, "Weave Net runs", "delete ds weave-net", flags=["--force"])
    weave.stop()
    must_be(node, installed, "after refusals")


def test_clean_restores_links_and_files():
    with Cluster(1, start=False) as rig:
        node = rig.nodes[0]
        cleaning.add_foreign(node)
        before = world(node)
        clean(node, 0, "nothing of Weave Net was found")
        check_refusals(weave_standin.Weave([node]).install(), node)
        removed = ("link weave", "chain WEAVE", "/10-weave.conflist", "/weave-ipam",
                   "/var/lib/weave")
        clean(node, 0, "1 pod loses", *(f"{words} -> removed" for words in removed),
              flags=["--force"])
        must_be(node, before, "after the cleaning")
        clean(node, 0, "nothing of Weave Net was found")


def add_pod(node, app, **config):
    labels = {"cni": {"namespace": "rig", "labels": [{"key": "app", "value": app}]}}
    return node.pod(app).attach({**CONFIG, "args": labels, **config})


def must_see(place, address, port, source):
    assert traffic.ask(place, address, port)["client"] == source


@pytest.mark.parametrize("backend, pod_range", [("iptables-nft", weave_standin.RANGE),
                                                ("iptables-legacy", weave_standin.RANGE),
                                                ("iptables-nft", "10.48.0.0/12")])
def test_leftover_rules_do_no_harm(backend, pod_range):
    with Cluster(2, start=False, default_via="eth0") as rig:
        n1, n2 = rig.nodes
        weave = weave_standin.Weave(rig.nodes, iptables=backend, encrypted=True).install()
        weave.stop()
        for node in rig.nodes:
            weave.leave_strictest(node)
            clean(node, 0, "this node is clean")
        rig.start_agents(("--range", pod_range))
        rig.wait_connected()
        server = add_pod(n1, "server", runtimeConfig={"portMappings": [
            {"hostPort": HOST_PORT, "containerPort": PORT, "protocol": "tcp"}]})
        client, stranger = add_pod(n2, "client"), add_pod(n2, "stranger")
        for place in (server, rig.outside):
            traffic.start_server(place, "tcp", place.name, PORT)
        must_see(stranger, server.address, PORT, stranger.address)
        must_see(client, OUTSIDE, PORT, n2.address)
        must_see(rig.outside, n1.address, HOST_PORT, OUTSIDE)
        load_policies(n1, policy("server", {"app": "server"},
                                 ingress=[rule([pods(app="client"), block(f"{OUTSIDE}/32")])]))
        wait_until(lambda: not traffic.ping(client, server.address, 1) or NotYet("refused"), 30,
                   "the policy to admit the client")
        assert traffic.ping(stranger, server.address, 1), "the policy admits a stranger"
        must_see(rig.outside, n1.address, HOST_PORT, OUTSIDE)
        assert troubles(n1) == []
        assert "-j MASQUERADE" in n1.run(f"{backend}-save"), "Weave's rules are not there"
