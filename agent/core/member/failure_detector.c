/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects peers that appear to be down (protocol.md 2.6). A silent connection, a lost connection or
 * a failed dial starts a check, in which we ask neighbours whether they can reach the peer
 * (indirect_ping.c is their side). Any message or newer record from the peer ends the check. An
 * inconclusive check is dropped, and the next failed dial starts another.
 *
 *   WAITING --due--> ASKING --no--> (a suspicion: suspicion.c)
 *      ^               | yes
 *      +-- 30 s -- PATH_FAULT
 *
 * PATH_FAULT means that a neighbour can reach the peer although we cannot.
 */
#include "core/member/private.h"

#include "base/fsm.h"

static const unsigned may_become[CHECK_STATE_COUNT] = {
	[CHECK_WAITING] = MAY(CHECK_ASKING),
	[CHECK_ASKING] = MAY(CHECK_PATH_FAULT),
	[CHECK_PATH_FAULT] = MAY(CHECK_WAITING),
};

static void move_check(struct member_ctx *ctx, struct peer_check *check, enum check_state next,
		       int64_t ms)
{
	STATE_MOVE(may_become, check->state, next);
	check->until = instant_add_ms(ctx->out->now, ms);
}

/* ---- this node's own health, which lengthens the timeouts when it is poor */

void failure_detector_start(struct member_ctx *ctx)
{
	ctx->detector.mute_until = instant_add_ms(ctx->out->now, DETECTOR_MUTE_MS);
}

static int64_t stretch_ms(const struct member_ctx *ctx, int64_t ms)
{
	return ms * (1 + ctx->detector.health);
}

static void worsen_health(struct member_ctx *ctx)
{
	ctx->detector.health += ctx->detector.health < DETECTOR_HEALTH_MAX;
	ctx->detector.health_at = ctx->out->now;
}

static void review_health(struct member_ctx *ctx)
{
	struct failure_detector *detector = &ctx->detector;
	bool lags = false;

	while (detector->health > 0 &&
	       instant_diff_ms(ctx->out->now, detector->health_at) >= DETECTOR_HEALTH_MS) {
		detector->health--;
		detector->health_at = instant_add_ms(detector->health_at, DETECTOR_HEALTH_MS);
	}
	FOR_EACH_CONN (conn, &ctx->conns)
		if (instant_diff_ms(ctx->out->now, conn->ping_at) > DETECTOR_LAG_MS)
			lags = true;
	if (lags)
		worsen_health(ctx);
}

/* Returns true for a connection to a member whose silence or loss we have not handled yet. Agents
 * that the ledger does not list are ignored. Anybody who knows the cluster's shared secret could
 * otherwise open and drop many connections, which suspends our failure detection (count_loss()). */
static bool is_member_conn(const struct member_ctx *ctx, const struct conn *conn)
{
	return (conn->state == CONN_UP || conn->lost) && !conn->checked &&
	       ledger_member(ctx->view, &conn->uid);
}

static bool is_lasting_member_conn(const struct member_ctx *ctx, const struct conn *conn)
{
	return is_member_conn(ctx, conn) && conn->want != CONN_WANT_COMMAND;
}

/* Counts our neighbours, but each address only once. Losing most neighbours suspends failure
 * detection, and a malicious host with many identities could otherwise trigger that by dropping all
 * their connections. */
static size_t count_neighbours(const struct member_ctx *ctx)
{
	struct conn *const *conns = ctx->conns.items;
	size_t n = 0;

	for (size_t i = 0; i < ctx->conns.n; i++) {
		bool counts = is_lasting_member_conn(ctx, conns[i]);

		for (size_t j = 0; counts && j < i; j++)
			counts = !endpoint_eq(&conns[j]->listens, &conns[i]->listens) ||
				 !is_lasting_member_conn(ctx, conns[j]);
		n += counts;
	}
	return n;
}

/* If we lose most connections at once, the fault is probably ours, and we suspect nobody for a
 * while. The loss of our only connection is an exception: in a cluster of two it is the only sign
 * of a dead peer. */
static void count_loss(struct member_ctx *ctx)
{
	struct failure_detector *detector = &ctx->detector;
	size_t left = count_neighbours(ctx);

	if (instant_reached(ctx->out->now, detector->losses_until)) {
		detector->losses_until = instant_add_ms(ctx->out->now, DETECTOR_HEALTH_MS);
		detector->conns_before = left + 1;
	}
	if (detector->conns_before < 2 || 2 * left >= detector->conns_before)
		return;
	detector->conns_before = 0;
	detector->mute_until = instant_add_ms(ctx->out->now, DETECTOR_MUTE_MS);
	worsen_health(ctx);
}

/* ---- checking whether an unresponsive peer is down */

