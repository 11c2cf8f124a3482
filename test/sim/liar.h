/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * An insider (protocol.md 2.11): a node with the cluster's secret, its own keys and a real core,
 * whose messages a test rewrites, drops or invents. Lies pass the real encoder and decoder. The
 * checker does not judge what a liar sends, and a frame of a liar that wire/ refuses only closes
 * the link. Each function that takes a liar makes that node one.
 */
#include "core/api/message.h"
#include "world.h"

/* Gets a shallow copy of each message that the liar's core sends. Arrays belong to the core: to
 * change one, point at a copy in the context. False drops the message. */
typedef bool liar_rewrite_fn(struct world *world, struct node *liar, const struct node *to,
			     struct message *message, void *context);

struct liar {
	bool lies;
	liar_rewrite_fn *rewrite;
	void *context;    /* the story's */
	bool was_lied_to; /* with a forgery, so this node may shun another (faults.c) */
};

/* From now on, also after a restart. NULL ends the rewriting. */
void liar_rewrite(struct node *liar, liar_rewrite_fn *rewrite, void *context);
/* Drops its core's records, which would correct its lies. */
liar_rewrite_fn liar_withhold_records;
/* Sends on each link with `to` (NULL: with anybody) that has carried the liar's HELLO. Returns
 * the number of these links. */
uint32_t liar_send(struct world *world, struct node *liar, const struct node *to,
		   const struct message *message);
/* The same with this record, signed with the liar's key. */
uint32_t liar_send_record(struct world *world, struct node *liar, const struct node *to,
			  struct member_update update);
/* The same with a far newer ledger in which the liar owns block 0 (ledger_liars.c). */
uint32_t liar_send_ledger(struct world *world, struct node *liar, const struct node *to);
/* The same as the next term, from all neighbours of `to`. The checker goes on judging their
 * cores. */
uint32_t liar_spread_term(struct world *world, struct node *liar, const struct node *to);
/* To all neighbours, if the liar holds a record of the target. */
void liar_suspect(struct world *world, struct node *liar, const struct node *target);
