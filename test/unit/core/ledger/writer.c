/* SPDX-License-Identifier: Apache-2.0 */
/* Rounds, answers, expiring and refusals. Logs are in core/ledger/leader_log.c. */
#include "leaders.h"

#include "base/array.h"

static struct desk *created(struct disk *disk, uint8_t range_len)
{
	struct desk *desk;

	disk_init(disk);
	desk = desk_new(disk);
	desk_create(desk, range_len);
	desk_stored(desk, 0);
	CHECK(desk->done.changed);
	return desk;
}

static struct command numbered(struct command command, uint64_t seq)
{
	command.seq = seq;
	return command;
}

static void end(struct desk *desk)
{
	arena_done(&desk->disk->arena);
	desk_free(desk);
}

/* ---- rounds */

TEST(creating)
{
	static struct disk disk;
	struct desk *desk;

	disk_init(&disk);
	desk = desk_new(&disk);
	desk_create(desk, 20);
	CHECK(desk->storing && desk->replace);
	CHECK(!ledger_writer_is_active(desk->leader));
	CHECK_UINT(ledger_writer_value(desk->leader)->version, 0);
	desk_stored(desk, 0);
	CHECK(desk->done.changed && ledger_writer_is_active(desk->leader));
	CHECK_UINT(ledger_writer_value(desk->leader)->version, 1);
	check_ledger(ledger_writer_value(desk->leader));
	end(desk);
}

TEST(answers_wait_for_the_disk)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);
	struct uid leader = uid_of(1);

	CHECK(desk_submit(desk, 7, numbered(attach_of(2, "node-b"), 21)));
	CHECK(desk->storing && !desk->replace);
	CHECK_UINT(desk->done.n_replies, 0);
	CHECK_UINT(ledger_writer_value(desk->leader)->version, 1);
	desk_stored(desk, 0);
	CHECK(desk->done.changed);
	REQUIRE(desk->done.n_replies == 1);
	CHECK_UINT(desk->done.replies[0].conn, 7);
	CHECK_INT(desk->done.replies[0].reply.outcome, OUTCOME_OK);
	CHECK_UINT(desk->done.replies[0].reply.seq, 21);
	CHECK_UINT(ledger_writer_value(desk->leader)->version, 2);
	CHECK(uid_eq(ledger_leader(ledger_writer_value(desk->leader)), &leader));
	CHECK(desk_said(desk, "node-b at 192.0.2.2:6785 wants to join -> attached"));
	end(desk);
}

/* V12. After a refusal the whole value is written, which puts the changes in a second time. */
TEST(a_round_leaves_no_trace_until_it_is_stored)
{
	static struct disk disk;
	static struct history history;
	struct desk *desk = created(&disk, 20);
	const struct ledger *value = ledger_writer_value(desk->leader);

	history_init(&history, 1, 20);
	for (int i = 0; i < 200; i++) {
		const char *name = value->n_peers ? value->peers[0].name : NULL;
		uint64_t generation = value->generation;

		ledger_copy(&history.ledger, value);
		desk_submit(desk, 1, history_next(&history));
		CHECK(same_ledger(value, &history.ledger));
		CHECK_MEM(&value->signature, &history.ledger.signature, sizeof(value->signature));
		CHECK_UINT(value->generation, generation);
		CHECK(!name || name == value->peers[0].name);
		check_ledger(value);
		if (desk->storing)
			desk_stored(desk, i % 3 ? 0 : ENOSPC);
	}
	CHECK(value->version > 30);
	ledger_done(&history.ledger);
	end(desk);
}

TEST(what_waits_is_one_round)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);
	char name[16];

	desk_submit(desk, 1, attach_of(1, "node-01"));
	for (unsigned i = 2; i <= 20; i++) {
		snprintf(name, sizeof(name), "node-%02u", i);
		desk_submit(desk, i, numbered(attach_of(i, name), i));
		CHECK_UINT(desk->done.n_replies, 0);
	}
	CHECK_UINT(desk->stores, 2);
	desk_stored(desk, 0);
	CHECK_UINT(desk->done.n_replies, 1);
	CHECK(desk->storing);
	desk_stored(desk, 0);
	CHECK_UINT(desk->done.n_replies, 19);
	for (uint32_t i = 0; i < 19; i++) {
		CHECK_UINT(desk->done.replies[i].conn, i + 2);
		CHECK_UINT(desk->done.replies[i].reply.seq, i + 2);
	}
	CHECK(!desk->storing);
	CHECK_UINT(desk->stores, 3);
	CHECK_UINT(ledger_writer_value(desk->leader)->version, 21);
	check_ledger(ledger_writer_value(desk->leader));
	end(desk);
}

