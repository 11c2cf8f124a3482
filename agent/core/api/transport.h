/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The types for encryption between nodes (protocol.md 3.13), which all layers share. Zeroed values
 * mean no encryption.
 */
#include "core/api/types.h"

/* How pod traffic reaches a peer. The numbers are part of the wire protocol. */
enum transport {
	TRANSPORT_TUNNEL, /* unencrypted: the VXLAN tunnel, or a native route */
	TRANSPORT_WG,
	TRANSPORT_NONE, /* the peer gets no route */
};

/* After updating the kernel, the daemon tells the core which peers' configuration the kernel
 * rejected. This is the most peers that it can list. */
enum { REFUSED_HOPS_MAX = 16 };
enum { NETWORKS_MAX = 16 };

/* A WireGuard public key (X25519). */
struct wg_pk {
	uint8_t b[32];
};

/* A WireGuard key as announced in a member record. It is an Ed25519 key, so that it can sign;
 * WireGuard uses its X25519 equivalent. */
struct wg_claim {
	struct sign_pk pk;
	/* The node's uid, signed with this WireGuard key. It proves that the node has the private
	 * key, so that no node can announce another node's public key as its own. */
	struct signature proof;
	uint16_t port; /* WireGuard's UDP port; 0 if there is no key */
};

/* The WireGuard part of a member record. It is all zero if the node does not encrypt. */
struct member_wg {
	enum encrypt_rule rule;
	enum wg_trouble trouble;
	struct wg_claim key;
};

struct want_wg_device {
	bool wanted;
	uint8_t secret_key[32];
	uint16_t port;
	uint32_t mtu;
};

/* The desired settings of a WireGuard peer. Its allowed IPs are the blocks that the peer owns, in
 * IPv4 and IPv6. */
struct want_wg_peer {
	uint16_t port; /* the peer's UDP port; 0 if it should not be a WireGuard peer */
	struct wg_pk pk;
};
