/* SPDX-License-Identifier: Apache-2.0 */
/* Which records gossip keeps and passes on. */
#include "core/member/member.h"

#include "base/array.h"
#include "lib/neighbours.h"

TEST(a_record_goes_to_all_but_its_sender)
{
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	harness_receive_member(&h, a, member_update_of(9, 1, 1));
	harness_wait(&h, 100);
	REQUIRE(sent_member(&h, b, 9) != NULL);
	CHECK_UINT(sent_member(&h, b, 9)->version, 1);
	CHECK(sent_member(&h, a, 9) == NULL);
	/* From the other one it is no news: nothing is said again. */
	harness_clear(&h);
	harness_receive_member(&h, b, member_update_of(9, 1, 1));
	harness_wait(&h, 100);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_DELTA), 0);
	harness_done(&h);
}

TEST(the_newer_statement_wins)
{
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	harness_receive_member(&h, a, member_update_of(9, 2, 5));
	harness_receive_member(
		&h, a, member_update_of(9, 3, 1)); /* a later life says less and counts more */
	harness_wait(&h, 100);
	CHECK_UINT(sent_member(&h, b, 9)->incarnation, 3);
	/* Who is behind is told, and nobody else. */
	harness_clear(&h);
	harness_receive_member(&h, b, member_update_of(9, 2, 99));
	harness_wait(&h, 100);
	REQUIRE(sent_member(&h, b, 9) != NULL);
	CHECK_UINT(sent_member(&h, b, 9)->incarnation, 3);
	CHECK_UINT(sent_member(&h, b, 9)->version, 1);
	CHECK(sent_member(&h, a, 9) == NULL);
	harness_done(&h);
}

/* A mark means "the newest", not one statement: what changes often is said once. */
TEST(a_burst_travels_as_its_last)
{
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	for (uint64_t version = 1; version <= 50; version++)
		harness_receive_member(&h, a, member_update_of(9, 1, version));
	harness_wait(&h, 100);
	CHECK_UINT(sent_member(&h, b, 9)->version, 50);
	CHECK(harness_count_sent(&h, MESSAGE_DELTA) <= 3);
	harness_done(&h);
}

TEST(nobody_speaks_for_us)
{
	struct member_update lie = member_update_of(SELF, 4, 70);
	const struct member_update *ours;
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	lie.body.vtep_ip = ip_from4(0x01020304);
	harness_receive_member(&h, a, lie);
	harness_wait(&h, 100);
	for (int i = 0; i < 2; i++) {
		ours = sent_member(&h, i ? a : b, SELF);
		REQUIRE(ours != NULL);
		CHECK_UINT(ours->incarnation, 4);
		CHECK_UINT(ours->version, 71);
		CHECK_UINT(ip_to4(&ours->body.vtep_ip), 0xc0000200 + SELF);
	}
	harness_done(&h);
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
	struct harness h;

	start_between_two(&h, &a, &b);
	for (size_t i = 0; i < ARRAY_SIZE(lies); i++) {
		struct member_update lie =
			member_update_of(SELF, lies[i].incarnation, lies[i].version);

		lie.body.vtep_ip = ip_from4(0x01020304);
		harness_clear(&h);
		harness_receive_member(&h, a, lie);
		harness_wait(&h, 100);
		ours = sent_member(&h, a, SELF);
		REQUIRE(ours != NULL);
		CHECK_UINT(ours->incarnation, lies[i].incarnation);
		CHECK_UINT(ours->version, 0); /* one more than the highest */
		CHECK_UINT(ip_to4(&ours->body.vtep_ip), 0xc0000200 + SELF);
	}
	harness_done(&h);
}

/* A statement with the highest numbers does not stay: the node's own is newer. */
TEST(a_lie_about_another_does_not_last)
{
	struct member_update lie = member_update_of(9, UINT64_MAX, UINT64_MAX);
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	lie.body.vtep_ip = ip_from4(0x01020304);
	harness_receive_member(&h, a, member_update_of(9, 1, 1));
	harness_receive_member(&h, b, lie);
	harness_receive_member(&h, a, member_update_of(9, 1, 2));
	harness_wait(&h, 100);
	REQUIRE(sent_member(&h, b, 9) != NULL);
	CHECK_UINT(sent_member(&h, b, 9)->incarnation, 1);
	CHECK_UINT(ip_to4(&sent_member(&h, b, 9)->body.vtep_ip), 0xc0000200 + 9);
	harness_done(&h);
}

