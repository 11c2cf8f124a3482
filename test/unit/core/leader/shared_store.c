/* SPDX-License-Identifier: Apache-2.0 */
/* One leader over a shared store that fails at a chosen moment. test/sim/stores.c has clusters. */
#include "core/private.h"

#include "platforms.h"

static bool status_warns(struct door *door, const char *words)
{
	const struct status_report *status = door_ask(door, REQUEST_STATUS, "").status;

	for (size_t i = 0; i < status->n_warnings; i++)
		if (strstr(status->warnings[i].text, words))
			return true;
	return false;
}

static struct command attach_command(const struct door *door, unsigned number)
{
	return attach_of(number, door_hello_of(door, number).name);
}

static void submit_attach(struct door *door, unsigned number)
{
	struct command command = attach_command(door, number);

	CHECK(ledger_writer_submit(door->core->node.writer, 99, &command, &door->core->node.out));
	door_wait(door, 0);
}

static bool shows_row(const struct door *door, unsigned number)
{
	return ledger_peer(&door->core->node.view, door_hello_of(door, number).name) != NULL;
}

static void deliver(struct door *door, struct call_answer answer)
{
	door_step(door, (struct event){ .type = EVENT_CALLED, .called = &answer });
}

TEST(a_failed_write_shows_nothing_and_keeps_the_term)
{
	struct door door;

	start_alone(&door);
	api.failing = ~0u;
	submit_attach(&door, 20);
	door_wait(&door, 60000);
	CHECK(!shows_row(&door, 20) && core_ready(door.core));
	CHECK(status_warns(&door, "owned blocks keep serving: connection refused"));
	api.failing = 0;
	door_wait(&door, 10000);
	submit_attach(&door, 21);
	CHECK(!shows_row(&door, 20) && shows_row(&door, 21));
	CHECK_UINT(api.value.config.term, 1);
	CHECK(!status_warns(&door, "connection refused"));
	door_done(&door);
}

TEST(an_answer_counts_once_and_in_time)
{
	struct call_answer earlier;
	struct door door;

	start_alone(&door);
	earlier = api.answers[0];
	api.silent = ~0u;
	submit_attach(&door, 20);
	deliver(&door, earlier);
	CHECK(!shows_row(&door, 20));
	door.now.ms += CALL_TIMEOUT_MS;
	deliver(&door, api.answers[0]);
	CHECK(!shows_row(&door, 20));
	api.silent = 0;
	door_wait(&door, 20000);
	CHECK(shows_row(&door, 20)); /* the write had arrived */
	door_done(&door);
}

TEST(a_holder_that_cannot_write_lets_the_lease_run_out)
{
	struct door door;

	start_among(&door, 0);
	api.failing = 1 << CALL_WRITE_LEDGER;
	offer_store(&door);
	door_wait(&door, 30000);
	api.n_calls[CALL_WRITE_LEASE] = 0;
	door_wait(&door, 2 * LEASE_POOR_RENEW_MS);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEASE], 2);
	api.failing = 0;
	door_wait(&door, SHARED_STORE_RETRY_MAX_MS);
	CHECK(created(&door));
	door_done(&door);
}

TEST(a_full_object_warns_and_takes_no_new_name)
{
	struct command fresh, known;
	struct door door;

	start_alone(&door);
	fresh = attach_command(&door, 20);
	known = attach_command(&door, DOOR_SELF);
	for (unsigned percent = 89; percent < 100; percent++) {
		api.ledger.bytes = SHARED_BYTES_MAX / 100 * percent;
		submit_attach(&door, percent);
		CHECK(status_warns(&door, "the ledger fills") == (percent >= 90));
		CHECK(shared_store_reserve_room(&door.core->leader, &fresh) == (percent < 95));
		CHECK(shared_store_reserve_room(&door.core->leader,
						&(struct command){ .op = COMMAND_ACQUIRE }) ==
		      (percent < 99));
		CHECK(shared_store_reserve_room(&door.core->leader, &known));
	}
	door_done(&door);
}

TEST(commands_that_wait_share_one_write)
{
	struct door door;

	start_alone(&door);
	api.silent = 1 << CALL_WRITE_LEDGER;
	for (unsigned i = 0; i <= WRITER_WAITING_MAX; i++)
		submit_attach(&door, 20 + i);
	api.silent = api.n_calls[CALL_WRITE_LEDGER] = 0;
	deliver(&door, api.answers[0]);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEDGER], 1);
	CHECK_UINT(door.core->node.view.n_attached, WRITER_WAITING_MAX + 2);
	/* more rows than a frame has */
	CHECK(hash_eq(&api.value.root, &door.core->node.view.root));
	door_done(&door);
}

