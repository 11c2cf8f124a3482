/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ledger on its way between neighbours (protocol.md 2.5): which rows a link still needs, and
 * what received rows are worth. member/gossip.c decides when a link is flushed.
 *
 * One frame is sent unasked. A transfer of several frames goes on only when the receiver asks, and
 * it gives that turn to one neighbour at a time: rows that no root has judged yet are held once.
 */
#include "core/replica/private.h"

#include "base/text.h"
#include "core/api/ratelimit.h"

enum {
	FRAME_BYTES = 16384,
	REWINDS_BURST = 4,
	DOUBLINGS_MAX = 3,     /* of a turn */
	HEAD_START_MS = 60000, /* of the links that we dialled: a liar can fill all other places */
};

static void restart_receiver(const struct replica_ctx *ctx, struct link *link)
{
	receiver_restart(&link->feed.receiver, trust_differs(ctx, link) ? 0 : ctx->view->version);
}

/* ---- sending */

void feeds_link_up(struct replica_ctx *ctx, struct link *link)
{
	link->feed.cursor = link->has_version;
	link->feed.ask_at = instant_never();
	link->feed.copy_at = ctx->out->now;
	link->feed.offer |= trust_differs(ctx, link);
	restart_receiver(ctx, link);
}

void feeds_send(struct replica_ctx *ctx, struct link *link)
{
	struct message *message;
	bool offer = link->feed.offer;

	if (!feeds_pending(ctx->member, link))
		return;
	message = out_alloc(ctx->out, sizeof(*message));
	message->type = MESSAGE_FEED;
	ledger_feed_next(ctx->view, offer ? 0 : link->feed.cursor, 0, FRAME_BYTES, &ctx->out->arena,
			 &message->feed);
	link_send(link, message, ctx->out);
	link->feed.offer = false;
	if (offer && link->feed.cursor >= ctx->view->version)
		return;
	link->feed.cursor = message->feed.cursor;
	link->feed.paused = !message->feed.complete && !link->feed.asked;
	if (message->feed.complete) {
		link->has_version = ctx->view->version;
		link->feed.asked = false;
	}
}

/* The neighbour's own word: a false one withholds rows from that neighbour alone. */
static void learn_version(struct replica_ctx *ctx, struct link *link, uint64_t version)
{
	if (version <= link->has_version)
		return;
	link->has_version = link->feed.cursor = version;
	link->feed.paused = false;
	link_touch(link, ctx->out->now);
}

static void grant_request(struct replica_ctx *ctx, struct link *link, const struct feed *feed)
{
	/* An honest neighbour asks again when our PINGs still show more than it has. */
	if (feed->after < link->feed.cursor &&
	    !pace_admit(&link->feed.rewinds_paced, REWINDS_BURST, ctx->out->now))
		return;
	link->has_version = feed->upto;
	link->feed.cursor = feed->after;
	link->feed.paused = false;
	link->feed.asked = feeds_pending(ctx->member, link);
	link->flush_at = ctx->out->now;
}

/* ---- asking */

static void send_request(struct replica_ctx *ctx, struct link *link)
{
	struct message *message = out_alloc(ctx->out, sizeof(*message));

	message->type = MESSAGE_FEED;
	message->feed = (struct feed){ .after = receiver_wants(&link->feed.receiver, ctx->view),
				       .upto = ctx->view->version,
				       .want = true };
	link->feed.ask_at = instant_never();
	link_send(link, message, ctx->out);
}

static void need_rows(struct replica_ctx *ctx, struct link *link)
{
	if (instant_is_never(link->feed.ask_at))
		link->feed.ask_at = ctx->out->now;
}

/* From the same neighbour, so that a liar pays for it. False: one is requested already. */
static bool need_copy(struct replica_ctx *ctx, struct link *link)
{
	struct link_feed *state = &link->feed;
	int64_t wait_ms = (int64_t)FEEDS_COPY_FIRST_MS << state->n_copies;

	if (ctx->feeds.source == link->id ||
	    (state->receiver.full && !instant_is_never(state->ask_at)))
		return false;
	receiver_restart(&state->receiver, 0);
	state->ask_at = instant_after(state->copy_at, ctx->out->now) ? state->copy_at
								     : ctx->out->now;
	if (wait_ms < FEEDS_COPY_MAX_MS)
		state->n_copies++;
	else
		wait_ms = FEEDS_COPY_MAX_MS;
	state->copy_at = instant_add_ms(state->ask_at, wait_ms);
	return true;
}

static void give_turn(struct replica_ctx *ctx, struct link *link)
{
	ctx->feeds.source = link->id;
	ctx->feeds.turn_until =
		instant_add_ms(ctx->out->now, (int64_t)FEEDS_TURN_MS << link->feed.n_turns_lost);
	send_request(ctx, link);
}

