/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures the loss on the way to a peer (protocol.md 2.13). We send trains of tiny beacons. The
 * peer counts them, and reports the count when the next train begins. No timeout is involved, so
 * neither a stalled agent nor delay, jitter or loss on the way back looks like loss.
 *
 * The verdict is a CUSUM test (Page 1954). Each lost beacon raises a score, and each sent one
 * lowers it. The top means lossy, and zero means healthy. In between, long trains follow each other
 * quickly, so a path is expensive only while it is in doubt.
 */
#include "core/route/private.h"

#include "base/vec.h"

enum {
	/* A loss of 5 % hits one of the beacons of 50 s in 997 of 1,000 cases. */
	IDLE_TRAIN = 9,
	FAST_TRAIN = 25,
	FAST_MS = 250,
	FAST_PATHS_MAX = 15,
	UNREPORTED_MAX = 16, /* trains; then the peer is away, and haste is useless */

	/* The score rises above 2 % of loss. At 0.5 %, one loss in ten million leads to the top. */
	WEIGHT = 50,
	WEIGHT_LOSSY = 100, /* a fault ends only below 1 %, so that it does not flap */
	SCORE_TOP = 9 * WEIGHT,
	/* These two keep one short outage, such as the change of a route, from being a fault. */
	LOST_PER_REPORT_MAX = 3,
	REPORTS_MIN = 14,
	/* After the loss of a whole train the score does not fall for so long. The outages of a
	 * flapping link then add up. */
	HOLD_MS = 8000,

	WINDOW = 1000, /* beacons, of which the rate is computed */
};

/* ---- the sender */

static void choose_pace(const struct route_ctx *ctx, struct path_loss *loss)
{
	const struct paths *paths = &ctx->paths;
	bool in_doubt = loss->named ? loss->score < SCORE_TOP - IDLE_TRAIN : loss->score > 0;
	size_t n_fast = 0;

	in_doubt |= !instant_reached(ctx->out->now, loss->held_until);
	loss->fast = false;
	if (!in_doubt || loss->n_unreported >= UNREPORTED_MAX)
		return;
	for (size_t i = 0; i < paths->n; i++)
		n_fast += paths->items[i].loss.fast;
	loss->fast = n_fast < FAST_PATHS_MAX;
}

void path_loss_doubt(struct route_ctx *ctx, struct path_loss *loss)
{
	/* The last train may be from before a repair. A young count stays, so that a stream of
	 * requests cannot prevent every report. */
	if (!loss->fast || loss->n_sent > 2 * FAST_TRAIN)
		loss->n_sent = loss->reported = 0;
	if (loss->fast)
		return;
	loss->score = loss->named ? SCORE_TOP - WEIGHT : 3 * WEIGHT;
	loss->fast = true;
	loss->due = instant_add_ms(ctx->out->now, FAST_MS);
}

void path_loss_doubt_large(struct route_ctx *ctx, struct path_loss *loss)
{
	if (loss->large)
		return;
	loss->score = loss->score ?: WEIGHT;
	loss->first_large = loss->n_sent;
	loss->large = true;
	loss->due = ctx->out->now;
}

/* Near 2 % of loss the score neither rises nor falls, so the wait has a bound. */
bool path_loss_is_decided(const struct path_loss *loss)
{
	return loss->score == 0 || loss->named || loss->n_reports >= 2 * REPORTS_MIN;
}

void path_loss_send(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	struct path_loss *loss = &path->loss;
	struct datagram train = { DATAGRAM_BEACON };

	/* Large trains end in an MTU hole, and what they have lost there is no loss. */
	if (loss->large &&
	    (path->mtu || (loss->n_unreported >= UNREPORTED_MAX && !loss->named && path->n_odd))) {
		loss->n_sent = loss->reported = 0;
		loss->large = false;
	}
	loss->large &= loss->score > 0;
	/* A new token makes the peer begin a new count. */
	if (loss->n_sent == 0) {
		loss->token = ends->token + (uint64_t)ctx->out->now.ms;
		loss->first_large = 0;
	}
	choose_pace(ctx, loss);
	train.stamp_us = loss->n_sent;
	train.token = loss->token;
	/* Large trains are no longer than TCP's first burst. */
	train.size = loss->large ? ends->full : 0;
	train.repeats = (loss->fast && !loss->large ? FAST_TRAIN : IDLE_TRAIN) - 1;
	path_ends_send(ctx, ends, train);
	loss->n_sent += train.repeats + 1U;
	loss->due = instant_add_ms(ctx->out->now, loss->fast ? FAST_MS : PATH_TRAIN_MS);
	/* Rounds are rare with jumbo frames, so a cut shows here first. */
	if (++loss->n_unreported == 3 && !path->in_round)
		path->due = ctx->out->now;
}

