/* SPDX-License-Identifier: Apache-2.0 */
/* leader.log: what is read back is what was committed, wherever the log ends, and a log that this
 * agent cannot have written is not believed. */
#include "core/ledger/private.h"
#include "lib/leader_host.h"
#include "wire/disk/disk.h"

/* What every complete value in the log is, by its write. */
struct committed {
	size_t n;
	struct {
		uint64_t write;
		uint64_t version, digest;
	} items[DISK_MAX];
};

static void note(struct committed *committed, const struct leader_host *host, uint64_t write)
{
	const struct ledger *value = ledger_writer_value(host->leader);

	REQUIRE(committed->n < DISK_MAX);
	CHECK(committed->n == 0 || write > committed->items[committed->n - 1].write);
	committed->items[committed->n].write = write;
	committed->items[committed->n].version = value->version;
	committed->items[committed->n++].digest = value->digest;
}

/* Rounds of random commands, some of many at a time, some on a full disk. */
static void live(struct leader_host *host, struct history *history, unsigned rounds, unsigned burst,
		 struct committed *committed)
{
	for (unsigned i = 0; i < rounds; i++) {
		unsigned n = history_below(history, 4) == 0 ? burst : 1;

		ledger_copy(&history->ledger, ledger_writer_value(host->leader));
		for (unsigned j = 0; j < n; j++)
			(void)host_submit(host, 3, history_next(history));
		while (host->storing) {
			uint64_t write = host->records[0].write;
			bool full = history_below(history, 80) == 0;

			host_stored(host, full ? ENOSPC : 0);
			CHECK(host->done.changed == !full);
			if (!full)
				note(committed, host, write);
		}
		host->now.ms += history_below(history, 20000);
		host_expire(host);
		if (host->storing) {
			uint64_t write = host->records[0].write;

			host_stored(host, 0);
			note(committed, host, write);
		}
	}
}

static struct leader_host *created(struct disk *disk, uint8_t range_len,
				   struct committed *committed)
{
	struct leader_host *host;

	disk_init(disk);
	host = host_new(disk);
	host_create(host, range_len);
	host_stored(host, 0);
	committed->n = 0;
	note(committed, host, host->records[0].write);
	return host;
}

/* The newest value whose last record is among the first n. */
static void expect_prefix(const struct disk *disk, size_t n, const struct committed *committed,
			  const struct ledger *found)
{
	uint64_t newest = 0;

	for (size_t i = 0; i < n; i++)
		if (disk->records[i].last)
			newest = disk->records[i].write;
	if (newest == 0) {
		CHECK_UINT(found->version, 0);
		return;
	}
	for (size_t i = 0; i < committed->n; i++) {
		if (committed->items[i].write != newest)
			continue;
		CHECK_UINT(found->version, committed->items[i].version);
		CHECK_UINT(found->digest, committed->items[i].digest);
		CHECK_UINT(digest_from_scratch(found), found->digest);
		return;
	}
	CHECK_STR("a value that was never chosen", "a chosen one");
}

static void every_prefix(struct disk *disk, const struct committed *committed)
{
	size_t whole = disk->n;

	for (size_t n = 0; n <= whole; n++) {
		struct leader_host *host = host_new(disk);

		disk->n = n;
		CHECK(host_start(host, 1) == (ledger_writer_value(host->leader)->version > 0));
		expect_prefix(disk, n, committed, ledger_writer_value(host->leader));
		host_free(host);
	}
	disk->n = whole;
}

TEST(every_prefix_is_a_committed_value)
{
	static struct disk disk;
	static struct committed committed;

	for (uint64_t seed = 1; seed <= 6; seed++) {
		struct leader_host *host = created(&disk, 20, &committed);
		struct history history;

		history_init(&history, seed, 20);
		live(host, &history, 60, 40, &committed);
		every_prefix(&disk, &committed);
		printf("seed %" PRIu64 ": %zu records, %zu values\n", seed, disk.n, committed.n);
		CHECK(committed.n > 40);
		ledger_done(&history.ledger);
		host_free(host);
		arena_done(&disk.arena);
	}
}

