/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The types for encryption between nodes (protocol.md 3.13), which all layers share. A transport is
 * the device through which pod traffic goes to a peer. Zeroed values mean no encryption.
 */
#include "core/api/types.h"

/* The protocol's numbers. */
enum transport {
	TRANSPORT_TUNNEL, /* or a native route; unencrypted */
	TRANSPORT_WG,
	TRANSPORT_NONE, /* no route */
};

enum { REFUSED_HOPS_MAX = 16 }; /* in a kernel_report */
enum { NETWORKS_MAX = 16 };

/* X25519 */
struct wg_pk {
	uint8_t b[32];
};

/* A key in a record. WireGuard uses its X25519 form. */
struct wg_claim {
	struct sign_pk pk;
	struct signature proof; /* by this key, of the origin's uid */
	uint16_t port;          /* 0: there is no key */
};

/* The WireGuard part of a member record. It is all zero if the node does not encrypt. */
struct member_wg {
	enum encrypt_rule rule;
	uint8_t trusted_len; /* UNTRUSTED: of the widest trusted network around its address */
	enum wg_trouble trouble;
	struct wg_claim key;
	/* A rotation keeps this number. It changes with a node's first key after a boot. */
	uint64_t key_series;
};

struct want_wg_device {
	bool wanted;
	uint8_t secret_key[32];
	uint16_t port;
	uint32_t mtu;
};

/* A WireGuard peer. Its allowed IPs are the blocks of its nexthop, in IPv4 and IPv6. */
struct want_wg_peer {
	uint16_t port; /* at the nexthop's underlay address; 0: no peer */
	struct wg_pk pk;
};
