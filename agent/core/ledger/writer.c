/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one agent that writes the ledger: it applies commands and makes the result durable in its
 * store before it answers (protocol.md 3.2). writer_log.c is the store's half, keeper.log.
 *
 *   IDLE -commands wait-> STORING -durable-> (chosen) IDLE
 *                         STORING -ENOSPC...-> IDLE, commands answered BUSY with the reason
 *                         STORING -any other error-> DIE: what a failed sync left on disk is
 *                                                    unknown, and a keeper may not guess
 *
 * A store that fails with ENOSPC or EDQUOT must leave the file readable; the keeper writes the
 * whole file anew after one. `replace` stores are atomic.
 */
/*
 * One round at a time: everything that waits is applied to the value, the changes are copied, and
 * the value is rolled back at once. Only durable changes are put in again, signed, shown and
 * answered. core.c submits commands and carries the answers; writer_log.c knows the log.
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

enum { TAG_NUMBER_BITS = 56 };

static const unsigned may_become[KEEPER_STATE_COUNT] = {
	[KEEPER_SILENT] = MAY(KEEPER_FOUNDING) | MAY(KEEPER_IDLE),
	[KEEPER_FOUNDING] = MAY(KEEPER_FOUND_LATER) | MAY(KEEPER_IDLE) | MAY(KEEPER_SILENT) |
			    MAY(KEEPER_DEAD),
	[KEEPER_FOUND_LATER] = MAY(KEEPER_FOUNDING) | MAY(KEEPER_SILENT),
	[KEEPER_IDLE] = MAY(KEEPER_STORING) | MAY(KEEPER_SILENT),
	[KEEPER_STORING] = MAY(KEEPER_IDLE) | MAY(KEEPER_SILENT) | MAY(KEEPER_DEAD),
	[KEEPER_DEAD] = 0,
};

void keeper_become(struct keeper *keeper, enum keeper_state next)
{
	STATE_MOVE(may_become, keeper->state, next);
}

struct keeper *keeper_new(void)
{
	struct keeper *keeper = xcalloc(1, sizeof(*keeper));

	keeper->state = KEEPER_SILENT;
	keeper->not_before.ms = INT64_MIN;
	keeper_log_init(&keeper->log);
	ledger_init(&keeper->next);
	return keeper;
}

void keeper_free(struct keeper *keeper)
{
	if (!keeper)
		return;
	keeper_log_done(&keeper->log);
	ledger_done(&keeper->next);
	free(keeper->waiting.items);
	free(keeper->round.items);
	free(keeper->answers);
	free(keeper->cooling);
	free(keeper);
}

bool keeper_is_active(const struct keeper *keeper)
{
	return keeper->state == KEEPER_IDLE || keeper->state == KEEPER_STORING;
}

bool keeper_is_silent(const struct keeper *keeper)
{
	return keeper->state == KEEPER_SILENT;
}

bool keeper_disk_is_full(const struct keeper *keeper)
{
	return !keeper_is_silent(keeper) && keeper->log.rewrite;
}

void keeper_hold(struct keeper *keeper, bool held)
{
	keeper->held = held;
}

const struct ledger *keeper_value(const struct keeper *keeper)
{
	return keeper->log.value;
}

void keeper_show(struct keeper *keeper, struct ledger *view)
{
	keeper_log_move_value(&keeper->log, view);
}

/* ---- answers */

static void add_answer(struct keeper *keeper, const struct job *job)
{
	if (job->gone)
		return;
	*VEC_PUSH(keeper->answers, keeper->n_answers, keeper->cap_answers) = (struct keeper_reply){
		.link = job->link,
		.uid = job->command.uid,
		.op = job->command.op,
		.reply = job->reply,
	};
}

static void give_answers(struct keeper *keeper, struct out *out, struct keeper_chosen *ret)
{
	if (keeper->n_answers == 0)
		return;
	ret->n_replies = keeper->n_answers;
	ret->replies = out_alloc(out, keeper->n_answers * sizeof(*ret->replies));
	memcpy(ret->replies, keeper->answers, keeper->n_answers * sizeof(*ret->replies));
	keeper->n_answers = 0;
}

