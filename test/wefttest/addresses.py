# SPDX-License-Identifier: Apache-2.0
"""Checks of a cluster's addresses that ask the kernel in each namespace, and no agent."""

from wefttest import NotYet, traffic, wait_until
from wefttest.pod import CONFIG


def asking_for(address):
    """The CNI configuration of a pod that wants this address."""
    return {**CONFIG, "runtimeConfig": {"ips": [address]}}


def read_pod(pod):
    return [a["local"] for a in pod.link("eth0")["addr_info"] if a["family"] == "inet"]


def assert_unique(nodes):
    """Of pods and nodes. Each pod must still have the address that its ADD was told."""
    holders = {}
    for node in nodes:
        found = [(node.overlay_address(), node.name)]
        for pod in node.pods.values():
            if pod.address:
                assert read_pod(pod) == [pod.address], f"{pod.name} has lost {pod.address}"
                found.append((pod.address, f"{node.name}/{pod.name}"))
        for address, holder in found:
            assert not address or holders.setdefault(address, holder) == holder, (
                f"{holder} and {holders.get(address)} have {address}")


def reach(pod, other):
    def answered():
        failure = traffic.ping(pod, other.address, 1)
        return failure is None or NotYet(failure)
    wait_until(answered, 30, f"{pod.name} to reach {other.name}")


def assert_working(nodes):
    """No address exists twice, and the first pod reaches all others."""
    assert_unique(nodes)
    first, *others = [pod for node in nodes for pod in node.pods.values() if pod.address]
    for pod in others:
        reach(first, pod)


def all_answer(pods):
    """Each pod answers a ping of each other pod."""
    traffic.assert_all_answer([(a, b.address, b.name) for a in pods for b in pods if a is not b])
