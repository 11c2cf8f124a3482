/* SPDX-License-Identifier: Apache-2.0 */
#include "core/leader/catch_up.h"

#include "core/node/node.h"

static void forget_answers(struct core *core)
{
	bitmap_done(&core->witness.shown);
	core->witness.n_done = 0;
	core->witness.generation = core->view.generation;
}

void witness_ask(struct core *core)
{
	core->witness.asking = true;
	core->witness.linked = false;
	core->witness.stored = 0;
	core->witness.until = instant_add_ms(core->out.now, WITNESS_ALONE_MS);
	forget_answers(core);
	keeper_hold(core->keeper, true);
}

void witness_backdate(struct core *core, struct instant since, uint64_t stored)
{
	core->witness.early = since;
	core->witness.stored = stored;
}

bool witness_heard(const struct core *core)
{
	return !core->witness.asking && !moved_holds(core);
}

void witness_end(struct core *core)
{
	core->witness.until = core->out.now;
}

void witness_ping(struct core *core, const struct link *link, const struct ping *ping)
{
	const struct peer_row *row = core->witness.asking ? ledger_member(&core->view, &link->uid)
							  : NULL;
	const struct ledger *view = &core->view;

	if (!GUARD(rival_is_no_witness,
		   !trust_differs(core, link) || ping->ledger_version == 0 ||
			   ledger_term_of(ping->ledger_version) < core->trust.term))
		return;
	if (row && GUARD(witness_knows_no_more, ping->ledger_version < view->version ||
							(ping->ledger_version == view->version &&
							 ping->ledger_digest == view->digest)))
		bitmap_set(&core->witness.shown, (size_t)(row - view->peers));
}

static bool is_awaited(const struct core *core, size_t position)
{
	const struct peer_row *row = &core->view.peers[position];

	return row->status == PEER_ATTACHED && !uid_eq(&row->uid, &core->settings.uid) &&
	       !bitmap_test(&core->witness.shown, position) &&
	       (!platform_list_held(core) || platform_lists(core, row->name));
}

static bool neighbour_is_ahead(const struct core *core, uint64_t version)
{
	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->state == LINK_UP &&
		    core->links.items[i]->has_version > version)
			return true;
	return false;
}

/* An old value has no rows for the nodes that know most, so any neighbour may object. */
static bool all_have_shown(struct core *core)
{
	struct witness *witness = &core->witness;

	if (witness->generation != core->view.generation)
		forget_answers(core);
	for (; witness->n_done < core->view.n_peers; witness->n_done++)
		if (is_awaited(core, witness->n_done))
			return false;
	return core->view.version > 0 &&
	       GUARD(witness_without_row, !neighbour_is_ahead(core, core->view.version));
}

static bool is_linked_for(const struct core *core, int64_t ms)
{
	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *link = core->links.items[i];

		if (link->state == LINK_UP && link->placed &&
		    instant_diff_ms(core->out.now, link->since) >= ms &&
		    (!sign_pk_is_zero(&link->feed.shows) || ledger_member(&core->view, &link->uid)))
			return true;
	}
	return false;
}

/* These waits need no deadline: weft-kube speaks once a second. */
static bool has_heard_early(const struct core *core)
{
	const struct witness *witness = &core->witness;
	int64_t wait_ms = is_linked_for(core, WITNESS_LINKED_MS) ? WITNESS_LINKED_MS
								 : WITNESS_TAKER_MS;

	return witness->stored > 0 &&
	       GUARD(taker_has_listened,
		     instant_diff_ms(core->out.now, witness->early) >= wait_ms) &&
	       GUARD(taker_knows_no_more, core->view.version <= witness->stored &&
						  !neighbour_is_ahead(core, witness->stored));
}

void witness_await_followers(struct core *core, size_t n)
{
	core->witness.n_followers_awaited = n;
}

bool witness_lacks_followers(const struct core *core)
{
	return !GUARD(take_is_followed, core->witness.n_followers_awaited == 0);
}

static void count_followers(struct core *core)
{
	size_t n_linked = 0, n = 0;

	if (keeper_is_silent(core->keeper))
		core->witness.n_followers_awaited = 0;
	if (core->witness.n_followers_awaited == 0 || !keeper_is_active(core->keeper))
		return;
	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *link = core->links.items[i];

		if (link->state != LINK_UP || !ledger_member(&core->view, &link->uid))
			continue;
		n_linked++;
		n += sign_pk_eq(&link->feed.shows, &core->view.config.term_pk);
	}
	if (n >= core->witness.n_followers_awaited ||
	    (n >= WITNESS_FOLLOWERS_MIN && 2 * n > n_linked))
		core->witness.n_followers_awaited = 0;
}

void witness_run(struct core *core)
{
	struct witness *witness = &core->witness;
	bool linked = (witness->asking || keeper_is_active(core->keeper)) && is_linked_for(core, 0);

	count_followers(core);
	if (!witness->asking && keeper_is_active(core->keeper) &&
	    !GUARD(ask_after_last_link, linked || !witness->linked))
		witness_ask(core);
	if (witness->asking && linked && !witness->linked) {
		witness->linked = true;
		witness->until = instant_add_ms(core->out.now, WITNESS_LINKED_MS);
	}
	if (witness->asking && !instant_reached(core->out.now, witness->until) &&
	    !all_have_shown(core) && !has_heard_early(core))
		return;
	if (witness->asking && !GUARD(outvoted_keeper_waits, !trust_is_outvoted(core)))
		return;
	witness->asking = false;
	witness->linked = linked;
	keeper_hold(core->keeper, moved_holds(core) || witness_lacks_followers(core));
}

struct instant witness_deadline(const struct core *core)
{
	return core->witness.asking && instant_after(core->witness.until, core->out.now)
		       ? core->witness.until
		       : instant_never();
}
