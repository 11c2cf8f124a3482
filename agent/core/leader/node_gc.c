/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs on the leader, and reclaims the blocks of Nodes that have been deleted from Kubernetes
 * (protocol.md 3.5). Our list of Nodes may be out of date, so a member that is missing from it
 * ("unlisted") is only a candidate. Once a candidate has been silent for five minutes, a consistent
 * read from the API server decides. Scans are triggered by updates from weft-kube. A leader that is
 * new, or was suspended, restarts the five minutes.
 *
 * With etcd there is no list of Nodes. If the operator has set reclaim-after, a node is reclaimed
 * once it has been silent for that long.
 */
#include "core/leader/private.h"

#include "base/vec.h"
#include "base/xalloc.h"

/* Returns the candidate's ledger row, or NULL if it has left or rejoined since it became a
 * candidate. */
static const struct peer_row *row_of(const struct leader_ctx *ctx, const struct unlisted *unlisted)
{
	const struct peer_row *row = ledger_member(ctx->view, &unlisted->uid);

	return row && GUARD(unlisted_same_session, row->epoch == unlisted->epoch) ? row : NULL;
}

static struct unlisted continue_unlisted(const struct leader_ctx *ctx, const struct peer_row *row)
{
	const struct node_gc *all = &ctx->node_gc;
	size_t at = VEC_LOWER_BOUND(all->n, i, uid_cmp(&all->items[i].uid, &row->uid) < 0);

	if (at < all->n && row_of(ctx, &all->items[at]) == row)
		return all->items[at];
	return (struct unlisted){ .uid = row->uid, .epoch = row->epoch, .since = ctx->out->now };
}

static bool is_candidate(const struct leader_ctx *ctx, const struct peer_row *row)
{
	const struct member *member = members_by_uid(&ctx->member->members, &row->uid);

	if (row->status != PEER_ATTACHED || strcmp(row->name, ctx->settings->name) == 0)
		return false;
	/* Never reclaim a node with WireGuard clients, because that deletes the clients from the
	 * ledger. If the node came back it could rejoin by itself, but each client would need a new
	 * configuration file. */
	FOR_EACH_ENTRY (entry, &ctx->view->config)
		if (entries_needs_block(entry) && access_has_node(entry, &row->uid))
			return false;
	if (ctx->settings->etcd)
		return !member || member->suspicion;
	return GUARD(unlisted_was_node, row->node_ref[0]);
}

static void find_unlisted(struct leader_ctx *ctx)
{
	const struct k8s_list *list = &ctx->node->k8s.whole;
	const struct ledger *view = ctx->view;
	_cleanup_(freep) bool *listed = xcalloc(view->n_peers + 1, sizeof(*listed));
	struct unlisted *found = NULL;
	size_t n = 0, cap = 0;

	for (size_t i = 0; i < list->n; i++) {
		const struct peer_row *row = ledger_peer(view, list->nodes[i].name);

		if (row)
			listed[row - view->peers] = true;
	}
	for (size_t i = 0; i < view->n_peers; i++) {
		const struct peer_row *row = &view->peers[view->by_uid[i]];

		if (!listed[view->by_uid[i]] && is_candidate(ctx, row))
			*VEC_PUSH(found, n, cap) = continue_unlisted(ctx, row);
	}
	free(ctx->node_gc.items);
	ctx->node_gc.items = found;
	ctx->node_gc.n = n;
}

static bool is_due(const struct leader_ctx *ctx, const struct unlisted *unlisted)
{
	int64_t age_ms = ctx->settings->etcd ? (int64_t)ctx->view->config.reclaim_after_s * 1000
					     : NODE_GC_SILENCE_MS;

	return GUARD(silence_is_long, instant_diff_ms(ctx->out->now, unlisted->since) >= age_ms);
}

/* Returns true if the member has been DOWN for long enough, without a sign of life in between. */
static bool watch_silence(struct leader_ctx *ctx, struct unlisted *unlisted)
{
	uint32_t slot = members_find(&ctx->member->members, &unlisted->uid);
	const struct member *member = slot == MEMBER_NONE ? NULL : ctx->member->members.slots[slot];
	bool down = !member ||
		    suspicions_liveness(ctx->member, member, ctx->out->now) == LIVENESS_DOWN;
	uint64_t incarnation = member ? member->incarnation : 0;
	uint64_t version = member ? member->version : 0;

	if (RULE(silent_has_no_link, conns_up_with(&ctx->member->conns, &unlisted->uid)) ||
	    RULE(silent_has_no_news,
		 incarnation != unlisted->incarnation || version != unlisted->version)) {
		unlisted->incarnation = incarnation;
		unlisted->version = version;
		unlisted->was_down = false;
		unlisted->since = ctx->out->now;
	}
	if (down && !unlisted->was_down) {
		unlisted->was_down = true;
		unlisted->since = ctx->out->now;
	}
	if (!is_due(ctx, unlisted))
		return false;
	/* A node counts as DOWN only after it has been suspected, and the failure detector raises a
	 * suspicion only if a second node confirms the silence. The last surviving node has no such
	 * witness and could never reclaim the others, so we raise the suspicion here. */
	if (member && !member->suspicion && suspicions_make(ctx->member, slot))
		gossip_spread(ctx->member, slot, NULL);
	return GUARD(silent_is_down, down);
}

