/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the operator how to lead the other nodes to this one, if they still look for it at its old
 * address, or if it was restored from a backup and waits for them. */
#include "core/status/private.h"

#define PUBLIC_ADDRESS "PUBLIC_ADDRESS"

/* Returns the address that the other nodes should dial. A machine behind a cloud's one-to-one NAT
 * learns its public address only from a node that has found it. */
static const char *address_to_dial(struct status_ctx *ctx)
{
	const struct node_ctx *node = ctx->node;
	struct ip own = node_underlay_ip(node);
	bool was_public = node->known_at.outer.len ||
			  wg_is_public(ctx->settings, node->known_at.own);

	if (!node_has_moved(node) && node->outer.ip_len)
		return report_text_ip(ctx, endpoint_ip(&node->outer));
	if (node->underlay.advertised.len || wg_is_public(ctx->settings, own))
		return report_text_ip(ctx, own);
	/* A backup from before anybody joined does not tell how the others reach this node. */
	if (!was_public && ctx->view->n_attached == 1)
		return "ADDRESS";
	return was_public ? PUBLIC_ADDRESS : report_text_ip(ctx, own);
}

static void add_restored(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const char *awaited = catch_up_awaited(ctx->leader);

	report_add(ctx, report,
		   (struct fault_draft){
			   .code = FAULT_RESTORED,
			   .node = ctx->settings->name,
			   .detail = address_to_dial(ctx),
			   .why = out_text(ctx->out, "%s may have a newer ledger",
					   awaited ?: "a node that joined after the backup") });
}

void report_moved(struct status_ctx *ctx, Weft__Local__Status *report)
{
	struct fault_draft fault = { .code = FAULT_MOVED, .node = ctx->settings->name };

	if (ctx->node->is_restored) {
		add_restored(ctx, report);
		return;
	}
	/* Nobody can dial a node behind NAT, so its address is of no use to the others. */
	if (!node_has_moved(ctx->node) || node_is_behind_nat(ctx->node) ||
	    !report_is_long_disconnected(ctx))
		return;
	fault.detail = address_to_dial(ctx);
	fault.why = out_text(ctx->out, "its address was %s, and is now %s",
			     report_text_ip(ctx, ctx->node->known_at.own),
			     report_text_ip(ctx, node_underlay_ip(ctx->node)));
	report_add(ctx, report, fault);
}

/* Behind one-to-one NAT, the public address can change while the machine's own stays the same. We
 * cannot tell that from an outage of the other nodes, so we only mention the possibility. */
void report_moved_unseen(struct status_ctx *ctx, Weft__Local__Status *report)
{
	Weft__Local__Fault *verdict = report->verdict;
	enum fault_level level = fault_row(verdict->code)->level;

	if (!ctx->node->known_at.outer.len || level == IS_CAUSE || level > IS_UNSURE ||
	    !report_is_long_disconnected(ctx))
		return;
	verdict->next = out_text(ctx->out,
				 "if this machine's public address is no longer %s, point its DNS "
				 "name at the new one, or run 'weftctl join " PUBLIC_ADDRESS
				 "' on each other node%s%s",
				 report_text_ip(ctx, ctx->node->known_at.outer),
				 *verdict->next ? ". If not: " : "", verdict->next);
}
