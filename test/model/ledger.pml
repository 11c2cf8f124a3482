/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Agents over the ledger: a command may act never, late or twice, agents are killed, machines
 * reboot, disks are lost or old. That the ledger itself is one value is store.pml's to show.
 *
 * PROPERTY: no two machines use one block. A block is in use where this life of the agent has
 * confirmed it, or where pods of an earlier life live in it.
 *
 * What stands for what, by the same names:
 *   ledger()              core/ledger/apply.c, a branch for each command
 *   session_is_current()  the same in core/ledger/apply.c; ATTACH compares the epoch that it read
 *   session_is_shown()    the same in core/ipam/session.c, and confirm(), which alone confirms a block
 *   attach(), begin()     core/ipam/client.c, with core/ipam/persist.c: the last seq and "not mine" are on disk, or the
 *                         token is gone, before the command leaves
 *   killed, rebooted      session_start() without continuity, on the same boot and on another
 *
 * What is left out, and why nothing is lost by it:
 *   - A machine has one row for its name; epochs live in the row and survive a new uid, so a uid
 *     adds nothing. Epochs are counted here: only their order matters.
 *   - *away* and `holds` (core/ledger/apply_attach.c) are RECLAIM, ATTACH and ACQUIRE in one step. An *away*
 *     of a living machine is BADEVID, which only the long cooling softens.
 *   - kill -9 and a restart with continuity change nothing. A host that stays down is a rebooted
 *     one that does nothing. The disk is not read after a reboot, so it may as well be old or lost.
 *   - While a block is confirmed pods may live in it or not; `pods` has the blocks that lost
 *     confirmation by kill -9. COOLING is a delay only.
 *   - Beside the newest version of its row a machine may meet one arbitrary old one (`old`).
 *   - Evidence against (machine, epoch) stays true and is of use only while the row has that epoch,
 *     so a late RECLAIM is one made now.
 *
 * Beside the named rules, each of these must give a duplicate:
 *   BADEVID  evidence against a living machine (holds.pml has what softens it)
 *   SEQVOL   the last seq is not durable
 *   KEEPTOK  the token outlives an ATTACH
 * NOFENCE (RECLAIM frees the blocks and leaves the session) must give none. REACH must fail: the
 * second machine does get to use a block.
 */
#include "rules.inc"
#ifndef K /* commands in all, RECLAIM apart; P machines, NB blocks */
#define K 4
#endif
#ifndef P
#define P 2
#endif
#ifndef NB
#define NB 1
#endif
#define ATTACH 1
#define ACQUIRE 2
#define RELEASE 3
#define LEAVE 4
#define RECLAIM 5 /* travels only without reclaim_epoch */

byte owner[NB]; /* 0: FREE */
/* a machine's row; dead: the boot it names is over; awaited: its nonce is that of an ATTACH that
 * this life waits for; out: LEFT or FENCED */
byte row_epoch[P+1], row_seq[P+1]; bool row_dead[P+1], row_awaited[P+1], row_out[P+1];
/* what the network still holds of it */
byte old_epoch[P+1], old_seq[P+1], old_own[P+1]; bool old_awaited[P+1];
/* the machine itself: blocks as bits; epoch 0: no session */
byte pods[P+1], confirmed[P+1], epoch[P+1], seq[P+1]; bool attaching[P+1];
/* commands under way; of an ATTACH `epoch` is the one it read, `block` 1: its boot is over */
byte op[K+1], from[K+1], with_epoch[K+1], with_seq[K+1], block[K+1]; bool awaited[K+1];
byte n_sent, n_way;
#if MUTANT(trustdisk) || defined(KEEPTOK)
byte on_disk[P+1], in_token[P+1];
#endif

#define BIT(b) (1 << (b))
#define uses(m, b) (((pods[m] | confirmed[m]) >> b) & 1)
#define users(b) (uses(1, b) + uses(2, b) + (P > 2) * uses(P, b))
#define CHECK assert(users(0) < 2 && users((NB-1)) < 2)
#define owned(m) ((owner[0] == m) + 2 * (NB > 1 && owner[NB-1] == m))

/* ---- the ledger */

#define session_is_current(i, m) (GUARD(session_epoch, with_epoch[i] == row_epoch[m]) && \
	GUARD(seq_order, with_seq[i] >= row_seq[m]) && with_seq[i] != row_seq[m] && !row_out[m])
