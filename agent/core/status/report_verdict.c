/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the verdict for the top of `weftctl status` and the web page. report_faults.c has already
 * found the faults that lose packets. This file adds the nodes that are absent, suggests commands
 * for further diagnosis, and picks the most important message. It reports "all is well" only once
 * the paths have been measured.
 */
#include "core/status/private.h"

#include <string.h>

#include "base/text.h"

enum {
	/* How long a node must leave probes unanswered before that is a fault. This allows time for
	 * an agent to restart, or for the test that finds which direction of a path is broken. */
	SILENT_LASTS_MS = 30000,
	/* How long this node must have no connections before it reports being isolated. A dead
	 * connection takes 15 s to time out, and the README promises a report within 30 s. */
	ALONE_LASTS_MS = 10000,
	MEASURING_MS = 30000, /* how long the verdict waits for a new member's first probes */
	LEADER_LASTS_MS = 5000,
	/* How long the leader must be missing before that is a fault with Kubernetes or etcd.
	 * Another node has normally taken over by then. */
	LEASE_LASTS_MS = 30000,
};

enum absence { PRESENT, DOWN, SILENT, NO_TCP, LATE, UNHEARD, UNMEASURED, OFF, REMOVED, ABSENCES };

/* The nodes that share one value of enum absence, such as all that are down. */
struct group {
	size_t n;
	const char *names[2];
	/* When the first of them became absent, or instant_never() if that is unknown. */
	struct instant since;
};

static uint64_t wall_s_of(const struct status_ctx *ctx, struct instant at)
{
	if (instant_is_never(at) || at.ms + ctx->out->wall_offset_ms < 0)
		return 0;
	return (uint64_t)(at.ms + ctx->out->wall_offset_ms) / 60000 * 60;
}

static bool is_long_silent(const struct status_ctx *ctx, const struct path_verdict *path)
{
	return path && path->state == PATH_SILENT &&
	       instant_diff_ms(ctx->out->now, path->since) >= SILENT_LASTS_MS;
}

/* The failure detector goes by TCP, but an agent that answers our probes is not down. */
static bool answers_probes(const struct status_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	const struct peer *peer = peers_find(&ctx->route->peers, uid);

	return member && member->suspicion && peer && !peer->prober.is_silent &&
	       peer->route.has_answered &&
	       instant_after(peer->route.answered_at, suspicions_since(ctx->member, member));
}

static enum absence absence_of(const struct status_ctx *ctx, const struct uid *uid,
			       struct instant *ret_since)
{
	static const enum absence by_liveness[] = {
		[LIVENESS_SUSPECT] = LATE,    [LIVENESS_DOWN] = DOWN,
		[LIVENESS_UNHEARD] = UNHEARD, [LIVENESS_OFF] = OFF,
		[LIVENESS_REMOVED] = REMOVED,
	};
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	const struct path_verdict *path = verdict_find(ctx->route, uid);
	enum liveness liveness = suspicions_presence(ctx->member, uid);
	bool silent = path && path->state == PATH_SILENT;
	struct instant now = ctx->out->now;

	*ret_since = silent ? path->since : instant_never();
	if (member && member->suspicion)
		*ret_since = instant_min(*ret_since, suspicions_since(ctx->member, member));
	if ((liveness == LIVENESS_DOWN || liveness == LIVENESS_OFF) && answers_probes(ctx, uid))
		return NO_TCP;
	if (!member || liveness != LIVENESS_ALIVE)
		return by_liveness[liveness];
	if (silent)
		return is_long_silent(ctx, path) ? SILENT : LATE;
	if (instant_diff_ms(now, member->since) < MEASURING_MS &&
	    (path ? path->state == PATH_UNKNOWN : !peers_are_sampled(ctx->route)))
		return UNMEASURED;
	return PRESENT;
}

/* Sorts the other nodes into groups by kind of absence, and returns how many other nodes there
 * are. */
