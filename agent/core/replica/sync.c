/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replicates the ledger between neighbours (protocol.md 2.5). member/gossip.c decides when a
 * connection sends.
 *
 * The first frame of a change is sent without a request. A longer transfer continues only when the
 * receiver asks for it. The receiver asks one neighbour at a time, so that it holds only one set of
 * unverified rows in memory.
 *
 * Each PING includes the sender's ledger version.
 */
#include "core/replica/private.h"

#include "base/text.h"

enum {
	FRAME_BYTES = 16384,
	REWINDS_BURST = 4,
	/* A neighbour that is too slow to finish a transfer gets twice as long the next time. This
	 * limits the number of doublings. */
	DOUBLINGS_MAX = 3,
	/* When several neighbours offer a newer ledger, we fetch from the one that has waited
	 * longest. Neighbours that we dialled get this head start, so that an attacker who occupies
	 * all our incoming connections cannot keep us from asking an honest node. */
	HEAD_START_MS = 60000,
};

static void restart_receiver(const struct replica_ctx *ctx, struct conn *conn)
{
	receiver_restart(&conn->feed.receiver, trust_differs(ctx, conn) ? 0 : ctx->view->version);
}

/* ---- sending ledger rows */

void sync_conn_up(struct replica_ctx *ctx, struct conn *conn)
{
	conn->feed.cursor = conn->has_version;
	conn->feed.ask_at = instant_never();
	conn->feed.copy_at = ctx->out->now;
	if (trust_differs(ctx, conn))
		conn->feed.offer = true;
	restart_receiver(ctx, conn);
}

void sync_send(struct replica_ctx *ctx, struct conn *conn)
{
	struct message *message;
	bool offer = conn->feed.offer;

	if (!gossip_feeds_pending(ctx->member, conn))
		return;
	message = conn_send_new(conn, MESSAGE_FEED, ctx->out);
	ledger_feed_next(ctx->view, offer ? 0 : conn->feed.cursor, 0, FRAME_BYTES, &ctx->out->arena,
			 &message->feed);
	conn->feed.offer = false;
	if (offer && conn->feed.cursor >= ctx->view->version)
		return;
	conn->feed.cursor = message->feed.cursor;
	conn->feed.paused = !message->feed.complete && !conn->feed.asked;
	if (message->feed.complete) {
		conn->has_version = ctx->view->version;
		conn->feed.asked = false;
	}
}

/* Records the ledger version that the neighbour claims to have, so that we send it only later
 * changes. The claim needs no proof, because a neighbour that lies only deprives itself of
 * updates. */
static void learn_version(struct replica_ctx *ctx, struct conn *conn, uint64_t version)
{
	if (version <= conn->has_version)
		return;
	conn->has_version = conn->feed.cursor = version;
	conn->feed.paused = false;
	conn_touch(conn, ctx->out->now);
}

static void grant_request(struct replica_ctx *ctx, struct conn *conn, const struct feed *feed)
{
	/* Requests to resend rows are rate limited. Dropping one is safe, because the neighbour
	 * asks again while our PINGs show a newer version. */
	if (feed->after < conn->feed.cursor &&
	    !ratelimit_admit(&conn->feed.rewinds_limit, rate_per_second(1, REWINDS_BURST),
			     ctx->out->now))
		return;
	conn->has_version = feed->up_to;
	conn->feed.cursor = feed->after;
	conn->feed.paused = false;
	conn->feed.asked = gossip_feeds_pending(ctx->member, conn);
	conn->flush_at = ctx->out->now;
}

/* ---- requesting rows */

static void send_request(struct replica_ctx *ctx, struct conn *conn)
{
	struct message *message = conn_send_new(conn, MESSAGE_FEED, ctx->out);

	message->feed = (struct feed){ .after = receiver_wants(&conn->feed.receiver, ctx->view),
				       .up_to = ctx->view->version,
				       .want = true };
	conn->feed.ask_at = instant_never();
}

static void need_rows(struct replica_ctx *ctx, struct conn *conn)
{
	if (instant_is_never(conn->feed.ask_at))
		conn->feed.ask_at = ctx->out->now;
}

/* Requests the whole ledger when a neighbour's rows do not fit our copy. We ask the same neighbour,
 * so that a peer that sends bad data bears the cost. Returns false if a copy has already been
 * requested. */
static bool need_copy(struct replica_ctx *ctx, struct conn *conn)
{
	struct conn_feed *state = &conn->feed;
	int64_t wait_ms = (int64_t)SYNC_COPY_FIRST_MS << state->n_copies;

	if (ctx->feeds.source == conn->id ||
	    (state->receiver.full && !instant_is_never(state->ask_at)))
		return false;
	receiver_restart(&state->receiver, 0);
	state->ask_at = instant_max(state->copy_at, ctx->out->now);
	if (wait_ms < SYNC_COPY_MAX_MS)
		state->n_copies++;
	else
		wait_ms = SYNC_COPY_MAX_MS;
	state->copy_at = instant_add_ms(state->ask_at, wait_ms);
	return true;
}

