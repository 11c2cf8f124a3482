/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one sentence with which `weftctl status` and the page begin. faults.c has found what
 * loses packets. This file adds the nodes that are away, names the commands that show more, and
 * picks the sentence. "All is well" is said only after the paths were measured.
 */
#include "core/status/private.h"

#include <string.h>

#include "base/text.h"

enum {
	SILENT_LASTS_MS = 30000, /* longer than a direction test or an agent's restart */
	ALONE_LASTS_MS = 10000,  /* a connection ends after 15 s of silence; README promises 30 s */
	MEASURING_MS = 30000,    /* a new member without a path by then cannot be probed */
	STARTUP_MS = 5000,       /* a suspicion that arrives this early has an unknown age */
	AWAY_FAULTS = 2,
};

enum absence { PRESENT, DOWN, SILENT, LATE, UNHEARD, UNMEASURED, ABSENCES };

/* The nodes with one kind of absence. */
struct group {
	size_t n;
	const char *names[2];
	struct instant since; /* the earliest; never: not known */
};

static uint64_t wall_s_of(const struct status_ctx *ctx, struct instant at)
{
	if (instant_is_never(at) || at.ms + ctx->out->wall_offset_ms < 0)
		return 0;
	return (uint64_t)(at.ms + ctx->out->wall_offset_ms) / 60000 * 60;
}

/* A peer chooses its own name, and root pastes our commands into a shell. */
static const char *shell_safe_name(const char *name)
{
	bool plain = name[0] != '-' && name[strspn(name, TEXT_ALNUM "._-")] == '\0';

	return plain ? name : "NODE";
}

static enum absence absence_of(const struct status_ctx *ctx, const struct uid *uid,
			       struct instant *ret_since)
{
	const struct member *member = members_by_uid(ctx->members, uid);
	const struct path *path = paths_find(ctx->paths, uid);
	bool silent = path && path->state == PATH_SILENT;
	struct instant now = ctx->out->now;

	*ret_since = silent ? path->since : instant_never();
	if (!member)
		return UNHEARD;
	if (member->suspicion) {
		*ret_since = instant_diff_ms(member->since, ctx->node->started_at) < STARTUP_MS
				     ? instant_never()
				     : instant_min(*ret_since, member->since);
		return suspicions_liveness(ctx->member, member, now) == LIVENESS_DOWN ? DOWN : LATE;
	}
	if (silent)
		return instant_diff_ms(now, path->since) >= SILENT_LASTS_MS ? SILENT : LATE;
	if (instant_diff_ms(now, member->since) < MEASURING_MS &&
	    (path ? path->state == PATH_UNKNOWN : !paths_are_sampled(ctx->route)))
		return UNMEASURED;
	return PRESENT;
}

/* Returns the number of other nodes. */
static size_t group_nodes(const struct status_ctx *ctx, struct group groups[static ABSENCES])
{
	size_t n_others = 0;

	if (ctx->session->state == SESSION_LEFT)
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
		n_others++;
	}
	return n_others;
}

/* "n3 is down", "n3, n4 and 7 more are down" */
static struct status_fault fault_of_group(struct status_ctx *ctx, const struct group *group,
					  enum fault_code kind, const char *one, const char *many)
{
	const char *const *names = group->names;
	struct status_fault fault = {
		.kind = kind, .node = names[0], .next = "", .since_s = wall_s_of(ctx, group->since)
	};

	if (group->n == 1)
		fault.what = out_text(ctx->out, "%s %s", names[0], one);
	else if (group->n == 2)
		fault.what = out_text(ctx->out, "%s and %s %s", names[0], names[1], many);
	else
		fault.what = out_text(ctx->out, "%s, %s and %zu more %s", names[0], names[1],
				      group->n - 2, many);
	return fault;
}

/* Only a leader can forget a node. */
static const char *advise_if_gone(struct status_ctx *ctx, const char *node)
{
	if (report_leader_state(ctx) != LEADER_IS_MISSING || ctx->view->config.shared)
		return out_text(ctx->out, "If it is gone for good, run 'weftctl forget %s'",
				shell_safe_name(node));
	return out_text(ctx->out,
			"If the leader %.64s is gone for good, run 'weftctl leader move --force'",
			node_name_of(ctx->node, ledger_leader(ctx->view)));
}

static struct status_fault fault_of_down(struct status_ctx *ctx, const struct group *down)
{
	struct status_fault fault = fault_of_group(ctx, down, FAULT_DOWN, "is down", "are down");

	fault.next = out_text(ctx->out,
			      "start the machine or its agent, or allow TCP %u to it. If only the "
			      "agent is away, its pods keep their traffic. %s",
			      ctx->settings->port, advise_if_gone(ctx, fault.node));
	return fault;
}

static struct status_fault fault_of_silent(struct status_ctx *ctx, const struct group *silent)
{
	struct status_fault fault =
		fault_of_group(ctx, silent, FAULT_SILENT, "does not answer", "do not answer");

