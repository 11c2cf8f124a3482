# SPDX-License-Identifier: Apache-2.0
"""The CNI contract about what a runtime asks for a pod. A plugin must honour each capability that
its configuration declares. conftest.py explains the marks."""

import contextlib
import select
import socket
import time

import pytest

from wefttest.cni.lab import SETTLE_S, addresses_of, ip

pytestmark = [pytest.mark.root, pytest.mark.cores(0.15)]

MACS = [f"02:00:5e:10:00:0{n}" for n in range(1, 4)]
HOST_PORT = 18081
RATE, BURST = 800_000, 400_000  # bits a second, bits
FLOOD = 1000                    # datagrams of 1,000 bytes


def arguments(text):
    return {"CNI_ARGS": f"IgnoreUnknown=1;{text}"}


def assert_has_mac(pod, mac):
    reported = [entry.get("mac") for entry in pod.result["interfaces"] if entry.get("sandbox")]
    assert [pod.link()["address"]] == reported == [mac]


def assert_has_address(pod, address):
    real = [str(a.ip) for a in addresses_of(pod.link()) if (":" in address) == (a.version == 6)]
    assert real == [address]


@pytest.mark.convention("CAP6 CAP7 ENV13")
@pytest.mark.needs("ips")
def test_address_is_chosen(lab):
    """The pod gets the address of runtimeConfig, or of IP in CNI_ARGS."""
    first, second = lab.spare_address(), lab.spare_address()
    assert_has_address(lab.attach(runtimeConfig={"ips": [first]}), first)
    assert_has_address(lab.attach(env=arguments(f"IP={second}")), second)


@pytest.mark.convention("CAP6")
@pytest.mark.needs("ips")
def test_address_is_named_twice(lab):
    """'podman network reload' names one address twice."""
    address = lab.spare_address()
    assert_has_address(lab.attach(runtimeConfig={"ips": [address, address]}), address)


@pytest.mark.convention("CAP7")
@pytest.mark.needs("ips")
def test_address_cannot_be_had(lab):
    """ADD fails if the address is another pod's, or no address. It does not give another."""
    for address in (lab.attach().address, "10.1.2"):
        lab.call("ADD", lab.pod(), runtimeConfig={"ips": [address]}).fails()


@pytest.mark.convention("ENV14")
@pytest.mark.needs("ips")
@pytest.mark.deviates("bridge", "all requested IPs", "host-local tries to give both addresses")
def test_address_of_args_wins(lab):
    """If args.cni names an address, IP in CNI_ARGS is ignored."""
    wins, loses = lab.spare_address(), lab.spare_address()
    pod = lab.attach(env=arguments(f"IP={loses}"), args={"cni": {"ips": [wins]}})
    assert_has_address(pod, wins)


@pytest.mark.convention("CAP6 CAP7 ENV13 ENV14")
@pytest.mark.needs("mac")
def test_mac_is_chosen(lab):
    """The pod gets the MAC of runtimeConfig, else of args.cni, else of MAC in CNI_ARGS."""
    env, keys = arguments(f"MAC={MACS[0]}"), {"args": {"cni": {"mac": MACS[1]}}}
    assert_has_mac(lab.attach(env=env), MACS[0])
    assert_has_mac(lab.attach(env=env, **keys), MACS[1])
    assert_has_mac(lab.attach(env=env, runtimeConfig={"mac": MACS[2]}, **keys), MACS[2])


@pytest.mark.convention("CAP7")
@pytest.mark.needs("mac")
def test_mac_cannot_be_had(lab):
    """ADD fails for a multicast MAC, or no MAC. It does not give another."""
    for mac in ("01:00:5e:00:00:01", "02:00"):
        lab.call("ADD", lab.pod(), runtimeConfig={"mac": mac}).fails()


@pytest.mark.convention("ENV12")
@pytest.mark.needs("mac")
def test_last_argument_counts(lab):
    """Keys of CNI_ARGS may be repeated, and the last counts."""
    assert_has_mac(lab.attach(env=arguments(f"MAC={MACS[0]};IgnoreUnknown=1;MAC={MACS[1]}")),
                  MACS[1])


