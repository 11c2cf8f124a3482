/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writer is the part of the leader that changes the ledger (protocol.md 3.2). core/leader
 * submits commands to it, and sends its replies. private.h has a diagram of its states.
 *
 * It works in rounds, one at a time. A round applies all queued commands in a transaction, copies
 * the changed rows, and rolls back. Only when those rows are stored are they applied permanently,
 * signed and answered. No node therefore ever sees a version that a crash could undo.
 *
 * The rows are stored in the file leader.log, and first in the shared store if there is one. If the
 * disk is full, the round's commands are refused, and the next write replaces the whole file. After
 * any other disk error the process exits, because the content of the file is unknown.
 *
 * The writer also times the cooling period for which a released block must stay unused, and then
 * frees the block with an EXPIRE command.
 */
#include "core/ledger/private.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/bitmap.h"
#include "base/fsm.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/mutants.h"
#include "core/api/sign.h"

/* Each disk write has a tag, which comes back with its result. Its top byte identifies the writer,
 * and the other 56 bits number the writes from 1. That leaves 0 for the write that erases
 * leader.log. */
enum { TAG_NUMBER_BITS = 56 };
#define ERASE_TAG (WRITER_TAG | 0)

static const unsigned may_become[WRITER_STATE_COUNT] = {
	[WRITER_STOPPED] = MAY(WRITER_BEGINNING) | MAY(WRITER_IDLE),
	[WRITER_BEGINNING] = MAY(WRITER_BEGIN_LATER) | MAY(WRITER_IDLE) | MAY(WRITER_STOPPED) |
			     MAY(WRITER_DEAD),
	[WRITER_BEGIN_LATER] = MAY(WRITER_BEGINNING) | MAY(WRITER_STOPPED),
	[WRITER_IDLE] = MAY(WRITER_STORING) | MAY(WRITER_STOPPED),
	[WRITER_STORING] = MAY(WRITER_IDLE) | MAY(WRITER_STOPPED) | MAY(WRITER_DEAD),
	[WRITER_DEAD] = 0,
};

static void move_writer(struct ledger_writer *writer, enum writer_state next)
{
	STATE_MOVE(may_become, writer->state, next);
}

struct ledger_writer *ledger_writer_new(const struct sign_key *node_key,
					const struct rows_codec *codec)
{
	struct ledger_writer *writer = xcalloc(1, sizeof(*writer));

	writer->node_key = node_key;
	writer->state = WRITER_STOPPED;
	writer->not_before.ms = INT64_MIN;
	writer->next.codec = codec;
	leader_log_init(&writer->log, codec);
	return writer;
}

void ledger_writer_free(struct ledger_writer *writer)
{
	if (!writer)
		return;
	leader_log_done(&writer->log);
	ledger_done(&writer->next);
	free(writer->waiting.items);
	free(writer->round.items);
	free(writer->answers);
	free(writer->policies);
	free(writer->cooling);
	free(writer);
}

bool ledger_writer_is_active(const struct ledger_writer *writer)
{
	return writer->state == WRITER_IDLE || writer->state == WRITER_STORING;
}

bool ledger_writer_is_stopped(const struct ledger_writer *writer)
{
	return writer->state == WRITER_STOPPED;
}

bool ledger_writer_disk_is_full(const struct ledger_writer *writer)
{
	return !ledger_writer_is_stopped(writer) && writer->log.rewrite;
}

void ledger_writer_hold(struct ledger_writer *writer, bool held)
{
	writer->held = held;
}

const struct ledger *ledger_writer_value(const struct ledger_writer *writer)
{
	return writer->log.value;
}

void ledger_writer_use_view(struct ledger_writer *writer, struct ledger *view)
{
	if (writer->log.value != view)
		ledger_move(view, writer->log.value);
	writer->log.value = view;
}

/* ---- collecting the replies to commands */

static void add_answer(struct ledger_writer *writer, const struct job *job)
{
	if (job->gone)
		return;
	*VEC_PUSH(writer->answers, writer->n_answers, writer->cap_answers) =
		(struct ledger_writer_reply){
			.conn = job->conn,
			.uid = job->command.uid,
			.op = job->command.op,
			.reply = job->reply,
		};
}

