/* SPDX-License-Identifier: Apache-2.0 */
#include "core/replica/sync.h"

#include "base/text.h"
#include "core/api/ratelimit.h"
#include "core/node/node.h"

enum {
	FRAME_BYTES = 16384,
	REWINDS_BURST = 4,
	DOUBLINGS_MAX = 3,     /* of a turn */
	HEAD_START_MS = 60000, /* of the links that we dialled: a liar can fill all other places */
};

static void restart_intake(const struct core *core, struct link *link)
{
	intake_restart(&link->feed.intake, trust_differs(core, link) ? 0 : core->view.version);
}

/* ---- sending */

void feeds_link_up(struct core *core, struct link *link)
{
	link->feed.cursor = link->has_version;
	link->feed.ask_at = instant_never();
	link->feed.copy_at = core->out.now;
	link->feed.offer |= trust_differs(core, link);
	restart_intake(core, link);
}

void feeds_send(struct core *core, struct link *link)
{
	struct message *message;
	bool offer = link->feed.offer;

	if (!feeds_pending(core, link))
		return;
	message = out_alloc(&core->out, sizeof(*message));
	message->type = MESSAGE_FEED;
	ledger_feed_next(&core->view, offer ? 0 : link->feed.cursor, 0, FRAME_BYTES,
			 &core->out.arena, &message->feed);
	link_send(link, message, &core->out);
	link->feed.offer = false;
	if (offer && link->feed.cursor >= core->view.version)
		return;
	link->feed.cursor = message->feed.cursor;
	link->feed.paused = !message->feed.complete && !link->feed.asked;
	if (message->feed.complete) {
		link->has_version = core->view.version;
		link->feed.asked = false;
	}
}

/* The neighbour's own word: a false one withholds rows from that neighbour alone. */
static void learn_version(struct core *core, struct link *link, uint64_t version)
{
	if (version <= link->has_version)
		return;
	link->has_version = link->feed.cursor = version;
	link->feed.paused = false;
	link_touch(link, core->out.now);
}

static void grant_request(struct core *core, struct link *link, const struct feed *feed)
{
	/* An honest neighbour asks again when our PINGs still show more than it has. */
	if (feed->after < link->feed.cursor &&
	    !pace_admit(&link->feed.rewinds_paced, REWINDS_BURST, core->out.now))
		return;
	link->has_version = feed->upto;
	link->feed.cursor = feed->after;
	link->feed.paused = false;
	link->feed.asked = feeds_pending(core, link);
	link->flush_at = core->out.now;
}

/* ---- asking */

static void send_request(struct core *core, struct link *link)
{
	struct message *message = out_alloc(&core->out, sizeof(*message));

	message->type = MESSAGE_FEED;
	message->feed = (struct feed){ .after = intake_wants(&link->feed.intake, &core->view),
				       .upto = core->view.version,
				       .want = true };
	link->feed.ask_at = instant_never();
	link_send(link, message, &core->out);
}

static void need_rows(struct core *core, struct link *link)
{
	if (instant_is_never(link->feed.ask_at))
		link->feed.ask_at = core->out.now;
}

/* From the same neighbour, so that a liar pays for it. False: one is requested already. */
static bool need_copy(struct core *core, struct link *link)
{
	struct link_feed *state = &link->feed;
	int64_t wait_ms = (int64_t)FEEDS_COPY_FIRST_MS << state->n_copies;

	if (core->feeds.source == link->id ||
	    (state->intake.full && !instant_is_never(state->ask_at)))
		return false;
	intake_restart(&state->intake, 0);
	state->ask_at = instant_after(state->copy_at, core->out.now) ? state->copy_at
								     : core->out.now;
	if (wait_ms < FEEDS_COPY_MAX_MS)
		state->n_copies++;
	else
		wait_ms = FEEDS_COPY_MAX_MS;
	state->copy_at = instant_add_ms(state->ask_at, wait_ms);
	return true;
}

static void give_turn(struct core *core, struct link *link)
{
	core->feeds.source = link->id;
	core->feeds.turn_until =
		instant_add_ms(core->out.now, (int64_t)FEEDS_TURN_MS << link->feed.n_turns_lost);
	send_request(core, link);
}

static void end_turn(struct core *core, struct link *link)
{
	restart_intake(core, link);
	if (core->feeds.source == link->id)
		core->feeds.source = 0;
}

