/* SPDX-License-Identifier: Apache-2.0 */
#include "core/status/health.h"

#include "base/siphash.h"
#include "core/leader/bootstrap.h"
#include "core/node/node.h"
#include "core/status/report.h"

static const uint8_t sentence_key[] = "weft health said";

/* A banned agent gets no ledger, so this is only a peer's word. It changes nothing but status. */
static bool seems_banned(const struct core *core)
{
	for (size_t i = 0; i < core->links.n && core->links.called_stolen; i++)
		if (core->links.items[i]->state == LINK_UP && core->links.items[i]->placed)
			return false;
	return core->links.called_stolen;
}

enum agent_state health_agent_state(const struct core *core)
{
	struct answer why;
	static const enum agent_state states[SESSION_STATE_COUNT] = {
		[SESSION_NONE] = AGENT_IS_WAITING,        [SESSION_PREPARING] = AGENT_IS_ATTACHING,
		[SESSION_ATTACHING] = AGENT_IS_ATTACHING, [SESSION_ATTACHED] = AGENT_IS_ATTACHING,
		[SESSION_DENIED] = AGENT_IS_DENIED,       [SESSION_LEFT] = AGENT_IS_LEFT,
	};

	if (core->stopping)
		return AGENT_IS_STOPPING;
	if (seems_banned(core))
		return AGENT_IS_BANNED;
	if (core->session.leave_wanted && core->session.state == SESSION_ATTACHED)
		return AGENT_IS_LEAVING;
	if (!core_in_cluster(core))
		return AGENT_IS_SEARCHING;
	if (pod_requests_ready(core, &why))
		return AGENT_IS_READY;
	if (core->session.state == SESSION_ATTACHED && blocks_count(&core->blocks).confirmed)
		return core->settings.gossip_only ? AGENT_IS_GOSSIPING : AGENT_IS_WAITING;
	return states[core->session.state];
}

/* A second machine may have the name of a keeper that is only away, so the advice has an "if". */
const char *health_lost_keeper(struct core *core)
{
	const struct peer_row *row = gossip_row(core, ledger_keeper(&core->view));
	struct endpoint own = core_listen(core), theirs;
	const struct member *member;
	bool same_name, same_address;

	if (!row || core->view.config.shared || gossip_row(core, &core->settings.uid) ||
	    links_up_with(&core->links, &row->uid))
		return NULL;
	member = members_by_uid(&core->members, &row->uid);
	theirs = member ? members_control(member) : row->endpoint;
	same_name = strcmp(row->name, core->settings.name) == 0;
	same_address = own.ip_len && endpoint_eq(&theirs, &own);
	if (!same_address && (!same_name || (member && !member->accusation)))
		return NULL;
	return out_text(&core->out,
			"this node has the keeper's %s, not its disk. If that disk is gone, the "
			"ledger's keeper is lost and no node can join -> "
			"run 'weftctl keeper take' on another node; if this one is still refused, "
			"'weftctl forget %.64s' there",
			same_name ? "name" : "address", row->name);
}

const char *health_detail(struct core *core, enum warning_code *ret_code)
{
	char waiting[TEXT_LEN_MAX + 1];
	const char *moved = moved_advice(core);
	struct answer why;

	*ret_code = WARNING_OTHER;
	if (moved)
		return moved;
	if (clone_alarm(core)) {
		*ret_code = WARNING_DUPLICATE_IDENTITY;
		return "another agent runs with this node's identity: give each node its own "
		       "disk and machine-id; this ends 5 min after the copy, or with a restart";
	}
	if (seems_banned(core))
		return "a peer says that this node was reported stolen, and no node links with it: "
		       "if so, its pods reach no other node; stop weftd and run 'weftd --reset'";
	if (core->trouble[0])
		return core->trouble;
	if (core->view.version == 0 && !core->platform.trouble[0] && shared_warning(core))
		return shared_warning(core);
	if (!core_in_cluster(core)) {
		founding_waiting_for(core, waiting);
		return out_text(&core->out, "%s", waiting);
	}
	if (take_lacks_log(core))
		return "this node is the keeper, but has no usable keeper.log: " TAKE_ADVISE_LOG;
	if (core->view.version == 0 && core->session.state != SESSION_ATTACHED)
		return "the cluster's ledger has not arrived yet: no linked peer has it; "
		       "is the keeper's agent running?";
	if (core->session.state == SESSION_ATTACHED && !pod_requests_ready(core, &why)) {
		*ret_code = why.cause;
		return out_text(&core->out, "%s", why.text);
	}
	if (!core->session.why[0] && targets_all_missed(core))
		return "no other node can be reached: pods here and their routes keep working";
	if (core->session.state == SESSION_DENIED && core->session.name_in_use)
		*ret_code = WARNING_NAME_IN_USE;
	return core->session.why;
}

/* The sentence, with the first reason why others are not linked. */
static const char *line_of(struct core *core)
{
	const char *detail = health_detail(core, &(enum warning_code){ 0 });
	const struct status_target *targets;
	size_t n = targets_missed(core, &targets);

	if (n == 0 || (core_in_cluster(core) && !targets_all_missed(core)))
		return detail;
	detail = out_text(&core->out, "%s; no link to %s: %s", detail, targets->target,
			  targets->why);
	return n == 1 ? detail
		      : out_text(&core->out, "%s; weftctl status lists %zu more", detail, n - 1);
}

void health_say(struct core *core)
{
	struct health *health = &core->health;
	const char *line;
	uint64_t hash;

	/* This runs after every step: build the sentence only when it may be logged. */
	if (core_in_cluster(core) && !health_detail(core, &(enum warning_code){ 0 })[0]) {
		health->since = instant_never();
		health->said = 0;
		return;
	}
	if (instant_is_never(health->since))
		health->since = core->out.now;
	if (!instant_reached(core->out.now, health_deadline(core)))
		return;
	health->look_at = instant_add_ms(core->out.now, HEALTH_AGAIN_MS);
	line = line_of(core);
	hash = siphash24(sentence_key, line, strlen(line));
	if (line[0] && hash != health->said)
		out_trace(&core->out, TRACE_WARN, "%s", line);
	health->said = hash;
}

struct instant health_deadline(const struct core *core)
{
	struct instant lasts = instant_add_ms(core->health.since, HEALTH_LASTS_MS);

	return instant_after(lasts, core->health.look_at) ? lasts : core->health.look_at;
}
