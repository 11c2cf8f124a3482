/* SPDX-License-Identifier: Apache-2.0 */
#include "core/leader/k8s_store.h"

#include "base/fsm.h"
#include "core/leader/bootstrap.h"
#include "core/node/node.h"

enum { ROW_BYTES = 200 };

static const unsigned may_become[SHARED_STATE_COUNT] = {
	[SHARED_FOLLOWING] = MAY(SHARED_READING),
	[SHARED_READING] = MAY(SHARED_ASKING) | MAY(SHARED_READING) | MAY(SHARED_FOLLOWING),
	[SHARED_ASKING] = MAY(SHARED_KEEPING) | MAY(SHARED_READING) | MAY(SHARED_FOLLOWING),
	[SHARED_KEEPING] = MAY(SHARED_READING) | MAY(SHARED_FOLLOWING),
};

static void move_shared(struct core *core, enum shared_state next)
{
	struct shared *shared = &core->shared;

	STATE_MOVE(may_become, shared->state, next);
	shared->since = core->out.now;
	shared->call.id = 0;
	if (next != SHARED_ASKING)
		ledger_done(&shared->value);
	if (next != SHARED_KEEPING)
		core->founding = false;
}

/* Kubernetes nodes may have joined a cluster whose ledger is a file. */
static bool is_in_use(const struct core *core)
{
	return core->platform.has_store && core->platform.whole.number &&
	       (core->view.version == 0 || core->view.config.shared || trust_obeys_store(core));
}

/* ---- the head */

static void learn_head(struct core *core, const struct ledger_head *head)
{
	struct shared *shared = &core->shared;
	bool was_another = platform_is_another(core);

	if (!sign_pk_eq(&core->platform.head.term_pk, &head->term_pk)) {
		shared->head_since = core->out.now;
		shared->unfit[0] = '\0';
		core->dial.changed = true;
	}
	if (!shared_is_behind(core))
		shared->behind_since = core->out.now;
	core->platform.head = *head;
	core->platform.head_read = true;
	if (!MUTANT(store_names_nobody))
		core->trust.store_pk = head->term_pk;
	if (platform_is_another(core) && !was_another)
		out_trace(&core->out, TRACE_ERR,
			  "the ConfigMap weft-ledger belongs to another cluster, kept by "
			  "%s, than this node is in -> no new pods here; keep one of the "
			  "two and remove the other: run 'weftd --reset' on its nodes, and "
			  "delete the ConfigMap if it belongs to that one",
			  head->node);
}

static uint64_t highest_claim(const struct core *core)
{
	uint64_t term = core->trust.term;

	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->term.number > term)
			term = core->links.items[i]->term.number;
	return term;
}

static int64_t retry_ms(const struct shared *shared)
{
	return shared->n_tries > 3 ? SHARED_RETRY_MAX_MS
				   : (SHARED_RETRY_MS << shared->n_tries) - SHARED_RETRY_MS;
}

/* No node watches the object: each of thousands would hear of every write. */
static int64_t head_pause_ms(const struct core *core)
{
	const struct shared *shared = &core->shared;
	int64_t factor = 1 + (int64_t)platform_nodes(core) / SHARED_HEAD_NODES;
	uint64_t claim = highest_claim(core);

	if (claim > core->platform.head.term && claim != shared->claimed)
		return SHARED_RETRY_MS;
	if (claim > core->platform.head.term || core->view.version == 0 ||
	    platform_is_another(core) ||
	    (strcmp(core->platform.head.node, core->lease.holder) != 0 &&
	     instant_after(core->lease.answered_at, shared->answered_at)))
		return retry_ms(shared) * factor;
	return SHARED_HEAD_MS * factor;
}

/* ---- reading, and what follows from it */