void ledger_writer_take_replies(struct ledger_writer *writer, struct out *out,
				struct ledger_writer_result *ret)
{
	*ret = (struct ledger_writer_result){ .n_replies = writer->n_answers };
	if (writer->n_answers == 0)
		return;
	ret->replies = out_alloc(out, writer->n_answers * sizeof(*ret->replies));
	memcpy(ret->replies, writer->answers, writer->n_answers * sizeof(*ret->replies));
	writer->n_answers = 0;
}

/* Answers all these commands without applying them. */
static void refuse(struct ledger_writer *writer, struct jobs *jobs, enum outcome outcome,
		   const char *text)
{
	for (size_t i = 0; i < jobs->n; i++) {
		struct job *job = &jobs->items[i];
		const struct command *command = &job->command;
		size_t len = strnlen(text, TEXT_LEN_MAX);

		job->reply = (struct reply){ .outcome = outcome, .retry_ms = WRITER_RETRY_MS };
		job->reply.seq = command->seq;
		job->reply.ledger_version = ledger_writer_value(writer)->version;
		memcpy(job->reply.text, text, len);
		add_answer(writer, job);
	}
	jobs->n = 0;
}

static void refuse_suspended(struct ledger_writer *writer, struct jobs *jobs)
{
	refuse(writer, jobs, OUTCOME_BUSY,
	       "the leader cannot reach its store, or is reading it "
	       "again -> new blocks must wait, owned blocks keep serving");
}

static const char not_the_leader[] =
	"this node is not the leader -> try again later; owned blocks keep serving";

/* ---- the timers of cooling blocks */

static bool still_cools(const struct ledger *ledger, const struct cooling *cooling)
{
	const struct block_row *row = &ledger->blocks[cooling->block];

	return row->state == BLOCK_COOLING &&
	       GUARD(timer_same_cooling, row->changed == cooling->changed);
}

static void forget_cooled(struct ledger_writer *writer)
{
	size_t n = 0;

	while (n < writer->n_cooling &&
	       !still_cools(ledger_writer_value(writer), &writer->cooling[n]))
		n++;
	writer->n_cooling -= n;
	if (n > 0)
		memmove(writer->cooling, writer->cooling + n,
			writer->n_cooling * sizeof(*writer->cooling));
}

static void add_cooling(struct ledger_writer *writer, struct cooling cooling)
{
	size_t at = VEC_LOWER_BOUND(writer->n_cooling, i,
				    !instant_after(writer->cooling[i].until, cooling.until));

	*VEC_INSERT(writer->cooling, writer->n_cooling, writer->cap_cooling, at) = cooling;
}

/* Starts a timer for each block that has begun to cool after this version. */
static void note_cooling(struct ledger_writer *writer, uint64_t after, struct instant now)
{
	const struct ledger *value = ledger_writer_value(writer);
	struct ledger_walk walk = ledger_walk_after(value, after);

	while (ledger_walk_next(value, &walk)) {
		struct cooling cooling = { .block = walk.block, .changed = walk.changed };

		if (walk.peer || value->blocks[walk.block].state != BLOCK_COOLING)
			continue;
		cooling.until = instant_add_ms(
			now, value->blocks[walk.block].weak ? LEDGER_COOL_WEAK_MS : LEDGER_COOL_MS);
		STEP(cooling_expires, add_cooling(writer, cooling));
	}
}

/* Rebuilds the cooling timers after the whole ledger has been replaced. Timers that still apply
 * keep running, and all other cooling blocks start a full period. The rows' timestamps may come
 * from another leader's clock, so relying on them could free a block too early. */
static void review_cooling(struct ledger_writer *writer, struct instant now)
{
	const struct ledger *value = ledger_writer_value(writer);
	struct bitmap seen = { 0 };
	size_t n = 0;

	note_cooling(writer, 0, now);
	for (size_t i = 0; i < writer->n_cooling; i++) {
		struct cooling cooling = writer->cooling[i];

		if (cooling.block >= value->n_blocks || !still_cools(value, &cooling) ||
		    bitmap_test(&seen, cooling.block))
			continue;
		bitmap_set(&seen, cooling.block);
		writer->cooling[n++] = cooling;
	}
	writer->n_cooling = n;
	bitmap_done(&seen);
}

