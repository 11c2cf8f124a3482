/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the cluster's pod range, which can grow while pods are running (protocol.md 3.4). For that
 * reason --range fixes only the first address. The prefix length comes from the node's saved state
 * at startup, and later from the ledger. Only this module changes `settings.range`.
 */
#include "core/ipam/private.h"

#include "base/text.h"

static const char *range_text(struct ipam_ctx *ctx, struct prefix range)
{
	return out_text(ctx->out, "%s", text_prefix(TEXT_BUF(PREFIX), range.ip, range.len));
}

const char *range_start(struct ipam_ctx *ctx)
{
	const struct record_node *node = &ctx->persist.node;
	bool was_member = !uuid_is_zero(&node->cluster);
	struct prefix flag = ctx->settings->range, range = was_member ? node->range : flag;
	const char *text = range_text(ctx, range);

	if (was_member && node->block_len != BLOCK_LEN)
		return out_text(ctx->out,
				"this node's disk belongs to a cluster with /%u blocks, this "
				"agent supports only /%u: run the version that wrote it, or "
				"remove Weft from this node first (%s; its pods "
				"lose their network)",
				node->block_len, BLOCK_LEN, node_reset_name(ctx->node));
	if (ctx->settings->range_is_open && !was_member)
		return NULL;
	if (ctx->settings->range_is_auto)
		flag = range;
	ctx->settings->range_is_open = false;
	if (range.ip != flag.ip || range.len < RANGE_LEN_MIN || range.len > BLOCK_LEN)
		return out_text(ctx->out,
				"this node's disk belongs to a cluster with --range %s, but weftd "
				"was started with %s: use %s, or remove Weft from this node first "
				"(%s; its pods lose their network)",
				text, range_text(ctx, flag), text, node_reset_name(ctx->node));
	if (range.len != flag.len)
		out_log(ctx->out, TRACE_WARN,
			"--range is %s, but the cluster has %s -> flag ignored; only "
			"'weftctl range' changes the range",
			range_text(ctx, flag), text);
	ctx->settings->range = range;
	out_log(ctx->out, TRACE_INFO, "ipalloc: pods on all nodes get addresses from %s", text);
	return NULL;
}

/* Returns an error message if the proposed pod range contains the address of a Kubernetes Node,
 * which would be cut off from the others. Only a new cluster is checked. Once the ledger has a
 * range, an error here would let one misconfigured Node keep all others from joining. */
static const char *find_node_inside(struct ipam_ctx *ctx, const struct k8s_news *news)
{
	const struct k8s_list *list = &ctx->node->k8s.whole;

	for (size_t i = 0; i < list->n && !news->ledger_range.len; i++)
		if (prefix_has(news->range, list->nodes[i].ip))
			return out_text(ctx->out,
					"the range %s contains the address of the Node %.80s: set "
					"WEFT_RANGE to a free one (Helm value: range)",
					range_text(ctx, news->range), list->nodes[i].name);
	return NULL;
}

bool range_chosen(struct ipam_ctx *ctx, const struct k8s_news *news)
{
	struct prefix range = news->range;
	bool has_cluster = node_in_cluster(ctx->node) || ctx->node->creating;
	bool is_in_use = !ctx->settings->range_is_open && range.ip == ctx->settings->range.ip;
	const char *objection;

	if ((!range.len && !news->no_range) || has_cluster)
		return false;
	objection = is_in_use ? NULL : news->no_range ?: find_node_inside(ctx, news);
	text_line(ctx->node->k8s.no_range, "%s", objection ?: "");
	if (objection || is_in_use)
		return false;
	ctx->settings->range_is_open = false;
	ctx->settings->range = range;
	blocks_set_range(&ctx->blocks, range);
	out_log(ctx->out, TRACE_INFO, "ipalloc: pods on all nodes get addresses from %s",
		range_text(ctx, range));
	return true;
}

bool range_view_changed(struct ipam_ctx *ctx)
{
	struct prefix range = ctx->view->config.range;

	if (range.len == ctx->settings->range.len)
		return false;
	/* Ranges only grow, so a ledger with a smaller range is old or was restored from a backup.
	 * Pods beyond that range have lost their blocks and must be cut off, but ipam_may_own()
	 * does not object to addresses outside our range. We therefore keep the larger range,
	 * provided that it came from a ledger and not just from --range. */
	if (range.len > ctx->settings->range.len &&
	    RULE(range_stays, ctx->persist.node.confirmed_in != 0))
		return false;
	out_log(ctx->out, TRACE_INFO, "ipalloc: the ledger has the range %s -> it replaces %s",
		range_text(ctx, range), range_text(ctx, ctx->settings->range));
	ctx->settings->range = range;
	blocks_set_range(&ctx->blocks, range);
	return true;
}

/* Finds a node whose underlay address is inside `range`. That node would be cut off, because all
 * nodes drop peer connections and tunnel packets that come from the pod range. */
const char *range_objection(struct ipam_ctx *ctx, struct prefix range)
{
	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];
		struct ip ip = members_underlay_ip(&ctx->member->members, &row->uid);

		if (ip.len == 0)
			ip = endpoint_ip(&row->endpoint);
		if (row->status == PEER_ATTACHED &&
		    RULE(range_covers_no_node, prefix_has(range, ip_to4(&ip))))
			return out_text(
				ctx->out,
				"%s contains the underlay address of %s; choose a smaller range",
				range_text(ctx, range), row->name);
	}
	return NULL;
}