static void add_to_rate(struct loss_rate *rate, uint32_t sent, uint32_t lost)
{
	if (rate->sent > WINDOW)
		*rate = (struct loss_rate){ rate->sent / 2, rate->lost / 2 };
	rate->sent += sent;
	rate->lost += lost;
}

/* The first lost beacon of a new path must not read as 10 %. */
uint8_t path_loss_percent(const struct path_loss *loss)
{
	struct loss_rate rate = loss->named ? loss->episode : loss->usual;
	uint32_t sent = rate.sent > WINDOW / 8 ? rate.sent : WINDOW / 8;

	return (uint8_t)((100 * rate.lost + sent / 2) / sent);
}

/* Each new figure is flooded to all nodes, so it follows only large changes. */
static void name_loss(struct path_loss *loss)
{
	uint32_t percent = (100 * loss->episode.lost + loss->episode.sent - 1) / loss->episode.sent;

	if (percent > 2U * loss->named || 2 * percent < loss->named)
		loss->named = (uint8_t)percent;
	loss->usual = (struct loss_rate){ 0 };
}

static void count_report(struct path_loss *loss, uint32_t sent, uint32_t lost, bool holds)
{
	uint32_t counted = lost < LOST_PER_REPORT_MAX ? lost : LOST_PER_REPORT_MAX;
	/* The heavier the loss was, the fewer beacons show that it is over. */
	int relief = holds ? 0 : (int)(sent - lost) * (1 + loss->named / 10);
	int score = loss->score + (int)counted * (loss->named ? WEIGHT_LOSSY : WEIGHT) - relief;

	if (loss->score == 0 && lost)
		score += WEIGHT; /* a lucky second must not end the test */
	add_to_rate(&loss->episode, sent, lost);
	add_to_rate(&loss->usual, sent, counted);
	loss->score = score < 0 ? 0 : score < SCORE_TOP ? score : SCORE_TOP;
	if (++loss->n_reports >= REPORTS_MIN && lost && loss->score == SCORE_TOP)
		name_loss(loss);
	if (loss->score == 0) {
		loss->episode = (struct loss_rate){ 0 };
		loss->n_reports = loss->named = 0;
	}
}

void path_loss_reported(struct route_ctx *ctx, struct path *path, const struct datagram *report)
{
	struct path_loss *loss = &path->loss;
	bool was_fast = loss->fast;

	if (loss->n_sent == 0 || report->token != loss->token || report->stamp_us == loss->reported)
		return;
	loss->reported = report->stamp_us;
	loss->n_unreported = 0;
	/* A full queue favours small packets, but this report shows that large ones can pass. */
	if (loss->large && report->stamp_us >= loss->first_large)
		path->n_small = path->fails = path->n_odd = 0;
	count_report(loss, report->size, report->lost,
		     !instant_reached(ctx->out->now, loss->held_until));
	if (report->lost && report->size != IDLE_TRAIN && report->size != FAST_TRAIN)
		loss->held_until = instant_add_ms(ctx->out->now, HOLD_MS);
	choose_pace(ctx, loss);
	if (loss->fast && !was_fast)
		loss->due = instant_add_ms(ctx->out->now, FAST_MS);
}

/* ---- the receiver */

/* Bad news is sent three times, because the way back may lose packets too. */
static void report_train(struct route_ctx *ctx, const struct heard_train *train, uint32_t sent)
{
	struct datagram report = { DATAGRAM_REPORT, .token = train->token,
				   .stamp_us = train->first + sent, .size = (uint16_t)sent };
	struct path_ends ends;

	if (train->n_heard < sent) {
		report.lost = (uint16_t)(sent - train->n_heard);
		report.repeats = 2;
	}
	if (sent <= WINDOW && path_ends_find(ctx, &ctx->view->blocks[train->block].owner, &ends))
		path_ends_send(ctx, &ends, report);
}

void path_loss_beacon(struct route_ctx *ctx, uint32_t block, const struct datagram *beacon)
{
	struct paths *paths = &ctx->paths;
	size_t at = VEC_LOWER_BOUND(paths->n_trains, i, paths->trains[i].block < block);
	struct heard_train fresh = { beacon->token, block, beacon->stamp_us }, *train;
	uint32_t ahead;

	if (at == paths->n_trains || paths->trains[at].block != block)
		*VEC_INSERT(paths->trains, paths->n_trains, paths->cap_trains, at) = fresh;
	train = &paths->trains[at];
	ahead = fresh.first - train->first;
	if (train->token != fresh.token) {
		*train = fresh;
	} else if (ahead > 0 && ahead <= INT32_MAX) {
		report_train(ctx, train, ahead);
		*train = fresh;
	}
	train->n_heard += beacon->repeats + 1U;
}