/* Returns the index of this peer's check, or detector->n if it has none. */
static size_t find_check(const struct failure_detector *detector, const struct uid *uid)
{
	size_t at = 0;

	while (at < detector->n && !uid_eq(&detector->checks[at].uid, uid))
		at++;
	return at;
}

static void end_check(struct failure_detector *detector, size_t at)
{
	detector->checks[at] = detector->checks[--detector->n];
}

static bool may_suspect(const struct member_ctx *ctx, const struct member *member)
{
	if (!member || member->suspicion || !dial_is_candidate(ctx, member))
		return false;
	return ledger_member(ctx->view, &ctx->settings->uid) &&
	       instant_reached(ctx->out->now, ctx->detector.mute_until);
}

static void open_check(struct member_ctx *ctx, const struct uid *uid, int64_t wait_ms)
{
	const struct member *member = members_by_uid(&ctx->members, uid);
	struct failure_detector *detector = &ctx->detector;
	size_t at = find_check(detector, uid);

	if (!may_suspect(ctx, member))
		return;
	if (at < detector->n) {
		struct peer_check *check = &detector->checks[at];

		if (check->state == CHECK_PATH_FAULT &&
		    instant_diff_ms(check->until, ctx->out->now) <= DETECTOR_PATH_FAULT_MS)
			move_check(ctx, check, CHECK_WAITING, wait_ms);
		return;
	}
	for (size_t i = 0; detector->n == DETECTOR_CHECKS_MAX && i < detector->n; i++)
		if (detector->checks[i].state == CHECK_PATH_FAULT)
			end_check(detector, i);
	if (detector->n < DETECTOR_CHECKS_MAX)
		detector->checks[detector->n++] = (struct peer_check){
			.uid = *uid,
			.incarnation = member->incarnation,
			.version = member->version,
			.until = instant_add_ms(ctx->out->now, wait_ms),
		};
}

static void check_conn(struct member_ctx *ctx, struct conn *conn, int64_t wait_ms)
{
	bool counts = is_lasting_member_conn(ctx, conn);

	conn->checked = true;
	if (counts)
		count_loss(ctx);
	open_check(ctx, &conn->uid, wait_ms);
}

/* Returns true if we can ask this neighbour for an indirect ping. We skip a neighbour that has
 * missed a heartbeat, because it may have failed together with the peer being checked, and would
 * then never answer. */
static bool can_help(const struct member_ctx *ctx, const struct conn *conn)
{
	return conn->state == CONN_UP && is_member_conn(ctx, conn) &&
	       instant_diff_ms(ctx->out->now, conn->heard) < 2 * CONN_PING_MS;
}

static bool ask_helpers(struct member_ctx *ctx, struct peer_check *check)
{
	size_t n = ctx->conns.n, start;

	if (!ratelimit_admit(&ctx->detector.ratelimit, rate_per_second(1, DETECTOR_BURST),
			     ctx->out->now))
		return false;
	start = n ? (size_t)prng_below(&ctx->node->prng, n) : 0;
	check->n_asked = check->n_no = 0;
	for (size_t i = 0; i < n && check->n_asked < DETECTOR_HELPERS; i++) {
		struct conn *conn = ctx->conns.items[(start + i) % n];

		if (!can_help(ctx, conn))
			continue;
		check->helpers[check->n_asked++] = conn->id;
		indirect_ping_send(ctx, conn, (struct helper){ .target = check->uid });
	}
	return true;
}

bool failure_detector_ask_about(struct member_ctx *ctx, const struct uid *uid)
{
	return ask_helpers(ctx, &(struct peer_check){ .uid = *uid });
}

static void count_answer(struct member_ctx *ctx, const struct conn *conn,
			 const struct helper *answer)
{
	size_t at = find_check(&ctx->detector, &answer->target);
	struct peer_check *check = ctx->detector.checks + at;

	if (at == ctx->detector.n || check->state != CHECK_ASKING)
		return;
	for (size_t i = 0; i < check->n_asked; i++) {
		if (check->helpers[i] != conn->id)
			continue;
		check->helpers[i] = 0;
		if (answer->reachable) {
			check->reached_by = conn->uid;
			/* The peer is not checked again for DETECTOR_PATH_FAULT_MS. Keep the result
			 * for twice that time, so that `weftctl status` shows it until the next
			 * check. */
			move_check(ctx, check, CHECK_PATH_FAULT, 2 * DETECTOR_PATH_FAULT_MS);
		} else if (++check->n_no == check->n_asked) {
			check->until = ctx->out->now;
		}
	}
}

static void suspect_member(struct member_ctx *ctx, const struct uid *uid)
{
	uint32_t slot = members_find(&ctx->members, uid);

	if (suspicions_make(ctx, slot))
		gossip_spread(ctx, slot, NULL);
}

