/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the blocks for `weftctl ipam`, and one address for `weftctl who`. */
#include "core/status/private.h"

static bool same_run(const struct status_ctx *ctx, uint32_t a, uint32_t b)
{
	const struct block_row *left = &ctx->view->blocks[a], *right = &ctx->view->blocks[b];

	return left->state == right->state && uid_eq(&left->owner, &right->owner);
}

static void fill_own(const struct status_ctx *ctx, const struct own_block *own,
		     struct status_block *ret)
{
	ret->own = true;
	ret->confirmed = !ctx->blocks->paused;
	ret->used = (uint32_t)__builtin_popcountll(own->used);
	ret->quarantined = (uint32_t)__builtin_popcountll(own->quarantined);
	ret->free = (uint32_t)__builtin_popcountll(~(own->used | own->quarantined | own->reserved));
}

static void add_block(struct status_ctx *ctx, struct status_report *report,
		      struct status_block *blocks, uint32_t block, uint32_t piece)
{
	const struct block_row *row = &ctx->view->blocks[block];
	const struct own_block *own = blocks_find(ctx->blocks, block);
	struct status_block *ret = &blocks[report->n_blocks++];

	*ret = (struct status_block){
		.prefix = { .ip = ctx->view->config.range.ip + block * BLOCK_SIZE,
			    .len = (uint8_t)(BLOCK_LEN - __builtin_ctz(piece)) },
		.state = row->state,
		.owner = row->state == BLOCK_OWNED || row->state == BLOCK_HELD
				 ? node_name_of(ctx->node, &row->owner)
				 : "",
		.count = piece,
	};
	if (own)
		fill_own(ctx, own, ret);
}

/* Returns how many blocks form the row that starts here. Each of our own blocks has its own row.
 * Other blocks with the same state and owner are merged into the largest aligned prefix. */
static uint32_t piece_at(const struct status_ctx *ctx, uint32_t block)
{
	uint32_t end = block + 1, piece = 1;

	if (blocks_find(ctx->blocks, block))
		return 1;
	while (end < ctx->view->n_blocks && same_run(ctx, block, end))
		end++;
	while (block % (piece * 2) == 0 && block + piece * 2 <= end)
		piece *= 2;
	return piece;
}

void report_blocks(struct status_ctx *ctx, struct status_report *report)
{
	struct status_block *blocks;
	size_t n = ctx->blocks->n;

	for (uint32_t block = 0; block < ctx->view->n_blocks; block += piece_at(ctx, block))
		n++;
	blocks = out_alloc(ctx->out, n * sizeof(*blocks));
	for (uint32_t block = 0; block < ctx->view->n_blocks;) {
		uint32_t piece = piece_at(ctx, block);

		add_block(ctx, report, blocks, block, piece);
		block += piece;
	}
	for (size_t i = 0; ctx->view->n_blocks == 0 && i < ctx->blocks->n;
	     i++) { /* after a restart, we know our blocks before the ledger arrives */
		struct status_block *ret = &blocks[report->n_blocks++];

		*ret = (struct status_block){ .prefix = { ctx->blocks->own[i]->base, BLOCK_LEN },
					      .state = BLOCK_OWNED,
					      .owner = ctx->settings->name,
					      .count = 1 };
		fill_own(ctx, ctx->blocks->own[i], ret);
	}
	report->blocks = blocks;
}

/* For `weftctl who`, the ledger gives the block's owner, and the endpoint slice gives the pod. */

static enum address_state state_in_own_block(const struct status_ctx *ctx,
					     const struct own_block *own, uint32_t ip)
{
	uint64_t bit = UINT64_C(1) << ip % BLOCK_SIZE;

	if (ip == blocks_node_ip(ctx->blocks))
		return ADDRESS_IS_NODE;
	if (own->used & bit)
		return ADDRESS_IS_USED;
	if (own->quarantined & bit)
		return ADDRESS_IS_QUARANTINED;
	if (ctx->blocks->paused)
		return ADDRESS_IS_UNCONFIRMED;
	return own->reserved & bit ? ADDRESS_IS_RESERVED : ADDRESS_IS_UNUSED;
}

