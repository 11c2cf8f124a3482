/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and signs this node's answer to a cluster-wide query, such as that of `weftctl status
 * --all` or `weftctl events`. */
#include "core/diag/private.h"

static struct query_path query_path_to(const struct diag_ctx *ctx, const struct peer *peer)
{
	const struct path_verdict *path = &peer->verdict;
	struct query_path ret = { 0 };
	struct path_ends ends;

	if (!path_ends_find(ctx->route, &peer->uid, &ends))
		return ret;
	ret.peer = ends.peer_ip;
	ret.state = path_code(path);
	ret.unsettled = verdict_is_unsettled(ctx->route, peer);
	if (ret.state > QUERY_PATH_SILENT) {
		ret.size = path->size;
		ret.loss_percent = path->loss_percent;
		ret.rtt_us = path->rtt_us < QUERY_RTT_MAX_US ? path->rtt_us : QUERY_RTT_MAX_US;
	}
	return ret;
}

static void add_paths(struct diag_ctx *ctx, struct query_facts *facts)
{
	const struct peers *peers = &ctx->route->peers;
	struct query_path all[PEERS_SAMPLE_MAX];
	size_t n = 0;

	_Static_assert((int)PEERS_SAMPLE_MAX == (int)QUERY_PATHS_MAX, "the decoder's bound");
	for (size_t i = 0; i < peers->n; i++)
		if (peers->items[i]->is_sampled)
			all[n++] = query_path_to(ctx, peers->items[i]);
	facts->paths = out_alloc(ctx->out, n * sizeof(*facts->paths));
	for (unsigned state = 1; state <= QUERY_PATH_STATES; state++)
		for (size_t i = 0; i < n; i++)
			if (all[i].peer && all[i].state == state % QUERY_PATH_STATES)
				facts->paths[facts->n_paths++] = all[i];
}

static const char *cut_text(struct diag_ctx *ctx, const char *text)
{
	if (strlen(text) <= QUERY_TEXT_MAX)
		return text;
	return out_text(ctx->out, "%.*s..", QUERY_TEXT_MAX - 2, text);
}

struct query_facts query_own_state(struct diag_ctx *ctx, const Weft__Local__Status *status)
{
	struct query_facts facts = query_no_facts();

	facts.state = status->state;
	facts.detail = cut_text(ctx, status->detail);
	facts.n_warnings = (uint32_t)status->n_warnings;
	facts.pods = status->pods_up;
	facts.blocks = status->blocks_own;
	facts.addresses_free = status->addresses_free;
	if (status->n_warnings)
		facts.warning = cut_text(ctx, status->warnings[0]->text);
	for (size_t i = status->n_faults; i-- > 0;) {
		const Weft__Local__Fault *fault = status->faults[i];

		if (!*fault->witness && strcmp(fault->node, status->name) == 0)
			facts.fault = cut_text(ctx, fault->what);
	}
	add_paths(ctx, &facts);
	return facts;
}

struct query_facts query_own_events(struct diag_ctx *ctx, bool with_news)
{
	const struct event_ring *event_ring = ctx->settings->event_ring;
	struct query_facts facts = query_no_facts();
	size_t n = event_ring ? event_ring->n : 0;

	facts.events = out_alloc(ctx->out, n * sizeof(*facts.events));
	while (n-- > 0) {
		const struct event_ring_line *line = event_ring->lines[n];
		int64_t age_ms = instant_diff_ms(ctx->out->now, line->at);

		/* Copy the text, because new events may overwrite this line of the ring buffer
		 * before the answer is sent. */
		if (with_news || line->level != EVENT_RING_CLUSTER)
			facts.events[facts.n_events++] = (struct query_event){
				.age_ms = age_ms > 0 ? (uint64_t)age_ms : 0,
				.at = line->at,
				.count = line->count,
				.level = line->level,
				.text = out_text(ctx->out, "%s", line->text),
			};
	}
	return facts;
}

struct query_facts query_own_flows(struct diag_ctx *ctx, uint32_t offset)
{
	enum { OTHER_BYTES = 64 };
	struct query_facts facts = query_no_facts();

	facts.flows = flows_read(ctx->flows, offset, query_budget(ctx) - OTHER_BYTES);
	return facts;
}

bool query_own_answer(struct diag_ctx *ctx, const struct query_question *question,
		      struct query_answer *ret)
{
	const struct peer_row *row = ledger_member(ctx->view, &ctx->settings->uid);
	struct query_facts facts = query_no_facts();
	struct statement statement;

	if (!row || !node_own_row(ctx->node))
		return false;
	if (question->topic == QUERY_OF_STATE) {
		rest_operator_asks(ctx->route);
		facts = query_own_state(ctx,
					report_gather(ctx->status, &(struct status_request){ 0 }));
	} else if (question->topic == QUERY_OF_EVENTS) {
		facts = query_own_events(ctx, false);
	} else if (question->topic == QUERY_OF_CLIENTS) {
		clients_describe(ctx->access, &facts);
		ports_describe(ctx->access, &facts);
	} else if (question->topic == QUERY_OF_FLOWS) {
		facts = query_own_flows(ctx, question->offset);
	} else {
		return false;
	}
	query_trim(&facts, query_budget(ctx));
	*ret = (struct query_answer){
		.uid = ctx->settings->uid,
		.epoch = row->epoch,
		.body = ctx->settings->query_codec->encode(&facts, &ctx->out->arena),
	};
	query_answer_statement(&question->id, ret, &ctx->node->cluster, &statement);
	ret->signature = sign_statement(&ctx->settings->sign_key, &statement);
	return true;
}
