/* SPDX-License-Identifier: Apache-2.0 */
/* Which records gossip keeps and passes on, seen through the door of a core that is number 5. */
#include "core/member/member.h"

#include "base/array.h"
#include "neighbours.h"

TEST(news_go_to_all_but_who_brought_them)
{
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	door_tell(&door, a, door_member_of(9, 1, 1));
	door_wait(&door, 100);
	REQUIRE(said_of(&door, b, 9) != NULL);
	CHECK_UINT(said_of(&door, b, 9)->version, 1);
	CHECK(said_of(&door, a, 9) == NULL);
	/* From the other one it is no news: nothing is said again. */
	door_forget(&door);
	door_tell(&door, b, door_member_of(9, 1, 1));
	door_wait(&door, 100);
	CHECK_UINT(door_count_sent(&door, MESSAGE_DELTA), 0);
	door_done(&door);
}

TEST(the_newer_statement_wins)
{
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	door_tell(&door, a, door_member_of(9, 2, 5));
	door_tell(&door, a, door_member_of(9, 3, 1)); /* a later life says less and counts more */
	door_wait(&door, 100);
	CHECK_UINT(said_of(&door, b, 9)->incarnation, 3);
	/* Who is behind is told, and nobody else. */
	door_forget(&door);
	door_tell(&door, b, door_member_of(9, 2, 99));
	door_wait(&door, 100);
	REQUIRE(said_of(&door, b, 9) != NULL);
	CHECK_UINT(said_of(&door, b, 9)->incarnation, 3);
	CHECK_UINT(said_of(&door, b, 9)->version, 1);
	CHECK(said_of(&door, a, 9) == NULL);
	door_done(&door);
}

/* A mark means "the newest", not one statement: what changes often is said once. */
TEST(a_burst_travels_as_its_last)
{
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	for (uint64_t version = 1; version <= 50; version++)
		door_tell(&door, a, door_member_of(9, 1, version));
	door_wait(&door, 100);
	CHECK_UINT(said_of(&door, b, 9)->version, 50);
	CHECK(door_count_sent(&door, MESSAGE_DELTA) <= 3);
	door_done(&door);
}

TEST(nobody_speaks_for_us)
{
	struct member_update lie = door_member_of(DOOR_SELF, 4, 70);
	const struct member_update *ours;
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	lie.body.vtep_ip = ip_from4(0x01020304);
	door_tell(&door, a, lie);
	door_wait(&door, 100);
	for (int i = 0; i < 2; i++) {
		ours = said_of(&door, i ? a : b, DOOR_SELF);
		REQUIRE(ours != NULL);
		CHECK_UINT(ours->incarnation, 4);
		CHECK_UINT(ours->version, 71);
		CHECK_UINT(ip_to4(&ours->body.vtep_ip), 0xc0000200 + DOOR_SELF);
	}
	door_done(&door);
}

/* No number is the last word about us: neither that of a life that cannot be, nor the next that is
 * said in its place. */
TEST(no_number_is_too_high_to_be_outdone)
{
	static const struct {
		uint64_t incarnation, version;
	} lies[] = { { UINT64_C(1) << 40, UINT64_MAX },
		     { UINT64_C(1) << 63, UINT64_MAX },
		     { UINT64_MAX, UINT64_MAX } };
	const struct member_update *ours;
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	for (size_t i = 0; i < ARRAY_SIZE(lies); i++) {
		struct member_update lie =
			door_member_of(DOOR_SELF, lies[i].incarnation, lies[i].version);

		lie.body.vtep_ip = ip_from4(0x01020304);
		door_forget(&door);
		door_tell(&door, a, lie);
		door_wait(&door, 100);
		ours = said_of(&door, a, DOOR_SELF);
		REQUIRE(ours != NULL);
		CHECK_UINT(ours->incarnation, lies[i].incarnation);
		CHECK_UINT(ours->version, 0); /* one more than the highest */
		CHECK_UINT(ip_to4(&ours->body.vtep_ip), 0xc0000200 + DOOR_SELF);
	}
	door_done(&door);
}