static bool has_cooled(const struct ledger_writer *writer, struct instant now)
{
	return writer->n_cooling > 0 && instant_reached(now, writer->cooling[0].until) &&
	       instant_reached(now, writer->not_before);
}

static void expire(struct ledger_writer *writer, const struct command *command)
{
	struct reply reply;

	if (command->blocks.n == 0 || !ledger_apply(writer->log.value, command, &reply))
		return;
	if (writer->n_expired == 0)
		writer->first_expired = command->blocks.block[0];
	writer->n_expired += command->blocks.n;
}

/* Frees the blocks whose timers have run out. The EXPIRE command is applied at once rather than
 * queued, so that it cannot become outdated. While it waited, a block could be granted and released
 * again, and would then need a new cooling period. */
static void expire_cooled(struct ledger_writer *writer, const struct out *out)
{
	struct command command = {
		.uid = writer->uid,
		.op = COMMAND_EXPIRE,
		.observed = { .cooled = ledger_writer_value(writer)->version,
			      .minute = out->minute },
	};

	for (size_t i = 0; i < writer->n_cooling; i++) {
		const struct cooling *cooling = &writer->cooling[i];

		if (RULE(expire_in_time, !instant_reached(out->now, cooling->until)))
			break;
		if (!still_cools(ledger_writer_value(writer), cooling))
			continue;
		command.blocks.block[command.blocks.n++] = cooling->block;
		if (command.blocks.n < COMMAND_BLOCKS_MAX)
			continue;
		expire(writer, &command);
		command.blocks.n = 0;
	}
	expire(writer, &command);
}

/* ---- queuing commands and applying them in rounds */

/* Returns true if this version must be written to the shared store. When a ledger moves there from
 * a file, the old term's last version already has `shared` set, but goes only to leader.log. The
 * next term's leader makes the first write to the store. */
static bool goes_to_shared_store(const struct ledger *value)
{
	return value->config.shared && !value->config.ended;
}

static void store_next(struct ledger_writer *writer, enum writer_state state, struct out *out)
{
	move_writer(writer, state);
	writer->n_stores++;
	assert(writer->n_stores < UINT64_C(1) << TAG_NUMBER_BITS);
	writer->pending = RULE(shared_before_shown, goes_to_shared_store(&writer->next));
	if (!writer->pending)
		leader_log_write(&writer->log, &writer->next, WRITER_TAG | writer->n_stores, out);
}

/* Returns true if a command to remove a vanished node has been queued for so long that the node may
 * have come back. The command is then skipped, and leader/node_gc.c submits it again if
 * necessary. */
static bool has_old_evidence(const struct job *job, struct instant now)
{
	return job->command.op == COMMAND_RECLAIM && job->command.reclaim.node_gone &&
	       RULE(evidence_is_fresh, instant_diff_ms(now, job->since) > WRITER_RETRY_MS);
}

/* Computes the round's result in writer->next, and leaves the ledger as it was. Returns false if
 * the round changes nothing. */
static bool prepare_next(struct ledger_writer *writer, const struct out *out)
{
	struct ledger *value = writer->log.value;
	uint64_t before = value->version;
	bool changed;

	ledger_begin(value);
	writer->n_expired = 0;
	if (has_cooled(writer, out->now))
		expire_cooled(writer, out);
	for (size_t i = 0; i < writer->round.n; i++) {
		struct job *job = &writer->round.items[i];

		if (!has_old_evidence(job, out->now))
			job->acted = ledger_apply(value, &job->command, &job->reply);
	}
	changed = value->version > before;
	if (changed)
		ledger_copy_changes(&writer->next, value, before);
	ledger_roll_back(value);
	assert(value->version == before);
	return changed;
}

static void answer_round(struct ledger_writer *writer, struct out *out)
{
	for (size_t i = 0; i < writer->round.n; i++) {
		const struct job *job = &writer->round.items[i];

		if (job->acted ||
		    (job->command.op == COMMAND_ATTACH && job->reply.outcome == OUTCOME_DENIED))
			describe_command(out, ledger_writer_value(writer), &job->command,
					 &job->reply);
		add_answer(writer, job);
	}
	writer->round.n = 0;
}