static size_t group_nodes(const struct status_ctx *ctx, struct group groups[static ABSENCES])
{
	size_t n_others = 0;

	if (ctx->ipam->session.state == SESSION_LEFT)
		return 0;
	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];
		struct instant since;
		struct group *group;

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &ctx->settings->uid))
			continue;
		group = &groups[absence_of(ctx, &row->uid, &since)];
		group->since = group->n ? instant_min(group->since, since) : since;
		if (group->n < 2)
			group->names[group->n] = row->name;
		group->n++;
		n_others += group != &groups[REMOVED];
	}
	return n_others;
}

/* Builds a fault such as "n3 is down" or "n3, n4 and 7 more are down". */
static struct fault_draft fault_of_group(struct status_ctx *ctx, const struct group *group,
					 enum fault_code code, const char *many)
{
	const char *const *names = group->names;
	struct fault_draft fault = { .code = code,
				     .node = names[0],
				     .peer = ctx->settings->name,
				     .since_s = wall_s_of(ctx, group->since) };

	/* Do not suggest `weftctl forget` while the leader is missing, since it needs a leader. */
	if (code != FAULT_LATE && report_leader_state(ctx) == LEADER_IS_MISSING)
		fault.next = "start the machine or its agent";
	if (group->n == 2)
		fault.what = out_text(ctx->out, "%s and %s %s", names[0], names[1], many);
	else if (group->n > 2)
		fault.what = out_text(ctx->out, "%s, %s and %zu more %s", names[0], names[1],
				      group->n - 2, many);
	return fault;
}

/* Returns when this node lost its last TCP connection to another agent, or instant_never() if it
 * has one. Counting absent peers is not enough to detect isolation: an isolated node is slow to
 * declare others down (member/failure_detector.c), and its UDP probes still succeed if only TCP is
 * blocked. */
static struct instant disconnected_since(const struct status_ctx *ctx)
{
	const struct conns *conns = &ctx->member->conns;

	FOR_EACH_CONN (conn, conns)
		if (conn->was_up)
			return instant_never();
	return ctx->out->counters[METRIC_CONNS_CLOSED] ? conns->closed_at : ctx->node->started_at;
}

bool report_is_long_disconnected(const struct status_ctx *ctx)
{
	struct instant since = disconnected_since(ctx);

	return !instant_is_never(since) && instant_diff_ms(ctx->out->now, since) >= ALONE_LASTS_MS;
}

static bool is_alone(const struct status_ctx *ctx, const struct group *groups, size_t n_others)
{
	bool all_are_away = groups[DOWN].n + groups[SILENT].n == n_others;

	return n_others > 1 && (all_are_away || report_is_long_disconnected(ctx));
}

/* Several nodes rarely fail at once, so a node that can reach none of the others reports itself as
 * faulty. */
static struct fault_draft fault_of_alone(struct status_ctx *ctx, const struct group *groups,
					 size_t n_others)
{
	struct instant since =
		instant_min(groups[DOWN].n ? groups[DOWN].since : disconnected_since(ctx),
			    groups[SILENT].n ? groups[SILENT].since : disconnected_since(ctx));

	return (struct fault_draft){
		.code = FAULT_ALONE,
		.node = ctx->settings->name,
		.detail = out_text(ctx->out, "%zu", n_others),
		.next = node_is_behind_nat(ctx->node)
				? "this node is behind NAT, and finds the others only through a "
				  "public node. Check that one is running, and that this node's "
				  "internet line works"
				: NULL,
		.since_s = wall_s_of(ctx, since),
	};
}

/* Returns the one member that is not behind NAT, if this node is. Otherwise returns NULL. */
static const struct peer_row *find_only_public(const struct status_ctx *ctx)
{
	const struct peer_row *found = NULL;

	for (size_t i = 0; i < ctx->view->n_peers && node_is_behind_nat(ctx->node); i++) {
		const struct peer_row *row = &ctx->view->peers[i];
		const struct member *member = members_by_uid(&ctx->member->members, &row->uid);

		if (row->status != PEER_ATTACHED || !member || member->behind_nat ||
		    uid_eq(&row->uid, &ctx->settings->uid))
			continue;
		if (found)
			return NULL;
		found = row;
	}
	return found;
}

