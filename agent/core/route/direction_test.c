/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A direction test (the DIRECTION_TEST message) distinguishes a broken path from a stopped agent,
 * and finds the direction in which packets are lost (protocol.md 2.13). The requester goes on
 * probing. Its peer sends beacons for three seconds, and then reports over TCP whether any probe
 * arrived. A test has no result if either process stalls, is behind with reading its datagrams, or
 * lacks the other's newest record.
 *
 * If TCP fails too, we ask neighbours. The link is broken if one of them reaches the peer's agent
 * while we cannot even connect to its host.
 *
 *   NONE --> DIALLING --a connection is up--> ASKED --answer or stall--> NONE
 *               +--time-out--> INDIRECT <--time-out--+
 *                                 +--3 s--> NONE
 */
#include "core/route/private.h"

#include "base/vec.h"

enum { ROUND_MS = 1000 };

static void send_test(struct route_ctx *ctx, struct conn *conn,
		      struct direction_test_message direction_test)
{
	struct message *message = conn_send_new(conn, MESSAGE_DIRECTION_TEST, ctx->out);

	message->direction_test = direction_test;
}

/* ---- requesting a test from a peer */

static void end_test(struct route_ctx *ctx, struct peer *peer, int64_t pause_ms)
{
	peer->direction_test =
		(struct direction_test){ .at = instant_add_ms(ctx->out->now, pause_ms) };
}

void direction_test_abort(struct route_ctx *ctx, struct peer *peer)
{
	if (peer->direction_test.state != DIRECTION_TEST_NONE)
		end_test(ctx, peer, DIRECTION_TEST_AGAIN_MS);
}

static void ask_peer(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends,
		     struct conn *conn)
{
	peer->direction_test = (struct direction_test){
		.state = DIRECTION_TEST_ASKED,
		.number = ++ctx->peers.n_tests,
		.ends = ends->hash,
		.at = instant_add_ms(ctx->out->now, DIRECTION_TEST_TIMEOUT_MS)
	};
	send_test(ctx, conn,
		  (struct direction_test_message){ .number = peer->direction_test.number,
						   .ends = ends->hash });
}

/* Returns true if we may open a connection for a test. In a large cluster we do not if either node
 * already reports that all its paths are broken: the test would add nothing, and thousands of nodes
 * might connect to the faulty one. */
static bool may_dial(const struct route_ctx *ctx, const struct member *member)
{
	size_t n_dials = 0;

	for (size_t i = 0; i < ctx->peers.n; i++)
		n_dials += ctx->peers.items[i]->direction_test.state == DIRECTION_TEST_DIALLING;
	if (peers_are_sampled(ctx) &&
	    (member->unreachable_from_all || ctx->faults.unreachable_from_all))
		return false;
	return n_dials < DIRECTION_TEST_DIALS_MAX && dial_is_candidate(ctx->member, member);
}

/* Asks other agents whether they can reach the peer's agent. They may base their answer on a
 * connection attempt that is up to 10 s old. That is recent enough: our probes have gone unanswered
 * for longer, so a positive answer shows that the agent was running while they were lost. */
static void ask_neighbours(struct route_ctx *ctx, struct peer *peer)
{
	if (!failure_detector_ask_about(ctx->member, &peer->uid))
		return;
	peer->direction_test.state = DIRECTION_TEST_INDIRECT;
	peer->direction_test.at = instant_add_ms(ctx->out->now, DETECTOR_ASK_MS);
}

/* Handles another agent's report that it can reach the peer. That suggests a broken link, but the
 * peer's agent may instead have been down when we tried, and have just restarted. We therefore try
 * to connect for two more seconds before blaming the link. */
