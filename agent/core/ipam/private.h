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

/* With fewer free of so many, another block is asked for. */
uint32_t blocks_low_water(uint32_t size);

/* The wholly free block beyond the first grant that is to be released next. */
struct surplus {
	struct own_block *block;
	struct instant at; /* never: there is none */
};
struct surplus blocks_surplus(const struct blocks *blocks, uint32_t first_grant, bool pressed);

/* ---- client.c */

struct orders {
	enum client_state state;
	struct command command;    /* in hand, unless NONE */
	struct instant send_at;    /* OUT: the next time */
	struct instant not_before; /* no new command before this */
	struct uid asked;          /* the leader that the command went to last */
	struct uid redirect;       /* somebody other than the view's leader was named */
	bool has_redirect;
};

/* Begin a new command if one is due, or send the one in hand again. */
void client_run(struct ipam_ctx *ctx);
struct instant client_deadline(const struct ipam_ctx *ctx);
/* The command in hand is durable: it may leave. */
void client_saved(struct ipam_ctx *ctx);
/* The command in hand could not be stored and was never sent: the next one gets its number. */
void client_not_saved(struct ipam_ctx *ctx);
/* Look whether the view shows the effect of the command in hand. */
void client_settle(struct ipam_ctx *ctx);
/* Drop it, if there is one. */
void client_end(struct ipam_ctx *ctx);
/* The same, and the next ATTACH does not wait out a refusal of that session. */
void client_session_ended(struct ipam_ctx *ctx);
/* NULL, or why no leader could receive a LEAVE now. */
const char *client_leave_obstacle(struct ipam_ctx *ctx);
/* Replaces a LEAVE in hand with a later command without effect. Needs persist_may_begin(). */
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
	PERSIST_MARK_VALID_MS = 480000, /* less than a reclaimed block cools */
};

bool persist_may_begin(const struct ipam_ctx *ctx);
/* END, SEQ or BLOCKS: begin its chain, with what the session and the blocks are now. */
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
/* Without a session: the view shows that no other machine has got this block since we had it. */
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
	struct orders orders;
	struct durable durable;
	struct clock clock;
	struct blocks blocks;
	struct instant limit_not_before; /* the next LIMIT */
	struct ipv6 ipv6;
	struct pods pods;
};
