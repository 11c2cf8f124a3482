/* SPDX-License-Identifier: Apache-2.0 */
/* Notifies each subsystem, in order, that this agent's copy of the ledger has changed. */
#include "core/private.h"

void dispatch_ledger_changed(struct core *core)
{
	if (!node_in_cluster(&core->node)) {
		core->node.cluster = core->node.view.config.cluster;
		if (!ledger_writer_is_active(core->node.writer))
			out_log(&core->node.out, TRACE_INFO,
				"found a cluster (ledger version %llu) -> joining it",
				(unsigned long long)core->node.view.version);
	}
	trust_view_changed(&core->replica);
	if (node_update_floor(&core->node))
		core->ipam.persist.changed = true;
	if (ipv6_view_changed(&core->ipam)) {
		gossip_self_changed(&core->member);
		route_node_changed(&core->route);
	}
	pods_log_view(&core->ipam);
	if (election_view_changed(&core->leader))
		client_leader_changed(&core->ipam);
	if (range_view_changed(&core->ipam)) {
		route_range_changed(&core->route);
		STEP(range_adopts_pods, lifecycle_adopt_foreign(&core->pod));
	}
	hello_view_changed(&core->member);
	strangers_view_changed(&core->member);
	gossip_view_changed(&core->member);
	route_view_changed(&core->route,
			   core->node.view.version < core->replica.trust.least_version);
	slices_view_changed(&core->policy);
	session_view_changed(&core->ipam);
	clients_reserve_blocks(&core->access);
	sync_view_changed(&core->replica);
}
