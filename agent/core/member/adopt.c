/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl cluster adopt` (protocol.md 3.7). The core remembers the other clusters that it has
 * dialled, so that a mistyped uuid costs no membership. daemon/adopt.c does the move.
 */
#include "core/member/private.h"

#include "base/text.h"

/* Its place, or else the last one. */
static size_t place_of_cluster(const struct adopt *adopt, const struct uuid *cluster)
{
	size_t at = 0;

	while (at < ADOPT_MET_MAX - 1 && !uuid_eq(&adopt->met[at], cluster))
		at++;
	return at;
}

static const char *advise_move(struct member_ctx *ctx)
{
	/* A node that has moved must not advise moving back. */
	if (ctx->settings->k8s || !uuid_is_zero(&ctx->settings->adopted))
		return "two clusters never merge";
	return out_text(ctx->out,
			"two clusters never merge; if this node's is the younger one, run "
			"'weftctl cluster adopt %s' on each of its nodes",
			text_uuid(TEXT_BUF(UUID), ctx->adopt.met[0].b));
}

static const struct uuid *own_cluster(const struct member_ctx *ctx)
{
	return node_in_cluster(ctx->node) ? &ctx->node->cluster : &ctx->settings->adopted;
}

const char *adopt_mismatch(struct member_ctx *ctx, const struct uuid *cluster, bool dialled)
{
	struct adopt *adopt = &ctx->adopt;

	if (uuid_is_zero(cluster) || uuid_is_zero(own_cluster(ctx)) ||
	    uuid_eq(cluster, own_cluster(ctx)))
		return NULL;
	/* Anybody with the secret can call, and this node may know no way back to it. */
	if (!dialled)
		return "it belongs to another cluster: two clusters never merge";
	memmove(adopt->met + 1, adopt->met, place_of_cluster(adopt, cluster) * sizeof(*cluster));
	adopt->met[0] = *cluster;
	adopt->met_at = ctx->out->now;
	return out_text(ctx->out, "it belongs to another cluster: %s", advise_move(ctx));
}

const char *adopt_warning(struct member_ctx *ctx)
{
	if (uuid_is_zero(&ctx->adopt.met[0]) || !node_in_cluster(ctx->node) || ctx->settings->k8s ||
	    instant_diff_ms(ctx->out->now, ctx->adopt.met_at) >= ADOPT_WARN_MS)
		return NULL;
	return out_text(ctx->out, "another cluster was met in the last 15 min: %s",
			advise_move(ctx));
}

bool adopt_is_pending(const struct member_ctx *ctx)
{
	return !node_in_cluster(ctx->node) && !uuid_is_zero(&ctx->settings->adopted);
}

void adopt_requested(struct member_ctx *ctx, uint32_t client, const struct uuid *cluster)
{
	const struct adopt *adopt = &ctx->adopt;
	struct action *action;

	if (ctx->settings->k8s) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "run 'weftd --reset' on this node",
			      "in Kubernetes the ConfigMap weft-ledger names the cluster");
	} else if (uuid_eq(cluster, own_cluster(ctx))) {
		answer_done(ctx->node, client);
	} else if (!uuid_eq(&adopt->met[place_of_cluster(adopt, cluster)], cluster)) {
		answer_refuse(ctx->node, client, ANSWER_FAILED,
			      "check the uuid, or restart weftd with a --peer of that cluster, and "
			      "with its range and ports",
			      "this agent has dialled no such cluster");
	} else {
		action = out_add(ctx->out, ACTION_ADOPT);
		action->adopt.client = client;
		action->adopt.cluster = *cluster;
	}
}