static void give_turn(struct replica_ctx *ctx, struct conn *conn)
{
	ctx->feeds.source = conn->id;
	ctx->feeds.turn_until =
		instant_add_ms(ctx->out->now, (int64_t)SYNC_TURN_MS << conn->feed.n_turns_lost);
	send_request(ctx, conn);
}

static void end_turn(struct replica_ctx *ctx, struct conn *conn)
{
	restart_receiver(ctx, conn);
	if (ctx->feeds.source == conn->id)
		ctx->feeds.source = 0;
}

/* Returns the sort key for choosing which neighbour to fetch from next; the earliest wins. The one
 * that we are fetching from now comes last, so that it cannot keep the others waiting. */
static struct instant place_in_line(const struct replica_ctx *ctx, const struct conn *conn)
{
	if (conn->id == ctx->feeds.source)
		return instant_never();
	return instant_add_ms(conn->feed.ask_at, conn->dialled ? 0 : HEAD_START_MS);
}

void sync_run(struct replica_ctx *ctx)
{
	struct conn *source = NULL, *next = NULL;

	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (conn->id == ctx->feeds.source && conn->state != CONN_UP)
			end_turn(ctx, conn);
		if (conn->id == ctx->feeds.source)
			source = conn;
		if (conn->state != CONN_UP || !instant_reached(ctx->out->now, conn->feed.ask_at))
			continue;
		/* If the neighbour has nothing newer, the request only tells it our version. It
		 * starts no transfer, so it can be sent at once. */
		if (conn->has_version <= ctx->view->version && !conn->feed.receiver.full)
			send_request(ctx, conn);
		else if ((!next ||
			  instant_after(place_in_line(ctx, next), place_in_line(ctx, conn))) &&
			 trust_admits(ctx, conn))
			next = conn;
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

struct instant sync_deadline(const struct replica_ctx *ctx)
{
	struct instant at = instant_never();

	if (ctx->feeds.source)
		at = instant_min(at, if_ahead(ctx, ctx->feeds.turn_until));
	FOR_EACH_CONN (conn, &ctx->member->conns)
		at = instant_min(at, if_ahead(ctx, conn->feed.ask_at));
	return at;
}

/* Returns true if the neighbour follows the same leader, but has different rows under the same
 * version number. */
static bool has_forked(const struct replica_ctx *ctx, const struct conn *conn,
		       const struct ping *ping)
{
	if (ctx->view->version == 0 || ping->ledger_version != ctx->view->version)
		return false;
	return ping->ledger_digest != ctx->view->digest && !trust_differs(ctx, conn);
}

void sync_ping(struct replica_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	learn_version(ctx, conn, ping->ledger_version);
	if (has_forked(ctx, conn, ping) &&
	    GUARD(leader_yields_at_fork, !ledger_is_leader(ctx->view, &conn->uid)) &&
	    need_copy(ctx, conn))
		out_log(ctx->out, TRACE_PEER,
			"%s has a different ledger with the same version %llu -> "
			"full copy requested",
			conn->name, (unsigned long long)ping->ledger_version);
	if (conn_differed(&conn->ledger_behind_since, ping->ledger_version > ctx->view->version,
			  ctx->out->now, ctx->member->backpressure.slack_ms)) {
		conn->ledger_behind_since = ctx->out->now;
		need_rows(ctx, conn);
	}
}

/* ---- receiving ledger rows */

static void ban_forger(struct replica_ctx *ctx, struct conn *conn)
{
	ctx->out->counters[METRIC_LEDGER_ROWS_REFUSED]++;
	conn_ban(&ctx->member->conns, conn, "a forged ledger", ctx->out);
}

/* Returns true if our copy of the ledger was updated. */
static bool receive_feed(struct replica_ctx *ctx, struct conn *conn, const struct feed *feed)
{
	enum receiver_result result = receiver_feed(&conn->feed.receiver, ctx->view, feed);

	if (result != RECEIVER_MORE && result != RECEIVER_GAP)
		end_turn(ctx, conn);
	switch (result) {
	case RECEIVER_MORE:
		if (!ctx->feeds.source)
			give_turn(ctx, conn);
		conn->feed.ask_at = instant_never();
		break;
	case RECEIVER_APPLIED:
		STEP(leader_ends_with_term, ledger_writer_stop(ctx->node->writer, ctx->out));
		return true;
	case RECEIVER_OLD:
		if (!feed->complete)
			need_rows(ctx, conn);
		break;
	case RECEIVER_GAP:
		need_rows(ctx, conn);
		break;
	case RECEIVER_WRONG_ROOT:
		ctx->out->counters[METRIC_FALSE_LEDGER_COPIES]++;
		out_log(ctx->out, TRACE_PEER,
			"%s sent ledger rows that do not match their root -> full copy requested",
			conn->name);
		(void)need_copy(ctx, conn);
		break;
	case RECEIVER_BEHIND:
		(void)need_copy(ctx, conn);
		break;
	case RECEIVER_REFUSED:
		ctx->out->counters[METRIC_LEDGER_ROWS_REFUSED]++;
		out_log(ctx->out, TRACE_PEER, "%s sent invalid ledger rows -> connection closed",
			conn->name);
		conn_bye(conn, BYE_PROTOCOL, "invalid ledger rows", ctx->out);
		break;
	case RECEIVER_FORGED:
		ban_forger(ctx, conn);
		break;
	}
	return false;
}

/* Handles a frame on the leader, which never accepts rows from other nodes. However, if the frame
 * has the leader's own signature on a version that it lacks, its stored ledger must have been
 * rolled back (protocol.md 3.2). */
static void hold_against_own(struct replica_ctx *ctx, struct conn *conn, const struct feed *feed)
{
	const struct ledger *view = ctx->view;

	end_turn(ctx, conn);
	if (feed->up_to < view->version ||
	    (feed->up_to == view->version && hash_eq(&feed->root, &view->root)))
		return;
	if (!ledger_verify(&view->config, feed)) {
		ban_forger(ctx, conn);
		return;
	}
	ctx->hooks->store_went_back(ctx->top, conn->name, feed->up_to);
	if (feed->up_to == view->version)
		(void)need_copy(ctx, conn);
	need_rows(ctx, conn);
}

const char *sync_why_foreign(struct replica_ctx *ctx, const struct ledger_config *config)
{
	const struct uuid *cluster = node_in_cluster(ctx->node) ? &ctx->node->cluster
								: k8s_cluster(ctx->node);
	char ours[TEXT_PREFIX_MAX], theirs[TEXT_PREFIX_MAX];

	if (!cluster && !uuid_is_zero(&ctx->settings->adopted))
		cluster = &ctx->settings->adopted;
	if (cluster && !uuid_eq(&config->cluster, cluster))
		return "its ledger belongs to another cluster";
	/* In Kubernetes, reject a ledger that is kept on some node's disk. Before the ledger's
	 * ConfigMap exists, a compromised worker could otherwise take over by offering a ledger
	 * with itself as leader. */
	if (!cluster && !config->shared && k8s_has_control_plane(ctx->node) &&
	    !ctx->settings->plain_nodes)
		return "its ledger is stored outside Kubernetes: to "
		       "join such a cluster, set WEFT_PLAIN_NODES to on";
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

/* Validates a config row from a neighbour. Returns false if it has closed the connection. */
static bool check_config(struct replica_ctx *ctx, struct conn *conn,
			 const struct ledger_config *config)
{
	const char *foreign = sync_why_foreign(ctx, config);
	bool same_key = sign_pk_eq(sign_pk_is_zero(&conn->feed.shows) ? &ctx->trust.term_pk
								      : &conn->feed.shows,
				   &config->term_pk);

	if (foreign)
		conn_bye(conn, BYE_CLUSTER_MISMATCH, foreign, ctx->out);
	else if (!trust_offered(ctx, conn, config))
		ban_forger(ctx, conn);
	if (conn->state != CONN_UP)
		return false;
	if (RULE(one_key_a_transfer, !same_key))
		end_turn(ctx, conn);
	return true;
}

static bool backs_off(const struct replica_ctx *ctx, const struct conn *conn)
{
	return !instant_is_never(if_ahead(ctx, conn->feed.ask_at));
}

/* A restarted agent rejects ledger versions older than the one that it used before. Their
 * signatures are still valid, but they would restore obsolete routes. */
static bool is_before_restart(const struct replica_ctx *ctx, const struct conn *conn,
			      uint64_t version)
{
	return node_in_cluster(ctx->node) && ctx->view->version == 0 &&
	       version < ctx->trust.least_version && !trust_lost_own_log(ctx, conn);
}

bool sync_receive(struct replica_ctx *ctx, struct conn *conn, const struct feed *feed)
{
	bool may_hold = ctx->feeds.source == 0 || ctx->feeds.source == conn->id;

	if (feed->want) {
		grant_request(ctx, conn, feed);
		return false;
	}
	if (feed->rows.config && !check_config(ctx, conn, feed->rows.config))
		return false;
	learn_version(ctx, conn, feed->up_to);
	if (ledger_writer_is_active(ctx->node->writer) && !trust_differs(ctx, conn))
		hold_against_own(ctx, conn, feed);
	else if (is_before_restart(ctx, conn, feed->up_to))
		end_turn(ctx, conn);
	else if ((feed->complete || may_hold) && !backs_off(ctx, conn) && trust_admits(ctx, conn))
		return receive_feed(ctx, conn, feed);
	else
		need_rows(ctx, conn);
	return false;
}

void sync_view_changed(struct replica_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (conn->state != CONN_UP)
			continue;
		if (conn->feed.receiver.full || conn->feed.receiver.up_to <= ctx->view->version)
			end_turn(ctx, conn);
		if (gossip_feeds_pending(ctx->member, conn) &&
		    !backpressure_is_quiet(ctx->member, conn))
			conn_touch(conn, ctx->out->now);
	}
}
