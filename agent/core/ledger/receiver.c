/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies received rows to a copy of the ledger. They come from another agent (replica/sync.c),
 * from the file leader.log, or from etcd or a ConfigMap. A peer may send anything, so each row is
 * validated, and a version is accepted only if its rows hash to the Merkle root that the leader has
 * signed.
 *
 * A transfer is either a full copy or only the changes since our version. It consists of messages
 * called frames, whose rows are buffered in `held` until the last one arrives.
 *
 * Each row records in `changed` the version that last changed it. Since this only increases, frames
 * may come in any order, from several senders, and repeatedly. Once all frames up to `cursor` have
 * arrived, we have the newest form of each row that last changed at or below it. Only the last
 * frame must be from the newest version involved: a sender with an older version would leave out
 * rows that had already changed again when the earlier frames were sent.
 */
#include "core/ledger/private.h"

#include <assert.h>

#include "core/api/mutants.h"

/* ---- checking that received rows and frames are well formed */

static bool range_is_valid(const struct ledger_config *config)
{
	int bits = config->block_len - config->range.len;

	if (bits < 0 || config->block_len > 30 || (UINT32_C(1) << bits) > BLOCKS_MAX)
		return false;
	return (config->range.ip & ~prefix_mask(config->range.len)) == 0;
}

/* Compares the fields that never change in the life of a cluster. */
static bool is_same_cluster(const struct ledger_config *a, const struct ledger_config *b)
{
	return uuid_eq(&a->cluster, &b->cluster) && a->range.ip == b->range.ip &&
	       a->block_len == b->block_len;
}

static bool config_is_valid(const struct ledger *ledger, const struct ledger_config *config)
{
	if (uid_is_zero(&config->leader) || uuid_is_zero(&config->cluster) ||
	    !range_is_valid(config))
		return false;
	/* `policies_in` and `encrypt_in` are the ledger versions in which the policies and the
	 * encryption rule were last set. To resist rollbacks, a node keeps the setting with the
	 * highest version that it has seen. Reject a version that lies in the future, since later
	 * changes could not override it. */
	if (RULE(settings_are_past,
		 config->policies_in > config->changed || config->encrypt_in > config->changed))
		return false;
	return !ledger->blocks || is_same_cluster(&ledger->config, config);
}

static bool peer_is_valid(const struct peer_row *row)
{
	bool has_identity = row->name[0] != '\0' && !uid_is_zero(&row->uid) && row->epoch > 0;
	bool has_status = row->status > PEER_STATUS_UNKNOWN && row->status <= PEER_FENCED;

	return has_identity && has_status && row->endpoint.ip_len <= 16;
}

static bool block_is_valid(const struct block_change *change, uint32_t n_blocks)
{
	bool owned = change->row.state == BLOCK_OWNED || change->row.state == BLOCK_HELD;
	bool reclaimed = change->row.state == BLOCK_COOLING && change->row.weak;
	bool has_owner = !uid_is_zero(&change->row.owner);

	if (change->block >= n_blocks || change->row.state > BLOCK_HELD)
		return false;
	/* An owned block must have an owner, and other blocks must not. The exception is a block
	 * that the leader has taken from a node, which records its last owner so that the node can
	 * ask for it back. */
	return reclaimed || owned == has_owner;
}

static bool rises(uint64_t *last, uint64_t changed)
{
	bool rising = changed >= *last;

	*last = changed;
	return rising;
}

/* Checks each row, and that they are in ascending order with after < changed <= up_to. */
static bool rows_are_valid(const struct ledger *ledger, const struct rows *rows, uint64_t after,
			   uint64_t up_to)
{
	uint32_t n_blocks = ledger->n_blocks;
	uint64_t last = after + 1;

	if (rows->config) {
		if (!config_is_valid(ledger, rows->config) || rows->config->changed <= after)
			return false;
		n_blocks = ledger_block_count(rows->config);
	}
	if (n_blocks == 0)
		return false;
	for (size_t i = 0; i < rows->n_peers; i++)
		if (!peer_is_valid(&rows->peers[i]) || !rises(&last, rows->peers[i].changed))
			return false;
	if (last > up_to && rows->n_peers > 0)
		return false;
	last = after + 1;
	for (size_t i = 0; i < rows->n_blocks; i++)
		if (!block_is_valid(&rows->blocks[i], n_blocks) ||
		    !rises(&last, rows->blocks[i].row.changed))
			return false;
	return last <= up_to || rows->n_blocks == 0;
}

static bool numbers_are_valid(const struct feed *feed)
{
	if (feed->after > feed->cursor || feed->cursor > feed->up_to)
		return false;
	if (feed->complete)
		return feed->cursor == feed->up_to;
	return feed->after < feed->cursor && feed->cursor < feed->up_to;
}

static bool uids_are_unique(const struct ledger *ledger, uint64_t after)
{
	struct ledger_walk walk = ledger_walk_after(ledger, after);

	while (ledger_walk_next(ledger, &walk))
		if (walk.peer && ledger_has_duplicate_uid(ledger, walk.peer))
			return false;
	return true;
}

