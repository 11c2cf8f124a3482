/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A direction test (the DIRECTION_TEST message) distinguishes a broken path from a stopped agent,
 * and finds the direction in which packets are lost (protocol.md 2.13). The requester goes on
 * probing. Its peer sends beacons for three seconds, and then reports over TCP whether any probe
 * arrived. A test has no result if either process stalls, or lacks the other's newest record.
 *
 * If TCP fails too, we ask neighbours. The pair is cut if one of them reaches the peer's agent
 * while we still cannot.
 *
 *   NONE --> DIALLING --a connection is up--> ASKED --answer or stall--> NONE
 *               +--time-out--> INDIRECT <--time-out--+
 *                                 +--3 s--> NONE
 */
#include "core/route/private.h"

#include "base/vec.h"

static void send_test(struct route_ctx *ctx, struct conn *conn,
		      struct direction_test_message direction_test)
{
	struct message *message = conn_send_new(conn, MESSAGE_DIRECTION_TEST, ctx->out);

	message->direction_test = direction_test;
}

/* ---- the requester */

static void end_test(struct route_ctx *ctx, struct path *path, int64_t pause_ms)
{
	path->direction_test =
		(struct direction_test){ .at = instant_add_ms(ctx->out->now, pause_ms) };
}

void direction_test_abort(struct route_ctx *ctx, struct path *path)
{
	if (path->direction_test.state != DIRECTION_TEST_NONE)
		end_test(ctx, path, DIRECTION_TEST_AGAIN_MS);
}

