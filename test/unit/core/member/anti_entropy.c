/* SPDX-License-Identifier: Apache-2.0 */
/* Digests, lists and pages: first with played neighbours, then between two real cores. */

#include "core/private.h"
#include "lib/neighbours.h"
#include "wire/peer/peer.h"

static void ping(struct harness *h, uint32_t conn, uint64_t version)
{
	struct message message = { .type = MESSAGE_PING,
				   .ping = { .members_digest = 12345, .ledger_version = version } };

	harness_receive(h, conn, &message);
}

static void show_sum(struct harness *h, uint32_t conn, uint64_t sum)
{
	uint64_t sums[MEMBER_BUCKETS] = { [0xee] = sum };

	harness_receive(h, conn,
			&(struct message){ .type = MESSAGE_DIGEST,
					   .digest = { MEMBER_BUCKETS, sums } });
}

TEST(a_new_link_gets_a_digest_and_no_records)
{
	struct harness h;
	uint32_t a, b, conn;

	start_between_two(&h, &a, &b);
	conn = accept_peer(&h, 4);
	ping(&h, conn, 0);
	harness_wait(&h, 100);
	REQUIRE(harness_last_sent(&h, conn, MESSAGE_DIGEST) != NULL);
	CHECK(harness_last_sent(&h, conn, MESSAGE_FEED) <
	      harness_last_sent(&h, conn, MESSAGE_DIGEST));
	CHECK_UINT(harness_count_sent(&h, MESSAGE_DELTA), 0);
	harness_done(&h);
}

TEST(false_pings_cost_a_digest_in_two_seconds)
{
	for (unsigned behind = 0; behind < 2; behind++) {
		struct harness h;
		uint32_t a, b;

		start_between_two(&h, &a, &b);
		for (int i = 0; i < 50; i++) {
			ping(&h, b, h.ledger.version - behind);
			harness_wait(&h, 100);
		}
		CHECK_UINT(harness_count_sent(&h, MESSAGE_DIGEST), behind ? 1 : 3);
		CHECK_UINT(harness_count_sent(&h, MESSAGE_DELTA), 0);
		harness_done(&h);
	}
}

TEST(a_digest_is_forced_within_15_minutes)
{
	struct harness h;
	uint32_t a, b;

	start_between_two(&h, &a, &b);
	harness_close(&h, b);
	for (int s = 0; s < 905; s += 5) {
		CHECK(s >= 300 || harness_count_sent(&h, MESSAGE_DIGEST) == 0);
		show_sum(&h, a, 0);
		harness_wait(&h, 5000);
	}
	CHECK(harness_count_sent(&h, MESSAGE_DIGEST) > 0);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_WANT_MEMBERS), 0);
	harness_done(&h);
}

TEST(a_silent_neighbour_is_asked_once_and_stops_no_other)
{
	struct harness h;
	uint32_t a, b;

	start_between_two(&h, &a, &b);
	show_sum(&h, a, 1);
	show_sum(&h, a, 2);
	show_sum(&h, b, 1);
	CHECK(harness_last_sent(&h, b, MESSAGE_WANT_MEMBERS) == NULL);
	harness_wait(&h, 5 * ANTI_ENTROPY_PATIENCE_MS);
	CHECK(harness_last_sent(&h, b, MESSAGE_WANT_MEMBERS) != NULL);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_WANT_MEMBERS), 2);
	harness_done(&h);
}

TEST(pages_are_paced_and_wait_for_the_reader)
{
	struct message want = { .type = MESSAGE_WANT_MEMBERS };
	struct harness h;
	uint32_t a, b;

	start_between_two(&h, &a, &b);
	for (unsigned number = 10; number < 20; number++)
		accept_peer(&h, number);
	harness_wait(&h, 100);
	h.slow = b;
	for (uint32_t i = 0; i < 36; i++)
		harness_receive(&h, a + i / 3, &want);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_DELTA), 8);
	harness_wait(&h, CONN_FLUSH_MS);
	CHECK(harness_last_sent(&h, a + 11, MESSAGE_DELTA) != NULL);
	harness_wait(&h, 100);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_DELTA), 8 + 11);
	harness_done(&h);
}

/* ---- two cores */

enum { FIRST = 10, LAST = 709 };

struct two_cores {
	struct harness harnesses[2];
	uint32_t conns[2], third[2];
	size_t n_records, n_requests, n_third_records, n_third_digests;
};

/* One step; what it sends to the other core passes the codec and becomes that core's steps. */
static void step_pair(struct two_cores *pair, int side, struct event event)
{
	const struct actions *actions;
	struct event *events;
	struct arena arena;
	size_t n = 0;

	event.now = pair->harnesses[side].now;
	actions = core_step(pair->harnesses[side].core, &event);
	arena_init(&arena, ARENA_UNLIMITED);
	events = arena_array(&arena, actions->n + 1, sizeof(*events));
	for (size_t i = 0; i < actions->n; i++) {
		const struct action *action = &actions->items[i];
		struct message *copy = arena_array(&arena, 1, sizeof(*copy));

		if (action->type != ACTION_SEND)
			continue;
		REQUIRE(peer_decode(action->send.message->type,
				    peer_encode(action->send.message, &arena), &arena, copy, NULL));
		events[n++] =
			(struct event){ .type = EVENT_CONN_WRITABLE,
					.conn = { .conn = action->send.conn, .message = copy } };
	}
	for (size_t i = 0; i < n; i++) {
		const struct message *message = events[i].conn.message;
		size_t n_records = message->type == MESSAGE_DELTA ? message->delta.n_members : 0;

		if (events[i].conn.conn == pair->conns[side]) {
			pair->n_records += n_records;
			pair->n_requests += message->type == MESSAGE_WANT_MEMBERS;
			step_pair(pair, !side,
				  (struct event){ .type = EVENT_CONN_MESSAGE,
						  .conn = { .conn = pair->conns[!side],
							    .message = message } });
		} else {
			pair->n_third_records += n_records;
			pair->n_third_digests += message->type == MESSAGE_DIGEST;
		}
		step_pair(pair, side, events[i]);
	}
	arena_done(&arena);
}

