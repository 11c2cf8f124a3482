# SPDX-License-Identifier: Apache-2.0
"""Rows of `contract` about what a runtime asks for a pod: the capabilities of the conventions. A
row applies if the configuration declares its capability, and the plugin must then honour it."""

import contextlib
import select
import socket
import time

from wefttest.cni.contract_lab import SETTLE_S, DoesNotApply, addresses_of, convention, ip, must

MACS = [f"02:00:5e:10:00:0{n}" for n in range(1, 4)]
HOST_PORT = 18081
RATE, BURST = 800_000, 400_000  # bits a second, bits
FLOOD = 1000                    # datagrams of 1,000 bytes


def arguments(text):
    return {"CNI_ARGS": f"IgnoreUnknown=1;{text}"}


def must_have_mac(pod, mac):
    said = [entry.get("mac") for entry in pod.result["interfaces"] if entry.get("sandbox")]
    must([pod.link()["address"]] == said == [mac],
         f"eth0 has {pod.link()['address']}, the result {said}, and the request {mac}")


def must_have_address(pod, address):
    real = [str(a.ip) for a in addresses_of(pod.link()) if (":" in address) == (a.version == 6)]
    must(real == [address], f"eth0 has {real}, and the request {address}")


@convention("CAP6 CAP7 ENV13")
def address_is_chosen(lab):
    """ips: the pod gets the address of runtimeConfig, or of IP in CNI_ARGS."""
    lab.needs("ips")
    first, second = lab.spare_address(), lab.spare_address()
    must_have_address(lab.attach(runtimeConfig={"ips": [first]}), first)
    must_have_address(lab.attach(env=arguments(f"IP={second}")), second)


@convention("CAP6")
def address_is_named_twice(lab):
    """ips: 'podman network reload' names one address twice."""
    lab.needs("ips")
    address = lab.spare_address()
    must_have_address(lab.attach(runtimeConfig={"ips": [address, address]}), address)


@convention("CAP7")
def address_cannot_be_had(lab):
    """ips: ADD fails if the address is another pod's, or no address. It does not give another."""
    lab.needs("ips")
    for address in (lab.attach().address, "10.1.2"):
        lab.call("ADD", lab.pod(), runtimeConfig={"ips": [address]}).fails()


@convention("ENV14")
def address_of_args_wins(lab):
    """ips: if args.cni names an address, IP in CNI_ARGS is ignored."""
    lab.needs("ips")
    wins, loses = lab.spare_address(), lab.spare_address()
    must_have_address(lab.attach(env=arguments(f"IP={loses}"), args={"cni": {"ips": [wins]}}), wins)


@convention("CAP6 CAP7 ENV13 ENV14")
def mac_is_chosen(lab):
    """mac: the pod gets the MAC of runtimeConfig, else of args.cni, else of MAC in CNI_ARGS."""
    lab.needs("mac")
    env, keys = arguments(f"MAC={MACS[0]}"), {"args": {"cni": {"mac": MACS[1]}}}
    must_have_mac(lab.attach(env=env), MACS[0])
    must_have_mac(lab.attach(env=env, **keys), MACS[1])
    must_have_mac(lab.attach(env=env, runtimeConfig={"mac": MACS[2]}, **keys), MACS[2])


@convention("CAP7")
def mac_cannot_be_had(lab):
    """mac: ADD fails for a multicast MAC, or no MAC. It does not give another."""
    lab.needs("mac")
    for mac in ("01:00:5e:00:00:01", "02:00"):
        lab.call("ADD", lab.pod(), runtimeConfig={"mac": mac}).fails()


@convention("ENV12")
def last_argument_counts(lab):
    """Keys of CNI_ARGS may be repeated, and the last counts."""
    lab.needs("mac")
    must_have_mac(lab.attach(env=arguments(f"MAC={MACS[0]};IgnoreUnknown=1;MAC={MACS[1]}")),
                  MACS[1])


@convention("CFG9")
def keys_in_any_case(lab):
    """Keys in runtimeConfig count in any case, as they do in Go."""
    lab.needs("mac")
    must_have_mac(lab.attach(runtimeConfig={"Mac": MACS[0]}), MACS[0])


@convention("CAP6 CAP7 CFG9 RES10")
def dns_is_chosen(lab):
    """dns: containerd's Servers, Searches and Options are the result's nameservers, search and
    options."""
    lab.needs("dns")
    asked = {"Servers": ["192.0.2.53"], "Searches": ["example.org"], "Options": ["ndots:2"]}
    said = lab.attach(runtimeConfig={"dns": asked}).result.get("dns")
    must(said == dict(zip(("nameservers", "search", "options"), asked.values())),
         f"the result's dns is {said}")


def node_address():
    for link in ip("addr show"):
        for address in sorted(a for a in addresses_of(link) if a.version == 4):
            return str(address.ip)
    raise DoesNotApply("the node has no IPv4 address")


@convention("CAP6 CAP7 CFG9 CFG10")
def ports_are_mapped(lab):
    """portMappings: a port of the node leads to the pod, with containerd's keys as with podman's.
    The protocol is in any case, and TCP if absent. An entry with host port 0 is ignored."""
    lab.needs("portMappings")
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
                must(client.connect_ex((node_address(), port)) == 0 and
                     select.select([server], [], [], SETTLE_S)[0],
                     f"port {port} of {node_address()} does not lead to the pod")
                server.accept()[0].close()


@convention("CFG10")
def ports_that_are_none(lab):
    """portMappings: a port above 65535 or below 0, or an unknown protocol, gets code 7."""
    lab.needs("portMappings")
    for odd in ({"hostPort": 65536 + HOST_PORT}, {"containerPort": -1}, {"protocol": "ipx"}):
        entry = {"hostPort": HOST_PORT, "containerPort": 80, "protocol": "tcp", **odd}
        lab.call("ADD", lab.pod(), runtimeConfig={"portMappings": [entry]}).fails(7)


def must_be_limited(sender, receiver, direction):
    """Only the upper bound is judged, which holds on a slow machine too."""
    begun, bits = time.monotonic(), 0
    with sender.socket() as out, receiver.socket() as into:
        into.bind((receiver.address, 0))
        for _ in range(FLOOD):
            with contextlib.suppress(BlockingIOError):
                out.sendto(bytes(1000), socket.MSG_DONTWAIT, into.getsockname())
            while select.select([into], [], [], 0 if bits else SETTLE_S)[0]:
                bits += 8 * len(into.recv(1000))
            must(bits, f"{direction}: nothing arrives")
    seconds = time.monotonic() - begun
    must(bits <= 4 * BURST + RATE * seconds, f"{direction}: {bits} bits pass in {seconds:.3f} s")


@convention("CAP6 CAP7 CFG9")
def bandwidth_is_limited(lab):
    """bandwidth: a pod receives and sends no more than its rate and a few bursts."""
    lab.needs("bandwidth")
    free = lab.attach()
    must_be_limited(free, lab.attach(runtimeConfig={
        "bandwidth": {"IngressRate": RATE, "IngressBurst": BURST}}), "ingress")
    must_be_limited(lab.attach(runtimeConfig={
        "bandwidth": {"egressRate": RATE, "egressBurst": BURST}}), free, "egress")


@convention("CFG10")
def bandwidth_of_containerd(lab):
    """bandwidth: rates have 64 bits, and containerd's burst is 2^32 - 1."""
    lab.needs("bandwidth")
    lab.attach(runtimeConfig={"bandwidth": {"IngressRate": 10**11, "IngressBurst": 2**32 - 1,
                                            "EgressRate": 0, "EgressBurst": 0}})
