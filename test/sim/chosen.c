/* SPDX-License-Identifier: Apache-2.0 */
#include "chosen.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/sign.h"
#include "watch.h"
#include "wire/peer/peer.h"

enum { COOL_LEAST_MS = 27000 /* 30 s after RELEASE, less the jitter */ };

static void value_done(struct chosen_value *value)
{
	free(value->peers);
	free(value->blocks);
	*value = (struct chosen_value){ 0 };
}

static void value_copy(struct chosen_value *to, const struct chosen_value *from)
{
	value_done(to);
	*to = *from;
	to->cap_peers = from->n_peers;
	to->peers = from->n_peers ? xmemdup(from->peers, from->n_peers * sizeof(*to->peers)) : NULL;
	to->blocks = from->n_blocks ? xmemdup(from->blocks, from->n_blocks * sizeof(*to->blocks))
				    : NULL;
}

void chosen_init(struct chosen *chosen)
{
	*chosen = (struct chosen){ 0 };
	arena_init(&chosen->texts, ARENA_UNLIMITED);
}

void chosen_done(struct chosen *chosen)
{
	value_done(&chosen->value);
	for (size_t i = 0; i < 4; i++) {
		if (chosen->old[i])
			ledger_done(chosen->old[i]);
		free(chosen->old[i]);
	}
	arena_done(&chosen->texts);
	free(chosen->history);
	free(chosen->cooling_since_ms);
}

/* ---- the fingerprint of a value: every field that commands change, none of its memory */

static void hash_text(struct siphash *hash, const char *text)
{
	siphash_update(hash, text, strlen(text) + 1);
}

/* By its encoding, which has every field of its kind. */
static void hash_entry(struct siphash *hash, const struct access_entry *entry)
{
	SCOPED_ARENA(arena);
	struct bytes encoded = peer_command_encode(
		&(struct command){ .op = COMMAND_ACCESS, .access = { *entry } }, &arena);

	siphash_update(hash, encoded.data, encoded.len);
}

static void hash_config(struct siphash *hash, const struct ledger_config *config)
{
	siphash_u64(hash, config->number);
	siphash_update(hash, &config->cluster, sizeof(config->cluster));
	siphash_update(hash, &config->leader, sizeof(config->leader));
	siphash_u64(hash, config->n_promotions);
	siphash_u64(hash, config->n_tokens);
	siphash_u64(hash, (uint64_t)config->range.ip << 32 | (uint64_t)config->range.len << 8 |
				  config->block_len);
	siphash_update(hash, config->ula48, sizeof(config->ula48));
	siphash_u64(hash, config->changed);
	siphash_u64(hash, config->term << 1 | config->ended);
	siphash_u64(hash, config->flows_in << 1 | config->flows);
	FOR_EACH_ENTRY (entry, config)
		hash_entry(hash, entry);
}

static void hash_peer(struct siphash *hash, const struct peer_row *row)
{
	siphash_update(hash, &row->uid, sizeof(row->uid));
	hash_text(hash, row->name);
	siphash_u64(hash, row->epoch);
	siphash_u64(hash, row->status);
	hash_text(hash, row->node_ref);
	siphash_u64(hash, row->last_seq);
	siphash_update(hash, &row->sign_pk, sizeof(row->sign_pk));
	siphash_u64(hash, row->changed);
	siphash_u64(hash, (uint64_t)row->endpoint.ip_len << 16 | row->endpoint.port);
	siphash_update(hash, row->endpoint.ip, row->endpoint.ip_len);
}

static uint64_t fingerprint(uint64_t version, const struct ledger_config *config,
			    const struct peer_row *peers, size_t n_peers,
			    const struct block_row *blocks, uint32_t n_blocks)
{
	static const uint8_t key[16] = "chosen values  ";
	struct siphash hash;
	uint64_t sum = 0; /* a view has its rows in order of arrival */

	siphash_init(&hash, key);
	siphash_u64(&hash, version);
	hash_config(&hash, config);
	siphash_u64(&hash, n_peers);
	for (size_t i = 0; i < n_peers; i++) {
		struct siphash row = hash;

		hash_peer(&row, &peers[i]);
		sum += siphash_final(&row);
	}
	siphash_u64(&hash, sum);
	siphash_u64(&hash, n_blocks);
	for (uint32_t i = 0; i < n_blocks; i++) {
		siphash_update(&hash, &blocks[i].owner, sizeof(struct uid));
		siphash_u64(&hash, blocks[i].changed << 4 | (uint64_t)blocks[i].state << 1 |
					   blocks[i].weak);
	}
	return siphash_final(&hash);
}