/* The version of the ledger in these bytes; -1: the log is lost. */
static int64_t version_in(const uint8_t *data, size_t len, const struct committed *committed)
{
	enum wire_records_result result;
	struct wire_records reader;
	struct leader_log log;
	struct record record;
	uint64_t version;

	leader_log_init(&log, &rows_codec);
	wire_records_init(&reader, STORE_LEADER, (struct bytes){ data, len });
	while ((result = wire_records_next(&reader, &record)) == WIRE_RECORDS_ONE)
		CHECK(leader_log_read(&log, &record.leader));
	version = log.value->version;
	REQUIRE(version <= committed->n);
	if (version > 0)
		CHECK_UINT(log.value->digest, committed->items[version - 1].digest);
	wire_records_done(&reader);
	leader_log_done(&log);
	return result == WIRE_RECORDS_LOST ? -1 : (int64_t)version;
}

/* Each record of this log makes one version. Damage in the last one looks like a partial tail. */
TEST(a_recorded_log_is_cut_and_corrupted_at_every_byte)
{
	static struct disk disk;
	static struct committed committed;
	static uint8_t file[2 * WIRE_RECORD_MAX];
	const struct command commands[] = { attach_of(1, "node-a"), acquire_of(1, 1, 2),
					    release_of(1, 2, 1) };
	struct leader_host *host = created(&disk, 20, &committed);
	size_t len = wire_records_header(STORE_LEADER, file, sizeof(file)), ends[4];
	int64_t whole = 0;

	for (size_t i = 0; i < 3; i++) {
		CHECK_INT(host_commit(host, commands[i]).outcome, OUTCOME_OK);
		note(&committed, host, host->records[0].write);
	}
	for (size_t i = 0; i < 4; i++) {
		struct record record = { .type = RECORD_LEADER, .leader = disk.records[i] };

		len += wire_record_encode(&record, file + len, sizeof(file) - len);
		ends[i] = len;
	}
	CHECK_INT(version_in(file, len, &committed), 4);
	for (size_t at = 0; at < len; at++) {
		whole += at == ends[whole];
		CHECK_INT(version_in(file, at, &committed), whole);
		file[at] ^= 0xff;
		CHECK_INT(version_in(file, len, &committed), whole == 3 ? whole : -1);
		file[at] ^= 0xff;
	}
	host_free(host);
	arena_done(&disk.arena);
}

static void attach_many(struct leader_host *host, unsigned first, unsigned n)
{
	char name[16];

	for (unsigned i = first; i < first + n; i++) {
		snprintf(name, sizeof(name), "node-%04u", i * 7919 % 10000);
		CHECK(host_submit(host, 3, attach_of(i, name)));
	}
}

/* More peers than fit one record: changes and wholes in parts, partial between any two of them. */
TEST(values_in_parts)
{
	static struct disk disk;
	static struct committed committed;
	struct leader_host *host = created(&disk, 12, &committed);
	unsigned parts = 0;

	for (unsigned first = 1; first < 1000; first += 250) {
		attach_many(host, first, 250);
		while (host->storing) {
			uint64_t write = host->records[0].write;

			parts += host->n_records > 1;
			host_stored(host, 0);
			note(&committed, host, write);
		}
	}
	CHECK(parts >= 3);
	CHECK_UINT(ledger_writer_value(host->leader)->n_peers, 1000);
	every_prefix(&disk, &committed);
	host_free(host);
	arena_done(&disk.arena);
}

/* A crash between the parts of a value; the next process goes on from the value before, under a
 * number that the partial one never had, and its log is whole again. */
