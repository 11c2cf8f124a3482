/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Whom to dial, and when: the next alive peer in ring order and two at random, the acting keeper
 * while a command waits, every --peer address that no known member answers at; while links are
 * wanted also, once, whom a full peer names, and who has next to no link, some of the platform's
 * nodes. Back-off is per address. An agent with enough links spares members that are full.
 */
#include "core/member/conn.h"
#include "core/member/table.h"

enum {
	DIAL_IN_FLIGHT_MAX = 4,
	DIAL_BACKOFF_FIRST_MS = 1000,
	/* Halves of a cluster find each other within seconds of healing. */
	DIAL_BACKOFF_MAX_MS = 10000,
	DIAL_REVIEW_MS = 1000,   /* a step after so long chooses anew, whatever has changed */
	DIAL_MESH_BELOW = 8,     /* members: they keep all their links */
	DIAL_SETTLED_MS = 20000, /* a link of this age may replace another */
	DIAL_SKIP_MS = 60000,
	DIAL_MISMATCH_MS = 300000,
	DIAL_FORGET_MS = 300000, /* an address that nobody configured, after it became due */
	DIAL_LEARNT_MAX = 512,   /* such addresses; the one longest due makes room */
};

struct dial_target {
	struct endpoint endpoint;
	bool configured; /* from --peer */
	bool offered;    /* by a peer that was full; to be dialled once */
	bool is_self;    /* our last dial there came back to us */
	bool answered;   /* it greeted over a dial of ours */
	bool says_none;  /* ... and said: "no cluster here" */
	bool of_cluster; /* who listens there is of one, it says; heard before this node was */
	bool ended;      /* a dial of ours was answered or failed since this agent started */
	enum target_state state; /* the code of `why` */
	bool known;              /* an agent answered at this address, or dialled from it: uid */
	struct uid uid;
	struct uid witness;   /* the agent that answered our dial there */
	struct sign_pk shows; /* ... and the term key that it follows (replica/trust.h) */
	struct instant next_at;
	bool full;          /* it had no place for our last link */
	bool dialled_since; /* ... and we have dialled it again */
	struct instant full_at;
	bool taken_over; /* another agent answered than the member that we dialled */
	struct instant taken_over_until;
	int64_t backoff_ms;
	char *why;            /* owned; why no link came of it the last time; NULL: one did */
	struct instant since; /* none came since */
};

/* Numbers of other modules that the choice depends on. */
struct dial_inputs {
	size_t up, lasting, in_flight, members, rows;
};

/* Whom the other subsystems need to reach. The pointers are valid for one step. */
struct dial_needs {
	const struct uid *leader;       /* a command must go to it now; or NULL */
	bool has_command;               /* connections for commands must stay open */
	const char *leader_node;        /* gossip does not bring the term of this Node; or NULL */
	const struct sign_pk *store_pk; /* the term key that the API server names */
	bool searches; /* this node asks the listed nodes whether they have a ledger */
};

struct dial {
	struct dial_needs needs;
	bool changed;              /* a target or the platform's list, since the last choice */
	struct dial_inputs inputs; /* of the last choice */
	struct instant chosen_at;
	struct instant due_at;        /* the next back-off ends */
	struct instant evicted_until; /* ... and that of the last address that made room */
	size_t n, cap, cap_by_endpoint;
	struct dial_target *targets; /* owned; in order of coming */
	uint32_t *by_endpoint;       /* owned; their positions, in order of endpoint */
	struct uid supplanted;       /* a successor for the detector to doubt; or zero */
	struct peer_cache cache;
	size_t cache_next; /* they are dialled in turn */
	size_t n_missing;
	char **missing; /* owned, like each: names among --peer that have no address now */
};

struct core;

void dial_init(struct dial *dial);
void dial_done(struct dial *dial);
struct dial_target *dial_target(struct dial *dial,
				const struct endpoint *endpoint); /* found or added */
struct dial_target *dial_find(const struct dial *dial, const struct endpoint *endpoint);
/* Removes learnt addresses that were not used for DIAL_FORGET_MS. */
void dial_forget(struct core *core);
/* Replaces the list of configured addresses. */
void dial_configured(struct dial *dial, size_t n, const struct endpoint *peers);
void dial_missing(struct dial *dial, size_t n, const char *const *names);
/* Bookkeeping: the dial to this address failed, succeeded, or met somebody who cannot be of one
 * cluster with us. */
void dial_failed(struct core *core, const struct endpoint *endpoint);
/* Somebody answers at the address dialled, and says that it listens at another. Anybody can say
 * that of any address, so only who answers there is taken to say that there is no cluster. */
void dial_greeted(struct core *core, const struct link *link, const struct hello *hello,
		  bool says_none);
void dial_mismatched(struct core *core, const struct endpoint *endpoint, bool of_cluster,
		     const char *why);
/* This link, which we dialled, is over. */
void dial_ended(struct core *core, const struct link *link, const char *reason);
/* An agent that we are linked to is known to answer there. */
bool dial_is_reached(const struct core *core, const struct dial_target *target);
/* Another agent that may be dialled at the address in its record. */
bool dial_is_candidate(const struct core *core, const struct member *member);
/* For a neighbour's question, whatever the back-off. False: no new dial is needed or possible. */
bool dial_probe(struct core *core, const struct member *member);
/* The same for any agent at this endpoint. NULL: no new dial. */
struct link *dial_probe_at(struct core *core, const struct endpoint *endpoint);
/* The agent that we expected behind this closed link and have no link with; or NULL. */
const struct uid *dial_missed(const struct core *core, const struct link *link);
/* We dialled this link as HIGH, and no longer depend on it. */
bool dial_wants_low(const struct core *core, const struct link *link);
/* Of the platform's node i; NULL: it was not dialled. */
const struct dial_target *dial_platform_target(const struct core *core, size_t i);
/* Enough of the platform's nodes were asked, and the dials that began are over. */
bool dial_platform_asked(const struct core *core);
void dial_is_self(struct core *core, const struct endpoint *endpoint);
/* The agent there has refused or displaced our link for lack of room, or we gave its place back. */
void dial_full(struct core *core, const struct endpoint *endpoint);
/* After dial_greeted(): the agent there is not the member that we dialled. */
void dial_taken_over(struct core *core, const struct endpoint *endpoint);
/* A peer without room for us names another that may have some. */
void dial_offered(struct core *core, const struct endpoint *endpoint);
/* The world changed: every back-off begins anew. */
void dial_at_once(struct core *core);
/* Start what is due. */
void dial_run(struct core *core, const struct dial_needs *needs);
struct instant dial_deadline(const struct core *core);
/* This node is a newcomer, and a neighbour is in a cluster. */
bool core_is_offered_cluster(const struct core *core);