static uint64_t value_hash(const struct chosen_value *value)
{
	return fingerprint(value->version, &value->config, value->peers, value->n_peers,
			   value->blocks, value->n_blocks);
}

static uint64_t ledger_hash(const struct ledger *ledger)
{
	return fingerprint(ledger->version, &ledger->config, ledger->peers, ledger->n_peers,
			   ledger->blocks, ledger->n_blocks);
}

/* ---- rows */

static void set_peer(struct chosen_value *value, struct arena *texts, const struct peer_row *row)
{
	size_t at = 0;

	while (at < value->n_peers && strcmp(value->peers[at].name, row->name) < 0)
		at++;
	if (at == value->n_peers || strcmp(value->peers[at].name, row->name) != 0) {
		value->peers = vec_open_gap(value->peers, &value->cap_peers, value->n_peers, at,
					    sizeof(*row));
		value->n_peers++;
	}
	value->peers[at] = ledger_row_copy(row, texts);
}

static bool has_expired(const struct peer_row *row, uint64_t version)
{
	return row->status != PEER_ATTACHED && row->changed + 8192 < version / 256 * 256;
}

static void set_rows(struct chosen_value *value, struct arena *texts, const struct rows *rows)
{
	if (rows->config) {
		uint32_t n = ledger_block_count(rows->config);

		if (n != value->n_blocks) {
			value->blocks = xrealloc(value->blocks, n, sizeof(*value->blocks));
			for (uint32_t i = value->n_blocks; i < n; i++)
				value->blocks[i] = (struct block_row){ 0 };
			value->n_blocks = n;
		}
		value->config = *rows->config;
		if (value->config.n_access > 0)
			value->config.access =
				arena_memdup(texts, value->config.access,
					     value->config.n_access * sizeof(struct access_entry));
	}
	for (size_t i = 0; i < rows->n_peers; i++)
		set_peer(value, texts, &rows->peers[i]);
	for (size_t i = value->n_peers; i-- > 0;)
		if (has_expired(&value->peers[i], value->version))
			vec_close_gap(value->peers, value->n_peers--, i, sizeof(*value->peers));
	for (size_t i = 0; i < rows->n_blocks; i++)
		if (rows->blocks[i].block < value->n_blocks)
			value->blocks[rows->blocks[i].block] = rows->blocks[i].row;
}

/* ---- what may follow what */

static int name_against_row(const void *name, const void *row)
{
	return strcmp(name, ((const struct peer_row *)row)->name);
}

const struct peer_row *chosen_peer(const struct chosen *chosen, const char *name)
{
	const struct chosen_value *value = &chosen->value;

	if (value->n_peers == 0)
		return NULL;
	return bsearch(name, value->peers, value->n_peers, sizeof(*value->peers), name_against_row);
}

static const struct peer_row *member_of(const struct chosen_value *value, const struct uid *uid)
{
	for (size_t i = 0; i < value->n_peers; i++)
		if (value->peers[i].status == PEER_ATTACHED && uid_eq(&value->peers[i].uid, uid))
			return &value->peers[i];
	return NULL;
}

const struct peer_row *chosen_member(const struct chosen *chosen, const struct uid *uid)
{
	return member_of(&chosen->value, uid);
}

uint32_t chosen_count(const struct chosen *chosen, enum block_state state)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < chosen->value.n_blocks; i++)
		n += chosen->value.blocks[i].state == state;
	return n;
}

static void check_peers(struct world *world, const struct chosen *chosen,
			const struct chosen_value *next)
{
	size_t n_staying = 0;

	for (size_t i = 0; i < next->n_peers; i++) {
		const struct peer_row *now = &next->peers[i],
				      *was = chosen_member(chosen, &now->uid);

		if (was && now->epoch < was->epoch)
			world_violation(world, "V8",
					"the epoch of %s falls from %" PRIu64 " to %" PRIu64
					" in version %" PRIu64,
					now->name, was->epoch, now->epoch, next->version);
		if (was && now->last_seq < was->last_seq)
			world_violation(world, "V8", "version %" PRIu64 " forgets a command of %s",
					next->version, now->name);
		for (size_t j = 0; j < i; j++)
			if (now->status == PEER_ATTACHED &&
			    next->peers[j].status == PEER_ATTACHED &&
			    uid_eq(&now->uid, &next->peers[j].uid))
				world_violation(
					world, "V8",
					"%s and %s are one uid, both attached, in version %" PRIu64,
					now->name, next->peers[j].name, next->version);
	}
	for (size_t i = 0; i < chosen->value.n_peers; i++)
		n_staying += !has_expired(&chosen->value.peers[i], next->version);
	if (next->n_peers < n_staying)
		world_violation(world, "V8", "a row of a peer is gone in version %" PRIu64,
				next->version);
}

