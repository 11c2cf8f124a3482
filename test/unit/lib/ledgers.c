/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/ledgers.h"

struct uid uid_of(unsigned number)
{
	struct uid uid = { .b = { 0xee } };

	/* Scattered, so that the order of uids is not the order of names. */
	uid.b[1] = (uint8_t)(number * 151);
	uid.b[2] = (uint8_t)(number >> 8);
	uid.b[3] = (uint8_t)number;
	return uid;
}

struct sign_key sign_key_of(unsigned number)
{
	uint8_t seed[32] = { 0x51, (uint8_t)(number >> 8), (uint8_t)number };

	return sign_key_from_seed(seed);
}

struct endpoint endpoint_of(unsigned number)
{
	return (struct endpoint){ .ip = { 192, 0, 2, (uint8_t)number }, .ip_len = 4, .port = 6785 };
}

struct boot_id boot_of(unsigned number)
{
	return (struct boot_id){ .b = { 0xb0, (uint8_t)number } };
}

void sign_as_leader(struct ledger *ledger)
{
	struct sign_key key = sign_key_of(TERM_KEY);

	ledger_sign(ledger, &key);
}

uint64_t digest_from_scratch(const struct ledger *ledger)
{
	struct ledger copy = { 0 };
	uint64_t digest;

	ledger_copy(&copy, ledger);
	digest = copy.digest;
	ledger_done(&copy);
	return digest;
}

struct ledger_config config_of(uint8_t len)
{
	return (struct ledger_config){
		.number = 1,
		.cluster = { .b = { 0xc1 } },
		.term = 1,
		.term_pk = sign_key_of(TERM_KEY).pk,
		.leader = uid_of(1),
		.range = { .ip = 0x0a200000, .len = len },
		.block_len = 26,
	};
}

struct ledger ledger_of(uint8_t len)
{
	struct ledger_config config = config_of(len);
	struct ledger ledger;

	ledger = (struct ledger){ &rows_codec };
	ledger_create(&ledger, &config);
	sign_as_leader(&ledger);
	return ledger;
}

struct command attach_of(unsigned number, const char *name)
{
	struct command command = { .uid = uid_of(number), .op = COMMAND_ATTACH };

	memcpy(command.attach.name, name, strlen(name) + 1);
	command.attach.sign_pk = sign_key_of(number).pk;
	command.observed.endpoint = endpoint_of(number);
	command.observed.members = 3;
	return command;
}

struct command command_of(unsigned number, uint64_t seq, enum command_op op)
{
	return (struct command){
		.uid = uid_of(number),
		.seq = seq,
		.op = op,
		.observed = { .endpoint = endpoint_of(number), .members = 3 },
	};
}

struct command acquire_of(unsigned number, uint64_t seq, uint32_t count)
{
	struct command command = command_of(number, seq, COMMAND_ACQUIRE);

	command.acquire.count = count;
	return command;
}

struct command release_of(unsigned number, uint64_t seq, uint32_t block)
{
	struct command command = command_of(number, seq, COMMAND_RELEASE);

	command.blocks.n = 1;
	command.blocks.block[0] = block;
	return command;
}

struct command expire_of(unsigned number, uint32_t block)
{
	struct command command = command_of(number, 0, COMMAND_EXPIRE);

	command.blocks.n = 1;
	command.blocks.block[0] = block;
	command.observed.cooled = UINT64_MAX;
	return command;
}

const struct peer_row *row_by_number(const struct ledger *ledger, unsigned number)
{
	struct uid uid = uid_of(number);

	return ledger_peer_by_uid(ledger, &uid);
}

uint64_t epoch_of(const struct ledger *ledger, unsigned number)
{
	const struct peer_row *row = row_by_number(ledger, number);

	REQUIRE(row);
	return row->epoch;
}

struct command reattach_of(const struct ledger *ledger, unsigned number, const char *name)
{
	struct command command = attach_of(number, name);

	command.seq = row_by_number(ledger, number)->last_seq + 1;
	return command;
}

struct reply apply_command(struct ledger *ledger, struct command command, bool changes)
{
	uint64_t version = ledger->version, digest = ledger->digest;
	struct reply reply;
	bool changed = ledger_apply(ledger, &command, &reply);