void keeper_answered(struct keeper *keeper, struct out *out, struct keeper_chosen *ret)
{
	*ret = (struct keeper_chosen){ 0 };
	give_answers(keeper, out, ret);
}

/* Answer without having acted. */
static void refuse(struct keeper *keeper, struct jobs *jobs, enum outcome outcome, const char *text)
{
	for (size_t i = 0; i < jobs->n; i++) {
		struct job *job = &jobs->items[i];
		const struct command *command = &job->command;
		size_t len = strnlen(text, TEXT_LEN_MAX);

		job->reply = (struct reply){ .outcome = outcome, .retry_ms = KEEPER_RETRY_MS };
		job->reply.seq = command->op == COMMAND_ATTACH ? command->attach.nonce
							       : command->seq;
		job->reply.ledger_version = keeper_value(keeper)->version;
		memcpy(job->reply.text, text, len);
		add_answer(keeper, job);
	}
	jobs->n = 0;
}

void keeper_refuse_suspended(struct keeper *keeper, struct jobs *jobs)
{
	refuse(keeper, jobs, OUTCOME_BUSY,
	       "the keeper has lost the API server, or checks what it has -> new "
	       "blocks must wait, owned blocks keep serving");
}

static const char not_the_keeper[] =
	"this node does not keep the ledger -> try again later; owned blocks keep serving";

/* ---- what cools */

static bool still_cools(const struct ledger *ledger, const struct cooling *cooling)
{
	const struct block_row *row = &ledger->blocks[cooling->block];

	return row->state == BLOCK_COOLING &&
	       GUARD(timer_same_cooling, row->changed == cooling->changed);
}

static void forget_cooled(struct keeper *keeper)
{
	size_t n = 0;

	while (n < keeper->n_cooling && !still_cools(keeper_value(keeper), &keeper->cooling[n]))
		n++;
	keeper->n_cooling -= n;
	if (n > 0)
		memmove(keeper->cooling, keeper->cooling + n,
			keeper->n_cooling * sizeof(*keeper->cooling));
}

static void add_cooling(struct keeper *keeper, struct cooling cooling)
{
	size_t at = VEC_LOWER_BOUND(keeper->n_cooling, i,
				    !instant_after(keeper->cooling[i].until, cooling.until));

	*VEC_INSERT(keeper->cooling, keeper->n_cooling, keeper->cap_cooling, at) = cooling;
}

/* Blocks that began to cool after this version cool from now on. */
static void note_cooling(struct keeper *keeper, uint64_t after, struct instant now)
{
	const struct ledger *value = keeper_value(keeper);
	struct ledger_walk walk = ledger_walk_after(value, after);

	while (ledger_walk_next(value, &walk)) {
		struct cooling cooling = { .block = walk.block, .changed = walk.changed };

		if (walk.peer || value->blocks[walk.block].state != BLOCK_COOLING)
			continue;
		cooling.until = instant_add_ms(
			now, value->blocks[walk.block].weak ? KEEPER_COOL_WEAK_MS : KEEPER_COOL_MS);
		if (!MUTANT(no_thaw))
			add_cooling(keeper, cooling);
	}
}

void keeper_review_cooling(struct keeper *keeper, struct instant now)
{
	const struct ledger *value = keeper_value(keeper);
	struct bitmap seen = { 0 };
	size_t n = 0;

	note_cooling(keeper, 0, now);
	for (size_t i = 0; i < keeper->n_cooling; i++) {
		struct cooling cooling = keeper->cooling[i];

		if (cooling.block >= value->n_blocks || !still_cools(value, &cooling) ||
		    bitmap_test(&seen, cooling.block))
			continue;
		bitmap_set(&seen, cooling.block);
		keeper->cooling[n++] = cooling;
	}
	keeper->n_cooling = n;
	bitmap_done(&seen);
}