/* A reclaimed block may return to its last owner at once. */
static int64_t least_cooling_ms(const struct block_row *was, const struct block_row *now)
{
	if (!was->weak)
		return COOL_LEAST_MS;
	return now->state == BLOCK_OWNED && uid_eq(&was->owner, &now->owner) ? 0 : 600000;
}

static void check_block(struct world *world, const struct chosen *chosen,
			const struct chosen_value *next, uint32_t at)
{
	const struct block_row *now = &next->blocks[at];
	enum block_state was = at < chosen->value.n_blocks ? chosen->value.blocks[at].state
							   : BLOCK_FREE;

	if (now->state == BLOCK_OWNED && !member_of(next, &now->owner))
		world_violation(world, "V9",
				"block %u belongs to no attached node in version %" PRIu64, at,
				next->version);
	if (now->state != BLOCK_OWNED && now->state != BLOCK_HELD && !uid_is_zero(&now->owner) &&
	    !(now->state == BLOCK_COOLING && now->weak))
		world_violation(world, "V9",
				"block %u is not owned and has an owner in version %" PRIu64, at,
				next->version);
	if (was == BLOCK_OWNED && now->state == BLOCK_OWNED &&
	    !uid_eq(&now->owner, &chosen->value.blocks[at].owner))
		world_violation(world, "V11",
				"block %u goes from owner to owner in version %" PRIu64, at,
				next->version);
	if (was == BLOCK_OWNED && now->state == BLOCK_FREE)
		world_violation(world, "V11",
				"block %u is free without cooling in version %" PRIu64, at,
				next->version);
	if (was == BLOCK_COOLING && now->state != BLOCK_COOLING &&
	    world->now_ms - chosen->cooling_since_ms[at] <
		    least_cooling_ms(&chosen->value.blocks[at], now))
		world_violation(world, "V11", "block %u cools for %" PRId64 " ms only", at,
				world->now_ms - chosen->cooling_since_ms[at]);
}

static void check_blocks(struct world *world, struct chosen *chosen,
			 const struct chosen_value *next)
{
	if (!chosen->cooling_since_ms)
		chosen->cooling_since_ms = xcalloc(BLOCKS_MAX, sizeof(int64_t));
	for (uint32_t at = 0; at < next->n_blocks; at++) {
		check_block(world, chosen, next, at);
		if (next->blocks[at].state == BLOCK_COOLING &&
		    (at >= chosen->value.n_blocks ||
		     chosen->value.blocks[at].state != BLOCK_COOLING))
			chosen->cooling_since_ms[at] = world->now_ms;
	}
}

/* ---- history */

/* The key names a term, because two leaders may choose one number. After a fork a version has
 * several values, and the one with this hash is preferred. */
static const struct chosen_version *known_version(const struct chosen *chosen,
						  const struct ledger_config *config,
						  uint64_t version, uint64_t hash)
{
	const struct chosen_version *found = NULL;

	for (size_t i = chosen->n_history; i-- > 0 && !(found && found->hash == hash);)
		if (chosen->history[i].version == version &&
		    sign_pk_eq(&chosen->history[i].term_pk, &config->term_pk))
			found = &chosen->history[i];
	return found;
}

static uint64_t owners_hash(const struct chosen_value *value)
{
	static const struct ledger_config none;
	uint64_t sum = fingerprint(0, &none, NULL, 0, value->blocks, value->n_blocks);

	for (size_t i = 0; i < value->n_peers; i++)
		if (value->peers[i].status == PEER_ATTACHED)
			sum += fingerprint(0, &none, &value->peers[i], 1, NULL, 0);
	return sum;
}

/* The version on which a term begins; 0: none that was chosen. */
static uint64_t base_of_term(const struct chosen *chosen, const struct chosen_version *first)
{
	uint64_t base = 0;

	for (size_t i = 0; i < chosen->n_history; i++)
		if (chosen->history[i].owners == first->owners && chosen->history[i].version > base)
			base = chosen->history[i].version;
	return base;
}

