/* SPDX-License-Identifier: Apache-2.0 */
/* Digests, lists and pages: first with played neighbours, then between two real cores. */
#include "core/member/private.h"

#include "neighbours.h"
#include "wire/peer/peer.h"

static void ping(struct door *door, uint32_t conn, uint64_t version)
{
	struct message message = { .type = MESSAGE_PING,
				   .ping = { .members_digest = 12345, .ledger_version = version } };

	door_hear(door, conn, &message);
}

static void show_sum(struct door *door, uint32_t conn, uint64_t sum)
{
	uint64_t sums[MEMBER_BUCKETS] = { [0xee] = sum };

	door_hear(door, conn,
		  &(struct message){ .type = MESSAGE_DIGEST, .digest = { MEMBER_BUCKETS, sums } });
}

TEST(a_new_link_gets_a_digest_and_no_records)
{
	struct door door;
	uint32_t a, b, conn;

	between_two(&door, &a, &b);
	conn = linked(&door, 4);
	ping(&door, conn, 0);
	door_wait(&door, 100);
	REQUIRE(door_sent(&door, conn, MESSAGE_DIGEST) != NULL);
	CHECK(door_sent(&door, conn, MESSAGE_FEED) < door_sent(&door, conn, MESSAGE_DIGEST));
	CHECK_UINT(door_count_sent(&door, MESSAGE_DELTA), 0);
	door_done(&door);
}

TEST(false_pings_cost_a_digest_in_two_seconds)
{
	for (unsigned behind = 0; behind < 2; behind++) {
		struct door door;
		uint32_t a, b;

		between_two(&door, &a, &b);
		for (int i = 0; i < 50; i++) {
			ping(&door, b, door.ledger.version - behind);
			door_wait(&door, 100);
		}
		CHECK_UINT(door_count_sent(&door, MESSAGE_DIGEST), behind ? 1 : 3);
		CHECK_UINT(door_count_sent(&door, MESSAGE_DELTA), 0);
		door_done(&door);
	}
}

TEST(a_digest_is_forced_within_90_seconds)
{
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	door_close(&door, b);
	for (int s = 0; s < 95; s += 5) {
		CHECK(s >= 30 || door_count_sent(&door, MESSAGE_DIGEST) == 0);
		show_sum(&door, a, 0);
		door_wait(&door, 5000);
	}
	CHECK(door_count_sent(&door, MESSAGE_DIGEST) > 0);
	CHECK_UINT(door_count_sent(&door, MESSAGE_WANT_MEMBERS), 0);
	door_done(&door);
}

TEST(a_silent_neighbour_is_asked_once_and_stops_no_other)
{
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	show_sum(&door, a, 1);
	show_sum(&door, a, 2);
	show_sum(&door, b, 1);
	CHECK(door_sent(&door, b, MESSAGE_WANT_MEMBERS) == NULL);
	door_wait(&door, 5 * ANTI_ENTROPY_PATIENCE_MS);
	CHECK(door_sent(&door, b, MESSAGE_WANT_MEMBERS) != NULL);
	CHECK_UINT(door_count_sent(&door, MESSAGE_WANT_MEMBERS), 2);
	door_done(&door);
}

TEST(pages_are_paced_and_wait_for_the_reader)
{
	struct message want = { .type = MESSAGE_WANT_MEMBERS };
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	for (unsigned number = 10; number < 20; number++)
		linked(&door, number);
	door_wait(&door, 100);
	door.slow = b;
	for (uint32_t i = 0; i < 36; i++)
		door_hear(&door, a + i / 3, &want);
	CHECK_UINT(door_count_sent(&door, MESSAGE_DELTA), 8);
	door_wait(&door, CONN_FLUSH_MS);
	CHECK(door_sent(&door, a + 11, MESSAGE_DELTA) != NULL);
	door_wait(&door, 100);
	CHECK_UINT(door_count_sent(&door, MESSAGE_DELTA), 8 + 11);
	door_done(&door);
}

/* ---- two cores */

enum { FIRST = 10, LAST = 709 };

struct two_cores {
	struct door doors[2];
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