/* Number 5 has all records; number 6 lacks each `gap`th. Each has a third neighbour. */
static void repair_between(struct two_cores *pair, unsigned gap)
{
	for (unsigned side = 0; side < 2; side++) {
		struct harness *h = &pair->harnesses[side];
		struct hello hello;

		harness_init(h);
		h->settings.uid = uid_of(5 + side);
		h->settings.sign_key = sign_key_of(5 + side);
		harness_start(h);
		/* the harnesses share an address */
		h->core->member.duplicate_id.asking = false;
		h->core->status.health.announce_at = instant_never();
		pair->third[side] = accept_peer(h, 2);
		harness_attach(h, pair->third[side], 2, LAST);
		harness_receive_ping(h, pair->third[side]);
		harness_wait(h, BACKPRESSURE_BLOCK_WAIT_MS);
		harness_receive(h, pair->third[side], &(struct message){ .type = MESSAGE_DELTA });
		for (unsigned number = FIRST; number <= LAST; number++)
			if (side == 0 || number % gap != 0)
				harness_receive_member(h, pair->third[side],
						       member_update_of(number, 1, 1));
		harness_wait(h, 100);
		hello = harness_hello(h, 6 - side);
		hello.ledger_version = h->ledger.version;
		pair->conns[side] = harness_accept(h, hello);
	}
	for (int i = 0; i < 1000; i++) {
		pair->harnesses[i % 2].now.ms += 10;
		step_pair(pair, i % 2, (struct event){ .type = EVENT_TIME });
	}
	for (int side = 0; side < 2; side++) {
		CHECK_UINT(harness_status(&pair->harnesses[side])->members, 702);
		harness_done(&pair->harnesses[side]);
	}
}

TEST(only_the_missing_records_travel)
{
	static struct two_cores pair;

	repair_between(&pair, 100);
	CHECK_UINT(pair.n_records, 7 + 2);
	CHECK_UINT(pair.n_third_records, 7 + 2);
}

TEST(all_records_come_once_and_are_not_flooded)
{
	static struct two_cores pair;

	repair_between(&pair, 1);
	CHECK_UINT(pair.n_records, 700 + 2);
	CHECK(pair.n_requests <= 12);
	CHECK(pair.n_third_records <= ANTI_ENTROPY_FLOOD_MAX + 1);
	CHECK_UINT(pair.n_third_digests, 1);
}

TEST(records_that_came_before_the_ledger_are_fetched)
{
	struct harness h;
	uint32_t conn;

	harness_init(&h);
	harness_start(&h);
	conn = accept_peer(&h, 2);
	harness_receive_member(&h, conn, member_update_of(2, 1, 1));
	CHECK_UINT(harness_count_sent(&h, MESSAGE_WANT_MEMBERS), 0);
	harness_attach(&h, conn, 2, 2);
	harness_wait(&h, 100);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_WANT_MEMBERS), 1);
	harness_done(&h);
}

TEST(a_large_page_is_no_way_around_the_pace)
{
	struct member_update updates[ANTI_ENTROPY_FLOOD_MAX + 1] = { member_update_of(9, 1, 2) };
	struct message page = { .type = MESSAGE_DELTA,
				.delta = { ANTI_ENTROPY_FLOOD_MAX + 1, updates, .page = true } };
	struct arena arena;
	struct harness h;
	uint32_t a, b;

	start_between_two(&h, &a, &b);
	arena_init(&arena, ARENA_UNLIMITED);
	harness_receive_member(&h, a, member_update_of(9, 1, 1));
	show_sum(&h, a, 1);
	harness_sign(&h, &updates[0], &arena);
	harness_receive(&h, a, &page);
	harness_wait(&h, 100);
	CHECK_UINT(sent_member(&h, b, 9)->version, 2);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_DIGEST), 0);
	arena_done(&arena);
	harness_done(&h);
}

TEST(a_page_has_only_the_wanted_buckets)
{
	struct message want = { .type = MESSAGE_WANT_MEMBERS };
	struct harness h;
	uint32_t a, b;

	start_between_two(&h, &a, &b);
	memset(&want.want_members.buckets, 0xff, sizeof(struct bucket_set));
	harness_receive(&h, a, &want);
	want.want_members.buckets.b[0xee / 8] ^= 1 << 0xee % 8;
	harness_receive(&h, b, &want);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_DELTA), 2);
	CHECK(sent_member(&h, a, SELF) && !sent_member(&h, b, SELF));
	harness_done(&h);
}

TEST(a_page_waits_for_a_paused_feed)
{
	struct harness h;
	uint32_t a, b, conn;

	start_between_two(&h, &a, &b);
	harness_attach(&h, a, 10, 10 + 2 * FEED_PEERS_MAX);
	conn = accept_peer(&h, 4);
	harness_receive(&h, conn, &(struct message){ .type = MESSAGE_WANT_MEMBERS });
	harness_wait(&h, 100);
	CHECK(harness_last_sent(&h, conn, MESSAGE_FEED) &&
	      !harness_last_sent(&h, conn, MESSAGE_DELTA));
	harness_done(&h);
}