static bool has_cooled(const struct keeper *keeper, struct instant now)
{
	return keeper->n_cooling > 0 && instant_reached(now, keeper->cooling[0].until) &&
	       instant_reached(now, keeper->not_before);
}

static void thaw(struct keeper *keeper, const struct command *command)
{
	struct reply reply;

	if (command->blocks.n == 0 || !ledger_apply(keeper->log.value, command, &reply))
		return;
	if (keeper->n_thawed == 0)
		keeper->first_thawed = command->blocks.block[0];
	keeper->n_thawed += command->blocks.n;
}

/* Never queued: whether a block has cooled is true of now, and of this cooling alone. */
static void thaw_cooled(struct keeper *keeper, const struct out *out)
{
	struct command command = {
		.uid = keeper->uid,
		.op = COMMAND_THAW,
		.observed = { .cooled = keeper_value(keeper)->version, .minute = out->minute },
	};

	for (size_t i = 0; i < keeper->n_cooling; i++) {
		const struct cooling *cooling = &keeper->cooling[i];

		if (!GUARD(thaw_in_time, instant_reached(out->now, cooling->until)))
			break;
		if (!still_cools(keeper_value(keeper), cooling))
			continue;
		command.blocks.block[command.blocks.n++] = cooling->block;
		if (command.blocks.n < COMMAND_BLOCKS_MAX)
			continue;
		thaw(keeper, &command);
		command.blocks.n = 0;
	}
	thaw(keeper, &command);
}

/* ---- rounds */

/* The last entry of a file stays in that file, also if it names the shared store. */
static bool goes_to_shared_store(const struct ledger *value)
{
	return value->config.shared && !value->config.ended;
}

void keeper_store_next(struct keeper *keeper, struct out *out)
{
	keeper->n_stores++;
	assert(keeper->n_stores < UINT64_C(1) << TAG_NUMBER_BITS);
	keeper->unshared = !GUARD(shared_before_shown, !goes_to_shared_store(&keeper->next));
	if (!keeper->unshared)
		keeper_log_write(&keeper->log, &keeper->next, KEEPER_TAG | keeper->n_stores, out);
}

static bool has_old_evidence(const struct job *job, struct instant now)
{
	return job->command.op == COMMAND_RECLAIM && job->command.reclaim.node_gone &&
	       !GUARD(evidence_is_fresh, instant_diff_ms(now, job->since) <= KEEPER_RETRY_MS);
}

static void apply_all(struct keeper *keeper, struct instant now)
{
	for (size_t i = 0; i < keeper->round.n; i++) {
		struct job *job = &keeper->round.items[i];

		if (!has_old_evidence(job, now))
			job->acted = ledger_apply(keeper->log.value, &job->command, &job->reply);
	}
}

/* False: the round changes nothing. */
static bool prepare_next(struct keeper *keeper, const struct out *out)
{
	struct ledger *value = keeper->log.value;
	uint64_t before = value->version;
	bool changed;

	ledger_begin(value);
	keeper->n_thawed = 0;
	if (has_cooled(keeper, out->now))
		thaw_cooled(keeper, out);
	apply_all(keeper, out->now);
	changed = value->version > before;
	if (changed)
		ledger_copy_changes(&keeper->next, value, before);
	ledger_roll_back(value);
	return changed;
}

static void answer_round(struct keeper *keeper, struct out *out)
{
	for (size_t i = 0; i < keeper->round.n; i++) {
		const struct job *job = &keeper->round.items[i];

		if (job->acted ||
		    (job->command.op == COMMAND_ATTACH && job->reply.outcome == OUTCOME_DENIED))
			keeper_tell(out, keeper_value(keeper), &job->command, &job->reply);
		add_answer(keeper, job);
	}
	keeper->round.n = 0;
}

