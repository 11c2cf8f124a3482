/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gathers what the status web page shows in addition to the nodes' own reports: each node's fullest
 * blocks, the workloads, and the last automatic packet trace of an unreachable path.
 */
#include "core/diag/private.h"

#include <assert.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "base/vec.h"
#include "core/api/overview.h"

/* Any local user can load the page, so its work is bounded. This is enough for 200 full nodes. */
enum { PODS_READ_MAX = 32768 };

static struct overview_block read_block(const struct diag_ctx *ctx, uint32_t index)
{
	const struct own_block *own = blocks_find(&ctx->ipam->blocks, index);
	const struct slice *slice = slices_at(ctx->policy, index);

	return (struct overview_block){
		.ip = ctx->view->config.range.ip + index * BLOCK_SIZE,
		.known = slice || !slices_lack(ctx->policy, index),
		.used = own     ? own->used
			: slice ? slice->head.used
				: 0,
		.quarantined = own ? own->quarantined : 0,
	};
}

static void add_block(struct overview_node *node, struct overview_block block)
{
	int pods = __builtin_popcountll(block.used);
	size_t at = node->n_blocks < OVERVIEW_BLOCKS ? node->n_blocks : OVERVIEW_BLOCKS;

	node->n_blocks++;
	node->pods += (uint32_t)pods;
	for (; at > 0 && __builtin_popcountll(node->blocks[at - 1].used) < pods; at--)
		if (at < OVERVIEW_BLOCKS)
			node->blocks[at] = node->blocks[at - 1];
	if (at < OVERVIEW_BLOCKS)
		node->blocks[at] = block;
}

static bool is_among_fullest(const uint32_t *pods, size_t n, size_t at)
{
	size_t n_fuller = 0;

	for (size_t i = 0; i < n && n_fuller < OVERVIEW_FULLEST; i++)
		n_fuller += pods[i] > pods[at] || (pods[i] == pods[at] && i < at);
	return n_fuller < OVERVIEW_FULLEST;
}

static void describe_node(struct diag_ctx *ctx, const struct uid *uid, struct overview_node *node)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	struct relay_entry entry;
	struct member_body body;

	if (relay_find_entry(ctx->route, uid, NULL, &entry))
		node->relay = node_name_of(ctx->node, &ctx->view->blocks[entry.relay].owner);
	if (!member || uid_eq(uid, &ctx->settings->uid))
		return;
	gossip_body(ctx->member, member, &body);
	node->encrypt = body.wg.rule;
}

static void describe_nodes(struct diag_ctx *ctx, struct overview *overview)
{
	const struct ledger *view = ctx->view;
	/* Maps a peer's index in the ledger to 1 + its index in the overview; 0 if not shown. */
	uint8_t *places = out_alloc(ctx->out, view->n_peers + 1);
	uint32_t *pods = out_alloc(ctx->out, (view->n_peers + 1) * sizeof(*pods));

	for (size_t i = 0; i < overview->n_rows; i++) {
		const struct peer_row *row = ledger_peer(view, overview->nodes[i].queried->name);

		if (!row)
			continue;
		describe_node(ctx, &row->uid, &overview->nodes[i]);
		places[row - view->peers] = (uint8_t)(i + 1);
	}
	for (uint32_t index = 0; index < view->n_blocks; index++) {
		const struct block_row *block = &view->blocks[index];
		const struct peer_row *owner = block->state == BLOCK_OWNED
						       ? ledger_peer_by_uid(view, &block->owner)
						       : NULL;
		struct overview_block read;

		if (!owner)
			continue;
		read = read_block(ctx, index);
		pods[owner - view->peers] += (uint32_t)__builtin_popcountll(read.used);
		if (places[owner - view->peers])
			add_block(&overview->nodes[places[owner - view->peers] - 1], read);
	}
	for (size_t i = 0; i < view->n_peers; i++)
		if (places[i])
			overview->nodes[places[i] - 1].among_fullest =
				is_among_fullest(pods, view->n_peers, i);
}