TEST(what_changes_nothing_needs_no_disk)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);
	struct command acquire = acquire_of(1, 1, 2);
	unsigned stores;

	desk_do(desk, attach_of(1, "node-a"));
	desk_do(desk, acquire);
	stores = desk->stores;
	CHECK_INT(desk_do(desk, acquire).outcome, OUTCOME_OLD);
	CHECK_INT(desk_do(desk, attach_of(2, "node-a")).outcome, OUTCOME_DENIED);
	CHECK(desk_said(desk, "node-a at 192.0.2.2:6785 wants to join -> denied: the name"));
	CHECK_INT(desk_do(desk, acquire_of(2, 1, 1)).outcome, OUTCOME_FENCED);
	CHECK_UINT(desk->stores, stores);
	/* Behind a store under way it waits for its turn, not for another store. */
	desk_submit(desk, 3, acquire_of(1, 2, 1));
	desk_submit(desk, 4, acquire_of(1, 2, 1));
	desk_stored(desk, 0);
	CHECK_UINT(desk->done.n_replies, 2);
	CHECK_INT(desk->done.replies[1].reply.outcome, OUTCOME_OLD);
	CHECK_UINT(desk->stores, stores + 1);
	end(desk);
}

TEST(the_queue_is_bounded)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);

	desk_submit(desk, 1, attach_of(1, "node-a"));
	for (unsigned i = 0; i < WRITER_WAITING_MAX; i++)
		CHECK(desk_submit(desk, 2, acquire_of(1, i + 1, 1)));
	CHECK(!desk_submit(desk, 2, acquire_of(1, 999, 1)));
	desk_stored(desk, 0);
	CHECK(desk_submit(desk, 2, acquire_of(1, 999, 1)));
	desk_stored(desk, 0);
	CHECK_UINT(desk->done.n_replies, WRITER_WAITING_MAX);
	CHECK_UINT(ledger_writer_value(desk->leader)->version, 2 + WRITER_WAITING_MAX);
	desk_stored(desk, 0);
	end(desk);
}

TEST(a_closed_link_gets_nothing_but_its_commands_act)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);

	desk_submit(desk, 5, attach_of(1, "node-a"));
	desk_submit(desk, 5, attach_of(2, "node-b"));
	desk_submit(desk, 0, attach_of(3, "node-c")); /* our own */
	ledger_writer_conn_closed(desk->leader, 5);
	desk_stored(desk, 0);
	CHECK_UINT(desk->done.n_replies, 0);
	desk_stored(desk, 0);
	REQUIRE(desk->done.n_replies == 1);
	CHECK_UINT(desk->done.replies[0].conn, 0);
	CHECK_UINT(ledger_writer_value(desk->leader)->n_peers, 3);
	end(desk);
}

TEST(other_stores_are_not_ours)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);
	struct ledger_writer_result chosen;

	CHECK(!ledger_writer_stored(desk->leader, (UINT64_C(2) << 56) | 1, 0, NULL, &desk->out,
				    &chosen));
	CHECK(!chosen.changed && chosen.n_replies == 0);
	end(desk);
}

/* ---- disks that refuse, and disks that fail */

static void a_full_disk_refuses(int error)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);
	uint64_t before;

	desk_do(desk, attach_of(1, "node-a"));
	desk_submit(desk, 3, acquire_of(1, 1, 2));
	before = desk->records[0].write;
	desk_submit(desk, 4, numbered(attach_of(2, "node-b"), 77));
	desk_stored(desk, error);
	CHECK(!desk->done.changed && !desk->died && !desk->storing);
	REQUIRE(desk->done.n_replies == 2);
	for (int i = 0; i < 2; i++) {
		CHECK_INT(desk->done.replies[i].reply.outcome, OUTCOME_BUSY);
		CHECK(strstr(desk->done.replies[i].reply.text, "something about the disk"));
		CHECK(desk->done.replies[i].reply.retry_ms > 0);
	}
	CHECK_UINT(desk->done.replies[1].reply.seq, 77);
	CHECK_UINT(ledger_writer_value(desk->leader)->version, 2);
	CHECK(desk_said(desk, "the ledger cannot be changed: leader.log: something"));
	CHECK(ledger_writer_is_active(desk->leader));
	/* The same command again: it has not acted. The whole file is written anew, as its end is
	 * in doubt, under a number of its own. */
	desk_submit(desk, 3, acquire_of(1, 1, 2));
	CHECK(desk->replace && desk->records[0].whole);
	CHECK(desk->records[0].write > before);
	desk_stored(desk, 0);
	CHECK_INT(desk->done.replies[0].reply.outcome, OUTCOME_OK);
	CHECK_UINT(owned_by(ledger_writer_value(desk->leader), 1), 2);
	desk_do(desk, acquire_of(1, 2, 1));
	CHECK(!desk->replace);
	end(desk);
}