static void end_turn(struct replica_ctx *ctx, struct link *link)
{
	restart_receiver(ctx, link);
	if (ctx->feeds.source == link->id)
		ctx->feeds.source = 0;
}

/* The source comes last: else it could renew its own turn. */
static struct instant place_in_line(const struct replica_ctx *ctx, const struct link *link)
{
	if (link->id == ctx->feeds.source)
		return instant_never();
	return instant_add_ms(link->feed.ask_at, link->dialled ? 0 : HEAD_START_MS);
}

void feeds_run(struct replica_ctx *ctx)
{
	struct link *source = NULL, *next = NULL;

	for (size_t i = 0; i < ctx->links->n; i++) {
		struct link *link = ctx->links->items[i];

		if (link->id == ctx->feeds.source && link->state != LINK_UP)
			end_turn(ctx, link);
		if (link->id == ctx->feeds.source)
			source = link;
		if (link->state != LINK_UP || !instant_reached(ctx->out->now, link->feed.ask_at))
			continue;
		/* A neighbour with nothing newer only learns our version, without a turn. */
		if (link->has_version <= ctx->view->version && !link->feed.receiver.full)
			send_request(ctx, link);
		else if ((!next ||
			  instant_after(place_in_line(ctx, next), place_in_line(ctx, link))) &&
			 trust_admits(ctx, link))
			next = link;
	}
	if (!source)
		ctx->feeds.source = 0;
	if (!next || (source && !instant_reached(ctx->out->now, ctx->feeds.turn_until)))
		return;
	if (source && source != next) {
		if (source->feed.n_turns_lost < DOUBLINGS_MAX)
			source->feed.n_turns_lost++;
		end_turn(ctx, source);
		need_rows(ctx, source);
	}
	give_turn(ctx, next);
}

static struct instant if_ahead(const struct replica_ctx *ctx, struct instant at)
{
	return instant_after(at, ctx->out->now) ? at : instant_never();
}

struct instant feeds_deadline(const struct replica_ctx *ctx)
{
	struct instant at = if_ahead(ctx, ctx->trust.alone_at);

	if (ctx->feeds.source)
		at = instant_min(at, if_ahead(ctx, ctx->feeds.turn_until));
	for (size_t i = 0; i < ctx->links->n; i++)
		at = instant_min(at, if_ahead(ctx, ctx->links->items[i]->feed.ask_at));
	return at;
}

void feeds_ping(struct replica_ctx *ctx, struct link *link, const struct ping *ping)
{
	learn_version(ctx, link, ping->ledger_version);
	trust_ping(ctx, link, ping);
	if (ctx->view->version > 0 && ping->ledger_version == ctx->view->version &&
	    ping->ledger_digest != ctx->view->digest && !trust_differs(ctx, link) &&
	    GUARD(leader_yields_at_fork, !ledger_is_leader(ctx->view, &link->uid)) &&
	    need_copy(ctx, link))
		out_trace(ctx->out, TRACE_PEER,
			  "%s has a different ledger with the same version %llu -> "
			  "full copy requested",
			  link->name, (unsigned long long)ping->ledger_version);
	if (link_differed(&link->ledger_behind_since, ping->ledger_version > ctx->view->version,
			  ctx->out->now, ctx->crowd->slack_ms)) {
		link->ledger_behind_since = ctx->out->now;
		need_rows(ctx, link);
	}
}

/* ---- receiving */

static void shun_forger(struct replica_ctx *ctx, struct link *link)
{
	ctx->out->counters[METRIC_LEDGER_ROWS_REFUSED]++;
	link_shun(ctx->links, link, "a forged ledger", ctx->out);
}

/* True: the view is a newer one now. */
static bool take_feed(struct replica_ctx *ctx, struct link *link, const struct feed *feed)
{
	enum receiver_result result = receiver_feed(&link->feed.receiver, ctx->view, feed);

	if (result != RECEIVER_MORE && result != RECEIVER_GAP)
		end_turn(ctx, link);
	switch (result) {
	case RECEIVER_MORE:
		if (!ctx->feeds.source)
			give_turn(ctx, link);
		link->feed.ask_at = instant_never();
		break;
	case RECEIVER_SHOWN:
		if (!MUTANT(leader_outlives_term))
			leader_stop(ctx->node->leader, ctx->out);
		return true;
	case RECEIVER_OLD:
		if (!feed->complete)
			need_rows(ctx, link);
		break;
	case RECEIVER_GAP:
		need_rows(ctx, link);
		break;
	case RECEIVER_FALSE:
		ctx->out->counters[METRIC_FALSE_LEDGER_COPIES]++;
		out_trace(ctx->out, TRACE_PEER,
			  "%s sent ledger rows that do not match their root -> full copy requested",
			  link->name);
		(void)need_copy(ctx, link);
		break;
	case RECEIVER_BEHIND:
		(void)need_copy(ctx, link);
		break;
	case RECEIVER_REFUSED:
		ctx->out->counters[METRIC_LEDGER_ROWS_REFUSED]++;
		out_trace(ctx->out, TRACE_PEER, "%s sent invalid ledger rows -> link closed",
			  link->name);
		link_bye(link, BYE_PROTOCOL, "invalid ledger rows", ctx->out);
		break;
	case RECEIVER_FORGED:
		shun_forger(ctx, link);
		break;
	}
	return false;
}