static uint32_t sum_of_rows(const struct diag_ctx *ctx)
{
	uint32_t sum = crc32c(0, ctx->settings->name, strlen(ctx->settings->name) + 1);

	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *peer = &ctx->view->peers[ctx->view->by_name[i]];

		if (query_has_row_for(ctx, peer))
			sum = crc32c(sum, peer->name, strlen(peer->name) + 1);
	}
	return sum;
}

static int compare_workload(const struct overview_workload *row, const struct workload *workload)
{
	return strcmp(row->application, workload->scope) ?: strcmp(row->name, workload->name);
}

/* Returns the row of the pod's workload, or NULL if it is new and the list is full. */
static struct overview_workload *row_for(struct diag_ctx *ctx, const struct named_pod *pod,
					 size_t max, struct overview *overview)
{
	SCOPED_ARENA(arena);
	struct workload workload =
		workload_of_pod(pod->name, identity_unpack(pod->identity, &arena), &arena);
	struct overview_workload *rows = overview->workloads;
	size_t n = overview->n_workloads;
	size_t at = VEC_LOWER_BOUND(n, i, compare_workload(&rows[i], &workload) < 0);
	char address[TEXT_IP4_MAX];

	if (at < n && compare_workload(&rows[at], &workload) == 0)
		return &rows[at];
	if (n == max)
		return NULL;
	memmove(rows + at + 1, rows + at, (n - at) * sizeof(*rows));
	overview->n_workloads++;
	rows[at] = (struct overview_workload){
		.application = out_text(ctx->out, "%s", workload.scope),
		.name = out_text(ctx->out, "%s", workload.name),
		.address = out_text(ctx->out, "%s", text_ip4(address, pod->address)),
		.ports = out_text(ctx->out, "%s", identity_label(pod->identity, LABEL_PORTS) ?: ""),
	};
	return &rows[at];
}

static void add_replica(struct overview_workload *row, const char *node, bool is_down)
{
	row->n_replicas++;
	row->n_down += is_down;
	for (size_t i = 0; i < row->n_nodes; i++)
		if (strcmp(row->nodes[i], node) == 0)
			return;
	if (row->n_nodes < OVERVIEW_WORKLOAD_NODES)
		row->nodes[row->n_nodes++] = node;
}

static void list_workloads(struct diag_ctx *ctx, size_t max, struct overview *overview)
{
	size_t n_read = 0;

	overview->workloads = out_alloc(ctx->out, max * sizeof(*overview->workloads));
	for (struct named_pod pod = { 0 }; names_next_pod(ctx->policy, &pod);) {
		struct overview_workload *row;

		if (++n_read > PODS_READ_MAX) {
			overview->has_more_workloads = true;
			return;
		}
		if (pod.address != pod.ip) /* a container has one pod on each of its networks */
			continue;
		row = row_for(ctx, &pod, max, overview);
		if (row)
			add_replica(row, node_name_of(ctx->node, pod.node), pod.is_down);
		else
			overview->has_more_workloads = true;
	}
}

void overview_gather(struct diag_ctx *ctx, const struct overview_request *asked,
		     const Weft__Local__Query *query, struct overview *ret)
{
	size_t left = asked->first_row < query->n_nodes ? query->n_nodes - asked->first_row : 0;
	int64_t age_ms = 0;

	assert(asked->n_rows <= OVERVIEW_ROWS);
	(void)slices_demand(ctx->policy, 0);
	ret->trace = trace_kept(ctx, &age_ms);
	ret->traced_s = (ctx->out->now.ms - age_ms + ctx->out->wall_offset_ms) / 1000;
	ret->has_flows = ctx->view->config.flows;
	ret->n_all_rows = query->n_nodes;
	ret->rows_sum = sum_of_rows(ctx);
	ret->first_row = asked->first_row;
	ret->n_rows = asked->n_rows < left ? asked->n_rows : left;
	for (size_t i = 0; i < ret->n_rows; i++)
		ret->nodes[i].queried = query->nodes[asked->first_row + i];
	if (ret->n_rows > 0)
		describe_nodes(ctx, ret);
	if (asked->workloads_max > 0)
		list_workloads(ctx, asked->workloads_max, ret);
}
