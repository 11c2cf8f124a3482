/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes leader.log, the file in which the leader stores the ledger. The file begins with
 * a snapshot of the whole ledger and the signing key for this term. Each later write appends the
 * rows that have changed, in one or more records. When these have grown too large, or a new term
 * begins, a new snapshot replaces the file.
 *
 * Reading is strict. Only this agent writes the file, so a sequence that it would not have written
 * means that the file was edited or restored, and the agent must not lead from it. A write that was
 * interrupted by a crash is harmless, however: a version whose last record is missing was never
 * announced, and is ignored.
 */
#include "core/ledger/private.h"

#include <assert.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/mutants.h"

enum { RECORD_BYTES = 64 << 10, ERASE_RETRY_MS = 60000 };

void leader_log_init(struct leader_log *log, const struct rows_codec *codec)
{
	*log = (struct leader_log){ .value = &log->own };
	log->own.codec = log->parts.value.codec = codec;
}

void leader_log_done(struct leader_log *log)
{
	ledger_done(&log->own);
	ledger_done(&log->parts.value);
	*log = (struct leader_log){ 0 };
}

/* ---- replaying leader.log at startup */

static bool continues(const struct leader_log *log, const struct record_leader *record)
{
	const struct leader_log_parts *parts = &log->parts;

	return parts->open && record->write == log->last_write && record->whole == parts->whole &&
	       record->version == parts->version && record->base_version == parts->base_version;
}

/* Handles the first record of a write. The write must have a higher sequence number than the last,
 * and must build on the ledger version that we have read so far. */
static bool begin_value(struct leader_log *log, const struct record_leader *record)
{
	const struct ledger *value = log->value;

	if (RULE(log_write_order, record->write <= log->last_write))
		return false;
	if (record->whole && RULE(log_whole_newer, record->version < value->version))
		return false;
	if (!record->whole && (RULE(log_begins_whole, value->version == 0) ||
			       RULE(log_change_base, record->base_version != value->version) ||
			       RULE(log_change_newer, record->version <= value->version)))
		return false;
	log->last_write = record->write;
	if (record->whole)
		memcpy(log->term_seed, record->term_seed, sizeof(log->term_seed));
	log->parts.open = true;
	log->parts.whole = record->whole;
	log->parts.base_version = record->base_version;
	log->parts.version = record->version;
	log->parts.after = record->whole ? 0 : record->base_version;
	log->parts.bytes = 0;
	if (record->whole)
		ledger_done(&log->parts.value);
	else if (!record->last)
		ledger_copy(&log->parts.value, value);
	return true;
}

static uint64_t newest_change(const struct rows *rows, uint64_t newest)
{
	if (rows->n_peers > 0 && rows->peers[rows->n_peers - 1].changed > newest)
		newest = rows->peers[rows->n_peers - 1].changed;
	if (rows->n_blocks > 0 && rows->blocks[rows->n_blocks - 1].row.changed > newest)
		newest = rows->blocks[rows->n_blocks - 1].row.changed;
	return newest;
}

static bool same_cluster(const struct ledger *a, const struct ledger *b)
{
	return a->version == 0 || uuid_eq(&a->config.cluster, &b->config.cluster);
}

static void count_bytes(struct leader_log *log, bool whole, size_t bytes)
{
	if (whole) {
		log->whole_bytes = bytes;
		log->change_bytes = 0;
	} else {
		log->change_bytes += bytes;
	}
}

/* Handles the last record of a write. Only now is the ledger version complete and accepted. */
static bool end_value(struct leader_log *log, const struct ledger *complete)
{
	struct leader_log_parts *parts = &log->parts;

	parts->open = false;
	if (complete == &parts->value) {
		if (RULE(log_one_cluster, !same_cluster(log->value, complete)))
			return false;
		ledger_move(log->value, &parts->value);
	}
	count_bytes(log, parts->whole, parts->bytes);
	log->term_pk = log->value->config.term_pk;
	return true;
}

