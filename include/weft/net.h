/* SPDX-License-Identifier: Apache-2.0 */
/* Addresses, interface names and tunnel overheads that are the same on every node. */
#pragma once

/* The default gateway of every pod, 169.254.1.1. No real host has this address. Instead, each pod
 * gets a permanent neighbour entry that maps it to the MAC address of the pod's host veth. If that
 * entry is deleted, the host veth answers the pod's ARP requests for the gateway. */
#define WEFT_POD_GATEWAY      0xa9fe0101U
#define WEFT_POD_GATEWAY_TEXT "169.254.1.1"
/* A pod's IPv6 gateway is fe80::169.254.1.1, which ends in WEFT_POD_GATEWAY. Every pod's own
 * link-local address is fe80::169.254.1.2, which ends in this value. */
#define WEFT_POD_LINK_LOCAL (WEFT_POD_GATEWAY + 1)

/* The locally administered prefix of the MAC addresses at both ends of a pod's veth pair. */
#define WEFT_MAC_BEGIN 0x0e, 0x77
/* All host veths share this MAC address, so a pod's gateway looks the same on every node. */
#define WEFT_HOST_MAC    WEFT_MAC_BEGIN, 0x65, 0x66, 0x74, 0x01

#define WEFT_TUNNEL_NAME "weft-vx"
/* The tunnel's overhead per packet: Ethernet 14, IPv4 20, UDP 8, VXLAN 8. */
#define WEFT_TUNNEL_OVERHEAD 50

/* A veth pair that stands in for a pod and reflects other nodes' TCP probes. The names begin with
 * "wf", like those of host veths, so the probes meet the same firewall rules as real pod
 * traffic. */
#define WEFT_MIRROR_NAME      "wf-mirror-host"
#define WEFT_MIRROR_PEER_NAME "wf-mirror-peer"
#define WEFT_WG_NAME          "weft-wg"
/* WireGuard's overhead per packet: IPv4 20, UDP 8, WireGuard 32. */
#define WEFT_WG_OVERHEAD 60

/* The interfaces that carry traffic for WireGuard clients and for multicast (io/access). Their
 * names begin with "wf", so Weft's firewall treats them as host veths. If a packet from one of them
 * strays into the node's own network stack, the rules for host veths drop it. */
#define WEFT_INNER_LINK "wf-"
#define WEFT_HUB_NAME   "wf-clients-hub"
/* Expands to the printf() format and argument for the name of the veth that represents the
 * WireGuard client with this address. */
#define WEFT_CLIENT_LINK(ip) "wf-client%05x", 0xfffff & (ip)
/* An interface name prefix; the VXLAN network ID follows. */
#define WEFT_MULTICAST_LINK "wf-mcast-"
