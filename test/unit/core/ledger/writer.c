/* SPDX-License-Identifier: Apache-2.0 */
/* Rounds, answers, expiring and refusals. Logs are in core/ledger/leader_log.c. */
#include "lib/leader_host.h"

#include "base/array.h"

static struct leader_host *created(struct disk *disk, uint8_t range_len)
{
	struct leader_host *host;

	disk_init(disk);
	host = host_new(disk);
	host_create(host, range_len);
	host_stored(host, 0);
	CHECK(host->done.changed);
	return host;
}

static struct command numbered(struct command command, uint64_t seq)
{
	command.seq = seq;
	return command;
}

static void end(struct leader_host *host)
{
	arena_done(&host->disk->arena);
	host_free(host);
}

/* ---- rounds */

TEST(creating)
{
	static struct disk disk;
	struct leader_host *host;

	disk_init(&disk);
	host = host_new(&disk);
	host_create(host, 20);
	CHECK(host->storing && host->replace);
	CHECK(!ledger_writer_is_active(host->leader));
	CHECK_UINT(ledger_writer_value(host->leader)->version, 0);
	host_stored(host, 0);
	CHECK(host->done.changed && ledger_writer_is_active(host->leader));
	CHECK_UINT(ledger_writer_value(host->leader)->version, 1);
	check_ledger(ledger_writer_value(host->leader));
	end(host);
}

TEST(answers_wait_for_the_disk)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);
	struct uid leader = uid_of(1);

	CHECK(host_submit(host, 7, numbered(attach_of(2, "node-b"), 21)));
	CHECK(host->storing && !host->replace);
	CHECK_UINT(host->done.n_replies, 0);
	CHECK_UINT(ledger_writer_value(host->leader)->version, 1);
	host_stored(host, 0);
	CHECK(host->done.changed);
	REQUIRE(host->done.n_replies == 1);
	CHECK_UINT(host->done.replies[0].conn, 7);
	CHECK_INT(host->done.replies[0].reply.outcome, OUTCOME_OK);
	CHECK_UINT(host->done.replies[0].reply.seq, 21);
	CHECK_UINT(ledger_writer_value(host->leader)->version, 2);
	CHECK(uid_eq(ledger_leader(ledger_writer_value(host->leader)), &leader));
	CHECK_SCREEN(host->log);
	end(host);
}

/* V12. After a refusal the whole value is written, which puts the changes in a second time. */
TEST(a_round_leaves_no_trace_until_it_is_stored)
{
	static struct disk disk;
	static struct history history;
	struct leader_host *host = created(&disk, 20);
	const struct ledger *value = ledger_writer_value(host->leader);

	history_init(&history, 1, 20);
	for (int i = 0; i < 200; i++) {
		const char *name = value->n_peers ? value->peers[0].name : NULL;
		uint64_t generation = value->generation;

		ledger_copy(&history.ledger, value);
		host_submit(host, 1, history_next(&history));
		CHECK(same_ledger(value, &history.ledger));
		CHECK_MEM(&value->signature, &history.ledger.signature, sizeof(value->signature));
		CHECK_UINT(value->generation, generation);
		CHECK(!name || name == value->peers[0].name);
		check_ledger(value);
		if (host->storing)
			host_stored(host, i % 3 ? 0 : ENOSPC);
	}
	CHECK(value->version > 30);
	ledger_done(&history.ledger);
	end(host);
}

TEST(what_waits_is_one_round)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);
	char name[16];

	host_submit(host, 1, attach_of(1, "node-01"));
	for (unsigned i = 2; i <= 20; i++) {
		snprintf(name, sizeof(name), "node-%02u", i);
		host_submit(host, i, numbered(attach_of(i, name), i));
		CHECK_UINT(host->done.n_replies, 0);
	}
	CHECK_UINT(host->stores, 2);
	host_stored(host, 0);
	CHECK_UINT(host->done.n_replies, 1);
	CHECK(host->storing);
	host_stored(host, 0);
	CHECK_UINT(host->done.n_replies, 19);
	for (uint32_t i = 0; i < 19; i++) {
		CHECK_UINT(host->done.replies[i].conn, i + 2);
		CHECK_UINT(host->done.replies[i].reply.seq, i + 2);
	}
	CHECK(!host->storing);
	CHECK_UINT(host->stores, 3);
	CHECK_UINT(ledger_writer_value(host->leader)->version, 21);
	check_ledger(ledger_writer_value(host->leader));
	end(host);
}

