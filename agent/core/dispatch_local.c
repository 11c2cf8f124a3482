/* SPDX-License-Identifier: Apache-2.0 */
#include "core/dispatch_local.h"

#include "core/diag/explain.h"
#include "core/diag/query.h"
#include "core/diag/trace.h"
#include "core/ipam/range.h"
#include "core/leader/commands.h"
#include "core/node/node.h"
#include "core/policy/counters.h"
#include "core/policy/enforce.h"
#include "core/policy/labels.h"
#include "core/policy/store.h"
#include "core/route/wg_keys.h"
#include "core/status/report.h"

void requests_dispatch(struct core *core, const struct request *request)
{
	switch (request->type) {
	case REQUEST_ADD:
		if (labels_asked(core, request))
			pod_requests_add(core, request);
		break;
	case REQUEST_DEL:
		pod_requests_del(core, request);
		break;
	case REQUEST_CHECK:
		pod_requests_check(core, request);
		break;
	case REQUEST_GC:
		pod_gc_requested(core, request);
		break;
	case REQUEST_STATUS:
		report_status(core, request);
		break;
	case REQUEST_KEEPER:
		if (request->keeper->take)
			take_requested(core, request->client, request->keeper);
		else
			handover_requested(core, request->client, request->keeper->heir);
		break;
	case REQUEST_RANGE:
		range_request(core, request->client, request->range);
		break;
	case REQUEST_LEAVE:
		session_leave(core, request->client);
		break;
	case REQUEST_FORGET:
		commands_forget(core, request->client, request->forget);
		break;
	case REQUEST_ADOPT:
		adopt_requested(core, request->client, &request->cluster);
		break;
	case REQUEST_READY:
		report_ready(core, request->client);
		break;
	case REQUEST_PLATFORM:
		platform_told(core, request);
		catalog_told(core, request->platform);
		labels_told(core, request->platform);
		reviews_told(core, request->platform);
		reclaims_told(core, request->platform);
		core->dial.changed = true;
		report_platform(core, request->client);
		break;
	case REQUEST_LOAD:
		enforce_load(core, request);
		break;
	case REQUEST_POLICIES:
		tallies_requested(core, request);
		break;
	case REQUEST_EXPLAIN:
		explain_requested(core, request);
		break;
	case REQUEST_SURVEY:
		survey_requested(core, request);
		break;
	case REQUEST_TRACE:
		trace_requested(core, request);
		break;
	case REQUEST_ROTATE:
		lane_keys_rotate(core, request);
		break;
	}
}

void requests_client_gone(struct core *core, uint32_t client)
{
	range_client_gone(core, client);
	pod_requests_client_gone(core, client);
	pod_gc_client_gone(core, client);
	enforce_load_client_gone(core, client);
	commands_client_gone(core, client);
	handover_client_gone(&core->handover, client);
	take_client_gone(core, client);
	trace_client_gone(core, client);
	survey_client_gone(core, client);
	lane_keys_client_gone(core, client);
	session_client_gone(&core->session, client);
}
