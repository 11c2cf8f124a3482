/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The states of a pair's encryption, and the events that change them. wg_state.c has the tables,
 * and protocol.md 3.13 the diagram. wg_pair.c decides when each event has happened.
 *
 * A switch to WireGuard and a switch back to VXLAN take the same four steps. The new transport is
 * OFFERED, PROMISED and ROUTED, and then the old one is CLOSING.
 */
#include "core/api/transport.h"

enum wg_state {
	PAIR_NO_STATE, /* an empty cell in the table of transitions; no pair is in this state */
	PAIR_PLAIN,

	PAIR_AWAITING_KEYS, /* must encrypt, but stays on VXLAN while a node has no key */
	PAIR_WG_OFFERED,    /* we accept packets on WireGuard too, and probe it */
	PAIR_WG_PROMISED,   /* we have answered a probe, so the peer may be sending on WireGuard */
	PAIR_WG_ROUTED,     /* we send on WireGuard, but the peer may still be sending on VXLAN */
	PAIR_VXLAN_CLOSING, /* both send on WireGuard; VXLAN stays open for packets in flight */

	PAIR_ENCRYPTED,
	PAIR_REKEYING, /* encrypted, but the peer has not shown that it knows our new key */
	PAIR_CUT,      /* no route, because a key went missing while the pair used WireGuard */
	PAIR_BLOCKED,  /* no route, and the pair has not used WireGuard since it was last plain */

	PAIR_VXLAN_OFFERED,
	PAIR_VXLAN_PROMISED,
	PAIR_VXLAN_ROUTED,
	PAIR_WG_CLOSING,

	WG_STATE_COUNT
};

enum wg_event {
	/* What the two nodes' rules and keys call for. */
	ON_ENCRYPT, /* a rule requires encryption, and both nodes have a key */
	ON_NO_KEY,  /* a rule requires encryption, but a node has no key */
	ON_RELAX,   /* neither rule requires encryption */

	/* Probes, which count only on the transport that the pair wants. */
	ON_PROBED,     /* we have answered a probe */
	ON_ANSWER,     /* the peer has answered our probe */
	ON_BOTH_MOVED, /* an answer shows that both kernels route over the wanted transport */
	ON_NO_PROBES,  /* no answer can be expected, so we do not wait for one */

	ON_TIMEOUT, /* the old transport has been open for as long as it may */
	ON_NEW_KEY, /* we have replaced our WireGuard key */

	WG_EVENT_COUNT
};

/* What a pair does while it is in a state. */
struct wg_conduct {
	enum transport routed; /* the transport on which we send */
	enum transport wanted; /* the transport that the pair is heading for */
	bool accepts_vxlan, accepts_wg;
	bool probes; /* we probe `wanted` until the peer answers */
};

const struct wg_conduct *wg_state_conduct(enum wg_state state);
/* Any event may happen in any state. If it has no effect there, `state` itself is returned. */
enum wg_state wg_state_after(enum wg_state state, enum wg_event event);
