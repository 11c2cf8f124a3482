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
	if (!n || ctx->settings->range_is_open)
		return NULL;
	if (n > K8S_NAMED)
		names = out_text(ctx->out, "%s and %zu more", names, n - K8S_NAMED);
	return out_text(ctx->out,
			"Kubernetes lists %zu node%s; no agent is known on: %s; pods there get "
			"no address: ask with 'kubectl weft status --node NAME', and check that "
			"TCP port %u can be reached there",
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

/* Says why the pair fails, and what helps. We ask a home to change rather than a cloud. */
static const char *explain_unreached(struct status_ctx *ctx, const struct unreached_node *pair)
{
	const char *from = node_name_of(ctx->node, &pair->from->uid);
	const char *to = node_name_of(ctx->node, &pair->to->uid);
	const char *address = report_text_ip4(ctx, pair->address);
	const char *advice = out_text(ctx->out,
				      "give the home of %s another subnet in its router, such as "
				      "192.168.%u.0/24, and reboot its Nodes",
				      pair->to->behind_nat ? to : from,
				      10 + pair->to->uid.b[0] % 160U);

	switch (pair->obstacle) {
	case NODE_IS_TWIN:
		return out_text(ctx->out, "%s shares its address %s with another node: %s", to,
				address, advice);
	case NODE_IN_ROUTE:
		return out_text(ctx->out,
				"The address of %s, %s, belongs to a route of 'weftctl route "
				"list'. If %s is on that LAN, add it to the route's gateways; "
				"otherwise %s",
				to, address, to, advice);
	case NODE_IN_OWN_LAN:
		break;
	}
	return out_text(ctx->out,
			"The address of %s, %s, lies in a network of %s, which 'ip route' shows "
			"there. Change that network, or %s",
			to, address, from, advice);
}

static const char *warn_of_unreached(struct status_ctx *ctx)
{
	enum { NAMED_MAX = 12 };
	struct unreached_node pairs[NAMED_MAX];
	size_t n = nodes_list_unreached(ctx->access, pairs, NAMED_MAX);
	const char *names = "";

	if (n == 0)
		return NULL;
	for (size_t i = 0; i < n && i < NAMED_MAX; i++)
		names = out_text(ctx->out, "%s%s%s to %s", names, i ? ", " : "",
				 node_name_of(ctx->node, &pairs[i].from->uid),
				 node_name_of(ctx->node, &pairs[i].to->uid));
	if (n > NAMED_MAX)
		names = out_text(ctx->out, "%s and %zu more", names, n - NAMED_MAX);
	return out_text(ctx->out,
			"connections to a Node's own address fail from %s. That affects "
			"kubectl logs, metrics and hostNetwork pods. %s",
			names, explain_unreached(ctx, &pairs[0]));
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

static void add_service_range(struct status_ctx *ctx, Weft__Local__Status *report,
			      struct ip_prefix range)
{
	if (range.ip.len)
		report->service_ranges[report->n_service_ranges++] =
			out_text(ctx->out, "%s/%u", report_text_ip(ctx, range.ip), range.len);
}

void report_k8s(struct status_ctx *ctx, Weft__Local__Status *report)
{
	if (ctx->settings->etcd || shared_store_is_etcd(ctx->leader))
		report_warn(ctx, report, FAULT_K8S_STORE, warn_of_etcd(ctx));
	if (!ctx->settings->k8s)
		return;
	report->service_ranges = out_list(ctx->out, 2);
	add_service_range(ctx, report, ctx->node->k8s.services.v4);
	add_service_range(ctx, report, ctx->node->k8s.services.v6);
	report_warn(ctx, report, FAULT_K8S_API, warn_of_api(ctx));
	report_warn(ctx, report, FAULT_K8S_STORE, shared_store_warning(ctx->leader));
	report_warn(ctx, report, FAULT_K8S_NO_AGENT, warn_of_nodes(ctx));
	report_warn(ctx, report, FAULT_K8S_NODES, node_gc_warning(ctx->leader));
	report_warn(ctx, report, FAULT_K8S_NODES, warn_of_length(ctx));
	report_warn(ctx, report, FAULT_NODE_ADDRESS, warn_of_unreached(ctx));
	report_warn(ctx, report, FAULT_SETTING, warn_of_annotations(ctx));
	report_warn(ctx, report, FAULT_IPV6, warn_of_families(ctx));
}
