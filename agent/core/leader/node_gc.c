/* SPDX-License-Identifier: Apache-2.0 */
#include "core/leader/node_gc.h"

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/node/node.h"

/* NULL: the session has ended. */
static const struct peer_row *row_of(const struct core *core, const struct unlisted *unlisted)
{
	const struct peer_row *row = gossip_row(core, &unlisted->uid);

	return row && GUARD(unlisted_same_session, row->epoch == unlisted->epoch) ? row : NULL;
}

static struct unlisted continue_unlisted(const struct core *core, const struct peer_row *row)
{
	const struct reclaims *all = &core->reclaims;
	size_t at = VEC_LOWER_BOUND(all->n, i, uid_cmp(&all->items[i].uid, &row->uid) < 0);

	if (at < all->n && row_of(core, &all->items[at]) == row)
		return all->items[at];
	return (struct unlisted){ .uid = row->uid, .epoch = row->epoch, .since = core->out.now };
}

static void find_unlisted(struct core *core)
{
	const struct platform_list *list = &core->platform.whole;
	const struct ledger *view = &core->view;
	_cleanup_(freep) bool *listed = xcalloc(view->n_peers + 1, sizeof(*listed));
	struct unlisted *found = NULL;
	size_t n = 0, cap = 0;

	for (size_t i = 0; i < list->n; i++) {
		const struct peer_row *row = ledger_peer(view, list->nodes[i].name);

		if (row)
			listed[row - view->peers] = true;
	}
	for (size_t i = 0; i < view->n_peers; i++) {
		const struct peer_row *row = &view->peers[view->by_uid[i]];

		if (listed[view->by_uid[i]] || row->status != PEER_ATTACHED ||
		    strcmp(row->name, core->settings.name) == 0 ||
		    !GUARD(unlisted_was_node, row->node_ref[0]))
			continue;
		*VEC_PUSH(found, n, cap) = continue_unlisted(core, row);
	}
	free(core->reclaims.items);
	core->reclaims.items = found;
	core->reclaims.n = n;
}

static bool is_due(const struct core *core, const struct unlisted *unlisted)
{
	return GUARD(silence_is_long,
		     instant_diff_ms(core->out.now, unlisted->since) >= RECLAIM_SILENCE_MS);
}

/* True: it is DOWN, was so 5 min ago, and has given no sign of life in between. */
static bool watch_silence(struct core *core, struct unlisted *unlisted)
{
	uint32_t slot = members_find(&core->members, &unlisted->uid);
	const struct member *member = slot == MEMBER_NONE ? NULL : core->members.slots[slot];
	bool down = !member || accusations_liveness(core, member, core->out.now) == LIVENESS_DOWN;
	uint64_t incarnation = member ? member->incarnation : 0;
	uint64_t version = member ? member->version : 0;

	if (!GUARD(silent_has_no_link, !links_up_with(&core->links, &unlisted->uid)) ||
	    !GUARD(silent_has_no_news,
		   incarnation == unlisted->incarnation && version == unlisted->version)) {
		unlisted->incarnation = incarnation;
		unlisted->version = version;
		unlisted->was_down = false;
		unlisted->since = core->out.now;
	}
	if (down && !unlisted->was_down) {
		unlisted->was_down = true;
		unlisted->since = core->out.now;
	}
	if (!is_due(core, unlisted))
		return false;
	/* The detector of a large cluster's last node has no helper, and accuses nobody. */
	if (member && !member->accusation && accusations_make(core, slot))
		gossip_spread(core, slot, NULL);
	return GUARD(silent_is_down, down);
}

static bool may_look(const struct core *core)
{
	return keeper_is_active(core->keeper) && core->platform.whole.number &&
	       GUARD(reclaim_mode, !core->settings.reclaim_manual);
}

size_t reclaims_ask(struct core *core, struct platform_question ret[static RECLAIM_QUESTIONS])
{
	struct reclaims *all = &core->reclaims;
	int64_t passed_ms = instant_diff_ms(core->out.now, all->looked_at);
	size_t n = 0, room;

	if (!GUARD(silence_was_watched, passed_ms <= RECLAIM_GAP_MS))
		all->n = 0;
	if (passed_ms < RECLAIM_LOOK_MS || !may_look(core))
		return 0;
	all->looked_at = core->out.now;
	find_unlisted(core);
	room = all->n ? ledger_reclaim_room(&core->view) : 0;
	for (size_t i = 0; i < all->n; i++) {
		struct unlisted *unlisted = &all->items[i];

		unlisted->question = 0;
		if (!watch_silence(core, unlisted) || n == room || n == RECLAIM_QUESTIONS)
			continue;
		unlisted->question = platform_question_id(core);
		ret[n++] = (struct platform_question){
			.id = unlisted->question,
			.node = out_text(&core->out, "%s", row_of(core, unlisted)->name),
		};
	}
	return n;
}

/* A finding is about a name, which may have a new Node or a new session by now. */
static void judge_finding(struct core *core, struct unlisted *unlisted, enum finding_result result)
{
	const struct peer_row *row = row_of(core, unlisted);
	struct command command = {
		.uid = core->settings.uid,
		.op = COMMAND_RECLAIM,
		.reclaim = { .epoch = unlisted->epoch, .node_gone = true },
	};

	unlisted->question = 0;
	if (result == FINDING_YES)
		unlisted->since = core->out.now;
	if (!row || !GUARD(node_is_gone, result == FINDING_NO) ||
	    !GUARD(node_stays_unlisted, !platform_lists(core, row->name)) ||
	    !GUARD(node_stays_silent, watch_silence(core, unlisted)))
		return;
	memcpy(command.reclaim.name, row->name, strlen(row->name) + 1);
	(void)keeper_submit(core->keeper, 0, &command, &core->out); /* the next look retries */
}

void reclaims_told(struct core *core, const struct platform_news *news)
{
	struct reclaims *all = &core->reclaims;

	if (!GUARD(finding_is_fresh,
		   instant_diff_ms(core->out.now, all->looked_at) <= PLATFORM_QUESTION_MS))
		return;
	for (size_t f = 0; f < news->n_findings; f++)
		for (size_t i = 0; i < all->n; i++)
			if (all->items[i].question &&
			    all->items[i].question == news->findings[f].id)
				judge_finding(core, &all->items[i], news->findings[f].result);
}

const char *reclaims_warning(struct core *core)
{
	const struct reclaims *all = &core->reclaims;
	const char *name = NULL;
	size_t n = 0;

	for (size_t i = 0; i < all->n; i++) {
		const struct peer_row *row = row_of(core, &all->items[i]);

		if (row && all->items[i].was_down && is_due(core, &all->items[i]) && n++ == 0)
			name = row->name;
	}
	if (!name || ledger_reclaim_room(&core->view) > 0)
		return NULL;
	return out_text(&core->out,
			"the blocks of %zu deleted Node%s wait: at most a fifth of the nodes is "
			"reclaimed in 10 min; if addresses run short, run 'weftctl forget %s'",
			n, n == 1 ? "" : "s", name);
}