static void doubt_store(struct core *core, const char *why)
{
	if (core->shared.state == SHARED_KEEPING && keeper_is_active(core->keeper))
		out_trace(&core->out, TRACE_WARN,
			  "%s -> reading the ledger again; owned blocks keep serving", why);
	core->lease.taken = false;
	keeper_suspend(core->keeper, &core->out);
	move_shared(core, SHARED_READING);
}

/* It is never overwritten: a newer agent may have written it. */
static void refuse_value(struct core *core, const char *why)
{
	text_line(core->shared.unfit, "%s", why);
	out_trace(&core->out, TRACE_ERR, "%s -> this node does not keep the ledger",
		  shared_warning(core));
	lease_give_up(core, SHARED_UNFIT_MS);
}

static bool head_describes(const struct ledger_head *head, const struct ledger *value)
{
	return head->version == value->version && hash_eq(&head->root, &value->root);
}

/* NULL, or why this node cannot build on it. */
static const char *load_value(struct core *core, const struct call_answer *answer)
{
	struct ledger *value = &core->shared.value;

	if (answer->result == CALL_UNREADABLE)
		return answer->text;
	if (!answer->revision.text[0])
		return NULL;
	if (!ledger_overlay(value, 0, answer->head.version, &answer->rows) ||
	    !GUARD(stored_root, head_describes(&answer->head, value)) || !value->config.shared)
		return "its rows are damaged";
	if (!GUARD(keeper_not_banned, !ledger_bans(value, &core->settings.uid)))
		return "this node was reported stolen, and needs 'weftd --reset'";
	return feeds_why_foreign(core, &value->config);
}

static void value_read(struct core *core, const struct call_answer *answer)
{
	const char *unfit = load_value(core, answer);

	if (!GUARD(stored_value_fits, !unfit)) {
		refuse_value(core, unfit);
		return;
	}
	core->shared.unfit[0] = '\0';
	core->shared.revision = answer->revision;
	move_shared(core, SHARED_ASKING);
	core->dial.changed = true;
	witness_ask(core);
	/* A restore would have changed the Lease, or failed a call. */
	if (core->lease.taken && !MUTANT(taker_asks_late))
		witness_backdate(core, core->lease.quiet_since, core->shared.value.version);
}

static bool lists_another_member(const struct core *core, const struct ledger *value)
{
	for (size_t i = 0; i < platform_nodes(core); i++) {
		const struct peer_row *row = ledger_peer(value, core->platform.whole.nodes[i].name);

		if (row && row->status == PEER_ATTACHED)
			return true;
	}
	return false;
}

/* catch_up.c needs a view, and no node has one after all were replaced or restarted. */
static bool nobody_knows_more(const struct core *core)
{
	const struct shared *shared = &core->shared;

	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->has_version > shared->value.version)
			return false;
	return !core_is_offered_cluster(core) &&
	       (dial_platform_asked(core) ||
		instant_diff_ms(core->out.now, shared->since) >= WITNESS_LINKED_MS) &&
	       !lists_another_member(core, &shared->value);
}

static bool may_build_on(const struct core *core, const struct ledger *base)
{
	if (core->shared.value.version == 0 &&
	    !GUARD(restore_after_backups, !core_backups_may_follow(core)))
		return false;
	return GUARD(shared_witnessed,
		     witness_heard(core) || (shared_searches(core) && nobody_knows_more(core))) &&
	       GUARD(shared_awaits_claim, !shared_awaits_stranded(core, base->config.term)) &&
	       GUARD(shared_on_proven, base->version >= core->terms.proven ||
					       core->view.version >= core->terms.proven ||
					       shared_search_is_over(core));
}