TEST(a_record_needs_the_epoch_of_its_row)
{
	struct member_update stale = member_update_of(9, 1, 1);
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	stale.body.epoch = epoch_of(&h.ledger, 9) + 1;
	harness_receive_member(&h, a, stale);
	harness_receive_member(&h, a, member_update_of(100, 1, 1));
	harness_wait(&h, 100);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_DELTA), 0);
	CHECK_UINT(counter_value(&h, "records_verified"), 0);
	CHECK_UINT(h.n_hung_up, 0);
	harness_done(&h);
}

/* The last slot moves into the gap, and its mark must follow. */
TEST(a_record_goes_with_its_row)
{
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	h.slow = b;
	harness_receive_member(&h, a, member_update_of(8, 1, 1));
	harness_receive_member(&h, a, member_update_of(9, 1, 1));
	must_apply(&h.ledger, command_of(8, 1, COMMAND_LEAVE));
	harness_receive_ledger(&h, a, h.ledger.version - 1);
	harness_clear(&h);
	harness_receive_member(&h, a, member_update_of(8, 1, 2));
	harness_step(&h, (struct event){ .type = EVENT_CONN_WRITABLE, .conn.conn = b });
	harness_wait(&h, 100);
	CHECK(sent_member(&h, b, 8) == NULL);
	CHECK(sent_member(&h, b, 9) != NULL);
	CHECK_INT(peer_status(&h, 8)->state, LIVENESS_LEFT);
	harness_done(&h);
}

TEST(the_ledger_goes_first)
{
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	harness_receive_member(&h, a,
			       member_update_of(9, 1, 1)); /* the next flush waits for its tick */
	harness_attach(&h, a, 10, 10 + 2 * FEED_PEERS_MAX);
	harness_receive_member(&h, a, member_update_of(10, 1, 1));
	harness_clear(&h);
	harness_wait(&h, 100);
	CHECK(sent_member(&h, b, 10) == NULL);
	harness_receive(&h, b, &(struct message){ .type = MESSAGE_FEED, .feed.want = true });
	REQUIRE(sent_member(&h, b, 10) != NULL);
	CHECK(harness_count_sent(&h, MESSAGE_FEED) > 1);
	CHECK(harness_last_sent(&h, b, MESSAGE_FEED) < harness_last_sent(&h, b, MESSAGE_DELTA));
	harness_done(&h);
}

TEST(each_signed_part_is_checked)
{
	for (int part = 0; part < 4; part++) {
		struct member_update update = member_update_of(9, 1, 1);
		struct message message = { .type = MESSAGE_DELTA, .delta = { 1, &update } };
		struct arena arena;
		struct harness h;
		uint32_t a, b;

		start_between_two(&h, &a, &b);
		arena_init(&arena, ARENA_UNLIMITED);
		harness_sign(&h, &update, &arena);
		update.incarnation += part == 0;
		update.version += part == 1;
		update.body.vtep_ip.b[3] ^= part == 2 ? 1 : 0;
		update.signature.b[0] ^= part == 3;
		update.raw = member_codec.encode(&update.body, &arena);
		harness_receive(&h, a, &message);
		harness_wait(&h, 100);
		CHECK(harness_bans(&h, 2) && harness_logged(&h, "node-9"));
		CHECK(harness_last_sent(&h, a, MESSAGE_BYE) != NULL);
		CHECK(sent_member(&h, b, 9) == NULL);
		CHECK_UINT(counter_value(&h, "false_records"), 1);
		arena_done(&arena);
		harness_done(&h);
	}
}

