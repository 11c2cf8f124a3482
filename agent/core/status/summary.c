/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one sentence with which `weftctl status` and the page begin. faults.c has found what
 * loses packets. This file adds the nodes that are away, names the commands that show more, and
 * picks the sentence. "All is well" is said only after the paths were measured.
 */
#include <string.h>

#include "base/text.h"
#include "core/api/status.h"
#include "core/node/node.h"
#include "core/status/report.h"

enum {
	SILENT_LASTS_MS = 30000, /* longer than a trial, or an agent's restart */
	ALONE_LASTS_MS = 10000,  /* a link ends after 15 s of silence; README promises 30 s */
	MEASURING_MS = 30000,    /* a new member without a path by then cannot be probed */
	FIRST_NEWS_MS = 5000,    /* what we hear so soon after our start is older than we are */
	AWAY_FAULTS = 2,
};

enum absence { PRESENT, DOWN, SILENT, LATE, UNHEARD, UNMEASURED, ABSENCES };

/* The nodes with one kind of absence. */
struct group {
	size_t n;
	const char *names[2];
	struct instant since; /* the earliest; never: not known */
};

static uint64_t wall_s_of(const struct core *core, struct instant at)
{
	if (instant_is_never(at) || at.ms + core->clock.offset_ms < 0)
		return 0;
	return (uint64_t)(at.ms + core->clock.offset_ms) / 60000 * 60;
}

/* A peer chooses its name, and root pastes our commands. */
static const char *typed(const char *name)
{
	bool plain = name[0] != '-' && name[strspn(name, TEXT_ALNUM "._-")] == '\0';

	return plain ? name : "NODE";
}

static enum absence absence_of(const struct core *core, const struct uid *uid,
			       struct instant *ret_since)
{
	const struct member *member = members_by_uid(&core->members, uid);
	const struct path *path = paths_find(&core->paths, uid);
	bool silent = path && path->state == PATH_SILENT;
	struct instant now = core->out.now;

	*ret_since = silent ? path->since : instant_never();
	if (!member)
		return UNHEARD;
	if (member->accusation) {
		*ret_since = instant_diff_ms(member->since, core->started_at) < FIRST_NEWS_MS
				     ? instant_never()
				     : instant_min(*ret_since, member->since);
		return accusations_liveness(core, member, now) == LIVENESS_DOWN ? DOWN : LATE;
	}
	if (silent)
		return instant_diff_ms(now, path->since) >= SILENT_LASTS_MS ? SILENT : LATE;
	if (instant_diff_ms(now, member->since) < MEASURING_MS &&
	    (path ? path->state == PATH_UNKNOWN : !paths_are_sampled(core)))
		return UNMEASURED;
	return PRESENT;
}

/* Returns the number of other nodes. */
static size_t group_nodes(const struct core *core, struct group groups[static ABSENCES])
{
	size_t n_others = 0;

	if (core->session.state == SESSION_LEFT)
		return 0;
	for (size_t i = 0; i < core->view.n_peers; i++) {
		const struct peer_row *row = &core->view.peers[i];
		struct instant since;
		struct group *group;

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &core->settings.uid))
			continue;
		group = &groups[absence_of(core, &row->uid, &since)];
		group->since = group->n ? instant_min(group->since, since) : since;
		if (group->n < 2)
			group->names[group->n] = row->name;
		group->n++;
		n_others++;
	}
	return n_others;
}

/* "n3 is down", "n3, n4 and 7 more are down" */
static struct status_fault fault_of_group(struct core *core, const struct group *group,
					  enum fault_code kind, const char *one, const char *many)
{
	const char *const *names = group->names;
	struct status_fault fault = {
		.kind = kind, .node = names[0], .next = "", .since_s = wall_s_of(core, group->since)
	};

	if (group->n == 1)
		fault.what = out_text(&core->out, "%s %s", names[0], one);
	else if (group->n == 2)
		fault.what = out_text(&core->out, "%s and %s %s", names[0], names[1], many);
	else
		fault.what = out_text(&core->out, "%s, %s and %zu more %s", names[0], names[1],
				      group->n - 2, many);
	return fault;
}

static struct status_fault fault_of_down(struct core *core, const struct group *down)
{
	struct status_fault fault = fault_of_group(core, down, FAULT_DOWN, "is down", "are down");

	fault.next = out_text(&core->out,
			      "start the machine or its agent, or allow TCP %u to it. If only the "
			      "agent is away, its pods keep their traffic. If it is gone for good, "
			      "run 'weftctl forget %s'",
			      core->settings.port, typed(fault.node));
	return fault;
}

static struct status_fault fault_of_silent(struct core *core, const struct group *silent)
{
	struct status_fault fault =
		fault_of_group(core, silent, FAULT_SILENT, "does not answer", "do not answer");