/* Everything that waits goes into one round; if it changes nothing, it needs no disk. */
static void run(struct keeper *keeper, struct out *out)
{
	struct jobs swapped = keeper->round;

	assert(keeper->state == KEEPER_IDLE && keeper->round.n == 0);
	if (!GUARD(held_keeper_waits, !keeper->held) || keeper->suspended)
		return;
	if (!GUARD(crowd_is_gathered, keeper->waiting.n >= keeper->n_expected ||
					      instant_reached(out->now, keeper->gather_until)))
		return;
	keeper->n_expected = 0;
	if (keeper->waiting.n == 0 && !has_cooled(keeper, out->now))
		return;
	keeper->round = keeper->waiting;
	keeper->waiting = swapped;
	if (prepare_next(keeper, out)) {
		if (MUTANT(answer_before_store))
			answer_round(keeper, out);
		keeper_become(keeper, KEEPER_STORING);
		keeper_store_next(keeper, out);
	} else {
		answer_round(keeper, out);
	}
}

bool keeper_submit(struct keeper *keeper, uint32_t link, const struct command *command,
		   struct out *out)
{
	struct jobs *jobs = &keeper->waiting;
	struct job *job;

	if (jobs->n >= KEEPER_WAITING_MAX)
		return false;
	job = VEC_PUSH(jobs->items, jobs->n, jobs->cap);
	*job = (struct job){ .link = link, .since = out->now, .command = *command };
	job->command.observed.cooled = 0;
	job->command.observed.minute = out->minute;
	if (keeper->suspended && keeper_is_active(keeper))
		keeper_refuse_suspended(keeper, jobs);
	else if (keeper->state == KEEPER_IDLE)
		run(keeper, out);
	else if (!keeper_is_active(keeper))
		refuse(keeper, jobs, OUTCOME_NO_KEEPER, not_the_keeper);
	return true;
}

void keeper_thaw(struct keeper *keeper, struct out *out)
{
	if (keeper->state == KEEPER_IDLE) {
		run(keeper, out);
	} else if (keeper->state == KEEPER_FOUND_LATER &&
		   instant_reached(out->now, keeper->not_before)) {
		keeper_become(keeper, KEEPER_FOUNDING);
		keeper_store_next(keeper, out);
	}
}

static void forget_link(struct jobs *jobs, uint32_t link)
{
	for (size_t i = 0; i < jobs->n; i++)
		if (jobs->items[i].link == link)
			jobs->items[i].gone = true;
}

void keeper_link_closed(struct keeper *keeper, uint32_t link)
{
	assert(link != 0);
	forget_link(&keeper->waiting, link);
	forget_link(&keeper->round, link);
}

void keeper_withdraw(struct keeper *keeper, enum command_op op, uint64_t seq)
{
	struct jobs *jobs = &keeper->waiting;

	for (size_t i = jobs->n; i-- > 0;) {
		const struct job *job = &jobs->items[i];

		if (job->link == 0 && job->command.op == op && job->command.seq == seq)
			VEC_REMOVE(jobs->items, jobs->n, i);
	}
}

struct instant keeper_deadline(const struct keeper *keeper)
{
	switch (keeper->state) {
	case KEEPER_FOUND_LATER:
		return keeper->not_before;
	case KEEPER_IDLE:
		if (keeper->held || keeper->suspended)
			break;
		if (keeper->n_expected > 0)
			return keeper->gather_until;
		if (keeper->n_cooling == 0)
			break;
		if (instant_after(keeper->not_before, keeper->cooling[0].until))
			return keeper->not_before;
		return keeper->cooling[0].until;
	case KEEPER_SILENT:
	case KEEPER_FOUNDING:
	case KEEPER_STORING:
	case KEEPER_DEAD:
	case KEEPER_STATE_COUNT:
		break;
	}
	return instant_never();
}

/* ---- stores */