TEST(no_space_and_quota_refuse)
{
	a_full_disk_refuses(ENOSPC);
	a_full_disk_refuses(EDQUOT);
}

TEST(any_other_failure_ends_the_process)
{
	static const int errors[] = { EIO, EROFS, EBADF, EINVAL };
	static struct disk disk;

	for (size_t i = 0; i < ARRAY_SIZE(errors); i++) {
		struct desk *desk = created(&disk, 20);

		desk_submit(desk, 3, attach_of(1, "node-a"));
		desk_stored(desk, errors[i]);
		CHECK(desk->died && !ledger_writer_is_active(desk->leader));
		CHECK_UINT(desk->done.n_replies, 0);
		CHECK_UINT(ledger_writer_value(desk->leader)->version, 1);
		desk_submit(desk, 3, attach_of(1, "node-a"));
		CHECK(!desk->storing);
		end(desk);
	}
}

TEST(creating_on_a_full_disk_is_tried_again)
{
	static struct disk disk;
	struct desk *desk;

	disk_init(&disk);
	desk = desk_new(&disk);
	desk_create(desk, 20);
	desk_stored(desk, ENOSPC);
	CHECK(!desk->done.changed && !desk->died && !ledger_writer_is_active(desk->leader));
	CHECK(desk_said(desk, "the cluster cannot be created"));
	CHECK_INT(ledger_writer_deadline(desk->leader).ms, WRITER_RETRY_MS);
	desk_expire(desk);
	CHECK(!desk->storing);
	desk->now.ms = WRITER_RETRY_MS;
	desk_expire(desk);
	CHECK(desk->storing && desk->replace);
	CHECK(instant_is_never(ledger_writer_deadline(desk->leader)));
	desk_stored(desk, 0);
	CHECK(desk->done.changed && ledger_writer_is_active(desk->leader));
	end(desk);
}

/* ---- cooling */

static enum block_state state_of(const struct desk *desk, uint32_t block)
{
	return ledger_writer_value(desk->leader)->blocks[block].state;
}

TEST(blocks_cool_for_thirty_seconds)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);
	uint32_t block;

	desk->now.ms = 1000;
	desk_do(desk, attach_of(1, "node-a"));
	block = desk_do(desk, acquire_of(1, 1, 1)).blocks[0];
	CHECK(instant_is_never(ledger_writer_deadline(desk->leader)));
	desk_do(desk, release_of(1, 2, block));
	CHECK_INT(ledger_writer_deadline(desk->leader).ms, 31000);
	desk->now.ms = 30999;
	desk_expire(desk);
	CHECK(!desk->storing);
	desk->now.ms = 31000;
	desk_expire(desk);
	CHECK(desk->storing);
	CHECK(instant_is_never(ledger_writer_deadline(desk->leader)));
	desk_stored(desk, 0);
	CHECK_INT(state_of(desk, block), BLOCK_FREE);
	CHECK(desk_said(desk, "/26 has cooled -> free"));
	CHECK(instant_is_never(ledger_writer_deadline(desk->leader)));
	desk_expire(desk);
	CHECK(!desk->storing);
	end(desk);
}

/* A block that node-a had and gave back. */
static uint32_t cooling(struct desk *desk)
{
	uint32_t block;

	desk_do(desk, attach_of(1, "node-a"));
	block = desk_do(desk, acquire_of(1, 1, 1)).blocks[0];
	desk_do(desk, release_of(1, 2, block));
	return block;
}

/* The clock is this leader's own, from when it saw the change: after a restart from the start. */
TEST(a_new_process_cools_anew)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20), *next;

	(void)cooling(desk);
	next = desk_new(&disk);
	next->now.ms = 29000;
	CHECK(desk_start(next, 1));
	CHECK_INT(ledger_writer_deadline(next->leader).ms, 59000);
	desk_free(desk);
	end(next);
}

TEST(leaving_cools_all_and_expires_all)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 14);

	for (unsigned number = 1; number <= 10; number++) {
		desk_do(desk, attach_of(number, "node-a"));
		desk_do(desk, acquire_of(number, 1, 16));
		desk_do(desk, command_of(number, 2, COMMAND_LEAVE));
	}
	desk->now.ms = LEDGER_COOL_MS;
	desk_expire(desk);
	desk_stored(desk, 0);
	CHECK(desk_said(desk, "159 more have cooled -> free"));
	for (uint32_t i = 0; i < 1024; i++)
		CHECK_INT(state_of(desk, i), BLOCK_FREE);
	CHECK(instant_is_never(ledger_writer_deadline(desk->leader)));
	end(desk);
}

