/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state machine of a pair's encryption, as two tables: what a pair does in each state, and
 * where each event takes it. test/lint/test_diagram.py compares the second table with the full
 * diagram in protocol.md 3.13. If nothing goes wrong, a pair travels around this ring:
 *
 *   PLAIN -----> WG_OFFERED ----> WG_PROMISED -----> WG_ROUTED ------> VXLAN_CLOSING
 *     ^                                                                     |
 *     |                                                                     v
 *   WG_CLOSING <- VXLAN_ROUTED <- VXLAN_PROMISED <-- VXLAN_OFFERED <---- ENCRYPTED
 */
#include "core/route/wg_state.h"

#include <assert.h>

#define VXLAN TRANSPORT_TUNNEL
#define WG    TRANSPORT_WG
#define NONE  TRANSPORT_NONE

/* clang-format off */
static const struct wg_conduct conducts[WG_STATE_COUNT] = {
	/*                                        accepts  accepts
	 *                        routed  wanted  VXLAN    WG       probes */
	[PAIR_PLAIN]          = { VXLAN,  VXLAN,  true,    false,   false },

	[PAIR_AWAITING_KEYS]  = { VXLAN,  NONE,   true,    false,   false },
	[PAIR_WG_OFFERED]     = { VXLAN,  WG,     true,    true,    true  },
	[PAIR_WG_PROMISED]    = { VXLAN,  WG,     true,    true,    true  },
	[PAIR_WG_ROUTED]      = { WG,     WG,     true,    true,    true  },
	[PAIR_VXLAN_CLOSING]  = { WG,     WG,     true,    true,    false },

	[PAIR_ENCRYPTED]      = { WG,     WG,     false,   true,    false },
	[PAIR_REKEYING]       = { WG,     WG,     false,   true,    true  },
	[PAIR_CUT]            = { NONE,   NONE,   false,   false,   false },
	[PAIR_BLOCKED]        = { NONE,   NONE,   false,   false,   false },

	[PAIR_VXLAN_OFFERED]  = { WG,     VXLAN,  true,    true,    true  },
	[PAIR_VXLAN_PROMISED] = { WG,     VXLAN,  true,    true,    true  },
	[PAIR_VXLAN_ROUTED]   = { VXLAN,  VXLAN,  true,    true,    true  },
	[PAIR_WG_CLOSING]     = { VXLAN,  VXLAN,  true,    true,    false },
};