/* Returns the node's name if it is missing, or NULL. It explains why homes do not answer, even all
 * of them. */
static const char *add_missing_public(struct status_ctx *ctx, Weft__Local__Status *report,
				      bool alone)
{
	const struct peer_row *row = find_only_public(ctx);
	struct instant since;

	if (!row || conns_up_with(&ctx->member->conns, &row->uid))
		return NULL;
	if (absence_of(ctx, &row->uid, &since) != DOWN && !alone &&
	    !is_long_silent(ctx, verdict_find(ctx->route, &row->uid)))
		return NULL;
	report_add(
		ctx, report,
		(struct fault_draft){ .code = FAULT_NO_PUBLIC_NODE,
				      .node = row->name,
				      .why = alone ? "this node reaches no other node either, so "
						     "its own internet line may be down"
						   : NULL,
				      .since_s = wall_s_of(ctx, since) });
	return row->name;
}

static const char *command_on(struct status_ctx *ctx, const char *node, const char *command)
{
	if (!*node || strcmp(node, ctx->settings->name) == 0)
		return out_text(ctx->out, "'%s'", command);
	return out_text(ctx->out, "'%s' on %s", command, node);
}

/* Returns the commands for investigating a fault. A trace needs two nodes, but a fault between one
 * node and all others specifies only one. The second is filled in here, using this node if
 * possible. */
static const char *check_of(struct status_ctx *ctx, Weft__Local__Fault *fault,
			    const struct group *present)
{
	const char *self = ctx->settings->name, *from = fault->from, *to = fault->to;
	const char *doctor = command_on(ctx, fault->node, "weftctl doctor");
	const char *other = strcmp(fault->node, self) == 0 ? present->names[0] : self;

	if (other && !*from != !*to) {
		fault->from = from = *from ? from : other;
		fault->to = to = *to ? to : other;
	}
	if (!*from || !*to)
		return out_text(ctx->out, "run %s", doctor);
	return out_text(ctx->out, "run %s. To see where a packet stops, run %s", doctor,
			command_on(ctx, from, out_text(ctx->out, "weftctl trace %s %s", from, to)));
}

/* Whether this node has connections, but all of them are very new. It has then just recovered from
 * an outage, and may not have had time to connect to the leader, so the leader should not be
 * reported missing yet. */
static bool has_just_reconnected(const struct status_ctx *ctx)
{
	bool any = false;

	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (conn->state == CONN_UP &&
		    instant_diff_ms(ctx->out->now, conn->since) >= LEADER_LASTS_MS)
			return false;
		if (conn->state == CONN_UP)
			any = true;
	}
	return any;
}

/* Returns advice on a missing leader, or NULL to use the default advice in weft/faults.h. */
static const char *advice_without_leader(struct status_ctx *ctx, enum ledger_store store)
{
	if (store == LEDGER_IN_KUBERNETES)
		return NULL;
	if (store == LEDGER_IN_ETCD && managers_count(&ctx->view->config) != 1)
		return "another manager takes over when it can write to etcd";
	return out_text(ctx->out, "start its machine or its agent. %sIf it is off for good, %s",
			targets_all_missed(ctx)
				? "If it has a new address, run 'weftctl join ADDRESS' here. "
				: "",
			node_leader_advice(ctx->node));
}

/* Reports a missing leader, and returns true if it did. Normally the failure detector tells us, but
 * it pauses for a minute after the agent starts or loses most of its connections. To report the
 * fault promptly even then, we also count the leader as missing if it has long left our probes
 * unanswered. */
