/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every firewall mark and conntrack label that Weft uses.
 *
 * All programs of a host share a packet's mark. Weft reads and writes only its top byte, and takes
 * that byte as one number, so that another program's value there is unlikely to pass for ours. The
 * bits of Tailscale (0x00ff0000), kube-proxy (0x0000c000) and Istio (0x00000fff) lie below it.
 */
#pragma once

#define MARK_FIELD 0xff000000u

enum packet_mark {
	MARK_NONE = 0,
	/* On a pod's node: the packet must leave through the tunnel, for the gateway of its route
	 * or for the front node. An ip rule sends it to Weft's routing table. */
	MARK_TO_GATEWAY = 0x57000000,
	/* The packet has come through the tunnel, and a route, an exit or a published port lets it
	 * through this node's firewall. */
	MARK_AT_GATEWAY = 0x58000000,
	/* The fast path learns nothing from a packet that has any mark. This one has no other
	 * purpose, and the eBPF programs remove it again. */
	MARK_KEEP_SLOW = 0x59000000,
	/* The packet is for the own address of a Kubernetes Node that lies behind NAT. An ip rule
	 * sends it to Weft's routing table. */
	MARK_TO_NODE = 0x5a000000,
};

/* The only bit of another program that Weft reads: kube-proxy will masquerade this packet. */
enum { MARK_BIT_OF_KUBE_PROXY = 0x4000 };

/* What Weft knows about a flow. A conntrack mark would not do, because many hosts copy it to the
 * packets, and route by it. Other programs number their labels from 0. */
enum ct_label {
	CT_LABEL_EXIT = 116,  /* a pod has left by its exit, so the front node may answer */
	CT_LABEL_VISIT = 117, /* a visitor has come, so the answers go to the front node */
	/* Conntrack has been given wrong sequence numbers, so the fast path may carry this TCP
	 * connection. */
	CT_LABEL_MISLED = 118,
	CT_LABEL_CLOSING = 119, /* it has had a FIN, and conntrack must see the rest */
};
