/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Derives a path's packet loss, round-trip time and MTU from its probe results.
 *
 * There are two measures of loss. Round-trip loss is taken over a window of the last HISTORY_WINDOW
 * probes, and is used to choose a path. Loss towards the peer is reported to users, and is tested
 * with a score that rises with each lost probe and falls with each delivered one. The path is
 * reported as lossy when the score reaches SCORE_TOP, and as healthy when it returns to zero.
 *
 * Most probes are small, and some are large to test the MTU. If large probes keep failing while
 * small ones pass, we search for the largest size that gets through.
 */
#include "core/route/history.h"

enum {
	TIMEOUT_MIN_MS = 100,
	OUTAGE_PROBES = 3,
	HOLD_MS = 9000,

	/* A lost probe adds this much to the score and a delivered probe subtracts 1, so the score
	 * rises when loss exceeds 2%. False alarms are rare: at 0.5% loss, only one lost probe in
	 * ten million takes the score to SCORE_TOP. */
	WEIGHT = 50,
	/* The weight once the path is reported as lossy. Loss must then fall below 1.5% to clear
	 * the fault, which prevents flapping. A line that always loses 1% still gets well. */
	WEIGHT_LOSSY = 66,
	SCORE_TOP = 9 * WEIGHT,
	GRAVE_SCORE = 6 * WEIGHT, /* at 1% loss, one doubt in thirty comes this far */
	/* Loss must last this long to be reported, so that one short outage, as during a route
	 * change, is not a fault. */
	EPISODE_MIN_MS = 3500,
	RATE_WINDOW = 1000,
	NEWS_AFTER = 8,

	LARGE_EVERY = 9,
	ETHERNET_MTU = 1500,
	LARGE_DOUBTFUL = 16,
	LARGE_PER_SMALL = 5, /* the number of large probes per small one during an MTU search */
	SEARCH_AFTER = 10,
	/* The MTU search ends after this many large probes were lost without progress, which is
	 * enough to try each size three times. */
	SEARCH_PATIENCE = 36,
	QUEUED_US = 50000,
};

static uint8_t count_up(uint8_t n, uint8_t most)
{
	return n < most ? n + 1 : most;
}

static bool is_after(uint32_t number, uint32_t other)
{
	return (int32_t)(number - other) > 0;
}

static unsigned count_lost(const struct path_history *history)
{
	return (unsigned)(__builtin_popcountll(history->lost[0]) +
			  __builtin_popcountll(history->lost[1]));
}

/* ---- loss on the way to the peer */

static void add_to_rate(struct loss_rate *rate, bool is_lost)
{
	if (rate->sent > RATE_WINDOW)
		*rate = (struct loss_rate){ rate->sent / 2, rate->lost / 2 };
	rate->sent++;
	rate->lost += is_lost;
}

/* Updates the reported loss percentage. Each new value is flooded to all nodes, so it changes only
 * when the loss doubles or halves. */
static void name_loss(struct history_outward *outward)
{
	struct loss_rate rate = outward->episode;
	uint32_t percent = (100 * rate.lost + rate.sent - 1) / rate.sent;

	if (percent > 2U * outward->named || 2 * percent < outward->named)
		outward->named = (uint8_t)percent;
	outward->usual = (struct loss_rate){ 0 };
}

static void count_outward(struct history_outward *outward, bool is_lost, struct instant now)
{
	add_to_rate(&outward->episode, is_lost);
	add_to_rate(&outward->usual, is_lost && outward->score < SCORE_TOP);
	if (is_lost)
		outward->score += outward->named ? WEIGHT_LOSSY : WEIGHT;
	else /* the heavier the loss was, the fewer probes are needed to clear it */
		outward->score -= 1 + outward->named / 10;
	if (is_lost)
		outward->lost_at = now;
	/* Do not clear a reported fault until nine seconds (HOLD_MS) after the last loss, so that
	 * some probes have passed at the normal rate. We probe fast while the score is falling, and
	 * that can hide the fault: if the peer shares its MAC address with another machine, its
	 * frequent answers keep the Ethernet switch pointing at the right port. */
	if (outward->score <= 0 && outward->named &&
	    instant_diff_ms(now, outward->lost_at) < HOLD_MS)
		outward->score = 0;
	else if (outward->score <= 0)
		*outward = (struct history_outward){ .usual = outward->usual };
	if (outward->score > GRAVE_SCORE && !outward->is_grave) {
		outward->is_grave = true;
		/* A doubt that nobody could afford to pursue must not make an outage look long. */
		if (instant_diff_ms(now, outward->since) > HOLD_MS)
			outward->since = now;
	}
	if (outward->score < SCORE_TOP)
		return;
	outward->score = SCORE_TOP;
	if (instant_diff_ms(now, outward->since) >= EPISODE_MIN_MS)
		name_loss(outward);
}

