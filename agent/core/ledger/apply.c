/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements the commands that change the ledger (protocol.md 3.3). ledger_apply() reads only the
 * ledger and the command. The leader supplies all other inputs, such as the time, in
 * command->observed. test/model/ledger.pml is a model of this file.
 *
 * Each node gives its commands sequence numbers, and the node's row in the ledger records the
 * highest that was applied. Such a command therefore takes effect at most once, and never after a
 * later one. The leader's own commands have no sequence number; each is checked against the rows
 * that it changes.
 *
 * A block that is given up cools for a while, so that old routes and connections disappear, before
 * EXPIRE frees it.
 */
#include "core/ledger/private.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "core/api/mutants.h"

/* ---- commands from members. apply_in_order() has already incremented the version. */

static uint32_t count_blocks(const struct ledger *ledger, enum block_state state)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < ledger->n_blocks; i++)
		n += ledger->blocks[i].state == state;
	return n;
}

/* Returns how many of the requested blocks may be granted. If that is fewer than requested, the
 * reply says why. */
static size_t acquire_bound(const struct allocator *allocator, uint32_t count, uint32_t node_room,
			    struct reply *reply)
{
	size_t most = count;
	uint32_t setting = ledger_max_blocks(allocator->ledger);
	uint32_t limit = setting < node_room ? setting : node_room;
	size_t room = limit > allocator->n_own ? limit - allocator->n_own : 0;
	uint32_t share = ledger_fair_share(allocator->ledger, allocator->members);

	/* A request that would exceed the node's block limit is reduced rather than refused. It
	 * need not be a fault: a restarted agent that has not yet seen its last grant believes that
	 * it owns fewer blocks than it does. */
	if (RULE(acquire_room, most > room)) {
		most = room;
		ledger_reply(reply, OUTCOME_OK, "%u blocks requested -> %zu: one node may own %u",
			     count, most, limit);
	}
	if (most > GRANT_BLOCKS_MAX) {
		most = GRANT_BLOCKS_MAX;
		ledger_reply(reply, OUTCOME_OK, "%u blocks requested -> %zu, the most at once",
			     count, most);
	}
	if (allocator->n_own == 0 && RULE(acquire_share, most > share)) {
		most = share;
		ledger_reply(reply, OUTCOME_OK,
			     "%u blocks requested -> %zu, the fair share of %u nodes", count, most,
			     allocator->members);
	}
	return most;
}

static void reply_no_space(const struct ledger *ledger, struct reply *reply)
{
	ledger_reply(reply, OUTCOME_NO_SPACE,
		     "no free block: %u of %u are owned, %u cooling down -> wait "
		     "for a node to release one, or see 'weftctl range --help'",
		     count_blocks(ledger, BLOCK_OWNED), ledger->n_blocks,
		     count_blocks(ledger, BLOCK_COOLING));
	reply->retry_ms = LEDGER_NO_SPACE_RETRY_MS;
}

static void grant(struct ledger *ledger, const struct uid *uid, uint32_t block, struct reply *reply)
{
	ledger_set_block(ledger, block, BLOCK_OWNED, uid, EVIDENCE_GRANTED);
	reply->blocks[reply->n_blocks++] = block;
	reply->outcome = OUTCOME_OK;
}

/* Grants one specific block, for a pod with a fixed address. It is not an error if the block is
 * taken: the sender's copy of the ledger was out of date, and the new version will show it the
 * owner. */
static void acquire_exact(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	uint32_t block = command->acquire.block;

	if (block < ledger->n_blocks &&
	    GUARD(exact_free, ledger->blocks[block].state == BLOCK_FREE))
		grant(ledger, &command->uid, block, reply);
	else
		ledger_reply(reply, OUTCOME_OK, "block %u is not free -> none granted", block);
}

