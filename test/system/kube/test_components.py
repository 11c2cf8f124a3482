# SPDX-License-Identifier: Apache-2.0
"""The chart's parts for encryption and eBPF come to a running cluster and go again, with the
rights that it gives. On a kernel without WireGuard the rollout must stop."""

import pytest

from wefttest import NotYet, build_directory, ebpf, step, traffic, wait_until
from wefttest.kube import chart, kubetest, shop, weft
from wefttest.kube.kubernetes import Kubernetes

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]

WAIT_S = 90


def apply(cluster, values):
    cluster.kubectl("apply", "-f", "-", stdin=chart.render("--set", values))


def wait_pairs(cluster, state):
    def all_are():
        found = [weft.ask(node, "status")["encryption"]["pairs"] for node in cluster.nodes]
        return all(pairs[state] == 1 for pairs in found) or NotYet(str(found))
    wait_until(all_are, WAIT_S, f"the pair to be {state}", poll_s=1)


def wait_filters(cluster, count):
    def all_have():
        found = [len(ebpf.programs(node, "eth0")) for node in cluster.nodes]
        return found == [count] * len(found) or NotYet(str(found))
    wait_until(all_have, WAIT_S, f"{count} filters on each underlay", poll_s=1)


def check_ebpf(cluster, web, db):
    apply(cluster, "fastPath=ebpf")
    weft.wait_rolled_out(cluster)
    wait_filters(cluster, 1)
    shop.wait_served(web, db.address)
    step("weft-fast loads its programs in a container, and the agent attaches them")


def probes_of(cluster, node):
    name = weft.agent_pods(cluster)[node.name]["metadata"]["name"]
    return f"reason=Unhealthy,involvedObject.name={name}"


def check_rollout_stops(cluster, web, db):
    def first_to_encrypt():
        done = [(node, node.run("curl", "-s", "127.0.0.1:6786/readyz", check=False).stdout)
                for node in cluster.nodes]
        return [node for node, said in done if "must encrypt" in said] or NotYet(str(done))
    first, = wait_until(first_to_encrypt, WAIT_S, "a node that is not ready", poll_s=1)
    wait_pairs(cluster, "cut")
    assert traffic.ping(web, db.address, 1), "the pods reach each other in clear"
    wait_until(lambda: "503" in cluster.kubectl("-n", weft.NAMESPACE, "get", "events",
                                                "--field-selector=" + probes_of(cluster, first)),
               WAIT_S, "the kubelet's probe to be refused", poll_s=1)
    assert [node for node in cluster.nodes
            if weft.ask(node, "status")["encryption"]["rule"] == "all"] == [first], "new agents"
    step("without WireGuard the first node is cut off, and the rollout stops there")


def check_encryption(cluster, web, db):
    tried = cluster.nodes[0].run("sh", "-c", "ip link add w type wireguard && ip link del w",
                                 check=False)
    apply(cluster, "fastPath=ebpf,encryption=all")
    if tried.returncode:
        check_rollout_stops(cluster, web, db)
        return
    weft.wait_rolled_out(cluster)
    wait_pairs(cluster, "encrypted")
    shop.wait_served(web, db.address)
    step("the pair is encrypted")


def check_removal(cluster, web, db):
    weft.install(cluster)
    weft.wait_rolled_out(cluster)
    # This also shows that a node which is not the leader can change the ledger.
    follower, = set(cluster.nodes) - {weft.leader(cluster)}
    weft.ask(follower, "set", "encrypt", "off")
    wait_pairs(cluster, "plain")
    wait_filters(cluster, 0)
    shop.wait_served(web, db.address)
    for pod in weft.agent_pods(cluster).values():
        assert [c["name"] for c in pod["spec"]["containers"]] == ["weftd", "weft-kube"], (
            "the containers")
    step("weft.yaml takes both away, and the pods talk again")


def run_steps():
    chart.helm_directory()
    with kubetest.told(Kubernetes(2, "iptables", build_directory())) as cluster:
        weft.load_image(cluster)
        weft.install(cluster)
        shop.apply(cluster, *shop.namespace(shop.SHOP), *shop.database("n2"),
                   shop.pod("web", "n1", {}))
        places = shop.places(cluster)
        for check in (check_ebpf, check_encryption, check_removal):
            check(cluster, places["web"], places["db"])


def test_components():
    kubetest.main(run_steps)