static bool read_record(struct leader_log *log, const struct record_leader *record)
{
	struct leader_log_parts *parts = &log->parts;
	bool begins = !continues(log, record);
	struct ledger *onto = &parts->value;

	if (begins && !begin_value(log, record))
		return false;
	/* A write with several records is assembled in a copy of the ledger, in case its last
	 * record is missing. Most writes have only one record, and are applied in place to avoid
	 * copying the ledger thousands of times. */
	if (begins && record->last && !record->whole)
		onto = log->value;
	if (!ledger_load_rows(onto, parts->after, record->version, &record->rows))
		return false;
	parts->after = newest_change(&record->rows, parts->after);
	parts->bytes += ledger_rows_bytes(&record->rows);
	return !record->last || end_value(log, onto);
}

bool leader_log_read(struct leader_log *log, const struct record_leader *record)
{
	if (!log->contradictory && !read_record(log, record))
		log->contradictory = true;
	return !log->contradictory;
}

/* ---- appending to leader.log, replacing it and erasing it */

static bool begins_term(const struct leader_log *log, const struct ledger *next)
{
	return next->config.term != log->value->config.term;
}

const struct ledger *leader_log_preview(struct leader_log *log, const struct ledger *next)
{
	if (begins_term(log, next))
		return next;
	ledger_begin(log->value);
	ledger_update_from(log->value, next);
	return log->value;
}

void leader_log_end_preview(struct leader_log *log)
{
	if (log->value->undo)
		ledger_roll_back(log->value);
}

static bool wants_whole(const struct leader_log *log)
{
	return log->rewrite || (log->change_bytes > LEADER_LOG_MIN &&
				log->change_bytes > LEADER_LOG_FACTOR * log->whole_bytes);
}

void leader_log_write(struct leader_log *log, const struct ledger *next, uint64_t tag,
		      struct out *out)
{
	struct record_leader shape = {
		.write = ++log->last_write,
		.whole = wants_whole(log) || begins_term(log, next),
		.version = next->version,
	};
	_cleanup_(freep) struct record *records = NULL;
	size_t n = 0, cap = 0;

	assert(next->version > log->value->version);
	if (shape.whole)
		memcpy(shape.term_seed, log->term_seed, sizeof(shape.term_seed));
	else
		shape.base_version = log->value->version;
	log->written_whole = shape.whole;
	log->term_pk = next->config.term_pk;
	log->erase_at = out->now;
	if (shape.whole)
		next = leader_log_preview(log, next);
	log->written_bytes = 0;
	for (uint64_t cursor = shape.base_version; !shape.last;) {
		cursor = ledger_rows_after(next, cursor, RECORD_BYTES, &out->arena, &shape.rows);
		shape.last = cursor == next->version;
		log->written_bytes += ledger_rows_bytes(&shape.rows);
		*VEC_PUSH(records, n, cap) =
			(struct record){ .type = RECORD_LEADER, .leader = shape };
	}
	leader_log_end_preview(log);
	memcpy(out_store(out, STORE_LEADER, tag, shape.whole, n), records, n * sizeof(*records));
}

void leader_log_written(struct leader_log *log, struct ledger *next)
{
	if (begins_term(log, next))
		ledger_move(log->value, next);
	else
		ledger_update_from(log->value, next);
	ledger_done(next);
	count_bytes(log, log->written_whole, log->written_bytes);
	if (log->written_whole)
		log->rewrite = false;
}

void leader_log_not_written(struct leader_log *log)
{
	log->rewrite = RULE(rewrite_after_refusal, true);
}

void leader_log_erase(struct leader_log *log, uint64_t tag, struct out *out)
{
	if (sign_pk_is_zero(&log->term_pk) || !instant_reached(out->now, log->erase_at))
		return;
	log->erase_at = instant_never();
	ledger_done(&log->own);
	(void)out_store(out, STORE_LEADER, tag, true, 0);
}

void leader_log_erased(struct leader_log *log, int error, const char *text, struct out *out)
{
	if (!error)
		return;
	log->erase_at = instant_add_ms(out->now, ERASE_RETRY_MS);
	out_log(out, TRACE_WARN, "an old leader signing key is still on disk: %s -> retrying",
		text);
}
