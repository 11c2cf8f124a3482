/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one agent that writes the ledger: it applies commands and makes the result durable in its
 * store before it answers (protocol.md 3.2). writer_log.c is the store's half, leader.log.
 *
 *   IDLE -commands wait-> STORING -durable-> (chosen) IDLE
 *                         STORING -ENOSPC...-> IDLE, commands answered BUSY with the reason
 *                         STORING -any other error-> DIE: what a failed sync left on disk is
 *                                                    unknown, and a leader may not guess
 *
 * A store that fails with ENOSPC or EDQUOT must leave the file readable; the leader writes the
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

static const unsigned may_become[LEADER_STATE_COUNT] = {
	[LEADER_SILENT] = MAY(LEADER_CREATING) | MAY(LEADER_IDLE),
	[LEADER_CREATING] = MAY(LEADER_CREATE_LATER) | MAY(LEADER_IDLE) | MAY(LEADER_SILENT) |
			    MAY(LEADER_DEAD),
	[LEADER_CREATE_LATER] = MAY(LEADER_CREATING) | MAY(LEADER_SILENT),
	[LEADER_IDLE] = MAY(LEADER_STORING) | MAY(LEADER_SILENT),
	[LEADER_STORING] = MAY(LEADER_IDLE) | MAY(LEADER_SILENT) | MAY(LEADER_DEAD),
	[LEADER_DEAD] = 0,
};

static void leader_become(struct leader *leader, enum writer_state next)
{
	STATE_MOVE(may_become, leader->state, next);
}

struct leader *leader_new(void)
{
	struct leader *leader = xcalloc(1, sizeof(*leader));

	leader->state = LEADER_SILENT;
	leader->not_before.ms = INT64_MIN;
	leader_log_init(&leader->log);
	return leader;
}

void leader_free(struct leader *leader)
{
	if (!leader)
		return;
	leader_log_done(&leader->log);
	ledger_done(&leader->next);
	free(leader->waiting.items);
	free(leader->round.items);
	free(leader->answers);
	free(leader->policies);
	free(leader->cooling);
	free(leader);
}

bool leader_is_active(const struct leader *leader)
{
	return leader->state == LEADER_IDLE || leader->state == LEADER_STORING;
}

bool leader_is_silent(const struct leader *leader)
{
	return leader->state == LEADER_SILENT;
}

bool leader_disk_is_full(const struct leader *leader)
{
	return !leader_is_silent(leader) && leader->log.rewrite;
}

void leader_hold(struct leader *leader, bool held)
{
	leader->held = held;
}

const struct ledger *leader_value(const struct leader *leader)
{
	return leader->log.value;
}

void leader_show(struct leader *leader, struct ledger *view)
{
	if (leader->log.value != view)
		ledger_move(view, leader->log.value);
	leader->log.value = view;
}

/* ---- answers */

static void add_answer(struct leader *leader, const struct job *job)
{
	if (job->gone)
		return;
	*VEC_PUSH(leader->answers, leader->n_answers, leader->cap_answers) = (struct leader_reply){
		.conn = job->conn,
		.uid = job->command.uid,
		.op = job->command.op,
		.reply = job->reply,
	};
}

void leader_answered(struct leader *leader, struct out *out, struct leader_chosen *ret)
{
	*ret = (struct leader_chosen){ .n_replies = leader->n_answers };
	if (leader->n_answers == 0)
		return;
	ret->replies = out_alloc(out, leader->n_answers * sizeof(*ret->replies));
	memcpy(ret->replies, leader->answers, leader->n_answers * sizeof(*ret->replies));
	leader->n_answers = 0;
}

/* Answer without having acted. */
static void refuse(struct leader *leader, struct jobs *jobs, enum outcome outcome, const char *text)
{
	for (size_t i = 0; i < jobs->n; i++) {
		struct job *job = &jobs->items[i];
		const struct command *command = &job->command;
		size_t len = strnlen(text, TEXT_LEN_MAX);

		job->reply = (struct reply){ .outcome = outcome, .retry_ms = LEADER_RETRY_MS };
		job->reply.seq = command->seq;
		job->reply.ledger_version = leader_value(leader)->version;
		memcpy(job->reply.text, text, len);
		add_answer(leader, job);
	}
	jobs->n = 0;
}