static const enum wg_state transitions[WG_STATE_COUNT][WG_EVENT_COUNT] = {
	[PAIR_PLAIN] = {
		[ON_ENCRYPT]    = PAIR_WG_OFFERED,
		[ON_NO_KEY]     = PAIR_AWAITING_KEYS,
	},
	[PAIR_AWAITING_KEYS] = {
		[ON_ENCRYPT]    = PAIR_WG_OFFERED,
		[ON_RELAX]      = PAIR_PLAIN,
		[ON_NO_PROBES]  = PAIR_BLOCKED,
		[ON_TIMEOUT]    = PAIR_BLOCKED,
	},
	[PAIR_WG_OFFERED] = {
		[ON_NO_KEY]     = PAIR_AWAITING_KEYS,
		[ON_RELAX]      = PAIR_PLAIN,
		[ON_PROBED]     = PAIR_WG_PROMISED,
		[ON_ANSWER]     = PAIR_WG_ROUTED,
		[ON_NO_PROBES]  = PAIR_ENCRYPTED,
		[ON_TIMEOUT]    = PAIR_ENCRYPTED,
	},
	[PAIR_WG_PROMISED] = {
		[ON_NO_KEY]     = PAIR_AWAITING_KEYS,
		[ON_RELAX]      = PAIR_VXLAN_ROUTED,
		[ON_ANSWER]     = PAIR_WG_ROUTED,
		[ON_NO_PROBES]  = PAIR_ENCRYPTED,
		[ON_TIMEOUT]    = PAIR_ENCRYPTED,
	},
	[PAIR_WG_ROUTED] = {
		[ON_NO_KEY]     = PAIR_CUT,
		[ON_RELAX]      = PAIR_VXLAN_PROMISED,
		[ON_BOTH_MOVED] = PAIR_VXLAN_CLOSING,
		[ON_NO_PROBES]  = PAIR_ENCRYPTED,
		[ON_TIMEOUT]    = PAIR_ENCRYPTED,
		[ON_NEW_KEY]    = PAIR_REKEYING,
	},
	[PAIR_VXLAN_CLOSING] = {
		[ON_NO_KEY]     = PAIR_CUT,
		[ON_RELAX]      = PAIR_VXLAN_PROMISED,
		[ON_TIMEOUT]    = PAIR_ENCRYPTED,
		[ON_NEW_KEY]    = PAIR_REKEYING,
	},
	[PAIR_ENCRYPTED] = {
		[ON_NO_KEY]     = PAIR_CUT,
		[ON_RELAX]      = PAIR_VXLAN_OFFERED,
		[ON_NEW_KEY]    = PAIR_REKEYING,
	},
	[PAIR_REKEYING] = {
		[ON_NO_KEY]     = PAIR_CUT,
		[ON_RELAX]      = PAIR_VXLAN_OFFERED,
		[ON_ANSWER]     = PAIR_ENCRYPTED,
		[ON_NO_PROBES]  = PAIR_ENCRYPTED,
	},
	/* VXLAN_OFFERED restores the route over WireGuard even without a key. Otherwise pod traffic
	 * would take the standby route, which is meant for the probes. */
	[PAIR_CUT] = {
		[ON_ENCRYPT]    = PAIR_ENCRYPTED,
		[ON_RELAX]      = PAIR_VXLAN_OFFERED,
	},
	[PAIR_BLOCKED] = {
		[ON_ENCRYPT]    = PAIR_ENCRYPTED,
		[ON_RELAX]      = PAIR_PLAIN,
	},
	[PAIR_VXLAN_OFFERED] = {
		[ON_ENCRYPT]    = PAIR_ENCRYPTED,
		[ON_NO_KEY]     = PAIR_CUT,
		[ON_PROBED]     = PAIR_VXLAN_PROMISED,
		[ON_ANSWER]     = PAIR_VXLAN_ROUTED,
		[ON_NO_PROBES]  = PAIR_PLAIN,
	},
	[PAIR_VXLAN_PROMISED] = {
		[ON_ENCRYPT]    = PAIR_WG_ROUTED,
		[ON_NO_KEY]     = PAIR_CUT,
		[ON_ANSWER]     = PAIR_VXLAN_ROUTED,
		[ON_NO_PROBES]  = PAIR_PLAIN,
	},
	[PAIR_VXLAN_ROUTED] = {
		[ON_ENCRYPT]    = PAIR_WG_PROMISED,
		[ON_NO_KEY]     = PAIR_AWAITING_KEYS,
		[ON_BOTH_MOVED] = PAIR_WG_CLOSING,
		[ON_NO_PROBES]  = PAIR_PLAIN,
	},
	[PAIR_WG_CLOSING] = {
		[ON_ENCRYPT]    = PAIR_WG_PROMISED,
		[ON_NO_KEY]     = PAIR_AWAITING_KEYS,
		[ON_TIMEOUT]    = PAIR_PLAIN,
	},
};
/* clang-format on */

const struct wg_conduct *wg_state_conduct(enum wg_state state)
{
	assert(state > PAIR_NO_STATE && state < WG_STATE_COUNT);
	return &conducts[state];
}

/* These invariants depend on the tables alone, and a unit test tries every event in every state, so
 * nothing that a peer sends can break one. */
static void assert_safe(const struct wg_conduct *from, enum wg_event event,
			const struct wg_conduct *to)
{
	/* Only the rules can make a pair want VXLAN, and they always have their way. */
	if (event == ON_ENCRYPT || event == ON_NO_KEY || event == ON_RELAX)
		assert((to->wanted == VXLAN) == (event == ON_RELAX));
	else
		assert(to->wanted == from->wanted);
	/* A pair that must encrypt never begins to send or accept unencrypted packets. */
	if (to->wanted != VXLAN) {
		assert(to->routed != VXLAN || from->routed == VXLAN);
		assert(!to->accepts_vxlan || from->accepts_vxlan);
	}
	/* A record alone never takes traffic off WireGuard, because it may be an old one that a
	 * malicious member has replayed. A pair that cannot probe has nothing else to go by. */
	if (from->routed == WG && to->routed == VXLAN)
		assert(event == ON_ANSWER || event == ON_NO_PROBES);
	/* We accept packets wherever we send packets or probes. */
	assert(to->accepts_vxlan || (to->routed != VXLAN && to->wanted != VXLAN));
	assert(to->accepts_wg || (to->routed != WG && to->wanted != WG));
}

enum wg_state wg_state_after(enum wg_state state, enum wg_event event)
{
	const struct wg_conduct *from = wg_state_conduct(state);
	enum wg_state next = transitions[state][event] ?: state;

	assert_safe(from, event, wg_state_conduct(next));
	return next;
}