TEST(writing_goes_on_after_a_partial_value)
{
	static struct disk disk;
	static struct committed committed;
	struct leader_host *host = created(&disk, 12, &committed);
	struct ledger value;
	uint64_t partial;

	attach_many(host, 1, 1);
	attach_many(host, 2, 200);
	host_stored(host, 0);
	CHECK(host->storing && host->n_records > 1);
	partial = host->records[0].write;
	disk.records[disk.n++] = host->records[0];
	host_free(host);

	host = host_new(&disk);
	CHECK(host_start(host, 1));
	CHECK_UINT(ledger_writer_value(host->leader)->n_peers, 1);
	attach_many(host, 500, 1);
	CHECK(!host->replace && host->records[0].write > partial);
	host_stored(host, 0);
	value = (struct ledger){ 0 };
	ledger_copy(&value, ledger_writer_value(host->leader));
	host_free(host);

	host = host_new(&disk);
	CHECK(host_start(host, 1));
	CHECK(same_ledger(ledger_writer_value(host->leader), &value));
	host_free(host);
	ledger_done(&value);
	arena_done(&disk.arena);
}

/* A config that changed late comes late in the order of changes, and a whole still begins with
 * it. */
TEST(a_full_value_begins_with_its_config)
{
	struct ledger ledger = ledger_of(20);
	struct ledger_config config = ledger.config;
	struct leader_log from, to;
	struct out out;
	const struct action *action;

	for (unsigned i = 1; i <= 300; i++) {
		char name[16];

		snprintf(name, sizeof(name), "node-%03u", i);
		must_apply(&ledger, attach_of(i, name));
	}
	config.number++;
	config.changed = ++ledger.version;
	ledger_put_config(&ledger, &config);
	ledger_rehash(&ledger);
	leader_log_init(&from, &rows_codec);
	leader_log_init(&to, &rows_codec);
	out_init(&out);
	leader_log_write(&from, &ledger, 1, &out);
	REQUIRE(out.actions.n == 1);
	action = &out.actions.items[0];
	CHECK(action->store.replace && action->store.n > 2);
	for (size_t i = 0; i < action->store.n; i++)
		CHECK(leader_log_read(&to, &action->store.records[i].leader));
	CHECK(same_ledger(to.value, &ledger));
	check_ledger(to.value);
	out_done(&out);
	leader_log_done(&from);
	leader_log_done(&to);
	ledger_done(&ledger);
}

static size_t log_bytes(const struct disk *disk)
{
	size_t bytes = 0;

	for (size_t i = 0; i < disk->n; i++)
		bytes += 250 * disk->records[i].rows.n_peers + 48 * disk->records[i].rows.n_blocks;
	return bytes;
}

/* Processes come and go, and the log stays about as large as the bounds say. */
TEST(the_log_does_not_grow_for_ever)
{
	static struct disk disk;
	static struct committed committed;
	struct leader_host *host = created(&disk, 20, &committed);
	uint64_t seq = 0;
	unsigned replaces = 0;

	(void)host_commit(host, attach_of(1, "node-a"));
	for (unsigned life = 0; life < 40; life++) {
		for (unsigned i = 0; i < 60; i++) {
			CHECK_INT(host_commit(host, release_of(1, ++seq, 0)).outcome, OUTCOME_OK);
			CHECK(log_bytes(&disk) < 2 * LEADER_LOG_MIN);
		}
		replaces += host->replaces;
		host_free(host);
		host = host_new(&disk);
		CHECK(host_start(host, 1));
		CHECK_UINT(ledger_writer_value(host->leader)->version, 2 + seq);
	}
	CHECK(replaces > 5);
	host_free(host);
	arena_done(&disk.arena);
}

TEST(write_numbers_are_never_used_again)
{
	static struct disk disk;
	static struct committed committed;
	struct leader_host *host = created(&disk, 20, &committed);
	struct history history;

	history_init(&history, 3, 20);
	for (unsigned life = 0; life < 10; life++) {
		live(host, &history, 10, 5, &committed); /* note() requires that they rise */
		host_free(host);
		host = host_new(&disk);
		host->now.ms = 1000000 * (int64_t)(life + 1);
		CHECK(host_start(host, 1));
	}
	ledger_done(&history.ledger);
	host_free(host);
	arena_done(&disk.arena);
}

/* ---- logs that are not ours */

static struct disk a_log;