static void acquire(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct acquire *acquire = &command->acquire;
	struct allocator allocator;
	size_t most;
	uint32_t block;

	allocator_init(&allocator, ledger, &command->uid, command->observed.members);
	most = acquire_bound(&allocator, acquire->count,
			     ledger_node_block_limit(ledger, &command->uid), reply);
	if (acquire->exact && GUARD(exact_room, most > 0)) {
		acquire_exact(ledger, command, reply);
		return;
	}
	while (reply->n_blocks < most && allocator_next(&allocator, most - reply->n_blocks, &block))
		grant(ledger, &command->uid, block, reply);
	if (RULE(acquire_some, acquire->count == 0))
		ledger_reply(reply, OUTCOME_DENIED, "no block requested -> none granted");
	else if (most > 0 && reply->n_blocks == 0)
		reply_no_space(ledger, reply);
	else if (reply->n_blocks < most)
		ledger_reply(reply, OUTCOME_OK, "%u blocks requested -> %zu, no more are free",
			     acquire->count, reply->n_blocks);
}

/* Releases the listed blocks. Any that the sender does not own are skipped without an error, since
 * there is nothing to release. */
static void release(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	size_t released = 0;

	for (size_t i = 0; i < command->blocks.n; i++) {
		uint32_t block = command->blocks.block[i];

		if (block >= ledger->n_blocks ||
		    RULE(release_own, !ledger_block_is_of(&ledger->blocks[block], &command->uid)))
			continue;
		ledger_set_block(ledger, block, BLOCK_COOLING, NULL, EVIDENCE_RELEASED);
		released++;
	}
	reply->outcome = OUTCOME_OK;
	if (released < command->blocks.n)
		ledger_reply(
			reply, OUTCOME_OK,
			"%zu blocks listed, %zu owned by the sender -> only those are released",
			command->blocks.n, released);
}

static void leave(struct ledger *ledger, const struct uid *uid, struct peer_row *row,
		  struct reply *reply)
{
	row->status = PEER_LEFT;
	managers_remove(ledger, uid);
	entries_remove_node(ledger, uid);
	for (uint32_t i = 0; i < ledger->n_blocks; i++)
		if (GUARD(leave_own, ledger_block_is_of(&ledger->blocks[i], uid)))
			ledger_set_block(ledger, i, BLOCK_COOLING, NULL, EVIDENCE_LEFT);
	reply->outcome = OUTCOME_OK;
}

static bool apply_in_order(struct ledger *ledger, const struct command *command,
			   struct reply *reply)
{
	const struct peer_row *row = ledger_peer_by_uid(ledger, &command->uid);
	struct peer_row next;

	if (row && RULE(seq_order, command->seq <= row->last_seq)) {
		ledger_reply(reply, OUTCOME_OLD,
			     "the ledger has command %llu already -> nothing done",
			     (unsigned long long)row->last_seq);
		return false;
	}
	if (command->op == COMMAND_ATTACH)
		return apply_attach(ledger, command, reply);
	if (!row || RULE(session_attached, row->status != PEER_ATTACHED)) {
		ledger_reply(reply, OUTCOME_FENCED,
			     "this node is not a member -> it must join first");
		return false;
	}
	next = *row;
	next.last_seq = command->seq;
	next.changed = ++ledger->version;
	if (command->op == COMMAND_ACQUIRE)
		acquire(ledger, command, reply);
	else if (command->op == COMMAND_RELEASE)
		release(ledger, command, reply);
	else
		leave(ledger, &command->uid, &next, reply);
	ledger_put_peer(ledger, &next);
	return true;
}

/* ---- EXPIRE and RECLAIM, which only the leader issues */

static bool may_expire(const struct ledger *ledger, uint32_t block, uint64_t cooled)
{
	return block < ledger->n_blocks &&
	       GUARD(expire_cooling, ledger->blocks[block].state == BLOCK_COOLING) &&
	       GUARD(expire_same_cooling, ledger->blocks[block].changed <= cooled);
}