TEST(a_crowd_is_gathered_for_a_moment)
{
	struct door door;

	start_alone(&door);
	api.silent = 1 << CALL_WRITE_LEDGER;
	for (unsigned i = 0; i < WRITER_GATHER_MIN; i++)
		submit_attach(&door, 20 + i);
	api.silent = 0;
	deliver(&door, api.answers[0]);
	CHECK(shows_row(&door, 20) && !shows_row(&door, 21));
	submit_attach(&door, 100);
	CHECK(shows_row(&door, 21) && shows_row(&door, 100));
	submit_attach(&door, 101);
	CHECK(!shows_row(&door, 101));
	door_wait(&door, WRITER_GATHER_MS);
	CHECK(shows_row(&door, 101));
	door_done(&door);
}

/* No member would link with this leader. */
TEST(a_banned_node_begins_no_term)
{
	struct command ban = { .op = COMMAND_RECLAIM, .reclaim = { "node-5", .stolen = true } };
	struct command take = { .uid = uid_of(20), .op = COMMAND_LEADER, .term.term = 2 };
	struct door door;

	start_alone(&door);
	ban.uid = take.uid;
	ban.reclaim.epoch = ledger_peer(&api.value, "node-5")->epoch;
	REQUIRE(ledger_apply(&api.value, &take, &(struct reply){ 0 }));
	must(&api.value, ban);
	ledger_all_rows(&api.value, &api.arena, &api.ledger.rows);
	api.ledger.head.version = api.value.version;
	api.ledger.head.root = api.value.root;
	api_touch(&api.ledger);
	door_wait(&door, 50000);
	CHECK_UINT(api.value.config.term, 2);
	CHECK(status_warns(&door, "reported stolen"));
	door_done(&door);
}

TEST(one_of_many_rests_between_watches)
{
	struct door door;

	start_among(&door, 39);
	offer_kept_store(&door, cluster);
	for (int i = 0; i < 60; i++) {
		door_wait(&door, LEASE_RENEW_MS);
		api_touch(&api.lease);
	}
	CHECK(api.n_calls[CALL_READ_LEASE] < 60);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEASE] + api.n_calls[CALL_READ_LEDGER], 0);
	door_done(&door);
}

TEST(a_frozen_node_watches_the_lease_anew)
{
	struct door door;

	start_among(&door, 2);
	offer_kept_store(&door, cluster);
	door_wait(&door, LEASE_READ_MS);
	door.now.ms += LEASE_DURATION_MS;
	door_wait(&door, LEASE_RENEW_MS);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEASE], 0);
	door_done(&door);
}

/* In term 3, where the store has term 2. Each has given block 0 away. */
TEST(a_fork_shows_under_a_later_change_of_the_block)
{
	const uint64_t second = UINT64_C(1) << 32, third = 2 * second;
	struct ledger *stored, *view;
	struct door door;

	start_alone(&door);
	(void)door_accept(&door, door_hello_of(&door, 20));
	stored = &door.core->leader.store.value;
	view = &door.core->node.view;
	ledger_copy(stored, view);
	stored->version = second + 9;
	view->version = third + 9;
	stored->blocks[0] = (struct block_row){ .owner = uid_of(DOOR_SELF), .changed = second + 2 };
	view->blocks[0] = (struct block_row){ .changed = third + 2, .minute = 50 };
	CHECK(!shared_store_has_forked(&door.core->leader));
	stored->peers[0].changed = second + 2;
	CHECK(shared_store_has_forked(&door.core->leader));
	must(stored, attach_of(20, "node-20"));
	for (uint32_t i = 1; i < stored->n_blocks; i++)
		stored->blocks[i] = view->blocks[i];
	stored->blocks[0].owner = uid_of(20);
	stored->blocks[0].minute = 50;
	CHECK(!shared_store_has_forked(&door.core->leader));
	stored->blocks[0].minute = 51;
	CHECK(shared_store_has_forked(&door.core->leader));
	door.core->member.conns.items[0]->uid = uid_of(21);
	CHECK(!shared_store_has_forked(&door.core->leader));
	door_done(&door);
}

/* Else the write's answer makes the leader read the value, and wait for the rival's term. */
TEST(a_rival_interrupts_no_write)
{
	struct conn *rival;
	struct door door;

	start_alone(&door);
	rival = conns_find(&door.core->member.conns, door_accept(&door, door_hello_of(&door, 20)));
	api.silent = 1 << CALL_WRITE_LEDGER;
	submit_attach(&door, 21);
	rival->feed.shows = (struct sign_pk){ { 1 } };
	rival->term = (struct conn_term){ .number = 2,
					  .since = instant_add_ms(door.now, -ELECTION_RIVAL_MS) };
	rival->has_version = UINT64_MAX;
	wait(&door, 0);
	api.silent = 0;
	deliver(&door, api.answers[0]);
	door_wait(&door, 1000);
	CHECK(door.core->leader.store.state == SHARED_STORE_LEADING);
	CHECK_UINT(api.value.config.term, 3);
	door_done(&door);
}