static void begin_term_on(struct core *core, const struct ledger *base)
{
	const struct ledger *stored = &core->shared.value;

	if (base->version < core->view.version)
		out_trace(&core->out, TRACE_ERR,
			  "the cluster has continued without this node's ledger version %llu -> "
			  "using the ConfigMap weft-ledger",
			  (unsigned long long)core->view.version);
	else if (base->version < core->terms.proven)
		out_trace(&core->out, TRACE_ERR,
			  "no node has ledger version %llu any more -> continuing from "
			  "version %llu; blocks granted since then return to the nodes that "
			  "have pods there",
			  (unsigned long long)core->terms.proven,
			  (unsigned long long)base->version);
	else if (base != stored && !base->config.ended)
		out_trace(&core->out, TRACE_ERR,
			  "the ConfigMap weft-ledger was %s -> restoring version %llu, the "
			  "newest that the nodes show",
			  stored->version ? "rolled back" : "deleted",
			  (unsigned long long)base->version);
	terms_begin(core, base, 0);
}

/* After a restore the higher number may be that of a lost term. */
static const struct ledger *choose_base(const struct core *core)
{
	const struct shared *shared = &core->shared;

	if (GUARD(shared_newest_base, shared->value.version >= core->view.version))
		return &shared->value;
	return GUARD(restore_a_descendant, !shared_has_forked(core)) ? &core->view : &shared->value;
}

/* False: not yet. */
static bool start_keeping(struct core *core)
{
	const struct ledger *base = choose_base(core);

	/* If there was an object, nodes may have joined since they said that they know none. */
	if (base->version == 0)
		return (core->shared.head_since.ms == 0 || witness_heard(core)) &&
		       founding_try_shared(core);
	if (keeper_is_writing(core->keeper) || !may_build_on(core, base))
		return false;
	if (shared_hears_of_term_after(core, base->config.term)) {
		out_trace(&core->out, TRACE_ERR,
			  "a neighbour claims a term that the ConfigMap weft-ledger lacks, and no "
			  "node has restored it -> continuing without it; new blocks in %d s",
			  SHARED_HOLDS_MS / 1000);
		core->shared.grants_at = instant_add_ms(core->out.now, SHARED_HOLDS_MS);
	}
	/* A new term costs each node a full copy. */
	if (keeper_is_active(core->keeper) &&
	    GUARD(resume_unchanged, head_describes(&core->platform.head, &core->view)))
		out_event(&core->out, TRACE_INFO,
			  "the API server has the newest ledger -> accepting commands again");
	else
		begin_term_on(core, base);
	return true;
}

/* ---- writing */

static void write_value(struct core *core, const struct ledger *value)
{
	struct store_call *call = calls_open(core, &core->shared.call, CALL_WRITE_LEDGER);

	call->replaces = core->shared.revision;
	call->head = (struct ledger_head){ .cluster = value->config.cluster,
					   .keeper = value->config.keeper,
					   .term = value->config.term,
					   .version = value->version,
					   .term_pk = value->config.term_pk,
					   .root = value->root };
	memcpy(call->head.node, core->settings.name, sizeof(call->head.node));
	keeper_unshared_rows(core->keeper, &core->out.arena, &call->rows);
	core->shared.written = call->head;
}

static void value_written(struct core *core, const struct call_answer *answer)
{
	const struct ledger *value = keeper_unshared(core->keeper);
	struct shared *shared = &core->shared;

	shared->revision = answer->revision;
	shared->bytes = answer->bytes;
	shared->n_failures = 0;
	learn_head(core, &shared->written);
	/* The keeper may have stopped, or begun another term, since the call. */
	if (value && head_describes(&shared->written, value))
		keeper_shared(core->keeper, &core->out);
	else
		doubt_store(core, "the term has ended");
}

static bool is_fuller_than(const struct shared *shared, uint32_t percent)
{
	return shared->bytes >= SHARED_BYTES_MAX / 100 * percent;
}