static bool apply_expire(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct block_list *list = &command->blocks;
	bool any = false;

	if (RULE(expire_by_leader, !ledger_is_leader(ledger, &command->uid)) ||
	    RULE(expire_cooled, !command->observed.cooled)) {
		ledger_reply(reply, OUTCOME_DENIED,
			     "only the leader may free a block, and only after its cooling period");
		return false;
	}
	reply->outcome = OUTCOME_OK;
	for (size_t i = 0; i < list->n; i++)
		any = any || may_expire(ledger, list->block[i], command->observed.cooled);
	if (!any)
		return false;
	ledger->version++;
	for (size_t i = 0; i < list->n; i++)
		if (may_expire(ledger, list->block[i], command->observed.cooled))
			ledger_set_block(ledger, list->block[i], BLOCK_FREE, NULL,
					 ledger->blocks[list->block[i]].evidence);
	return true;
}

static bool cools_after_automatic_reclaim(const struct block_row *row)
{
	return row->state == BLOCK_COOLING &&
	       (row->evidence == EVIDENCE_NODE_GONE || row->evidence == EVIDENCE_AGED);
}

/* Returns how many more nodes may be reclaimed automatically. To limit the damage from a mistake,
 * that is at most a fifth of the nodes in 10 minutes. Reclaimed blocks cool for exactly that long,
 * so even a new leader can count the recent reclaims from the cooling blocks. Blocks that changed
 * in the same version belonged to one node. */
size_t ledger_reclaim_room(const struct ledger *ledger)
{
	struct ledger_walk walk = ledger_walk_after(ledger, 0);
	size_t n_recent = 0, most;
	uint64_t last = 0;

	while (ledger_walk_next(ledger, &walk)) {
		if (walk.peer || !cools_after_automatic_reclaim(&ledger->blocks[walk.block]))
			continue;
		if (walk.changed != last)
			n_recent++;
		last = walk.changed;
	}
	most = (ledger->n_attached + n_recent) / 5;
	if (most < 1)
		most = 1;
	if (most > LEDGER_RECLAIMS_MAX)
		most = LEDGER_RECLAIMS_MAX;
	return most > n_recent ? most - n_recent : 0;
}

/* A renamed node leaves a tombstone row under its old name. If `row` is such a tombstone, returns
 * the node's current row, found by its signing key. This lets us reject `weftctl forget` with the
 * old name, which would appear to succeed while leaving the node in the cluster. */
static const struct peer_row *renamed_to(const struct ledger *ledger, const struct peer_row *row)
{
	if (row->status != PEER_LEFT || row->token)
		return NULL;
	for (size_t i = 0; i < ledger->n_peers; i++) {
		const struct peer_row *other = &ledger->peers[i];
		bool is_real = other->status == PEER_ATTACHED || other->token;

		if (is_real && sign_pk_eq(&other->sign_pk, &row->sign_pk))
			return other;
	}
	return NULL;
}

static bool may_reclaim(const struct ledger *ledger, const struct peer_row *row,
			const struct command *command, struct reply *reply)
{
	if (RULE(reclaim_by_leader, !ledger_is_leader(ledger, &command->uid)))
		ledger_reply(reply, OUTCOME_DENIED, "only the leader may forget a node");
	else if (!row)
		ledger_reply(reply, OUTCOME_DENIED, "the ledger has no node of this name");
	else if (RULE(reclaim_not_leader, ledger_is_leader(ledger, &row->uid)))
		ledger_reply(reply, OUTCOME_DENIED, "the leader cannot forget itself");
	else if (RULE(reclaim_not_renamed, renamed_to(ledger, row)))
		ledger_reply(reply, OUTCOME_DENIED, "that node is now named %.*s", NAME_SHOWN,
			     renamed_to(ledger, row)->name);
	else if (uid_is_zero(&command->reclaim.uid) &&
		 RULE(reclaim_epoch, row->epoch != command->reclaim.epoch))
		ledger_reply(reply, OUTCOME_OLD,
			     "%.*s has joined again in the meantime -> not forgotten", NAME_SHOWN,
			     row->name);
	else if (command->reclaim.node_gone && RULE(reclaim_rate, ledger_reclaim_room(ledger) == 0))
		ledger_reply(reply, OUTCOME_BUSY,
			     "too many nodes were reclaimed in the last 10 min");
	else
		return true;
	return false;
}

