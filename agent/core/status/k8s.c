/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Warnings about the platform. They are worked out when report.c asks for them, so a warning ends
 * with its reason. None of them makes the node less ready.
 */
#include "core/status/private.h"

#include <stdlib.h>

static const char *warn_of_silence(struct status_ctx *ctx)
{
	int64_t silent_s = k8s_silent_ms(ctx->node) / 1000;

	if (silent_s < K8S_SILENCE_MS / 1000)
		return NULL;
	return out_text(ctx->out,
			"weft-kube, which runs beside this agent, has been silent for %lld %s: "
			"traffic continues, new nodes are not noticed; check that it runs, and "
			"read its log",
			(long long)(silent_s < 120 ? silent_s : silent_s / 60),
			silent_s < 120 ? "s" : "min");
}

static const char *warn_of_trouble(struct status_ctx *ctx)
{
	if (!ctx->node->platform.trouble[0])
		return NULL;
	return out_text(ctx->out, "weft-kube: %s (traffic continues; new nodes may not be noticed)",
			ctx->node->platform.trouble);
}

static int name_cmp(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Sorted. */
static const char **member_names(struct status_ctx *ctx, size_t *ret_n)
{
	const struct members *members = ctx->members;
	const char **names = out_alloc(ctx->out, (members->n + 1) * sizeof(*names));
	size_t n = 0;

	for (size_t i = 0; i < members->n; i++)
		names[n++] = gossip_row(ctx->member, &members->slots[i]->uid)->name;
	qsort(names, n, sizeof(*names), name_cmp);
	*ret_n = n;
	return names;
}

static const char *warn_of_nodes(struct status_ctx *ctx)
{
	const struct k8s_list *list = &ctx->node->platform.whole;
	struct instant old = instant_add_ms(ctx->out->now, -K8S_NEW_MS);
	size_t n_members, n = 0, total = list->n + list->has_self;
	const char **members = member_names(ctx, &n_members);
	const char *names = "";

	for (size_t i = 0; i < list->n; i++) {
		const struct k8s_place *place = &list->nodes[i];

		if (instant_after(place->since, old) ||
		    bsearch(&place->name, members, n_members, sizeof(*members), name_cmp))
			continue;
		if (n++ < K8S_NAMED)
			names = out_text(ctx->out, "%s%s%s", names, *names ? ", " : "",
					 place->name);
	}
	if (!n)
		return NULL;
	if (n > K8S_NAMED)
		names = out_text(ctx->out, "%s and %zu more", names, n - K8S_NAMED);
	return out_text(ctx->out,
			"Kubernetes lists %zu node%s; no agent is known on: %s; pods there get "
			"no address: check that Weft's own pod runs there, and that its TCP port "
			"%u can be reached",
			total, total == 1 ? "" : "s", names, ctx->settings->port);
}

static const char *warn_of_length(struct status_ctx *ctx)
{
	if (!ctx->node->platform.whole.overfull)
		return NULL;
	return out_text(ctx->out,
			"Kubernetes lists more than %d other nodes, which is more than Weft can "
			"serve: the rest is ignored; delete Nodes that no longer exist",
			K8S_NODES_MAX);
}

void report_k8s(struct status_ctx *ctx, struct status_report *report)
{
	const char *silence;

	if (!ctx->settings->platform)
		return;
	/* The last error of a silent weft-kube may be over by now. */
	silence = warn_of_silence(ctx);
	report_warn(report, WARNING_K8S_API, silence ? silence : warn_of_trouble(ctx));
	report_warn(report, WARNING_K8S_STORE, k8s_store_warning(ctx->leader));
	if (ctx->node->platform.unguarded)
		report_warn(report, WARNING_K8S_STORE,
			    "the API server lets nodes without the Lease write the ledger, as it "
			    "does after Weft was deleted and applied again (Kubernetes bug "
			    "130887): restart the API server, or apply leaders.yaml; else check "
			    "the policy weft-ledger and this node's clock");
	report_warn(report, WARNING_K8S_NO_AGENT, warn_of_nodes(ctx));
	report_warn(report, WARNING_K8S_NODES, node_gc_warning(ctx->leader));
	report_warn(report, WARNING_K8S_NODES, warn_of_length(ctx));
}