/* A statement with the highest numbers does not stay: the node's own is newer. */
TEST(a_lie_about_another_does_not_last)
{
	struct member_update lie = door_member_of(9, UINT64_MAX, UINT64_MAX);
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	lie.body.vtep_ip = ip_from4(0x01020304);
	door_tell(&door, a, door_member_of(9, 1, 1));
	door_tell(&door, b, lie);
	door_tell(&door, a, door_member_of(9, 1, 2));
	door_wait(&door, 100);
	REQUIRE(said_of(&door, b, 9) != NULL);
	CHECK_UINT(said_of(&door, b, 9)->incarnation, 1);
	CHECK_UINT(ip_to4(&said_of(&door, b, 9)->body.vtep_ip), 0xc0000200 + 9);
	door_done(&door);
}

TEST(a_record_needs_the_epoch_of_its_row)
{
	struct member_update stale = door_member_of(9, 1, 1);
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	stale.body.epoch = epoch_of(&door.ledger, 9) + 1;
	door_tell(&door, a, stale);
	door_tell(&door, a, door_member_of(100, 1, 1));
	door_wait(&door, 100);
	CHECK_UINT(door_count_sent(&door, MESSAGE_DELTA), 0);
	CHECK_UINT(counter(&door, "records_verified"), 0);
	CHECK_UINT(door.n_hung_up, 0);
	door_done(&door);
}

/* The last slot moves into the gap, and its mark must follow. */
TEST(a_record_goes_with_its_row)
{
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	door.slow = b;
	door_tell(&door, a, door_member_of(8, 1, 1));
	door_tell(&door, a, door_member_of(9, 1, 1));
	must(&door.ledger, command_of(8, 1, COMMAND_LEAVE));
	door_show(&door, a, door.ledger.version - 1);
	door_forget(&door);
	door_tell(&door, a, door_member_of(8, 1, 2));
	door_step(&door, (struct event){ .type = EVENT_CONN_WRITABLE, .conn.conn = b });
	door_wait(&door, 100);
	CHECK(said_of(&door, b, 8) == NULL);
	CHECK(said_of(&door, b, 9) != NULL);
	CHECK_STR(liveness_name(shown(&door, 8)->state), "left");
	door_done(&door);
}

TEST(the_ledger_goes_first)
{
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	door_tell(&door, a, door_member_of(9, 1, 1)); /* the next flush waits for its tick */
	door_attach(&door, a, 10, 10 + 2 * FEED_PEERS_MAX);
	door_tell(&door, a, door_member_of(10, 1, 1));
	door_forget(&door);
	door_wait(&door, 100);
	CHECK(said_of(&door, b, 10) == NULL);
	door_hear(&door, b, &(struct message){ .type = MESSAGE_FEED, .feed.want = true });
	REQUIRE(said_of(&door, b, 10) != NULL);
	CHECK(door_count_sent(&door, MESSAGE_FEED) > 1);
	CHECK(door_sent(&door, b, MESSAGE_FEED) < door_sent(&door, b, MESSAGE_DELTA));
	door_done(&door);
}

TEST(each_signed_part_is_checked)
{
	for (int part = 0; part < 4; part++) {
		struct member_update update = door_member_of(9, 1, 1);
		struct message message = { .type = MESSAGE_DELTA, .delta = { 1, &update } };
		struct arena arena;
		struct door door;
		uint32_t a, b;

		between_two(&door, &a, &b);
		arena_init(&arena, ARENA_UNLIMITED);
		door_sign(&door, &update, &arena);
		update.incarnation += part == 0;
		update.version += part == 1;
		update.body.vtep_ip.b[3] ^= part == 2 ? 1 : 0;
		update.signature.b[0] ^= part == 3;
		update.raw = member_codec.encode(&update.body, &arena);
		door_hear(&door, a, &message);
		door_wait(&door, 100);
		CHECK(door_said(&door, "node-2 sent a forged record of node-9"));
		CHECK(door_sent(&door, a, MESSAGE_BYE) != NULL);
		CHECK(said_of(&door, b, 9) == NULL);
		CHECK_UINT(counter(&door, "false_records"), 1);
		arena_done(&arena);
		door_done(&door);
	}
}

