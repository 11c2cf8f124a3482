/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * In Kubernetes the token of an agent's pod proves its node's name (protocol.md 2.1). The keeper's
 * weft-kube has the API server review it; commands.c answers BUSY meanwhile, and the next ATTACH
 * finds the result here. A token is kept only until weft-kube has it, and is never printed.
 *
 *   WAITING --given to weft-kube--> ASKED --its finding--> PROVEN, REJECTED or FAILED
 */
#include "core/api/event.h"
#include "core/api/token_bucket.h"

enum {
	REVIEWS_MAX = 1024,
	REVIEWS_OPEN_MAX = 256,     /* without a result */
	REVIEW_INTERVAL_MS = 10000, /* for each source address, after a burst */
	REVIEW_VALID_MS = 30000,    /* a result; longer than the search for a session */
	REVIEW_RETRY_MS = 2000,
};

enum review_state { REVIEW_WAITING, REVIEW_ASKED, REVIEW_PROVEN, REVIEW_REJECTED, REVIEW_FAILED };

struct review {
	struct hash key; /* of uid, name and token */
	struct hash name;
	enum review_state state;
	struct instant until;
	uint64_t question;
	uint8_t *token; /* owned; while WAITING */
	size_t token_len;
	char ref[NODE_REF_MAX + 1];
};

struct reviews {
	size_t n, cap;
	struct review *items; /* owned; the oldest first */
	struct quota quota;
	uint8_t *own_token; /* owned */
	size_t own_len;
};

struct core;

void reviews_done(struct reviews *reviews);
void reviews_told(struct core *core, const struct platform_news *news);
/* Returns how many new questions there are; at most `room` are open at once. */
size_t reviews_ask(struct core *core, size_t room, struct platform_question *ret);

/* The token for our ATTACH, in the step's arena; empty if it needs none. False: we lack it. */
bool reviews_own_token(struct core *core, const struct uid *to, struct bytes *ret);
/* Stamps an ATTACH from this source address, and removes its token. Unless OK, *ret_why is set. */
enum outcome reviews_stamp(struct core *core, const struct uid *source, struct command *command,
			   const char **ret_why);
/* The keeper's own ATTACH needs no review: the store has let this node write. */
void reviews_stamp_own(const struct core *core, struct command *command);
