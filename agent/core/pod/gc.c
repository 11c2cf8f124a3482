/* SPDX-License-Identifier: Apache-2.0 */
#include "core/pod/gc.h"

#include "core/node/node.h"
#include "core/node/reply.h"
#include "core/pod/lifecycle.h"

/* The runtime cannot have listed a pod that came after it had started the CNI program. */
static bool is_candidate(const struct pod *pod, const struct gc_request *gc)
{
	return pod->state == POD_UP && pod->extras.network &&
	       strcmp(pod->extras.network, gc->network) == 0 && (gc->has_list || !pod->has_end) &&
	       (pod->earlier || !instant_after(pod->since, gc->began));
}

void pod_gc_requested(struct core *core, const struct request *request)
{
	const struct gc_request *gc = request->gc;
	struct pods *pods = &core->pods;

	if (core->pod_gc.runs || core->stopping) {
		answer_refuse(core, request->client, ANSWER_TRY_LATER, "retry later", "%s",
			      core->stopping ? "the agent is stopping" : "another GC is running");
		return;
	}
	for (size_t i = 0; i < pods->n; i++)
		pods->items[i]->collected = is_candidate(pods->items[i], gc);
	for (size_t i = 0; i < gc->n; i++) {
		struct pod *pod = pods_find(pods, gc->valid[i].container_id, gc->valid[i].ifname);

		if (pod)
			pod->collected = false;
	}
	for (size_t i = 0; i < pods->n; i++) {
		struct pod *pod = pods->items[i];

		if (!pod->collected)
			continue;
		out_trace(&core->out, TRACE_INFO,
			  "GC: the runtime no longer has %s of %s -> removed", pod->ifname,
			  pod_title(pod));
		pod_steps_unwire(core, pod);
	}
	core->pod_gc = (struct pod_gc){ .runs = true, .client = request->client };
}

void pod_gc_client_gone(struct core *core, uint32_t client)
{
	if (core->pod_gc.client == client)
		core->pod_gc.client = 0;
}

/* A chosen pod that is up again could not be removed. */
void pod_gc_run(struct core *core)
{
	const struct pod *failed = NULL;
	size_t n_failed = 0;

	if (!core->pod_gc.runs)
		return;
	for (const struct pod *pod = core->pods.busy; pod; pod = pod->next_busy)
		if (pod->collected)
			return;
	for (size_t i = 0; i < core->pods.n; i++)
		if (core->pods.items[i]->collected && n_failed++ == 0)
			failed = core->pods.items[i];
	if (failed)
		answer_refuse(core, core->pod_gc.client, ANSWER_FAILED,
			      "the agent's log has the reasons",
			      "%zu stale pod%s could not be removed, the first on %s", n_failed,
			      n_failed == 1 ? "" : "s", failed->host_if);
	else
		answer_done(core, core->pod_gc.client);
	core->pod_gc = (struct pod_gc){ 0 };
}