/* A version follows the one before, and a term loses none that was shown. */
static void check_base(struct world *world, const struct chosen *chosen,
		       const struct chosen_log *log, const struct chosen_version *next,
		       const struct record_leader *record)
{
	const struct chosen_value *value = &chosen->value;
	uint64_t base = record->whole ? next->version - 1 : record->base_version;
	bool follows;

	if ((uint32_t)next->version == 1) {
		base = base_of_term(chosen, next);
		follows = next->term > value->config.term &&
			  (next->owners == owners_hash(value) ||
			   (base > 0 && base >= chosen->shown && !price_is_open(world)));
	} else {
		follows = sign_pk_eq(&next->term_pk, &value->config.term_pk) &&
			  !value->config.ended &&
			  (record->whole ? base >= value->version : base == value->version);
	}
	if (!follows && (base == 0 || !price_admits_fork(world, &world->nodes[log->writer], base)))
		world_violation(world, "V1",
				"version %" PRIu64 " is built on %" PRIu64 ", not on %" PRIu64,
				next->version, base, value->version);
}

/* While the ledger has branches, the last value that was written counts as the newest. */
static void change_branch(struct world *world, struct chosen *chosen,
			  const struct chosen_value *next)
{
	static const struct block_row none;

	for (uint32_t i = 0; i < world->checker->n_blocks; i++) {
		const struct block_row *was = i < chosen->value.n_blocks ? &chosen->value.blocks[i]
									 : &none;
		const struct block_row *now = i < next->n_blocks ? &next->blocks[i] : &none;

		if (was->changed == now->changed && uid_eq(&was->owner, &now->owner))
			continue;
		bitmap_set(&world->checker->price.contested, i);
		chosen->cooling_since_ms[i] = INT32_MIN;
	}
	for (size_t i = 0; i < 4; i++)
		if (chosen->old[i])
			ledger_copy(chosen->old[i], &(struct ledger){ 0 });
	chosen->shown = 0;
}

bool chosen_return_to(struct world *world, struct chosen *chosen, const struct ledger *view)
{
	struct chosen_value value = { .version = view->version };
	struct rows rows;

	if (view->version == 0 || ledger_hash(view) == value_hash(&chosen->value))
		return false;
	ledger_all_rows(view, &chosen->texts, &rows);
	set_rows(&value, &chosen->texts, &rows);
	world->checker->price.forked = true;
	change_branch(world, chosen, &value);
	value_done(&chosen->value);
	chosen->value = value;
	return true;
}

/* A whole value is there. Returns false if it is known already. */
static bool complete_value(struct world *world, struct chosen *chosen, const struct chosen_log *log,
			   const struct record_leader *record)
{
	const struct chosen_value *next = &log->parts;
	struct chosen_version entry = { next->version, value_hash(next), 0, next->config.term,
					next->config.term_pk };
	const struct chosen_version *old =
		known_version(chosen, &next->config, next->version, entry.hash);

	if (world->failed || (old && old->hash == entry.hash))
		return false;
	entry.owners = owners_hash(next);
	if (chosen->n_history > 0)
		check_base(world, chosen, log, &entry, record);
	/* The store was deleted, and a new node heard nobody. Only a person unites two clusters. */
	if (!world->failed && chosen->n_history > 0 && next->version == 1 && next->config.shared &&
	    world->checker->price.forked && !world->options.story)
		world->failed = world->abandoned = true;
	*VEC_PUSH(chosen->history, chosen->n_history, chosen->cap_history) = entry;
	if (world->checker->price.forked) {
		change_branch(world, chosen, next);
	} else if (chosen->n_history == 1 || next->config.term == chosen->value.config.term) {
		check_peers(world, chosen, next);
		check_blocks(world, chosen, next);
	}
	value_copy(&chosen->value, next);
	chosen->written_ms = world->now_ms;
	return true;
}

void chosen_reread(struct chosen_log *log)
{
	value_done(&log->reading);
	value_done(&log->parts);
	log->write = 0;
}

/* A value in several records counts with its last; one that was partial off is followed by another
 * write's. */
bool chosen_durable(struct world *world, struct chosen *chosen, struct chosen_log *log,
		    const struct record_leader *record)
{
	struct chosen_value *parts = &log->parts;

	if (record->write != log->write) {
		value_copy(parts, &log->reading);
		if (record->whole)
			value_done(parts);
		log->write = record->write;
	}
	parts->version = record->version;
	set_rows(parts, &chosen->texts, &record->rows);
	if (!record->last)
		return false;
	value_copy(&log->reading, parts);
	return complete_value(world, chosen, log, record);
}

/* ---- views and feeds */

/* By the key that the leader's disk names, whatever the view's own config says. */
static bool is_signed(const struct chosen_version *version, const struct ledger *view)
{
	struct statement statement;

	sign_statement_begin(&statement, "weft ledger 1", &view->config.cluster);
	sign_statement_add_u64(&statement, version->term);
	sign_statement_add_u64(&statement, view->version);
	sign_statement_add_bytes(&statement, view->root.b, sizeof(view->root.b));
	return sign_verify(&version->term_pk, &statement, &view->signature);
}