	event.now = pair->doors[side].now;
	actions = core_step(pair->doors[side].core, &event);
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
		struct door *door = &pair->doors[side];
		struct hello hello;

		door_init(door);
		door->settings.uid = uid_of(5 + side);
		door->settings.sign_key = sign_key_of(5 + side);
		door_start(door);
		/* the doors share an address */
		door->core->member.duplicate_id.asking = false;
		door->core->status.health.announce_at = instant_never();
		pair->third[side] = linked(door, 2);
		door_attach(door, pair->third[side], 2, LAST);
		door_agree(door, pair->third[side]);
		door_wait(door, BACKPRESSURE_BLOCK_WAIT_MS);
		door_hear(door, pair->third[side], &(struct message){ .type = MESSAGE_DELTA });
		for (unsigned number = FIRST; number <= LAST; number++)
			if (side == 0 || number % gap != 0)
				door_tell(door, pair->third[side], door_member_of(number, 1, 1));
		door_wait(door, 100);
		hello = door_hello_of(door, 6 - side);
		hello.ledger_version = door->ledger.version;
		pair->conns[side] = door_accept(door, hello);
	}
	for (int i = 0; i < 1000; i++) {
		pair->doors[i % 2].now.ms += 10;
		step_pair(pair, i % 2, (struct event){ .type = EVENT_TIME });
	}
	for (int side = 0; side < 2; side++) {
		CHECK_UINT(door_ask(&pair->doors[side], REQUEST_STATUS, "").status->members, 702);
		door_done(&pair->doors[side]);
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
	struct door door;
	uint32_t conn;

	door_init(&door);
	door_start(&door);
	conn = linked(&door, 2);
	door_tell(&door, conn, door_member_of(2, 1, 1));
	CHECK_UINT(door_count_sent(&door, MESSAGE_WANT_MEMBERS), 0);
	door_attach(&door, conn, 2, 2);
	door_wait(&door, 100);
	CHECK_UINT(door_count_sent(&door, MESSAGE_WANT_MEMBERS), 1);
	door_done(&door);
}

TEST(a_large_page_is_no_way_around_the_pace)
{
	struct member_update updates[ANTI_ENTROPY_FLOOD_MAX + 1] = { door_member_of(9, 1, 2) };
	struct message page = { .type = MESSAGE_DELTA,
				.delta = { ANTI_ENTROPY_FLOOD_MAX + 1, updates, .page = true } };
	struct arena arena;
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	arena_init(&arena, ARENA_UNLIMITED);
	door_tell(&door, a, door_member_of(9, 1, 1));
	show_sum(&door, a, 1);
	door_sign(&door, &updates[0], &arena);
	door_hear(&door, a, &page);
	door_wait(&door, 100);
	CHECK_UINT(said_of(&door, b, 9)->version, 2);
	CHECK_UINT(door_count_sent(&door, MESSAGE_DIGEST), 0);
	arena_done(&arena);
	door_done(&door);
}

TEST(a_page_has_only_the_wanted_buckets)
{
	struct message want = { .type = MESSAGE_WANT_MEMBERS };
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	memset(&want.want_members.buckets, 0xff, sizeof(struct bucket_set));
	door_hear(&door, a, &want);
	want.want_members.buckets.b[0xee / 8] ^= 1 << 0xee % 8;
	door_hear(&door, b, &want);
	CHECK_UINT(door_count_sent(&door, MESSAGE_DELTA), 2);
	CHECK(said_of(&door, a, DOOR_SELF) && !said_of(&door, b, DOOR_SELF));
	door_done(&door);
}

TEST(a_page_waits_for_a_paused_feed)
{
	struct door door;
	uint32_t a, b, conn;

	between_two(&door, &a, &b);
	door_attach(&door, a, 10, 10 + 2 * FEED_PEERS_MAX);
	conn = linked(&door, 4);
	door_hear(&door, conn, &(struct message){ .type = MESSAGE_WANT_MEMBERS });
	door_wait(&door, 100);
	CHECK(door_sent(&door, conn, MESSAGE_FEED) && !door_sent(&door, conn, MESSAGE_DELTA));
	door_done(&door);
}
