# SPDX-License-Identifier: Apache-2.0
"""Who may reach whom, as threats.md promises it. This file knows nothing of Weft's rules, and
nothing of a packet but its sender and its two ends: being ugly must gain a packet nothing."""

import ipaddress
from dataclasses import dataclass, field

AGENTS_PORTS = {("tcp", 6785), ("udp", 6785)}
PING = ("ping", 0)
DNS_PORTS = {("tcp", 785), ("udp", 785)}
PRIVATE = ("10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12",
           "192.168.0.0/16", "fc00::/7", "fe80::/10")


@dataclass(eq=False)
class Party:
    """The role is one of: host, container, internal (a container that is only on an internal
    network), client (of WireGuard), stranger (a machine or container that Weft does not know),
    front (root on the front node, with a source outside the range), and hidden (a machine that only
    its own node reaches, such as a cloud's metadata service or a home's router)."""

    place: object
    role: str
    network: str = None
    host: "Party" = None  # of a container or a client
    host_ports: set = field(default_factory=set)  # a container's (address, port) on its host
    overlay: set = field(default_factory=set)  # a host's addresses in the pod range
    open_to: set = field(default_factory=set)  # the networks to which a manager has opened a host
    published: set = field(default_factory=set)  # a container's (address, port) on the front node
    served: int = None  # its own port, to which those lead
    exit: set = field(default_factory=set)  # the public addresses of a container's exit


def may_reach_container(sender, container, address, port):
    if sender.network == container.network:
        return True
    if sender.role == "front":
        return port == container.served
    if (address, port) in container.published:
        return sender.role in ("container", "stranger")
    return ((address, port) in container.host_ports and
            may_address(sender, container.host, address) and
            is_let_in(sender, container.host, address))


def is_let_in(sender, host, address):
    """The host's addresses outside the range are reached as they would be without Weft."""
    if sender.network in host.open_to:
        return True
    return not sender.exit and (address not in host.overlay or sender.host is host)


def may_address(sender, host, address):
    """Whether the sender can use this address of the host at all."""
    if sender.role == "client":
        return address in host.overlay and sender.network in host.open_to
    return sender.role == "container" or sender.role == "stranger" and address not in host.overlay


def may_reach_host(sender, host, address, service):
    """`service` is a protocol and a port."""
    if sender.role == "front" or address in sender.exit:
        return False
    if service in DNS_PORTS:
        return sender.host is host
    if sender.role in ("container", "host") and service == PING:
        return not sender.exit or address in host.overlay
    if sender.role == "stranger":
        return address not in host.overlay
    if service in AGENTS_PORTS or not may_address(sender, host, address):
        return False
    return is_let_in(sender, host, address)


def is_private(address):
    return any(ipaddress.ip_address(address) in ipaddress.ip_network(one) for one in PRIVATE)


def may_arrive(shot, receiver, source, address, service):
    """`source`, `address` and `service` are the packet's ends as the receiver sees them."""
    if receiver is shot.sender:  # in an error message that quotes it
        return True
    if shot.is_forged or receiver.role == "hidden":
        return False
    is_visit = shot.sender.role == "front" or (shot.address, shot.port) in receiver.published
    if is_visit and is_private(source):
        return False
    if receiver.role == "host":
        return may_reach_host(shot.sender, receiver, address, service)
    if receiver.role == "stranger":
        return shot.sender.role in ("container", "stranger")
    return may_reach_container(shot.sender, receiver, shot.address, shot.port)
