/* SPDX-License-Identifier: Apache-2.0 */
/* The network as pods see it, on every node. */
#pragma once

/* The gateway of every pod, 169.254.1.1. No host has this address: the pod gets a permanent
 * neighbour entry for it, and if it loses that, its host veth answers ARP. */
#define WEFT_POD_GATEWAY      0xa9fe0101U
#define WEFT_POD_GATEWAY_TEXT "169.254.1.1"
/* With IPv6 the host veth has this gateway in fe80::/96, and every pod has the next address. */
#define WEFT_POD_LINK_LOCAL (WEFT_POD_GATEWAY + 1)

/* The first bytes of the MACs at both ends of every pod's link; locally administered. */
#define WEFT_MAC_BEGIN 0x0e, 0x77
/* The same for all host veths: a pod's gateway looks alike everywhere, so a later fast path need
 * not rewrite it. */
#define WEFT_HOST_MAC    WEFT_MAC_BEGIN, 0x65, 0x66, 0x74, 0x01

#define WEFT_TUNNEL_NAME "weft-vx"
/* The tunnel's overhead per packet: Ethernet 14, IPv4 20, UDP 8, VXLAN 8. */
#define WEFT_TUNNEL_OVERHEAD 50

/* The two ends of the veth that returns TCP probes. Rules for pods' veths match them too. */
#define WEFT_MIRROR_NAME      "wf-mirror-host"
#define WEFT_MIRROR_PEER_NAME "wf-mirror-peer"
#define WEFT_WG_NAME          "weft-wg"
/* IPv4 20, UDP 8, WireGuard 32. */
#define WEFT_WG_OVERHEAD 60

/* The links of io/access. Like the mirror's, their names match the rules for pods' veths, so the
 * node drops whatever leaks from them. */
#define WEFT_INNER_LINK      "wf-"
#define WEFT_HUB_NAME        "wf-clients-hub"
#define WEFT_CLIENT_LINK(ip) "wf-client%05x", 0xfffff & (ip) /* for printf() */
#define WEFT_MULTICAST_LINK  "wf-mcast-"                     /* followed by its VNI */