void history_doubt(struct path_history *history, struct instant now)
{
	struct history_outward *outward = &history->outward;

	if (history_doubts_loss(history))
		return;
	if (!outward->named)
		outward->since = now;
	outward->score = outward->named ? SCORE_TOP - WEIGHT : 2 * WEIGHT;
}

bool history_doubts_loss(const struct path_history *history)
{
	enum { LUCKY_PROBES = 4 };
	const struct history_outward *outward = &history->outward;

	return outward->score > 0 && (!outward->named || outward->score < SCORE_TOP - LUCKY_PROBES);
}

bool history_nears_verdict(const struct path_history *history)
{
	const struct history_outward *outward = &history->outward;

	if (!history_doubts_loss(history))
		return false;
	if (!outward->named)
		return outward->is_grave;
	/* At the named loss, less than half of all streaks are this long. */
	return history->n_answered_in_row * outward->named >= 75;
}

/* Returns the percentage of loss towards the peer. The divisor is at least HISTORY_WINDOW, so that
 * one lost probe among the first ten does not show as 10% loss. */
uint8_t history_outward_percent(const struct path_history *history)
{
	const struct history_outward *outward = &history->outward;
	struct loss_rate rate = outward->named ? outward->episode : outward->usual;
	uint32_t sent = rate.sent > HISTORY_WINDOW ? rate.sent : HISTORY_WINDOW;

	return (uint8_t)((100 * rate.lost + sent / 2) / sent);
}

/* ---- round-trip loss */

enum outcome { ANSWERED, LOST_THERE, LOST_BACK };

static void add_outcome(struct path_history *history, enum outcome outcome, struct instant now)
{
	bool is_lost = outcome != ANSWERED;

	/* A lost probe starts a period of fast probing, to find out whether the path is lossy. So
	 * does a lost answer after a run of successes. Only the peer can measure loss in that
	 * direction, and our probes then carry the flag `in_doubt`, which makes the peer probe
	 * faster too. */
	if (is_lost && !history->outward.named &&
	    (outcome == LOST_THERE || history->n_answered_in_row >= NEWS_AFTER))
		history_doubt(history, now);
	count_outward(&history->outward, outcome == LOST_THERE, now);
	history->lost[1] = history->lost[1] << 1 | history->lost[0] >> 63;
	history->lost[0] = history->lost[0] << 1 | is_lost;
	history->n_outcomes = count_up(history->n_outcomes, HISTORY_WINDOW);
	history->n_answered_in_row = is_lost ? 0
					     : count_up(history->n_answered_in_row, HISTORY_WINDOW);
}

static unsigned square_root(unsigned n)
{
	unsigned root = 0;

	for (unsigned bit = 1U << 15; bit; bit /= 2)
		if ((root + bit) * (root + bit) <= n)
			root += bit;
	return root;
}

/* Computes a confidence interval for the loss rate: the Wilson score interval, at three standard
 * deviations. */
static struct history_loss estimate_loss(unsigned lost, unsigned n)
{
	unsigned variance = n ? 10000 * lost * (n - lost) / n : 0;
	unsigned centre = HISTORY_ALL * lost + 4500, spread = 30 * square_root(variance + 22500);

	return (struct history_loss){ .least = (centre - spread) / (n + 9),
				      .measured = n ? HISTORY_ALL * lost / n : 0,
				      .most = (centre + spread) / (n + 9) };
}

/* Estimates the round-trip loss over the window. If the latest streak of losses or answers differs
 * significantly from that estimate, the streak is used instead, so that an outage or a repair takes
 * effect at once. Even a lossy path has lucky streaks, however, so only the whole window can show
 * zero loss. */