	CHECK_INT(changed, changes);
	CHECK_UINT(ledger->version, version + (changed ? 1 : 0));
	CHECK((ledger->digest != digest) == changed);
	CHECK_UINT(reply.ledger_version, ledger->version);
	CHECK_UINT(reply.seq, command.seq);
	CHECK(reply.outcome != OUTCOME_UNKNOWN);
	CHECK(reply.outcome == OUTCOME_OK || reply.text[0] != '\0');
	return reply;
}

struct reply must_apply(struct ledger *ledger, struct command command)
{
	struct reply reply = apply_command(ledger, command, true);

	CHECK_INT(reply.outcome, OUTCOME_OK);
	sign_as_leader(ledger);
	return reply;
}

void forget_node(struct ledger *ledger, unsigned number)
{
	struct command command = command_of(1, 0, COMMAND_RECLAIM);

	snprintf(command.reclaim.name, sizeof(command.reclaim.name), "%s",
		 row_by_number(ledger, number)->name);
	command.reclaim.epoch = row_by_number(ledger, number)->epoch;
	must_apply(ledger, command);
}

bool same_peer(const struct peer_row *a, const struct peer_row *b)
{
	return uid_eq(&a->uid, &b->uid) && strcmp(a->name, b->name) == 0 && a->epoch == b->epoch &&
	       a->status == b->status &&
	       memcmp(&a->sign_pk, &b->sign_pk, sizeof(a->sign_pk)) == 0 &&
	       strcmp(a->node_ref, b->node_ref) == 0 && a->last_seq == b->last_seq &&
	       a->changed == b->changed && endpoint_eq(&a->endpoint, &b->endpoint);
}

bool same_block(const struct block_row *a, const struct block_row *b)
{
	return uid_eq(&a->owner, &b->owner) && a->state == b->state && a->weak == b->weak &&
	       a->evidence == b->evidence && a->minute == b->minute && a->changed == b->changed;
}

static bool same_config(const struct ledger_config *a, const struct ledger_config *b)
{
	return a->number == b->number && uuid_eq(&a->cluster, &b->cluster) &&
	       uid_eq(&a->leader, &b->leader) && a->range.ip == b->range.ip &&
	       a->range.len == b->range.len && a->block_len == b->block_len &&
	       a->changed == b->changed;
}

bool same_ledger(const struct ledger *a, const struct ledger *b)
{
	if (a->version != b->version || a->digest != b->digest || a->n_peers != b->n_peers ||
	    a->n_blocks != b->n_blocks || !same_config(&a->config, &b->config))
		return false;
	for (size_t i = 0; i < a->n_peers; i++)
		if (!same_peer(&a->peers[a->by_name[i]], &b->peers[b->by_name[i]]))
			return false;
	for (uint32_t i = 0; i < a->n_blocks; i++)
		if (!same_block(&a->blocks[i], &b->blocks[i]))
			return false;
	return true;
}

static void check_peers(const struct ledger *ledger)
{
	size_t n_attached = 0;

	for (size_t i = 0; i < ledger->n_peers; i++) {
		const struct peer_row *row = &ledger->peers[ledger->by_name[i]];

		CHECK(i == 0 || strcmp(ledger->peers[ledger->by_name[i - 1]].name, row->name) < 0);
		CHECK(ledger_peer(ledger, row->name) == row);
		CHECK(ledger_peer_by_uid(ledger, &row->uid) == row);
		CHECK(row->epoch > 0 && row->changed > 0 && row->changed <= ledger->version);
		CHECK(row->status != PEER_STATUS_UNKNOWN);
		n_attached += row->status == PEER_ATTACHED;
	}
	CHECK_UINT(ledger->n_attached, n_attached);
}

static void check_blocks(const struct ledger *ledger)
{
	uint32_t n_taken = 0;

	for (uint32_t i = 0; i < ledger->n_blocks; i++) {
		const struct block_row *row = &ledger->blocks[i];
		const struct peer_row *owner = ledger_peer_by_uid(ledger, &row->owner);

		CHECK(row->changed <= ledger->version);
		if (row->state == BLOCK_OWNED)
			CHECK(owner && owner->status == PEER_ATTACHED);
		else if (row->state != BLOCK_COOLING || !row->weak)
			CHECK(row->state != BLOCK_HELD && uid_is_zero(&row->owner));
		CHECK(row->changed > 0 || row->state == BLOCK_FREE);
		n_taken += row->state != BLOCK_FREE;
	}
	CHECK_UINT(ledger->n_taken, n_taken);
}

