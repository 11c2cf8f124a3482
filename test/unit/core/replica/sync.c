/* SPDX-License-Identifier: Apache-2.0 */
/* Neighbours that forge, spoil or delay the ledger. */

#include "core/private.h"
#include "lib/harness.h"

static struct harness harness;
static struct arena arena;

static uint32_t linked(unsigned number)
{
	return harness_accept(&harness, harness_hello(&harness, number));
}

static uint64_t version_shown(void)
{
	return core_inspect_view(harness.core)->version;
}

static void add_rows(unsigned first, unsigned n)
{
	for (unsigned i = first; i < first + n; i++)
		must_apply(&harness.ledger, attach_of(i, harness_hello(&harness, i).name));
}

static void begin(void (*init)(struct harness *harness))
{
	arena_init(&arena, ARENA_UNLIMITED);
	init(&harness);
	harness_start(&harness);
	harness_wait(&harness, 100);
}

static void end(void)
{
	harness_done(&harness);
	arena_done(&arena);
}

static struct feed frame_after(uint64_t after)
{
	struct feed feed;

	ledger_feed_next(&harness.ledger, after, 0, 16384, &arena, &feed);
	return feed;
}

static void hear(uint32_t conn, struct feed feed)
{
	harness_receive(&harness, conn, &(struct message){ .type = MESSAGE_FEED, .feed = feed });
}

static bool is_asked(uint32_t conn, uint64_t after)
{
	const struct sent_message *sent = harness_last_sent(&harness, conn, MESSAGE_FEED);

	return sent && sent->message.feed.want && sent->message.feed.after == after;
}

TEST(a_forger_is_shunned_for_ten_minutes)
{
	struct feed feed;
	uint32_t conn;

	begin(harness_init);
	conn = linked(2);
	feed = frame_after(0);
	feed.signature.b[0]++;
	hear(conn, feed);
	CHECK_UINT(version_shown(), 0);
	CHECK_SCREEN(harness_bye(&harness, conn)->text);
	harness_close(&harness, conn);
	harness_wait(&harness, CONN_BAN_MS - 1);
	CHECK(harness_last_sent(&harness, linked(2), MESSAGE_BYE));
	CHECK(!harness_last_sent(&harness, linked(3), MESSAGE_BYE));
	harness_wait(&harness, 1);
	CHECK(!harness_last_sent(&harness, linked(2), MESSAGE_BYE));
	end();
}

TEST(false_rows_cost_their_sender_a_full_copy)
{
	uint32_t liar, other;
	struct feed feed;

	begin(harness_init);
	liar = linked(2);
	other = linked(3);
	hear(other, frame_after(0));
	add_rows(10, 2);
	feed = frame_after(1);
	feed.rows.n_peers--;
	hear(liar, feed);
	CHECK(is_asked(liar, 0) && !is_asked(other, 0));
	feed = frame_after(0);
	feed.rows.n_peers--;
	hear(liar, feed);
	CHECK_SCREEN(harness_bye(&harness, liar)->text);
	CHECK_UINT(version_shown(), 1);
	end();
}

TEST(copies_are_requested_ever_more_rarely)
{
	struct message ping = { .type = MESSAGE_PING, .ping.ledger_version = 1 };
	unsigned n = 0;
	uint32_t conn;

	begin(harness_init);
	conn = linked(2);
	hear(conn, frame_after(0));
	for (int second = 0; second < 1200; second++) {
		harness_clear(&harness);
		harness_receive(&harness, conn, &ping);
		harness_wait(&harness, 1000);
		n += is_asked(conn, 0);
		hear(conn, frame_after(0));
	}
	CHECK_UINT(n, 12); /* at 0, 1, 3 ... 511, 811 and 1111 s */
	end();
}

TEST(a_joiner_asks_one_neighbour_at_a_time)
{
	uint32_t slow, second, third;
	struct feed first;

	begin(harness_init);
	slow = linked(2);
	second = linked(3);
	third = linked(4);
	add_rows(10, 200);
	first = frame_after(0);
	hear(slow, first);
	hear(second, first);
	harness_wait(&harness, SYNC_TURN_MS - 1);
	hear(third, first);
	CHECK(is_asked(slow, first.cursor));
	CHECK_UINT(harness_count_sent(&harness, MESSAGE_FEED), 1);
	harness_wait(&harness, 1);
	CHECK(is_asked(second, 0) && !is_asked(third, 0));
	harness_receive_ledger(&harness, slow, first.cursor);
	CHECK_UINT(version_shown(), 0);
	harness_close(&harness, second);
	CHECK(is_asked(third, 0));
	harness_receive_ledger(&harness, third, 0);
	CHECK(same_ledger(core_inspect_view(harness.core), &harness.ledger));
	CHECK(is_asked(slow, harness.ledger.version));
	end();
}

static void init_with_peer(struct harness *ret)
{
	static struct endpoint peer;

	peer = endpoint_of(4);
	harness_init(ret);
	ret->settings.n_peers = 1;
	ret->settings.peers = &peer;
	harness_was_member(ret);
}

