/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ipam/persist.h"

#include <assert.h>

#include "core/ipam/client.h"
#include "core/node/node.h"

enum { NODE_LOG_REWRITE = 256, DURABLE_RETRY_MS = 5000 };

static const struct {
	bool to_token; /* else to node.log */
	enum durable_step next;
} chain[DURABLE_STEP_COUNT] = {
	[DURABLE_IDLE] = { .next = DURABLE_IDLE },
	[DURABLE_END] = { .to_token = true, .next = DURABLE_ATTACH },
	[DURABLE_ATTACH] = { .next = DURABLE_IDLE },
	[DURABLE_SEQ] = { .next = DURABLE_SEQ_TOKEN },
	[DURABLE_SEQ_TOKEN] = { .to_token = true, .next = DURABLE_IDLE },
	[DURABLE_BLOCKS] = { .next = DURABLE_BLOCKS_TOKEN },
	[DURABLE_BLOCKS_TOKEN] = { .to_token = true, .next = DURABLE_IDLE },
};

void durable_init(struct durable *durable)
{
	*durable = (struct durable){ .after = { .ms = INT64_MIN } };
}

bool durable_may_begin(const struct core *core)
{
	return core->durable.step == DURABLE_IDLE &&
	       instant_reached(core->out.now, core->durable.after);
}

static struct record_token token_without_session(const struct core *core)
{
	return (struct record_token){
		.boot = core->settings.boot,
		.uid = core->settings.uid,
		.marked_at = core->out.now,
		.wall_offset_ms = core->clock.confirmed_offset_ms,
		.displaced = core->session.displaced,
	};
}

void durable_note_ended(struct core *core)
{
	core->durable.token = token_without_session(core);
	pods_log_mark(core);
}

void durable_note_clock(struct core *core)
{
	core->durable.token.wall_offset_ms = core->clock.confirmed_offset_ms;
	pods_log_mark(core);
}

struct instant durable_deadline(const struct core *core)
{
	const struct durable *durable = &core->durable;

	if (core->session.state != SESSION_ATTACHED || durable->token.epoch != core->session.epoch)
		return instant_never();
	return instant_add_ms(durable->token.marked_at, DURABLE_MARK_MS);
}

static void note_term(struct core *core)
{
	core->durable.node.term_pk = core->trust.term_pk;
	core->durable.node.term = core->trust.term;
	core->durable.node.keeper_pk = core->trust.keeper_pk;
}

bool durable_rewrite(struct core *core, uint64_t tag)
{
	struct durable *durable = &core->durable;
	struct record *record;
	struct action *action;

	if (durable->node.term == 0 || durable->step != DURABLE_IDLE || durable->rewrite)
		return false;
	note_term(core);
	record = out_alloc(&core->out, sizeof(*record));
	*record = (struct record){ .type = RECORD_NODE, .node = durable->node };
	action = out_add(&core->out, ACTION_STORE);
	action->store.file = STORE_NODE;
	action->store.tag = tag;
	action->store.replace = true;
	action->store.n = 1;
	action->store.records = record;
	return true;
}

/* Also without a session. If it fails, the next chain writes the term. */
static void write_later_term(struct core *core)
{
	const struct record_node *node = &core->durable.node;

	if (node->term != core->trust.term || !sign_pk_eq(&node->keeper_pk, &core->trust.keeper_pk))
		(void)durable_rewrite(core, DURABLE_TAG);
}

void durable_run(struct core *core)
{
	write_later_term(core);
	if (!instant_reached(core->out.now, durable_deadline(core)))
		return;
	core->durable.token.marked_at = core->out.now;
	pods_log_mark(core);
}

static void write_token(struct core *core)
{
	struct durable *durable = &core->durable;

	durable->token = token_without_session(core);
	if (durable->step != DURABLE_END) {
		durable->token.epoch = core->session.epoch;
		durable->token.seq = core->session.seq;
		durable->token.confirmed_in = durable->node.confirmed_in;
	}
	pods_log_token(core, &durable->token, durable->tag);
}

static void note_session(struct core *core)
{
	struct record_node *node = &core->durable.node;

	node->cluster = core->cluster;
	note_term(core);
	node->range = core->settings.range;
	node->block_len = core->settings.block_len;
	node->epoch = core->session.epoch;
	node->seq = core->session.seq;
}

/* The blocks that are ours and stay ours. */
static void note_blocks(struct core *core)
{
	struct record_node *node = &core->durable.node;

	node->n_blocks = 0;
	for (size_t i = 0; i < core->blocks.n; i++)
		if (!core->blocks.own[i]->leaving)
			node->blocks[node->n_blocks++] = core->blocks.own[i]->index;
}

static void write_node(struct core *core)
{
	struct durable *durable = &core->durable;
	struct action *action = out_add(&core->out, ACTION_STORE);
	struct record *record = out_alloc(&core->out, sizeof(*record));

	note_session(core);
	/* Before an ATTACH they stay as they were: the order in which they were granted outlives
	 * the session, the node address hangs on it. */
	if (durable->step != DURABLE_ATTACH)
		note_blocks(core);
	if (durable->step == DURABLE_BLOCKS)
		durable->node.confirmed_in = core->view.version;
	record->type = RECORD_NODE;
	record->node = durable->node;
	action->store.file = STORE_NODE;
	action->store.tag = durable->tag;
	action->store.replace = durable->rewrite || durable->n_records >= NODE_LOG_REWRITE;
	durable->n_records = action->store.replace ? 1 : durable->n_records + 1;
	action->store.n = 1;
	action->store.records = record;
}

static void write_step(struct core *core, enum durable_step step)
{
	struct durable *durable = &core->durable;

	durable->step = step;
	durable->tag = DURABLE_TAG | ++durable->n_stores;
	if (chain[step].to_token)
		write_token(core);
	else
		write_node(core);
}

void durable_begin(struct core *core, enum durable_step first)
{
	assert(core->durable.step == DURABLE_IDLE);
	assert(first == DURABLE_END || first == DURABLE_SEQ || first == DURABLE_BLOCKS);
	write_step(core, first);
}

static void store_failed(struct core *core, const char *text)
{
	struct durable *durable = &core->durable;

	core->trouble_of = STORE_NODE;
	text_line(core->trouble, "%s", text);
	out_trace(&core->out, TRACE_ERR,
		  "%s -> no new blocks until it can be written; retrying in %d s", text,
		  DURABLE_RETRY_MS / 1000);
	durable->step = DURABLE_IDLE;
	durable->after = instant_add_ms(core->out.now, DURABLE_RETRY_MS);
	durable->rewrite = true;
	durable->token.epoch = 0; /* whatever it says in /run, this life has not proven it */
	orders_not_saved(core);
	session_not_durable(core);
}

void durable_stored(struct core *core, uint64_t tag, int error, const char *text)
{
	struct durable *durable = &core->durable;
	enum durable_step done = durable->step;

	if (tag != durable->tag || done == DURABLE_IDLE)
		return;
	if (error) {
		store_failed(core, text);
		return;
	}
	core_trouble_over(core, STORE_NODE);
	durable->rewrite = false;
	durable->step = DURABLE_IDLE;
	session_durable(core, done);
	if (chain[done].next != DURABLE_IDLE)
		write_step(core, chain[done].next);
}