	fault.next = out_text(&core->out,
			      "check that its agent runs, and allow TCP %u and UDP %s between %s "
			      "and %s",
			      core->settings.port, report_pairs_ports(core), core->settings.name,
			      fault.node);
	return fault;
}

/* Never, while there is a link. Without links a node is slow to accuse others
 * (member/failure_detector.h), and its probes may all pass. */
static struct instant unlinked_since(const struct core *core)
{
	const struct links *links = &core->links;

	for (size_t i = 0; i < links->n; i++)
		if (links->items[i]->was_up)
			return instant_never();
	return core->out.counters[METRIC_CONNS_CLOSED] ? links->closed_at : core->started_at;
}

static bool is_alone(const struct core *core, const struct group *groups, size_t n_others)
{
	struct instant since = unlinked_since(core);

	return n_others > 1 && (groups[DOWN].n + groups[SILENT].n == n_others ||
				(!instant_is_never(since) &&
				 instant_diff_ms(core->out.now, since) >= ALONE_LASTS_MS));
}

/* Several nodes rarely fail at once: the one that misses them all suspects itself. */
static struct status_fault fault_of_alone(struct core *core, const struct group *groups,
					  size_t n_others)
{
	struct instant since =
		instant_min(groups[DOWN].n ? groups[DOWN].since : unlinked_since(core),
			    groups[SILENT].n ? groups[SILENT].since : unlinked_since(core));

	return (struct status_fault){
		.kind = FAULT_ALONE,
		.node = core->settings.name,
		.what = out_text(&core->out, "%s reaches none of the %zu other nodes",
				 core->settings.name, n_others),
		.next = out_text(&core->out,
				 "check this node's network, and allow TCP %u and UDP %s into and "
				 "out of it. If both are well, start the other agents",
				 core->settings.port, report_pairs_ports(core)),
		.since_s = wall_s_of(core, since),
	};
}

/* A node that restarts with a wrong secret keeps its blocks, and so is ready, but meets nobody.
 * `what` is NULL if no peer refuses it. */
static struct status_fault fault_of_refusal(struct core *core)
{
	struct status_target first;
	size_t n = targets_refusing(core, &first);

	if (n == 0)
		return (struct status_fault){ 0 };
	return (struct status_fault){
		.kind = FAULT_REFUSED,
		.node = core->settings.name,
		.what = out_text(&core->out, "%s is refused by %s%s", core->settings.name,
				 first.target,
				 n > 1 ? out_text(&core->out, " and %zu more", n - 1) : ""),
		.next = out_text(&core->out, "%s %s", first.target, first.why),
		.since_s = wall_s_of(core, instant_add_ms(core->out.now, -(int64_t)first.since_ms)),
	};
}

static const char *command_on(struct core *core, const char *node, const char *command)
{
	if (!node || strcmp(node, core->settings.name) == 0)
		return out_text(&core->out, "'%s'", command);
	return out_text(&core->out, "'%s' on %s", command, node);
}

/* A fault between one node and all others is traced with any of them, best with this node. That end
 * is filled in here. */
static const char *check_of(struct core *core, struct status_fault *fault,
			    const struct group *present)
{
	const char *self = core->settings.name, *from = fault->from, *to = fault->to;
	const char *doctor = command_on(core, fault->node, "weftctl doctor");
	const char *other = fault->node && strcmp(fault->node, self) == 0 ? present->names[0]
									  : self;

	if (!from != !to) {
		fault->from = from = from ? from : other;
		fault->to = to = to ? to : other;
	}
	if (!from || !to)
		return out_text(&core->out, "run %s", doctor);
	return out_text(&core->out, "run %s. To see where a packet stops, run %s", doctor,
			command_on(core, from,
				   out_text(&core->out, "weftctl trace %s %s --send", typed(from),
					    typed(to))));
}

/* They come last: a node that is off for days must not hide a fault of today. */
static void add_absences(struct core *core, struct status_report *report,
			 const struct group *groups, size_t n_others)
{
	struct status_fault *faults =
		out_alloc(&core->out, (report->n_faults + AWAY_FAULTS) * sizeof(*faults));
	struct status_fault refusal = fault_of_refusal(core);

	memcpy(faults, report->faults, report->n_faults * sizeof(*faults));
	if (refusal.what && groups[UNHEARD].n == n_others && report->state == AGENT_IS_READY) {
		faults[report->n_faults++] = refusal;
	} else if (is_alone(core, groups, n_others)) {
		faults[report->n_faults++] = fault_of_alone(core, groups, n_others);
	} else {
		if (groups[SILENT].n)
			faults[report->n_faults++] = fault_of_silent(core, &groups[SILENT]);
		if (groups[DOWN].n)
			faults[report->n_faults++] = fault_of_down(core, &groups[DOWN]);
	}
	for (size_t i = 0; i < report->n_faults; i++)
		faults[i].check = check_of(core, &faults[i], &groups[PRESENT]);
	report->faults = faults;
}