/* Advances a check whose timer has expired. Returns false if the check is finished. */
static bool advance_check(struct member_ctx *ctx, struct peer_check *check)
{
	const struct member *member = members_by_uid(&ctx->members, &check->uid);

	if (check->state == CHECK_PATH_FAULT || !may_suspect(ctx, member) ||
	    member->incarnation != check->incarnation || member->version != check->version)
		return false;
	if (check->state == CHECK_WAITING) {
		if (ask_helpers(ctx, check))
			move_check(ctx, check, CHECK_ASKING, stretch_ms(ctx, DETECTOR_ASK_MS));
		else
			check->until = ratelimit_next(&ctx->detector.ratelimit,
						      rate_per_second(1, DETECTOR_BURST));
		return true;
	}
	if (check->n_asked > 0 && check->n_no == 0)
		worsen_health(ctx);
	else if (check->n_asked > 0 || ctx->view->n_attached <= DETECTOR_ALONE_MAX)
		suspect_member(ctx, &check->uid);
	return false;
}

const struct peer_row *failure_detector_path_fault(const struct member_ctx *ctx,
						   const struct uid *uid)
{
	size_t at = find_check(&ctx->detector, uid);

	return at < ctx->detector.n ? ledger_member(ctx->view, &ctx->detector.checks[at].reached_by)
				    : NULL;
}

/* ---- handling messages, closed connections and timers */

void failure_detector_message(struct member_ctx *ctx, struct conn *conn,
			      const struct message *message)
{
	size_t at = find_check(&ctx->detector, &conn->uid);

	if (at < ctx->detector.n)
		end_check(&ctx->detector, at);
	if (message->type == MESSAGE_BYE && message->bye.reason == BYE_LEAVING) {
		open_check(ctx, &conn->uid, stretch_ms(ctx, DETECTOR_RESTART_MS));
		return;
	}
	conn->checked = false;
	indirect_ping_heard(ctx, &conn->uid);
	if (message->type != MESSAGE_HELPER || conn->state != CONN_UP)
		return;
	if (message->helper.answer && uid_eq(&message->helper.target, &ctx->settings->uid))
		dial_back_answered(ctx, conn, message->helper.reachable);
	else if (message->helper.answer)
		count_answer(ctx, conn, &message->helper);
	else
		indirect_ping_asked(ctx, conn, &message->helper.target);
}

void failure_detector_conn_closed(struct member_ctx *ctx, struct conn *conn)
{
	const struct uid *missed = dial_missed(ctx, conn);

	if (conn->state == CONN_UP || conn->lost)
		check_conn(ctx, conn, stretch_ms(ctx, DETECTOR_RESTART_MS));
	else if (missed)
		open_check(ctx, missed, 0);
}

static struct instant silent_at(const struct member_ctx *ctx, const struct conn *conn)
{
	if (conn->state != CONN_UP || conn->checked)
		return instant_never();
	return instant_add_ms(conn->heard, stretch_ms(ctx, DETECTOR_SILENT_MS));
}

void failure_detector_run(struct member_ctx *ctx)
{
	struct failure_detector *detector = &ctx->detector;

	review_health(ctx);
	if (!uid_is_zero(&ctx->dial.supplanted))
		open_check(ctx, &ctx->dial.supplanted, 0);
	ctx->dial.supplanted = (struct uid){ 0 };
	FOR_EACH_CONN (conn, &ctx->conns)
		if (instant_reached(ctx->out->now, silent_at(ctx, conn)))
			check_conn(ctx, conn, 0);
	for (size_t i = detector->n; i-- > 0;)
		if (instant_reached(ctx->out->now, detector->checks[i].until) &&
		    !advance_check(ctx, &detector->checks[i]))
			end_check(detector, i);
	indirect_ping_run(ctx);
	dial_back_run(ctx);
}

struct instant failure_detector_deadline(const struct member_ctx *ctx)
{
	struct instant at =
		instant_min(indirect_ping_deadline(&ctx->probes), dial_back_deadline(ctx));

	FOR_EACH_CONN (conn, &ctx->conns)
		at = instant_min(at, silent_at(ctx, conn));
	for (size_t i = 0; i < ctx->detector.n; i++)
		at = instant_min(at, ctx->detector.checks[i].until);
	return at;
}

/* ---- remembering when nodes left the cluster */

void failure_detector_note_leave(struct member_ctx *ctx)
{
	size_t at = ctx->detector.n_leaves++ % DETECTOR_LEAVES_MAX;

	ctx->detector.leaves[at].version = ctx->view->version;
	ctx->detector.leaves[at].at = ctx->out->now;
}

struct instant failure_detector_left_at(const struct member_ctx *ctx, const struct peer_row *row)
{
	struct instant at = ctx->out->now;

	for (size_t i = 0; i < DETECTOR_LEAVES_MAX; i++)
		if (ctx->detector.leaves[i].version >= row->changed)
			at = instant_min(at, ctx->detector.leaves[i].at);
	return at;
}