static void write_a_log(void)
{
	static struct committed committed;
	struct leader_host *host = created(&a_log, 20, &committed);

	host_commit(host, attach_of(1, "node-a"));
	host_commit(host, acquire_of(1, 1, 2));
	host_commit(host, attach_of(2, "node-b"));
	host_commit(host, acquire_of(2, 1, 2));
	host_free(host);
	REQUIRE(a_log.n == 5);
}

static void not_believed(const char *what)
{
	struct leader_host *host = host_new(&a_log);
	struct ledger_config config = config_of(20);

	if (host_start(host, 1))
		printf("believed: %s\n", what);
	CHECK(!ledger_writer_is_active(host->leader));
	CHECK_SCREEN(host->log);
	/* And no cluster is created over it. */
	host_step(host);
	ledger_writer_create_cluster(host->leader, &config, NULL, sign_key_of(TERM_KEY).seed,
				     &host->out);
	host_record_actions(host);
	CHECK(!host->storing);
	CHECK_SCREEN(host->log);
	host_free(host);
	arena_done(&a_log.arena);
}

#define NOT_BELIEVED(change)           \
	do {                           \
		write_a_log();         \
		change;                \
		not_believed(#change); \
	} while (0)

static void swap_records(size_t a, size_t b)
{
	struct record_leader was = a_log.records[a];

	a_log.records[a] = a_log.records[b];
	a_log.records[b] = was;
}

TEST(logs_that_contradict_themselves)
{
	struct record_leader *r = a_log.records;

	NOT_BELIEVED(r[0].write = 0);
	NOT_BELIEVED(r[3].write++);
	NOT_BELIEVED(r[3].write = 1);
	NOT_BELIEVED((r[0].last = false, a_log.n = 1)); /* no value is complete */
	NOT_BELIEVED(r[3].base_version++);
	NOT_BELIEVED(r[3].base_version--);
	NOT_BELIEVED(r[3].version = r[3].base_version);
	NOT_BELIEVED(swap_records(2, 3));
	NOT_BELIEVED(swap_records(0, 1));
	NOT_BELIEVED((memmove(&r[2], &r[3], 2 * sizeof(*r)), a_log.n--)); /* one is missing */
	NOT_BELIEVED((memmove(&r[0], &r[1], 4 * sizeof(*r)), a_log.n--)); /* the first */
	NOT_BELIEVED((r[4] = r[3]));                                      /* one twice */
	NOT_BELIEVED(r[4].rows.n_peers = 0; r[4].rows.n_blocks = 0; r[4].whole = true);
	NOT_BELIEVED((r[a_log.n] = r[0], a_log.n++)); /* an older whole after it */
	NOT_BELIEVED(((struct ledger_config *)(uintptr_t)r[0].rows.config)->leader =
			     (struct uid){ 0 });
}

TEST(a_full_value_of_another_cluster)
{
	struct record_leader *r = a_log.records;

	write_a_log();
	r[5] = r[0];
	r[5].write = 6;
	r[5].version = 100;
	r[5].rows.config = arena_memdup(&a_log.arena, r[0].rows.config, sizeof(*r[0].rows.config));
	((struct ledger_config *)(uintptr_t)r[5].rows.config)->cluster.b[5] ^= 1;
	a_log.n = 6;
	not_believed("another cluster");
}

TEST(a_lost_log_makes_no_leader)
{
	static struct disk disk;
	struct uid uid = uid_of(1);
	struct leader_host *host;

	disk_init(&disk);
	host = host_new(&disk);
	CHECK(!ledger_writer_start(host->leader, &uid, true, &host->out));
	host_record_actions(host);
	CHECK_SCREEN(host->log);
	CHECK(!ledger_writer_is_active(host->leader));
	host_free(host);
	arena_done(&disk.arena);
}

TEST(a_log_of_somebody_else_makes_no_leader)
{
	struct leader_host *host;

	write_a_log();
	host = host_new(&a_log);
	CHECK(!host_start(host, 2));
	CHECK_SCREEN(host->log);
	host_free(host);
	arena_done(&a_log.arena);
}
