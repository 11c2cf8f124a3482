# SPDX-License-Identifier: Apache-2.0
"""One tenant's policies do not harm the others. The API server is the fake of fakeapi.py."""

import time

import pytest

from wefttest import Cluster, traffic, wait_until
from wefttest.kube import bare
from wefttest.kube.fakeapi import thing
from wefttest.policies import pods, select

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.5), pytest.mark.time_limit(600)]

PODS = ("calm/web", "calm/db", "hog6/pod", "busy/pod")
WRITES, WRITE_S = 60, 1 / 3
PAUSE_S = 4  # what each of these writes earns its namespace (core/acl/budget.c)


def policy(name, subject, rules=()):
    return thing("NetworkPolicy", name, podSelector=subject, policyTypes=["Ingress", "Egress"],
                 ingress=[{"from": peers, "ports": ports} for peers, ports in rules],
                 egress=[{"to": peers, "ports": ports} for peers, ports in rules])


def idle_policy(name, size):
    """It selects no pod."""
    return policy(name, select(app="none"), [([pods(app=f"{i:060}") for i in range(size)], [])])


@pytest.fixture(scope="module")
def node():
    with Cluster(1, start=False) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def api(node):
    things = [thing("Pod", name, nodeName="n1") for name in PODS]
    things += [thing("Namespace", name) for name in ("calm", "hog6", "busy")]
    with bare.with_fake_api(node, things=things) as server:
        yield server


@pytest.fixture(scope="module")
def tenants(node, api):
    """The pods, by namespace/name."""
    made = {}
    for full_name in PODS:
        namespace, name = full_name.split("/")
        pod = made[full_name] = node.pod(namespace + name)
        code, result = pod.cni("ADD", CNI_ARGS=f"K8S_POD_NAMESPACE={namespace};K8S_POD_NAME={name}")
        assert code == 0, result
        pod.address = result["ips"][0]["address"].removesuffix("/32")
    return made


def wait_ping(source, target, is_answered):
    wait_until(lambda: (traffic.ping(source, target.address) is None) == is_answered, 120,
               f"{source.name} reaches {target.name}: {is_answered}")


def test_fast_writes_of_a_costly_policy_reach_the_kernel_in_batches(node, api, tenants):
    web, busy = tenants["calm/web"], tenants["busy/pod"]
    before, begun = node.agent.count("kernel", "passes"), time.monotonic()
    for n in range(WRITES):
        api.happens("MODIFIED", policy("busy/p", {}, [
            ([pods(app=f"{n}-{i}")], [{"port": 1}, {"port": 3}]) for i in range(500)]))
        wait_until(lambda: time.monotonic() >= begun + (n + 1) * WRITE_S, 5, "the next write")
    wait_ping(web, busy, False)
    api.happens("DELETED", policy("busy/p", {}))
    wait_ping(web, busy, True)
    passes = node.agent.count("kernel", "passes") - before
    assert passes < 2 * (time.monotonic() - begun) / PAUSE_S


def test_only_the_largest_namespace_is_closed_until_there_is_room(node, api, tenants):
    web, db, hog = tenants["calm/web"], tenants["calm/db"], tenants["hog6/pod"]
    small = [idle_policy(f"calm/p{i}", 1) for i in range(100)]
    large = [idle_policy(f"hog{n}/p{i}", 184 + n) for n in range(7) for i in range(32)]
    for one in (*small, *large, idle_policy("calm/one-more", 220)):
        api.happens("ADDED", one)
    wait_until(lambda: "one-more" in str(node.agent.status("policy")), 400, "the last policy",
               poll_s=2)
    assert traffic.ping(web, db.address) is None
    wait_ping(web, hog, False)
    assert "hog6" in str(node.agent.wait_fault("policy-budget"))
    for one in large[:-32]:
        api.happens("DELETED", one)
    wait_ping(web, hog, True)
