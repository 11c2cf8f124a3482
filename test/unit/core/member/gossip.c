/* SPDX-License-Identifier: Apache-2.0 */
/* What is told to whom, seen through the door of a core that is number 5. */
#include "core/member/member.h"

#include "doors.h"

static uint32_t linked(struct door *door, unsigned number)
{
	return door_accept(door, door_hello_of(door, number));
}

/* Two neighbours, and nothing left to say to either. */
static void between_two(struct door *door, uint32_t *ret_a, uint32_t *ret_b)
{
	door_init(door);
	door_start(door);
	*ret_a = linked(door, 2);
	*ret_b = linked(door, 3);
	door_wait(door, 100);
	door_forget(door);
}

TEST(a_ledger_is_passed_on_and_only_forward)
{
	struct message old = { .type = MESSAGE_FEED };
	const struct door_sent *feed;
	struct arena arena;
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	must(&door.ledger, attach_of(2, "node-2"));
	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(&door.ledger, 0, 0, 16384, &arena, &old.feed);
	must(&door.ledger, attach_of(3, "node-3"));
	door_show(&door, a, 0);
	door_wait(&door, 100);
	CHECK_UINT(core_inspect_view(door.core)->version, 3);
	CHECK_UINT(core_inspect_view(door.core)->digest, door.ledger.digest);
	feed = door_sent(&door, b, MESSAGE_FEED);
	REQUIRE(feed != NULL);
	CHECK_UINT(feed->message.feed.up_to, 3);
	CHECK(door_sent(&door, a, MESSAGE_FEED) == NULL);
	door_hear(&door, b, &old);
	CHECK_UINT(core_inspect_view(door.core)->version, 3);
	arena_done(&arena);
	door_done(&door);
}

TEST(a_ledger_that_cannot_be_ours_ends_the_link)
{
	struct message feed = { .type = MESSAGE_FEED };
	struct ledger_config config = config_of(20);
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	config.block_len = 25;
	config.changed = 1;
	feed.feed =
		(struct feed){ .up_to = 1, .cursor = 1, .complete = true, .rows.config = &config };
	door_hear(&door, a, &feed);
	CHECK_STR(door_bye_text(&door, a), "its ledger has /25 blocks, this agent supports only "
					   "/26");
	CHECK_UINT(core_inspect_view(door.core)->version, 0);
	door_show(&door, b, 0);
	CHECK_UINT(core_inspect_view(door.core)->version, 1);
	/* Now we have a cluster. */
	b = linked(&door, 8);
	config = config_of(20);
	config.cluster.b[0] = 0xc2;
	config.changed = 2;
	feed.feed = (struct feed){
		.after = 1, .up_to = 2, .cursor = 2, .complete = true, .rows.config = &config
	};
	door_hear(&door, b, &feed);
	CHECK_STR(door_bye_text(&door, b), "its ledger belongs to another cluster");
	door_done(&door);
}

/* It greets with our range, and its ledger owns blocks far outside it. */
TEST(a_ledger_of_another_range_leads_nowhere)
{
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	ledger_done(&door.ledger);
	door.ledger = ledger_of(12);
	door.ledger.config.range.ip = 0x0a400000;
	must(&door.ledger, attach_of(2, "node-2"));
	door_tell(&door, a, door_member_of(2, 1, 1));
	door_show(&door, a, 0);
	CHECK_STR(door_bye_text(&door, a),
		  "its ledger has --range 10.64.0.0/12, ours has 10.32.0.0/20: start both with "
		  "the same --range");
	CHECK_UINT(core_inspect_view(door.core)->version, 0);
	CHECK_UINT(door.listed.n_routes, 1); /* our own range */
	door_done(&door);
}

static void frame_of(struct door *door, const struct ledger *ledger, uint64_t after, uint32_t conn)
{
	struct message message = { .type = MESSAGE_FEED };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(ledger, after, after, 1, &arena, &message.feed);
	door_hear(door, conn, &message);
	arena_done(&arena);
}

/* Its config came while any cluster would have done, its last frame comes when one is ours. */
TEST(a_transfer_under_way_does_not_change_the_cluster)
{
	struct ledger_config config = config_of(20);
	struct ledger other;
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	config.cluster.b[0] = 0xc2;
	other = (struct ledger){ 0 };
	ledger_create(&other, &config);
	must(&other, attach_of(2, "node-2"));
	must(&other, attach_of(3, "node-3"));
	frame_of(&door, &other, 0, a);
	CHECK_UINT(core_inspect_view(door.core)->version, 0);
	door_show(&door, b, 0);
	CHECK_UINT(core_inspect_view(door.core)->version, 1);
	frame_of(&door, &other, 1, a);
	CHECK_UINT(core_inspect_view(door.core)->version, 1);
	CHECK_UINT(core_inspect_view(door.core)->config.cluster.b[0], 0xc1);
	CHECK_STR(door_bye_text(&door, a), "a forged ledger");
	ledger_done(&other);
	door_done(&door);
}

TEST(a_node_whose_mac_is_taken_gets_a_new_identity)
{
	struct command rival = attach_of(DOOR_SELF, "rival");
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	rival.uid.b[15]++;
	must(&door.ledger, rival);
	door_show(&door, a, 0);
	CHECK_UINT(door.n_new_identities, 1);
	CHECK(door_said(&door, "dies: rival has the same tunnel MAC"));
	door_done(&door);
}
