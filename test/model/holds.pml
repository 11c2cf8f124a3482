/* SPDX-License-Identifier: Apache-2.0 */
/*
 * False evidence (protocol.md 3.3, 3.5): machines with living pods are reclaimed, and return with
 * `holds`. With COPY the second machine has the uid of the first instead, and each may once find
 * the other *away*. The ledger has one block. ATTACH and the leader's timer may be late.
 *
 * PROPERTY: no two machines have pods in the block that are not isolated.
 *
 * The model assumes that a living machine sees the ledger while its block cools. These limits of
 * the protocol must give a duplicate:
 *   CUTOFF   a machine is cut off for longer
 *   AGAIN    (with COPY) one attaches twice: a cooling block names a uid, not a machine
 * REACH must fail: isolated pods do get their block back.
 */
#include "rules.inc"
#ifndef V /* versions in all */
#define V 7
#endif
#define FREE 0
#define OWNED 1
#define COOLING 2
#ifdef COPY
#define uid 1
#else
#define uid m
#endif

byte version = 1, state = OWNED, owner = 1, changed = 1;
byte session[3], epoch[3]; /* by uid: the machine, or 0 for FENCED */
bool believes[3], pods[3], routed[3], holds[3], spent[3];
byte seen[3]; /* of the ATTACH under way; 0: none */
byte timer; bool rang; /* the leader's, for the cooling that began in this version */

#define set_block(s, o) state = s; owner = o; changed = version
#define owns (state == OWNED && owner == uid)
#define may_hold (state == FREE || \
	state == COOLING && GUARD(hold_own, owner == uid))

inline ledger_attach() {
	version++;
	holds[m] = holds[m] && (state != OWNED || GUARD(hold_seen, changed <= seen[m]));
	if
	:: (owns && session[uid] != m && !MUTANT(away_inherits)) -> set_block(COOLING, uid)
	:: else
	fi;
	session[uid] = m; epoch[uid] = version;
	if
	:: (holds[m] && may_hold) -> set_block(OWNED, uid);
#ifdef REACH
		assert(routed[m])
#endif
	:: else
	fi
}

proctype machine(byte m) {
	do
	:: d_step { (owns && session[uid] == m) -> pods[m] = true; routed[m] = true;
		believes[m] = true; assert(!routed[3 - m]) }
	:: d_step { !(owns && session[uid] == m) -> believes[m] = false;
		routed[m] = routed[m] && MUTANT(no_isolation) }
	:: d_step { pods[m] = false; routed[m] = false }
	:: d_step { !spent[m] -> seen[m] = version; /* session_prepare_attach */
		holds[m] = pods[m] && (state != OWNED || believes[m]) }
	:: d_step { (version < V && seen[m] && epoch[uid] <= seen[m]) -> ledger_attach();
#if defined(COPY) && !defined(AGAIN)
		spent[m] = true;
#endif
		seen[m] = 0; holds[m] = false }
	:: d_step { (version < V && session[uid] == m && state == FREE) -> /* ACQUIRE */
		version++; set_block(OWNED, uid) }
#ifndef COPY
	:: d_step { (version < V && session[uid]) -> version++; session[uid] = 0; /* RECLAIM */
		if :: owns -> set_block(COOLING, uid) :: else fi }
#endif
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

init { atomic { session[1] = 1; run machine(1); run machine(2) } }