/* Pods may still run in a reclaimed block. It therefore cools for longer, and its row records the
 * last owner, which may ask for it back. */
static void reclaim_block(struct ledger *ledger, uint32_t block, enum evidence evidence)
{
	struct block_row row = { .owner = ledger->blocks[block].owner,
				 .state = BLOCK_COOLING,
				 .weak = true,
				 .evidence = evidence,
				 .changed = ledger->version };

	ledger_put_block(ledger, block, &row);
}

static enum evidence reclaim_evidence(const struct ledger *ledger, const struct command *command)
{
	if (!command->reclaim.node_gone)
		return EVIDENCE_FORGOTTEN;
	return ledger->config.reclaim_after_s ? EVIDENCE_AGED : EVIDENCE_NODE_GONE;
}

static bool apply_reclaim(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct peer_row *row = uid_is_zero(&command->reclaim.uid)
					     ? ledger_peer(ledger, command->reclaim.name)
					     : ledger_peer_by_uid(ledger, &command->reclaim.uid);
	enum evidence evidence = reclaim_evidence(ledger, command);
	bool revokes = !command->reclaim.node_gone;
	struct peer_row next;

	if (!may_reclaim(ledger, row, command, reply))
		return false;
	reply->outcome = OUTCOME_OK;
	if (RULE(reclaim_once, row->status != PEER_ATTACHED) &&
	    !(revokes && tokens_find(&ledger->config, row->token)))
		return false;
	next = *row;
	next.status = PEER_FENCED;
	next.changed = ++ledger->version;
	for (uint32_t i = 0; i < ledger->n_blocks; i++)
		if (GUARD(reclaim_own, ledger_block_is_of(&ledger->blocks[i], &next.uid)))
			reclaim_block(ledger, i, evidence);
	managers_remove(ledger, &next.uid);
	entries_remove_node(ledger, &next.uid);
	if (RULE(forget_revokes_token, revokes))
		tokens_revoke(ledger, next.token);
	ledger_put_peer(ledger, &next);
	return true;
}

/* Timestamps the blocks that the last command changed. The timestamp is part of the ledger's hash,
 * but setting it here does not mark the row for rehashing. This must therefore run before
 * ledger_rehash() clears the marks that the command has left. */
static void date_blocks(struct ledger *ledger, uint32_t minute)
{
	struct ledger_walk walk = ledger_walk_after(ledger, ledger->version - 1);

	while (ledger_walk_next(ledger, &walk))
		if (!walk.peer)
			ledger->blocks[walk.block].minute = minute;
}

void ledger_reply(struct reply *reply, enum outcome outcome, const char *format, ...)
{
	va_list args;

	reply->outcome = outcome;
	va_start(args, format);
	(void)vsnprintf(reply->text, sizeof(reply->text), format, args);
	va_end(args);
}

void ledger_set_block(struct ledger *ledger, uint32_t block, enum block_state state,
		      const struct uid *owner, enum evidence evidence)
{
	struct block_row row = { .state = state, .evidence = evidence, .changed = ledger->version };

	if (owner)
		row.owner = *owner;
	else
		row.weak = ledger->blocks[block].weak;
	ledger_put_block(ledger, block, &row);
}

/* ---- commands that change the config (protocol.md 3.4, 3.9 and 3.14) */

_Static_assert(1 << (BLOCK_LEN - RANGE_LEN_MIN) == BLOCKS_MAX, "the largest range");

static bool change_config(struct ledger *ledger, struct ledger_config *config)
{
	config->changed = ++ledger->version;
	ledger_put_config(ledger, config);
	return true;
}

static void refuse_range(struct prefix old, struct reply *reply)
{
	uint8_t len = old.len;

	while (len > RANGE_LEN_MIN && (old.ip & ~prefix_mask((uint8_t)(len - 1))) == 0)
		len--;
	ledger_reply(reply, OUTCOME_DENIED,
		     "the new range must be larger than %s and begin at the same address; "
		     "the largest possible is %s",
		     text_prefix(TEXT_BUF(PREFIX), old.ip, old.len),
		     len < old.len ? text_prefix(TEXT_BUF(PREFIX), old.ip, len)
				   : "the present one: this range cannot grow");
}