static void disk_stored(struct keeper *keeper, struct out *out)
{
	uint64_t before = keeper_value(keeper)->version;

	keeper_log_written(&keeper->log, &keeper->next);
	ledger_sign(keeper->log.value, &keeper->term_key);
	if (keeper->state == KEEPER_FOUNDING) {
		keeper_review_cooling(keeper, out->now);
	} else {
		forget_cooled(keeper);
		note_cooling(keeper, before, out->now);
	}
	keeper_become(keeper, KEEPER_IDLE);
	if (keeper->n_thawed > 0)
		keeper_tell_thawed(out, keeper_value(keeper), keeper->first_thawed,
				   keeper->n_thawed);
	answer_round(keeper, out);
	if (keeper_value(keeper)->config.ended)
		keeper_stop(keeper, out);
}

static void disk_refused(struct keeper *keeper, const char *text, struct out *out)
{
	const char *busy;

	if (goes_to_shared_store(&keeper->next)) {
		if (!keeper->log.rewrite)
			out_trace(out, TRACE_WARN, "%s -> this node has no backup of the ledger",
				  text);
		disk_stored(keeper, out);
		keeper_log_not_written(&keeper->log);
		return;
	}
	keeper_log_not_written(&keeper->log);
	keeper->not_before = instant_add_ms(out->now, KEEPER_RETRY_MS);
	if (keeper->state == KEEPER_FOUNDING) {
		keeper_become(keeper, KEEPER_FOUND_LATER);
		out_trace(out, TRACE_ERR, "%s: %s -> retrying",
			  keeper->next.version == 1 ? "the cluster cannot be founded"
						    : "this node cannot become the keeper",
			  text);
		return;
	}
	keeper_become(keeper, KEEPER_IDLE);
	ledger_done(&keeper->next);
	out_trace(out, TRACE_ERR,
		  "the ledger cannot be changed: %s -> %zu commands rejected; owned blocks keep "
		  "serving",
		  text, keeper->round.n + keeper->waiting.n);
	busy = out_text(out, "the keeper's disk: %s -> try again later", text);
	refuse(keeper, &keeper->round, OUTCOME_BUSY, busy);
	refuse(keeper, &keeper->waiting, OUTCOME_BUSY, busy);
}

/* After a failed sync the kernel may have dropped what it could not write and call the next sync a
 * success (fsyncgate, 2018): what is on disk is unknown until it is read back by a new process. */
static void disk_failed(struct keeper *keeper, const char *text, struct out *out)
{
	keeper_become(keeper, KEEPER_DEAD);
	out_add(out, ACTION_DIE)->die = out_text(
		out,
		"keeper.log: %s -> stopping, so that the next start reads what is really on disk",
		text);
}

bool keeper_stored(struct keeper *keeper, uint64_t tag, int error, const char *text,
		   struct out *out, struct keeper_chosen *ret)
{
	uint64_t before = keeper_value(keeper)->version;

	*ret = (struct keeper_chosen){ 0 };
	if (tag >> TAG_NUMBER_BITS != KEEPER_TAG >> TAG_NUMBER_BITS)
		return false;
	if (tag == KEEPER_TAG)
		keeper_log_erased(&keeper->log, error, text, out);
	if (!GUARD(stored_in_this_term, tag == (KEEPER_TAG | keeper->n_stores)) ||
	    tag == KEEPER_TAG || keeper->state == KEEPER_DEAD)
		return true;
	assert(keeper->state == KEEPER_STORING || keeper->state == KEEPER_FOUNDING);
	if (error == ENOSPC || error == EDQUOT)
		disk_refused(keeper, text, out);
	else if (error)
		disk_failed(keeper, text, out);
	else
		disk_stored(keeper, out);
	ret->chosen = keeper_value(keeper)->version != before;
	if (keeper->state == KEEPER_IDLE)
		run(keeper, out);
	give_answers(keeper, out, ret);
	return true;
}

