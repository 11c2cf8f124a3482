/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ledger in the API server (protocol.md 3.2, 3.7). A member reads only its head, to learn whom
 * to follow. The holder of the Lease carries the keeper's writes there. It has one way to recover,
 * whatever went wrong: read the value, hear the witnesses, and continue on the newer of the two.
 *
 *   FOLLOWING --Lease--> READING --read--> ASKING --heard--> KEEPING
 *       ^                   ^                 |                 |
 *       Lease lost          +--- changed, or no answer ---------+
 */
#include "core/leader/k8s_call.h"
#include "core/ledger/writer.h"

enum {
	SHARED_RETRY_MS = 250, /* doubles with each call that leads nowhere, up to ... */
	SHARED_RETRY_MAX_MS = 2000,
	SHARED_HEAD_MS = 60000,     /* between two reads of a head that agrees with the view */
	SHARED_HEAD_NODES = 100,    /* each so many nodes add one such pause */
	SHARED_GOSSIP_MS = 5000,    /* a term has arrived by then, unless we are on an island */
	SHARED_MISSING_MS = 60000,  /* the search for a version that this node has once shown */
	SHARED_STRANDED_MS = 20000, /* a holder that knows our term has restored it by then */
	SHARED_HOLDS_MS = 30000,    /* nodes with blocks of a lost term have attached by then */
	SHARED_UNFIT_MS = 60000,
	SHARED_FAILURES_MAX = 8,
	SHARED_WARN_PERCENT = 90,
	SHARED_NAMES_PERCENT = 95, /* the rest is for blocks, and for rows that end */
	SHARED_BLOCKS_PERCENT = 99,
};

enum shared_state {
	SHARED_FOLLOWING,
	SHARED_READING,
	SHARED_ASKING,
	SHARED_KEEPING,
	SHARED_STATE_COUNT,
};

struct shared {
	enum shared_state state;
	struct instant since; /* of the state */
	struct open_call call;
	struct instant answered_at;
	uint32_t n_tries;             /* calls since the last progress */
	uint32_t n_failures;          /* of this holder, while its Lease works */
	struct instant head_since;    /* the head has named its key; 0: there never was one */
	struct instant behind_since;  /* shared_is_behind() */
	struct instant grants_at;     /* no new block before */
	uint64_t claimed;             /* the neighbours' highest term, at the last read */
	struct revision revision;     /* that the next write replaces */
	struct ledger value;          /* as read; only while ASKING */
	struct ledger_head written;   /* by the open call */
	uint32_t bytes;               /* of the value, with a guess for commands under way */
	char unfit[TEXT_LEN_MAX + 1]; /* why this node cannot use the object; or empty */
};

/* NULL: only time has passed. */
void shared_answered(struct core *core, const struct call_answer *answer);
/* After all that submits commands. */
void shared_run(struct core *core);
struct instant shared_deadline(const struct core *core);

/* False: the object is too full for this command. */
bool shared_reserve_room(struct core *core, const struct command *command);
/* Why no block can be granted, now or soon, in the step's arena; or NULL. */
const char *shared_warning(struct core *core);

/* k8s_store.c */
bool shared_may_keep(const struct core *core);
/* This holder's reads, writes or disk fail, and another node's may work. */
bool shared_is_failing(const struct core *core);
/* The store named this node's term once, and now names none that the node can follow. */
bool shared_is_behind(const struct core *core);
/* ... and the holder of the Lease does not repair that, so this node must. */
bool shared_is_stranded(const struct core *core);
/* This node holds the Lease, and asks the listed nodes whether they have a ledger. */
bool shared_searches(const struct core *core);
/* The keeper's node, if gossip does not bring its term; or NULL. */
const char *shared_node_to_dial(const struct core *core);
bool shared_hears_of_term_after(const struct core *core, uint64_t term);
/* This holder has waited long enough for a version that it has once shown. */
bool shared_search_is_over(const struct core *core);
/* A neighbour claims a later term than this one. If that is true, it soon takes the Lease. */
bool shared_awaits_stranded(const struct core *core, uint64_t term);
/* This keeper has gone on without such a term, so blocks that seem FREE may have pods. */
bool shared_defers(const struct core *core, const struct command *command);
/* The value that was read has a change which this node's later ledger cannot descend from. */
bool shared_has_forked(const struct core *core);
/* A node rests up to so long between two watches of the Lease. */
int64_t shared_rest_span_ms(const struct core *core);