/* ---- merging rows */

/* The functions in this section copy received rows into our ledger. They return false if they
 * skipped a row because it was out of date. */

static bool merge_config(struct ledger *ledger, const struct ledger_config *config)
{
	if (!config || config->changed <= ledger->config.changed)
		return true;
	if (RULE(feed_range_grows, ledger_block_count(config) < ledger->n_blocks))
		return false;
	ledger_put_config(ledger, config);
	return true;
}

static bool merge_peer(struct ledger *ledger, const struct peer_row *row)
{
	const struct peer_row *old = ledger_peer(ledger, row->name);

	if (old && old->changed >= row->changed)
		return false;
	ledger_put_peer(ledger, row);
	return true;
}

static bool merge_block(struct ledger *ledger, uint32_t block, const struct block_row *row)
{
	/* The block can be out of range if merge_config() skipped the config that came with it. */
	if (block >= ledger->n_blocks || ledger->blocks[block].changed >= row->changed)
		return false;
	ledger_put_block(ledger, block, row);
	return true;
}

static bool merge_rows(struct ledger *ledger, const struct rows *rows)
{
	bool all_new = merge_config(ledger, rows->config);

	for (size_t i = 0; i < rows->n_peers; i++)
		if (!merge_peer(ledger, &rows->peers[i]))
			all_new = false;
	for (size_t i = 0; i < rows->n_blocks; i++)
		if (!merge_block(ledger, rows->blocks[i].block, &rows->blocks[i].row))
			all_new = false;
	return all_new;
}

static void merge_held(struct ledger *ledger, const struct ledger *held)
{
	struct ledger_walk walk = ledger_walk_after(held, 0);

	merge_config(ledger, &held->config);
	while (ledger_walk_next(held, &walk))
		if (walk.peer)
			merge_peer(ledger, walk.peer);
		else
			merge_block(ledger, walk.block, &held->blocks[walk.block]);
}

static void end_transaction(struct ledger *ledger, bool keep)
{
	if (keep)
		ledger_commit(ledger);
	else
		ledger_roll_back(ledger);
}

/* ---- rows from another agent */

void receiver_done(struct ledger_receiver *receiver)
{
	ledger_done(&receiver->held);
}

void receiver_restart(struct ledger_receiver *receiver, uint64_t after)
{
	ledger_done(&receiver->held);
	receiver->full = after == 0;
	receiver->oldest = 0;
	receiver->cursor = receiver->up_to = after;
}

uint64_t receiver_wants(const struct ledger_receiver *receiver, const struct ledger *ledger)
{
	if (!receiver->full && receiver->cursor < ledger->version)
		return ledger->version;
	return receiver->cursor;
}

/* Buffers the rows of an incomplete transfer. Each name and block is kept once, so that a peer
 * cannot make us buffer more than one ledger's worth. Returns false if it tries to. */
static bool hold_rows(struct ledger_receiver *receiver, const struct ledger *ledger,
		      const struct feed *feed)
{
	merge_config(&receiver->held, feed->rows.config ? feed->rows.config : &ledger->config);
	merge_rows(&receiver->held, &feed->rows);
	if (feed->cursor > receiver->cursor)
		receiver->cursor = feed->cursor;
	if (feed->up_to > receiver->up_to)
		receiver->up_to = feed->up_to;
	if (!receiver->oldest || feed->up_to < receiver->oldest)
		receiver->oldest = feed->up_to;
	return receiver->held.n_peers <= MEMBERS_MAX;
}

/* Completes a version. All rows up to feed->up_to have been merged, so our Merkle root must now
 * match the signed one. */
static enum receiver_result seal_version(struct ledger *ledger, const struct feed *feed)
{
	ledger_rehash(ledger);
	if (!hash_eq(&ledger->root, &feed->root))
		return RECEIVER_WRONG_ROOT;
	if (ledger->n_peers > MEMBERS_MAX || !uids_are_unique(ledger, ledger->version) ||
	    ledger->config.changed > feed->up_to)
		return RECEIVER_REFUSED;
	ledger->version = feed->up_to;
	ledger->signature = feed->signature;
	return RECEIVER_APPLIED;
}

static enum receiver_result finish_changes(const struct ledger *held, struct ledger *ledger,
					   const struct feed *feed)
{
	enum receiver_result result;

	ledger_begin(ledger);
	merge_held(ledger, held);
	merge_rows(ledger, &feed->rows);
	ledger_expire_rows(ledger, ledger->version, feed->up_to);
	result = seal_version(ledger, feed);
	end_transaction(ledger, result == RECEIVER_APPLIED);
	return result;
}

static enum receiver_result finish_copy(struct ledger *held, struct ledger *ledger,
					const struct feed *feed)
{
	enum receiver_result result;

	ledger_expire_rows(held, 0, feed->up_to);
	result = seal_version(held, feed);
	if (result != RECEIVER_APPLIED)
		return result == RECEIVER_WRONG_ROOT ? RECEIVER_FORGED : result;
	ledger_move(ledger, held);
	return RECEIVER_APPLIED;
}