void keeper_stop(struct keeper *keeper, struct out *out)
{
	if (keeper->state == KEEPER_SILENT || keeper->state == KEEPER_DEAD)
		return;
	keeper_become(keeper, KEEPER_SILENT);
	keeper->n_stores++; /* the answer to a store under way is ignored */
	keeper->n_thawed = 0;
	keeper->term_key = (struct sign_key){ 0 };
	memset(keeper->log.term_seed, 0, sizeof(keeper->log.term_seed));
	ledger_done(&keeper->next);
	if (keeper->round.n + keeper->waiting.n > 0)
		out_trace(out, TRACE_WARN,
			  "this node no longer keeps the ledger -> %zu commands rejected",
			  keeper->round.n + keeper->waiting.n);
	refuse(keeper, &keeper->round, OUTCOME_NO_KEEPER, not_the_keeper);
	refuse(keeper, &keeper->waiting, OUTCOME_NO_KEEPER, not_the_keeper);
}

/* How this agent becomes the keeper: by its log, by founding, or with a new term. And how it
 * ends. */

bool keeper_saved(struct keeper *keeper, const struct record_keeper *record)
{
	assert(keeper->state == KEEPER_SILENT);
	return keeper_log_read(&keeper->log, record);
}

static bool distrust_log(struct keeper *keeper, struct out *out, const char *why)
{
	keeper->log.contradictory = true;
	out_trace(
		out, TRACE_ERR,
		"%s -> not used; owned blocks keep serving, the ledger must come from another node",
		why);
	return false;
}

bool keeper_start(struct keeper *keeper, const struct uid *uid, bool log_lost, struct out *out)
{
	const struct ledger *value = keeper_value(keeper);

	keeper->uid = *uid;
	if (!GUARD(start_not_lost, !log_lost))
		return distrust_log(keeper, out, "keeper.log is lost");
	if (!GUARD(start_consistent, !keeper->log.contradictory))
		return distrust_log(keeper, out, "keeper.log contradicts itself");
	if (keeper->log.last_write == 0)
		return false;
	if (!GUARD(start_complete, value->version > 0))
		return distrust_log(keeper, out, "keeper.log holds no complete ledger");
	if (!value->config.ended && !GUARD(start_own_log, ledger_is_keeper(value, uid)))
		return distrust_log(keeper, out, "keeper.log belongs to another node");
	if (!GUARD(start_block_len, value->config.block_len == BLOCK_LEN))
		return distrust_log(keeper, out, "keeper.log has blocks of another size");
	keeper->term_key = sign_key_from_seed(keeper->log.term_seed);
	if (!GUARD(start_term_key, sign_pk_eq(&keeper->term_key.pk, &value->config.term_pk)))
		return distrust_log(keeper, out, "keeper.log lacks the key of its term");
	ledger_sign(keeper->log.value, &keeper->term_key);
	if (value->config.ended || value->config.shared)
		return true;
	keeper_review_cooling(keeper, out->now);
	keeper_become(keeper, KEEPER_IDLE);
	out_trace(out, TRACE_INFO,
		  "keeper.log ends at ledger version %llu -> this node is the keeper",
		  (unsigned long long)value->version);
	return true;
}

static void use_seed(struct keeper *keeper, const uint8_t term_seed[32])
{
	memcpy(keeper->log.term_seed, term_seed, sizeof(keeper->log.term_seed));
	keeper->term_key = sign_key_from_seed(term_seed);
}

void keeper_found(struct keeper *keeper, const struct ledger_config *config, const struct uid *uid,
		  const uint8_t term_seed[32], struct out *out)
{
	struct ledger_config first = *config;

	if (keeper->log.contradictory) {
		out_trace(out, TRACE_ERR,
			  "keeper.log exists, but cannot be trusted -> no cluster founded; move "
			  "it away if its cluster is not needed");
		return;
	}
	assert(uid_eq(&config->keeper, uid));
	assert(keeper_value(keeper)->version == 0);
	keeper->uid = *uid;
	use_seed(keeper, term_seed);
	first.term = 1;
	first.term_pk = keeper->term_key.pk;
	ledger_found(&keeper->next, &first);
	keeper_become(keeper, KEEPER_FOUNDING);
	keeper_store_next(keeper, out);
}

