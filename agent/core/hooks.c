/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The core's subsystems are layered, and each may call only the layers below it. Calls in the other
 * direction go through callbacks ("hooks"), which are all in this file, grouped by the calling
 * subsystem. Hooks run synchronously.
 */
#include "core/private.h"

/* ---- hooks called by member/ (connections and gossip) */

static void on_record_changed(struct core *core, const struct uid *uid,
			      const struct member_body *body)
{
	route_record_changed(&core->route, uid, body);
	slices_member_changed(&core->policy, uid);
}

static void on_record_removed(struct core *core, const struct uid *uid)
{
	route_record_changed(&core->route, uid, NULL);
}

static void on_complete_record(const struct core *core, struct member_body *body)
{
	body->overlay_ip = blocks_overlay_ip(&core->ipam.blocks);
	body->ipv6 = !prefix48_is_none(core->ipam.ipv6.prefix);
	body->oldest_pod_s = pods_oldest_s(&core->ipam.pods);
	body->no_pods_yet = core->policy.slices->no_pods_yet;
	body->lacks_mirror = core->node.kernel.lacks_mirror;
	body->nic = native_routing_own_nic(&core->route);
	body->wg = wg_own_part(&core->route.wg);
	body->n_faults = core->route.faults.n_announced;
	body->faults = core->route.faults.announced;
	relay_complete_record(&core->route, body);
	nodes_complete_record(&core->access, body);
	body->n_waiting = core->access.agreements.n_waiting;
	body->waiting = core->access.agreements.waiting;
}

static void on_send_ledger(struct core *core, struct conn *conn)
{
	sync_send(&core->replica, conn);
}

static void on_send_endpoints(struct core *core, struct conn *conn)
{
	slices_send(&core->policy, conn);
}

static void on_complete_ping(const struct core *core, const struct conn *conn, struct ping *ping)
{
	slices_complete_ping(&core->policy, conn, ping);
}

static void on_id_state_changed(struct core *core)
{
	route_node_changed(&core->route);
}

const struct member_hooks core_member_hooks = {
	.record_changed = on_record_changed,
	.record_removed = on_record_removed,
	.complete_record = on_complete_record,
	.send_ledger = on_send_ledger,
	.send_endpoints = on_send_endpoints,
	.complete_ping = on_complete_ping,
	.id_state_changed = on_id_state_changed,
};

/* ---- hooks called by replica/ (this node's copy of the ledger) */

static void on_store_went_back(struct core *core, const char *peer, uint64_t version)
{
	election_store_rolled_back(&core->leader, peer, version);
}

const struct replica_hooks core_replica_hooks = {
	.store_went_back = on_store_went_back,
};

/* ---- hooks called by ipam/ (address management) */

static void on_blocks_changed(struct core *core)
{
	route_blocks_changed(&core->route);
}

static bool on_next_own_block(const struct core *core, uint32_t *block)
{
	const struct nexthops *nexthops = &core->route.forwarding.nexthops;

	*block = *block == UINT32_MAX ? nexthops_first_of(nexthops, &nexthops->self)
				      : nexthops->blocks[*block].next;
	return *block != NEXTHOPS_NO_BLOCK;
}

static size_t on_waiting_adds(const struct core *core)
{
	return core->pod.pod_requests.n_pending_adds;
}

static bool on_wanted_block(const struct core *core, uint32_t *ret)
{
	return static_ip_wanted_block(&core->pod, ret);
}

static size_t on_policy_mark(const struct core *core, struct record *ret)
{
	return policy_store_log_mark(&core->policy.store.log, ret);
}

static bool on_submit(struct core *core, struct command *command)
{
	return commands_submit_own(&core->leader, command);
}

static const char *on_leader_obstacle(const struct core *core)
{
	return catch_up_obstacle(&core->leader);
}

static bool on_own_jwt(struct core *core, const struct uid *to, struct bytes *ret)
{
	return jwt_review_own_jwt(&core->leader, to, ret);
}

const struct ipam_hooks core_ipam_hooks = {
	.blocks_changed = on_blocks_changed,
	.next_own_block = on_next_own_block,
	.waiting_adds = on_waiting_adds,
	.wanted_block = on_wanted_block,
	.policy_mark = on_policy_mark,
	.submit = on_submit,
	.leader_obstacle = on_leader_obstacle,
	.own_jwt = on_own_jwt,
};

/* ---- hooks called by leader/ (changes to the ledger) */

static void on_policies_stored(struct core *core, uint32_t client)
{
	enforce_load_await(&core->policy, client);
}

const struct leader_hooks core_leader_hooks = {
	.policies_stored = on_policies_stored,
};

/* ---- hooks called by pod/ (attaching and detaching pods) */

static bool on_admits(const struct core *core, bool at_once, struct answer *ret_why)
{
	return enforce_admits(&core->policy, at_once, ret_why);
}

static bool on_labels_may_come(const struct core *core, const struct pod_request *asked)
{
	return labels_may_come(&core->policy, asked);
}

static void on_add_labels(struct core *core, const struct request *request,
			  struct record_pod *record)
{
	labels_of_new_pod(&core->policy, request, record);
}

static void on_pod_changed(struct core *core, struct pod *pod)
{
	enforce_pod(&core->policy, pod);
}

static void on_removed(struct core *core, struct pod *pod)
{
	enforce_pod_gone(&core->policy, pod);
}

const struct pod_hooks core_pod_hooks = {
	.admits = on_admits,
	.labels_may_come = on_labels_may_come,
	.add_labels = on_add_labels,
	.changed = on_pod_changed,
	.removed = on_removed,
};
