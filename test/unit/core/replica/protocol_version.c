/* SPDX-License-Identifier: Apache-2.0 */
/* Feature levels (protocol.md 2.9). test/sim/upgrades.c has clusters of real cores. */
#include "core/leader/catch_up.h"
#include "core/replica/protocol_version.h"

#include "core/api/status.h"
#include "core/member/suspicion.h"
#include "neighbours.h"

enum { HOUR_MS = 3600000 };

/* It has level 3. Its log has rows for the numbers 6 to `last`. */
static void start_limited(struct door *door, unsigned last, uint32_t level_of_log,
			  uint32_t max_blocks)
{
	struct ledger_config config = config_of(20);

	door_init(door);
	door->settings.feature_level = 3;
	door->settings.max_blocks = max_blocks;
	config.feature_level = level_of_log;
	start_as_keeper(door, config, last);
}

static void start_keeper(struct door *door, unsigned last, uint32_t level_of_log)
{
	start_limited(door, last, level_of_log, OWN_BLOCKS_USUAL + 1);
}

static uint32_t link_with(struct door *door, unsigned number, uint32_t level)
{
	struct hello hello = door_hello_of(door, number);

	hello.feature_level = level;
	return door_accept(door, hello);
}

/* Number 6 relays a newer record of `number`, with its own accusation or without. */
static void hear_of(struct door *door, unsigned number, uint32_t level, bool accused)
{
	struct member_update update = door_member_of(number, 1, (uint64_t)door->now.ms);
	struct sign_key key = sign_key_of(6);
	struct accusation accusation = { .accuser = uid_of(6), .key = key.pk };
	struct statement statement;

	update.body.feature_level = level;
	if (accused) {
		update.accusation = &accusation;
		accusations_statement(&update, &door->ledger.config.cluster, &statement);
		accusation.signature = sign_statement(&key, &statement);
	}
	door_tell(door, link_with(door, 6, 9), update);
}

static uint32_t level_after(struct door *door, int64_t ms)
{
	door_forget(door);
	door->now = instant_add_ms(door->now, ms);
	door_step(door, (struct event){ .type = EVENT_TIME });
	return core_inspect_view(door->core)->config.feature_level;
}

static void the_level_follows_the_lowest_member(void)
{
	struct door door;

	start_keeper(&door, 7, 0);
	hear_of(&door, 6, UINT32_MAX, false);
	hear_of(&door, 7, 2, false);
	CHECK_UINT(level_after(&door, LEVELS_LOOK_MS - 1), 0);
	CHECK_UINT(level_after(&door, 1), 2);
	CHECK(warns(&door, "feature level 3 waits for node-7"));
	hear_of(&door, 7, 1, false);
	CHECK_UINT(level_after(&door, LEVELS_LOOK_MS), 2);
	hear_of(&door, 7, UINT32_MAX, false);
	CHECK_UINT(level_after(&door, LEVELS_LOOK_MS), 3);
	CHECK(!warns(&door, "feature level"));
	door_done(&door);
}

static void level_3_comes_only_for_more_blocks(void)
{
	struct door door;

	start_limited(&door, 7, 0, OWN_BLOCKS_USUAL);
	hear_of(&door, 6, 3, false);
	hear_of(&door, 7, 2, false);
	CHECK_UINT(level_after(&door, LEVELS_LOOK_MS - 1), 0);
	CHECK_UINT(level_after(&door, 1), 2);
	CHECK(!warns(&door, "feature level"));
	hear_of(&door, 7, 3, false);
	CHECK_UINT(level_after(&door, LEVELS_LOOK_MS), 2);
	door_done(&door);
}

static void a_member_that_left_is_not_waited_for(void)
{
	struct message leave = { .type = MESSAGE_COMMAND };
	struct door door;

	start_keeper(&door, 6, 0);
	door_wait(&door, WITNESS_ALONE_MS);
	leave.command = command_of(6, epoch_of(&door.ledger, 6), 1, COMMAND_LEAVE);
	door_hear(&door, link_with(&door, 6, 0), &leave);
	CHECK_UINT(level_after(&door, LEVELS_LOOK_MS), 3);
	door_done(&door);
}

