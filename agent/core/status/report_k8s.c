/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Warnings about Kubernetes. They are computed for each report, so a warning disappears as soon as
 * its cause does. None of them affects the node's readiness.
 */
#include "core/status/private.h"

#include <stdlib.h>

/* Check first whether weft-kube has gone silent, because its last error may then be out of date. */
static const char *warn_of_api(struct status_ctx *ctx)
{
	long long silent_s = k8s_silent_ms(ctx->node) / 1000;

	if (silent_s >= K8S_SILENCE_MS / 1000)
		return out_text(
			ctx->out,
			"weft-kube, which runs beside this agent, has been silent for %lld %s: "
			"traffic continues, new nodes are not noticed; check that it runs, and "
			"read its log",
			silent_s < 120 ? silent_s : silent_s / 60, silent_s < 120 ? "s" : "min");
	if (!ctx->node->k8s.trouble[0])
		return NULL;
	return out_text(ctx->out, "weft-kube: %s (traffic continues; new nodes may not be noticed)",
			ctx->node->k8s.trouble);
}

static int name_cmp(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static const char *warn_of_nodes(struct status_ctx *ctx)
{
	const struct k8s_list *list = &ctx->node->k8s.whole;
	struct instant old = instant_add_ms(ctx->out->now, -K8S_NEW_MS);
	size_t n_members = ctx->member->members.n, n = 0, total = list->n + list->has_self;
	const char **members = out_alloc(ctx->out, (n_members + 1) * sizeof(*members));
	const char *names = "";

	for (size_t i = 0; i < n_members; i++)
		members[i] = ledger_member(ctx->view, &ctx->member->members.slots[i]->uid)->name;
	qsort(members, n_members, sizeof(*members), name_cmp);
	for (size_t i = 0; i < list->n; i++) {
		const struct k8s_entry *place = &list->nodes[i];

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
	if (!ctx->node->k8s.whole.overfull)
		return NULL;
	return out_text(ctx->out,
			"Kubernetes lists more than %d other nodes, which is more than Weft can "
			"serve: the rest are ignored; delete Nodes that no longer exist",
			K8S_NODES_MAX);
}

static const char *warn_of_annotations(struct status_ctx *ctx)
{
	const char *of_node = ctx->node->k8s.ignored_annotation;

	if (strcmp(of_node, "weft/advertise") == 0)
		return "the annotation weft/advertise must be an IPv4 address, or the word "
		       "ExternalIP if the Node has one";
	if (*of_node)
		return out_text(ctx->out,
				"this Node's annotation %s has no effect: the only one for Nodes "
				"is weft/advertise",
				of_node);
	for (size_t i = 0; i < ctx->policy->labelling.n_announced; i++) {
		const struct announced_pod *pod = &ctx->policy->labelling.announced[i];

		if (pod->has_unknown_annotation)
			return out_text(ctx->out,
					"an annotation of the pod %s has no effect: the only ones "
					"for pods are weft/ip and weft/mac",
					pod->name);
		if (pod->chooses_address && !ctx->settings->pod_annotations)
			return out_text(ctx->out,
					"the annotation weft/ip or weft/mac of the pod %s has no "
					"effect without WEFT_POD_ANNOTATIONS=on",
					pod->name);
	}
	return NULL;
}

static const char *warn_of_families(struct status_ctx *ctx)
{
	const struct service_ranges *services = &ctx->node->k8s.services;

	if (!services->v6.ip.len || ctx->settings->ipv6)
		return NULL;
	return out_text(ctx->out,
			"the cluster has IPv6 Services, but its pods get only IPv4: set "
			"WEFT_FAMILIES=%s, as in docs/guides/ipv6.md",
			services->v4.ip.len ? "v4,v6" : "v6");
}

static const char *warn_of_etcd(struct status_ctx *ctx)
{
	if (!ctx->settings->etcd)
		return "the ledger is in etcd, but this node lacks WEFT_STORE: set it, and restart "
		       "weftd";
	if (k8s_silent_ms(ctx->node) >= K8S_SILENCE_MS)
		return "weft-etcd is silent, so this node cannot reach etcd: run 'systemctl status "
		       "weft-etcd'";
	return shared_store_warning(ctx->leader);
}

void report_k8s(struct status_ctx *ctx, Weft__Local__Status *report)
{
	if (ctx->settings->etcd || shared_store_is_etcd(ctx->leader))
		report_warn(ctx, report, FAULT_K8S_STORE, warn_of_etcd(ctx));
	if (!ctx->settings->k8s)
		return;
	report_warn(ctx, report, FAULT_K8S_API, warn_of_api(ctx));
	report_warn(ctx, report, FAULT_K8S_STORE, shared_store_warning(ctx->leader));
	report_warn(ctx, report, FAULT_K8S_NO_AGENT, warn_of_nodes(ctx));
	report_warn(ctx, report, FAULT_K8S_NODES, node_gc_warning(ctx->leader));
	report_warn(ctx, report, FAULT_K8S_NODES, warn_of_length(ctx));
	report_warn(ctx, report, FAULT_SETTING, warn_of_annotations(ctx));
	report_warn(ctx, report, FAULT_IPV6, warn_of_families(ctx));
}