static void ask_peer(struct route_ctx *ctx, struct path *path, const struct path_ends *ends,
		     struct conn *conn)
{
	path->direction_test = (struct direction_test){
		.state = DIRECTION_TEST_ASKED,
		.number = ++ctx->paths.n_tests,
		.ends = ends->hash,
		.at = instant_add_ms(ctx->out->now, DIRECTION_TEST_TIMEOUT_MS)
	};
	send_test(ctx, conn,
		  (struct direction_test_message){ .number = path->direction_test.number,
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
		n_dials += paths->items[i].direction_test.state == DIRECTION_TEST_DIALLING;
	if (paths_are_sampled(ctx) && (member->unreachable_from_all || paths->unreachable_from_all))
		return false;
	return n_dials < DIRECTION_TEST_DIALS_MAX && dial_is_candidate(ctx->member, member);
}

/* A neighbour may answer from a dial that is 10 s old. Our probes have been lost for longer, so the
 * peer's process ran and did not answer them. */
static void ask_neighbours(struct route_ctx *ctx, struct path *path)
{
	if (!failure_detector_ask_about(ctx->member, &path->uid))
		return;
	path->direction_test.state = DIRECTION_TEST_INDIRECT;
	path->direction_test.at = instant_add_ms(ctx->out->now, DETECTOR_ASK_MS);
}

/* The peer may have come back just now, so it gets two more rounds to be heard. */
void direction_test_indirect_reply(struct route_ctx *ctx, const struct conn *conn,
				   const struct helper *answer)
{
	struct path *path = paths_find(&ctx->paths, &answer->target);

	if (!path || path->direction_test.state != DIRECTION_TEST_INDIRECT ||
	    path->direction_test.vouched || !answer->reachable ||
	    !ledger_member(ctx->view, &conn->uid))
		return;
	path->direction_test.vouched = true;
	path->direction_test.at = instant_add_ms(ctx->out->now, 2 * PATH_ROUND_MS);
}

static void advance_indirect(struct route_ctx *ctx, struct path *path, const struct path_ends *ends,
			     const struct conn *conn)
{
	if (conn && instant_diff_ms(ctx->out->now, conn->heard) < DIRECTION_TEST_TIMEOUT_MS) {
		end_test(ctx, path, 0);
	} else if (instant_reached(ctx->out->now, path->direction_test.at)) {
		if (path->direction_test.vouched) {
			path->unreachable = UNREACHABLE_BOTH;
			path->cut = true;
		}
		end_test(ctx, path, DIRECTION_TEST_AGAIN_DIALLED_MS);
	} else if (path->direction_test.vouched) {
		(void)dial_probe(ctx->member, ends->member);
	}
}

void direction_test_advance(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	struct conn *conn = conns_up_with(&ctx->member->conns, &path->uid);
	struct direction_test *direction_test = &path->direction_test;
	bool is_time = instant_reached(ctx->out->now, direction_test->at);

	if (direction_test->result != DIRECTION_TEST_NO_RESULT) {
		path->unreachable =
			(direction_test->heard ? 0 : UNREACHABLE_IN) |
			(direction_test->result == DIRECTION_TEST_HEARD ? 0 : UNREACHABLE_OUT);
		path->cut = conn && conn->proxied;
		end_test(ctx, path,
			 conn && conn_is_lasting(conn) ? DIRECTION_TEST_AGAIN_MS
						       : DIRECTION_TEST_AGAIN_DIALLED_MS);
	} else if (ends->member->suspicion || (direction_test->state != DIRECTION_TEST_NONE &&
					       direction_test->ends != ends->hash)) {
		direction_test_abort(ctx, path);
	} else if (direction_test->state == DIRECTION_TEST_INDIRECT) {
		advance_indirect(ctx, path, ends, conn);
	} else if (direction_test->state == DIRECTION_TEST_DIALLING && conn) {
		ask_peer(ctx, path, ends, conn);
	} else if (is_time && direction_test->state != DIRECTION_TEST_NONE) {
		ask_neighbours(ctx, path);
	} else if (is_time) {
		if (conn) {
			ask_peer(ctx, path, ends, conn);
		} else if (may_dial(ctx, ends->member)) {
			(void)dial_probe(ctx->member, ends->member);
			direction_test->state = DIRECTION_TEST_DIALLING;
			direction_test->ends = ends->hash;
			direction_test->at =
				instant_add_ms(ctx->out->now, DIRECTION_TEST_TIMEOUT_MS);
		}
	}
}

/* ---- the responder */

static struct test_responder *find_responder(const struct paths *paths, const struct uid *uid)
{
	for (size_t i = 0; i < paths->n_responders; i++)
		if (uid_eq(&paths->responders[i].uid, uid))
			return &paths->responders[i];
	return NULL;
}

static void start_responder(struct route_ctx *ctx, struct conn *conn,
			    const struct direction_test_message *question)
{
	struct paths *paths = &ctx->paths;
	struct path_ends ends;

	if (find_responder(paths, &conn->uid) || paths->n_responders == PATHS_MAX ||
	    !path_ends_find(ctx, &conn->uid, &ends) || ends.hash != question->ends) {
		if (instant_is_never(conn->blocked_since))
			send_test(ctx, conn,
				  (struct direction_test_message){ .number = question->number,
								   .answer = true });
		return;
	}
	*VEC_PUSH(paths->responders, paths->n_responders, paths->cap_responders) =
		(struct test_responder){ .uid = conn->uid,
					 .conn = conn->id,
					 .number = question->number,
					 .token = question->token,
					 .due = ctx->out->now };
	paths->due = ctx->out->now;
}

void direction_test_probed(struct route_ctx *ctx, const struct datagram *probe)
{
	struct test_responder *responder = find_responder(&ctx->paths, &probe->sender);

	if (responder && responder->token == probe->token)
		responder->heard = true;
}

/* Sends the next beacons, or the result. Returns false when the test is over. The beacons also open
 * a stateful firewall on this node for the peer's probes. */
static bool advance_responder(struct route_ctx *ctx, struct test_responder *responder)
{
	struct direction_test_message answer = { .number = responder->number, .answer = true };
	struct conn *conn = conns_find(&ctx->member->conns, responder->conn);
	struct path_ends ends;

	if (!conn || conn->state != CONN_UP)
		return false;
	if (instant_diff_ms(ctx->out->now, responder->due) <= PATH_LATE_MS &&
	    path_ends_find(ctx, &responder->uid, &ends)) {
		struct datagram beacon = { .type = DATAGRAM_BEACON,
					   .token = responder->token,
					   .repeats = DIRECTION_TEST_BEACON_REPEATS };

		if (responder->n_beacons++ < DIRECTION_TEST_BEACONS) {
			path_ends_send(ctx, &ends, beacon);
			responder->due = instant_add_ms(ctx->out->now, PATH_ROUND_MS);
			return true;
		}
		answer.result = responder->heard ? DIRECTION_TEST_HEARD : DIRECTION_TEST_NOT_HEARD;
	}
	send_test(ctx, conn, answer);
	return false;
}

void direction_test_respond(struct route_ctx *ctx)
{
	struct paths *paths = &ctx->paths;

	for (size_t i = paths->n_responders; i-- > 0;)
		if (instant_reached(ctx->out->now, paths->responders[i].due) &&
		    !advance_responder(ctx, &paths->responders[i]))
			paths->responders[i] = paths->responders[--paths->n_responders];
}

void direction_test_received(struct route_ctx *ctx, struct conn *conn,
			     const struct direction_test_message *direction_test)
{
	struct path *path = paths_find(&ctx->paths, &conn->uid);

	if (!direction_test->answer) {
		start_responder(ctx, conn, direction_test);
		/* The request shows that the peer's agent runs, so our own test need not wait. */
		if (path && path->state == PATH_SILENT &&
		    path->direction_test.state == DIRECTION_TEST_NONE)
			path->direction_test.at = ctx->out->now;
	} else if (path && path->direction_test.state == DIRECTION_TEST_ASKED &&
		   direction_test->number == path->direction_test.number) {
		/* The result is used only when the round ends, because beacons may still wait in
		 * the socket. */
		path->direction_test.result = direction_test->result;
		if (direction_test->result == DIRECTION_TEST_NO_RESULT)
			direction_test_abort(ctx, path);
	}
}