static bool add_missing_leader(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const Weft__Local__Election *leader = report->election;
	const struct uid *uid = ledger_leader(ctx->view);
	const struct path_verdict *path = verdict_find(ctx->route, uid);
	struct instant since = ctx->replica->trust.missing_since;

	if (answers_probes(ctx, uid))
		return false;
	if (is_long_silent(ctx, path) && !conns_up_with(&ctx->member->conns, uid) &&
	    !has_just_reconnected(ctx))
		since = path->since;
	else if (leader->state != LEADER_IS_MISSING || ctx->ipam->session.state == SESSION_LEFT ||
		 leader->missing_ms <
			 (leader->store == LEDGER_IN_FILE ? LEADER_LASTS_MS : LEASE_LASTS_MS))
		return false;
	report_add(ctx, report,
		   (struct fault_draft){ .code = FAULT_LEADER_MISSING,
					 .node = report->leader,
					 .since_s = wall_s_of(ctx, since),
					 .next = advice_without_leader(ctx, leader->store) });
	return true;
}

static void add_group(struct status_ctx *ctx, Weft__Local__Status *report,
		      const struct group *group, enum fault_code code, const char *many)
{
	if (group->n)
		report_add(ctx, report, fault_of_group(ctx, group, code, many));
}

/* Appends the containers that ran on the absent node, since they matter more to the user than the
 * node's role in Weft. */
static void add_loss(struct status_ctx *ctx, Weft__Local__Fault *fault, const struct group *groups)
{
	bool is_of_group = fault->code == FAULT_DOWN || fault->code == FAULT_SILENT;
	bool is_of_several = is_of_group && groups[fault->code == FAULT_DOWN ? DOWN : SILENT].n > 1;
	const char *loss;

	if (!is_of_group && fault->code != FAULT_LEADER_MISSING &&
	    fault->code != FAULT_NO_PUBLIC_NODE)
		return;
	loss = report_containers_lost(ctx, is_of_several ? NULL : fault->node);
	if (loss)
		fault->what = out_text(ctx->out, "%s; %s", fault->what, loss);
}

static bool is_only(const struct group *group, const char *name)
{
	return group->n == 1 && group->names[0] == name;
}

static void add_absences(struct status_ctx *ctx, Weft__Local__Status *report,
			 const struct group *groups, size_t n_others)
{
	/* An isolated node cannot tell whether the leader is running, so it reports its isolation
	 * first. */
	bool alone = is_alone(ctx, groups, n_others);
	const char *leader;
	const char *public = n_others > 1 ? add_missing_public(ctx, report, alone) : NULL;

	if (alone && !public)
		report_add(ctx, report, fault_of_alone(ctx, groups, n_others));
	leader = add_missing_leader(ctx, report) ? report->leader : NULL;
	if (!alone && !is_only(&groups[SILENT], leader) && !is_only(&groups[SILENT], public))
		add_group(ctx, report, &groups[SILENT], FAULT_SILENT, "do not answer");
	if (!alone && !is_only(&groups[DOWN], leader) && !is_only(&groups[DOWN], public))
		add_group(ctx, report, &groups[DOWN], FAULT_DOWN, "are down or cut off");
	if (!alone)
		add_group(ctx, report, &groups[NO_TCP], FAULT_NO_CONNECTION,
			  "answer probes, but no TCP connections");
	add_group(ctx, report, &groups[OFF], FAULT_OFF,
		  "were replaced, or have been off for a long time");
	for (size_t i = 0; i < report->n_faults; i++) {
		if (!*report->faults[i]->check)
			report->faults[i]->check =
				check_of(ctx, report->faults[i], &groups[PRESENT]);
		add_loss(ctx, report->faults[i], groups);
	}
}

static struct fault_draft verdict_of_unready(struct status_ctx *ctx,
					     const Weft__Local__Status *report)
{
	enum fault_code code = (enum fault_code)report->detail_code;

	return (struct fault_draft){
		.code = code == FAULT_NO_ADDRESS || code == FAULT_NO_UNDERLAY ? code
									      : FAULT_NOT_READY,
		.node = report->name,
		.effect = ctx->settings->range_is_open
				  ? "Weft has changed nothing there, and any other pod network "
				    "works as before"
				  : NULL,
		.why = code == FAULT_NO_UNDERLAY ? ctx->node->underlay.text : report->detail,
		.check = "run 'weftctl doctor'",
		.since_s = wall_s_of(ctx, ctx->health.since),
	};
}

