/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A direction test (the TRIAL message) distinguishes a broken path from a stopped agent, and finds
 * the direction in which packets are lost (protocol.md 2.13). The requester goes on probing. Its
 * peer sends beacons for three seconds, and then reports over TCP whether any probe arrived. A test
 * has no result if either process stalls, or lacks the other's newest record.
 *
 *   NONE --a connection exists------------> ASKED --answer, stall or time-out--> NONE
 *     +--none--> DIALLING --connection up----^
 */
#include "core/route/private.h"

#include "base/vec.h"

static void send_trial(struct route_ctx *ctx, struct conn *conn, struct trial_message trial)
{
	struct message *message = out_alloc(ctx->out, sizeof(*message));

	message->type = MESSAGE_TRIAL;
	message->trial = trial;
	conn_send(conn, message, ctx->out);
}

/* ---- the requester */

static void end_trial(struct route_ctx *ctx, struct path *path, int64_t pause_ms)
{
	path->trial = (struct path_trial){ .at = instant_add_ms(ctx->out->now, pause_ms) };
}

void path_trials_void(struct route_ctx *ctx, struct path *path)
{
	if (path->trial.state != TRIAL_NONE)
		end_trial(ctx, path, TRIAL_AGAIN_MS);
}

static void ask_peer(struct route_ctx *ctx, struct path *path, const struct path_ends *ends,
		     struct conn *conn)
{
	path->trial = (struct path_trial){ .state = TRIAL_ASKED,
					   .number = ++ctx->paths.n_trials,
					   .at = instant_add_ms(ctx->out->now, TRIAL_PATIENCE_MS) };
	send_trial(ctx, conn,
		   (struct trial_message){ .number = path->trial.number,
					   .token = ends->token,
					   .ends = ends->hash });
}

/* Dials are limited. In a large cluster, thousands of nodes would otherwise dial one node whose
 * fault is already known. */
static bool may_dial(const struct route_ctx *ctx, const struct member *member)
{
	const struct paths *paths = &ctx->paths;
	size_t n_dials = 0;

	for (size_t i = 0; i < paths->n; i++)
		n_dials += paths->items[i].trial.state == TRIAL_DIALLING;
	if (paths_are_sampled(ctx) && (member->unreachable_from_all || paths->unreachable_from_all))
		return false;
	return n_dials < TRIAL_DIALS_MAX && dial_is_candidate(ctx->member, member);
}

void path_trials_advance(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	struct conn *conn = conns_up_with(ctx->conns, &path->uid);
	struct endpoint control = members_control(ends->member);
	struct path_trial *trial = &path->trial;
	bool is_time = instant_reached(ctx->out->now, trial->at);

	if (trial->result != TRIAL_VOID) {
		path->unreachable = (trial->heard ? 0 : UNREACHABLE_IN) |
				    (trial->result == TRIAL_HEARD ? 0 : UNREACHABLE_OUT);
		end_trial(ctx, path,
			  conn && conn_is_lasting(conn) ? TRIAL_AGAIN_MS : TRIAL_AGAIN_DIALLED_MS);
	} else if (trial->state == TRIAL_ASKED) {
		if (is_time || !conn)
			path_trials_void(ctx, path);
	} else if (trial->state == TRIAL_DIALLING) {
		if (conn)
			ask_peer(ctx, path, ends, conn);
		else if (is_time || !conns_to(ctx->conns, &control))
			end_trial(ctx, path, TRIAL_AGAIN_DIALLED_MS);
	} else if (is_time && !ends->member->suspicion) {
		if (conn) {
			ask_peer(ctx, path, ends, conn);
		} else if (may_dial(ctx, ends->member)) {
			(void)dial_probe(ctx->member, ends->member);
			trial->state = TRIAL_DIALLING;
			trial->at = instant_add_ms(ctx->out->now, TRIAL_PATIENCE_MS);
		}
	}
}

/* ---- the responder */

static struct path_watch *find_watch(const struct paths *paths, const struct uid *uid)
{
	for (size_t i = 0; i < paths->n_watches; i++)
		if (uid_eq(&paths->watches[i].uid, uid))
			return &paths->watches[i];
	return NULL;
}

static void path_trials_asked(struct route_ctx *ctx, struct conn *conn,
			      const struct trial_message *question)
{
	struct paths *paths = &ctx->paths;
	struct path_ends ends;

	if (find_watch(paths, &conn->uid) || paths->n_watches == PATHS_MAX ||
	    !path_ends_find(ctx, &conn->uid, &ends) || ends.hash != question->ends) {
		if (instant_is_never(conn->blocked_since))
			send_trial(ctx, conn,
				   (struct trial_message){ .number = question->number,
							   .answer = true });
		return;
	}
	*VEC_PUSH(paths->watches, paths->n_watches, paths->cap_watches) =
		(struct path_watch){ .uid = conn->uid,
				     .conn = conn->id,
				     .number = question->number,
				     .token = question->token,
				     .due = ctx->out->now };
	paths->due = ctx->out->now;
}

void path_trials_probed(struct route_ctx *ctx, const struct datagram *probe)
{
	struct path_watch *watch = find_watch(&ctx->paths, &probe->sender);

	if (watch && watch->token == probe->token)
		watch->heard = true;
}

/* Sends the next beacons, or the result. Returns false when the test is over. The beacons also open
 * a stateful firewall on this node for the peer's probes. */
static bool advance_watch(struct route_ctx *ctx, struct path_watch *watch)
{
	struct trial_message answer = { .number = watch->number, .answer = true };
	struct conn *conn = conns_find(ctx->conns, watch->conn);
	struct path_ends ends;

	if (!conn || conn->state != CONN_UP)
		return false;
	if (instant_diff_ms(ctx->out->now, watch->due) <= PATH_LATE_MS &&
	    path_ends_find(ctx, &watch->uid, &ends)) {
		struct datagram beacon = { .type = DATAGRAM_BEACON, .token = watch->token };

		if (watch->n_beacons++ < TRIAL_BEACONS) {
			path_ends_send(ctx, &ends, beacon);
			path_ends_send(ctx, &ends, beacon);
			watch->due = instant_add_ms(ctx->out->now, PATH_ROUND_MS);
			return true;
		}
		answer.result = watch->heard ? TRIAL_HEARD : TRIAL_NOT_HEARD;
	}
	send_trial(ctx, conn, answer);
	return false;
}

void path_trials_watch(struct route_ctx *ctx)
{
	struct paths *paths = &ctx->paths;

	for (size_t i = paths->n_watches; i-- > 0;)
		if (instant_reached(ctx->out->now, paths->watches[i].due) &&
		    !advance_watch(ctx, &paths->watches[i]))
			paths->watches[i] = paths->watches[--paths->n_watches];
}

void paths_trial(struct route_ctx *ctx, struct conn *conn, const struct trial_message *trial)
{
	struct path *path = paths_find(&ctx->paths, &conn->uid);

	if (!trial->answer) {
		path_trials_asked(ctx, conn, trial);
		/* The request shows that the peer's agent runs, so our own test need not wait. */
		if (path && path->state == PATH_SILENT && path->trial.state == TRIAL_NONE)
			path->trial.at = ctx->out->now;
	} else if (path && path->trial.state == TRIAL_ASKED &&
		   trial->number == path->trial.number) {
		/* The result is used only when the round ends, because beacons may still wait in
		 * the socket. */
		path->trial.result = trial->result;
		if (trial->result == TRIAL_VOID)
			path_trials_void(ctx, path);
	}
}
