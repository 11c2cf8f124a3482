/* SPDX-License-Identifier: Apache-2.0 */
/* Passes each request from a local program (weftctl, the CNI plugin or weft-kube) to the module
 * that answers it. */
#include "core/private.h"

static void dispatch_k8s(struct core *core, const struct request *request)
{
	if (range_chosen(&core->ipam, request->k8s)) {
		route_range_changed(&core->route);
		lifecycle_adopt_foreign(&core->pod);
	}
	k8s_update(&core->node, request);
	policy_store_update(&core->policy, request->k8s);
	labels_update(&core->policy, request->k8s);
	bypass_update(&core->policy, request->k8s);
	jwt_review_update(&core->leader, request->k8s);
	node_gc_update(&core->leader, request->k8s);
	core->member.dial.changed = true;
	report_to_kube(&core->status, request->client);
}

static void dispatch_load(struct core *core, const struct request *request)
{
	const struct load_request *load = request->load;
	struct command command = { .op = COMMAND_POLICIES,
				   .policies = { load->packed, load->merges, load->based_on } };

	if (enforce_load_check(&core->policy, request))
		admin_request(&core->leader, request->client, &command);
}

static void dispatch_status(struct core *core, const struct request *request)
{
	bool needs_pods = request->status.all_pods || request->status.with_containers;

	if (request->status.by_operator)
		rest_operator_asks(&core->route);
	if (!needs_pods || slices_demand(&core->policy, request->client))
		report_status(&core->status, request);
}

static void dispatch_add(struct core *core, const struct request *request)
{
	bypass_called(&core->policy);
	if (labels_asked(&core->policy, request))
		pod_requests_add(&core->pod, request);
}

static void dispatch_del(struct core *core, const struct request *request)
{
	bypass_called(&core->policy);
	pod_requests_del(&core->pod, request);
}

static void dispatch_pod_update(struct core *core, const struct request *request)
{
	if (labels_asked(&core->policy, request))
		pod_requests_update(&core->pod, request);
}

static void dispatch_range(struct core *core, const struct request *request)
{
	admin_request(&core->leader, request->client,
		      &(struct command){ .op = COMMAND_RANGE, .range = request->range });
}

static void dispatch_set(struct core *core, const struct request *request)
{
	admin_request(&core->leader, request->client,
		      &(struct command){ .op = COMMAND_SET, .set = request->set });
}

static void dispatch_restore(struct core *core, const struct request *request)
{
	if (restore_requested(&core->leader, request))
		dispatch_ledger_changed(core);
}

static void dispatch_policies(struct core *core, const struct request *request)
{
	counters_update(&core->policy, request->counts);
	counters_list_policies(&core->policy, request->client);
}

static void dispatch_metrics(struct core *core, const struct request *request)
{
	counters_update(&core->policy, request->counts);
	report_metrics(&core->status, request->client);
}

void dispatch_local_request(struct core *core, const struct request *request)
{
	switch (request->type) {
	case REQUEST_ADD:
		return dispatch_add(core, request);
	case REQUEST_UPDATE:
		return dispatch_pod_update(core, request);
	case REQUEST_DEL:
		return dispatch_del(core, request);
	case REQUEST_CHECK:
		return pod_requests_check(&core->pod, request);
	case REQUEST_GC:
		return pod_gc_requested(&core->pod, request);
	case REQUEST_STATUS:
		return dispatch_status(core, request);
	case REQUEST_RANGE:
		return dispatch_range(core, request);
	case REQUEST_SET:
		return dispatch_set(core, request);
	case REQUEST_SAVE:
		return restore_save(&core->leader, request->client);
	case REQUEST_RESTORE:
		return dispatch_restore(core, request);
	case REQUEST_LEAVE:
		return session_leave(&core->ipam, request->client);
	case REQUEST_LEADER:
		return admin_move(&core->leader, request->client, &request->leader);
	case REQUEST_COMMAND:
		return admin_request(&core->leader, request->client, request->command);
	case REQUEST_AGREE:
		return agreements_requested(&core->access, request);
	case REQUEST_READY:
		return report_ready(&core->status, request->client);
	case REQUEST_K8S:
		return dispatch_k8s(core, request);
	case REQUEST_LOAD:
		return dispatch_load(core, request);
	case REQUEST_POLICIES:
		return dispatch_policies(core, request);
	case REQUEST_METRICS:
		return dispatch_metrics(core, request);
	case REQUEST_OVERVIEW:
		return query_overview_requested(&core->diag, request);
	case REQUEST_EXPLAIN:
		return explain_requested(&core->diag, request);
	case REQUEST_TRACE:
		return trace_requested(&core->diag, request);
	case REQUEST_ATTEMPT:
		return promises_requested(&core->diag, request);
	case REQUEST_QUERY:
		return query_requested(&core->diag, request);
	case REQUEST_ROTATE:
		return wg_key_rotate(&core->route, request);
	}
}

void dispatch_local_client_gone(struct core *core, uint32_t client)
{
	if (core->leader.admin.client == client)
		admin_end(&core->leader);
	if (core->leader.force.client == client)
		core->leader.force.client = 0;
	agreements_client_gone(&core->access, client);
	pod_requests_client_gone(&core->pod, client);
	pod_gc_client_gone(&core->pod, client);
	enforce_load_client_gone(&core->policy, client);
	explain_client_gone(&core->diag, client);
	trace_client_gone(&core->diag, client);
	query_client_gone(&core->diag, client);
	wg_key_client_gone(&core->route, client);
	session_client_gone(&core->ipam.session, client);
}
