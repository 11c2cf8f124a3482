/* SPDX-License-Identifier: Apache-2.0 */
/* Rows that go by themselves (protocol.md 3.1), in each way in which a ledger is copied. */
#include "core/ledger/private.h"
#include "lib/neighbours.h"

enum { FIRST_GONE = LEDGER_ROW_AGE + LEDGER_ROW_BATCH };

static void join(struct ledger *ledger, unsigned number)
{
	char name[16];

	snprintf(name, sizeof(name), "node-%u", number);
	must_apply(ledger, row_by_number(ledger, number) ? reattach_of(ledger, number, name)
							 : attach_of(number, name));
}

static void leave(struct ledger *ledger, unsigned number)
{
	must_apply(ledger, command_of(number, 1, COMMAND_LEAVE));
}

/* As if number 1 had attached again and again. No row may go before that version. */
static void age_to(struct ledger *ledger, uint64_t version)
{
	ledger->version = version - 1;
	join(ledger, 1);
}

static enum receiver_result feed_all(struct ledger_receiver *receiver, struct ledger *to,
				     const struct ledger *from, size_t frames)
{
	enum receiver_result result = RECEIVER_MORE;
	struct arena arena;
	struct feed feed;

	arena_init(&arena, ARENA_UNLIMITED);
	while (result == RECEIVER_MORE && frames-- > 0) {
		ledger_feed_next(from, receiver_wants(receiver, to), 0, 1, &arena, &feed);
		result = receiver_feed(receiver, to, &feed);
	}
	arena_done(&arena);
	return result;
}

TEST(all_copies_drop_the_same_rows)
{
	enum { FED, BEGUN, CAUGHT_UP, FAR_BEHIND, LOGGED, COPIES };
	struct ledger ledger = ledger_of(20), before = { 0 }, copies[COPIES] = { 0 };
	struct ledger_receiver receiver = { 0 }, begun = { 0 };
	struct arena arena;
	struct rows rows;

	for (unsigned number = 1; number <= 40; number++)
		join(&ledger, number);
	for (size_t i = 0; i < COPIES; i++)
		copies[i].codec = &rows_codec;
	ledger_copy(&copies[FAR_BEHIND], &ledger);
	for (unsigned number = 2; number <= 40; number += 2)
		leave(&ledger, number);
	age_to(&ledger, LEDGER_ROW_BATCH - 1);
	leave(&ledger, 3);
	age_to(&ledger, FIRST_GONE - 1);
	CHECK_UINT(ledger.n_peers, 40);
	ledger_copy(&before, &ledger);
	ledger_copy(&copies[FED], &ledger);
	ledger_copy(&copies[CAUGHT_UP], &ledger);
	ledger_copy(&copies[LOGGED], &ledger);
	CHECK_INT(feed_all(&begun, &copies[BEGUN], &ledger, 30), RECEIVER_MORE);
	join(&ledger, 41);
	CHECK(ledger.n_peers == 21 && row_by_number(&ledger, 3));
	must_apply(&ledger, attach_of(2, "renamed"));
	join(&ledger, 4);

	/* A false frame leaves the rows where they are. */
	ledger.peers[ledger.n_peers - 1].last_seq++;
	CHECK_INT(feed_all(&receiver, &copies[FED], &ledger, 99), RECEIVER_WRONG_ROOT);
	ledger.peers[ledger.n_peers - 1].last_seq--;
	CHECK(same_ledger(&copies[FED], &before));

	receiver_restart(&receiver, before.version);
	CHECK_INT(feed_all(&receiver, &copies[FED], &ledger, 99), RECEIVER_APPLIED);
	CHECK_INT(feed_all(&begun, &copies[BEGUN], &ledger, 99), RECEIVER_APPLIED);
	ledger_update_from(&copies[CAUGHT_UP], &ledger);
	ledger_update_from(&copies[FAR_BEHIND], &ledger);
	arena_init(&arena, ARENA_UNLIMITED);
	ledger_rows_after(&ledger, before.version, SIZE_MAX, &arena, &rows);
	CHECK(ledger_load_rows(&copies[LOGGED], before.version, ledger.version, &rows));
	for (size_t i = 0; i < COPIES; i++) {
		CHECK(same_ledger(&copies[i], &ledger));
		check_ledger(&copies[i]);
		ledger_done(&copies[i]);
	}
	arena_done(&arena);
	ledger_done(&before);
	ledger_done(&ledger);
}

TEST(a_slow_copy_is_no_forgery)
{
	struct ledger ledger = ledger_of(20), copy = { &rows_codec };
	struct ledger_receiver receiver = { 0 };

	join(&ledger, 2);
	join(&ledger, 3);
	CHECK_INT(feed_all(&receiver, &copy, &ledger, 1), RECEIVER_MORE);
	leave(&ledger, 2);
	age_to(&ledger, FIRST_GONE);
	CHECK_INT(feed_all(&receiver, &copy, &ledger, 99), RECEIVER_BEHIND);
	CHECK_INT(feed_all(&receiver, &copy, &ledger, 99), RECEIVER_APPLIED);
	ledger_done(&copy);
	ledger_done(&ledger);
}

TEST(an_agent_far_behind_gets_a_full_copy)
{
	const struct sent_message *sent;
	struct harness h;
	uint32_t two, three;
	uint64_t shown_version;

	start_between_two(&h, &two, &three);
	harness_receive_member(&h, two, member_update_of(9, 1, 1));
	shown_version = h.ledger.version;
	leave(&h.ledger, 9);
	age_to(&h.ledger, FIRST_GONE);
	harness_clear(&h);
	harness_receive_ledger(&h, two, shown_version);
	sent = harness_last_sent(&h, two, MESSAGE_FEED);
	CHECK(sent && sent->message.feed.want && sent->message.feed.after == 0);
	CHECK_SCREEN(h.log);
	harness_receive_ledger(&h, two, 0);
	CHECK(same_ledger(core_inspect_view(h.core), &h.ledger));
	harness_done(&h);
}
