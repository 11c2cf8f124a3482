# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/pod/test_second.py."""

from wefttest import traffic
from wefttest.layout import OUTSIDE

PORT = 7080


def address_of(pod, interface):
    return next(a["local"] for a in pod.link(interface)["addr_info"] if a["family"] == "inet")


def way_to(pod, address, *source):
    route = pod.json("ip", "-j", "route", "get", address, *source)[0]
    return route["dev"]


def rules(pod):
    lines = (line.split(":")[1].strip() for line in pod.run("ip", "rule").splitlines())
    return sorted(line for line in lines if "proto 87" in line)


def be_strict(pod):
    """As a host may be whose settings new namespaces inherit: answers that would not go back
    where a packet came from make it a stranger's."""
    for key in ("all", "default"):
        pod.sysctl(f"net/ipv4/conf/{key}/rp_filter", 1)


def must_reach(cluster, far, pod, interface):
    """Both ways, by packet and by connection, and nobody is taken for a spoofer."""
    address = address_of(pod, interface)
    pod.node.run("ip", "neigh", "flush", "to", address)  # ARP, too, must go both ways
    before = pod.node.agent.status()["kernel"]["spoofed_packets"]
    for place in (far, pod.node, far.node):
        answer = traffic.ping(place, address)
        assert answer is None, f"{place.name} -> {interface} of {pod.name} ({address}): {answer}"
    server = traffic.start_server(pod, "tcp", pod.name, PORT)
    try:
        assert traffic.ask(far, address, PORT, 100000)["client"] == far.address, "the client"
    finally:
        traffic.stop(server)
    for target in (far.address, OUTSIDE):
        answer = traffic.ping(pod, target, 2, "-I", address)
        assert answer is None, f"{interface} of {pod.name} -> {target}: {answer}"
    assert pod.node.agent.status()["kernel"]["spoofed_packets"] == before, "spoofed packets"