static void leader_refuse_suspended(struct leader *leader, struct jobs *jobs)
{
	refuse(leader, jobs, OUTCOME_BUSY,
	       "the leader has lost its store, or checks what it has -> new "
	       "blocks must wait, owned blocks keep serving");
}

static const char not_the_leader[] =
	"this node does not keep the ledger -> try again later; owned blocks keep serving";

/* ---- what cools */

static bool still_cools(const struct ledger *ledger, const struct cooling *cooling)
{
	const struct block_row *row = &ledger->blocks[cooling->block];

	return row->state == BLOCK_COOLING &&
	       GUARD(timer_same_cooling, row->changed == cooling->changed);
}

static void forget_cooled(struct leader *leader)
{
	size_t n = 0;

	while (n < leader->n_cooling && !still_cools(leader_value(leader), &leader->cooling[n]))
		n++;
	leader->n_cooling -= n;
	if (n > 0)
		memmove(leader->cooling, leader->cooling + n,
			leader->n_cooling * sizeof(*leader->cooling));
}

static void add_cooling(struct leader *leader, struct cooling cooling)
{
	size_t at = VEC_LOWER_BOUND(leader->n_cooling, i,
				    !instant_after(leader->cooling[i].until, cooling.until));

	*VEC_INSERT(leader->cooling, leader->n_cooling, leader->cap_cooling, at) = cooling;
}

/* Blocks that began to cool after this version cool from now on. */
static void note_cooling(struct leader *leader, uint64_t after, struct instant now)
{
	const struct ledger *value = leader_value(leader);
	struct ledger_walk walk = ledger_walk_after(value, after);

	while (ledger_walk_next(value, &walk)) {
		struct cooling cooling = { .block = walk.block, .changed = walk.changed };

		if (walk.peer || value->blocks[walk.block].state != BLOCK_COOLING)
			continue;
		cooling.until = instant_add_ms(
			now, value->blocks[walk.block].weak ? LEADER_COOL_WEAK_MS : LEADER_COOL_MS);
		if (!MUTANT(no_expire))
			add_cooling(leader, cooling);
	}
}

/* The value has been replaced: a cooling that this leader has not seen before begins now. */
static void leader_review_cooling(struct leader *leader, struct instant now)
{
	const struct ledger *value = leader_value(leader);
	struct bitmap seen = { 0 };
	size_t n = 0;

	note_cooling(leader, 0, now);
	for (size_t i = 0; i < leader->n_cooling; i++) {
		struct cooling cooling = leader->cooling[i];

		if (cooling.block >= value->n_blocks || !still_cools(value, &cooling) ||
		    bitmap_test(&seen, cooling.block))
			continue;
		bitmap_set(&seen, cooling.block);
		leader->cooling[n++] = cooling;
	}
	leader->n_cooling = n;
	bitmap_done(&seen);
}

static bool has_cooled(const struct leader *leader, struct instant now)
{
	return leader->n_cooling > 0 && instant_reached(now, leader->cooling[0].until) &&
	       instant_reached(now, leader->not_before);
}

static void expire(struct leader *leader, const struct command *command)
{
	struct reply reply;

	if (command->blocks.n == 0 || !ledger_apply(leader->log.value, command, &reply))
		return;
	if (leader->n_expired == 0)
		leader->first_expired = command->blocks.block[0];
	leader->n_expired += command->blocks.n;
}

/* Never queued: whether a block has cooled is true of now, and of this cooling alone. */
static void expire_cooled(struct leader *leader, const struct out *out)
{
	struct command command = {
		.uid = leader->uid,
		.op = COMMAND_EXPIRE,
		.observed = { .cooled = leader_value(leader)->version, .minute = out->minute },
	};

	for (size_t i = 0; i < leader->n_cooling; i++) {
		const struct cooling *cooling = &leader->cooling[i];

		if (!GUARD(expire_in_time, instant_reached(out->now, cooling->until)))
			break;
		if (!still_cools(leader_value(leader), cooling))
			continue;
		command.blocks.block[command.blocks.n++] = cooling->block;
		if (command.blocks.n < COMMAND_BLOCKS_MAX)
			continue;
		expire(leader, &command);
		command.blocks.n = 0;
	}
	expire(leader, &command);
}

