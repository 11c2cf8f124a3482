/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A subsystem calls only those below it. This file lists all that it tells or asks those above.
 * Hooks run at once, within the caller's step.
 */
#include "core/dispatch_ledger.h"
#include "core/node/node.h"
#include "core/pod/static_ip.h"
#include "core/policy/endpoints.h"
#include "core/policy/enforce.h"
#include "core/policy/labels.h"
#include "core/policy/store.h"
#include "core/route/wg_peer.h"

/* ---- member/ */

static void on_record_changed(struct core *core, const struct uid *uid,
			      const struct member_body *body)
{
	direct_follow_record(core, uid, body);
	pairs_follow(core, uid, body);
	paths_resume(core, uid, body);
	forward_member_changed(core, uid);
	sheets_member_changed(core, uid);
}

static void on_record_removed(struct core *core, const struct uid *uid)
{
	forward_member_changed(core, uid);
}

static void on_complete_record(const struct core *core, struct member_body *body)
{
	body->node_ip = blocks_node_ip(&core->blocks);
	body->ipv6 = !prefix48_is_none(core->ipv6.prefix);
	body->takes = core->take.state != TAKE_NONE;
	body->card = direct_own_card(core);
	body->wg = lanes_own_part(&core->lanes);
	body->n_faults = core->paths.n_told;
	body->faults = core->paths.told;
}

static void on_send_ledger(struct core *core, struct link *link)
{
	feeds_send(core, link);
}

static void on_send_endpoints(struct core *core, struct link *link)
{
	sheets_send(core, link);
}

static uint64_t on_endpoints_digest(const struct core *core)
{
	return sheets_digest(core);
}

static void on_met_own_uid(struct core *core, const struct link *link, const struct hello *hello)
{
	moved_met(core, link, hello);
}

static void on_refused_twin(struct core *core, const struct link *link)
{
	inquiries_twin_refused(core, link);
}

static void on_refused_as_twin(struct core *core, const struct link *link)
{
	moved_refused(core, link);
}

static const struct member_hooks member_hooks = {
	.record_changed = on_record_changed,
	.record_removed = on_record_removed,
	.complete_record = on_complete_record,
	.send_ledger = on_send_ledger,
	.send_endpoints = on_send_endpoints,
	.endpoints_digest = on_endpoints_digest,
	.met_own_uid = on_met_own_uid,
	.refused_twin = on_refused_twin,
	.refused_as_twin = on_refused_as_twin,
};

/* ---- replica/ */

static void on_store_went_back(struct core *core, const char *peer, uint64_t version)
{
	terms_went_back(core, peer, version);
}

static const struct replica_hooks replica_hooks = {
	.store_went_back = on_store_went_back,
};

/* ---- ipam/ */

static void on_blocks_changed(struct core *core)
{
	forward_blocks_changed(core);
}

static void on_ownership_changed(struct core *core)
{
	forward_node_changed(core);
}

static bool on_next_own_block(const struct core *core, uint32_t *block)
{
	const struct ways *ways = &core->forwarding.ways;

	*block = *block == UINT32_MAX ? ways_first_of(ways, &ways->self)
				      : ways->blocks[*block].next;
	return *block != WAYS_NO_BLOCK;
}

static size_t on_waiting_adds(const struct core *core)
{
	return core->pod_requests.n_hungry;
}

static bool on_wanted_block(const struct core *core, uint32_t *ret)
{
	return exact_wanted_block(core, ret);
}

static size_t on_policy_mark(const struct core *core, struct record *ret)
{
	return catalog_log_mark(&core->catalog->log, ret);
}

static bool on_submit(struct core *core, struct command *command)
{
	if (command->op == COMMAND_ATTACH) {
		reviews_stamp_own(core, command);
		inquiries_stamp_own(core, command);
	}
	return !shared_defers(core, command) && keeper_submit(core->keeper, 0, command, &core->out);
}

static bool on_leader_may_be_copy(const struct core *core)
{
	return moved_holds(core);
}

static bool on_leader_catches_up(const struct core *core)
{
	return keeper_is_active(core->keeper) && !witness_heard(core);
}

static void on_clock_jumped(struct core *core)
{
	if (keeper_is_active(core->keeper) || !witness_heard(core))
		witness_ask(core);
}

static bool on_own_token(struct core *core, const struct uid *to, struct bytes *ret)
{
	return reviews_own_token(core, to, ret);
}

static const struct ipam_hooks ipam_hooks = {
	.blocks_changed = on_blocks_changed,
	.ownership_changed = on_ownership_changed,
	.next_own_block = on_next_own_block,
	.waiting_adds = on_waiting_adds,
	.wanted_block = on_wanted_block,
	.policy_mark = on_policy_mark,
	.submit = on_submit,
	.leader_may_be_copy = on_leader_may_be_copy,
	.leader_catches_up = on_leader_catches_up,
	.clock_jumped = on_clock_jumped,
	.own_token = on_own_token,
};

/* ---- pod/ */

static bool on_admits(const struct core *core, struct answer *ret_why)
{
	return enforce_admits(core, ret_why);
}

static bool on_labels_may_come(const struct core *core, const struct pod_request *asked)
{
	return labels_may_come(core, asked);
}

static void on_add_labels(struct core *core, const struct request *request,
			  struct record_pod *record)
{
	labels_of_new_pod(core, request, record);
}

static void on_added(struct core *core, struct pod *pod)
{
	enforce_pod(core, pod);
}

static void on_removed(struct core *core, struct pod *pod)
{
	enforce_pod_gone(core, pod);
}

static const struct pod_hooks pod_hooks = {
	.admits = on_admits,
	.labels_may_come = on_labels_may_come,
	.add_labels = on_add_labels,
	.added = on_added,
	.removed = on_removed,
};

void hooks_install(struct core *core)
{
	core->top = core;
	core->member_hooks = &member_hooks;
	core->replica_hooks = &replica_hooks;
	core->ipam_hooks = &ipam_hooks;
	core->pod_hooks = &pod_hooks;
}