struct history_loss history_loss(const struct path_history *history)
{
	struct history_loss loss = estimate_loss(count_lost(history), history->n_outcomes);
	struct history_loss cut = estimate_loss(history->n_lost_in_row, history->n_lost_in_row);
	struct history_loss whole = estimate_loss(0, history->n_answered_in_row);

	if (history->n_lost_in_row >= OUTAGE_PROBES && cut.least > loss.measured)
		return cut;
	if (whole.most < loss.measured)
		return (struct history_loss){ 0, whole.most, whole.most };
	return loss;
}

bool history_is_patchy(const struct path_history *history)
{
	enum { RUNS_MIN = 6 };

	return __builtin_popcountll(history->lost[0] & ~(history->lost[0] << 1)) +
		       __builtin_popcountll(history->lost[1] & ~(history->lost[1] << 1)) >=
	       RUNS_MIN;
}

/* ---- probe sizes and the MTU search */

/* Returns the size of the next probe. Normally most are small, and one in `every` is large; with
 * jumbo frames that interval grows, to use no more bandwidth. During an MTU search, we try sizes
 * above the largest that has passed, halving the step each time. */
uint16_t history_choose_size(struct path_history *history, uint16_t full)
{
	struct history_sizes *sizes = &history->sizes;
	unsigned every = LARGE_EVERY * (1U + full / ETHERNET_MTU);

	if (sizes->mtu >= full || sizes->passes >= full)
		sizes->mtu = sizes->passes = 0;
	if (!sizes->passes) {
		if (sizes->n_doubtful || sizes->n_held || !sizes->measured)
			every = 2;
		sizes->turn = sizes->turn < every ? sizes->turn + 1 : 1;
		return sizes->turn == 1 ? sizes->mtu ?: full : DATAGRAM_SIZE_MIN;
	}
	if (sizes->turn++ % (LARGE_PER_SMALL + 1) == 0)
		return DATAGRAM_SIZE_MIN;
	sizes->step /= 2;
	if (sizes->step == 0 || sizes->step > full - sizes->passes)
		sizes->step = full - sizes->passes;
	return sizes->passes + sizes->step;
}

static void confirm_mtu(struct path_history *history, uint16_t mtu, struct instant now)
{
	struct history_sizes was = history->sizes;

	history->sizes = (struct history_sizes){ .mtu = mtu, .measured = true, .turn = was.turn };
	if (mtu != was.mtu)
		return;
	history->sizes.n_doubtful = was.n_doubtful ? was.n_doubtful - 1 : 0;
	for (unsigned i = 0; i < was.n_held; i++)
		add_outcome(history, LOST_THERE, now);
}

/* Returns how many large probes must be lost before the MTU search ends. On a lossy path, or one
 * whose long round-trip time suggests a full queue, large probes also fail by chance. We then
 * require more losses, so as not to settle on too low an MTU. */
static unsigned search_patience(const struct path_history *history)
{
	if (history->rtt_us >= QUEUED_US)
		return 8 * SEARCH_PATIENCE;
	return count_lost(history) ? 4 * SEARCH_PATIENCE : SEARCH_PATIENCE;
}

static void count_small_answer(struct path_history *history, struct instant now)
{
	struct history_sizes *sizes = &history->sizes;

	sizes->n_in_vain += sizes->n_recent;
	sizes->n_recent = 0;
	if (!sizes->passes && sizes->n_in_vain >= SEARCH_AFTER)
		sizes->passes = DATAGRAM_SIZE_MIN;
	else if (sizes->passes && sizes->n_in_vain >= search_patience(history))
		confirm_mtu(history, sizes->passes, now);
}

static void count_large_answer(struct path_history *history, uint16_t size, uint16_t full,
			       struct instant now)
{
	struct history_sizes *sizes = &history->sizes;
	uint16_t best = sizes->passes ?: sizes->mtu ?: full;

	if (size >= full) {
		confirm_mtu(history, 0, now);
	} else if (size > best) {
		sizes->passes = size;
		sizes->n_in_vain = 0;
	} else if (size == best && !sizes->passes) {
		confirm_mtu(history, size, now);
	}
}