static struct status_fault verdict_of_unready(struct core *core, const struct status_report *report)
{
	return (struct status_fault){
		.kind = FAULT_NOT_READY,
		.node = report->name,
		.what = out_text(&core->out, "%s cannot serve new pods", report->name),
		.next = report->detail,
		.check = "run 'weftctl doctor'",
		.since_s = wall_s_of(core, core->health.since),
	};
}

/* `what` is NULL if there is no doubt. */
static struct status_fault verdict_of_doubt(struct core *core, const struct group *groups,
					    size_t n_others, uint32_t n_changing)
{
	struct status_fault doubt = { 0 };
	size_t n = groups[UNMEASURED].n;

	if (groups[LATE].n) {
		doubt = fault_of_group(core, &groups[LATE], FAULT_LATE, "does not answer",
				       "do not answer");
		doubt.next =
			"its agent may be restarting: ask again in a minute. Or it is stopped, "
			"or a firewall drops its packets";
		doubt.check =
			out_text(&core->out, "run 'weftctl doctor' here and on %s", doubt.node);
	} else if (groups[UNHEARD].n) {
		doubt = fault_of_group(core, &groups[UNHEARD], FAULT_UNHEARD,
				       "has not been heard of", "have not been heard of");
		doubt.next = out_text(&core->out,
				      "start its agent. If the node is gone for good, run "
				      "'weftctl forget %s'",
				      typed(doubt.node));
	} else if (n_others && !instant_is_never(unlinked_since(core))) {
		doubt.kind = FAULT_LATE;
		doubt.what =
			out_text(&core->out, "%s has no link to another node", core->settings.name);
		doubt.next = out_text(&core->out,
				      "agents may be restarting: ask again in a minute. Or a "
				      "firewall drops TCP %u",
				      core->settings.port);
		doubt.check = "run 'weftctl doctor'";
	} else if (n_changing) {
		doubt.kind = FAULT_ENCRYPTING;
		doubt.what = out_text(&core->out, "%s still changes the encryption of %u %s",
				      core->settings.name, n_changing,
				      n_changing == 1 ? "pair" : "pairs");
		doubt.next = "run 'weftctl status --wait 60' for the result";
	} else if (n) {
		doubt.kind = FAULT_MEASURING;
		doubt.what = out_text(&core->out, "%s is ready, and still measures %zu %s",
				      core->settings.name, n, n == 1 ? "path" : "paths");
		doubt.next = "run 'weftctl status --wait 60' for the result";
	}
	return doubt;
}

static struct status_fault verdict_of_well(struct core *core, const struct status_report *report,
					   size_t n_others)
{
	const char *nodes = n_others ? out_text(&core->out, "%zu nodes", n_others + 1)
				     : out_text(&core->out, "%s, the only node", report->name);
	struct status_fault well = { .kind = FAULT_NONE, .next = "" };

	if (report->auth_none)
		well.what = out_text(&core->out,
				     "nothing is broken on %s, but any host can join (auth=NONE)",
				     nodes);
	else if (report->n_warnings == 0)
		well.what = out_text(&core->out, "all is well on %s", nodes);
	else
		well.what = out_text(&core->out, "nothing is broken on %s, but %s has %zu %s",
				     nodes, n_others ? report->name : "it", report->n_warnings,
				     report->n_warnings == 1 ? "warning" : "warnings");
	return well;
}

/* This fault is the likely reason why the node is not ready, and says more. */
static bool explains_unready(const struct core *core, const struct status_report *report,
			     const struct status_fault *fault)
{
	if (fault->kind == FAULT_NO_ENCRYPTION)
		return lanes_cut_off(&core->lanes);
	return fault_is_of_kernel(fault->kind) && strcmp(fault->node, report->name) == 0;
}

void report_verdict(struct core *core, struct status_report *report)
{
	struct group groups[ABSENCES] = { 0 };
	size_t n_others = group_nodes(core, groups);
	bool explained = report->n_faults && explains_unready(core, report, &report->faults[0]);

	add_absences(core, report, groups, n_others);
	report->health = HEALTH_BROKEN;
	if (report->state != AGENT_IS_READY && !explained) {
		report->verdict = verdict_of_unready(core, report);
	} else if (report->n_faults) {
		report->verdict = report->faults[0];
	} else {
		report->verdict =
			verdict_of_doubt(core, groups, n_others,
					 report->encryption.pairs.in_state[PAIR_IS_CHANGING]);
		report->health = report->verdict.what ? HEALTH_UNSURE : HEALTH_WELL;
		if (!report->verdict.what)
			report->verdict = verdict_of_well(core, report, n_others);
	}
}
