/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of ipam/, and what its files share. No other subsystem includes this. */
#include "core/ipam/ipam.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/replica/replica.h"

/* ---- blocks.c */

void blocks_set_range(struct blocks *blocks, struct prefix range); /* same first address */

struct own_block *blocks_add(struct blocks *blocks, uint32_t index, struct prng *prng,
			     struct instant now);
void blocks_remove(struct blocks *blocks, uint32_t index);

/* The low-water mark: with fewer free addresses out of `size`, the node requests another block. */
uint32_t blocks_low_water(uint32_t size);

/* The next unused block to release, and when. A node keeps as many blocks as its first grant. */
struct surplus {
	struct own_block *block;
	struct instant at; /* never: there is none */
};
struct surplus blocks_surplus(const struct blocks *blocks, uint32_t first_grant, bool pressed);

/* ---- client.c */

struct ledger_client {
	enum client_state state;
	struct command command;    /* the pending command, unless the state is NONE */
	struct instant send_at;    /* OUT: when to send it again */
	struct instant not_before; /* no new command before this */
	struct uid asked;          /* the leader that the command went to last */
	struct uid redirect;       /* the leader that a REDIRECT reply has named */
	bool has_redirect;
};

/* Begins a new command if one is due, or sends the pending command again. */
void client_run(struct ipam_ctx *ctx);
struct instant client_deadline(const struct ipam_ctx *ctx);
/* The pending command's sequence number is on disk, so the command may be sent. */
void client_saved(struct ipam_ctx *ctx);
/* The pending command could not be stored, and was never sent. The next one reuses its number. */
void client_not_saved(struct ipam_ctx *ctx);
/* Completes the pending command if the ledger shows its effect. */
void client_settle(struct ipam_ctx *ctx);
/* Drops the pending command, if there is one. */
void client_end(struct ipam_ctx *ctx);
/* Also cancels the backoff of the old session, so that the next ATTACH need not wait. */
void client_session_ended(struct ipam_ctx *ctx);
/* NULL, or why no leader could receive a LEAVE now. */
const char *client_leave_obstacle(struct ipam_ctx *ctx);
/* Cancels a pending LEAVE by sending an empty command with a higher sequence number. Call this only
 * if persist_may_begin(). */
void client_overtake_leave(struct ipam_ctx *ctx);

/* ---- clock_jump.c */

enum { CLOCK_JUMP_MS = 2000 };

static inline bool clock_differs(const struct clock *clock, int64_t offset_ms)
{
	return offset_ms > clock->offset_ms + CLOCK_JUMP_MS ||
	       offset_ms < clock->offset_ms - CLOCK_JUMP_MS;
}

/* ---- persist.c */

enum {
	PERSIST_MARK_MS = 60000,
	PERSIST_MARK_VALID_MS = 480000, /* shorter than the hold-down of a reclaimed block */
};

bool persist_may_begin(const struct ipam_ctx *ctx);
/* Begins the sequence of writes that starts at `first`, which is END, SEQ or BLOCKS. */
void persist_begin(struct ipam_ctx *ctx, enum persist_step first);

/* ---- pods.c */

void pods_take_addresses(struct pods *pods, struct blocks *blocks, const struct own_block *block);

/* ---- session.c */

enum { SESSION_LEAVE_WAIT_MS = 10000 };

void session_durable(struct ipam_ctx *ctx, enum persist_step done);
void session_not_durable(struct ipam_ctx *ctx);
void session_stay(struct ipam_ctx *ctx, const char *why); /* gives up leaving */

/* For client.c. */
void session_become(struct session *session, enum session_state next);
const struct peer_row *session_my_row(const struct ipam_ctx *ctx);
/* Fills in `holds`. */
void session_prepare_attach(struct ipam_ctx *ctx, struct attach *attach);
/* For a node without a session: whether the ledger shows that no other machine has had this block
 * since we confirmed it. */
bool ipam_kept_block(const struct ipam_ctx *ctx, uint32_t index);

struct ipam_ctx {
	/* These belong to the folders below. core_connect() sets them. */
	struct node_ctx *node;
	struct member_ctx *member;
	struct out *out;
	struct config *settings;
	const struct ledger *view;
	const struct members *members;
	struct conns *conns;
	const struct trust *trust;

	const struct ipam_hooks *hooks;
	struct core *top; /* the first argument of each hook */

	struct session session;
	struct ledger_client commands;
	struct durable durable;
	struct clock clock;
	struct blocks blocks;
	struct instant limit_not_before; /* the next LIMIT */
	struct ipv6 ipv6;
	struct pods pods;
};