static enum address_state state_elsewhere(const struct status_report *report, uint32_t ip)
{
	for (size_t i = 0; i < report->n_peers; i++)
		if (report->peers[i].node_ip == ip)
			return ADDRESS_IS_NODE;
	return blocks_is_reserved(report->range, ip) ? ADDRESS_IS_RESERVED : ADDRESS_IS_ELSEWHERE;
}

static const struct status_block *piece_with(const struct status_report *report, uint32_t ip)
{
	for (size_t i = 0; i < report->n_blocks; i++)
		if (prefix_has(report->blocks[i].prefix, ip))
			return &report->blocks[i];
	return NULL;
}

/* Returns the IPv4 address that `weftctl who` means, or 0 for an IPv6 address outside the range. */
static uint32_t address_asked(const struct status_ctx *ctx, const struct request *request)
{
	struct ip twin = ip6_of(ledger_prefix6(ctx->view), ctx->settings->range, request->address);

	return request->address6.len == 0 || ctx->view->version == 0 ||
			       ip_eq(&request->address6, &twin)
		       ? request->address
		       : 0;
}

struct status_address report_address(struct status_ctx *ctx, const struct status_report *report,
				     const struct request *request)
{
	uint32_t ip = address_asked(ctx, request);
	const struct status_block *piece = piece_with(report, ip);
	uint32_t block = (ip - report->range.ip) / BLOCK_SIZE;
	const struct own_block *own = blocks_find(ctx->blocks, block);
	struct status_address address = { .owner = "" };

	if (!piece) {
		address.state = prefix_has(report->range, ip) ? ADDRESS_IS_UNKNOWN
							      : ADDRESS_IS_OUTSIDE;
		return address;
	}
	address.block = (struct prefix){ ip & prefix_mask(BLOCK_LEN), BLOCK_LEN };
	address.owner = piece->owner;
	address.pod = slices_name_of(ctx->policy, ip);
	if (block < ctx->view->n_blocks) {
		address.since_version = ctx->view->blocks[block].changed;
		address.since_s = UINT64_C(60) * ctx->view->blocks[block].minute;
		address.evidence = ctx->view->blocks[block].evidence;
	}
	if (own)
		address.state = state_in_own_block(ctx, own, ip);
	else if (strcmp(piece->owner, report->name) == 0)
		address.state = ADDRESS_IS_UNCONFIRMED;
	else if (piece->owner[0])
		address.state = state_elsewhere(report, ip);
	else
		address.state = piece->state == BLOCK_FREE ? ADDRESS_IS_FREE : ADDRESS_IS_COOLING;
	return address;
}

/* Lists the cluster's pods by the endpoint slices, in pages, so that no answer grows with it. */
void report_all_pods(struct status_ctx *ctx, struct status_report *report, uint32_t block)
{
	enum { PAGE_BLOCKS = 32 };
	struct status_cluster_pod *pods =
		out_alloc(ctx->out, sizeof(*pods) * PAGE_BLOCKS * BLOCK_SIZE);

	for (size_t n = 0; block < ctx->view->n_blocks && n < PAGE_BLOCKS; block++) {
		uint32_t base = ctx->view->config.range.ip + block * BLOCK_SIZE;
		struct status_cluster_pod pod = { 0 };

		if (ctx->view->blocks[block].state != BLOCK_OWNED)
			continue;
		n++;
		pod.node = node_name_of(ctx->node, &ctx->view->blocks[block].owner);
		if (!slices_at(ctx->policy, block) && slices_lack(ctx->policy, block)) {
			pods[report->n_all_pods++] = pod;
			continue;
		}
		for (uint32_t ip = base; ip < base + BLOCK_SIZE; ip++) {
			pod.ip = ctx->settings->ipv6_first ? ip6_of(ledger_prefix6(ctx->view),
								    ctx->settings->range, ip)
							   : ip_from4(ip);
			if ((pod.pod = slices_name_of(ctx->policy, ip)))
				pods[report->n_all_pods++] = pod;
		}
	}
	report->all_pods = pods;
	report->next_block = block < ctx->view->n_blocks ? block : 0;
}