TEST(a_dialled_link_goes_first_and_gets_more_time)
{
	uint32_t first, second, dialled;

	begin(init_with_peer);
	add_rows(10, 200);
	hear(first = linked(2), frame_after(0));
	hear(second = linked(3), frame_after(0));
	harness_wait(&harness, 100);
	harness_connect(&harness, dialled = harness.dials[0].conn, harness_hello(&harness, 4));
	hear(dialled, frame_after(0));
	harness_close(&harness, first);
	CHECK(is_asked(dialled, 0) && !is_asked(second, 0));
	harness_wait(&harness, 2 * SYNC_TURN_MS); /* each has lost a turn */
	harness_clear(&harness);
	hear(dialled, frame_after(0));
	hear(second, frame_after(0));
	harness_wait(&harness, 2 * SYNC_TURN_MS - 1);
	CHECK(!is_asked(second, 0));
	harness_wait(&harness, 1);
	CHECK(is_asked(second, 0));
	end();
}

TEST(only_its_own_signature_stops_the_leader)
{
	for (uint64_t ahead = 0; ahead < 2; ahead++) {
		struct sign_key key = sign_key_of(2);

		begin(harness_init_alone);
		ledger_copy(&harness.ledger, core_inspect_view(harness.core));
		hear(linked(2), frame_after(0));
		harness.ledger.version += ahead;
		harness.ledger.root.b[0]++;
		ledger_sign(&harness.ledger, &key);
		hear(linked(3), frame_after(1));
		CHECK(harness_bans(&harness, 3));
		CHECK(harness.n_errors == 0 && ledger_writer_is_active(harness.core->node.writer));
		sign_as_leader(&harness.ledger);
		hear(linked(4), frame_after(1));
		CHECK(harness.n_errors > 0);
		end();
	}
}

TEST(an_old_version_does_not_end_a_continued_session)
{
	struct feed old;
	uint32_t leader;

	begin(harness_init);
	add_rows(1, 1);
	must_apply(&harness.ledger, attach_of(9, "node-5"));
	must_apply(&harness.ledger, command_of(9, 1, COMMAND_LEAVE));
	hear(leader = linked(1), old = frame_after(0));
	for (int i = 0; i < 2; i++) { /* ATTACH and ACQUIRE */
		must_apply(&harness.ledger,
			   harness_last_sent(&harness, leader, MESSAGE_COMMAND)->message.command);
		hear(leader, frame_after(0));
	}
	harness_restart(&harness);
	CHECK(core_ready(harness.core));
	harness_clear(&harness);
	hear(linked(100), old);
	hear(linked(2), frame_after(0));
	CHECK_SCREEN(harness.log);
	CHECK(core_ready(harness.core));
	end();
}

TEST(a_dialled_liar_costs_one_turn)
{
	uint32_t liar, honest;
	int seconds = 0;

	begin(init_with_peer);
	add_rows(10, 200);
	harness_connect(&harness, liar = harness.dials[0].conn, harness_hello(&harness, 4));
	hear(liar, frame_after(0));
	honest = linked(2);
	for (; seconds < 200 && !is_asked(honest, 0); seconds++) {
		harness_clear(&harness);
		hear(honest, frame_after(0));
		hear(liar, frame_after(190));
		harness_wait(&harness, 1000);
	}
	CHECK_INT(seconds, 5);
	end();
}

TEST(a_guest_gets_few_full_copies)
{
	uint32_t guest;

	begin(harness_init);
	add_rows(10, 40);
	hear(linked(10), frame_after(0));
	guest = linked(100);
	harness_clear(&harness);
	for (int i = 0; i < 50; i++) {
		hear(guest, (struct feed){ .want = true });
		harness_wait(&harness, 20);
	}
	CHECK_UINT(harness_count_sent(&harness, MESSAGE_FEED), 4);
	end();
}

TEST(a_restart_does_not_go_back_to_an_old_ledger)
{
	for (int empty = 0; empty < 2; empty++) {
		struct feed first, old;
		uint32_t leader, liar, block;

		begin(harness_init);
		first = frame_after(0);
		add_rows(1, 3);
		block = must_apply(&harness.ledger, acquire_of(2, 1, 1)).blocks[0];
		old = frame_after(0);
		must_apply(&harness.ledger, release_of(2, 2, block));
		must_apply(&harness.ledger, acquire_of(3, 1, 1));
		hear(leader = linked(1), frame_after(0));
		for (int i = 0; i < 2; i++) {
			must_apply(&harness.ledger,
				   harness_last_sent(&harness, leader, MESSAGE_COMMAND)
					   ->message.command);
			hear(leader, frame_after(0));
		}
		harness_restart(&harness);
		hear(liar = linked(empty ? 100 : 2), empty ? first : old);
		harness_receive_member(&harness, liar, member_update_of(2, 1, 1));
		CHECK(!harness.forward.peers_known ||
		      harness.listed.n_keep > 0); /* the route to 3 */
		for (size_t i = 0; i < harness.listed.n_routes; i++)
			CHECK_UINT(harness.listed.routes[i].via, 0); /* 2 owns nothing */
		hear(liar, frame_after(0));
		CHECK(harness.forward.peers_known);
		end();
	}
}