#define read_current_epoch(i, m) GUARD(attach_seen, with_epoch[i] == row_epoch[m])

/* No guard can take it any more: forgotten, so that there are fewer states. */
#define outdated(i) (with_epoch[i] < row_epoch[from[i]] || \
	(op[i] != ATTACH && (with_seq[i] <= row_seq[from[i]] || row_out[from[i]])))
#if MUTANT(seq_order) || MUTANT(session_epoch) || MUTANT(reclaim_epoch)
#define over(i) false
#elif MUTANT(attach_seen) /* each ATTACH once, or epochs would rise without end */
#define over(i) (op[i] == 0 || (op[i] != ATTACH && outdated(i)))
#else
#define over(i) outdated(i)
#endif
inline forget_outdated() {
	i = 1; j = 0;
	do
	:: i <= n_way ->
		if
		:: over(i)
		:: else -> j++; op[j] = op[i]; from[j] = from[i]; with_epoch[j] = with_epoch[i];
			with_seq[j] = with_seq[i]; block[j] = block[i]; awaited[j] = awaited[i]
		fi; i++
	:: else -> break
	od;
	i = j + 1;
	do
	:: i <= n_way -> op[i] = 0; from[i] = 0; with_epoch[i] = 0; with_seq[i] = 0; block[i] = 0;
		awaited[i] = false; i++
	:: else -> break
	od; n_way = j; i = 0; j = 0
}

inline free_all(m) {
	if :: owner[0] == m -> owner[0] = 0 :: else fi;
	if :: owner[NB-1] == m -> owner[NB-1] = 0 :: else fi
}
inline acted() { if :: with_seq[i] > row_seq[m] -> row_seq[m] = with_seq[i] :: else fi }

active proctype ledger() {
	byte i, j, m;
	do
	:: atomic { (n_way > 0) -> i = 1; do :: i < n_way -> i++ :: break od; m = from[i];
		if
		:: (op[i] == ATTACH && read_current_epoch(i, m)) -> /* the row keeps its blocks */
			row_epoch[m]++; row_seq[m] = 0; row_out[m] = false;
			row_awaited[m] = awaited[i]; row_dead[m] = block[i];
#if MUTANT(attach_seen)
			op[i] = 0;
#endif
			skip
		:: (op[i] == ACQUIRE && session_is_current(i, m)) -> acted();
			if
			:: owner[0] == 0 -> owner[0] = m
			:: owner[NB-1] == 0 -> owner[NB-1] = m
			:: else
			fi
		:: (op[i] == RELEASE && session_is_current(i, m)) -> acted();
			if :: owner[block[i]] == m -> owner[block[i]] = 0 :: else fi
		:: (op[i] == LEAVE && session_is_current(i, m)) -> acted();
			free_all(m); row_out[m] = true
		:: (op[i] == RECLAIM) -> free_all(m)
		fi; d_step { forget_outdated(); m = 0 } }
	od
}

/* ---- a machine, which is always `m` */

/* The ATTACHes of this life are nobody's any more. */
inline forget_attach() {
	attaching[m] = false; row_awaited[m] = false; old_awaited[m] = false; j = 1;
	do
	:: j <= n_way -> if :: from[j] == m -> awaited[j] = false :: else fi; j++
	:: else -> break
	od; j = 0
}
inline send(o, b) { n_sent++; n_way++; op[n_way] = o; from[n_way] = m; block[n_way] = b }
inline attach() {
	forget_attach();
#ifdef KEEPTOK
	in_token[m] = epoch[m];
#endif
	epoch[m] = 0; seq[m] = 0; attaching[m] = true;
	send(ATTACH, 0); with_epoch[n_way] = row_epoch[m]; awaited[n_way] = true
}
inline begin(o, b) { seq[m]++; send(o, b); with_epoch[n_way] = epoch[m]; with_seq[n_way] = seq[m] }
#define may_begin (epoch[m] != 0 && n_sent < K)
#if MUTANT(reuse)
#define stop_use(b) skip
#else
#define stop_use(b) confirmed[m] = confirmed[m] & (255 - BIT(b)) /* durable, with no pod left */
#endif

#define is_answer(is_awaited) (attaching[m] && GUARD(confirm_nonce, is_awaited))
#define session_is_shown(e, s) (e == epoch[m] && GUARD(confirm_last_seq, s == seq[m]))
#define is_news(e, s, a, own) (is_answer(a) || \
	(epoch[m] != 0 && session_is_shown(e, s) && ((own) & (255 - confirmed[m])) != 0))
