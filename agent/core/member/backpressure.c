/* SPDX-License-Identifier: Apache-2.0 */
#include "core/member/backpressure.h"

#include "core/node/node.h"

bool crowd_is_here(const struct core *core)
{
	return core->view.n_attached >= CROWD_ROWS;
}

/* This process has made no record yet. */
static bool is_newcomer(const struct core *core)
{
	return crowd_is_here(core) && core->gossip.version == 0;
}

/* More links would take places from other newcomers, and would all lead to the members of the
 * first page. The time limit is for a neighbour that shows an old ledger. */
bool crowd_awaits_admission(const struct core *core)
{
	for (size_t i = 0; is_newcomer(core) && i < core->links.n; i++) {
		const struct link *link = core->links.items[i];

		if (link->dialled && link_is_lasting(link) &&
		    instant_diff_ms(core->out.now, link->since) < CROWD_ADMISSION_MS)
			return true;
	}
	return false;
}

/* The first block brings the node address: one record instead of two for all to verify. */
bool crowd_awaits_block(struct core *core, const struct peer_row *row)
{
	struct instant *until = &core->crowd.block_until;

	if (!is_newcomer(core) || row->last_seq > 0)
		return false;
	if (until->ms == 0)
		*until = instant_add_ms(core->out.now, CROWD_BLOCK_WAIT_MS);
	return !instant_reached(core->out.now, *until);
}

/* The keeper has hundreds of command links. */
bool crowd_is_quiet(const struct core *core, const struct link *link)
{
	if (link->want != LINK_WANT_COMMAND || !crowd_is_here(core))
		return false;
	for (size_t i = 0; i < core->links.n; i++)
		if (link_is_lasting(core->links.items[i]))
			return true;
	return false;
}

/* Many wait for the keeper's handshake, and a new dial would go to the end of that queue. */
void crowd_queue_at_keeper(const struct core *core, struct link *link)
{
	if (!link || link->state != LINK_HANDSHAKE || !crowd_is_here(core))
		return;
	link->want = LINK_WANT_COMMAND;
	link->deadline = instant_add_ms(link->since, CROWD_QUEUE_MS);
}

/* The ledger has risen by more than two versions a second for a while. */
static bool is_rush(struct core *core)
{
	struct crowd *crowd = &core->crowd;
	uint64_t versions = core->view.version - crowd->version;
	int64_t rush_ms = instant_diff_ms(crowd->calm_at, core->out.now);

	if (rush_ms < 0)
		rush_ms = 0;
	for (; versions > 0 && rush_ms < CROWD_RUSH_MAX_MS; versions--)
		rush_ms += CROWD_VERSION_MS;
	crowd->version = core->view.version;
	crowd->calm_at = instant_add_ms(core->out.now, rush_ms);
	return crowd_is_here(core) && rush_ms > CROWD_RUSH_MS;
}

/* A frame costs more CPU than a record in it. So an agent that is short of CPU sends fewer and
 * fuller frames, and its neighbours' other links carry the news meanwhile. */
void crowd_adapt_tick(struct core *core)
{
	int64_t most_ms = (int64_t)core->view.n_attached * CROWD_SLACK_PER_ROW_MS;
	int64_t *slack_ms = &core->crowd.slack_ms;
	struct instant now = core->out.now, due = instant_never();

	if (!is_rush(core)) {
		*slack_ms = 0;
		return;
	}
	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *link = core->links.items[i];

		due = instant_min(due, link->ping_at);
		if (instant_is_never(link->blocked_since))
			due = instant_min(due, link->flush_at);
	}
	if (instant_diff_ms(now, due) > CROWD_LATE_MS)
		*slack_ms = 3 * *slack_ms + LINK_FLUSH_MS;
	else if (instant_reached(now, core->gossip.ping_at))
		*slack_ms = *slack_ms * 2 / 3;
	if (most_ms > CROWD_SLACK_MAX_MS)
		most_ms = CROWD_SLACK_MAX_MS;
	if (*slack_ms > most_ms)
		*slack_ms = most_ms;
}