void direction_test_indirect_reply(struct route_ctx *ctx, const struct conn *conn,
				   const struct helper *answer)
{
	struct peer *peer = peers_find(&ctx->peers, &answer->target);

	if (!peer || peer->direction_test.state != DIRECTION_TEST_INDIRECT ||
	    peer->direction_test.vouched || !answer->reachable ||
	    !ledger_member(ctx->view, &conn->uid))
		return;
	peer->direction_test.vouched = true;
	peer->direction_test.at = instant_add_ms(ctx->out->now, 2 * ROUND_MS);
}

/* An overloaded peer may answer our neighbour in time, but not us. Its kernel still accepts new
 * connections, which shows that the link works. We can dial only once the old, silent connection
 * has timed out, so the verdict waits for that. */
static void advance_indirect(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends,
			     const struct conn *conn)
{
	if (conn && instant_diff_ms(ctx->out->now, conn->heard) < DIRECTION_TEST_TIMEOUT_MS) {
		end_test(ctx, peer, 0);
	} else if (peer->direction_test.vouched && conn) {
		peer->direction_test.at = instant_add_ms(ctx->out->now, 2 * ROUND_MS);
	} else if (peer->direction_test.vouched && dial_is_accepted(ctx->member, ends->member)) {
		end_test(ctx, peer, DIRECTION_TEST_AGAIN_MS);
	} else if (instant_reached(ctx->out->now, peer->direction_test.at)) {
		if (peer->direction_test.vouched) {
			peer->verdict.unreachable = UNREACHABLE_BOTH;
			peer->verdict.cut = true;
		}
		end_test(ctx, peer, DIRECTION_TEST_AGAIN_DIALLED_MS);
	} else if (peer->direction_test.vouched) {
		(void)dial_probe(ctx->member, ends->member);
	}
}

void direction_test_advance(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends)
{
	struct conn *conn = conns_up_with(&ctx->member->conns, &peer->uid);
	struct direction_test *direction_test = &peer->direction_test;
	bool is_time = instant_reached(ctx->out->now, direction_test->at);

	if (probe_is_starved(ctx)) {
		direction_test_abort(ctx, peer);
	} else if (direction_test->result != DIRECTION_TEST_NO_RESULT) {
		peer->verdict.unreachable =
			(direction_test->heard ? 0 : UNREACHABLE_IN) |
			(direction_test->result == DIRECTION_TEST_HEARD ? 0 : UNREACHABLE_OUT);
		peer->verdict.cut = conn && conn->proxied;
		end_test(ctx, peer,
			 conn && conn_is_lasting(conn) ? DIRECTION_TEST_AGAIN_MS
						       : DIRECTION_TEST_AGAIN_DIALLED_MS);
	} else if (ends->member->suspicion || (direction_test->state != DIRECTION_TEST_NONE &&
					       direction_test->ends != ends->hash)) {
		direction_test_abort(ctx, peer);
	} else if (direction_test->state == DIRECTION_TEST_INDIRECT) {
		advance_indirect(ctx, peer, ends, conn);
	} else if (direction_test->state == DIRECTION_TEST_DIALLING && conn) {
		ask_peer(ctx, peer, ends, conn);
	} else if (is_time && direction_test->state != DIRECTION_TEST_NONE) {
		ask_neighbours(ctx, peer);
	} else if (is_time) {
		if (conn) {
			ask_peer(ctx, peer, ends, conn);
		} else if (may_dial(ctx, ends->member)) {
			(void)dial_probe(ctx->member, ends->member);
			direction_test->state = DIRECTION_TEST_DIALLING;
			direction_test->ends = ends->hash;
			direction_test->at =
				instant_add_ms(ctx->out->now, DIRECTION_TEST_TIMEOUT_MS);
		}
	}
}

/* ---- answering a peer's request for a test */

static struct test_responder *find_responder(const struct direction_tests *tests,
					     const struct uid *uid)
{
	for (size_t i = 0; i < tests->n; i++)
		if (uid_eq(&tests->responders[i].uid, uid))
			return &tests->responders[i];
	return NULL;
}

