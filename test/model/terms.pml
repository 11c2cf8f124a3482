/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two nodes that keep the ledger in turn, each in its own file (protocol.md 3.2, 3.8): hand-over,
 * --force, a crash between writing and showing, a disk that is lost or put back, a neighbour
 * with an old version. The ledger is one block, which two agents want.
 *
 * PROPERTY: the members never accept two versions that give the block to different agents,
 * and no leader grants it after they have accepted another owner.
 *
 * The members are one variable, `shown`, so a member in reach knows the last grant. No node counts
 * anything: the higher term wins. The operator forces a leader only while no other leads. With
 * PARTED he is wrong, which must give a duplicate.
 * REACH must fail: the block is granted in a third term.
 */
#include "rules.inc"
#ifndef V /* writes in all */
#define V 4
#endif

/* version: 16 for each term. `key` names the term. */
typedef value { byte version, key, owner; bit leader, ended }
value shown, stale, backup, disk[2], view[2];
bool up[2], keeps[2], heard[2], agreed[2], told[3], restored;
bit backup_of;
byte n_writes;

#define COPY(to, x) to.version = x.version; to.key = x.key; to.owner = x.owner; \
	to.leader = x.leader; to.ended = x.ended
#define CLEAR(x) x.version = 0; x.key = 0; x.owner = 0; x.leader = 0; x.ended = 0
#define term(x) (x.version / 16)
#define mine view[w]
#ifdef PARTED
#define other_is_off true
#else
#define other_is_off (!up[1 - w])
#endif
#define is_followed (mine.key == shown.key || GUARD(follow_later_term, term(mine) > term(shown)))
#define may_write (up[w] && n_writes < V)
#define may_apply (may_write && keeps[w] && heard[w] && GUARD(term_open, !mine.ended))
#define is_newer(x) (term(x) > term(mine) || x.key == mine.key && x.version > mine.version)
#define knows_no_more (term(shown) < term(mine) || \
	GUARD(catch_up_ignores_rival, shown.key == mine.key) && !is_newer(shown))

inline store_next() { n_writes++; mine.version++; COPY(disk[w], mine) }
inline grant(c) { assert(!told[3 - c]); mine.owner = c; store_next() }
inline begin_term() {
	mine.version = 16 * (term(mine) + 1); mine.key = n_writes + 2;
	mine.leader = w; mine.ended = false;
	keeps[w] = true; heard[w] = true; agreed[w] = false; store_next()
}
inline publish() {
	told[mine.owner] = true;
	assert(!(told[1] && told[2]));
#ifdef REACH
	assert(!(term(mine) == 3 && mine.owner && !shown.owner));
#endif
	if :: mine.version > shown.version -> COPY(shown, mine) :: else fi
}
#define receive(x) COPY(mine, x); keeps[w] = false; heard[w] = false

proctype node(bit w) {
	do
	:: d_step { (may_apply && !mine.owner) -> grant(1) }
	:: d_step { (may_apply && !mine.owner) -> grant(2) }
	:: d_step { may_apply -> agreed[1 - w] = view[1 - w].key == mine.key; /* end_term */
		mine.leader = 1 - w; mine.ended = true; store_next() }
	:: d_step { (mine.version && is_followed) -> publish() }
	:: d_step { (up[w] && is_newer(shown)) -> receive(shown) }
	:: d_step { (up[w] && is_newer(stale)) -> receive(stale) }
	:: d_step { (up[w] && GUARD(catch_up_knows_no_more, knows_no_more)) -> heard[w] = true }
	:: d_step { (up[w] && GUARD(lone_leader_waits, false)) -> heard[w] = true }
	:: d_step { (may_write && mine.version && mine.leader == w && !keeps[w] &&
		(mine.ended && GUARD(successor_in_time, agreed[w]) ||
		GUARD(resume_caught_up, heard[w]))) ->
		begin_term() } /* resume_leading */
	:: d_step { (may_write && other_is_off && mine.version &&
		GUARD(force_asks_first, knows_no_more)) -> begin_term(); publish() }
	:: d_step { up[w] -> up[w] = false; keeps[w] = false; heard[w] = false;
		agreed[w] = false; CLEAR(mine) }
	:: d_step { !up[w] -> up[w] = true; COPY(mine, disk[w]); /* election_start */
		keeps[w] = mine.version > 0; heard[w] = MUTANT(catch_up_at_start) }
	:: d_step { (!restored && !backup.version) -> COPY(backup, disk[w]); backup_of = w }
	:: d_step { (!restored && !up[w] && backup_of == w) -> COPY(disk[w], backup);
		CLEAR(backup); restored = true }
	:: d_step { !stale.version -> COPY(stale, shown) }
	od
}

init {
	atomic { shown.version = 17; shown.key = 1; COPY(disk[0], shown); run node(0); run node(1) }
}