/* The source comes last: else it could renew its own turn. */
static struct instant place_in_line(const struct core *core, const struct link *link)
{
	if (link->id == core->feeds.source)
		return instant_never();
	return instant_add_ms(link->feed.ask_at, link->dialled ? 0 : HEAD_START_MS);
}

void feeds_run(struct core *core)
{
	struct link *source = NULL, *next = NULL;

	for (size_t i = 0; i < core->links.n; i++) {
		struct link *link = core->links.items[i];

		if (link->id == core->feeds.source && link->state != LINK_UP)
			end_turn(core, link);
		if (link->id == core->feeds.source)
			source = link;
		if (link->state != LINK_UP || !instant_reached(core->out.now, link->feed.ask_at))
			continue;
		/* A neighbour with nothing newer only learns our version, without a turn. */
		if (link->has_version <= core->view.version && !link->feed.intake.full)
			send_request(core, link);
		else if ((!next ||
			  instant_after(place_in_line(core, next), place_in_line(core, link))) &&
			 trust_admits(core, link))
			next = link;
	}
	if (!source)
		core->feeds.source = 0;
	if (!next || (source && !instant_reached(core->out.now, core->feeds.turn_until)))
		return;
	if (source && source != next) {
		if (source->feed.n_turns_lost < DOUBLINGS_MAX)
			source->feed.n_turns_lost++;
		end_turn(core, source);
		need_rows(core, source);
	}
	give_turn(core, next);
}

static struct instant if_ahead(const struct core *core, struct instant at)
{
	return instant_after(at, core->out.now) ? at : instant_never();
}

struct instant feeds_deadline(const struct core *core)
{
	struct instant at = if_ahead(core, core->trust.alone_at);

	if (core->feeds.source)
		at = instant_min(at, if_ahead(core, core->feeds.turn_until));
	for (size_t i = 0; i < core->links.n; i++)
		at = instant_min(at, if_ahead(core, core->links.items[i]->feed.ask_at));
	return at;
}

void feeds_ping(struct core *core, struct link *link, const struct ping *ping)
{
	learn_version(core, link, ping->ledger_version);
	trust_ping(core, link, ping);
	if (core->view.version > 0 && ping->ledger_version == core->view.version &&
	    ping->ledger_digest != core->view.digest && !trust_differs(core, link) &&
	    GUARD(keeper_yields_at_fork, !ledger_is_keeper(&core->view, &link->uid)) &&
	    need_copy(core, link))
		out_trace(&core->out, TRACE_PEER,
			  "%s has a different ledger with the same version %llu -> "
			  "full copy requested",
			  link->name, (unsigned long long)ping->ledger_version);
	if (link_differed(&link->ledger_behind_since, ping->ledger_version > core->view.version,
			  core->out.now, core->crowd.slack_ms)) {
		link->ledger_behind_since = core->out.now;
		need_rows(core, link);
	}
}

/* ---- receiving */

static void shun_forger(struct core *core, struct link *link)
{
	core->out.counters[METRIC_LEDGER_ROWS_REFUSED]++;
	link_shun(&core->links, link, "a forged ledger", &core->out);
}

/* True: the view is a newer one now. */
static bool take_feed(struct core *core, struct link *link, const struct feed *feed)
{
	enum intake_result result = intake_feed(&link->feed.intake, &core->view, feed);

	if (result != INTAKE_MORE && result != INTAKE_GAP)
		end_turn(core, link);
	switch (result) {
	case INTAKE_MORE:
		if (!core->feeds.source)
			give_turn(core, link);
		link->feed.ask_at = instant_never();
		break;
	case INTAKE_SHOWN:
		if (!MUTANT(keeper_outlives_term))
			keeper_stop(core->keeper, &core->out);
		return true;
	case INTAKE_OLD:
		if (!feed->complete)
			need_rows(core, link);
		break;
	case INTAKE_GAP:
		need_rows(core, link);
		break;
	case INTAKE_FALSE:
		core->out.counters[METRIC_FALSE_LEDGER_COPIES]++;
		out_trace(&core->out, TRACE_PEER,
			  "%s sent ledger rows that do not match their root -> full copy requested",
			  link->name);
		(void)need_copy(core, link);
		break;
	case INTAKE_BEHIND:
		(void)need_copy(core, link);
		break;
	case INTAKE_REFUSED:
		core->out.counters[METRIC_LEDGER_ROWS_REFUSED]++;
		out_trace(&core->out, TRACE_PEER, "%s sent invalid ledger rows -> link closed",
			  link->name);
		link_bye(link, BYE_PROTOCOL, "invalid ledger rows", &core->out);
		break;
	case INTAKE_FORGED:
		shun_forger(core, link);
		break;
	}
	return false;
}