static bool may_scan(const struct leader_ctx *ctx)
{
	if (ctx->settings->etcd)
		return ctx->store.state == SHARED_STORE_LEADING &&
		       ctx->view->config.reclaim_after_s > 0;
	return ledger_writer_is_active(ctx->node->writer) && ctx->node->k8s.whole.number &&
	       GUARD(reclaim_mode, !ctx->view->config.reclaim_manual);
}

/* Handles the API server's answer on whether a Node exists. The query was by name, and the name may
 * belong to a new Node or member by now, so all conditions are checked again. */
static void handle_result(struct leader_ctx *ctx, struct unlisted *unlisted,
			  enum finding_result result)
{
	const struct peer_row *row = row_of(ctx, unlisted);
	struct command command = {
		.uid = ctx->settings->uid,
		.op = COMMAND_RECLAIM,
		.reclaim = { .epoch = unlisted->epoch, .node_gone = true },
	};

	unlisted->question = 0;
	if (result == FINDING_YES)
		unlisted->since = ctx->out->now;
	if (!row || RULE(node_is_gone, result != FINDING_NO))
		return;
	if (RULE(node_stays_unlisted, k8s_lists(ctx->node, row->name)) ||
	    RULE(node_stays_silent, !watch_silence(ctx, unlisted)))
		return;
	memcpy(command.reclaim.name, row->name, strlen(row->name) + 1);
	/* If the queue is full, the next scan tries again. */
	(void)ledger_writer_submit(ctx->node->writer, 0, &command, ctx->out);
}

size_t node_gc_ask(struct leader_ctx *ctx, Weft__Local__Question *ret[static NODE_GC_QUESTIONS])
{
	struct node_gc *all = &ctx->node_gc;
	int64_t passed_ms = instant_diff_ms(ctx->out->now, all->scanned_at);
	size_t n = 0, room;

	if (RULE(silence_was_watched, passed_ms > NODE_GC_GAP_MS))
		all->n = 0;
	if (passed_ms < NODE_GC_SCAN_MS || !may_scan(ctx))
		return 0;
	all->scanned_at = ctx->out->now;
	find_unlisted(ctx);
	room = all->n ? ledger_reclaim_room(ctx->view) : 0;
	for (size_t i = 0; i < all->n; i++) {
		struct unlisted *unlisted = &all->items[i];

		unlisted->question = 0;
		if (!watch_silence(ctx, unlisted) || n == room || n == NODE_GC_QUESTIONS)
			continue;
		if (ctx->settings->etcd) {
			handle_result(ctx, unlisted, FINDING_NO);
			room--;
			continue;
		}
		unlisted->question = k8s_question_id(ctx->node);
		ret[n] = OUT_NEW(ctx->out, question);
		ret[n]->id = unlisted->question;
		ret[n++]->node = out_text(ctx->out, "%s", row_of(ctx, unlisted)->name);
	}
	return n;
}

void node_gc_update(struct leader_ctx *ctx, const struct k8s_news *news)
{
	struct node_gc *all = &ctx->node_gc;

	if (RULE(finding_is_fresh,
		 instant_diff_ms(ctx->out->now, all->scanned_at) > K8S_QUESTION_MS))
		return;
	for (size_t f = 0; f < news->n_findings; f++)
		for (size_t i = 0; i < all->n; i++)
			if (all->items[i].question &&
			    all->items[i].question == news->findings[f].id)
				handle_result(ctx, &all->items[i], news->findings[f].result);
}

const char *node_gc_warning(struct leader_ctx *ctx)
{
	const struct node_gc *all = &ctx->node_gc;
	const char *name = NULL;
	size_t n = 0;

	for (size_t i = 0; i < all->n; i++) {
		const struct peer_row *row = row_of(ctx, &all->items[i]);

		if (!row || !all->items[i].was_down || !is_due(ctx, &all->items[i]))
			continue;
		if (!name)
			name = row->name;
		n++;
	}
	if (!name || ledger_reclaim_room(ctx->view) > 0)
		return NULL;
	return out_text(ctx->out,
			"the blocks of %zu deleted Node%s are not free yet: "
			"at most a fifth of the nodes are reclaimed in 10 "
			"min; if addresses run short, run 'weftctl forget %s'",
			n, n == 1 ? "" : "s", name);
}
