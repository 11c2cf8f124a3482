/* SPDX-License-Identifier: Apache-2.0 */
/* What is told to whom. */
#include "core/member/member.h"

#include "lib/harness.h"

static uint32_t linked(struct harness *h, unsigned number)
{
	return harness_accept(h, harness_hello(h, number));
}

/* Two neighbours, and nothing left to say to either. */
static void between_two(struct harness *h, uint32_t *ret_a, uint32_t *ret_b)
{
	harness_init(h);
	harness_start(h);
	*ret_a = linked(h, 2);
	*ret_b = linked(h, 3);
	harness_wait(h, 100);
	harness_clear(h);
}

TEST(a_ledger_is_passed_on_and_only_forward)
{
	struct message old = { .type = MESSAGE_FEED };
	const struct sent_message *feed;
	struct arena arena;
	uint32_t a, b;
	struct harness h;

	between_two(&h, &a, &b);
	must_apply(&h.ledger, attach_of(2, "node-2"));
	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(&h.ledger, 0, 0, 16384, &arena, &old.feed);
	must_apply(&h.ledger, attach_of(3, "node-3"));
	harness_receive_ledger(&h, a, 0);
	harness_wait(&h, 100);
	CHECK_UINT(core_inspect_view(h.core)->version, 3);
	CHECK_UINT(core_inspect_view(h.core)->digest, h.ledger.digest);
	feed = harness_last_sent(&h, b, MESSAGE_FEED);
	REQUIRE(feed != NULL);
	CHECK_UINT(feed->message.feed.up_to, 3);
	CHECK(harness_last_sent(&h, a, MESSAGE_FEED) == NULL);
	harness_receive(&h, b, &old);
	CHECK_UINT(core_inspect_view(h.core)->version, 3);
	arena_done(&arena);
	harness_done(&h);
}

TEST(a_ledger_that_cannot_be_ours_ends_the_link)
{
	struct message feed = { .type = MESSAGE_FEED };
	struct ledger_config config = config_of(20);
	uint32_t a, b;
	struct harness h;

	between_two(&h, &a, &b);
	config.block_len = 25;
	config.changed = 1;
	feed.feed =
		(struct feed){ .up_to = 1, .cursor = 1, .complete = true, .rows.config = &config };
	harness_receive(&h, a, &feed);
	CHECK_SCREEN(harness_bye(&h, a)->text);
	CHECK_UINT(core_inspect_view(h.core)->version, 0);
	harness_receive_ledger(&h, b, 0);
	CHECK_UINT(core_inspect_view(h.core)->version, 1);
	/* Now we have a cluster. */
	b = linked(&h, 8);
	config = config_of(20);
	config.cluster.b[0] = 0xc2;
	config.changed = 2;
	feed.feed = (struct feed){
		.after = 1, .up_to = 2, .cursor = 2, .complete = true, .rows.config = &config
	};
	harness_receive(&h, b, &feed);
	CHECK_SCREEN(harness_bye(&h, b)->text);
	harness_done(&h);
}

/* It greets with our range, and its ledger owns blocks far outside it. */
TEST(a_ledger_of_another_range_leads_nowhere)
{
	uint32_t a, b;
	struct harness h;

	between_two(&h, &a, &b);
	ledger_done(&h.ledger);
	h.ledger = ledger_of(12);
	h.ledger.config.range.ip = 0x0a400000;
	must_apply(&h.ledger, attach_of(2, "node-2"));
	harness_receive_member(&h, a, member_update_of(2, 1, 1));
	harness_receive_ledger(&h, a, 0);
	CHECK_SCREEN(harness_bye(&h, a)->text);
	CHECK_UINT(core_inspect_view(h.core)->version, 0);
	CHECK_UINT(h.listed.n_routes, 1); /* our own range */
	harness_done(&h);
}

static void frame_of(struct harness *h, const struct ledger *ledger, uint64_t after, uint32_t conn)
{
	struct message message = { .type = MESSAGE_FEED };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(ledger, after, after, 1, &arena, &message.feed);
	harness_receive(h, conn, &message);
	arena_done(&arena);
}

/* Its config came while any cluster would have done, its last frame comes when one is ours. */
TEST(a_transfer_under_way_does_not_change_the_cluster)
{
	struct ledger_config config = config_of(20);
	struct ledger other;
	uint32_t a, b;
	struct harness h;

	between_two(&h, &a, &b);
	config.cluster.b[0] = 0xc2;
	other = (struct ledger){ &rows_codec };
	ledger_create(&other, &config);
	must_apply(&other, attach_of(2, "node-2"));
	must_apply(&other, attach_of(3, "node-3"));
	frame_of(&h, &other, 0, a);
	CHECK_UINT(core_inspect_view(h.core)->version, 0);
	harness_receive_ledger(&h, b, 0);
	CHECK_UINT(core_inspect_view(h.core)->version, 1);
	frame_of(&h, &other, 1, a);
	CHECK_UINT(core_inspect_view(h.core)->version, 1);
	CHECK_UINT(core_inspect_view(h.core)->config.cluster.b[0], 0xc1);
	CHECK_SCREEN(harness_bye(&h, a)->text);
	ledger_done(&other);
	harness_done(&h);
}

TEST(a_node_whose_mac_is_taken_gets_a_new_identity)
{
	struct command rival = attach_of(SELF, "rival");
	uint32_t a, b;
	struct harness h;

	between_two(&h, &a, &b);
	rival.uid.b[15]++;
	must_apply(&h.ledger, rival);
	harness_receive_ledger(&h, a, 0);
	CHECK_UINT(h.n_new_identities, 1);
	CHECK(h.died && harness_logged(&h, "rival"));
	harness_done(&h);
}
