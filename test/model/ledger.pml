/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A node serves from the blocks on its disk, without a leader (protocol.md 3.4). Two nodes want one
 * block. A command may act late or never, and a neighbour may show any old version of the ledger.
 * The ledger itself does not fork here: see terms.pml and store.pml.
 *
 * PROPERTY: a node has reachable pods only in a block that it owns. The one exception is a node
 * that was forgotten or put back to an old disk, until it sees the ledger that has this event and
 * its earlier commands. The faults set this exception (`excused_below`); the agent never reads it.
 *
 * REACH must fail: a rebooted node serves before it hears anybody.
 */
#include "rules.inc"
#ifndef V /* versions in all; K commands of each node */
#define V 4
#endif
#define K 2
#define ACQUIRE 1
#define RELEASE 2

typedef ledger { byte owner, seq[2], changed[2] } /* owner 2: free */
typedef state { bool mine; byte seq, version }
typedef commands { byte op[K + 1] } /* by seq */
ledger history[V + 1];
state memory[2], disk[2], backup;
commands sent[2];
byte version, seq_at_restore, excused_below[2];
bool pods[2], restored;
#ifdef REACH
bool unheard[2];
#endif

#define newest history[version]
#define own memory[m]
#define COPY(to, x) to.mine = x.mine; to.seq = x.seq; to.version = x.version
#define is_safe(m) (!pods[m] || newest.owner == m || excused_below[m])

inline next_version() {
	version++; newest.owner = history[version - 1].owner;
	newest.seq[0] = history[version - 1].seq[0]; newest.seq[1] = history[version - 1].seq[1];
	newest.changed[1 - m] = history[version - 1].changed[1 - m]; newest.changed[m] = version
}

inline send(command) {
	own.seq++; sent[m].op[own.seq] = command;
	disk[m].mine = (GUARD(saved_before_sent, false) -> disk[m].mine : own.mine);
	disk[m].seq = own.seq
}

#define may_apply(n) (version < V && sent[m].op[n] && GUARD(seq_order, n > newest.seq[m]))
inline apply(n) {
	next_version(); newest.seq[m] = n;
	excused_below[m] = (m == 0 && n <= seq_at_restore -> version : excused_below[m]);
	if
	:: (sent[m].op[n] == ACQUIRE && newest.owner == 2) -> newest.owner = m
	:: (sent[m].op[n] == RELEASE && newest.owner == m) -> newest.owner = 2
	:: else
	fi
}

inline see(v) {
	if
	:: RULE(session_blocks, history[v].owner != m) -> own.mine = false; pods[m] = false
	:: (history[v].owner == m && GUARD(confirm_last_seq, history[v].seq[m] >= own.seq)) ->
		own.mine = true
	:: else
	fi;
	own.version = (history[v].changed[m] > own.version -> history[v].changed[m] : own.version);
	own.seq = (history[v].seq[m] > own.seq -> history[v].seq[m] : own.seq);
	COPY(disk[m], own);
#ifdef REACH
	unheard[m] = false;
#endif
	excused_below[m] = (v >= excused_below[m] -> 0 : excused_below[m])
}

inline reboot() {
	COPY(own, disk[m]);
	own.seq = (MUTANT(seq_forgotten) -> 0 : own.seq);
#ifdef REACH
	unheard[m] = true;
#endif
	pods[m] = false
}

proctype node(byte m) {
	byte v;
	do
	:: d_step { assert(is_safe(m)); pods[m] = own.mine }
#ifdef REACH
	:: d_step { assert(!(pods[m] && unheard[m])); pods[m] = false }
#endif
	:: d_step { own.seq < K -> send(ACQUIRE) }
	:: d_step { (own.seq < K && own.mine) -> pods[m] = false; own.mine = MUTANT(reuse);
		send(RELEASE) }
	:: d_step { may_apply(1) -> apply(1) }
	:: d_step { may_apply(2) -> apply(2) }
	:: atomic { v = (GUARD(ledger_not_older, false) -> 0 : own.version);
		do :: v < version -> v++ :: break od; see(v); v = 0 }
	:: d_step { reboot() }
	:: d_step { (version < V && newest.owner == m) -> /* forget */
		next_version(); newest.owner = 2; excused_below[m] = version }
	:: d_step { (m == 0 && !restored) -> COPY(backup, disk[m]) }
	:: d_step { (m == 0 && !restored) -> restored = true; seq_at_restore = own.seq;
		COPY(disk[m], backup); reboot(); excused_below[m] = version }
	od
}

init { atomic { run node(0); run node(1) } }
