/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the state that must be stored before this process acts on it (protocol.md 3.6). node.log,
 * on disk, has our session and blocks. The continuity token, in /run, lets the next process of the
 * same boot continue the session. One write runs at a time, in one of three sequences:
 *
 *              +-> END ---------> ATTACH -------> (ATTACH is sent) ------------+
 *              |   token gone     node.log without a session                   |
 *   IDLE ------+-> SEQ ---------> SEQ_TOKEN ----> (the command is sent) -------+--> IDLE
 *              |   node.log       token with its seq                            |
 *              +-> BLOCKS ------> BLOCKS_TOKEN -> (a restart may continue) ----+
 *                  node.log; stored: what it names is confirmed
 *
 *   from everywhere: IDLE when a store fails; session.c and client.c then begin again, not before
 *   DURABLE_RETRY_MS.
 *
 * A process that dies within a sequence leaves no token, or one that does not match node.log, so
 * the next process attaches again. session.c and client.c begin the sequences, and are called back
 * after each step.
 */
#include "core/ipam/private.h"

#include <assert.h>

enum { NODE_LOG_REWRITE = 256, DURABLE_RETRY_MS = 5000 };

static const struct {
	bool to_token; /* false: the step writes node.log */
	enum persist_step next;
} chain[PERSIST_STEP_COUNT] = {
	[PERSIST_IDLE] = { .next = PERSIST_IDLE },
	[PERSIST_END] = { .to_token = true, .next = PERSIST_ATTACH },
	[PERSIST_ATTACH] = { .next = PERSIST_IDLE },
	[PERSIST_SEQ] = { .next = PERSIST_SEQ_TOKEN },
	[PERSIST_SEQ_TOKEN] = { .to_token = true, .next = PERSIST_IDLE },
	[PERSIST_BLOCKS] = { .next = PERSIST_BLOCKS_TOKEN },
	[PERSIST_BLOCKS_TOKEN] = { .to_token = true, .next = PERSIST_IDLE },
};

void persist_init(struct durable *durable)
{
	*durable = (struct durable){ .after = { .ms = INT64_MIN } };
}

bool persist_may_begin(const struct ipam_ctx *ctx)
{
	return ctx->durable.step == PERSIST_IDLE &&
	       instant_reached(ctx->out->now, ctx->durable.after);
}

static struct record_token token_without_session(const struct ipam_ctx *ctx)
{
	return (struct record_token){
		.boot = ctx->settings->boot,
		.uid = ctx->settings->uid,
		.marked_at = ctx->out->now,
		.wall_offset_ms = ctx->clock.confirmed_offset_ms,
		.displaced = ctx->session.displaced,
	};
}

void persist_note_ended(struct ipam_ctx *ctx)
{
	ctx->durable.token = token_without_session(ctx);
	pods_log_append(ctx, RECORD_TOKEN, 0)->token = ctx->durable.token;
}

void persist_note_clock(struct ipam_ctx *ctx)
{
	ctx->durable.token.wall_offset_ms = ctx->clock.confirmed_offset_ms;
	pods_log_append(ctx, RECORD_TOKEN, 0)->token = ctx->durable.token;
}

struct instant persist_deadline(const struct ipam_ctx *ctx)
{
	const struct durable *durable = &ctx->durable;

	if (ctx->session.state != SESSION_ATTACHED || durable->token.epoch != ctx->session.epoch)
		return instant_never();
	return instant_add_ms(durable->token.marked_at, PERSIST_MARK_MS);
}

/* Each record of node.log also carries the newest term that this node trusts. */
static void store_node(struct ipam_ctx *ctx, uint64_t tag, bool replace)
{
	ctx->durable.node.term_pk = ctx->trust->term_pk;
	ctx->durable.node.term = ctx->trust->term;
	ctx->durable.node.leader_pk = ctx->trust->leader_pk;
	*out_store(ctx->out, STORE_NODE, tag, replace, 1) =
		(struct record){ .type = RECORD_NODE, .node = ctx->durable.node };
}

bool persist_rewrite(struct ipam_ctx *ctx, uint64_t tag)
{
	struct durable *durable = &ctx->durable;

	if (durable->node.term == 0 || durable->step != PERSIST_IDLE || durable->rewrite)
		return false;
	store_node(ctx, tag, true);
	return true;
}