/* ---- rounds */

/* The last entry of a file stays in that file, also if it names the shared store. */
static bool goes_to_shared_store(const struct ledger *value)
{
	return value->config.shared && !value->config.ended;
}

static void leader_store_next(struct leader *leader, enum writer_state state, struct out *out)
{
	leader_become(leader, state);
	leader->n_stores++;
	assert(leader->n_stores < UINT64_C(1) << TAG_NUMBER_BITS);
	leader->unshared = !GUARD(shared_before_shown, !goes_to_shared_store(&leader->next));
	if (!leader->unshared)
		leader_log_write(&leader->log, &leader->next, LEADER_TAG | leader->n_stores, out);
}

static bool has_old_evidence(const struct job *job, struct instant now)
{
	return job->command.op == COMMAND_RECLAIM && job->command.reclaim.node_gone &&
	       !GUARD(evidence_is_fresh, instant_diff_ms(now, job->since) <= LEADER_RETRY_MS);
}

/* False: the round changes nothing. */
static bool prepare_next(struct leader *leader, const struct out *out)
{
	struct ledger *value = leader->log.value;
	uint64_t before = value->version;
	bool changed;

	ledger_begin(value);
	leader->n_expired = 0;
	if (has_cooled(leader, out->now))
		expire_cooled(leader, out);
	for (size_t i = 0; i < leader->round.n; i++) {
		struct job *job = &leader->round.items[i];

		if (!has_old_evidence(job, out->now))
			job->acted = ledger_apply(value, &job->command, &job->reply);
	}
	changed = value->version > before;
	if (changed)
		ledger_copy_changes(&leader->next, value, before);
	ledger_roll_back(value);
	return changed;
}

static void answer_round(struct leader *leader, struct out *out)
{
	for (size_t i = 0; i < leader->round.n; i++) {
		const struct job *job = &leader->round.items[i];

		if (job->acted ||
		    (job->command.op == COMMAND_ATTACH && job->reply.outcome == OUTCOME_DENIED))
			leader_log_command(out, leader_value(leader), &job->command, &job->reply);
		add_answer(leader, job);
	}
	leader->round.n = 0;
}

/* Everything that waits goes into one round; if it changes nothing, it needs no disk. */
static void run(struct leader *leader, struct out *out)
{
	struct jobs swapped = leader->round;

	assert(leader->state == LEADER_IDLE && leader->round.n == 0);
	if (!GUARD(held_leader_waits, !leader->held) || leader->suspended)
		return;
	if (!GUARD(crowd_is_gathered, leader->waiting.n >= leader->n_expected ||
					      instant_reached(out->now, leader->gather_until)))
		return;
	leader->n_expected = 0;
	if (leader->waiting.n == 0 && !has_cooled(leader, out->now))
		return;
	leader->round = leader->waiting;
	leader->waiting = swapped;
	if (prepare_next(leader, out)) {
		if (MUTANT(answer_before_store))
			answer_round(leader, out);
		leader_store_next(leader, LEADER_STORING, out);
	} else {
		answer_round(leader, out);
	}
}

/* A round has copied its policies, so only those that wait need the buffer. */
static bool keep_policies(struct leader *leader, struct bytes packed)
{
	for (size_t i = 0; i < leader->waiting.n; i++)
		if (leader->waiting.items[i].command.op == COMMAND_POLICIES)
			return false;
	free(leader->policies);
	leader->policies = packed.len ? xmemdup(packed.data, packed.len) : NULL;
	return true;
}

bool leader_submit(struct leader *leader, uint32_t conn, const struct command *command,
		   struct out *out)
{
	struct jobs *jobs = &leader->waiting;
	struct job *job;

	if (jobs->n >= LEADER_WAITING_MAX ||
	    (command->op == COMMAND_POLICIES && !keep_policies(leader, command->policies.packed)))
		return false;
	job = VEC_PUSH(jobs->items, jobs->n, jobs->cap);
	*job = (struct job){ .conn = conn, .since = out->now, .command = *command };
	if (command->op == COMMAND_POLICIES)
		job->command.policies.packed.data = leader->policies;
	job->command.observed.cooled = 0;
	job->command.observed.minute = out->minute;
	if (leader->suspended && leader_is_active(leader))
		leader_refuse_suspended(leader, jobs);
	else if (leader->state == LEADER_IDLE)
		run(leader, out);
	else if (!leader_is_active(leader))
		refuse(leader, jobs, OUTCOME_NO_LEADER, not_the_leader);
	return true;
}

