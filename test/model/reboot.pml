/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A design that the agent does NOT follow yet: a rebooted node serves from the blocks on its disk,
 * without a leader and without a new session. Two nodes want one block. A command may act late or
 * never, and a neighbour may show any old version of the ledger. The ledger itself does not fork.
 *
 * PROPERTY: a node has reachable pods only in a block that it owns. The one exception is a node
 * that was forgotten or put back to an old disk, until it sees the ledger of that time or a later
 * one. The faults set this exception (`excused_below`); the agent never reads it.
 *
 * The rules need no epoch. Without any one of them the property fails:
 *   UNSAVED    "not mine" is on disk before a RELEASE leaves
 *   SEQVOL     so is the number of the last command
 *   VERVOL     so is the newest version seen, and older ones are ignored
 *   UNSETTLED  a ledger gives us a block only if it shows our last command
 *   UNORDERED  the ledger ignores a command below the node's last one
 *   KEEPS      a node drops a block, and isolates its pods, when a ledger gives it to another
 * The model assumes that no command of a node is under way while its disk is put back. LATE drops
 * that assumption, and fails. REACH must fail: a rebooted node serves before it hears anybody.
 */
#ifndef V /* versions in all; K commands of each node */
#define V 4
#endif
#define K 2
#define ACQUIRE 1
#define RELEASE 2

typedef ledger { byte owner, seq[2] } /* owner 2: free */
typedef state { bool mine; byte seq, version }
typedef commands { byte op[K + 1] } /* by seq */
ledger history[V + 1];
state memory[2], disk[2], backup;
commands sent[2];
byte version, excused_below[2];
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
	newest.seq[0] = history[version - 1].seq[0]; newest.seq[1] = history[version - 1].seq[1]
}

inline send(command) {
	own.seq++; sent[m].op[own.seq] = command;
#ifndef UNSAVED
	disk[m].mine = own.mine;
#endif
	disk[m].seq = own.seq
}

#ifdef UNORDERED
#define may_apply(n) (version < V && sent[m].op[n])
#else
#define may_apply(n) (version < V && sent[m].op[n] && n > newest.seq[m])
#endif
inline apply(n) {
	next_version(); newest.seq[m] = n;
	if
	:: (sent[m].op[n] == ACQUIRE && newest.owner == 2) -> newest.owner = m
	:: (sent[m].op[n] == RELEASE && newest.owner == m) -> newest.owner = 2
	:: else
	fi
}

inline see(v) {
	own.version = v;
	if
#ifndef KEEPS
	:: history[v].owner != m -> own.mine = false; pods[m] = false
#endif
#ifdef UNSETTLED
	:: history[v].owner == m -> own.mine = true
#else
	:: (history[v].owner == m && history[v].seq[m] >= own.seq) -> own.mine = true
#endif
	:: else
	fi;
	own.seq = (history[v].seq[m] > own.seq -> history[v].seq[m] : own.seq);
	COPY(disk[m], own);
#ifdef REACH
	unheard[m] = false;
#endif
	excused_below[m] = (v >= excused_below[m] -> 0 : excused_below[m])
}

inline reboot() {
	COPY(own, disk[m]);
#ifdef SEQVOL
	own.seq = 0;
#endif
#ifdef VERVOL
	own.version = 0;
#endif
#ifdef REACH
	unheard[m] = true;
#endif
	pods[m] = false
}

#ifdef LATE
#define is_quiet true
#else
#define is_quiet (newest.seq[m] >= own.seq)
#endif
proctype node(byte m) {
	byte v;
	do
	:: d_step { assert(is_safe(m)); pods[m] = own.mine }
#ifdef REACH
	:: d_step { assert(!(pods[m] && unheard[m])); pods[m] = false }
#endif
	:: d_step { own.seq < K -> send(ACQUIRE) }
	:: d_step { (own.seq < K && own.mine) -> pods[m] = false; own.mine = false; send(RELEASE) }
	:: d_step { may_apply(1) -> apply(1) }
	:: d_step { may_apply(2) -> apply(2) }
	:: atomic { v = own.version; do :: v < version -> v++ :: break od; see(v); v = 0 }
	:: d_step { reboot() }
	:: d_step { (version < V && newest.owner == m) -> /* forget */
		next_version(); newest.owner = 2; excused_below[m] = version }
	:: d_step { (m == 0 && !restored) -> COPY(backup, disk[m]) }
	:: d_step { (m == 0 && !restored && is_quiet) -> restored = true;
		COPY(disk[m], backup); reboot(); excused_below[m] = version }
	od
}

init { atomic { run node(0); run node(1) } }