void chosen_check_view(struct world *world, const struct chosen *chosen, const struct ledger *view,
		       const char *who)
{
	const struct chosen_version *version;

	if (view->version == 0)
		return;
	version = known_version(chosen, &view->config, view->version, ledger_hash(view));
	if (!version)
		world_violation(world, "V6", "%s shows version %" PRIu64 ", which was never chosen",
				who, view->version);
	else if (ledger_hash(view) != version->hash)
		world_violation(world, "V6",
				"%s shows version %" PRIu64 " with other content than was chosen",
				who, view->version);
	else if (!is_signed(version, view))
		world_violation(world, "V13",
				"%s shows version %" PRIu64 " without the leader's signature", who,
				view->version);
}

void chosen_check_sent(struct world *world, const struct chosen *chosen,
		       const struct message *message, const char *who)
{
	uint64_t version = 0;

	if (message->type == MESSAGE_REPLY)
		version = message->reply.ledger_version;
	else if (message->type == MESSAGE_FEED && !message->feed.want)
		version = message->feed.up_to;
	else if (message->type == MESSAGE_HELLO)
		version = message->hello.ledger_version;
	else if (message->type == MESSAGE_PING)
		version = message->ping.ledger_version;
	/* A write holds the earlier versions of its term, too. */
	for (size_t i = chosen->n_history; version && i-- > 0;)
		if (chosen->history[i].version >= version &&
		    chosen->history[i].version >> 32 == version >> 32)
			return;
	if (version)
		world_violation(world, "V12", "%s names version %" PRIu64 ", which no store has",
				who, version);
}

static struct ledger *keep_value(const struct ledger *ledger)
{
	struct ledger *copy = xcalloc(1, sizeof(*copy));

	*copy = (struct ledger){ &rows_codec };
	ledger_copy(copy, ledger);
	return copy;
}

/* The source of a feed may be behind as well: an earlier value, if there is one. */
static const struct ledger *feed_source(struct world *world, const struct chosen *chosen,
					const struct ledger *copy, const struct ledger *newest)
{
	const struct ledger *old = chosen->old[world_choose(world, RNG_CHECK, 4)];

	return old && old->version > copy->version && old->config.term == newest->config.term &&
			       world_chance(world, RNG_CHECK, 30)
		       ? old
		       : newest;
}

/* Frames of any size from several sources; some come twice, and now and then the transfer breaks:
 * it is taken up where it stopped, or from the beginning. */
static void feed_from(struct world *world, const struct chosen *chosen, struct ledger *copy,
		      const struct ledger *newest)
{
	struct ledger_receiver receiver;
	struct arena arena;
	struct feed feed;

	arena_init(&arena, ARENA_UNLIMITED);
	receiver = (struct ledger_receiver){ 0 };
	receiver_restart(&receiver, copy->version);
	for (int turns = 0; copy->version < newest->version && turns < 10000; turns++) {
		uint64_t times = world_chance(world, RNG_CHECK, 10) ? 2 : 1;
		bool rough = turns < 200; /* a long transfer must end too */

		if (copy->config.term < newest->config.term && !receiver.full)
			receiver_restart(&receiver, 0);
		arena_reset(&arena);
		ledger_feed_next(rough ? feed_source(world, chosen, copy, newest) : newest, 0,
				 receiver_wants(&receiver, copy),
				 200 + world_choose(world, RNG_CHECK, 2000), &arena, &feed);
		for (; times > 0; times--)
			(void)receiver_feed(&receiver, copy, &feed);
		if (rough && world_chance(world, RNG_CHECK, 5))
			receiver_restart(&receiver, copy->version);
	}
	receiver_done(&receiver);
	arena_done(&arena);
}

void chosen_replay(struct world *world, struct chosen *chosen, const struct ledger *newest)
{
	size_t slot = world_choose(world, RNG_CHECK, 4);
	struct ledger *from = chosen->old[slot], *copy;

	if (!from) {
		chosen->old[slot] = keep_value(newest);
		return;
	}
	copy = keep_value(from);
	feed_from(world, chosen, copy, newest);
	if (ledger_hash(copy) != ledger_hash(newest) || copy->digest != newest->digest)
		world_violation(world, "V7",
				"the feed from version %" PRIu64 " to %" PRIu64
				" gives another ledger",
				from->version, newest->version);
	ledger_done(copy);
	free(copy);
	if (world_chance(world, RNG_CHECK, 50)) {
		ledger_copy(from, newest);
	} else if (world_chance(world, RNG_CHECK, 20)) {
		ledger_done(from);
		*from = (struct ledger){ 0 };
	}
}
