/* SPDX-License-Identifier: Apache-2.0 */
#include "core/replica/protocol_version.h"

#include "core/node/node.h"

/* ---- links */

bool levels_admit(struct core *core, struct link *link, uint32_t needed)
{
	const char *why;

	if (link->feature_level >= needed)
		return true;
	why = out_text(&core->out,
		       "the cluster needs feature level %u, not %u: upgrade weftd on %s", needed,
		       link->feature_level,
		       core->settings.feature_level < needed ? core->settings.name : link->name);
	if (link->dialled || !core_in_cluster(core))
		dial_mismatched(core, link->dialled ? &link->remote : &link->listens, true, why);
	link->refused = true;
	out_trace(&core->out, TRACE_PEER, "%s -> link closed", why);
	link_bye(link, BYE_TOO_OLD, why, &core->out);
	return false;
}

void levels_view_changed(struct core *core)
{
	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->state == LINK_UP)
			(void)levels_admit(core, core->links.items[i],
					   core->view.config.feature_level);
}

/* ---- the keeper */

/* A raise ends the way back to the previous version, so a level that nobody needs is left out. */
uint32_t levels_useful(const struct core *core, uint32_t level)
{
	if (level != LEVEL_MANY_BLOCKS ||
	    GUARD(many_blocks_asked, core->settings.max_blocks > OWN_BLOCKS_USUAL))
		return level;
	return level - 1;
}

static uint32_t own_level(const struct core *core)
{
	return levels_useful(core, core->settings.feature_level);
}

struct lowest {
	uint32_t level;
	const char *name; /* of a member with that level; NULL: none is below this agent */
};

static bool is_long_absent(const struct core *core, const struct peer_row *row,
			   const struct member *member)
{
	if (!member)
		return row->epoch <= core->levels.aged_version;
	return accusations_liveness(core, member,
				    instant_add_ms(core->out.now, -LEVELS_ABSENT_MS)) ==
	       LIVENESS_DOWN;
}

static struct lowest find_lowest(const struct core *core)
{
	struct lowest of_all = { own_level(core), NULL }, of_present = of_all;
	size_t n_absent = 0;

	for (size_t i = 0; i < core->view.n_peers; i++) {
		const struct peer_row *row = &core->view.peers[i];
		const struct member *member = members_by_uid(&core->members, &row->uid);
		struct member_body body = { 0 };

		if (row->status != PEER_ATTACHED)
			continue;
		if (member)
			gossip_body(core, member, &body);
		if (body.feature_level < of_all.level)
			of_all = (struct lowest){ body.feature_level, row->name };
		if (is_long_absent(core, row, member))
			n_absent++;
		else if (body.feature_level < of_present.level)
			of_present = (struct lowest){ body.feature_level, row->name };
	}
	/* A keeper that is cut off must not lock the rest of its cluster out. */
	return 2 * n_absent > core->view.n_attached ? of_all : of_present;
}

static bool could_raise(const struct core *core)
{
	return keeper_is_active(core->keeper) && core->view.config.feature_level < own_level(core);
}

/* The first look waits too: a liar may show a restarted keeper old records first. */
void levels_start(struct core *core)
{
	core->levels = (struct levels){
		.look_at = instant_add_ms(core->out.now, LEVELS_LOOK_MS),
		.noted_at = core->out.now,
		.noted_version = core->view.version,
	};
}

struct instant levels_deadline(const struct core *core)
{
	return could_raise(core) ? core->levels.look_at : instant_never();
}

static void raise_level(struct core *core, uint32_t level)
{
	struct command command = {
		.uid = core->settings.uid,
		.op = COMMAND_RAISE,
		.raise = { level, core->view.version },
	};

	(void)keeper_submit(core->keeper, 0, &command, &core->out); /* the next look retries */
}

void levels_run(struct core *core)
{
	struct levels *levels = &core->levels;
	uint32_t level;

	if (!instant_reached(core->out.now, levels_deadline(core)))
		return;
	levels->look_at = instant_add_ms(core->out.now, LEVELS_LOOK_MS);
	if (instant_diff_ms(core->out.now, levels->noted_at) >= LEVELS_ABSENT_MS) {
		levels->aged_version = levels->noted_version;
		levels->noted_version = core->view.version;
		levels->noted_at = core->out.now;
	}
	level = levels_useful(core, find_lowest(core).level);
	if (level > core->view.config.feature_level)
		raise_level(core, level);
}

const char *levels_warning(struct core *core)
{
	const char *name = could_raise(core) ? find_lowest(core).name : NULL;

	if (!name)
		return NULL;
	return out_text(&core->out,
			"feature level %u waits for %s: upgrade and start weftd there "
			"('weftctl peers' lists all versions)",
			own_level(core), name);
}