/* Under load, a round is delayed to collect a larger batch of commands. Returns true once enough
 * are queued, or the delay has expired. */
static bool has_gathered(const struct ledger_writer *writer, struct instant now)
{
	return writer->waiting.n >= writer->n_expected ||
	       instant_reached(now, writer->gather_until);
}

/* Starts a round with all queued commands. A round that changes nothing is answered at once. */
static void start_round(struct ledger_writer *writer, struct out *out)
{
	struct jobs swapped = writer->round;

	assert(writer->state == WRITER_IDLE && writer->round.n == 0);
	if (RULE(held_leader_waits, writer->held) || writer->suspended)
		return;
	if (RULE(crowd_is_gathered, !has_gathered(writer, out->now)))
		return;
	writer->n_expected = 0;
	if (writer->waiting.n == 0 && !has_cooled(writer, out->now))
		return;
	writer->round = writer->waiting;
	writer->waiting = swapped;
	if (prepare_next(writer, out)) {
		if (MUTANT(answer_before_store))
			answer_round(writer, out);
		store_next(writer, WRITER_STORING, out);
	} else {
		answer_round(writer, out);
	}
}

/* Copies the network policies of a POLICIES command, which must stay valid while it is queued.
 * There is one buffer, so this fails if such a command is queued already. A round that is being
 * stored has copied its policies into writer->next, and no longer needs the buffer. */
static bool keep_policies(struct ledger_writer *writer, struct bytes packed)
{
	for (size_t i = 0; i < writer->waiting.n; i++)
		if (writer->waiting.items[i].command.op == COMMAND_POLICIES)
			return false;
	free(writer->policies);
	writer->policies = packed.len ? xmemdup(packed.data, packed.len) : NULL;
	return true;
}

bool ledger_writer_submit(struct ledger_writer *writer, uint32_t conn,
			  const struct command *command, struct out *out)
{
	struct jobs *jobs = &writer->waiting;
	struct job *job;

	if (jobs->n >= WRITER_WAITING_MAX ||
	    (command->op == COMMAND_POLICIES && !keep_policies(writer, command->policies.packed)))
		return false;
	job = VEC_PUSH(jobs->items, jobs->n, jobs->cap);
	*job = (struct job){ .conn = conn, .since = out->now, .command = *command };
	if (command->op == COMMAND_POLICIES)
		job->command.policies.packed.data = writer->policies;
	job->command.observed.cooled = 0;
	job->command.observed.minute = out->minute;
	job->command.observed.wall_s = out->wall_s;
	job->command.observed.leader_key = writer->node_key;
	if (writer->suspended && ledger_writer_is_active(writer))
		refuse_suspended(writer, jobs);
	else if (writer->state == WRITER_IDLE)
		start_round(writer, out);
	else if (!ledger_writer_is_active(writer))
		refuse(writer, jobs, OUTCOME_NO_LEADER, not_the_leader);
	return true;
}

void ledger_writer_run(struct ledger_writer *writer, struct out *out)
{
	if (writer->state == WRITER_IDLE)
		start_round(writer, out);
	else if (writer->state == WRITER_BEGIN_LATER &&
		 instant_reached(out->now, writer->not_before))
		store_next(writer, WRITER_BEGINNING, out);
}

static void forget_conn(struct jobs *jobs, uint32_t conn)
{
	for (size_t i = 0; i < jobs->n; i++)
		if (jobs->items[i].conn == conn)
			jobs->items[i].gone = true;
}

void ledger_writer_conn_closed(struct ledger_writer *writer, uint32_t conn)
{
	assert(conn != 0);
	forget_conn(&writer->waiting, conn);
	forget_conn(&writer->round, conn);
}

struct instant ledger_writer_deadline(const struct ledger_writer *writer)
{
	if (writer->state == WRITER_BEGIN_LATER)
		return writer->not_before;
	if (writer->state != WRITER_IDLE || writer->held || writer->suspended)
		return instant_never();
	if (writer->n_expected > 0)
		return writer->gather_until;
	if (writer->n_cooling == 0)
		return instant_never();
	return instant_max(writer->not_before, writer->cooling[0].until);
}

/* ---- handling the success or failure of a write to leader.log */