TEST(what_changes_nothing_needs_no_disk)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);
	struct command acquire = acquire_of(1, 1, 2);
	unsigned stores;

	host_commit(host, attach_of(1, "node-a"));
	host_commit(host, acquire);
	stores = host->stores;
	CHECK_INT(host_commit(host, acquire).outcome, OUTCOME_OLD);
	CHECK_INT(host_commit(host, attach_of(2, "node-a")).outcome, OUTCOME_DENIED);
	CHECK_SCREEN(host->log);
	CHECK_INT(host_commit(host, acquire_of(2, 1, 1)).outcome, OUTCOME_FENCED);
	CHECK_UINT(host->stores, stores);
	/* Behind a store under way it waits for its turn, not for another store. */
	host_submit(host, 3, acquire_of(1, 2, 1));
	host_submit(host, 4, acquire_of(1, 2, 1));
	host_stored(host, 0);
	CHECK_UINT(host->done.n_replies, 2);
	CHECK_INT(host->done.replies[1].reply.outcome, OUTCOME_OLD);
	CHECK_UINT(host->stores, stores + 1);
	end(host);
}

TEST(the_queue_is_bounded)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);

	host_submit(host, 1, attach_of(1, "node-a"));
	for (unsigned i = 0; i < WRITER_WAITING_MAX; i++)
		CHECK(host_submit(host, 2, acquire_of(1, i + 1, 1)));
	CHECK(!host_submit(host, 2, acquire_of(1, 999, 1)));
	host_stored(host, 0);
	CHECK(host_submit(host, 2, acquire_of(1, 999, 1)));
	host_stored(host, 0);
	CHECK_UINT(host->done.n_replies, WRITER_WAITING_MAX);
	CHECK_UINT(ledger_writer_value(host->leader)->version, 2 + WRITER_WAITING_MAX);
	host_stored(host, 0);
	end(host);
}

TEST(a_closed_link_gets_nothing_but_its_commands_act)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);

	host_submit(host, 5, attach_of(1, "node-a"));
	host_submit(host, 5, attach_of(2, "node-b"));
	host_submit(host, 0, attach_of(3, "node-c")); /* our own */
	ledger_writer_conn_closed(host->leader, 5);
	host_stored(host, 0);
	CHECK_UINT(host->done.n_replies, 0);
	host_stored(host, 0);
	REQUIRE(host->done.n_replies == 1);
	CHECK_UINT(host->done.replies[0].conn, 0);
	CHECK_UINT(ledger_writer_value(host->leader)->n_peers, 3);
	end(host);
}

TEST(other_stores_are_not_ours)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);
	struct ledger_writer_result committed;

	CHECK(!ledger_writer_stored(host->leader, (UINT64_C(2) << 56) | 1, 0, NULL, &host->out,
				    &committed));
	CHECK(!committed.changed && committed.n_replies == 0);
	end(host);
}

/* ---- disks that refuse, and disks that fail */

static void a_full_disk_refuses(int error)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);
	uint64_t before;

	host_commit(host, attach_of(1, "node-a"));
	host_submit(host, 3, acquire_of(1, 1, 2));
	before = host->records[0].write;
	host_submit(host, 4, numbered(attach_of(2, "node-b"), 77));
	host_stored(host, error);
	CHECK(!host->done.changed && !host->died && !host->storing);
	REQUIRE(host->done.n_replies == 2);
	for (int i = 0; i < 2; i++) {
		CHECK_INT(host->done.replies[i].reply.outcome, OUTCOME_BUSY);
		CHECK(strstr(host->done.replies[i].reply.text, "something about the disk"));
		CHECK(host->done.replies[i].reply.retry_ms > 0);
	}
	CHECK_UINT(host->done.replies[1].reply.seq, 77);
	CHECK_UINT(ledger_writer_value(host->leader)->version, 2);
	CHECK_SCREEN(host->log);
	CHECK(ledger_writer_is_active(host->leader));
	/* The same command again: it has not acted. The whole file is written anew, as its end is
	 * in doubt, under a number of its own. */
	host_submit(host, 3, acquire_of(1, 1, 2));
	CHECK(host->replace && host->records[0].whole);
	CHECK(host->records[0].write > before);
	host_stored(host, 0);
	CHECK_INT(host->done.replies[0].reply.outcome, OUTCOME_OK);
	CHECK_UINT(owned_by(ledger_writer_value(host->leader), 1), 2);
	host_commit(host, acquire_of(1, 2, 1));
	CHECK(!host->replace);
	end(host);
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
		struct leader_host *host = created(&disk, 20);

		host_submit(host, 3, attach_of(1, "node-a"));
		host_stored(host, errors[i]);
		CHECK(host->died && !ledger_writer_is_active(host->leader));
		CHECK_UINT(host->done.n_replies, 0);
		CHECK_UINT(ledger_writer_value(host->leader)->version, 1);
		host_submit(host, 3, attach_of(1, "node-a"));
		CHECK(!host->storing);
		end(host);
	}
}