static void count_large_loss(struct history_sizes *sizes, uint16_t size)
{
	if (!sizes->passes && sizes->mtu && size > sizes->mtu)
		return;
	sizes->n_recent = count_up(sizes->n_recent, LARGE_PER_SMALL);
	sizes->n_held = count_up(sizes->n_held, SEARCH_AFTER);
	sizes->n_doubtful = LARGE_DOUBTFUL;
}

bool history_doubts_mtu(const struct path_history *history)
{
	const struct history_sizes *sizes = &history->sizes;

	return history->has_answered && (!sizes->measured || sizes->n_held || sizes->passes);
}

bool history_seeks_mtu(const struct path_history *history)
{
	const struct history_sizes *sizes = &history->sizes;

	return history->has_answered && (!sizes->measured || sizes->n_held > 1 || sizes->passes);
}

/* ---- recording sent, answered and lost probes */

void history_add_sent(struct path_history *history, struct instant now)
{
	if (history->n_waiting == 0)
		history->waits_since = now;
	history->n_waiting = count_up(history->n_waiting, UINT8_MAX);
}

/* Updates the smoothed round-trip time. An agent that stalls briefly produces a few very late
 * answers, which say nothing about the path. To limit their effect, the estimate rises slowly and
 * falls fast. */
void history_add_rtt(struct path_history *history, uint32_t rtt_us)
{
	uint32_t was = history->rtt_us, most = 2 * was + TIMEOUT_MIN_MS * 1000;

	if (rtt_us > most)
		rtt_us = most;
	history->rtt_us = !was           ? rtt_us
			  : rtt_us > was ? (7 * was + rtt_us) / 8
					 : (was + rtt_us) / 2;
}

void history_add_answer(struct path_history *history, struct history_probe probe, uint16_t full,
			struct instant now)
{
	if (!history->has_answered)
		history->first_answered = history->last_answered = probe.number;
	if (is_after(probe.number, history->last_answered))
		history->last_answered = probe.number;
	history->has_answered = true;
	history->answered_at = now;
	history->n_waiting = history->n_lost_in_row = 0;
	add_outcome(history, ANSWERED, now);
	if (probe.size > DATAGRAM_SIZE_MIN || full <= DATAGRAM_SIZE_MIN)
		count_large_answer(history, probe.size, full, now);
	else
		count_small_answer(history, now);
}

/* Records a lost probe. Probes sent before the first answered one do not count towards the loss
 * rate, because the path may not have been set up in the kernel yet. */
void history_add_loss(struct path_history *history, struct history_probe probe, struct instant now)
{
	if (!history->has_answered || is_after(probe.number, history->last_answered))
		history->n_lost_in_row = count_up(history->n_lost_in_row, HISTORY_WINDOW);
	if (history->n_lost_in_row >= OUTAGE_PROBES)
		history->held_until = instant_add_ms(now, HOLD_MS);
	if (!history->has_answered || is_after(history->first_answered, probe.number))
		return;
	if (probe.size > DATAGRAM_SIZE_MIN) {
		count_large_loss(&history->sizes, probe.size);
		return;
	}
	/* A small probe was lost, so the loss is not related to size. Stop sending extra large
	 * probes. */
	history->sizes.n_doubtful = 0;
	add_outcome(history, probe.is_missing ? LOST_THERE : LOST_BACK, now);
}

void history_restart(struct path_history *history)
{
	*history = (struct path_history){
		.held_until = history->held_until,
		.rtt_us = history->rtt_us,
		.sizes = { history->sizes.mtu, history->sizes.measured },
	};
}

int64_t history_timeout_ms(const struct path_history *history)
{
	return TIMEOUT_MIN_MS + 2 * (history->rtt_us / 1000);
}

bool history_is_overdue(const struct path_history *history, struct instant now)
{
	return history->n_waiting > 0 &&
	       instant_diff_ms(now, history->waits_since) >= history_timeout_ms(history);
}

bool history_is_stable(const struct path_history *history, struct instant now)
{
	return history->n_outcomes == HISTORY_WINDOW && !history_doubts_mtu(history) &&
	       instant_reached(now, history->held_until);
}
