/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The keeper frees the blocks of Nodes that Kubernetes has deleted (protocol.md 3.5). The list of
 * nodes may be late, so it only names candidates; a consistent read decides. weft-kube's messages
 * drive this instead of a timer, and a keeper that was frozen or replaced counts silence anew.
 */
#include "core/api/event.h"

enum {
	RECLAIM_LOOK_MS = 15000,
	RECLAIM_GAP_MS = 60000, /* between two looks: the count begins anew */
	RECLAIM_SILENCE_MS = 300000,
	RECLAIM_QUESTIONS = 8, /* in one look */
};

/* A session whose Node is not listed. */
struct unlisted {
	struct uid uid;
	uint64_t epoch;
	uint64_t incarnation, version; /* of its record; 0: none */
	bool was_down;                 /* with that record */
	struct instant since;          /* these three are so */
	uint64_t question;             /* of the last look; 0: none */
};

struct reclaims {
	size_t n;
	struct unlisted *items; /* owned; in order of uid */
	struct instant looked_at;
};

struct core;

void reclaims_told(struct core *core, const struct platform_news *news);
/* Returns how many questions there are. */
size_t reclaims_ask(struct core *core, struct platform_question ret[static RECLAIM_QUESTIONS]);
/* For the keeper's status; or NULL. */
const char *reclaims_warning(struct core *core);
