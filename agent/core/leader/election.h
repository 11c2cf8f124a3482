/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * When this node begins a term (protocol.md 3.2). One rule serves a hand-over, a lost keeper.log
 * and one that went back: a node that the view names as keeper, and that is none, begins the next
 * term on that view. replica/trust.h is the members' side.
 */
#include "core/ledger/ledger.h"

enum {
	TERMS_AGAIN_MS = 600000, /* a liar or a clone can cause one new term in this time */
	TERMS_HEIR_MS = 10000,
	TERMS_RIVAL_MS = 30000, /* a rival that is not ahead has given way by then */
	TERMS_RIVAL_AHEAD = 64, /* terms; a liar must not use up the numbers */
};

struct terms {
	uint64_t begun;  /* the last term that this process tried */
	uint64_t proven; /* this version was signed: no term begins by itself on less */
	uint64_t shown;  /* the view's term */
	bool named;      /* the view names this node, and the witnesses were asked */
	struct instant again_at;
	struct instant heir_until; /* this process has just agreed to a hand-over */
	uint32_t asked_on;         /* the link that waits for this consent; 0: none */
	uint64_t asked_seq;
	struct instant changed_at; /* the view */
};

struct core;

/* True: keeper.log has a value to show. */
bool terms_start(struct core *core, bool log_lost);
/* With a fresh key, above `above` and all terms that this node has had. */
void terms_begin(struct core *core, const struct ledger *base, uint64_t above);
/* `who` shows this keeper's signature under a version that its store lacks. */
void terms_went_back(struct core *core, const char *who, uint64_t version);
bool terms_view_changed(struct core *core); /* true: to another term */
void terms_run(struct core *core);