void leader_expire(struct leader *leader, struct out *out)
{
	if (leader->state == LEADER_IDLE)
		run(leader, out);
	else if (leader->state == LEADER_CREATE_LATER &&
		 instant_reached(out->now, leader->not_before))
		leader_store_next(leader, LEADER_CREATING, out);
}

static void forget_conn(struct jobs *jobs, uint32_t conn)
{
	for (size_t i = 0; i < jobs->n; i++)
		if (jobs->items[i].conn == conn)
			jobs->items[i].gone = true;
}

void leader_conn_closed(struct leader *leader, uint32_t conn)
{
	assert(conn != 0);
	forget_conn(&leader->waiting, conn);
	forget_conn(&leader->round, conn);
}

struct instant leader_deadline(const struct leader *leader)
{
	if (leader->state == LEADER_CREATE_LATER)
		return leader->not_before;
	if (leader->state != LEADER_IDLE || leader->held || leader->suspended)
		return instant_never();
	if (leader->n_expected > 0)
		return leader->gather_until;
	if (leader->n_cooling == 0)
		return instant_never();
	return instant_max(leader->not_before, leader->cooling[0].until);
}

/* ---- stores */

static void disk_stored(struct leader *leader, struct out *out)
{
	uint64_t before = leader_value(leader)->version;

	leader_log_written(&leader->log, &leader->next);
	ledger_sign(leader->log.value, &leader->term_key);
	if (leader->state == LEADER_CREATING) {
		leader_review_cooling(leader, out->now);
	} else {
		forget_cooled(leader);
		note_cooling(leader, before, out->now);
	}
	leader_become(leader, LEADER_IDLE);
	if (leader->n_expired > 0)
		leader_log_expired(out, leader_value(leader), leader->first_expired,
				   leader->n_expired);
	answer_round(leader, out);
	if (leader_value(leader)->config.ended)
		leader_stop(leader, out);
}

static void disk_refused(struct leader *leader, const char *text, struct out *out)
{
	const char *busy;

	if (goes_to_shared_store(&leader->next)) {
		if (!leader->log.rewrite)
			out_log(out, TRACE_WARN, "%s -> this node has no backup of the ledger",
				text);
		disk_stored(leader, out);
		leader_log_not_written(&leader->log);
		return;
	}
	leader_log_not_written(&leader->log);
	leader->not_before = instant_add_ms(out->now, LEADER_RETRY_MS);
	if (leader->state == LEADER_CREATING) {
		leader_become(leader, LEADER_CREATE_LATER);
		out_log(out, TRACE_ERR, "%s: %s -> retrying",
			leader->next.version == 1 ? "the cluster cannot be created"
						  : "this node cannot become the leader",
			text);
		return;
	}
	leader_become(leader, LEADER_IDLE);
	ledger_done(&leader->next);
	out_log(out, TRACE_ERR,
		"the ledger cannot be changed: %s -> %zu commands rejected; owned blocks keep "
		"serving",
		text, leader->round.n + leader->waiting.n);
	busy = out_text(out, "the leader's disk: %s -> try again later", text);
	refuse(leader, &leader->round, OUTCOME_BUSY, busy);
	refuse(leader, &leader->waiting, OUTCOME_BUSY, busy);
}

/* After a failed sync the kernel may have dropped what it could not write and call the next sync a
 * success (fsyncgate, 2018): what is on disk is unknown until it is read back by a new process. */
static void disk_failed(struct leader *leader, const char *text, struct out *out)
{
	leader_become(leader, LEADER_DEAD);
	out_add(out, ACTION_DIE)->die = out_text(
		out,
		"leader.log: %s -> stopping, so that the next start reads what is really on disk",
		text);
}