void keeper_begin(struct keeper *keeper, const struct keeper_term *term, struct out *out)
{
	struct command command = { .uid = *term->uid, .op = COMMAND_KEEPER };
	struct reply reply;

	keeper_stop(keeper, out);
	if (keeper->state == KEEPER_DEAD)
		return;
	keeper->uid = *term->uid;
	use_seed(keeper, term->seed);
	command.term = (struct term_change){
		.term = term->number,
		.term_pk = keeper->term_key.pk,
		.proof.node_pk = term->node_key->pk,
		.proof.claim = ledger_sign_claim(&term->base->config.cluster, term->number,
						 &keeper->term_key.pk, term->node_key),
	};
	ledger_copy(&keeper->next, term->base);
	if (!ledger_apply(&keeper->next, &command, &reply)) {
		out_trace(out, TRACE_ERR, "%s -> this node does not keep the ledger", reply.text);
		return;
	}
	keeper_become(keeper, KEEPER_FOUNDING);
	keeper_store_next(keeper, out);
}

bool keeper_hand_over(struct keeper *keeper, const struct peer_row *heir, struct out *out)
{
	struct command command = { .uid = keeper->uid,
				   .op = COMMAND_KEEPER,
				   .term.keeper = heir->uid };

	command.term.shared = uid_eq(&heir->uid, &keeper->uid);
	command.term.proof.mandate = ledger_sign_mandate(&keeper_value(keeper)->config.cluster,
							 &heir->sign_pk, &keeper->term_key);
	return keeper_submit(keeper, 0, &command, out);
}

void keeper_erase(struct keeper *keeper, const struct sign_pk *current, struct out *out)
{
	if (keeper->state == KEEPER_SILENT &&
	    GUARD(erase_other_term, !sign_pk_eq(&keeper->log.term_pk, current)))
		keeper_log_erase(&keeper->log, KEEPER_TAG, out);
}

/*
 * A round's way through the shared store, for core/leader/k8s_store.c. The value then goes into
 * keeper.log like any other. That copy decides nothing: it survives the loss of the object and of
 * all agents.
 */

bool keeper_is_writing(const struct keeper *keeper)
{
	return keeper->state == KEEPER_FOUNDING || keeper->state == KEEPER_STORING;
}

const struct ledger *keeper_unshared(const struct keeper *keeper)
{
	return keeper_is_writing(keeper) && keeper->unshared ? &keeper->next : NULL;
}

/* A write costs the same for one command as for all. In a crowd each answer brings another
 * command, which would just miss a write that began at once. */
static void expect_commands(struct keeper *keeper, struct instant now)
{
	size_t n = keeper->round.n + keeper->waiting.n;

	if (n < KEEPER_GATHER_MIN)
		return;
	keeper->n_expected = n < KEEPER_WAITING_MAX ? n : KEEPER_WAITING_MAX;
	keeper->gather_until = instant_add_ms(now, KEEPER_GATHER_MS);
}

void keeper_unshared_rows(struct keeper *keeper, struct arena *arena, struct rows *ret)
{
	ledger_all_rows(keeper_log_preview(&keeper->log, &keeper->next), arena, ret);
	keeper_log_end_preview(&keeper->log);
}

void keeper_shared(struct keeper *keeper, struct out *out)
{
	assert(keeper_unshared(keeper));
	keeper->unshared = false;
	expect_commands(keeper, out->now);
	keeper_log_write(&keeper->log, &keeper->next, KEEPER_TAG | keeper->n_stores, out);
}

void keeper_suspend(struct keeper *keeper, struct out *out)
{
	keeper->suspended = true;
	keeper_refuse_suspended(keeper, &keeper->waiting);
	if (!keeper_unshared(keeper))
		return;
	keeper_refuse_suspended(keeper, &keeper->round);
	ledger_done(&keeper->next);
	if (keeper->state == KEEPER_FOUNDING)
		keeper_stop(keeper, out);
	else
		keeper_become(keeper, KEEPER_IDLE);
}

void keeper_resume(struct keeper *keeper)
{
	keeper->suspended = false;
}