static bool apply_range(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	struct ledger_config config = ledger->config;
	struct prefix old = config.range, range = command->range;
	const struct access_entry *route = entries_route_into(&config, ip_prefix_from4(range));

	if (RULE(range_leader, !ledger_is_leader(ledger, &command->uid)))
		ledger_reply(reply, OUTCOME_DENIED, "only the leader may change the range");
	else if (RULE(range_start, range.ip != old.ip) || RULE(range_grows, range.len > old.len) ||
		 RULE(range_aligned, !prefix_has(range, old.ip)))
		refuse_range(old, reply);
	else if (RULE(range_size, range.len < RANGE_LEN_MIN))
		ledger_reply(reply, OUTCOME_DENIED, "the largest range is a /%d", RANGE_LEN_MIN);
	else if (RULE(range_spares_routes, route))
		ledger_reply(reply, OUTCOME_DENIED, "the %s overlaps that range",
			     entries_title(TEXT_BUF(ENTRY), route));
	else
		reply->outcome = OUTCOME_OK;
	if (reply->outcome != OUTCOME_OK || range.len == old.len)
		return false;
	config.range = range;
	return change_config(ledger, &config);
}

#define AT(field)        offsetof(struct ledger_config, field)
#define WORD(code, name) name,

const struct setting ledger_settings[SETTING_COUNT] = {
	[SETTING_ENCRYPT] = {
		.name = "encrypt",
		.offset = AT(encrypt),
		.min = 0,
		.max = ENCRYPT_ALL,
		.help = "the minimum encryption rule for all nodes",
		.words = { ENCRYPT_RULE_LIST(WORD) },
	},
	[SETTING_MAX_BLOCKS] = {
		.name = "max-blocks",
		.offset = AT(max_blocks),
		.min = 1,
		.max = OWN_BLOCKS_MAX,
		.help = "blocks of 64 addresses that one node may own",
		.unset = OWN_BLOCKS_USUAL,
	},
	[SETTING_RECLAIM] = {
		.name = "reclaim",
		.offset = AT(reclaim_manual),
		.min = 0,
		.max = 1,
		.help = "in Kubernetes: how a deleted Node's blocks are freed",
		.words = { "auto", "off" },
	},
	[SETTING_RECLAIM_AFTER] = {
		.name = "reclaim-after",
		.offset = AT(reclaim_after_s),
		.min = 0,
		.max = UINT32_MAX,
		.help = "with etcd: forget a node that is down this long",
		.is_age = true,
	},
	[SETTING_FLOWS] = {
		.name = "flows",
		.offset = AT(flows),
		.min = 0,
		.max = 1,
		.help = "record who talks to whom, for 'weftctl flows'",
		.words = { "off", "on" },
	},
};

uint32_t ledger_setting(const struct ledger_config *config, enum setting_id id)
{
	uint32_t value;

	memcpy(&value, (const char *)config + ledger_settings[id].offset, sizeof(value));
	return value ? value : ledger_settings[id].unset;
}

uint32_t ledger_max_blocks(const struct ledger *ledger)
{
	uint32_t limit = ledger_setting(&ledger->config, SETTING_MAX_BLOCKS);

	return limit < OWN_BLOCKS_MAX ? limit : OWN_BLOCKS_MAX;
}

/* Checks an agent's automatic request to change the encryption rule. The request must make the rule
 * stricter, and the agent must have seen the operator's latest change. Otherwise an agent with an
 * old ledger could undo the operator's decision to relax the rule. */
static bool may_raise_encryption(const struct ledger *ledger, const struct set_setting *set)
{
	return GUARD(raise_is_stricter, set->value > ledger->config.encrypt) &&
	       GUARD(raise_knows_verb, set->seen >= ledger->config.encrypt_in) &&
	       set->seen <= ledger->version;
}