/* A value that is too large would fail every write, also the one that frees a row. */
bool shared_reserve_room(struct core *core, const struct command *command)
{
	struct shared *shared = &core->shared;

	if (command->op == COMMAND_ACQUIRE)
		return !is_fuller_than(shared, SHARED_BLOCKS_PERCENT);
	if (!core->view.config.shared || command->op != COMMAND_ATTACH ||
	    ledger_peer(&core->view, command->attach.name))
		return true;
	if (!GUARD(room_for_name, !is_fuller_than(shared, SHARED_NAMES_PERCENT)))
		return false;
	if (keeper_is_writing(core->keeper))
		shared->bytes += ROW_BYTES;
	return true;
}

/* ---- answers and time */

static void ledger_answered(struct core *core, const struct call_answer *answer)
{
	struct shared *shared = &core->shared;
	enum call_type type = shared->call.type;
	bool exists = answer->revision.text[0] != '\0';

	shared->answered_at = core->out.now;
	shared->n_tries++;
	if (type != CALL_WRITE_LEDGER && answer->result == CALL_DONE)
		learn_head(core, exists ? &answer->head : &(struct ledger_head){ 0 });
	if (shared->state == SHARED_FOLLOWING) {
		if (answer->result == CALL_UNREADABLE)
			text_line(shared->unfit, "%s", answer->text);
	} else if (!GUARD(silence_is_not_stored, answer->result != CALL_FAILED)) {
		shared->n_failures++;
		doubt_store(core, answer->text);
	} else if (type == CALL_READ_LEDGER) {
		value_read(core, answer);
	} else if (!GUARD(changed_is_not_stored, answer->result != CALL_CHANGED) ||
		   (type == CALL_READ_HEAD &&
		    !GUARD(head_unchanged, revision_eq(&answer->revision, &shared->revision)))) {
		doubt_store(core, "the ConfigMap weft-ledger has changed");
	} else {
		shared->n_tries = 0;
		if (type == CALL_WRITE_LEDGER)
			value_written(core, answer);
	}
}

void shared_answered(struct core *core, const struct call_answer *answer)
{
	struct shared *shared = &core->shared;
	const struct call_answer *ended;

	if (core->stopping || !is_in_use(core))
		return;
	if ((ended = calls_close(core, &core->lease.call, answer))) {
		lease_answered(core, ended);
		if (ended->result == CALL_FAILED && shared->state != SHARED_FOLLOWING) {
			shared->n_failures = 0;
			doubt_store(core, ended->text);
		}
	}
	if ((ended = calls_close(core, &shared->call, answer)))
		ledger_answered(core, ended);
}

static void follow_lease(struct core *core)
{
	struct shared *shared = &core->shared;

	if (core->lease.held == (shared->state != SHARED_FOLLOWING))
		return;
	shared->n_tries = shared->n_failures = shared->bytes = 0;
	keeper_stop(core->keeper, &core->out);
	move_shared(core, core->lease.held ? SHARED_READING : SHARED_FOLLOWING);
}

/* A holder reads the head too: an idle one would not notice that the object is gone. */
static struct instant next_read_at(const struct core *core)
{
	const struct shared *shared = &core->shared;

	if (shared->state == SHARED_FOLLOWING)
		return instant_add_ms(shared->answered_at, head_pause_ms(core));
	if (keeper_is_writing(core->keeper))
		return instant_never();
	return instant_add_ms(shared->answered_at,
			      shared->state == SHARED_READING ? retry_ms(shared) : LEASE_RENEW_MS);
}

void shared_run(struct core *core)
{
	struct shared *shared = &core->shared;

	if (!is_in_use(core)) {
		core->lease.held = false;
		follow_lease(core);
		return;
	}
	shared_answered(core, NULL);
	if (core->platform.head_read)
		lease_run(core);
	follow_lease(core);
	if (shared->state == SHARED_ASKING && start_keeping(core)) {
		witness_end(core);
		keeper_resume(core->keeper);
		move_shared(core, SHARED_KEEPING);
	}
	if (shared->state == SHARED_KEEPING && keeper_is_silent(core->keeper))
		move_shared(core, SHARED_READING);
	else if (shared->state != SHARED_KEEPING && keeper_unshared(core->keeper))
		keeper_suspend(core->keeper, &core->out);
	if (shared->call.id)
		return;
	if (keeper_unshared(core->keeper)) {
		write_value(core, keeper_unshared(core->keeper));
	} else if (instant_reached(core->out.now, next_read_at(core))) {
		shared->claimed = highest_claim(core);
		(void)calls_open(core, &shared->call,
				 shared->state == SHARED_READING ? CALL_READ_LEDGER
								 : CALL_READ_HEAD);
	}
}

