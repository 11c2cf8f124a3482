# SPDX-License-Identifier: Apache-2.0
"""A tenant spends the budget for policies, and rewrites a costly policy fast. Real weftd and
weft-kube on a rig node; the API server is the FAKE of fakeapi.py."""

import os
import time

import pytest

from wefttest import step, traffic, wait_until
from wefttest.kube.fakeapi import FakeApi, thing
from wefttest.kube.fakeapi import node as node_object
from wefttest.kube.weftkube import CERTIFICATE, PROGRAMS, Kube
from wefttest.policies import pods, select
from wefttest.shared.kube_leaks import OneNode

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]

PODS = ("shop/web", "shop/db", "hog6/pod", "busy/pod")
WRITES, WRITE_S = 60, 1 / 3


def policy(name, subject, rules=()):
    return thing("NetworkPolicy", name, podSelector=subject, policyTypes=["Ingress", "Egress"],
                 ingress=[{"from": peers, "ports": ports} for peers, ports in rules],
                 egress=[{"to": peers, "ports": ports} for peers, ports in rules])


def idle(name, size):
    """It selects no pod."""
    peers = [pods(app=f"{i:060}") for i in range(size)]
    return policy(name, select(app="none"), [(peers, [])])


def start_pod(node, name):
    space, own = name.split("/")
    pod = node.pod(space + own)
    code, said = pod.cni("ADD", CNI_ARGS=f"K8S_POD_NAMESPACE={space};K8S_POD_NAME={own}")
    assert code == 0, f"ADD of {name}: {said}"
    pod.address = said["ips"][0]["address"].removesuffix("/32")
    return pod


def wait_ping(source, target, answered=True):
    wait_until(lambda: (traffic.ping(source, target.address) is None) == answered, 60,
               f"{source.name} reaches {target.name}: {answered}")


def check_budget(node, api, web, db, hog):
    hogs = [idle(f"hog{n}/p{i}", 184 + n) for n in range(7) for i in range(32)]
    for one in (*(idle(f"shop/p{i}", 1) for i in range(100)), *hogs, idle("shop/one-more", 220)):
        api.happens("ADDED", one)
    wait_until(lambda: "one-more" in str(node.agent.status("policy")), 200, "the last policy",
               poll_s=2)
    assert traffic.ping(web, db.address) is None, "a ping within shop"
    wait_ping(web, hog, False)
    assert "namespace hog6 has the largest" in str(node.agent.status()["faults"]), "no fault"
    step("the largest namespace is closed and named, and the next writer is not")
    for one in hogs[:-32]:
        api.happens("DELETED", one)
    wait_ping(web, hog)
    step("it comes back when there is room")


def cpu_s(node):
    with open(node.root(f"/proc/{node.agent.status()['pid']}/stat"), encoding="ascii") as f:
        return sum(map(int, f.read().split()[13:15])) / os.sysconf("SC_CLK_TCK")


def check_pace(node, api, web, busy):
    before, begun = cpu_s(node), time.monotonic()
    for n in range(WRITES):
        api.happens("MODIFIED", policy("busy/p", {}, [
            ([pods(app=f"{n}-{i}")], [{"port": 1}, {"port": 3}]) for i in range(500)]))
        wait_until(lambda: time.monotonic() >= begun + (n + 1) * WRITE_S, 5, "the next write")
    wait_ping(web, busy, False)
    api.happens("DELETED", policy("busy/p", {}))
    wait_ping(web, busy)
    used = cpu_s(node) - before
    step(f"{WRITES} writes in {WRITES * WRITE_S:.0f} s cost weftd {used:.1f} s of CPU")
    assert used < WRITES * WRITE_S / 4, "a tenant keeps weftd busy"


def test_tenants():
    things = [thing("Pod", name, nodeName="n1") for name in PODS]
    things += [thing("Namespace", name) for name in ("shop", "hog6", "busy")]
    with OneNode(1) as cluster:
        node, = cluster.nodes
        api = FakeApi(CERTIFICATE, [node_object("n1", address=node.address)], things=things)
        with api, Kube(PROGRAMS[0], api, node.root("/run/weft/kube.sock")):
            node.agent.wait_ready()
            web, db, hog, busy = (start_pod(node, name) for name in PODS)
            check_pace(node, api, web, busy)
            check_budget(node, api, web, db, hog)