	fault.next = out_text(ctx->out,
			      "check that its agent runs, and allow TCP %u and UDP %s between %s "
			      "and %s",
			      ctx->settings->port, report_pairs_ports(ctx), ctx->settings->name,
			      fault.node);
	return fault;
}

/* Returns since when this node has had no connection, or never if it has one. This needs its own
 * check: an isolated node is slow to suspect others (member/failure_detector.c), and its probes may
 * all pass. */
static struct instant disconnected_since(const struct status_ctx *ctx)
{
	const struct conns *conns = ctx->conns;

	FOR_EACH_CONN (conn, conns)
		if (conn->was_up)
			return instant_never();
	return ctx->out->counters[METRIC_CONNS_CLOSED] ? conns->closed_at : ctx->node->started_at;
}

static bool is_alone(const struct status_ctx *ctx, const struct group *groups, size_t n_others)
{
	struct instant since = disconnected_since(ctx);

	return n_others > 1 && (groups[DOWN].n + groups[SILENT].n == n_others ||
				(!instant_is_never(since) &&
				 instant_diff_ms(ctx->out->now, since) >= ALONE_LASTS_MS));
}

/* Several nodes rarely fail at once. So a node that reaches none of them reports itself as
 * faulty. */
static struct status_fault fault_of_alone(struct status_ctx *ctx, const struct group *groups,
					  size_t n_others)
{
	struct instant since =
		instant_min(groups[DOWN].n ? groups[DOWN].since : disconnected_since(ctx),
			    groups[SILENT].n ? groups[SILENT].since : disconnected_since(ctx));

	return (struct status_fault){
		.kind = FAULT_ALONE,
		.node = ctx->settings->name,
		.what = out_text(ctx->out, "%s reaches none of the %zu other nodes",
				 ctx->settings->name, n_others),
		.next = out_text(ctx->out,
				 "check this node's network, and allow TCP %u and UDP %s into and "
				 "out of it. If both are well, start the other agents",
				 ctx->settings->port, report_pairs_ports(ctx)),
		.since_s = wall_s_of(ctx, since),
	};
}

/* A node that restarts with a wrong secret keeps its blocks and is ready, but connects to no peer.
 * `what` is NULL if no peer refuses this node. */
static struct status_fault fault_of_refusal(struct status_ctx *ctx)
{
	struct status_target first;
	size_t n = targets_refusing(ctx, &first);

	if (n == 0)
		return (struct status_fault){ 0 };
	return (struct status_fault){
		.kind = FAULT_REFUSED,
		.node = ctx->settings->name,
		.what = out_text(ctx->out, "%s is refused by %s%s", ctx->settings->name,
				 first.target,
				 n > 1 ? out_text(ctx->out, " and %zu more", n - 1) : ""),
		.next = out_text(ctx->out, "%s %s", first.target, first.why),
		.since_s = wall_s_of(ctx, instant_add_ms(ctx->out->now, -(int64_t)first.since_ms)),
	};
}

static const char *command_on(struct status_ctx *ctx, const char *node, const char *command)
{
	if (!node || strcmp(node, ctx->settings->name) == 0)
		return out_text(ctx->out, "'%s'", command);
	return out_text(ctx->out, "'%s' on %s", command, node);
}

/* Returns the commands that show more. A fault between one node and all others has only one end.
 * The other end for the trace is filled in here, and is this node if possible. */
static const char *check_of(struct status_ctx *ctx, struct status_fault *fault,
			    const struct group *present)
{
	const char *self = ctx->settings->name, *from = fault->from, *to = fault->to;
	const char *doctor = command_on(ctx, fault->node, "weftctl doctor");
	const char *other = fault->node && strcmp(fault->node, self) == 0 ? present->names[0]
									  : self;

	if (!from != !to) {
		fault->from = from = from ? from : other;
		fault->to = to = to ? to : other;
	}
	if (!from || !to)
		return out_text(ctx->out, "run %s", doctor);
	return out_text(ctx->out, "run %s. To see where a packet stops, run %s", doctor,
			command_on(ctx, from,
				   out_text(ctx->out, "weftctl trace %s %s --send",
					    shell_safe_name(from), shell_safe_name(to))));
}

/* Absent nodes are listed last, so that a node that has been off for days does not hide a new
 * fault. */
static void add_absences(struct status_ctx *ctx, struct status_report *report,
			 const struct group *groups, size_t n_others)
{
	struct status_fault *faults =
		out_alloc(ctx->out, (report->n_faults + AWAY_FAULTS) * sizeof(*faults));
	struct status_fault refusal = fault_of_refusal(ctx);

	memcpy(faults, report->faults, report->n_faults * sizeof(*faults));
	if (refusal.what && groups[UNHEARD].n == n_others && report->state == AGENT_IS_READY) {
		faults[report->n_faults++] = refusal;
	} else if (is_alone(ctx, groups, n_others)) {
		faults[report->n_faults++] = fault_of_alone(ctx, groups, n_others);
	} else {
		if (groups[SILENT].n)
			faults[report->n_faults++] = fault_of_silent(ctx, &groups[SILENT]);
		if (groups[DOWN].n)
			faults[report->n_faults++] = fault_of_down(ctx, &groups[DOWN]);
	}
	for (size_t i = 0; i < report->n_faults; i++)
		faults[i].check = check_of(ctx, &faults[i], &groups[PRESENT]);
	report->faults = faults;
}