/* Changes a cluster-wide setting. Encryption is a special case: nodes remember the rule and the
 * version in which it was set, so that restoring an older ledger cannot weaken it. A node that
 * remembers a stricter rule than the ledger's sends a SET with `raise` to restore it. Nodes give up
 * their remembered rule only for one with a later version, so an operator's SET of the rule creates
 * a new version even if the ledger already has that value. */
static bool apply_set(struct ledger *ledger, const struct set_setting *set, struct reply *reply)
{
	struct ledger_config config = ledger->config;
	enum setting_id id = (enum setting_id)(set->setting % SETTING_COUNT);
	const struct setting *setting = &ledger_settings[id];

	if (RULE(set_known, set->setting >= SETTING_COUNT) ||
	    RULE(set_least, set->value < setting->min) ||
	    RULE(set_most, set->value > setting->max)) {
		ledger_reply(reply, OUTCOME_DENIED,
			     "the leader does not know this setting or value");
		return false;
	}
	reply->outcome = OUTCOME_OK;
	if (set->raise && !may_raise_encryption(ledger, set))
		return false;
	if (set->setting == SETTING_ENCRYPT)
		config.encrypt_in = set->raise ? set->seen : ledger->version + 1;
	else if (RULE(set_differs, ledger_setting(&config, id) == set->value))
		return false;
	if (set->setting == SETTING_FLOWS)
		config.flows_in = ledger->version + 1;
	memcpy((char *)&config + setting->offset, &set->value, sizeof(set->value));
	return change_config(ledger, &config);
}

static bool apply_policies(struct ledger *ledger, const struct set_policies *set,
			   struct reply *reply)
{
	struct ledger_config config = ledger->config;

	if (RULE(merge_is_current, set->merges && set->based_on != config.policies_in)) {
		ledger_reply(reply, OUTCOME_DENIED,
			     "somebody else has just changed the policies: try again");
		return false;
	}
	reply->outcome = OUTCOME_OK;
	config.policies = set->packed;
	config.policies_in = ledger->version + 1;
	return change_config(ledger, &config);
}

struct prefix48 ledger_prefix6(const struct ledger *ledger)
{
	struct prefix48 prefix;

	memcpy(prefix.b, ledger->config.ula48, sizeof(prefix.b));
	if (!prefix48_is_none(prefix))
		return prefix;
	/* Build a unique local prefix: the byte 0xfd and 40 random bits (RFC 4193 section 3.1). */
	prefix.b[0] = 0xfd;
	memcpy(prefix.b + 1, ledger->config.cluster.b, sizeof(prefix.b) - 1);
	return prefix;
}

static bool apply_prefix6(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	struct ledger_config config = ledger->config;

	if (RULE(prefix_leader, !ledger_is_leader(ledger, &command->uid))) {
		ledger_reply(reply, OUTCOME_DENIED, "only the leader may change the IPv6 prefix");
		return false;
	}
	reply->outcome = OUTCOME_OK;
	if (prefix48_eq(command->prefix6, ledger_prefix6(ledger)))
		return false;
	memcpy(config.ula48, command->prefix6.b, sizeof(config.ula48));
	return change_config(ledger, &config);
}

/*
 * The LEADER command ends a term or begins one (protocol.md 3.2). Any manager can begin a term in
 * its own copy of the ledger. Each of the other nodes then decides whether to accept it as leader,
 * in replica/trust.c.
 */

/* Once a term has ended, the only valid command is the one that begins the next. Any other is
 * refused without consuming its sequence number, so that it can be sent again to the next
 * leader. */
static bool term_admits(const struct ledger *ledger, const struct command *command,
			struct reply *reply)
{
	if (command->op == COMMAND_LEADER && command->term.term > 0)
		return true;
	if (GUARD(term_open, !ledger->config.ended))
		return true;
	ledger_reply(reply, OUTCOME_BUSY, "the ledger is being handed over to a new leader");
	reply->retry_ms = 1000;
	return false;
}

