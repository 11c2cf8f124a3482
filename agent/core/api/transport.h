/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The nouns of encryption between nodes (protocol.md 3.13), for all rooms. A transport is the
 * device by which pods' packets go to a peer. All zeros mean a cluster without encryption.
 */
#include "core/api/types.h"

/* The protocol's numbers. */
enum transport {
	TRANSPORT_TUNNEL, /* or a direct route; readable */
	TRANSPORT_WG,
	/* a second WireGuard device, while one of the two nodes changes its key */
	TRANSPORT_DETOUR,
	TRANSPORT_NONE, /* no route */
};

/* Arrays of this length have TRANSPORT_WG, then TRANSPORT_DETOUR. */
enum { WG_DEVICES = 2 };
enum { REFUSED_HOPS_MAX = 16 }; /* in a kernel_report */
enum { TRUSTED_NETWORKS_MAX = 16 };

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

/* The part of a record. All zero: the node takes no part. */
struct member_wg {
	enum encrypt_rule rule;
	uint8_t trusted_len; /* UNTRUSTED: of the widest trusted network around its address */
	enum wg_trouble trouble;
	bool detour; /* it is changing its key */
	struct wg_claim keys[WG_DEVICES];
};

struct want_wg_device {
	bool wanted;
	uint8_t secret_key[32];
	uint16_t port;
	uint32_t mtu;
};

/* Its allowed addresses are the runs of its way, and their IPv6 twins. */
struct want_wg_peer {
	uint16_t port; /* at the way's address; 0: it is no peer of this device */
	struct wg_pk pk;
};

static inline bool transport_is_wg(enum transport transport)
{
	return transport == TRANSPORT_WG || transport == TRANSPORT_DETOUR;
}