TEST(creating_on_a_full_disk_is_tried_again)
{
	static struct disk disk;
	struct leader_host *host;

	disk_init(&disk);
	host = host_new(&disk);
	host_create(host, 20);
	host_stored(host, ENOSPC);
	CHECK(!host->done.changed && !host->died && !ledger_writer_is_active(host->leader));
	CHECK_SCREEN(host->log);
	CHECK_INT(ledger_writer_deadline(host->leader).ms, WRITER_RETRY_MS);
	host_expire(host);
	CHECK(!host->storing);
	host->now.ms = WRITER_RETRY_MS;
	host_expire(host);
	CHECK(host->storing && host->replace);
	CHECK(instant_is_never(ledger_writer_deadline(host->leader)));
	host_stored(host, 0);
	CHECK(host->done.changed && ledger_writer_is_active(host->leader));
	end(host);
}

/* ---- cooling */

static enum block_state state_of(const struct leader_host *host, uint32_t block)
{
	return ledger_writer_value(host->leader)->blocks[block].state;
}

TEST(blocks_cool_for_thirty_seconds)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);
	uint32_t block;

	host->now.ms = 1000;
	host_commit(host, attach_of(1, "node-a"));
	block = host_commit(host, acquire_of(1, 1, 1)).blocks[0];
	CHECK(instant_is_never(ledger_writer_deadline(host->leader)));
	host_commit(host, release_of(1, 2, block));
	CHECK_INT(ledger_writer_deadline(host->leader).ms, 31000);
	host->now.ms = 30999;
	host_expire(host);
	CHECK(!host->storing);
	host->now.ms = 31000;
	host_expire(host);
	CHECK(host->storing);
	CHECK(instant_is_never(ledger_writer_deadline(host->leader)));
	host_stored(host, 0);
	CHECK_INT(state_of(host, block), BLOCK_FREE);
	CHECK_SCREEN(host->log);
	CHECK(instant_is_never(ledger_writer_deadline(host->leader)));
	host_expire(host);
	CHECK(!host->storing);
	end(host);
}

/* A block that node-a had and gave back. */
static uint32_t cooling(struct leader_host *host)
{
	uint32_t block;

	host_commit(host, attach_of(1, "node-a"));
	block = host_commit(host, acquire_of(1, 1, 1)).blocks[0];
	host_commit(host, release_of(1, 2, block));
	return block;
}

/* The clock is this leader's own, from when it saw the change: after a restart from the start. */
TEST(a_new_process_cools_anew)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20), *next;

	(void)cooling(host);
	next = host_new(&disk);
	next->now.ms = 29000;
	CHECK(host_start(next, 1));
	CHECK_INT(ledger_writer_deadline(next->leader).ms, 59000);
	host_free(host);
	end(next);
}

TEST(leaving_cools_all_and_expires_all)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 14);

	for (unsigned number = 1; number <= 10; number++) {
		host_commit(host, attach_of(number, "node-a"));
		host_commit(host, acquire_of(number, 1, 16));
		host_commit(host, command_of(number, 2, COMMAND_LEAVE));
	}
	host->now.ms = LEDGER_COOL_MS;
	host_expire(host);
	host_stored(host, 0);
	CHECK_SCREEN(host->log);
	for (uint32_t i = 0; i < 1024; i++)
		CHECK_INT(state_of(host, i), BLOCK_FREE);
	CHECK(instant_is_never(ledger_writer_deadline(host->leader)));
	end(host);
}