static void an_accusation_must_stand_for_a_day(void)
{
	struct door door;

	start_keeper(&door, 7, 0);
	hear_of(&door, 6, 3, false);
	hear_of(&door, 7, 0, true);
	CHECK_UINT(level_after(&door, 23 * HOUR_MS), 0);
	hear_of(&door, 7, 0, true); /* it has answered, and the liar accuses it again */
	CHECK_UINT(level_after(&door, 24 * HOUR_MS), 0);
	CHECK_UINT(level_after(&door, LEVELS_LOOK_MS), 3);
	CHECK_STR(door_bye_text(&door, link_with(&door, 7, 0)),
		  "the cluster needs feature level 3, not 0: upgrade weftd on node-7");
	door_done(&door);
}

static void a_row_without_a_record_gets_a_day_of_its_own(void)
{
	struct door door;

	start_keeper(&door, 7, 0);
	hear_of(&door, 6, 3, false);
	CHECK_UINT(level_after(&door, 23 * HOUR_MS), 0);
	CHECK(warns(&door, "waits for node-7"));
	(void)door_join(&door, 8);
	CHECK_UINT(level_after(&door, HOUR_MS), 0);
	CHECK(warns(&door, "waits for node-8"));
	hear_of(&door, 6, 3, false);
	CHECK_UINT(level_after(&door, 24 * HOUR_MS), 3);
	door_done(&door);
}

static void a_keeper_that_is_cut_off_waits(void)
{
	struct door door;

	start_keeper(&door, 7, 0);
	door_wait(&door, WITNESS_ALONE_MS);
	CHECK_UINT(level_after(&door, 25 * HOUR_MS), 0);
	hear_of(&door, 6, 3, false);
	CHECK_UINT(level_after(&door, LEVELS_LOOK_MS), 3);
	door_done(&door);
}

static void a_keeper_below_its_log_does_not_start(void)
{
	struct door door;

	start_keeper(&door, DOOR_SELF, 4);
	CHECK(door_said(&door, "dies: keeper.log has feature level 4, this agent only 3"));
	CHECK_UINT(door.n_stores, 0);
	door_done(&door);
}

static void a_ledger_reaches_no_agent_below_its_level(void)
{
	struct door door;
	uint32_t old, relay;

	door_init(&door);
	door.settings.feature_level = 2;
	door_start(&door);
	old = link_with(&door, 2, 1);
	relay = link_with(&door, 3, 9);
	must(&door.ledger, raise_of(1, 2, 1));
	door_show(&door, relay, 0);
	door_wait(&door, 100);
	CHECK(strstr(door_bye_text(&door, old), "needs feature level 2, not 1"));
	CHECK(!door_sent(&door, old, MESSAGE_FEED));
	must(&door.ledger, raise_of(1, 3, 2));
	door_show(&door, relay, 2);
	CHECK(strstr(door_bye_text(&door, relay), "level 3, this agent only 2"));
	CHECK_UINT(core_inspect_view(door.core)->version, 2);
	door_done(&door);
}

/* Both may wait in the keeper's queue. */
static void raise_and_attach_in_either_order(void)
{
	struct ledger ledger = ledger_of(20);
	struct command late = attach_of(3, "node-3", 1, 1, 1);

	must(&ledger, attach_of(2, "node-2", 1, 1, 1));
	CHECK_INT(apply(&ledger, raise_of(1, 2, 1), false).outcome, OUTCOME_OLD);
	CHECK_INT(apply(&ledger, raise_of(2, 2, 2), false).outcome, OUTCOME_DENIED);
	must(&ledger, acquire_of(2, 2, 1, 1));
	must(&ledger, raise_of(1, 2, 2));
	CHECK_INT(apply(&ledger, raise_of(1, 1, 4), false).outcome, OUTCOME_OLD);
	CHECK_INT(apply(&ledger, late, false).outcome, OUTCOME_DENIED);
	late.observed.feature_level = 2;
	must(&ledger, late);
	ledger_done(&ledger);
}

int main(void)
{
	RUN(the_level_follows_the_lowest_member);
	RUN(level_3_comes_only_for_more_blocks);
	RUN(a_member_that_left_is_not_waited_for);
	RUN(an_accusation_must_stand_for_a_day);
	RUN(a_row_without_a_record_gets_a_day_of_its_own);
	RUN(a_keeper_that_is_cut_off_waits);
	RUN(a_keeper_below_its_log_does_not_start);
	RUN(a_ledger_reaches_no_agent_below_its_level);
	RUN(raise_and_attach_in_either_order);
	return check_report();
}
