/* SPDX-License-Identifier: Apache-2.0 */
#include "core/diag/member_events.h"

#include "base/vec.h"
#include "core/node/node.h"

enum { LOOK_MS = 1000 };

/* The first view is no news. */
static void note_rows(struct core *core)
{
	struct roster *roster = &core->roster;
	struct ledger_walk walk = ledger_walk_after(&core->view, roster->version);

	while (roster->version > 0 && ledger_walk_next(&core->view, &walk)) {
		const struct peer_row *row = walk.peer;

		if (!row || uid_eq(&row->uid, &core->settings.uid))
			continue;
		if (row->status == PEER_LEFT)
			out_event(&core->out, TRACE_DEBUG, "%s has left -> its blocks become free",
				  row->name);
		else if (row->status != PEER_ATTACHED)
			out_event(&core->out, TRACE_DEBUG,
				  "%s was removed from the cluster -> its blocks become free",
				  row->name);
		else if (row->epoch > roster->version)
			out_event(&core->out, TRACE_DEBUG, "%s has joined or rebooted -> a member",
				  row->name);
	}
	roster->version = core->view.version;
}

static void note_returns(struct core *core)
{
	struct roster *roster = &core->roster;
	size_t n = 0;

	for (size_t i = 0; i < roster->n_down; i++) {
		const struct member *member = members_by_uid(&core->members, &roster->down[i]);

		if (member && member->accusation)
			roster->down[n++] = roster->down[i];
		else if (member)
			out_event(&core->out, TRACE_DEBUG, "%s is back -> alive",
				  core_name_of(core, &member->uid));
	}
	roster->n_down = n;
}

static void note_down(struct core *core, const struct member *member)
{
	struct roster *roster = &core->roster;
	size_t at = VEC_LOWER_BOUND(roster->n_down, i, uid_cmp(&roster->down[i], &member->uid) < 0);

	if (accusations_liveness(core, member, core->out.now) != LIVENESS_DOWN ||
	    (at < roster->n_down && uid_eq(&roster->down[at], &member->uid)))
		return;
	*VEC_INSERT(roster->down, roster->n_down, roster->cap_down, at) = member->uid;
	out_event(&core->out, TRACE_DEBUG, "%s is down, says %s -> its routes stay",
		  core_name_of(core, &member->uid),
		  core_name_of(core, &member->accusation->accuser));
}

void roster_run(struct core *core)
{
	const struct bitmap *accused = &core->members.accused;

	if (core->roster.version != core->view.version)
		note_rows(core);
	if (!instant_reached(core->out.now, core->roster.look_at))
		return;
	core->roster.look_at = instant_add_ms(core->out.now, LOOK_MS);
	note_returns(core);
	for (size_t slot = 0; (slot = bitmap_next(accused, slot)) != BITMAP_NONE; slot++)
		note_down(core, core->members.slots[slot]);
}