/* The keeper learns nothing from gossip. But its own signature under a version that its log lacks
 * proves that the log went back (protocol.md 3.2). The rows do not matter for that. */
static void hold_against_own(struct core *core, struct link *link, const struct feed *feed)
{
	const struct ledger *view = &core->view;

	end_turn(core, link);
	if (feed->upto < view->version ||
	    (feed->upto == view->version && hash_eq(&feed->root, &view->root)))
		return;
	if (!ledger_verify(&view->config, feed)) {
		shun_forger(core, link);
		return;
	}
	core->replica_hooks->store_went_back(core->top, link->name, feed->upto);
	if (feed->upto == view->version)
		(void)need_copy(core, link);
	need_rows(core, link);
}

const char *feeds_why_foreign(struct core *core, const struct ledger_config *config)
{
	const struct uuid *cluster = core_in_cluster(core) ? &core->cluster
							   : platform_cluster(core);
	char ours[TEXT_PREFIX_MAX], theirs[TEXT_PREFIX_MAX];

	if (adopt_is_pending(core))
		cluster = &core->settings.adopted;
	if (cluster && !uuid_eq(&config->cluster, cluster))
		return "its ledger belongs to another cluster";
	if (config->block_len != BLOCK_LEN)
		return out_text(&core->out,
				"its ledger has /%u blocks, this agent supports only /%u",
				config->block_len, BLOCK_LEN);
	if (config->range.ip == core->settings.range.ip)
		return NULL;
	text_prefix(ours, core->settings.range.ip, core->settings.range.len);
	text_prefix(theirs, config->range.ip, config->range.len);
	return out_text(&core->out,
			"its ledger has --range %s, ours has %s: start both with the same --range",
			theirs, ours);
}

/* False: the link was closed. */
static bool check_config(struct core *core, struct link *link, const struct ledger_config *config)
{
	const char *foreign = feeds_why_foreign(core, config);
	bool same_key = sign_pk_eq(&link->feed.shows, &config->term_pk);

	if (foreign)
		link_bye(link, BYE_CLUSTER_MISMATCH, foreign, &core->out);
	else if (!trust_offered(core, link, config))
		shun_forger(core, link);
	if (link->state != LINK_UP)
		return false;
	trust_shown(core, link, &config->term_pk);
	if (!GUARD(one_key_a_transfer, same_key || config->term == 1))
		end_turn(core, link);
	return true;
}

static bool backs_off(const struct core *core, const struct link *link)
{
	return !instant_is_never(if_ahead(core, link->feed.ask_at));
}

/* A signature never expires: an old version would take a restarted agent's routes back. */
static bool is_before_restart(const struct core *core, uint64_t version)
{
	return core_in_cluster(core) && core->view.version == 0 &&
	       version < core->trust.least_version;
}

bool feeds_receive(struct core *core, struct link *link, const struct feed *feed)
{
	bool may_hold = core->feeds.source == 0 || core->feeds.source == link->id;

	if (feed->want) {
		grant_request(core, link, feed);
		return false;
	}
	if (feed->rows.config && !check_config(core, link, feed->rows.config))
		return false;
	learn_version(core, link, feed->upto);
	if (keeper_is_active(core->keeper) && !trust_differs(core, link))
		hold_against_own(core, link, feed);
	else if (is_before_restart(core, feed->upto))
		end_turn(core, link);
	else if ((feed->complete || may_hold) && !backs_off(core, link) && trust_admits(core, link))
		return take_feed(core, link, feed);
	else
		need_rows(core, link);
	return false;
}

void feeds_view_changed(struct core *core)
{
	for (size_t i = 0; i < core->links.n; i++) {
		struct link *link = core->links.items[i];

		if (link->state != LINK_UP)
			continue;
		if (link->feed.intake.full || link->feed.intake.upto <= core->view.version)
			end_turn(core, link);
		if (feeds_pending(core, link) && !crowd_is_quiet(core, link))
			link_touch(link, core->out.now);
	}
}
