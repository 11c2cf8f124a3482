/* SPDX-License-Identifier: Apache-2.0 */
/*
 * False evidence (protocol.md 3.3, 3.5): machines with living pods are reclaimed, and return with
 * `holds`. The ledger has one block. ATTACH and the leader's timer may be late.
 *
 * PROPERTY: no two machines have pods in the block that are not isolated.
 *
 * The model assumes that a living machine sees the ledger while its block cools. With CUTOFF it
 * does not, which must give a duplicate.
 * REACH must fail: isolated pods do get their block back.
 */
#include "rules.inc"
#ifndef V /* versions in all */
#define V 7
#endif
#define FREE 0
#define OWNED 1
#define COOLING 2

byte version = 1, state = OWNED, owner = 1, changed = 1;
bool attached[3], believes[3], pods[3], routed[3], holds[3];
byte timer; bool rang; /* the leader's, for the cooling that began in this version */

#define set_block(s, o) state = s; owner = o; changed = version
#define owns (state == OWNED && owner == m)
#define may_hold (state == FREE || \
	state == COOLING && GUARD(hold_own, owner == m))

inline apply_attach() {
	version++;
	attached[m] = true;
	if
	:: (holds[m] && may_hold) -> set_block(OWNED, m);
#ifdef REACH
		assert(routed[m])
#endif
	:: else
	fi
}

proctype machine(byte m) {
	do
	:: d_step { owns -> pods[m] = true; routed[m] = true;
		believes[m] = true; assert(!routed[3 - m]) }
	:: d_step { !owns -> believes[m] = false;
		routed[m] = routed[m] && MUTANT(lost_block_isolated) }
	:: d_step { pods[m] = false; routed[m] = false }
	:: d_step { holds[m] = pods[m] } /* an ATTACH leaves, and may act much later */
	:: d_step { version < V -> apply_attach(); holds[m] = false }
	:: d_step { (version < V && attached[m] && state == FREE) -> /* ACQUIRE */
		version++; set_block(OWNED, m) }
	:: d_step { (version < V && attached[m]) -> version++; attached[m] = false; /* RECLAIM */
		if :: owns -> set_block(COOLING, m) :: else fi }
	od
}

#ifdef CUTOFF
#define all_have_seen true
#else
#define all_have_seen (!believes[1] && !believes[2])
#endif
active proctype leader() {
	do
	:: d_step { (state == COOLING) -> timer = changed; rang = false }
	:: d_step { (timer && (timer != changed || all_have_seen)) -> rang = true }
	:: d_step { (version < V && state == COOLING && GUARD(expire_in_time, rang) &&
		GUARD(expire_same_cooling, timer == changed)) ->
		version++; set_block(FREE, 0); timer = 0; rang = false }
	od
}

init { atomic { attached[1] = true; run machine(1); run machine(2) } }
