/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the containers on all nodes, and lists those that were running on a node that is down. */
#include "core/status/private.h"

#include <stdlib.h>

#include "core/flows/flows.h"

enum { LOST_SHOWN = 3 };

static Weft__Local__Container *container_of(struct status_ctx *ctx, const struct named_pod *pod)
{
	Weft__Local__Container *ret = OUT_NEW(ctx->out, container);
	const char **names = names_of(pod, &ctx->out->arena);
	struct workload workload = workload_of_pod(
		pod->name, identity_unpack(pod->identity, &ctx->out->arena), &ctx->out->arena);

	ret->application = out_text(ctx->out, "%s", workload.scope);
	ret->workload = out_text(ctx->out, "%s", workload.name);
	ret->network = out_text(ctx->out, "%s", pod->network);
	while (names[ret->n_names])
		ret->n_names++;
	ret->names = out_alloc(ctx->out, ret->n_names * sizeof(*ret->names));
	ret->hides = out_list(ctx->out, ret->n_names);
	for (size_t i = 0; i < ret->n_names; i++) {
		ret->names[i] = out_text(ctx->out, "%s", names[i]);
		if (identity_label(pod->identity, LABEL_NETWORK) && text_is_internet_name(names[i]))
			ret->hides[ret->n_hides++] = ret->names[i];
	}
	ret->address = report_text_ip4(ctx, pod->address);
	ret->node = node_name_of(ctx->node, pod->node);
	ret->down = pod->is_down;
	ret->ports = out_text(ctx->out, "%s", identity_label(pod->identity, LABEL_PORTS) ?: "");
	return ret;
}

static int compare_containers(const void *a, const void *b)
{
	const Weft__Local__Container *x = *(void *const *)a, *y = *(void *const *)b;
	int order = strcmp(x->application, y->application) ?: strcmp(x->workload, y->workload);

	order = order ?: strcmp(x->names[0], y->names[0]) ?: strcmp(x->address, y->address);
	return order ?: strcmp(x->network, y->network);
}

void report_containers(struct status_ctx *ctx, Weft__Local__Status *report)
{
	size_t n = 0;

	for (struct named_pod pod = { 0 }; names_next_pod(ctx->policy, &pod);)
		n++;
	if (n == 0)
		return;
	report->containers = out_alloc(ctx->out, n * sizeof(void *));
	for (struct named_pod pod = { 0 };
	     report->n_containers < n && names_next_pod(ctx->policy, &pod);)
		report->containers[report->n_containers++] = container_of(ctx, &pod);
	qsort(report->containers, n, sizeof(void *), compare_containers);
}

const char *report_containers_lost(struct status_ctx *ctx, const char *node)
{
	const char *shown = "", *last = NULL;
	size_t n = 0;

	for (struct named_pod pod = { 0 };
	     ctx->settings->names && names_next_pod(ctx->policy, &pod);) {
		bool is_lost = node ? strcmp(node_name_of(ctx->node, pod.node), node) == 0
				    : pod.is_down;

		if (!is_lost || pod.address != pod.ip || ++n > LOST_SHOWN)
			continue;
		if (last)
			shown = out_text(ctx->out, "%s%s%.40s", shown, *shown ? ", " : "", last);
		last = pod.name;
	}
	if (n > LOST_SHOWN)
		last = out_text(ctx->out, "%zu more", n - LOST_SHOWN + 1);
	return last ? out_text(ctx->out, "%s%s%.40s ran there", shown, *shown ? " and " : "", last)
		    : NULL;
}
