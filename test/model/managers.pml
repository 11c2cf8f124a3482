/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whose terms a node follows (protocol.md 2.11). Nodes 0 and 1 are honest, and 0 has created the
 * cluster. They promote, demote and force a move whenever they like, each on the version that it
 * happens to have. Node 2 is an ordinary node that may be off through all of it. A thief has the
 * key of node 3, and offers any term with any promotions, signed by that key or copied.
 *
 * PROPERTY: no node follows the thief, unless the thief was promoted and the node's own ledger does
 * not show its demotion. And a node follows each honest term that descends from its own version,
 * however long it was off.
 *
 * No node counts anything. With UNAWARE, a node that has missed the thief's demotion must be safe
 * too, which fails: that is why a stolen manager needs `weftctl recover`.
 * REACH must fail: node 2 goes from the first version to a term in which node 0 is demoted.
 */
#include "rules.inc"
#ifndef V /* writes in all */
#define V 5
#endif
#define THIEF 3

/* version: 16 for each term. `managers` has a bit for each node, and `writes` one for each write
 * that has led to this value. since[n] is the version in which n was promoted, by sponsor[n]. */
typedef value { byte version, leader, managers, writes, since[4], sponsor[4] }
value view[3], offer;
byte n_writes, trusted, i;
byte thief_since, thief_sponsor; /* its last true promotion, which it has kept */

#define term(x) (x.version / 16)
#define has(set, n) ((set) >> (n) & 1)
#define mine view[w]
#define may_write (w < 2 && n_writes < V)
#define leads (may_write && mine.leader == w)

inline copy(to, x) {
	to.version = x.version; to.leader = x.leader; to.managers = x.managers;
	to.writes = x.writes;
	for (i : 0 .. 3) { to.since[i] = x.since[i]; to.sponsor[i] = x.sponsor[i] }
	i = 0
}
inline store_next() { mine.writes = mine.writes | 1 << n_writes; n_writes++; mine.version++ }
inline promote(n) {
	store_next(); mine.managers = mine.managers | 1 << n;
	mine.since[n] = mine.version; mine.sponsor[n] = w
}
inline demote(n) { store_next(); mine.managers = mine.managers & ~(1 << n) }

/* managers_endorse_term(). Each node is promoted at most once, 1 by 0 and the thief by either, so
 * the nodes' order is that of their promotions. */
inline derive(x) {
	trusted = mine.managers;
	for (i : 0 .. 3) {
		if
		:: (RULE(promotions_count, x.since[i]) &&
			GUARD(promotion_is_news, x.since[i] > mine.version) &&
			GUARD(promotion_by_manager, has(trusted, x.sponsor[i]))) ->
			trusted = trusted | 1 << i
		:: else
		fi
	}
	i = 0
}
#define follows(x) GUARD(term_by_manager, has(trusted, x.leader))
#define descends(x) ((x.writes & mine.writes) == mine.writes)

inline hear(x) {
	derive(x);
	if
	:: (term(x) == term(mine) && descends(x) || term(x) > term(mine) && follows(x)) ->
#ifdef REACH
		assert(!(w == 2 && !mine.writes && !has(x.managers, 0)));
#endif
		copy(mine, x)
	:: else -> assert(!descends(x))
	fi;
	trusted = 0
}

#ifdef UNAWARE
#define may_be_deceived (thief_since && has(view[0].managers | view[1].managers, THIEF))
#else
#define may_be_deceived (has(mine.managers, THIEF) || thief_since > mine.version)
#endif

inline hear_thief(in_version, by) {
	offer.leader = THIEF; offer.since[THIEF] = in_version; offer.sponsor[THIEF] = by;
	offer.since[1] = view[1].since[1];
	derive(offer);
	assert(!follows(offer) || may_be_deceived);
	offer.leader = 0; offer.since[1] = 0; offer.since[THIEF] = 0; offer.sponsor[THIEF] = 0;
	trusted = 0
}

proctype node(byte w) {
	do
	:: d_step { (leads && !mine.since[1]) -> promote(1) }
	:: d_step { (leads && !mine.since[THIEF]) -> promote(THIEF);
		thief_since = mine.version; thief_sponsor = w }
	:: d_step { (leads && has(mine.managers, 1 - w)) -> demote((1 - w)) }
	:: d_step { (leads && has(mine.managers, THIEF)) -> demote(THIEF) }
	:: d_step { (may_write && GUARD(leader_is_manager, has(mine.managers, w))) ->
		mine.version = 16 * (term(mine) + 1); mine.leader = w; store_next() }
	:: d_step { view[0].version > mine.version -> hear(view[0]) }
	:: d_step { view[1].version > mine.version -> hear(view[1]) }
	:: d_step { view[2].version > mine.version -> hear(view[2]) }
	:: d_step { hear_thief(255, THIEF) }
	:: d_step { hear_thief(thief_since, thief_sponsor) }
	od
}

init {
	atomic {
		for (i : 0 .. 2) { view[i].version = 17; view[i].managers = 1 }
		i = 0; run node(0); run node(1); run node(2)
	}
}
