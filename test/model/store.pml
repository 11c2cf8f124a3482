/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two leaders at once over one value that is replaced by compare-and-set (protocol.md 3.2): writes
 * that arrive late or never, lost answers, leaders that die, a store that goes back. The ledger is
 * one block here, so that every mistake about it is a duplicate.
 *
 * Both leaders are sure that they are the one. A leader that waits no longer for an answer reads
 * again, while its write may still be on its way. Agents may see any value that was ever shown.
 * Agent c uses the block when a shown value names it, stops for good, and only then releases it.
 * With RESTORE the store goes back once to an earlier state, as a database restored from a backup.
 * A leader believes the members only about a term that it has read in the store; a liar shows it a
 * later one. The model assumes that a leader which knows a lost term comes before the other's wait
 * ends. With SLEEPER one leader begins with a ledger of a later term that an earlier restore lost.
 *
 * PROPERTY: no two agents use the block.
 *
 * This is agent/core/leader/shared_store.c without its Lease, which only saves writes. A leader that does not
 * read its own last version begins a term. terms.pml has the other store.
 *
 * Beside the named rules, each of these must give a duplicate:
 *   BLIND    a write does not name what it replaces
 *   LATE     (with RESTORE) an answer from before the restore still counts after it
 * REACH must fail: the third agent does get to use the block.
 */
#include "rules.inc"
#ifndef V /* writes in all */
#define V 6
#endif
#define AGENTS 3
#define LOST 48 /* the version of the sleeper, in which the block is free */
#define term(v) (v / 16)
#define NOTHING 0 /* no write */
#define UNDER_WAY 1
#define STORED 2
#define CHANGED 3 /* refused: somebody else wrote since */

/* owner 0: free; `since`: the store's own number of the write that it has or builds on */
typedef value { byte owner, version, since }
value store, shown, backup;
value base[2], next[2], late[2]; /* what a leader read; its write; one that nobody waits for */
bool has_base[2], has_late[2], must_ask[2];
byte write[2], seen_version[2], seen_owner[2]; /* seen: the newest that it read, wrote or heard */
byte kept[2]; /* the last version of its own term; a term has 16 */
bool told[AGENTS+1]; /* some shown value names this agent */
byte n_writes, number, uses[AGENTS+1]; /* 0: waits, 1: uses the block, 2: has stopped for good */

#define CLEAR(x) x.owner = 0; x.version = 0; x.since = 0
#define COPY(to, x) to.owner = x.owner; to.version = x.version; to.since = x.since
#define show(x) told[x.owner] = true; \
	if \
	:: x.version > shown.version -> shown.owner = x.owner; shown.version = x.version \
	:: else \
	fi
#define note(x) \
	if \
	:: x.version > seen_version[w] -> seen_version[w] = x.version; seen_owner[w] = x.owner \
	:: else \
	fi
#ifdef BLIND
#define is_unchanged(x) true
#else
#define is_unchanged(x) (x.since == store.since)
#endif
#define put(x) store.owner = x.owner; store.version = x.version; number++; store.since = number
#if (defined(RESTORE) || defined(SLEEPER)) && RULE(shared_newest_base, 1)
#define went_back (base[w].version < seen_version[w])
#else
#define went_back false /* a store that keeps what it has needs no witness */
#endif
#ifdef SLEEPER
#define has_forked (seen_version[w] == LOST && base[w].owner != 0)
#else
#define has_forked false
#endif
#define knows_term (term(shown.version) <= term(seen_version[w]))
#if MUTANT(answer_before_store)
#define AT_ONCE ; show(next[w])
#else
#define AT_ONCE
#endif
#define store_next(o, v) n_writes++; write[w] = UNDER_WAY; \
	next[w].owner = o; next[w].version = v + 1; next[w].since = base[w].since; \
	has_base[w] = false; CLEAR(base[w]) AT_ONCE
#define written() CLEAR(next[w]); write[w] = NOTHING
#define in_term (!went_back && base[w].version == kept[w])
#define begin_term(o, v) store_next(o, (v | 15))
#define may_write (has_base[w] && !must_ask[w] && n_writes < V)
#define GRANT(c) :: d_step { (may_write && in_term && base[w].owner == 0 && uses[c] == 0) -> \
	store_next(c, base[w].version) }

proctype leader(byte w) {
	do
	:: d_step { (!has_base[w] && write[w] == NOTHING) -> /* a consistent read */
		COPY(base[w], store); has_base[w] = true; show(store); note(store) }
	GRANT(1) GRANT(2) GRANT(3)
	:: d_step { (may_write && in_term && base[w].owner != 0 && uses[base[w].owner] == 2) ->
		store_next(0, base[w].version) } /* released */
	:: d_step { (may_write && went_back) ->
		begin_term((GUARD(restore_a_descendant, !has_forked) -> seen_owner[w] :
			base[w].owner), seen_version[w]) }
	:: d_step { (may_write && !went_back && !in_term) ->
		begin_term(base[w].owner, base[w].version) }
	:: d_step { (write[w] == UNDER_WAY) -> /* it arrives */
		if
		:: is_unchanged(next[w]) -> put(next[w]); write[w] = STORED
		:: else -> write[w] = CHANGED
		fi }
	:: d_step { has_late[w] -> if :: is_unchanged(late[w]) -> put(late[w]) :: else fi;
		CLEAR(late[w]); has_late[w] = false }
	:: d_step { (write[w] >= STORED && GUARD(changed_is_not_stored, write[w] != CHANGED)) ->
		kept[w] = next[w].version;
		show(next[w]); note(next[w]); written() }
	:: d_step { (write[w] == CHANGED) -> written() }
	:: d_step { (write[w] != NOTHING) -> /* no answer in time; or it dies */
#if MUTANT(silence_is_not_stored)
		show(next[w]);
#endif
		if
		:: (write[w] == UNDER_WAY && !has_late[w]) ->
			COPY(late[w], next[w]); has_late[w] = true
		:: else
		fi; written() }
	:: d_step { has_base[w] -> has_base[w] = false; CLEAR(base[w]) }
	:: d_step { (must_ask[w] && GUARD(shared_awaits_claim, knows_term)) ->
		must_ask[w] = false; /* the others show what they know */
		if :: knows_term -> note(shown) :: else fi }
	:: d_step { (GUARD(member_obeys_store, false) && term(seen_version[w]) == 0) ->
		seen_version[w] = 16; seen_owner[w] = 0 } /* an invented term */
	od
}

#ifdef RESTORE
#define forget_answer(w) if :: write[w] != NOTHING -> write[w] = CHANGED :: else fi; \
	has_late[w] = false; CLEAR(late[w])
#define lose_store(w) must_ask[w] = true; has_base[w] = false; CLEAR(base[w])
proctype disaster() {
	d_step { backup.owner = store.owner; backup.version = store.version }
	d_step { put(backup); CLEAR(backup);
#if RULE(shared_caught_up, 1)
		lose_store(0); lose_store(1);
#endif
#ifndef LATE
		forget_answer(0); forget_answer(1)
#endif
	}
}
#endif

proctype agent(byte c) {
	d_step { told[c] -> uses[c] = 1;
		assert((uses[1] == 1) + (uses[2] == 1) + (uses[3] == 1) == 1)
#ifdef REACH
		; assert((uses[1] == 2) + (uses[2] == 2) + (uses[3] == 2) < 2)
#endif
	}
	uses[c] = 2
}

init {
	atomic {
#ifdef RESTORE
		run disaster();
#endif
#ifdef SLEEPER
		seen_version[1] = LOST;
#endif
		run leader(0); run leader(1); run agent(1); run agent(2); run agent(3)
	}
}
