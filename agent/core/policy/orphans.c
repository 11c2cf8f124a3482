/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects orphans: pods whose DEL was lost while something still holds their network namespace
 * open. Their host veth still exists, so nothing looks wrong in the kernel. We recognise an orphan
 * because Kubernetes no longer lists it, or because the runtime has attached a newer sandbox with
 * the same name. Orphans are reported but not freed, since a static pod can run without being
 * listed.
 *
 * core.c calls this module after each listing of the host veths, which happens at least once a
 * minute.
 */
#include "core/policy/private.h"

#include <stdlib.h>

static int compare_names(const struct pod *a, const struct pod *b)
{
	int order = strcmp(a->name, b->name);

	return order ? order : strcmp(a->ifname, b->ifname);
}

/* Sorts the sandboxes of each pod together, newest first. */
static int compare_pods(const void *left, const void *right)
{
	const struct pod *a = *(struct pod *const *)left, *b = *(struct pod *const *)right;
	int order = compare_names(a, b);

	return order ? order : (a->made_at_s < b->made_at_s) - (a->made_at_s > b->made_at_s);
}

static void check_pod(struct policy_ctx *ctx, struct pod *pod, const char *suspicion)
{
	if (!suspicion) {
		pod->suspect = pod->orphan = false;
	} else if (!pod->suspect) {
		pod->suspect = true;
		pod->suspect_since = ctx->out->now;
	} else if (!pod->orphan &&
		   instant_diff_ms(ctx->out->now, pod->suspect_since) >= ORPHAN_AFTER_MS) {
		pod->orphan = true;
		out_log(ctx->out, TRACE_WARN,
			"%s is still attached, but %s -> kept; if 'crictl pods' does not show "
			"it, run 'weftctl detach %s --ifname %s'",
			pod->name, suspicion, pod->container_id, pod->ifname);
	}
}

void orphans_look(struct policy_ctx *ctx)
{
	struct pod **pods = out_alloc(ctx->out, (ctx->ipam->pods.n + 1) * sizeof(struct pod *));
	const struct pod *youngest = NULL;
	size_t n = 0;

	/* Collect the running Kubernetes pods, which are those with a uid. Other pods cannot be
	 * orphans. */
	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		struct pod *pod = ctx->ipam->pods.items[i];

		if (pod->state == POD_UP && pod->has_veth && pod->uid[0] && pod->name[0])
			pods[n++] = pod;
		else
			check_pod(ctx, pod, NULL);
	}
	qsort(pods, n, sizeof(struct pod *), compare_pods);
	for (size_t i = 0; i < n; i++) {
		if (!youngest || compare_names(youngest, pods[i]) != 0)
			youngest = pods[i];
		if (pods[i]->made_at_s < youngest->made_at_s)
			check_pod(ctx, pods[i], "the pod has a newer sandbox");
		else if (labels_is_unlisted(ctx, pods[i]->name))
			check_pod(ctx, pods[i], "Kubernetes does not list it");
		else
			check_pod(ctx, pods[i], NULL);
	}
}

uint32_t orphans_count(const struct policy_ctx *ctx)
{
	uint32_t n = 0;

	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		n += ctx->ipam->pods.items[i]->orphan;
	return n;
}

const char *orphans_warning(struct policy_ctx *ctx)
{
	uint32_t n = orphans_count(ctx);

	if (n == 0)
		return NULL;
	return out_text(ctx->out,
			"%u orphan%s: Kubernetes does not list the pod, and the runtime sent no "
			"CNI DEL. Find it with 'weftctl pods'; if 'crictl pods' does not show it, "
			"run 'weftctl detach ID'",
			n, n == 1 ? "" : "s");
}