static void disk_stored(struct ledger_writer *writer, struct out *out)
{
	uint64_t before = ledger_writer_value(writer)->version;

	leader_log_written(&writer->log, &writer->next);
	ledger_sign(writer->log.value, &writer->term_key);
	if (writer->state == WRITER_BEGINNING) {
		review_cooling(writer, out->now);
	} else {
		forget_cooled(writer);
		note_cooling(writer, before, out->now);
	}
	move_writer(writer, WRITER_IDLE);
	if (writer->n_expired > 0)
		describe_expired(out, ledger_writer_value(writer), writer->first_expired,
				 writer->n_expired);
	answer_round(writer, out);
	if (ledger_writer_value(writer)->config.ended)
		ledger_writer_stop(writer, out);
}

static void disk_refused(struct ledger_writer *writer, const char *text, struct out *out)
{
	const char *busy;

	if (goes_to_shared_store(&writer->next)) {
		if (!writer->log.rewrite)
			out_log(out, TRACE_WARN, "%s -> this node has no backup of the ledger",
				text);
		disk_stored(writer, out);
		leader_log_not_written(&writer->log);
		return;
	}
	leader_log_not_written(&writer->log);
	writer->not_before = instant_add_ms(out->now, WRITER_RETRY_MS);
	if (writer->state == WRITER_BEGINNING) {
		move_writer(writer, WRITER_BEGIN_LATER);
		out_log(out, TRACE_ERR, "%s: %s -> retrying",
			writer->next.config.term == 1 ? "the cluster cannot be created"
						      : "this node cannot become the leader",
			text);
		return;
	}
	move_writer(writer, WRITER_IDLE);
	ledger_done(&writer->next);
	out_log(out, TRACE_ERR,
		"the ledger cannot be changed: %s -> %zu commands rejected; owned blocks keep "
		"serving",
		text, writer->round.n + writer->waiting.n);
	busy = out_text(out, "the leader's disk: %s -> try again later", text);
	refuse(writer, &writer->round, OUTCOME_BUSY, busy);
	refuse(writer, &writer->waiting, OUTCOME_BUSY, busy);
}

/* After a failed fsync the kernel may discard the data that it could not write, and report success
 * for the next fsync ("fsyncgate", 2018). The file's content is therefore unknown, so we exit and
 * let a new process read it back. */
static void disk_failed(struct ledger_writer *writer, const char *text, struct out *out)
{
	move_writer(writer, WRITER_DEAD);
	out_add(out, ACTION_DIE)->die = out_text(
		out,
		"leader.log: %s -> stopping, so that the next start reads what is really on disk",
		text);
}

bool ledger_writer_stored(struct ledger_writer *writer, uint64_t tag, int error, const char *text,
			  struct out *out, struct ledger_writer_result *ret)
{
	uint64_t before = ledger_writer_value(writer)->version;

	*ret = (struct ledger_writer_result){ 0 };
	if (tag >> TAG_NUMBER_BITS != WRITER_TAG >> TAG_NUMBER_BITS)
		return false;
	if (tag == ERASE_TAG) {
		leader_log_erased(&writer->log, error, text, out);
		return true;
	}
	if (RULE(stored_in_this_term, tag != (WRITER_TAG | writer->n_stores)) ||
	    writer->state == WRITER_DEAD)
		return true;
	assert(writer->state == WRITER_STORING || writer->state == WRITER_BEGINNING);
	if (error == ENOSPC || error == EDQUOT)
		disk_refused(writer, text, out);
	else if (error)
		disk_failed(writer, text, out);
	else
		disk_stored(writer, out);
	if (writer->state == WRITER_IDLE)
		start_round(writer, out);
	ledger_writer_take_replies(writer, out, ret);
	ret->changed = ledger_writer_value(writer)->version != before;
	return true;
}