bool leader_stored(struct leader *leader, uint64_t tag, int error, const char *text,
		   struct out *out, struct leader_chosen *ret)
{
	uint64_t before = leader_value(leader)->version;

	*ret = (struct leader_chosen){ 0 };
	if (tag >> TAG_NUMBER_BITS != LEADER_TAG >> TAG_NUMBER_BITS)
		return false;
	if (tag == LEADER_TAG)
		leader_log_erased(&leader->log, error, text, out);
	if (!GUARD(stored_in_this_term, tag == (LEADER_TAG | leader->n_stores)) ||
	    tag == LEADER_TAG || leader->state == LEADER_DEAD)
		return true;
	assert(leader->state == LEADER_STORING || leader->state == LEADER_CREATING);
	if (error == ENOSPC || error == EDQUOT)
		disk_refused(leader, text, out);
	else if (error)
		disk_failed(leader, text, out);
	else
		disk_stored(leader, out);
	if (leader->state == LEADER_IDLE)
		run(leader, out);
	leader_answered(leader, out, ret);
	ret->chosen = leader_value(leader)->version != before;
	return true;
}

void leader_stop(struct leader *leader, struct out *out)
{
	if (leader->state == LEADER_SILENT || leader->state == LEADER_DEAD)
		return;
	leader_become(leader, LEADER_SILENT);
	leader->n_stores++; /* the answer to a store under way is ignored */
	leader->n_expired = 0;
	leader->term_key = (struct sign_key){ 0 };
	memset(leader->log.term_seed, 0, sizeof(leader->log.term_seed));
	ledger_done(&leader->next);
	if (leader->round.n + leader->waiting.n > 0)
		out_log(out, TRACE_WARN,
			"this node no longer keeps the ledger -> %zu commands rejected",
			leader->round.n + leader->waiting.n);
	refuse(leader, &leader->round, OUTCOME_NO_LEADER, not_the_leader);
	refuse(leader, &leader->waiting, OUTCOME_NO_LEADER, not_the_leader);
}

/* How this agent becomes the leader: by its log, by creating it, or with a new term. And how it
 * ends. */

bool leader_saved(struct leader *leader, const struct record_leader *record)
{
	assert(leader->state == LEADER_SILENT);
	return leader_log_read(&leader->log, record);
}

static bool distrust_log(struct leader *leader, struct out *out, const char *why)
{
	leader->log.contradictory = true;
	out_log(out, TRACE_ERR,
		"%s -> not used; owned blocks keep serving, the ledger must come from another node",
		why);
	return false;
}

bool leader_start(struct leader *leader, const struct uid *uid, bool log_lost, struct out *out)
{
	const struct ledger *value = leader_value(leader);

	leader->uid = *uid;
	if (!GUARD(start_not_lost, !log_lost))
		return distrust_log(leader, out, "leader.log is lost");
	if (!GUARD(start_consistent, !leader->log.contradictory))
		return distrust_log(leader, out, "leader.log contradicts itself");
	if (leader->log.last_write == 0)
		return false;
	if (!GUARD(start_complete, value->version > 0))
		return distrust_log(leader, out, "leader.log holds no complete ledger");
	if (!value->config.ended && !GUARD(start_own_log, ledger_is_leader(value, uid)))
		return distrust_log(leader, out, "leader.log belongs to another node");
	if (!GUARD(start_block_len, value->config.block_len == BLOCK_LEN))
		return distrust_log(leader, out, "leader.log has blocks of another size");
	leader->term_key = sign_key_from_seed(leader->log.term_seed);
	if (!GUARD(start_term_key, sign_pk_eq(&leader->term_key.pk, &value->config.term_pk)))
		return distrust_log(leader, out, "leader.log lacks the key of its term");
	ledger_sign(leader->log.value, &leader->term_key);
	if (value->config.ended || value->config.shared)
		return true;
	leader_review_cooling(leader, out->now);
	leader_become(leader, LEADER_IDLE);
	out_log(out, TRACE_INFO,
		"leader.log ends at ledger version %llu -> this node is the leader",
		(unsigned long long)value->version);
	return true;
}

static void use_seed(struct leader *leader, const uint8_t term_seed[32])
{
	memcpy(leader->log.term_seed, term_seed, sizeof(leader->log.term_seed));
	leader->term_key = sign_key_from_seed(term_seed);
}

