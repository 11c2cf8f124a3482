# SPDX-License-Identifier: Apache-2.0
"""weftctl migrate clean, against the stand-in for Weave: refused while Weave runs or has pods; else
links and files are as before Weave, with all that only looks like Weave's. Weave's rules stay, and
must do Weft no harm, even in Weave's own range."""

import pytest

from wefttest import Cluster, traffic
from wefttest.doctors import troubles
from wefttest.layout import OUTSIDE
from wefttest.pod import cni_config
from wefttest.policies import block, load_policies, pods, policy, rule
from wefttest.weave import cleaning, weave_standin
from wefttest.weave.cleaning import CLEAN, NOTHING, RUNS, clean, refusal, world

pytestmark = [pytest.mark.ci, pytest.mark.cores(0.5)]

PORT, HOST_PORT = 80, 8080


@pytest.mark.story
class TestOneNode:
    @pytest.fixture(scope="class")
    def node(self):
        with Cluster(1, start=False) as cluster:
            cleaning.add_foreign(cluster.nodes[0])
            yield cluster.nodes[0]

    @pytest.fixture(scope="class", autouse=True)
    def before_weave(self, node):
        return world(node)

    @pytest.fixture(scope="class")
    def weave(self, node):
        return weave_standin.Weave([node]).install()

    def test_look_alikes_are_not_found(self, node, screen):
        screen(clean(node))

    def test_refused_while_weave_has_pods(self, node, weave, screen):
        pod = weave.attach(node.pod("a"))
        weave.stop()
        installed = world(node)
        screen(clean(node, "-o", "json", code=2), "json")
        screen(refusal(node).replace(weave.host_end(pod), "VETH"))
        assert world(node) == installed

    def test_refused_while_weave_runs_even_with_force(self, node, weave, screen):
        installed = world(node)
        weave.start(node)
        screen(text := refusal(node, "--force"))
        assert RUNS in text
        weave.stop()
        assert world(node) == installed

    def test_force_restores_links_and_files(self, node, weave, before_weave, screen):
        text = clean(node, "--force").replace(weave.host_end(node.pods["a"]), "VETH")
        screen("\n".join(sorted(text.splitlines())))  # a directory has no order
        assert world(node) == before_weave
        assert NOTHING in clean(node)


def source_seen(place, address, port):
    return traffic.ask(place, address, port)["client"]


@pytest.mark.parametrize("backend, pod_range", [("iptables-nft", weave_standin.RANGE),
                                                ("iptables-legacy", weave_standin.RANGE),
                                                ("iptables-nft", "10.48.0.0/12")])
def test_leftover_rules_do_no_harm(backend, pod_range):
    with Cluster(2, start=False, default_via="eth0") as cluster:
        n1, n2 = cluster.nodes
        weave = weave_standin.Weave(cluster.nodes, iptables=backend, encrypted=True).install()
        weave.stop()
        for node in cluster.nodes:
            weave.leave_strictest(node)
            assert CLEAN in clean(node)
        cluster.start_agents(("--range", pod_range))
        cluster.wait_connected()
        server = n1.pod("server").attach({**cni_config(app="server"), "runtimeConfig": {
            "portMappings": [{"hostPort": HOST_PORT, "containerPort": PORT, "protocol": "tcp"}]}})
        client, stranger = (n2.add_pod(name, app=name) for name in ("client", "stranger"))
        with traffic.serving([server, cluster.outside], PORT):
            assert source_seen(stranger, server.address, PORT) == stranger.address
            assert source_seen(client, OUTSIDE, PORT) == n2.address
            assert source_seen(cluster.outside, n1.address, HOST_PORT) == OUTSIDE
            load_policies([n1], [policy("server", {"app": "server"}, ingress=[
                rule([pods(app="client"), block(f"{OUTSIDE}/32")])])])
            allowed, refused = (traffic.Dial(pod, server, "icmp") for pod in (client, stranger))
            traffic.wait_open(allowed)
            traffic.assert_verdicts([allowed], [refused])
            assert source_seen(cluster.outside, n1.address, HOST_PORT) == OUTSIDE
        assert troubles(n1) == []
        assert "-j MASQUERADE" in n1.run(f"{backend}-save"), "Weave's rules are not there"


def test_masquerading_that_stays_is_named(screen):
    """Weave without --no-masq-local has neither the ipset nor the rule that reads it."""
    with Cluster(1, start=False) as cluster:
        node, = cluster.nodes
        weave_standin.Weave([node]).install().stop()
        node.run("iptables-nft", "-t", "nat", "-D", "WEAVE", "1")
        node.run("ipset", "destroy", weave_standin.EXEMPT)
        said = clean(node)
        assert "iptables -t nat -F WEAVE" in said and CLEAN not in said
        screen("\n".join(line for line in said.splitlines() if line.startswith("warn")))


def test_both_directories_of_programs_are_cleaned():
    with Cluster(1, start=False) as cluster:
        node, = cluster.nodes
        dirs = ("/tmp/first", "/tmp/second")
        for directory in dirs:
            node.run("install", "-D", "/dev/null", f"{directory}/weave-plugin-2.8.1")
        node.run("env", f"WEFT_CNI_BIN_DIR={','.join(dirs)}", "weftctl", "migrate", "clean")
        assert node.run("find", *dirs, "-type", "f") == ""