@pytest.mark.convention("CFG9")
@pytest.mark.needs("mac")
def test_keys_in_any_case(lab):
    """Keys in runtimeConfig count in any case, as they do in Go."""
    assert_has_mac(lab.attach(runtimeConfig={"Mac": MACS[0]}), MACS[0])


@pytest.mark.convention("CAP6 CAP7 CFG9 RES10")
@pytest.mark.needs("dns")
def test_dns_is_chosen(lab):
    """containerd's Servers, Searches and Options are the result's nameservers, search and
    options."""
    asked = {"Servers": ["192.0.2.53"], "Searches": ["example.org"], "Options": ["ndots:2"]}
    reported = lab.attach(runtimeConfig={"dns": asked}).result.get("dns")
    assert reported == dict(zip(("nameservers", "search", "options"), asked.values()))


def node_address():
    for link in ip("addr show"):
        for address in sorted(a for a in addresses_of(link) if a.version == 4):
            return str(address.ip)
    pytest.fail("the node has no IPv4 address")


@pytest.mark.convention("CAP6 CAP7 CFG9 CFG10")
@pytest.mark.needs("portMappings")
def test_ports_are_mapped(lab):
    """A port of the node leads to the pod, with containerd's keys as with podman's.
    The protocol is in any case, and TCP if absent. An entry with host port 0 is ignored."""
    pod = lab.attach(runtimeConfig={"portMappings": [
        {"HostPort": HOST_PORT, "ContainerPort": 80, "Protocol": "TCP", "HostIP": ""},
        {"hostPort": HOST_PORT + 1, "containerPort": 80},
        {"hostPort": 0, "containerPort": 81, "protocol": "tcp"}]})
    with pod.socket(socket.SOCK_STREAM) as server:
        server.bind(("", 80))
        server.listen()
        for port in (HOST_PORT, HOST_PORT + 1):
            with socket.socket() as client:
                client.settimeout(SETTLE_S)
                assert client.connect_ex((node_address(), port)) == 0
                assert select.select([server], [], [], SETTLE_S)[0], f"{port} leads elsewhere"
                server.accept()[0].close()


@pytest.mark.convention("CFG10")
@pytest.mark.needs("portMappings")
def test_ports_that_are_none(lab):
    """A port above 65535 or below 0, or an unknown protocol, gets code 7."""
    for odd in ({"hostPort": 65536 + HOST_PORT}, {"containerPort": -1}, {"protocol": "ipx"}):
        entry = {"hostPort": HOST_PORT, "containerPort": 80, "protocol": "tcp", **odd}
        lab.call("ADD", lab.pod(), runtimeConfig={"portMappings": [entry]}).fails(7)


def assert_limited(sender, receiver, direction):
    """Only the upper bound is judged, which holds on a slow machine too."""
    begun, bits = time.monotonic(), 0
    with sender.socket() as out, receiver.socket() as into:
        into.bind((receiver.address, 0))
        for _ in range(FLOOD):
            with contextlib.suppress(BlockingIOError):
                out.sendto(bytes(1000), socket.MSG_DONTWAIT, into.getsockname())
            while select.select([into], [], [], 0 if bits else SETTLE_S)[0]:
                bits += 8 * len(into.recv(1000))
            assert bits, f"{direction}: nothing arrives"
    seconds = time.monotonic() - begun
    assert bits <= 4 * BURST + RATE * seconds, f"{direction}: {bits} bits pass in {seconds:.3f} s"


@pytest.mark.convention("CAP6 CAP7 CFG9")
@pytest.mark.needs("bandwidth")
def test_bandwidth_is_limited(lab):
    """A pod receives and sends no more than its rate and a few bursts."""
    free = lab.attach()
    assert_limited(free, lab.attach(runtimeConfig={
        "bandwidth": {"IngressRate": RATE, "IngressBurst": BURST}}), "ingress")
    assert_limited(lab.attach(runtimeConfig={
        "bandwidth": {"egressRate": RATE, "egressBurst": BURST}}), free, "egress")


@pytest.mark.convention("CFG10")
@pytest.mark.needs("bandwidth")
def test_bandwidth_of_containerd(lab):
    """Rates have 64 bits, and containerd's burst is 2^32 - 1."""
    lab.attach(runtimeConfig={"bandwidth": {"IngressRate": 10**11, "IngressBurst": 2**32 - 1,
                                            "EgressRate": 0, "EgressBurst": 0}})