/* Returns why it is too early to say that all is well. The code is FAULT_NONE if it is not. */
static struct fault_draft verdict_of_unsure(struct status_ctx *ctx, const struct group *groups,
					    size_t n_others)
{
	struct fault_draft verdict = { 0 };
	size_t n = groups[UNMEASURED].n;
	struct pair_counts pairs;
	uint32_t n_changing = report_pairs_count(ctx, &pairs) ? pairs.in_state[PAIR_IS_CHANGING]
							      : 0;

	if (groups[LATE].n) {
		verdict = fault_of_group(ctx, &groups[LATE], FAULT_LATE, "do not answer");
		verdict.check =
			out_text(ctx->out, "run 'weftctl doctor' here and on %s", verdict.node);
	} else if (groups[UNHEARD].n) {
		verdict = fault_of_group(ctx, &groups[UNHEARD], FAULT_UNHEARD,
					 "have not been heard from");
	} else if (n_others > groups[OFF].n && !instant_is_never(disconnected_since(ctx))) {
		verdict.code = FAULT_LATE;
		verdict.what = out_text(ctx->out, "%s has no connection to another node",
					ctx->settings->name);
		verdict.check = "run 'weftctl doctor'";
	} else if (n_changing) {
		verdict.code = FAULT_ENCRYPTING;
		verdict.detail = out_text(ctx->out, "%u pair%s", n_changing, plural(n_changing));
	} else if (n) {
		verdict.code = FAULT_MEASURING;
		verdict.detail = out_text(ctx->out, "%zu path%s", n, plural(n));
	}
	return verdict;
}

static struct fault_draft verdict_of_well(struct status_ctx *ctx, const Weft__Local__Status *report,
					  size_t n_others)
{
	const char *nodes = n_others ? out_text(ctx->out, "%zu nodes", n_others + 1)
				     : out_text(ctx->out, "%s, the only node", report->name);
	struct fault_draft well = { .code = FAULT_NONE, .next = "" };

	if (report->n_warnings == 0)
		well.what =
			out_text(ctx->out, "all is well on %s%s", nodes,
				 peers_are_sampled(ctx->route) ? " (idle paths are sampled)" : "");
	else
		well.what = out_text(ctx->out, "nothing is broken on %s, but %s", nodes,
				     report->warnings[0]->what);
	if (report->n_warnings)
		well.code = report->warnings[0]->code;
	return well;
}

/* True if this fault is the likely reason why the node is not ready, and so is the better
 * verdict. */
static bool explains_unready(const struct status_ctx *ctx, const Weft__Local__Status *report,
			     const Weft__Local__Fault *fault)
{
	if (fault->code == FAULT_NO_ENCRYPTION)
		return wg_cut_off(&ctx->route->wg);
	if (fault->code == FAULT_LEADER_MISSING || fault->code == FAULT_STORE_REFUSES)
		return report->detail_code == FAULT_NONE || report->detail_code == FAULT_NO_ADDRESS;
	return (fault_row(fault->code)->level == IS_CAUSE || fault->code == FAULT_DISK) &&
	       strcmp(fault->node, report->name) == 0;
}

void report_verdict(struct status_ctx *ctx, Weft__Local__Status *report)
{
	struct group groups[ABSENCES] = { 0 };
	size_t n_others = group_nodes(ctx, groups);
	struct fault_draft verdict;

	add_absences(ctx, report, groups, n_others);
	report_folding(ctx, report);
	report->health = HEALTH_BROKEN;
	if (report->n_faults &&
	    (report->state == AGENT_IS_READY || explains_unready(ctx, report, report->faults[0]))) {
		report->verdict = report->faults[0];
		return;
	}
	if (report->state != AGENT_IS_READY) {
		verdict = verdict_of_unready(ctx, report);
	} else {
		verdict = verdict_of_unsure(ctx, groups, n_others);
		report->health = verdict.code ? HEALTH_UNSURE : HEALTH_WELL;
		if (!verdict.code)
			verdict = verdict_of_well(ctx, report, n_others - groups[OFF].n);
	}
	report->verdict = fault_draft_complete(ctx, verdict);
}