static void start_responder(struct route_ctx *ctx, struct conn *conn,
			    const struct direction_test_message *question)
{
	struct direction_tests *tests = &ctx->direction_tests;
	struct path_ends ends;

	if (find_responder(tests, &conn->uid) || tests->n == PEERS_SAMPLE_MAX ||
	    !path_ends_find(ctx, &conn->uid, &ends) || ends.hash != question->ends) {
		if (instant_is_never(conn->blocked_since))
			send_test(ctx, conn,
				  (struct direction_test_message){ .number = question->number,
								   .answer = true });
		return;
	}
	*VEC_PUSH(tests->responders, tests->n, tests->cap) = (struct test_responder){
		.uid = conn->uid, .conn = conn->id, .number = question->number, .due = ctx->out->now
	};
}

void direction_test_heard(struct route_ctx *ctx, const struct uid *uid)
{
	struct test_responder *responder = find_responder(&ctx->direction_tests, uid);
	struct peer *peer = peers_find(&ctx->peers, uid);

	if (responder)
		responder->heard = true;
	if (peer)
		peer->direction_test.heard = true;
}

/* Sends the next beacons, or the result. Returns false when the test has finished. The beacons also
 * open a stateful firewall on this node for the peer's probes. */
static bool advance_responder(struct route_ctx *ctx, struct test_responder *responder)
{
	struct direction_test_message answer = { .number = responder->number, .answer = true };
	struct conn *conn = conns_find(&ctx->member->conns, responder->conn);
	struct path_ends ends;

	if (!conn || conn->state != CONN_UP)
		return false;
	if (instant_diff_ms(ctx->out->now, responder->due) <= PROBE_LATE_MS &&
	    !probe_is_starved(ctx) && path_ends_find(ctx, &responder->uid, &ends)) {
		if (responder->n_beacons++ < DIRECTION_TEST_BEACONS) {
			for (int i = 0; i < DIRECTION_TEST_BEACON_REPEATS; i++)
				channel_send(ctx, &ends, (struct datagram){ DATAGRAM_BEACON });
			responder->due = instant_add_ms(ctx->out->now, ROUND_MS);
			return true;
		}
		answer.result = responder->heard ? DIRECTION_TEST_HEARD : DIRECTION_TEST_NOT_HEARD;
	}
	send_test(ctx, conn, answer);
	return false;
}

void direction_test_respond(struct route_ctx *ctx)
{
	struct direction_tests *tests = &ctx->direction_tests;

	tests->due = instant_never();
	for (size_t i = tests->n; i-- > 0;)
		if (route_is_past(ctx, tests->responders[i].due) &&
		    !advance_responder(ctx, &tests->responders[i]))
			tests->responders[i] = tests->responders[--tests->n];
		else
			tests->due = instant_min(tests->due, tests->responders[i].due);
}

void direction_test_received(struct route_ctx *ctx, struct conn *conn,
			     const struct direction_test_message *direction_test)
{
	struct peer *peer = peers_find(&ctx->peers, &conn->uid);

	if (!direction_test->answer) {
		start_responder(ctx, conn, direction_test);
		/* If our own probes to this peer are unanswered, a stopped agent cannot be the
		 * reason, since it has just sent a request. Start our own test now. */
		if (peer && peer->verdict.state == PATH_SILENT &&
		    peer->direction_test.state == DIRECTION_TEST_NONE)
			peer->direction_test.at = ctx->out->now;
	} else if (peer && peer->direction_test.state == DIRECTION_TEST_ASKED &&
		   direction_test->number == peer->direction_test.number) {
		/* Only store the result until the next round of probes. The peer's beacons may
		 * still be queued in our UDP socket, and deciding now would wrongly report that
		 * none arrived. */
		peer->direction_test.result = direction_test->result;
		if (direction_test->result == DIRECTION_TEST_NO_RESULT)
			direction_test_abort(ctx, peer);
	}
}