static bool end_term(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct peer_row *successor = ledger_peer_by_uid(ledger, &command->term.leader);
	struct ledger_config config = ledger->config;

	if (RULE(end_by_leader, !ledger_is_leader(ledger, &command->uid))) {
		ledger_reply(reply, OUTCOME_DENIED, "only the leader may hand the ledger over");
		return false;
	}
	if (!successor || RULE(successor_attached, successor->status != PEER_ATTACHED)) {
		ledger_reply(reply, OUTCOME_DENIED, "the next leader is not in the cluster");
		return false;
	}
	if (RULE(successor_is_manager, !managers_allow(&config, &successor->uid))) {
		ledger_reply(reply, OUTCOME_DENIED, "the next leader is not a manager");
		return false;
	}
	config.leader = successor->uid;
	config.ended = true;
	config.shared = command->term.shared;
	config.changed = ++ledger->version;
	ledger_put_config(ledger, &config);
	if (command->term.to_kubernetes)
		managers_resign(ledger, command->observed.leader_key);
	return true;
}

static bool begin_term(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct term_change *change = &command->term;
	struct ledger_config config = ledger->config;
	uint64_t first = ((change->term - 1) << 32) + 1;

	if (RULE(term_bounded, change->term > LEDGER_TERM_MAX) ||
	    RULE(term_later, first <= ledger->version)) {
		ledger_reply(reply, OUTCOME_OLD, "term %llu cannot follow ledger version %llu",
			     (unsigned long long)change->term, (unsigned long long)ledger->version);
		return false;
	}
	if (RULE(leader_is_manager, !managers_allow(&config, &command->uid))) {
		ledger_reply(reply, OUTCOME_DENIED, "only a manager may lead");
		return false;
	}
	config.leader = command->uid;
	config.term = change->term;
	config.term_pk = change->term_pk;
	managers_sign_term(&config, command->observed.leader_key);
	config.ended = false;
	config.changed = ledger->version = first;
	ledger_put_config(ledger, &config);
	return true;
}

static bool apply_leader(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	reply->outcome = OUTCOME_OK;
	if (command->term.term == 0)
		return end_term(ledger, command, reply);
	return begin_term(ledger, command, reply);
}

bool ledger_apply(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	uint64_t before = ledger->version;
	bool changed = false;

	assert(ledger->version > 0);
	*reply = (struct reply){
		.seq = command->seq,
		.ledger_version = ledger->version,
	};
	if (!term_admits(ledger, command, reply))
		return false;
	switch (command->op) {
	case COMMAND_LEADER:
		changed = apply_leader(ledger, command, reply);
		break;
	case COMMAND_ATTACH:
	case COMMAND_ACQUIRE:
	case COMMAND_RELEASE:
	case COMMAND_LEAVE:
		changed = apply_in_order(ledger, command, reply);
		break;
	case COMMAND_RANGE:
		changed = apply_range(ledger, command, reply);
		break;
	case COMMAND_PREFIX:
		changed = apply_prefix6(ledger, command, reply);
		break;
	case COMMAND_SET:
		changed = apply_set(ledger, &command->set, reply);
		break;
	case COMMAND_POLICIES:
		changed = apply_policies(ledger, &command->policies, reply);
		break;
	case COMMAND_ROLE:
		changed = managers_apply(ledger, command, reply);
		break;
	case COMMAND_TOKEN:
	case COMMAND_REVOKE:
		changed = tokens_apply(ledger, command, reply);
		break;
	case COMMAND_ACCESS:
		changed = entries_apply(ledger, &command->access, reply);
		break;
	case COMMAND_EXPIRE:
		changed = apply_expire(ledger, command, reply);
		break;
	case COMMAND_RECLAIM:
		changed = apply_reclaim(ledger, command, reply);
		break;
	case COMMAND_MOVE:
	case COMMAND_UNKNOWN:
		ledger_reply(reply, OUTCOME_DENIED, "an unknown command -> rejected");
		break;
	}
	assert(changed || ledger->version == before);
	if (changed)
		date_blocks(ledger, command->observed.minute);
	ledger_expire_rows(ledger, before, ledger->version);
	ledger_rehash(ledger);
	reply->ledger_version = ledger->version;
	return changed;
}