TEST(a_command_may_have_what_cooled_at_that_moment)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 26); /* one block */

	(void)cooling(desk);
	desk_do(desk, attach_of(2, "node-b"));
	CHECK_INT(desk_do(desk, acquire_of(2, 1, 1)).outcome, OUTCOME_NO_SPACE);
	desk->now.ms = LEDGER_COOL_MS;
	CHECK_INT(desk_do(desk, acquire_of(2, 2, 1)).outcome, OUTCOME_OK);
	CHECK_UINT(owned_by(ledger_writer_value(desk->leader), 2), 1);
	/* Released again: it cools again, in full. */
	desk->now.ms += 10;
	desk_do(desk, release_of(2, 3, 0));
	CHECK_INT(ledger_writer_deadline(desk->leader).ms, 2 * LEDGER_COOL_MS + 10);
	desk->now.ms += LEDGER_COOL_MS - 1;
	desk_expire(desk);
	CHECK(!desk->storing);
	end(desk);
}

/* Expired, granted and released again within one round: that it cooled once is over. */
TEST(one_cooling_is_not_another)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 26);

	(void)cooling(desk);
	desk_submit(desk, 3, attach_of(2, "node-b"));
	desk_submit(desk, 3, acquire_of(1, 3, 1));
	desk_submit(desk, 3, release_of(1, 4, 0));
	desk->now.ms = LEDGER_COOL_MS;
	desk_stored(desk, 0);
	desk_stored(desk, 0);
	CHECK_INT(state_of(desk, 0), BLOCK_COOLING);
	CHECK_UINT(ledger_writer_value(desk->leader)->version, 8);
	CHECK_INT(ledger_writer_deadline(desk->leader).ms, 2 * LEDGER_COOL_MS);
	desk_expire(desk);
	CHECK(!desk->storing);
	end(desk);
}

TEST(a_full_disk_delays_expiring)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);
	uint32_t block = cooling(desk);

	desk->now.ms = LEDGER_COOL_MS;
	desk_expire(desk);
	desk_stored(desk, ENOSPC);
	CHECK(!desk->storing); /* not again at once: that would spin */
	CHECK_INT(ledger_writer_deadline(desk->leader).ms, LEDGER_COOL_MS + WRITER_RETRY_MS);
	desk->now.ms += WRITER_RETRY_MS;
	desk_expire(desk);
	desk_stored(desk, 0);
	CHECK_INT(state_of(desk, block), BLOCK_FREE);
	end(desk);
}

/* "Cooled" is what this leader saw, not what a command says. */
TEST(nobody_else_expires)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);
	uint32_t block = cooling(desk);

	CHECK_INT(desk_do(desk, expire_of(1, block)).outcome, OUTCOME_DENIED);
	CHECK_INT(state_of(desk, block), BLOCK_COOLING);
	end(desk);
}

/* ---- not the leader */

TEST(a_node_that_is_no_leader_says_so)
{
	static struct disk disk;
	struct desk *desk;

	disk_init(&disk);
	desk = desk_new(&disk);
	CHECK(!desk_start(desk, 1));
	CHECK_STR(desk->said, ""); /* most nodes are no leaders: nothing to say */
	CHECK_INT(desk_do(desk, attach_of(1, "node-a")).outcome, OUTCOME_NO_LEADER);
	CHECK(instant_is_never(ledger_writer_deadline(desk->leader)));
	end(desk);
}

TEST(a_distrusted_leader_is_silent)
{
	static struct disk disk;
	struct desk *desk = created(&disk, 20);

	desk_submit(desk, 3, attach_of(1, "node-a"));
	desk_submit(desk, 4, attach_of(2, "node-b"));
	desk_step(desk);
	ledger_writer_stop(desk->leader, &desk->out);
	ledger_writer_take_replies(desk->leader, &desk->out, &desk->done);
	CHECK_UINT(desk->done.n_replies, 2);
	CHECK_INT(desk->done.replies[0].reply.outcome, OUTCOME_NO_LEADER);
	desk_stored(desk, 0); /* too late: nobody shows it */
	CHECK(!desk->done.changed && !ledger_writer_is_active(desk->leader));
	CHECK_UINT(ledger_writer_value(desk->leader)->version, 1);
	CHECK_INT(desk_do(desk, attach_of(3, "node-c")).outcome, OUTCOME_NO_LEADER);
	end(desk);
}