TEST(a_record_is_checked_once_and_relayed_as_it_came)
{
	uint8_t raw[] = { 0xf8, 0x07, 42 /* field 127 */, 0x18, 0 /* epoch */ };
	struct member_update update = door_member_of(9, 1, 1);
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	raw[4] = (uint8_t)epoch_of(&door.ledger, 9);
	update.raw = (struct bytes){ raw, sizeof(raw) };
	door_tell(&door, a, update);
	REQUIRE(said_of(&door, b, 9) != NULL);
	CHECK(bytes_equal(said_of(&door, b, 9)->raw, update.raw));
	door_tell(&door, b, update);
	CHECK_UINT(counter(&door, "records_verified"), 1);
	door_done(&door);
}

TEST(an_origin_speaks_once_a_second)
{
	uint32_t a, b;
	struct door door;
	size_t n = 0;

	between_two(&door, &a, &b);
	for (uint64_t version = 1; version <= 100; version++) {
		door_forget(&door);
		door_tell(&door, a, door_member_of(9, 1, version));
		door_wait(&door, 50);
		n += said_of(&door, b, 9) != NULL;
	}
	CHECK_UINT(n, 8 + 5);
	door_tell(&door, a, door_member_of(8, 1, 1));
	door_wait(&door, CONN_FLUSH_MS);
	CHECK(said_of(&door, b, 8) != NULL);
	door_done(&door);
}

TEST(a_node_address_counts_in_an_own_block)
{
	struct member_update owner = door_member_of(8, 1, 1), liar = door_member_of(9, 1, 1);
	struct reply grant;
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	grant = apply(&door.ledger, acquire_of(8, 1, 1), true);
	door_show(&door, a, door.ledger.version - 1);
	owner.body.node_ip = liar.body.node_ip = 0x0a200001 + grant.blocks[0] * BLOCK_SIZE;
	door_tell(&door, a, owner);
	door_tell(&door, a, liar);
	CHECK_UINT(shown(&door, 8)->node_ip, owner.body.node_ip);
	CHECK_UINT(shown(&door, 9)->node_ip, 0);
	door_done(&door);
}

TEST(a_tentative_agent_signs_nothing)
{
	struct door door;
	uint32_t a, b;

	door_init(&door);
	door_start(&door);
	a = linked(&door, 2);
	b = linked(&door, 3);
	door_attach(&door, a, 2, 9);
	door_wait(&door, 100);
	CHECK_UINT(door_count_sent(&door, MESSAGE_DELTA), 0);
	door_agree(&door, a);
	door_wait(&door, 100);
	REQUIRE(said_of(&door, b, DOOR_SELF) != NULL);
	CHECK_UINT(said_of(&door, b, DOOR_SELF)->version, 1);
	door_done(&door);
}

/* What a slow neighbour has not read yet is not sent after: it gets the newest when it reads. */
TEST(nothing_queues_behind_a_slow_reader)
{
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	door.slow = b;
	door_tell(&door, a, door_member_of(9, 1, 1));
	door_wait(&door, 100);
	CHECK_UINT(said_of(&door, b, 9)->version, 1);
	door_forget(&door);
	door_tell(&door, a, door_member_of(9, 1, 2));
	door_tell(&door, a, door_member_of(9, 1, 3));
	door_wait(&door, 1000);
	CHECK(said_of(&door, b, 9) == NULL);
	door_step(&door, (struct event){ .type = EVENT_CONN_WRITABLE, .conn.conn = b });
	REQUIRE(said_of(&door, b, 9) != NULL);
	CHECK_UINT(said_of(&door, b, 9)->version, 3);
	door_done(&door);
}

TEST(a_new_epoch_begins_with_any_number)
{
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	door_tell(&door, a, door_member_of(9, 7, 1));
	forget_node(&door.ledger, 9);
	must(&door.ledger, reattach_of(&door.ledger, 9, "node-9"));
	door_show(&door, a, door.ledger.version - 2);
	door_tell(&door, a, door_member_of(9, 2, 1));
	CHECK_UINT(shown(&door, 9)->incarnation, 2);
	door_done(&door);
}
