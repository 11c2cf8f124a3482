/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A store can go back, and the keeper cannot see that in the store (protocol.md 3.2). So it writes
 * only after the members have shown what they know. Any agent may ask, also before it is the
 * keeper: gossip brings the newest version into its view meanwhile.
 */
#include "core/member/conn.h"

enum { WITNESS_LINKED_MS = 10000, WITNESS_ALONE_MS = 30000, WITNESS_TAKER_MS = 25000 };
enum { WITNESS_FOLLOWERS_MIN = 3 }; /* where the neighbours stand for a large cluster */

struct witness {
	bool asking;
	bool linked; /* with an agent of the cluster: since the question, or else now */
	struct instant until;
	uint64_t generation;  /* of the view, whose positions of rows follow */
	struct bitmap shown;  /* these know no more than we do */
	size_t n_done;        /* no row before this is waited for */
	struct instant early; /* see witness_backdate() */
	uint64_t stored;      /* 0: not backdated */
	size_t n_followers_awaited;
};

struct core;

/* Earlier answers no longer count. An active keeper is held until witness_heard(). */
void witness_ask(struct core *core);
/* After witness_ask(), for a node that takes another's Lease: the store has this version, and was
 * not restored since then. That time counts, too, unless this node or a neighbour knows more. */
void witness_backdate(struct core *core, struct instant since, uint64_t stored);
bool witness_heard(const struct core *core);
/* The asker knows by other means that no node has more. */
void witness_end(struct core *core);
/* A keeper that has taken the ledger is held until so many members show its term (3.8). */
void witness_await_followers(struct core *core, size_t n);
bool witness_lacks_followers(const struct core *core);
void witness_ping(struct core *core, const struct link *link, const struct ping *ping);
void witness_run(struct core *core);
struct instant witness_deadline(const struct core *core);
