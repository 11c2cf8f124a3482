/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notices that the container runtime does not call Weft. It may look for CNI files in other
 * directories, or have a network of its own. The agent cannot read the runtime's configuration, so
 * it goes by the effect: Kubernetes lists a pod on this node for which no request has come, or the
 * kubelet finds no network at all.
 */
#include "core/policy/private.h"

#include "base/text.h"

enum { PATIENCE_MS = 30000 };

void bypass_installed(struct policy_ctx *ctx, const char *directories)
{
	if (!*ctx->bypass.directories)
		ctx->bypass.installed_at = ctx->out->now;
	text_line(ctx->bypass.directories, "%s", directories);
}

void bypass_called(struct policy_ctx *ctx)
{
	ctx->bypass.was_called = true;
	ctx->bypass.called_at = ctx->out->now;
}

void bypass_update(struct policy_ctx *ctx, const struct k8s_news *news)
{
	if (!ctx->bypass.lacks_network)
		ctx->bypass.lacks_since = ctx->out->now;
	ctx->bypass.lacks_network = news->lacks_network;
}

static bool has_lasted(const struct policy_ctx *ctx, struct instant since)
{
	return instant_diff_ms(ctx->out->now, instant_max(since, ctx->bypass.installed_at)) >=
	       PATIENCE_MS;
}

/* A pod that waits for a volume, or for a runtime that the node lacks, looks just the same. One
 * that might do so counts only if nothing shows that the runtime has ever called. */
static bool is_bypassed(const struct policy_ctx *ctx, const struct announced_pod *pod)
{
	const struct bypass *bypass = &ctx->bypass;

	if (!pod->needs_network || !has_lasted(ctx, pod->since) ||
	    (bypass->was_called && instant_reached(bypass->called_at, pod->since)))
		return false;
	if (pod->may_wait && (bypass->was_called || ctx->ipam->pods.n > 0))
		return false;
	return !labels_is_attached(ctx, pod);
}

const char *bypass_evidence(struct policy_ctx *ctx)
{
	/* A warning about the CNI files names the cause, and stale lists prove nothing. */
	if (!*ctx->bypass.directories || *ctx->node->runtime_warning ||
	    policy_store_away_ms(ctx) > 0)
		return NULL;
	if (ctx->bypass.lacks_network && has_lasted(ctx, ctx->bypass.lacks_since))
		return "the kubelet says that the runtime has no CNI configuration";
	for (size_t i = 0; i < ctx->labelling.n_announced; i++) {
		const struct announced_pod *pod = &ctx->labelling.announced[i];

		if (!is_bypassed(ctx, pod))
			continue;
		if (pod->ip && !blocks_of_ip(&ctx->ipam->blocks, pod->ip))
			return out_text(ctx->out,
					"the pod %s has an address from another network; if it is "
					"older than Weft, recreate it",
					pod->name);
		return out_text(ctx->out, "the pod %s is waiting for its network", pod->name);
	}
	return NULL;
}
