/* SPDX-License-Identifier: Apache-2.0 */
#include "core/policy/orphans.h"

#include <stdlib.h>

#include "core/node/node.h"
#include "core/policy/labels.h"

static int compare_names(const struct pod *a, const struct pod *b)
{
	int order = strcmp(a->name, b->name);

	return order ? order : strcmp(a->ifname, b->ifname);
}

/* The sandboxes of one pod stand together, the youngest first. */
static int compare_pods(const void *left, const void *right)
{
	const struct pod *a = *(struct pod *const *)left, *b = *(struct pod *const *)right;
	int order = compare_names(a, b);

	return order ? order : (a->made_at_s < b->made_at_s) - (a->made_at_s > b->made_at_s);
}

static void judge_pod(struct core *core, struct pod *pod, const char *suspicion)
{
	if (!suspicion) {
		pod->suspect = pod->orphan = false;
	} else if (!pod->suspect) {
		pod->suspect = true;
		pod->suspect_since = core->out.now;
	} else if (!pod->orphan &&
		   instant_diff_ms(core->out.now, pod->suspect_since) >= ORPHAN_AFTER_MS) {
		pod->orphan = true;
		out_trace(&core->out, TRACE_WARN,
			  "%s is still attached, but %s -> kept; if 'crictl pods' does not show "
			  "it, run 'weftctl detach %s --ifname %s'",
			  pod->name, suspicion, pod->container_id, pod->ifname);
	}
}

void orphans_look(struct core *core)
{
	struct pod **pods = out_alloc(&core->out, (core->pods.n + 1) * sizeof(struct pod *));
	const struct pod *youngest = NULL;
	size_t n = 0;

	/* Only a runtime of Kubernetes names a uid. */
	for (size_t i = 0; i < core->pods.n; i++) {
		struct pod *pod = core->pods.items[i];

		if (pod->state == POD_UP && pod->has_end && pod->uid[0] && pod->name[0])
			pods[n++] = pod;
		else
			judge_pod(core, pod, NULL);
	}
	qsort(pods, n, sizeof(struct pod *), compare_pods);
	for (size_t i = 0; i < n; i++) {
		if (!youngest || compare_names(youngest, pods[i]) != 0)
			youngest = pods[i];
		if (pods[i]->made_at_s < youngest->made_at_s)
			judge_pod(core, pods[i], "the pod has a younger sandbox");
		else if (labels_is_unlisted(core, pods[i]->name))
			judge_pod(core, pods[i], "Kubernetes does not list it");
		else
			judge_pod(core, pods[i], NULL);
	}
}

uint32_t orphans_count(const struct core *core)
{
	uint32_t n = 0;

	for (size_t i = 0; i < core->pods.n; i++)
		n += core->pods.items[i]->orphan;
	return n;
}

const char *orphans_warning(struct core *core)
{
	uint32_t n = orphans_count(core);

	if (n == 0)
		return NULL;
	return out_text(&core->out,
			"%u orphan%s: Kubernetes does not list the pod, and no DEL came. 'weftctl "
			"pods' says which; if 'crictl pods' does not show it, 'weftctl detach ID'",
			n, n == 1 ? "" : "s");
}
