/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the addresses that this node and a peer use to probe each other. Also converts between
 * nodes and block numbers: a datagram identifies a node by the number of a block that it owns. */
#include "core/route/private.h"

bool path_ends_find(const struct route_ctx *ctx, const struct uid *uid, struct path_ends *ret)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	uint32_t own_ip = blocks_overlay_ip(&ctx->ipam->blocks);
	struct member_body body;

	if (!ctx->settings->probe_port || !member || uid_eq(uid, &ctx->settings->uid) ||
	    !ctx->node->underlay.have || !member->vtep_len ||
	    (member->vtep_len != ctx->node->underlay.ip.len && !wg_is_used(ctx, uid)) ||
	    wg_transport_to(ctx, uid) == TRANSPORT_NONE || !node_own_row(ctx->node) ||
	    !ledger_member(ctx->view, uid) ||
	    !node_owns_address(ctx->node, &ctx->settings->uid, own_ip))
		return false;
	gossip_body(ctx->member, member, &body);
	*ret = (struct path_ends){ .member = member,
				   .own_ip = own_ip,
				   .peer_ip = body.overlay_ip,
				   .peer_nonce = body.nonce,
				   .has_mirror = !body.lacks_mirror };
	ret->hash = (ctx->settings->nonce ^ own_ip) + (body.nonce ^ body.overlay_ip);
	return body.answers_probes && node_owns_address(ctx->node, uid, body.overlay_ip);
}

uint16_t path_ends_block_of(const struct route_ctx *ctx, uint32_t overlay_ip)
{
	return (overlay_ip - ctx->settings->range.ip) / BLOCK_SIZE % BLOCKS_MAX;
}

uint32_t path_ends_address_of(const struct route_ctx *ctx, uint16_t block)
{
	return ctx->settings->range.ip + (uint32_t)block * BLOCK_SIZE + BLOCK_NODE_OFFSET;
}

const struct member *path_ends_member_of(const struct route_ctx *ctx, uint16_t block)
{
	bool owned = block < ctx->view->n_blocks && ctx->view->blocks[block].state == BLOCK_OWNED;

	return owned ? members_by_uid(&ctx->member->members, &ctx->view->blocks[block].owner)
		     : NULL;
}
