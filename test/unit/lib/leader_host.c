/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/leader_host.h"

void disk_init(struct disk *disk)
{
	arena_init(&disk->arena, ARENA_UNLIMITED);
	disk->n = 0;
}

static struct record_leader disk_copy(struct disk *disk, const struct record_leader *from)
{
	struct record_leader copy = *from;
	struct rows *rows = &copy.rows;
	struct peer_row *peers = arena_array(&disk->arena, rows->n_peers, sizeof(*peers));

	for (size_t i = 0; i < rows->n_peers; i++)
		peers[i] = ledger_row_copy(&rows->peers[i], &disk->arena);
	rows->peers = peers;
	rows->blocks =
		arena_memdup(&disk->arena, rows->blocks, rows->n_blocks * sizeof(*rows->blocks));
	if (rows->config)
		rows->config = arena_memdup(&disk->arena, rows->config, sizeof(*rows->config));
	return copy;
}

void host_record_actions(struct leader_host *host)
{
	const struct actions *actions = &host->out.actions;

	host->log[0] = '\0';
	for (size_t i = 0; i < actions->n; i++) {
		const struct action *action = &actions->items[i];

		if (action->type == ACTION_TRACE) {
			size_t len = strlen(host->log);

			snprintf(host->log + len, sizeof(host->log) - len, "%s\n",
				 action->trace.text);
		} else if (action->type == ACTION_DIE) {
			host->died = true;
		} else {
			REQUIRE(action->type == ACTION_STORE && !host->storing);
			CHECK_INT(action->store.file, STORE_LEADER);
			host->storing = true;
			host->stores++;
			host->replace = action->store.replace;
			host->replaces += action->store.replace;
			host->tag = action->store.tag;
			host->n_records = action->store.n;
			REQUIRE(host->n_records <= 512);
			for (size_t j = 0; j < action->store.n; j++)
				host->records[j] =
					disk_copy(host->disk, &action->store.records[j].leader);
		}
	}
}

void host_step(struct leader_host *host)
{
	out_begin(&host->out, host->now);
}

struct leader_host *host_new(struct disk *disk)
{
	struct leader_host *host = calloc(1, sizeof(*host));

	REQUIRE(host);
	host->leader = ledger_writer_new(NULL, &rows_codec);
	host->disk = disk;
	out_init(&host->out);
	host_step(host);
	return host;
}

void host_free(struct leader_host *host)
{
	ledger_writer_free(host->leader);
	out_done(&host->out);
	free(host);
}

bool host_start(struct leader_host *host, unsigned number)
{
	struct uid uid = uid_of(number);
	bool active;

	for (size_t i = 0; i < host->disk->n; i++)
		(void)ledger_writer_load(host->leader, &host->disk->records[i]);
	host_step(host);
	active = ledger_writer_start(host->leader, &uid, false, &host->out);
	host_record_actions(host);
	CHECK(active == ledger_writer_is_active(host->leader));
	return active;
}

void host_create(struct leader_host *host, uint8_t range_len)
{
	struct ledger_config config = config_of(range_len);

	CHECK(!host_start(host, 1));
	host_step(host);
	ledger_writer_create_cluster(host->leader, &config, NULL, sign_key_of(TERM_KEY).seed,
				     &host->out);
	host_record_actions(host);
}

void host_stored(struct leader_host *host, int error)
{
	REQUIRE(host->storing);
	host->storing = false;
	if (!error) {
		if (host->replace)
			host->disk->n = 0;
		for (size_t i = 0; i < host->n_records; i++) {
			REQUIRE(host->disk->n < DISK_MAX);
			host->disk->records[host->disk->n++] = host->records[i];
		}
	}
	host_step(host);
	CHECK(ledger_writer_stored(host->leader, host->tag, error,
				   error ? "leader.log: something about the disk" : NULL,
				   &host->out, &host->done));
	host_record_actions(host);
}

bool host_submit(struct leader_host *host, uint32_t conn, struct command command)
{
	bool taken;

	host_step(host);
	taken = ledger_writer_submit(host->leader, conn, &command, &host->out);
	ledger_writer_take_replies(host->leader, &host->out, &host->done);
	host_record_actions(host);
	return taken;
}

struct reply host_commit(struct leader_host *host, struct command command)
{
	CHECK(host_submit(host, 7, command));
	if (host->storing)
		host_stored(host, 0);
	REQUIRE(host->done.n_replies == 1);
	return host->done.replies[0].reply;
}

void host_expire(struct leader_host *host)
{
	host_step(host);
	ledger_writer_run(host->leader, &host->out);
	host_record_actions(host);
}
