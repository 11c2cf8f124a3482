/* SPDX-License-Identifier: Apache-2.0 */
/* What is told to whom, seen through the door of a core that is number 5. */
#include "core/gossip.h"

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

static void a_ledger_is_passed_on_and_only_forward(void)
{
	struct message old = { .type = MESSAGE_FEED };
	const struct door_sent *feed;
	struct arena arena;
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	must(&door.ledger, attach_of(2, "node-2", 0, 1, 1));
	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(&door.ledger, 0, 0, 16384, &arena, &old.feed);
	must(&door.ledger, attach_of(3, "node-3", 0, 1, 1));
	door_show(&door, a, 0);
	door_wait(&door, 100);
	CHECK_UINT(core_inspect_view(door.core)->version, 3);
	CHECK_UINT(core_inspect_view(door.core)->digest, door.ledger.digest);
	feed = door_sent(&door, b, MESSAGE_FEED);
	REQUIRE(feed != NULL);
	CHECK_UINT(feed->message.feed.upto, 3);
	CHECK(door_sent(&door, a, MESSAGE_FEED) == NULL);
	door_hear(&door, b, &old);
	CHECK_UINT(core_inspect_view(door.core)->version, 3);
	arena_done(&arena);
	door_done(&door);
}

static void a_ledger_that_cannot_be_ours_ends_the_link(void)
{
	struct message feed = { .type = MESSAGE_FEED };
	struct ledger_config config = config_of(20);
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	config.block_len = 25;
	config.changed = 1;
	feed.feed =
		(struct feed){ .upto = 1, .cursor = 1, .complete = true, .rows.config = &config };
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
		.after = 1, .upto = 2, .cursor = 2, .complete = true, .rows.config = &config
	};
	door_hear(&door, b, &feed);
	CHECK_STR(door_bye_text(&door, b), "its ledger belongs to another cluster");
	door_done(&door);
}

/* It greets with our range, and its ledger owns blocks far outside it. */
static void a_ledger_of_another_range_leads_nowhere(void)
{
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	ledger_done(&door.ledger);
	door.ledger = ledger_of(12);
	must(&door.ledger, attach_of(2, "node-2", 0, 1, 1));
	door_tell(&door, a, door_member_of(2, 1, 1));
	door_show(&door, a, 0);
	CHECK_STR(door_bye_text(&door, a),
		  "its ledger has --range 10.32.0.0/12, ours has 10.32.0.0/20: start both with "
		  "the same --range");
	CHECK_UINT(core_inspect_view(door.core)->version, 0);
	CHECK_UINT(door.forward.n_routes, 1); /* our own range */
	door_done(&door);
}

static void frame_of(struct door *door, const struct ledger *ledger, uint64_t after, uint32_t link)
{
	struct message message = { .type = MESSAGE_FEED };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(ledger, after, after, 1, &arena, &message.feed);
	door_hear(door, link, &message);
	arena_done(&arena);
}

/* Its config came while any cluster would have done, its last frame comes when one is ours. */
static void a_transfer_under_way_does_not_change_the_cluster(void)
{
	struct ledger_config config = config_of(20);
	struct ledger other;
	uint32_t a, b;
	struct door door;

	between_two(&door, &a, &b);
	config.cluster.b[0] = 0xc2;
	ledger_init(&other);
	ledger_found(&other, &config);
	must(&other, attach_of(2, "node-2", 0, 1, 1));
	frame_of(&door, &other, 0, a);
	CHECK_UINT(core_inspect_view(door.core)->version, 0);
	door_show(&door, b, 0);
	CHECK_UINT(core_inspect_view(door.core)->version, 1);
	frame_of(&door, &other, 1, a);
	CHECK_UINT(core_inspect_view(door.core)->version, 1);
	CHECK_UINT(core_inspect_view(door.core)->config.cluster.b[0], 0xc1);
	CHECK_STR(door_bye_text(&door, a), "invalid ledger rows");
	ledger_done(&other);
	door_done(&door);
}

static void found(struct door *door)
{
	door_init(door);
	door->settings.init = door->settings.init_alone = true;
	door->settings.new_cluster.b[0] = 0xc1;
	door->settings.keeper_id = 77;
	door_start(door);
	door_wait(door, 3000);
	CHECK(door_said(door, "founding a cluster here"));
	CHECK(core_inspect_view(door->core)->version > 0);
}

/* What the keeper shows and one row more, with the digest that belongs to it. */
static void forge(struct door *door, unsigned who)
{
	struct command attach = attach_of(who, "nobody", 0, 1, 1);

	ledger_done(&door->ledger);
	ledger_init(&door->ledger);
	ledger_copy(&door->ledger, core_inspect_view(door->core));
	must(&door->ledger, attach);
}

static bool voter_says_no(struct door *door)
{
	return door_said(door, "this node no longer votes");
}

/* Rows that fit their digest can be made by anybody; a log is doubted on a member's word. */
static void a_stranger_does_not_silence_the_keeper(void)
{
	struct message attach = { .type = MESSAGE_COMMAND };
	struct door door;
	uint32_t link;

	found(&door);
	link = linked(&door, 20);
	forge(&door, 30);
	door_show(&door, link, 0);
	CHECK(!voter_says_no(&door));
	CHECK(door_said(&door, "is not attached and sent a newer ledger"));
	/* It attaches, in our own log: now its word counts. */
	attach.command = attach_of(20, "node-20", 0, 1, 1);
	door_hear(&door, link, &attach);
	CHECK(ledger_peer(core_inspect_view(door.core), "node-20") != NULL);
	forge(&door, 31);
	door_show(&door, link, 0);
	CHECK(voter_says_no(&door));
	door_done(&door);
}

int main(void)
{
	RUN(a_ledger_is_passed_on_and_only_forward);
	RUN(a_ledger_that_cannot_be_ours_ends_the_link);
	RUN(a_ledger_of_another_range_leads_nowhere);
	RUN(a_transfer_under_way_does_not_change_the_cluster);
	RUN(a_stranger_does_not_silence_the_keeper);
	return check_report();
}