/* The waits of ASKING need no deadline: weft-kube speaks once a second. */
struct instant shared_deadline(const struct core *core)
{
	const struct shared *shared = &core->shared;

	if (!is_in_use(core))
		return instant_never();
	return instant_min(shared->call.id ? shared->call.until : next_read_at(core),
			   core->platform.head_read ? lease_deadline(core) : instant_never());
}

const char *shared_warning(struct core *core)
{
	const struct shared *shared = &core->shared;
	const char *trouble = shared->call.trouble[0] ? shared->call.trouble
						      : core->lease.call.trouble;

	if (!is_in_use(core))
		return NULL;
	if (shared->unfit[0])
		return out_text(&core->out,
				"the ConfigMap weft-ledger cannot be used here: %s (if it is "
				"damaged, delete it: running nodes restore it)",
				shared->unfit);
	if (trouble[0])
		return out_text(&core->out,
				"the ledger's store fails, so new blocks may wait; owned blocks "
				"keep serving: %s",
				trouble);
	if (core->platform.head_read && core->platform.head.term == 0 && core->view.version == 0 &&
	    core_in_cluster(core))
		return "the ConfigMap weft-ledger is gone, and no linked node has the "
		       "ledger: start the node that kept it last, or restore the "
		       "ConfigMap; else follow the steps in reset.yaml";
	if (is_fuller_than(shared, SHARED_WARN_PERCENT))
		return out_text(&core->out,
				"the ledger fills %u %% of the ConfigMap weft-ledger; from %d %% "
				"on no new node can join: run 'weftctl forget NODE' for nodes "
				"that are gone, then restart weftd here",
				shared->bytes / (SHARED_BYTES_MAX / 100), SHARED_NAMES_PERCENT);
	return NULL;
}

/* The questions that other modules ask about the shared store. Nothing changes here. */

bool shared_may_keep(const struct core *core)
{
	return core->platform.head_read && core->platform.whole.has_self && core->underlay.have &&
	       core->keys.ids.n > 0 && core->session.state != SESSION_LEFT && !clone_alarm(core) &&
	       GUARD(keep_own_cluster, !platform_is_another(core));
}

bool shared_is_failing(const struct core *core)
{
	return core->shared.n_failures >= SHARED_FAILURES_MAX ||
	       (keeper_is_writing(core->keeper) &&
		instant_diff_ms(core->out.now, core->shared.answered_at) > LEASE_DURATION_MS);
}

bool shared_searches(const struct core *core)
{
	return core->shared.state == SHARED_ASKING && core->view.version == 0;
}

static bool head_has_stood(const struct core *core, int64_t ms)
{
	return core->platform.head.term > 0 &&
	       instant_diff_ms(core->out.now, core->shared.head_since) >= ms;
}

bool shared_is_behind(const struct core *core)
{
	return core->platform.head_read && core->platform.head.term <= core->trust.term &&
	       !sign_pk_eq(&core->platform.head.term_pk, &core->trust.term_pk);
}

/* A node without a ledger can restore nothing. It only needs a later term than its own. */
bool shared_is_stranded(const struct core *core)
{
	struct instant since = instant_max(core->shared.behind_since, core->lease.holder_since);

	if (!shared_is_behind(core))
		return false;
	if (core->view.version == 0)
		return strcmp(core->platform.head.node, core->lease.holder) == 0 &&
		       head_has_stood(core, TERMS_RIVAL_MS);
	return links_count(&core->links, LINK_UP, true) +
			       links_count(&core->links, LINK_UP, false) >
		       0 &&
	       GUARD(stranded_waits, instant_diff_ms(core->out.now, since) >= SHARED_STRANDED_MS);
}

