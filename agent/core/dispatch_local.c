/* SPDX-License-Identifier: Apache-2.0 */
/* Hands each request of a local client to the module that answers it. core.c calls it. */
#include "core/private.h"

static void dispatch_update(struct core *core, const struct request *request)
{
	k8s_update(&core->node, request);
	policy_store_update(&core->policy, request->k8s);
	labels_update(&core->policy, request->k8s);
	token_review_update(&core->leader, request->k8s);
	node_gc_update(&core->leader, request->k8s);
	core->member.dial.changed = true;
	report_k8s_answer(&core->status, request->client);
}

void requests_dispatch(struct core *core, const struct request *request)
{
	switch (request->type) {
	case REQUEST_ADD:
		if (labels_asked(&core->policy, request))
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
		report_status(&core->status, request);
		break;
	case REQUEST_LEADER:
		if (request->leader->force)
			force_requested(&core->leader, request->client, request->leader->successor);
		else
			transfer_requested(&core->leader, request->client,
					   request->leader->successor);
		break;
	case REQUEST_RANGE:
		range_request(&core->ipam, request->client, request->range);
		break;
	case REQUEST_RECLAIM_AFTER:
		node_gc_set_age(&core->leader, request->client, request->reclaim_after_s);
		break;
	case REQUEST_LEAVE:
		session_leave(&core->ipam, request->client);
		break;
	case REQUEST_FORGET:
		commands_forget(&core->leader, request->client, request->forget);
		break;
	case REQUEST_READY:
		report_ready(&core->status, request->client);
		break;
	case REQUEST_K8S:
		dispatch_update(core, request);
		break;
	case REQUEST_LOAD:
		enforce_load(&core->policy, request);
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
		transport_keys_rotate(&core->route, request);
		break;
	}
}

void requests_client_gone(struct core *core, uint32_t client)
{
	range_client_gone(&core->ipam, client);
	pod_requests_client_gone(&core->pod, client);
	pod_gc_client_gone(&core->pod, client);
	enforce_load_client_gone(&core->policy, client);
	commands_client_gone(&core->leader, client);
	transfer_client_gone(&core->leader.handover, client);
	force_client_gone(&core->leader, client);
	trace_client_gone(&core->diag, client);
	query_client_gone(&core->diag, client);
	transport_keys_client_gone(&core->route, client);
	session_client_gone(&core->ipam.session, client);
}