inline confirm(e, s, a, own) {
	if :: is_answer(a) -> epoch[m] = e; forget_attach() :: else fi;
	if
	:: session_is_shown(e, s) -> confirmed[m] = confirmed[m] | (own);
		pods[m] = pods[m] & (255 - confirmed[m]); CHECK
	:: else
	fi
}

#define BLOCK(b) \
	:: d_step { ((pods[m] >> b) & 1) -> pods[m] = pods[m] & (255 - BIT(b)) } /* DEL */ \
	:: d_step { (may_begin && (confirmed[m] >> b) & 1) -> stop_use(b); begin(RELEASE, b) }

proctype machine(byte m) {
	byte j;
	do
	BLOCK(0)
#if NB > 1
	BLOCK(1)
#endif
	:: d_step { may_begin -> begin(ACQUIRE, 0) }
	:: d_step { (may_begin && pods[m] == 0) -> confirmed[m] = 0; begin(LEAVE, 0) }
	:: d_step { (n_sent < K) -> attach() } /* at any time; also a new uid that takes the row */
	:: d_step { is_news(row_epoch[m], row_seq[m], row_awaited[m], owned(m)) ->
		confirm(row_epoch[m], row_seq[m], row_awaited[m], owned(m)) }
	:: d_step { is_news(old_epoch[m], old_seq[m], old_awaited[m], old_own[m]) ->
		confirm(old_epoch[m], old_seq[m], old_awaited[m], old_own[m]) }
	:: d_step { (owned(m) != 0) -> old_epoch[m] = row_epoch[m]; old_seq[m] = row_seq[m];
		old_awaited[m] = row_awaited[m]; old_own[m] = owned(m) }
	:: d_step { (epoch[m] != 0 || attaching[m]) -> /* killed */
		forget_attach(); pods[m] = pods[m] | confirmed[m];
#ifdef KEEPTOK
		if
		:: (epoch[m] == 0 && in_token[m] != 0) -> epoch[m] = in_token[m];
			pods[m] = pods[m] & (255 - confirmed[m])
		:: else -> confirmed[m] = 0; epoch[m] = 0; seq[m] = 0
		fi }
#else
		confirmed[m] = 0; epoch[m] = 0; seq[m] = 0 }
#endif
#ifdef SEQVOL
	:: d_step { (epoch[m] != 0 && epoch[m] == row_epoch[m]) -> seq[m] = row_seq[m] }
#endif
	:: atomic { (epoch[m] != 0 || attaching[m] || !row_dead[m]) -> /* rebooted */
		forget_attach(); pods[m] = 0; row_dead[m] = true; j = 1;
		do
		:: j <= n_way ->
			if :: (op[j] == ATTACH && from[j] == m) -> block[j] = 1 :: else fi; j++
		:: else -> break
		od; j = 0;
#if !MUTANT(contboot)
#if MUTANT(trustdisk)
		if :: true :: confirmed[m] = on_disk[m] fi;
#else
		confirmed[m] = 0;
#endif
		epoch[m] = 0; seq[m] = 0;
#endif
		CHECK }
#if MUTANT(trustdisk)
	:: d_step { on_disk[m] = confirmed[m] }
#endif
#if defined(BADEVID)
	:: d_step { (owned(m) != 0) -> free_all(m); row_out[m] = true }
#elif MUTANT(reclaim_epoch)
	:: d_step { (row_dead[m] && n_sent < K) -> send(RECLAIM, 0);
		with_epoch[n_way] = row_epoch[m] }
#else
	:: d_step { (row_dead[m] && owned(m) != 0) -> free_all(m); /* RECLAIM(m, row_epoch) */
#ifndef NOFENCE
		row_out[m] = true;
#endif
		skip }
#endif
	od
}

#ifdef REACH
active proctype reach() { (confirmed[2] != 0 && epoch[1] > 1) -> assert(false) }
#endif
init {
	byte m = 1;
	atomic {
		do :: m <= P -> row_epoch[m] = 1; epoch[m] = 1; m++ :: else -> break od; m = 0;
		owner[0] = 1; confirmed[1] = 1; run machine(1); run machine(2);
#if P > 2
		run machine(3)
#endif
	}
}