/* Of a node that misses the keeper, between two reads of the Lease. */
static int64_t longest_rest_ms(const struct core *core)
{
	return shared_rest_span_ms(core) < LEASE_MISSED_MS ? shared_rest_span_ms(core)
							   : LEASE_MISSED_MS;
}

bool shared_hears_of_term_after(const struct core *core, uint64_t term)
{
	for (size_t i = 0; i < core->links.n; i++)
		if (ledger_term_of(core->links.items[i]->has_version) > term)
			return true;
	return false;
}

/* Stranded nodes take the Lease from each other, so their wait must not begin with it. */
static int64_t waited_ms(const struct core *core)
{
	const struct shared *shared = &core->shared;
	struct instant since = shared_is_behind(core) && !MUTANT(stranded_wait_anew)
				       ? shared->behind_since
				       : shared->since;

	return instant_diff_ms(core->out.now, since);
}

/* A node without a ledger searches only while it holds the Lease. */
bool shared_search_is_over(const struct core *core)
{
	return instant_diff_ms(core->out.now, core->shared.since) >= SHARED_MISSING_MS ||
	       (core->view.version > 0 && waited_ms(core) >= SHARED_MISSING_MS);
}

bool shared_awaits_stranded(const struct core *core, uint64_t term)
{
	int64_t wait_ms = SHARED_MISSING_MS + 2 * longest_rest_ms(core);

	return GUARD(claim_wait_ends, waited_ms(core) < wait_ms) &&
	       shared_hears_of_term_after(core, term);
}

bool shared_defers(const struct core *core, const struct command *command)
{
	return command->op == COMMAND_ACQUIRE &&
	       !GUARD(holds_come_first, instant_reached(core->out.now, core->shared.grants_at));
}

const char *shared_node_to_dial(const struct core *core)
{
	const struct ledger_head *head = &core->platform.head;

	if (head->version <= core->view.version || platform_is_another(core) ||
	    !head_has_stood(core, core->view.version ? SHARED_GOSSIP_MS : SHARED_RETRY_MS))
		return NULL;
	return head->node;
}

/* A descendant has each row as it is stored, or has changed it after the stored version. */
static bool block_has_forked(const struct core *core, uint32_t at)
{
	const struct ledger *stored = &core->shared.value, *view = &core->view;
	const struct block_row *theirs = &stored->blocks[at], *ours = &view->blocks[at];
	const struct peer_row *owner, *known;

	if (ours->changed <= stored->version)
		return ours->changed != theirs->changed || !uid_eq(&ours->owner, &theirs->owner);
	owner = ledger_member(stored, &theirs->owner);
	if (!owner)
		return false;
	known = ledger_peer_by_uid(view, &owner->uid);
	if (known)
		return !MUTANT(fork_by_owner) && known->changed <= stored->version &&
		       known->changed != owner->changed;
	/* That owner has come since the restore, or had gone before it. Clocks can be wrong. */
	return !MUTANT(fork_by_time) && theirs->minute > ours->minute &&
	       GUARD(fork_owner_lives, links_up_with(&core->links, &owner->uid));
}

bool shared_has_forked(const struct core *core)
{
	const struct ledger *stored = &core->shared.value;

	for (uint32_t i = 0; i < stored->n_blocks; i++)
		if (i >= core->view.n_blocks || block_has_forked(core, i))
			return true;
	return false;
}

int64_t shared_rest_span_ms(const struct core *core)
{
	return (int64_t)(platform_nodes(core) / LEASE_WATCHERS) * 2 * LEASE_RENEW_MS;
}