TEST(a_record_is_checked_once_and_relayed_as_it_came)
{
	uint8_t raw[] = { 0xf8, 0x07, 42 /* field 127 */, 0x18, 0 /* epoch */ };
	struct member_update update = member_update_of(9, 1, 1);
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	raw[4] = (uint8_t)epoch_of(&h.ledger, 9);
	update.raw = (struct bytes){ raw, sizeof(raw) };
	harness_receive_member(&h, a, update);
	REQUIRE(sent_member(&h, b, 9) != NULL);
	CHECK(bytes_equal(sent_member(&h, b, 9)->raw, update.raw));
	harness_receive_member(&h, b, update);
	CHECK_UINT(counter_value(&h, "records_verified"), 1);
	harness_done(&h);
}

TEST(an_origin_speaks_once_a_second)
{
	uint32_t a, b;
	struct harness h;
	size_t n = 0;

	start_between_two(&h, &a, &b);
	for (uint64_t version = 1; version <= 100; version++) {
		harness_clear(&h);
		harness_receive_member(&h, a, member_update_of(9, 1, version));
		harness_wait(&h, 50);
		n += sent_member(&h, b, 9) != NULL;
	}
	CHECK_UINT(n, 8 + 5);
	harness_receive_member(&h, a, member_update_of(8, 1, 1));
	harness_wait(&h, CONN_FLUSH_MS);
	CHECK(sent_member(&h, b, 8) != NULL);
	harness_done(&h);
}

TEST(a_node_address_counts_in_an_own_block)
{
	struct member_update owner = member_update_of(8, 1, 1), liar = member_update_of(9, 1, 1);
	struct reply grant;
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	grant = apply_command(&h.ledger, acquire_of(8, 1, 1), true);
	harness_receive_ledger(&h, a, h.ledger.version - 1);
	owner.body.overlay_ip = liar.body.overlay_ip = 0x0a200001 + grant.blocks[0] * BLOCK_SIZE;
	harness_receive_member(&h, a, owner);
	harness_receive_member(&h, a, liar);
	CHECK_STR(peer_status(&h, 8)->overlay_ip, text_ip4(TEXT_BUF(IP4), owner.body.overlay_ip));
	CHECK_STR(peer_status(&h, 9)->overlay_ip, "");
	harness_done(&h);
}

TEST(a_tentative_agent_signs_nothing)
{
	struct harness h;
	uint32_t a, b;

	harness_init(&h);
	harness_start(&h);
	a = accept_peer(&h, 2);
	b = accept_peer(&h, 3);
	harness_attach(&h, a, 2, 9);
	harness_wait(&h, 100);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_DELTA), 0);
	harness_receive_ping(&h, a);
	harness_wait(&h, 100);
	REQUIRE(sent_member(&h, b, SELF) != NULL);
	CHECK_UINT(sent_member(&h, b, SELF)->version, 1);
	harness_done(&h);
}

/* What a slow neighbour has not read yet is not sent after: it gets the newest when it reads. */
TEST(nothing_queues_behind_a_slow_reader)
{
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	h.slow = b;
	harness_receive_member(&h, a, member_update_of(9, 1, 1));
	harness_wait(&h, 100);
	CHECK_UINT(sent_member(&h, b, 9)->version, 1);
	harness_clear(&h);
	harness_receive_member(&h, a, member_update_of(9, 1, 2));
	harness_receive_member(&h, a, member_update_of(9, 1, 3));
	harness_wait(&h, 1000);
	CHECK(sent_member(&h, b, 9) == NULL);
	harness_step(&h, (struct event){ .type = EVENT_CONN_WRITABLE, .conn.conn = b });
	REQUIRE(sent_member(&h, b, 9) != NULL);
	CHECK_UINT(sent_member(&h, b, 9)->version, 3);
	harness_done(&h);
}

TEST(a_new_epoch_begins_with_any_number)
{
	uint32_t a, b;
	struct harness h;

	start_between_two(&h, &a, &b);
	harness_receive_member(&h, a, member_update_of(9, 7, 1));
	forget_node(&h.ledger, 9);
	must_apply(&h.ledger, reattach_of(&h.ledger, 9, "node-9"));
	harness_receive_ledger(&h, a, h.ledger.version - 2);
	harness_receive_member(&h, a, member_update_of(9, 2, 1));
	CHECK_UINT(peer_status(&h, 9)->incarnation, 2);
	harness_done(&h);
}