void leader_create(struct leader *leader, const struct ledger_config *config, const struct uid *uid,
		   const uint8_t term_seed[32], struct out *out)
{
	struct ledger_config first = *config;

	if (leader->log.contradictory) {
		out_log(out, TRACE_ERR,
			"leader.log exists, but cannot be trusted -> no cluster created; move "
			"it away if its cluster is not needed");
		return;
	}
	assert(uid_eq(&config->leader, uid));
	assert(leader_value(leader)->version == 0);
	leader->uid = *uid;
	use_seed(leader, term_seed);
	first.term = 1;
	first.term_pk = leader->term_key.pk;
	ledger_create(&leader->next, &first);
	leader_store_next(leader, LEADER_CREATING, out);
}

void leader_begin(struct leader *leader, const struct leader_term *term, struct out *out)
{
	struct command command = { .uid = *term->uid, .op = COMMAND_LEADER };
	struct reply reply;

	leader_stop(leader, out);
	if (leader->state == LEADER_DEAD)
		return;
	leader->uid = *term->uid;
	use_seed(leader, term->seed);
	command.term = (struct term_change){
		.term = term->number,
		.term_pk = leader->term_key.pk,
	};
	ledger_copy(&leader->next, term->base);
	if (!ledger_apply(&leader->next, &command, &reply)) {
		out_log(out, TRACE_ERR, "%s -> this node does not keep the ledger", reply.text);
		return;
	}
	leader_store_next(leader, LEADER_CREATING, out);
}

bool leader_hand_over(struct leader *leader, const struct peer_row *successor, struct out *out)
{
	struct command command = { .uid = leader->uid,
				   .op = COMMAND_LEADER,
				   .term.leader = successor->uid };

	command.term.shared = uid_eq(&successor->uid, &leader->uid);
	return leader_submit(leader, 0, &command, out);
}

void leader_erase(struct leader *leader, const struct sign_pk *current, struct out *out)
{
	if (leader->state == LEADER_SILENT &&
	    GUARD(erase_other_term, !sign_pk_eq(&leader->log.term_pk, current)))
		leader_log_erase(&leader->log, LEADER_TAG, out);
}

/*
 * A round's way through the shared store, for core/leader/k8s_store.c. The value then goes into
 * leader.log like any other. That copy decides nothing: it survives the loss of the object and of
 * all agents.
 */

bool leader_is_writing(const struct leader *leader)
{
	return leader->state == LEADER_CREATING || leader->state == LEADER_STORING;
}

const struct ledger *leader_unshared(const struct leader *leader)
{
	return leader_is_writing(leader) && leader->unshared ? &leader->next : NULL;
}

/* A write costs the same for one command as for all. In a crowd each answer brings another
 * command, which would just miss a write that began at once. */
static void expect_commands(struct leader *leader, struct instant now)
{
	size_t n = leader->round.n + leader->waiting.n;

	if (n < LEADER_GATHER_MIN)
		return;
	leader->n_expected = n < LEADER_WAITING_MAX ? n : LEADER_WAITING_MAX;
	leader->gather_until = instant_add_ms(now, LEADER_GATHER_MS);
}

void leader_unshared_rows(struct leader *leader, struct arena *arena, struct rows *ret)
{
	ledger_all_rows(leader_log_preview(&leader->log, &leader->next), arena, ret);
	leader_log_end_preview(&leader->log);
}

void leader_shared(struct leader *leader, struct out *out)
{
	assert(leader_unshared(leader));
	leader->unshared = false;
	expect_commands(leader, out->now);
	leader_log_write(&leader->log, &leader->next, LEADER_TAG | leader->n_stores, out);
}

void leader_suspend(struct leader *leader, struct out *out)
{
	leader->suspended = true;
	leader_refuse_suspended(leader, &leader->waiting);
	if (!leader_unshared(leader))
		return;
	leader_refuse_suspended(leader, &leader->round);
	ledger_done(&leader->next);
	if (leader->state == LEADER_CREATING)
		leader_stop(leader, out);
	else
		leader_become(leader, LEADER_IDLE);
}

void leader_resume(struct leader *leader)
{
	leader->suspended = false;
}
