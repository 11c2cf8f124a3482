/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the blocks for `weftctl ipam`, and one address for `weftctl who`. */
#include "core/status/private.h"

static bool same_run(const struct status_ctx *ctx, uint32_t a, uint32_t b)
{
	const struct block_row *left = &ctx->view->blocks[a], *right = &ctx->view->blocks[b];

	return left->state == right->state && uid_eq(&left->owner, &right->owner);
}

static void fill_own(const struct status_ctx *ctx, const struct own_block *own,
		     Weft__Local__Block *ret)
{
	ret->own = true;
	ret->confirmed = session_is_confirmed(ctx->ipam);
	ret->used = (uint32_t)__builtin_popcountll(own->used);
	ret->quarantined = (uint32_t)__builtin_popcountll(own->quarantined);
	ret->free = (uint32_t)__builtin_popcountll(~(own->used | own->quarantined | own->reserved));
}

static const char *owner_of(const struct status_ctx *ctx, const struct block_row *row)
{
	bool has_owner = row->state == BLOCK_OWNED || row->state == BLOCK_HELD;

	return has_owner ? node_name_of(ctx->node, &row->owner) : "";
}

static Weft__Local__Block *describe_piece(struct status_ctx *ctx, uint32_t block, uint32_t piece)
{
	const struct block_row *row = &ctx->view->blocks[block];
	const struct own_block *own = blocks_find(&ctx->ipam->blocks, block);
	struct prefix prefix = { .ip = ctx->view->config.range.ip + block * BLOCK_SIZE,
				 .len = (uint8_t)(BLOCK_LEN - __builtin_ctz(piece)) };
	Weft__Local__Block *ret = OUT_NEW(ctx->out, block);

	ret->prefix = report_text_prefix(ctx, prefix);
	ret->state = row->state;
	ret->owner = owner_of(ctx, row);
	ret->count = piece;
	if (own)
		fill_own(ctx, own, ret);
	return ret;
}

static Weft__Local__Block *describe_own(struct status_ctx *ctx, const struct own_block *own)
{
	Weft__Local__Block *ret = OUT_NEW(ctx->out, block);

	ret->prefix = report_text_prefix(ctx, (struct prefix){ own->base, BLOCK_LEN });
	ret->state = BLOCK_OWNED;
	ret->owner = ctx->settings->name;
	ret->count = 1;
	fill_own(ctx, own, ret);
	return ret;
}

/* Returns how many blocks to show in the output row that starts at `block`. Each of our own blocks
 * has its own row. Other blocks with the same state and owner are merged into the largest aligned
 * prefix. */
static uint32_t piece_at(const struct status_ctx *ctx, uint32_t block)
{
	uint32_t end = block + 1, piece = 1;

	if (blocks_find(&ctx->ipam->blocks, block))
		return 1;
	while (end < ctx->view->n_blocks && same_run(ctx, block, end))
		end++;
	while (block % (piece * 2) == 0 && block + piece * 2 <= end)
		piece *= 2;
	return piece;
}

void report_ipam_blocks(struct status_ctx *ctx, Weft__Local__Status *report)
{
	report->blocks = out_list(ctx->out, ctx->view->n_blocks + ctx->ipam->blocks.n);
	for (uint32_t block = 0, piece; block < ctx->view->n_blocks; block += piece) {
		piece = piece_at(ctx, block);
		report->blocks[report->n_blocks++] = describe_piece(ctx, block, piece);
	}
	/* After a restart, we have our own blocks from disk before the ledger arrives. The loop
	 * above finds nothing until then, so list at least those blocks. */
	for (size_t i = 0; ctx->view->n_blocks == 0 && i < ctx->ipam->blocks.n; i++)
		report->blocks[report->n_blocks++] = describe_own(ctx, ctx->ipam->blocks.own[i]);
}

/* ---- looking up the node and the pod that have an address, for `weftctl who` */

static enum address_state state_in_own_block(const struct status_ctx *ctx,
					     const struct own_block *own, uint32_t ip)
{
	uint64_t bit = UINT64_C(1) << ip % BLOCK_SIZE;

	if (ip == blocks_overlay_ip(&ctx->ipam->blocks))
		return ADDRESS_IS_NODE;
	if (own->used & bit)
		return ADDRESS_IS_USED;
	if (own->quarantined & bit)
		return ADDRESS_IS_QUARANTINED;
	if (ctx->ipam->blocks.paused)
		return ADDRESS_IS_UNCONFIRMED;
	return own->reserved & bit ? ADDRESS_IS_RESERVED : ADDRESS_IS_UNUSED;
}

static enum address_state state_elsewhere(struct status_ctx *ctx, const struct uid *owner,
					  uint32_t ip)
{
	const struct member *member = members_by_uid(&ctx->member->members, owner);
	struct member_body body = { 0 };

	if (member)
		gossip_body(ctx->member, member, &body);
	if (body.overlay_ip == ip && node_owns_address(ctx->node, owner, ip))
		return ADDRESS_IS_NODE;
	return blocks_is_reserved(report_range(ctx), ip) ? ADDRESS_IS_RESERVED
							 : ADDRESS_IS_ELSEWHERE;
}