static struct status_fault verdict_of_unready(struct status_ctx *ctx,
					      const struct status_report *report)
{
	return (struct status_fault){
		.kind = FAULT_NOT_READY,
		.node = report->name,
		.what = out_text(ctx->out, "%s cannot serve new pods", report->name),
		.next = report->detail,
		.check = "run 'weftctl doctor'",
		.since_s = wall_s_of(ctx, ctx->health.since),
	};
}

/* Returns why it is too early to say that all is well. `what` is NULL if there is no such
 * reason. */
static struct status_fault verdict_of_unsure(struct status_ctx *ctx, const struct group *groups,
					     size_t n_others, uint32_t n_changing)
{
	struct status_fault verdict = { 0 };
	size_t n = groups[UNMEASURED].n;

	if (groups[LATE].n) {
		verdict = fault_of_group(ctx, &groups[LATE], FAULT_LATE, "does not answer",
					 "do not answer");
		verdict.next =
			"its agent may be restarting: ask again in a minute. Or it is stopped, "
			"or a firewall drops its packets";
		verdict.check =
			out_text(ctx->out, "run 'weftctl doctor' here and on %s", verdict.node);
	} else if (groups[UNHEARD].n) {
		verdict = fault_of_group(ctx, &groups[UNHEARD], FAULT_UNHEARD,
					 "has not been heard of", "have not been heard of");
		verdict.next = out_text(ctx->out, "start its agent. %s",
					advise_if_gone(ctx, verdict.node));
	} else if (n_others && !instant_is_never(disconnected_since(ctx))) {
		verdict.kind = FAULT_LATE;
		verdict.what = out_text(ctx->out, "%s has no connection to another node",
					ctx->settings->name);
		verdict.next = out_text(ctx->out,
					"agents may be restarting: ask again in a minute. Or a "
					"firewall drops TCP %u",
					ctx->settings->port);
		verdict.check = "run 'weftctl doctor'";
	} else if (n_changing) {
		verdict.kind = FAULT_ENCRYPTING;
		verdict.what = out_text(ctx->out, "%s still changes the encryption of %u %s",
					ctx->settings->name, n_changing,
					n_changing == 1 ? "pair" : "pairs");
		verdict.next = "run 'weftctl status --wait 60' for the result";
	} else if (n) {
		verdict.kind = FAULT_MEASURING;
		verdict.what = out_text(ctx->out, "%s is ready, and still measures %zu %s",
					ctx->settings->name, n, n == 1 ? "path" : "paths");
		verdict.next = "run 'weftctl status --wait 60' for the result";
	}
	return verdict;
}

static struct status_fault verdict_of_well(struct status_ctx *ctx,
					   const struct status_report *report, size_t n_others)
{
	const char *nodes = n_others ? out_text(ctx->out, "%zu nodes", n_others + 1)
				     : out_text(ctx->out, "%s, the only node", report->name);
	struct status_fault well = { .kind = FAULT_NONE, .next = "" };

	if (report->auth_none)
		well.what = out_text(ctx->out,
				     "nothing is broken on %s, but any host can join (auth=NONE)",
				     nodes);
	else if (report->n_warnings == 0)
		well.what = out_text(ctx->out, "all is well on %s", nodes);
	else
		well.what = out_text(ctx->out, "nothing is broken on %s, but %s has %zu %s", nodes,
				     n_others ? report->name : "it", report->n_warnings,
				     report->n_warnings == 1 ? "warning" : "warnings");
	return well;
}

/* True if this fault is the likely reason why the node is not ready, and so is the better
 * verdict. */
static bool explains_unready(const struct status_ctx *ctx, const struct status_report *report,
			     const struct status_fault *fault)
{
	if (fault->kind == FAULT_NO_ENCRYPTION)
		return transports_cut_off(ctx->transports);
	return fault_is_of_kernel(fault->kind) && strcmp(fault->node, report->name) == 0;
}

void report_verdict(struct status_ctx *ctx, struct status_report *report)
{
	struct group groups[ABSENCES] = { 0 };
	size_t n_others = group_nodes(ctx, groups);
	bool explained = report->n_faults && explains_unready(ctx, report, &report->faults[0]);

	add_absences(ctx, report, groups, n_others);
	report->health = HEALTH_BROKEN;
	if (report->state != AGENT_IS_READY && !explained) {
		report->verdict = verdict_of_unready(ctx, report);
	} else if (report->n_faults) {
		report->verdict = report->faults[0];
	} else {
		report->verdict = verdict_of_unsure(
			ctx, groups, n_others, report->encryption.pairs.in_state[PAIR_IS_CHANGING]);
		report->health = report->verdict.what ? HEALTH_UNSURE : HEALTH_WELL;
		if (!report->verdict.what)
			report->verdict = verdict_of_well(ctx, report, n_others);
	}
}
