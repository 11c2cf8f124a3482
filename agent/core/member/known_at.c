/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers at which address the other members know this node. Nodes behind NAT cannot be dialled,
 * so if this node's address changes, only the operator can tell them. The address is saved in
 * node.log, because a cloud machine usually gets its new address while it is switched off.
 */
#include "core/member/private.h"

static bool hears_member(const struct member_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->conns)
		if (conn->state == CONN_UP && conn->standing == STANDING_ADMITTED &&
		    !uid_eq(&conn->uid, &ctx->settings->uid))
			return true;
	return false;
}

void known_at_run(struct member_ctx *ctx)
{
	struct node_ctx *node = ctx->node;
	bool has_moved = node_has_moved(node);
	bool is_only_node = ctx->view->n_attached == 1 && node_own_row(node) && !node->is_restored;

	if (!node->underlay.have || ctx->settings->k8s)
		return;
	if (has_moved && !is_only_node && !hears_member(ctx))
		return;
	node->known_at.own = node_underlay_ip(node);
	/* After a restart we do not know our public address until a peer reports it, so an empty
	 * one does not replace the saved one. */
	if (node_is_behind_nat(node))
		node->known_at.outer = (struct ip){ 0 };
	else if (has_moved || node->outer.ip_len)
		node->known_at.outer = endpoint_ip(&node->outer);
}
