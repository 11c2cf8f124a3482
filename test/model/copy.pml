/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two machines with one key (protocol.md 2.7). Gossip keeps the newest record of that key. Each
 * agent may be unheard at first, and may start pods while it takes the key for its own. From some
 * moment on both are heard, and a running agent refutes a suspicion in time.
 *
 * PROPERTY: when nothing more happens, exactly one agent has the key, and no pod of the other is
 * older than its own. If both were heard all the time, the copy never serves.
 *
 * REACH must fail: the copy does win, because it has the only pod.
 */
#include "rules.inc"
#define ASKING 0
#define OURS 1
#define YIELDS 2
#define NO_POD 9

byte state[2], pod[2] = NO_POD, clock;
bool heard[2], was_unheard, unannounced[2];
bit author; byte authors_pod = NO_POD; bool suspected; /* the newest record */
bool read[2], challenged[2];

#define announce() author = m; authors_pod = pod[m]; suspected = false; unannounced[m] = false; \
	read[m] = true; read[1 - m] = false
#define take() state[m] = OURS; unannounced[m] = true

proctype agent(bit m) {
	do
	:: d_step { !heard[m] -> heard[m] = true }
	:: d_step { (state[m] == OURS && pod[m] == NO_POD && !(heard[0] && heard[1])) ->
		clock++; pod[m] = clock }
	:: d_step { (state[m] == ASKING && GUARD(boot_asks_first, !heard[m])) -> take() }
	:: d_step { (heard[m] && state[m] == OURS &&
		(unannounced[m] || suspected && author == m)) ->
		assert(m == 0 || was_unheard); announce() }
	:: d_step { (heard[m] && !read[m]) -> read[m] = true;
		if
		:: GUARD(oldest_pod_wins, pod[m] < authors_pod) -> take()
		:: else -> state[m] = YIELDS
		fi }
	/* The agent repeats its suspicion for ever. Here it stops when nothing is new. */
	:: d_step { (state[m] == YIELDS && !suspected &&
		(authors_pod != pod[author] || !challenged[m])) ->
		suspected = true; challenged[m] = true }
	:: d_step { (state[m] == YIELDS && suspected && !heard[author]) -> take() }
	od
}

init {
	atomic {
		if :: was_unheard = true :: heard[0] = true; heard[1] = true fi;
		state[0] = OURS; read[0] = true; run agent(0); run agent(1)
	}
	timeout;
	assert(state[author] == OURS && state[1 - author] == YIELDS);
	assert(pod[author] <= pod[1 - author]);
#ifdef REACH
	assert(!(author == 1 && pod[1] != NO_POD))
#endif
}