void ledger_writer_stop(struct ledger_writer *writer, struct out *out)
{
	if (writer->state == WRITER_STOPPED || writer->state == WRITER_DEAD)
		return;
	move_writer(writer, WRITER_STOPPED);
	/* Advance the expected tag, so that ledger_writer_stored() ignores the result of any write
	 * that is still in progress. */
	writer->n_stores++;
	writer->n_expired = 0;
	writer->term_key = (struct sign_key){ 0 };
	memset(writer->log.term_seed, 0, sizeof(writer->log.term_seed));
	ledger_done(&writer->next);
	if (writer->round.n + writer->waiting.n > 0)
		out_log(out, TRACE_WARN,
			"this node is no longer the leader -> %zu commands rejected",
			writer->round.n + writer->waiting.n);
	refuse(writer, &writer->round, OUTCOME_NO_LEADER, not_the_leader);
	refuse(writer, &writer->waiting, OUTCOME_NO_LEADER, not_the_leader);
}

/* ---- the beginning and the end of a term */

bool ledger_writer_load(struct ledger_writer *writer, const struct record_leader *record)
{
	assert(writer->state == WRITER_STOPPED);
	return leader_log_read(&writer->log, record);
}

static bool distrust_log(struct ledger_writer *writer, struct out *out, const char *why)
{
	writer->log.contradictory = true;
	out_log(out, TRACE_ERR,
		"%s -> not used; owned blocks keep serving, the ledger must come from another node",
		why);
	return false;
}

bool ledger_writer_start(struct ledger_writer *writer, const struct uid *uid, bool log_lost,
			 struct out *out)
{
	const struct ledger *value = ledger_writer_value(writer);

	writer->uid = *uid;
	if (RULE(start_not_lost, log_lost))
		return distrust_log(writer, out, "leader.log is lost");
	if (RULE(start_consistent, writer->log.contradictory))
		return distrust_log(writer, out, "leader.log contradicts itself");
	if (writer->log.last_write == 0)
		return false;
	if (RULE(start_complete, value->version == 0))
		return distrust_log(writer, out, "leader.log holds no complete ledger");
	if (!value->config.ended && RULE(start_own_log, !ledger_is_leader(value, uid)))
		return distrust_log(writer, out, "leader.log belongs to another node");
	if (RULE(start_block_len, value->config.block_len != BLOCK_LEN))
		return distrust_log(writer, out, "leader.log has blocks of another size");
	writer->term_key = sign_key_from_seed(writer->log.term_seed);
	if (RULE(start_term_key, !sign_pk_eq(&writer->term_key.pk, &value->config.term_pk)))
		return distrust_log(writer, out, "leader.log lacks the key of its term");
	ledger_sign(writer->log.value, &writer->term_key);
	if (value->config.ended || value->config.shared)
		return true;
	review_cooling(writer, out->now);
	move_writer(writer, WRITER_IDLE);
	out_log(out, TRACE_INFO,
		"leader.log ends at ledger version %llu -> this node is the leader",
		(unsigned long long)value->version);
	return true;
}

static void use_seed(struct ledger_writer *writer, const uint8_t term_seed[32])
{
	memcpy(writer->log.term_seed, term_seed, sizeof(writer->log.term_seed));
	writer->term_key = sign_key_from_seed(term_seed);
}

/* `weftctl recover` replaces a compromised cluster with a new one. Pods may still run in any block
 * that the old cluster used, but an attacker may have changed the recorded owners. Each such block
 * therefore starts as COOLING without an owner, and goes to the first node that reports pods in
 * it. */
static void reserve_blocks(struct ledger *ledger, const struct rows *predecessor, uint32_t minute)
{
	struct block_row row = { .state = BLOCK_COOLING,
				 .weak = true,
				 .evidence = EVIDENCE_RECOVERED,
				 .minute = minute };
	size_t n = 0;

	for (size_t i = 0; i < predecessor->n_blocks; i++) {
		const struct block_change *old = &predecessor->blocks[i];

		if (old->block >= ledger->n_blocks || old->row.state == BLOCK_FREE)
			continue;
		/* Spread the rows over several versions, because each version's changes must fit
		 * into one replication message. */
		if (n++ % OWN_BLOCKS_MAX == 0)
			row.changed = ++ledger->version;
		ledger_put_block(ledger, old->block, &row);
	}
	ledger_rehash(ledger);
}

void ledger_writer_create_cluster(struct ledger_writer *writer, const struct ledger_config *config,
				  const struct rows *predecessor, const uint8_t term_seed[32],
				  struct out *out)
{
	struct ledger_config first = *config;