/* The leader learns nothing from gossip. But its own signature under a version that its log lacks
 * proves that the log went back (protocol.md 3.2). The rows do not matter for that. */
static void hold_against_own(struct replica_ctx *ctx, struct link *link, const struct feed *feed)
{
	const struct ledger *view = ctx->view;

	end_turn(ctx, link);
	if (feed->upto < view->version ||
	    (feed->upto == view->version && hash_eq(&feed->root, &view->root)))
		return;
	if (!ledger_verify(&view->config, feed)) {
		shun_forger(ctx, link);
		return;
	}
	ctx->hooks->store_went_back(ctx->top, link->name, feed->upto);
	if (feed->upto == view->version)
		(void)need_copy(ctx, link);
	need_rows(ctx, link);
}

const char *feeds_why_foreign(struct replica_ctx *ctx, const struct ledger_config *config)
{
	const struct uuid *cluster = core_in_cluster(ctx->node) ? &ctx->node->cluster
								: platform_cluster(ctx->node);
	char ours[TEXT_PREFIX_MAX], theirs[TEXT_PREFIX_MAX];

	if (adopt_is_pending(ctx->member))
		cluster = &ctx->settings->adopted;
	if (cluster && !uuid_eq(&config->cluster, cluster))
		return "its ledger belongs to another cluster";
	if (config->block_len != BLOCK_LEN)
		return out_text(ctx->out, "its ledger has /%u blocks, this agent supports only /%u",
				config->block_len, BLOCK_LEN);
	if (config->range.ip == ctx->settings->range.ip)
		return NULL;
	text_prefix(ours, ctx->settings->range.ip, ctx->settings->range.len);
	text_prefix(theirs, config->range.ip, config->range.len);
	return out_text(ctx->out,
			"its ledger has --range %s, ours has %s: start both with the same --range",
			theirs, ours);
}

/* False: the link was closed. */
static bool check_config(struct replica_ctx *ctx, struct link *link,
			 const struct ledger_config *config)
{
	const char *foreign = feeds_why_foreign(ctx, config);
	bool same_key = sign_pk_eq(&link->feed.shows, &config->term_pk);

	if (foreign)
		link_bye(link, BYE_CLUSTER_MISMATCH, foreign, ctx->out);
	else if (!trust_offered(ctx, link, config))
		shun_forger(ctx, link);
	if (link->state != LINK_UP)
		return false;
	trust_shown(ctx, link, &config->term_pk);
	if (!GUARD(one_key_a_transfer, same_key || config->term == 1))
		end_turn(ctx, link);
	return true;
}

static bool backs_off(const struct replica_ctx *ctx, const struct link *link)
{
	return !instant_is_never(if_ahead(ctx, link->feed.ask_at));
}

/* A signature never expires: an old version would take a restarted agent's routes back. */
static bool is_before_restart(const struct replica_ctx *ctx, uint64_t version)
{
	return core_in_cluster(ctx->node) && ctx->view->version == 0 &&
	       version < ctx->trust.least_version;
}

bool feeds_receive(struct replica_ctx *ctx, struct link *link, const struct feed *feed)
{
	bool may_hold = ctx->feeds.source == 0 || ctx->feeds.source == link->id;

	if (feed->want) {
		grant_request(ctx, link, feed);
		return false;
	}
	if (feed->rows.config && !check_config(ctx, link, feed->rows.config))
		return false;
	learn_version(ctx, link, feed->upto);
	if (leader_is_active(ctx->node->leader) && !trust_differs(ctx, link))
		hold_against_own(ctx, link, feed);
	else if (is_before_restart(ctx, feed->upto))
		end_turn(ctx, link);
	else if ((feed->complete || may_hold) && !backs_off(ctx, link) && trust_admits(ctx, link))
		return take_feed(ctx, link, feed);
	else
		need_rows(ctx, link);
	return false;
}

void feeds_view_changed(struct replica_ctx *ctx)
{
	for (size_t i = 0; i < ctx->links->n; i++) {
		struct link *link = ctx->links->items[i];

		if (link->state != LINK_UP)
			continue;
		if (link->feed.receiver.full || link->feed.receiver.upto <= ctx->view->version)
			end_turn(ctx, link);
		if (feeds_pending(ctx->member, link) && !crowd_is_quiet(ctx->member, link))
			link_touch(link, ctx->out->now);
	}
}