void persist_run(struct ipam_ctx *ctx)
{
	const struct record_node *node = &ctx->durable.node;

	/* Store a new term at once, even without a session. If that fails, the next write of
	 * node.log includes it. */
	if (node->term != ctx->trust->term || !sign_pk_eq(&node->leader_pk, &ctx->trust->leader_pk))
		(void)persist_rewrite(ctx, PERSIST_TAG);
	if (!instant_reached(ctx->out->now, persist_deadline(ctx)))
		return;
	ctx->durable.token.marked_at = ctx->out->now;
	pods_log_append(ctx, RECORD_TOKEN, 0)->token = ctx->durable.token;
}

static void write_token(struct ipam_ctx *ctx)
{
	struct durable *durable = &ctx->durable;

	durable->token = token_without_session(ctx);
	if (durable->step != PERSIST_END) {
		durable->token.epoch = ctx->session.epoch;
		durable->token.seq = ctx->session.seq;
		durable->token.confirmed_in = durable->node.confirmed_in;
	}
	pods_log_append(ctx, RECORD_TOKEN, durable->tag)->token = durable->token;
}

/* Lists our blocks in the record, except those that are being released. */
static void note_blocks(struct ipam_ctx *ctx)
{
	struct record_node *node = &ctx->durable.node;

	node->n_blocks = 0;
	for (size_t i = 0; i < ctx->blocks.n; i++)
		if (!ctx->blocks.own[i]->leaving)
			node->blocks[node->n_blocks++] = ctx->blocks.own[i]->index;
}

static void write_node(struct ipam_ctx *ctx)
{
	struct durable *durable = &ctx->durable;
	bool replace = durable->rewrite || durable->n_records >= NODE_LOG_REWRITE;

	durable->node.cluster = ctx->node->cluster;
	durable->node.range = ctx->settings->range;
	durable->node.block_len = ctx->settings->block_len;
	durable->node.epoch = ctx->session.epoch;
	durable->node.seq = ctx->session.seq;
	/* Keep the old list of blocks for an ATTACH. Their order must survive the session, because
	 * the node address is in the first one. */
	if (durable->step != PERSIST_ATTACH)
		note_blocks(ctx);
	if (durable->step == PERSIST_BLOCKS)
		durable->node.confirmed_in = ctx->view->version;
	durable->n_records = replace ? 1 : durable->n_records + 1;
	store_node(ctx, durable->tag, replace);
}

static void write_step(struct ipam_ctx *ctx, enum persist_step step)
{
	struct durable *durable = &ctx->durable;

	durable->step = step;
	durable->tag = PERSIST_TAG | ++durable->n_stores;
	if (chain[step].to_token)
		write_token(ctx);
	else
		write_node(ctx);
}

void persist_begin(struct ipam_ctx *ctx, enum persist_step first)
{
	assert(ctx->durable.step == PERSIST_IDLE);
	assert(first == PERSIST_END || first == PERSIST_SEQ || first == PERSIST_BLOCKS);
	write_step(ctx, first);
}

static void store_failed(struct ipam_ctx *ctx, const char *text)
{
	struct durable *durable = &ctx->durable;

	ctx->node->failed_store = STORE_NODE;
	text_line(ctx->node->trouble, "%s", text);
	out_log(ctx->out, TRACE_ERR,
		"%s -> no new blocks until it can be written; retrying in %d s", text,
		DURABLE_RETRY_MS / 1000);
	durable->step = PERSIST_IDLE;
	durable->after = instant_add_ms(ctx->out->now, DURABLE_RETRY_MS);
	durable->rewrite = true;
	durable->token.epoch = 0; /* the token in /run may be stale, so write it again later */
	client_not_saved(ctx);
	session_not_durable(ctx);
}

void persist_stored(struct ipam_ctx *ctx, uint64_t tag, int error, const char *text)
{
	struct durable *durable = &ctx->durable;
	enum persist_step done = durable->step;

	if (tag != durable->tag || done == PERSIST_IDLE)
		return;
	if (error) {
		store_failed(ctx, text);
		return;
	}
	node_clear_store_error(ctx->node, STORE_NODE);
	durable->rewrite = false;
	durable->step = PERSIST_IDLE;
	session_durable(ctx, done);
	if (chain[done].next != PERSIST_IDLE)
		write_step(ctx, chain[done].next);
}