	if (writer->log.contradictory) {
		out_log(out, TRACE_ERR,
			"leader.log exists, but cannot be trusted -> no cluster created; move "
			"it away if its cluster is not needed");
		return;
	}
	assert(ledger_writer_value(writer)->version == 0);
	writer->uid = config->leader;
	use_seed(writer, term_seed);
	first.term = 1;
	first.term_pk = writer->term_key.pk;
	managers_sign_term(&first, writer->node_key);
	ledger_create(&writer->next, &first);
	if (predecessor)
		reserve_blocks(&writer->next, predecessor, out->minute);
	store_next(writer, WRITER_BEGINNING, out);
}

void ledger_writer_begin_term(struct ledger_writer *writer, const struct ledger_writer_term *term,
			      struct out *out)
{
	struct command command = { .uid = *term->uid, .op = COMMAND_LEADER };
	struct reply reply;

	ledger_writer_stop(writer, out);
	if (writer->state == WRITER_DEAD)
		return;
	writer->uid = *term->uid;
	use_seed(writer, term->seed);
	command.term = (struct term_change){
		.term = term->number,
		.term_pk = writer->term_key.pk,
	};
	command.observed.leader_key = writer->node_key;
	ledger_copy(&writer->next, term->base);
	if (!ledger_apply(&writer->next, &command, &reply)) {
		out_log(out, TRACE_ERR, "%s -> this node is not the leader", reply.text);
		return;
	}
	store_next(writer, WRITER_BEGINNING, out);
}

bool ledger_writer_end_term(struct ledger_writer *writer, struct term_change end, struct out *out)
{
	struct command command = { .uid = writer->uid, .op = COMMAND_LEADER, .term = end };

	return ledger_writer_submit(writer, 0, &command, out);
}

void ledger_writer_erase_log(struct ledger_writer *writer, const struct sign_pk *current,
			     struct out *out)
{
	if (writer->state == WRITER_STOPPED &&
	    GUARD(erase_other_term, !sign_pk_eq(&writer->log.term_pk, current)))
		leader_log_erase(&writer->log, ERASE_TAG, out);
}

/*
 * With a shared store, core/leader/shared_store.c writes each version there first. It then goes
 * into leader.log as usual. That file is only a backup, in case the store and all other copies are
 * lost.
 */

bool ledger_writer_is_writing(const struct ledger_writer *writer)
{
	return writer->state == WRITER_BEGINNING || writer->state == WRITER_STORING;
}

const struct ledger *ledger_writer_pending(const struct ledger_writer *writer)
{
	return ledger_writer_is_writing(writer) && writer->pending ? &writer->next : NULL;
}

/* A write to the shared store costs the same for one command as for many. When many nodes start
 * together, each reply prompts another command, so we wait briefly to collect those into one
 * write. */
static void expect_commands(struct ledger_writer *writer, struct instant now)
{
	size_t n = writer->round.n + writer->waiting.n;

	if (n < WRITER_GATHER_MIN)
		return;
	writer->n_expected = n < WRITER_WAITING_MAX ? n : WRITER_WAITING_MAX;
	writer->gather_until = instant_add_ms(now, WRITER_GATHER_MS);
}

void ledger_writer_pending_rows(struct ledger_writer *writer, struct arena *arena, struct rows *ret)
{
	ledger_all_rows(leader_log_preview(&writer->log, &writer->next), arena, ret);
	leader_log_end_preview(&writer->log);
}

void ledger_writer_pending_stored(struct ledger_writer *writer, struct out *out)
{
	assert(ledger_writer_pending(writer));
	writer->pending = false;
	expect_commands(writer, out->now);
	leader_log_write(&writer->log, &writer->next, WRITER_TAG | writer->n_stores, out);
}

void ledger_writer_suspend(struct ledger_writer *writer, struct out *out)
{
	writer->suspended = true;
	refuse_suspended(writer, &writer->waiting);
	if (!ledger_writer_pending(writer))
		return;
	refuse_suspended(writer, &writer->round);
	ledger_done(&writer->next);
	if (writer->state == WRITER_BEGINNING)
		ledger_writer_stop(writer, out);
	else
		move_writer(writer, WRITER_IDLE);
}

void ledger_writer_resume(struct ledger_writer *writer)
{
	writer->suspended = false;
}