void check_ledger(const struct ledger *ledger)
{
	CHECK_UINT(digest_from_scratch(ledger), ledger->digest);
	CHECK_UINT(ledger->n_blocks, ledger_block_count(&ledger->config));
	check_peers(ledger);
	check_blocks(ledger);
}

uint32_t owned_by(const struct ledger *ledger, unsigned number)
{
	struct uid uid = uid_of(number);
	uint32_t n = 0;

	for (uint32_t i = 0; i < ledger->n_blocks; i++)
		n += ledger->blocks[i].state == BLOCK_OWNED &&
		     uid_eq(&ledger->blocks[i].owner, &uid);
	return n;
}

void history_init(struct history *history, uint64_t seed, uint8_t range_len)
{
	*history = (struct history){ .ledger = ledger_of(range_len) };
	prng_seed(&history->prng, seed);
}

unsigned history_below(struct history *history, unsigned n)
{
	return (unsigned)prng_below(&history->prng, n);
}

/* Three uids in turn ask for two names, so that names are fought over, left and taken. */
static struct command history_attach(struct history *history, unsigned number)
{
	struct command command;
	char name[16];

	snprintf(name, sizeof(name), "node-%02u", number - number % 3 + history_below(history, 2));
	command = attach_of(number, name);
	if (history_below(history, 5) == 0)
		command.observed.endpoint = endpoint_of(100 + history_below(history, 3));
	command.seq = ++history->seq[number];
	if (ledger_peer(&history->ledger, name) && history_below(history, 2))
		command.observed.silent = ledger_peer(&history->ledger, name)->uid;
	while (command.attach.n_holds < OWN_BLOCKS_USUAL && history_below(history, 2))
		command.attach.holds[command.attach.n_holds++] =
			history_below(history, history->ledger.n_blocks + 1);
	return command;
}

static uint32_t history_own(struct history *history, unsigned number)
{
	struct uid uid = uid_of(number);
	uint32_t start = history_below(history, history->ledger.n_blocks);

	for (uint32_t i = 0; i < history->ledger.n_blocks; i++) {
		uint32_t block = (start + i) % history->ledger.n_blocks;

		if (uid_eq(&history->ledger.blocks[block].owner, &uid))
			return block;
	}
	return start;
}

struct command history_next(struct history *history)
{
	unsigned number = 1 + history_below(history, HISTORY_PEERS);
	struct uid uid = uid_of(number);
	const struct peer_row *row = ledger_peer_by_uid(&history->ledger, &uid);
	unsigned dice = history_below(history, 20);

	if (!row || row->status != PEER_ATTACHED || dice == 0)
		return history_attach(history, number);
	if (row->last_seq > history->seq[number])
		history->seq[number] = row->last_seq;
	if (dice <= 8)
		return acquire_of(number, ++history->seq[number], history_below(history, 5));
	if (dice <= 13)
		return release_of(number, ++history->seq[number], history_own(history, number));
	if (dice <= 18)
		return expire_of(1, history_below(history, history->ledger.n_blocks));
	return command_of(number, ++history->seq[number], COMMAND_LEAVE);
}

/* One command, whatever comes of it. */
static bool history_step(struct history *history)
{
	struct command command = history_next(history);
	struct reply reply;

	if (history->ledger.version % 97 == 0) { /* feeds must carry a changed config, too */
		command = command_of(1, 0, COMMAND_PREFIX);
		command.prefix6 = ledger_prefix6(&history->ledger);
		command.prefix6.b[5]++;
	}
	return ledger_apply(&history->ledger, &command, &reply);
}

void history_run(struct history *history, unsigned n_versions)
{
	while (n_versions > 0)
		n_versions -= history_step(history);
	sign_as_leader(&history->ledger);
}

struct endorsement ticket_of(struct uid uid)
{
	struct sign_key token = sign_key_of(TOKEN_KEY);

	return tokens_sign_ticket(&token, &uid);
}