/* Returns true if we are receiving a full copy from a later term, that is, from a newer leader.
 * That leader has its own signing key, and may have started from an older version than ours. Its
 * frames must therefore be checked against the config that they bring, rather than ours. */
static bool copies_later_term(const struct ledger_receiver *receiver, const struct ledger *ledger,
			      const struct feed *feed)
{
	const struct ledger_config *config = receiver->held.blocks ? &receiver->held.config
								   : feed->rows.config;

	return receiver->full && config && config->term > ledger->config.term;
}

/* Returns true if our copy is too old for an incremental update. The rows of departed nodes are
 * dropped after a while, so we would never learn that those nodes have left. */
static bool is_too_far_behind(const struct ledger_receiver *receiver, const struct ledger *ledger,
			      const struct feed *feed)
{
	uint64_t oldest = receiver->full ? receiver->oldest : ledger->version;

	return oldest > 0 && RULE(feed_in_reach, oldest < ledger_rows_kept_since(feed->up_to));
}

static enum receiver_result receive_frame(struct ledger_receiver *receiver, struct ledger *ledger,
					  const struct feed *feed)
{
	const struct ledger *known =
		ledger->version > 0 && !copies_later_term(receiver, ledger, feed) ? ledger
										  : &receiver->held;
	/* An earlier frame of this transfer may have enlarged the address range. Check block
	 * numbers against the larger range, or we would reject the new blocks. */
	const struct ledger *widest = receiver->held.n_blocks > known->n_blocks ? &receiver->held
										: known;
	const struct ledger_config *signer = known->blocks ? &known->config : feed->rows.config;

	/* Check again that the buffered config belongs to our cluster. If our ledger was empty when
	 * that config arrived, there was nothing to compare it with, and another connection may
	 * have filled the ledger since. */
	if (!rows_are_valid(widest, &feed->rows, feed->after, feed->cursor) ||
	    (receiver->held.blocks && !config_is_valid(known, &receiver->held.config)))
		return RECEIVER_REFUSED;
	if (!ledger_verify(signer, feed))
		return RECEIVER_FORGED;
	if (RULE(version_of_term, ledger_term_of(feed->up_to) != signer->term))
		return RECEIVER_REFUSED;
	if (is_too_far_behind(receiver, ledger, feed))
		return RECEIVER_BEHIND;
	if (feed->complete && feed->up_to < receiver->up_to)
		return RECEIVER_GAP;
	if (feed->complete && !receiver->full)
		return finish_changes(&receiver->held, ledger, feed);
	if (!hold_rows(receiver, ledger, feed))
		return RECEIVER_REFUSED;
	return feed->complete ? finish_copy(&receiver->held, ledger, feed) : RECEIVER_MORE;
}

/* Returns true if the frame has nothing new for us. A full copy of our own version is still useful
 * if its root differs, because it repairs our copy. */
static bool is_old(const struct ledger_receiver *receiver, const struct ledger *ledger,
		   const struct feed *feed)
{
	if (feed->up_to != ledger->version)
		return feed->up_to < ledger->version;
	return !receiver->full || hash_eq(&feed->root, &ledger->root);
}

enum receiver_result receiver_feed(struct ledger_receiver *receiver, struct ledger *ledger,
				   const struct feed *feed)
{
	enum receiver_result result = RECEIVER_REFUSED;

	assert(!feed->want);
	receiver->held.codec = ledger->codec;
	if (ledger->version == 0)
		receiver->full = true;
	if (numbers_are_valid(feed)) {
		if (is_old(receiver, ledger, feed))
			return RECEIVER_OLD;
		receiver->cursor = receiver_wants(receiver, ledger);
		if (feed->after > receiver->cursor)
			return RECEIVER_GAP;
		result = receive_frame(receiver, ledger, feed);
	}
	if (result == RECEIVER_WRONG_ROOT || result == RECEIVER_BEHIND)
		receiver_restart(receiver, 0);
	else if (result != RECEIVER_MORE)
		receiver_restart(receiver, ledger->version);
	return result;
}

/* ---- rows from leader.log, etcd or a ConfigMap */

bool ledger_load_rows(struct ledger *ledger, uint64_t after, uint64_t version,
		      const struct rows *rows)
{
	bool valid;

	if (version < after || version < ledger->version ||
	    !rows_are_valid(ledger, rows, after, version))
		return false;
	if (rows->config && rows->config->changed > version)
		return false;
	ledger_begin(ledger);
	valid = merge_rows(ledger, rows);
	ledger_expire_rows(ledger, ledger->version, version);
	valid = valid && ledger->n_peers <= MEMBERS_MAX && uids_are_unique(ledger, after);
	end_transaction(ledger, valid);
	ledger_rehash(ledger);
	if (valid)
		ledger->version = version;
	return valid;
}