TEST(a_command_may_have_what_cooled_at_that_moment)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 26); /* one block */

	(void)cooling(host);
	host_commit(host, attach_of(2, "node-b"));
	CHECK_INT(host_commit(host, acquire_of(2, 1, 1)).outcome, OUTCOME_NO_SPACE);
	host->now.ms = LEDGER_COOL_MS;
	CHECK_INT(host_commit(host, acquire_of(2, 2, 1)).outcome, OUTCOME_OK);
	CHECK_UINT(owned_by(ledger_writer_value(host->leader), 2), 1);
	/* Released again: it cools again, in full. */
	host->now.ms += 10;
	host_commit(host, release_of(2, 3, 0));
	CHECK_INT(ledger_writer_deadline(host->leader).ms, 2 * LEDGER_COOL_MS + 10);
	host->now.ms += LEDGER_COOL_MS - 1;
	host_expire(host);
	CHECK(!host->storing);
	end(host);
}

/* Expired, granted and released again within one round: that it cooled once is over. */
TEST(one_cooling_is_not_another)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 26);

	(void)cooling(host);
	host_submit(host, 3, attach_of(2, "node-b"));
	host_submit(host, 3, acquire_of(1, 3, 1));
	host_submit(host, 3, release_of(1, 4, 0));
	host->now.ms = LEDGER_COOL_MS;
	host_stored(host, 0);
	host_stored(host, 0);
	CHECK_INT(state_of(host, 0), BLOCK_COOLING);
	CHECK_UINT(ledger_writer_value(host->leader)->version, 8);
	CHECK_INT(ledger_writer_deadline(host->leader).ms, 2 * LEDGER_COOL_MS);
	host_expire(host);
	CHECK(!host->storing);
	end(host);
}

TEST(a_full_disk_delays_expiring)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);
	uint32_t block = cooling(host);

	host->now.ms = LEDGER_COOL_MS;
	host_expire(host);
	host_stored(host, ENOSPC);
	CHECK(!host->storing); /* not again at once: that would spin */
	CHECK_INT(ledger_writer_deadline(host->leader).ms, LEDGER_COOL_MS + WRITER_RETRY_MS);
	host->now.ms += WRITER_RETRY_MS;
	host_expire(host);
	host_stored(host, 0);
	CHECK_INT(state_of(host, block), BLOCK_FREE);
	end(host);
}

/* "Cooled" is what this leader saw, not what a command says. */
TEST(nobody_else_expires)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);
	uint32_t block = cooling(host);

	CHECK_INT(host_commit(host, expire_of(1, block)).outcome, OUTCOME_DENIED);
	CHECK_INT(state_of(host, block), BLOCK_COOLING);
	end(host);
}

/* ---- not the leader */

TEST(a_node_that_is_no_leader_says_so)
{
	static struct disk disk;
	struct leader_host *host;

	disk_init(&disk);
	host = host_new(&disk);
	CHECK(!host_start(host, 1));
	CHECK_STR(host->log, ""); /* most nodes are no leaders: nothing to say */
	CHECK_INT(host_commit(host, attach_of(1, "node-a")).outcome, OUTCOME_NO_LEADER);
	CHECK(instant_is_never(ledger_writer_deadline(host->leader)));
	end(host);
}

TEST(a_distrusted_leader_is_silent)
{
	static struct disk disk;
	struct leader_host *host = created(&disk, 20);

	host_submit(host, 3, attach_of(1, "node-a"));
	host_submit(host, 4, attach_of(2, "node-b"));
	host_step(host);
	ledger_writer_stop(host->leader, &host->out);
	ledger_writer_take_replies(host->leader, &host->out, &host->done);
	CHECK_UINT(host->done.n_replies, 2);
	CHECK_INT(host->done.replies[0].reply.outcome, OUTCOME_NO_LEADER);
	host_stored(host, 0); /* too late: nobody shows it */
	CHECK(!host->done.changed && !ledger_writer_is_active(host->leader));
	CHECK_UINT(ledger_writer_value(host->leader)->version, 1);
	CHECK_INT(host_commit(host, attach_of(3, "node-c")).outcome, OUTCOME_NO_LEADER);
	end(host);
}
