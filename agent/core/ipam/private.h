/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Declarations shared by the files of ipam/, which manages this node's blocks and pod addresses. No
 * other subsystem includes this. */
#include "core/ipam/ipam.h"

/* ---- blocks.c: the address blocks that this node owns */

/* Sets the cluster's pod range. Blocks are numbered from the start of the range, so its first
 * address must not change once we have blocks. */
void blocks_set_range(struct blocks *blocks, struct prefix range);

struct own_block *blocks_add(struct blocks *blocks, uint32_t index, struct prng *prng,
			     struct instant now);
void blocks_remove(struct blocks *blocks, uint32_t index);

/* Like blocks_alloc(), but never takes a quarantined address. */
bool blocks_alloc_unremembered(struct blocks *blocks, uint32_t *ret_ip);

/* Returns the low-water mark for a node with `size` addresses in total. When fewer than this are
 * free, the node requests another block. */
uint32_t blocks_low_water(uint32_t size);

/* The next unused block to return to the leader, and when. A node always keeps as many blocks as a
 * new node would request (`first_grant`). */
struct surplus {
	struct own_block *block;
	struct instant at; /* "never" if no block can be released */
};
struct surplus blocks_surplus(const struct blocks *blocks, uint32_t first_grant, bool pressed);
void blocks_done(struct blocks *blocks);

/* ---- client.c: our commands to the leader */

/* Begins a new command if one is due, or sends the pending command again. */
void client_run(struct ipam_ctx *ctx);
struct instant client_deadline(const struct ipam_ctx *ctx);
/* Drops the pending command, if there is one. */
void client_end(struct ipam_ctx *ctx);
/* Returns why a command to leave the cluster cannot be delivered now, or NULL if it can. */
const char *client_leave_obstacle(struct ipam_ctx *ctx);

/* ---- holders.c: which container last had each address */

void holders_run(struct ipam_ctx *ctx); /* writes holders.log if the list has changed */
void holders_done(struct holders *holders);

/* ---- pods.c: the table of local pods */

void pods_take_addresses(struct pods *pods, struct blocks *blocks, const struct own_block *block);
void pods_init(struct pods *pods);
void pods_done(struct pods *pods);
void pods_run(struct ipam_ctx *ctx); /* rewrites pods.log if it is too long or damaged */

/* ---- session.c: joining and leaving the cluster, and which blocks we may use */

enum { SESSION_LEAVE_WAIT_MS = 10000 };

void session_stay(struct ipam_ctx *ctx, const char *why); /* cancels leaving the cluster */

void session_drop_block(struct ipam_ctx *ctx, uint32_t index);
void session_run(struct ipam_ctx *ctx); /* joins the cluster, and gets or returns blocks */
struct instant session_deadline(const struct ipam_ctx *ctx);

/* ---- ipv6.c: the pods' IPv6 prefix */

/* Logs any new reason why IPv6 cannot work. On the leader, this also writes --v6-prefix into the
 * ledger. */
void ipv6_run(struct ipam_ctx *ctx);
struct instant ipv6_deadline(const struct ipam_ctx *ctx);

/* ---- persist.c: saving the node's state in node.log */

void persist_run(struct ipam_ctx *ctx);
struct instant persist_deadline(const struct ipam_ctx *ctx);
