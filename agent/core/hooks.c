/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A subsystem calls only those below it. This file lists all that it tells or asks those above.
 * Hooks run at once, within the caller's step.
 */
#include "core/private.h"

/* ---- member/ */

static void on_record_changed(struct core *core, const struct uid *uid,
			      const struct member_body *body)
{
	native_routing_follow_record(&core->route, uid, body);
	wg_pairs_follow(&core->route, uid, body);
	paths_resume(&core->route, uid, body);
	relays_follow_record(&core->route, uid, body);
	route_member_changed(&core->route, uid);
	slices_member_changed(&core->policy, uid);
}

static void on_record_removed(struct core *core, const struct uid *uid)
{
	relays_follow_record(&core->route, uid, &(struct member_body){ 0 });
	route_member_changed(&core->route, uid);
}

static void on_complete_record(const struct core *core, struct member_body *body)
{
	body->node_ip = blocks_node_ip(&core->ipam.blocks);
	body->ipv6 = !prefix48_is_none(core->ipam.ipv6.prefix);
	body->oldest_pod_s = pods_oldest_s(&core->ipam.pods);
	body->no_pods_yet = core->policy.slices->no_pods_yet;
	body->nic = native_routing_own_nic(&core->route);
	body->wg = wg_own_part(&core->route.wg);
	body->n_faults = core->route.paths.n_announced;
	body->faults = core->route.paths.announced;
	body->relays = relays_own_entries(&core->route);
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

static const struct member_hooks member_hooks = {
	.record_changed = on_record_changed,
	.record_removed = on_record_removed,
	.complete_record = on_complete_record,
	.send_ledger = on_send_ledger,
	.send_endpoints = on_send_endpoints,
	.complete_ping = on_complete_ping,
	.id_state_changed = on_id_state_changed,
};

/* ---- replica/ */

static void on_store_went_back(struct core *core, const char *peer, uint64_t version)
{
	election_store_rolled_back(&core->leader, peer, version);
}

static const struct replica_hooks replica_hooks = {
	.store_went_back = on_store_went_back,
};

/* ---- ipam/ */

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

static bool on_own_token(struct core *core, const struct uid *to, struct bytes *ret)
{
	return token_review_own_token(&core->leader, to, ret);
}

static const struct ipam_hooks ipam_hooks = {
	.blocks_changed = on_blocks_changed,
	.next_own_block = on_next_own_block,
	.waiting_adds = on_waiting_adds,
	.wanted_block = on_wanted_block,
	.policy_mark = on_policy_mark,
	.submit = on_submit,
	.leader_obstacle = on_leader_obstacle,
	.own_token = on_own_token,
};

/* ---- pod/ */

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

static void on_added(struct core *core, struct pod *pod)
{
	enforce_pod(&core->policy, pod);
}

static void on_removed(struct core *core, struct pod *pod)
{
	enforce_pod_gone(&core->policy, pod);
}

static const struct pod_hooks pod_hooks = {
	.admits = on_admits,
	.labels_may_come = on_labels_may_come,
	.add_labels = on_add_labels,
	.added = on_added,
	.removed = on_removed,
};

/* ---- what each subsystem sees of those below it */

static void connect_member(struct core *core, struct member_ctx *ctx)
{
	ctx->node = &core->node;
	ctx->out = &core->node.out;
	ctx->settings = &core->node.settings;
	ctx->view = &core->node.view;
	ctx->hooks = &member_hooks;
	ctx->top = core;
}

static void connect_replica(struct core *core, struct replica_ctx *ctx)
{
	ctx->node = &core->node;
	ctx->member = &core->member;
	ctx->out = &core->node.out;
	ctx->settings = &core->node.settings;
	ctx->view = &core->node.view;
	ctx->members = &core->member.members;
	ctx->backpressure = &core->member.backpressure;
	ctx->conns = &core->member.conns;
	ctx->dial = &core->member.dial;
	ctx->hooks = &replica_hooks;
	ctx->top = core;
}

static void connect_ipam(struct core *core, struct ipam_ctx *ctx)
{
	ctx->node = &core->node;
	ctx->member = &core->member;
	ctx->out = &core->node.out;
	ctx->settings = &core->node.settings;
	ctx->view = &core->node.view;
	ctx->members = &core->member.members;
	ctx->conns = &core->member.conns;
	ctx->trust = &core->replica.trust;
	ctx->hooks = &ipam_hooks;
	ctx->top = core;
}

static void connect_leader(struct core *core, struct leader_ctx *ctx)
{
	ctx->node = &core->node;
	ctx->member = &core->member;
	ctx->replica = &core->replica;
	ctx->ipam = &core->ipam;
	ctx->out = &core->node.out;
	ctx->settings = &core->node.settings;
	ctx->view = &core->node.view;
	ctx->members = &core->member.members;
	ctx->conns = &core->member.conns;
	ctx->keys = &core->member.keys;
	ctx->dial = &core->member.dial;
	ctx->trust = &core->replica.trust;
	ctx->session = &core->ipam.session;
	ctx->persist = &core->ipam.persist;
}

static void connect_route(struct core *core, struct route_ctx *ctx)
{
	ctx->node = &core->node;
	ctx->member = &core->member;
	ctx->ipam = &core->ipam;
	ctx->out = &core->node.out;
	ctx->settings = &core->node.settings;
	ctx->view = &core->node.view;
	ctx->members = &core->member.members;
	ctx->conns = &core->member.conns;
	ctx->keys = &core->member.keys;
	ctx->session = &core->ipam.session;
	ctx->blocks = &core->ipam.blocks;
	ctx->ipv6 = &core->ipam.ipv6;
	ctx->pods = &core->ipam.pods;
}

static void connect_pod(struct core *core, struct pod_ctx *ctx)
{
	ctx->node = &core->node;
	ctx->ipam = &core->ipam;
	ctx->route = &core->route;
	ctx->out = &core->node.out;
	ctx->settings = &core->node.settings;
	ctx->view = &core->node.view;
	ctx->session = &core->ipam.session;
	ctx->blocks = &core->ipam.blocks;
	ctx->ipv6 = &core->ipam.ipv6;
	ctx->pods = &core->ipam.pods;
	ctx->wg = &core->route.wg;
	ctx->hooks = &pod_hooks;
	ctx->top = core;
}

static void connect_policy(struct core *core, struct policy_ctx *ctx)
{
	ctx->node = &core->node;
	ctx->member = &core->member;
	ctx->ipam = &core->ipam;
	ctx->route = &core->route;
	ctx->out = &core->node.out;
	ctx->settings = &core->node.settings;
	ctx->view = &core->node.view;
	ctx->members = &core->member.members;
	ctx->conns = &core->member.conns;
	ctx->blocks = &core->ipam.blocks;
	ctx->ipv6 = &core->ipam.ipv6;
	ctx->pods = &core->ipam.pods;
	ctx->forwarding = &core->route.forwarding;
	ctx->pod_requests = &core->pod.pod_requests;
}

static void connect_status(struct core *core, struct status_ctx *ctx)
{
	ctx->node = &core->node;
	ctx->member = &core->member;
	ctx->replica = &core->replica;
	ctx->ipam = &core->ipam;
	ctx->leader = &core->leader;
	ctx->route = &core->route;
	ctx->pod = &core->pod;
	ctx->policy = &core->policy;
	ctx->out = &core->node.out;
	ctx->settings = &core->node.settings;
	ctx->view = &core->node.view;
	ctx->members = &core->member.members;
	ctx->gossip = &core->member.gossip;
	ctx->conns = &core->member.conns;
	ctx->keys = &core->member.keys;
	ctx->dial = &core->member.dial;
	ctx->trust = &core->replica.trust;
	ctx->session = &core->ipam.session;
	ctx->blocks = &core->ipam.blocks;
	ctx->ipv6 = &core->ipam.ipv6;
	ctx->pods = &core->ipam.pods;
	ctx->election = &core->leader.election;
	ctx->paths = &core->route.paths;
	ctx->native_routing = &core->route.native_routing;
	ctx->wg = &core->route.wg;
	ctx->pod_requests = &core->pod.pod_requests;
	ctx->policies = core->policy.policies;
	ctx->store = &core->policy.store;
	ctx->labelling = &core->policy.labelling;
	ctx->enforcing = &core->policy.enforcing;
}

static void connect_diag(struct core *core, struct diag_ctx *ctx)
{
	ctx->node = &core->node;
	ctx->member = &core->member;
	ctx->route = &core->route;
	ctx->policy = &core->policy;
	ctx->status = &core->status;
	ctx->out = &core->node.out;
	ctx->settings = &core->node.settings;
	ctx->view = &core->node.view;
	ctx->members = &core->member.members;
	ctx->conns = &core->member.conns;
	ctx->blocks = &core->ipam.blocks;
	ctx->ipv6 = &core->ipam.ipv6;
	ctx->pods = &core->ipam.pods;
	ctx->paths = &core->route.paths;
	ctx->wg = &core->route.wg;
	ctx->policies = core->policy.policies;
}

void core_connect(struct core *core)
{
	connect_member(core, &core->member);
	connect_replica(core, &core->replica);
	connect_ipam(core, &core->ipam);
	connect_leader(core, &core->leader);
	connect_route(core, &core->route);
	connect_pod(core, &core->pod);
	connect_policy(core, &core->policy);
	connect_status(core, &core->status);
	connect_diag(core, &core->diag);
}
