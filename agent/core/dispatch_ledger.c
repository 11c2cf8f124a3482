/* SPDX-License-Identifier: Apache-2.0 */
#include "core/dispatch_ledger.h"

#include "core/ipam/range.h"
#include "core/member/hello.h"
#include "core/node/node.h"
#include "core/pod/lifecycle.h"
#include "core/policy/endpoints.h"

void view_changed(struct core *core)
{
	if (!core_in_cluster(core)) {
		core->cluster = core->view.config.cluster;
		if (!keeper_is_active(core->keeper))
			out_trace(&core->out, TRACE_INFO,
				  "found a cluster (ledger version %llu) -> joining it",
				  (unsigned long long)core->view.version);
	}
	trust_view_changed(core);
	if (ipv6_view_changed(core)) {
		gossip_self_changed(core);
		forward_node_changed(core);
	}
	pods_log_view(core);
	if (terms_view_changed(core))
		orders_keeper_changed(core);
	if (range_view_changed(core)) {
		forward_range_changed(core);
		if (!MUTANT(range_adopts_none))
			pod_steps_adopt_left(core);
	}
	greet_view_changed(core);
	gossip_view_changed(core);
	detector_view_changed(core);
	forward_view_changed(core);
	lanes_view_changed(core);
	sheets_view_changed(core);
	session_view_changed(core);
	feeds_view_changed(core);
}
