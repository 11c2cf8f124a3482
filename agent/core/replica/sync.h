/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ledger on its way between neighbours (protocol.md 2.5): which rows a link still needs, and
 * what received rows are worth. member/gossip.c decides when a link is flushed.
 *
 * One frame is sent unasked. A transfer of several frames goes on only when the receiver asks, and
 * it gives that turn to one neighbour at a time: rows that no root has judged yet are held once.
 */
#include "core/member/conn.h"

enum {
	FEEDS_TURN_MS = 5000, /* while others wait; doubles with each turn that a link has lost */
	FEEDS_COPY_FIRST_MS = 1000,
	FEEDS_COPY_MAX_MS = 300000,
};

struct feeds {
	uint32_t source; /* the link that has the turn; 0: none */
	struct instant turn_until;
};

struct core;

struct replica_hooks {
	/* A peer has a later version of our own term than this leader's store. */
	void (*store_went_back)(struct core *top, const char *peer, uint64_t version);
};

/* NULL, or why this config can never be ours. */
const char *feeds_why_foreign(struct core *core, const struct ledger_config *config);
void feeds_link_up(struct core *core, struct link *link);
void feeds_ping(struct core *core, struct link *link, const struct ping *ping);
/* True: the view is a newer one now. */
bool feeds_receive(struct core *core, struct link *link, const struct feed *feed);
void feeds_view_changed(struct core *core);
void feeds_run(struct core *core); /* asks for what is missing */
struct instant feeds_deadline(const struct core *core);
void feeds_send(struct core *core, struct link *link); /* one frame, if one is pending */