/* Returns the address given to `weftctl who` as IPv4. Each IPv6 pod address is derived from an IPv4
 * address in the range, and blocks are looked up by the latter. Returns 0 for an IPv6 address
 * outside the cluster's prefix. */
static uint32_t address_asked(const struct status_ctx *ctx, const struct status_request *asked)
{
	struct ip twin = ip6_of(ledger_prefix6(ctx->view), ctx->settings->range, asked->address);

	return asked->address6.len == 0 || ctx->view->version == 0 || ip_eq(&asked->address6, &twin)
		       ? asked->address
		       : 0;
}

Weft__Local__Address *report_ipam_address(struct status_ctx *ctx,
					  const struct status_request *asked)
{
	Weft__Local__Address *address = OUT_NEW(ctx->out, address);
	struct prefix range = report_range(ctx);
	uint32_t ip = address_asked(ctx, asked), block = (ip - range.ip) / BLOCK_SIZE;
	const struct block_row *row;
	const struct own_block *own;

	address->state = ctx->settings->range_is_open ? ADDRESS_IS_UNKNOWN : ADDRESS_IS_OUTSIDE;
	if (ctx->settings->range_is_open || !prefix_has(range, ip))
		return address;
	row = block < ctx->view->n_blocks ? &ctx->view->blocks[block] : NULL;
	own = blocks_find(&ctx->ipam->blocks, block);
	address->state = ADDRESS_IS_UNKNOWN;
	if (!row && !own)
		return address;
	address->block =
		report_text_prefix(ctx, (struct prefix){ ip & prefix_mask(BLOCK_LEN), BLOCK_LEN });
	address->owner = row ? owner_of(ctx, row) : ctx->settings->name;
	address->pod = slices_name_of(ctx->policy, ip) ?: "";
	if (row) {
		address->since_version = row->changed;
		address->since_s = UINT64_C(60) * row->minute;
		address->evidence = row->evidence;
	}
	if (own)
		address->state = state_in_own_block(ctx, own, ip);
	else if (strcmp(address->owner, ctx->settings->name) == 0)
		address->state = ADDRESS_IS_UNCONFIRMED;
	else if (*address->owner)
		address->state = state_elsewhere(ctx, &row->owner, ip);
	else
		address->state = row->state == BLOCK_FREE ? ADDRESS_IS_FREE : ADDRESS_IS_COOLING;
	return address;
}

static Weft__Local__ClusterPod *add_cluster_pod(struct status_ctx *ctx, Weft__Local__Status *report,
						uint32_t block)
{
	Weft__Local__ClusterPod *pod = OUT_NEW(ctx->out, cluster_pod);

	pod->node = node_name_of(ctx->node, &ctx->view->blocks[block].owner);
	report->all_pods[report->n_all_pods++] = pod;
	return pod;
}

static void add_pods_of_block(struct status_ctx *ctx, Weft__Local__Status *report, uint32_t block)
{
	uint32_t base = ctx->view->config.range.ip + block * BLOCK_SIZE;

	/* We have not received the list of pods from this block's owner. Tell weftctl so with a row
	 * that has a node but no address, or the block would look empty. */
	if (!slices_at(ctx->policy, block) && slices_lack(ctx->policy, block)) {
		(void)add_cluster_pod(ctx, report, block);
		return;
	}
	for (uint32_t ip = base; ip < base + BLOCK_SIZE; ip++) {
		const char *name = slices_name_of(ctx->policy, ip);
		struct ip ip6 = ip6_of(ledger_prefix6(ctx->view), ctx->settings->range, ip);
		Weft__Local__ClusterPod *pod;

		if (!name)
			continue;
		pod = add_cluster_pod(ctx, report, block);
		pod->pod = name;
		pod->ip = report_text_ip(ctx, ctx->settings->ipv6_first ? ip6 : ip_from4(ip));
	}
}

/* Lists the cluster's pods, as published by the owner of each block. The list is paginated, so that
 * the size of an answer does not grow with the cluster. */
void report_ipam_all_pods(struct status_ctx *ctx, Weft__Local__Status *report, uint32_t block)
{
	enum { PAGE_BLOCKS = 32 };

	report->all_pods = out_list(ctx->out, (size_t)PAGE_BLOCKS * BLOCK_SIZE);
	for (size_t n = 0; block < ctx->view->n_blocks && n < PAGE_BLOCKS; block++)
		if (ctx->view->blocks[block].state == BLOCK_OWNED) {
			add_pods_of_block(ctx, report, block);
			n++;
		}
	report->next_block = block < ctx->view->n_blocks ? block : 0;
}
