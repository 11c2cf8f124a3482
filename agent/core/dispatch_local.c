/* SPDX-License-Identifier: Apache-2.0 */
/* Passes each request from a local program (weftctl, the CNI plugin or weft-kube) to the module
 * that answers it. */
#include "core/private.h"

static void dispatch_update(struct core *core, const struct request *request)
{
	if (range_chosen(&core->ipam, request->k8s)) {
		route_range_changed(&core->route);
		lifecycle_adopt_foreign(&core->pod);
	}
	k8s_update(&core->node, request);
	policy_store_update(&core->policy, request->k8s);
	labels_update(&core->policy, request->k8s);
	jwt_review_update(&core->leader, request->k8s);
	node_gc_update(&core->leader, request->k8s);
	core->member.dial.changed = true;
	report_to_kube(&core->status, request->client);
}

static void dispatch_admin(struct core *core, const struct request *request)
{
	struct command command = { .op = COMMAND_SET, .set = request->set };

	if (request->type == REQUEST_RANGE)
		command = (struct command){ .op = COMMAND_RANGE, .range = request->range };
	if (request->type == REQUEST_COMMAND)
		command = *request->command;
	if (request->type == REQUEST_LOAD)
		command = (struct command){ .op = COMMAND_POLICIES,
					    .policies = { request->load->packed,
							  request->load->merges,
							  request->load->based_on } };
	admin_request(&core->leader, request->client, &command);
}

void dispatch_local_request(struct core *core, const struct request *request)
{
	switch (request->type) {
	case REQUEST_ADD:
		if (!labels_asked(&core->policy, request))
			break;
		if (request->pod.update)
			pod_requests_update(&core->pod, request);
		else
			pod_requests_add(&core->pod, request);
		break;
	case REQUEST_DEL:
		pod_requests_del(&core->pod, request);
		break;
	case REQUEST_CHECK:
		pod_requests_check(&core->pod, request);
		break;
	case REQUEST_GC:
		pod_gc_requested(&core->pod, request);
		break;
	case REQUEST_STATUS:
		if (!(request->all_pods || request->with_containers) ||
		    slices_demand(&core->policy, request->client))
			report_status(&core->status, request);
		break;
	case REQUEST_LEADER:
		admin_move(&core->leader, request->client, request->leader);
		break;
	case REQUEST_RANGE:
	case REQUEST_COMMAND:
	case REQUEST_SET:
		dispatch_admin(core, request);
		break;
	case REQUEST_SAVE:
		restore_save(&core->leader, request->client);
		break;
	case REQUEST_RESTORE:
		if (restore_requested(&core->leader, request))
			dispatch_ledger_changed(core);
		break;
	case REQUEST_LEAVE:
		session_leave(&core->ipam, request->client);
		break;
	case REQUEST_READY:
		report_ready(&core->status, request->client);
		break;
	case REQUEST_K8S:
		dispatch_update(core, request);
		break;
	case REQUEST_LOAD:
		if (enforce_load_check(&core->policy, request))
			dispatch_admin(core, request);
		break;
	case REQUEST_POLICIES:
		counters_requested(&core->policy, request);
		break;
	case REQUEST_EXPLAIN:
		explain_requested(&core->diag, request);
		break;
	case REQUEST_QUERY:
		query_requested(&core->diag, request);
		break;
	case REQUEST_TRACE:
		trace_requested(&core->diag, request);
		break;
	case REQUEST_ROTATE:
		wg_key_rotate(&core->route, request);
		break;
	}
}

void dispatch_local_client_gone(struct core *core, uint32_t client)
{
	if (core->leader.admin.client == client)
		admin_end(&core->leader);
	if (core->leader.force.client == client)
		core->leader.force.client = 0;
	pod_requests_client_gone(&core->pod, client);
	pod_gc_client_gone(&core->pod, client);
	enforce_load_client_gone(&core->policy, client);
	explain_client_gone(&core->diag, client);
	trace_client_gone(&core->diag, client);
	query_client_gone(&core->diag, client);
	wg_key_client_gone(&core->route, client);
	session_client_gone(&core->ipam.session, client);
}
