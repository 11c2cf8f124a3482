/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the ledger in a shared store: a ConfigMap in Kubernetes, or keys in etcd (protocol.md 3.2
 * and 3.7). Both offer the same calls, and replace a value only if it is still the one that was
 * read. etcd has no list of Nodes, so there the ledger's members stand in for that.
 *
 * A store that is restored from a backup can lose the latest terms. A node that follows such a lost
 * term is "stranded" if the new leader does not bring the term back, and then takes the lease
 * itself.
 *
 * A member reads only the head, which names the leader, its key and the version. It learns from
 * that whom to follow, and gets the rows by gossip. The holder of the lease writes each version of
 * its writer to the store. Whatever goes wrong, it recovers in one way: it reads the stored ledger,
 * catches up with the members, and continues on the newer of the two.
 *
 *   FOLLOWING --lease taken--> READING --read--> ASKING --caught up--> LEADING
 *       ^                         ^                 |                     |
 *   lease lost, in any state      +------ a conflict, or no answer -------+
 */
#include "core/leader/private.h"

#include "base/fsm.h"

enum { ROW_BYTES = 200 };

static const unsigned may_become[SHARED_STORE_STATE_COUNT] = {
	[SHARED_STORE_FOLLOWING] = MAY(SHARED_STORE_READING),
	[SHARED_STORE_READING] = MAY(SHARED_STORE_ASKING) | MAY(SHARED_STORE_READING) |
				 MAY(SHARED_STORE_FOLLOWING),
	[SHARED_STORE_ASKING] = MAY(SHARED_STORE_LEADING) | MAY(SHARED_STORE_READING) |
				MAY(SHARED_STORE_FOLLOWING),
	[SHARED_STORE_LEADING] = MAY(SHARED_STORE_READING) | MAY(SHARED_STORE_FOLLOWING),
};

static void move_store(struct leader_ctx *ctx, enum shared_store_state next)
{
	struct shared_store *store = &ctx->store;

	STATE_MOVE(may_become, store->state, next);
	store->since = ctx->out->now;
	store->call.id = 0;
	if (next != SHARED_STORE_ASKING)
		ledger_done(&store->value);
	if (next != SHARED_STORE_LEADING)
		ctx->node->creating = false;
}

/* Returns false if there is no shared store to use. Even Kubernetes nodes may have joined a cluster
 * whose leader keeps the ledger in a local file. */
static bool is_in_use(const struct leader_ctx *ctx)
{
	bool is_file = ctx->view->version > 0 && !ctx->view->config.shared &&
		       !trust_obeys_store(ctx->replica);

	if (!ctx->node->k8s.has_store)
		return false;
	return ctx->settings->etcd || (ctx->node->k8s.whole.number && !is_file);
}

/* With etcd, a node competes for the lease only if it belongs to a cluster whose ledger has been
 * moved there. This ensures that no node creates a cluster in etcd, and that a node with the wrong
 * cluster secret cannot become leader. */
static bool uses_lease(const struct leader_ctx *ctx)
{
	return ctx->node->k8s.head_read && (!ctx->settings->etcd || shared_store_is_etcd(ctx));
}

/* ---- accessors for other modules */

size_t shared_store_other_nodes(const struct leader_ctx *ctx)
{
	return ctx->settings->etcd && ctx->view->n_attached > 0 ? ctx->view->n_attached - 1
								: k8s_nodes(ctx->node);
}

bool shared_store_may_lead(const struct leader_ctx *ctx)
{
	const struct k8s *k8s = &ctx->node->k8s;
	bool is_eligible = (k8s->whole.has_self || ctx->settings->etcd) && k8s_may_lead(ctx->node);
	bool can_serve = k8s->head_read && ctx->node->underlay.have && ctx->member->keys.ids.n > 0;

	if (ctx->ipam->session.state == SESSION_LEFT || ctx->node->id_state == ID_DUPLICATE)
		return false;
	if (!managers_allow(&ctx->view->config, &ctx->settings->uid))
		return false;
	return is_eligible && can_serve && GUARD(keep_own_cluster, !k8s_is_another(ctx->node));
}

bool shared_store_is_etcd(const struct leader_ctx *ctx)
{
	if (ctx->settings->etcd)
		return ctx->view->config.shared || trust_obeys_store(ctx->replica);
	return ctx->view->config.shared && transfer_can_use_etcd(ctx, ledger_leader(ctx->view));
}

bool shared_store_is_failing(const struct leader_ctx *ctx)
{
	return ctx->store.n_failures >= SHARED_STORE_FAILURES_MAX ||
	       (ledger_writer_is_writing(ctx->node->writer) &&
		instant_diff_ms(ctx->out->now, ctx->store.answered_at) > LEASE_DURATION_MS);
}

bool shared_store_searches(const struct leader_ctx *ctx)
{
	return ctx->store.state == SHARED_STORE_ASKING && ctx->view->version == 0;
}

static bool term_is_older_than(const struct leader_ctx *ctx, int64_t ms)
{
	return ctx->node->k8s.head.term > 0 &&
	       instant_diff_ms(ctx->out->now, ctx->store.head_since) >= ms;
}

bool shared_store_is_behind(const struct leader_ctx *ctx)
{
	return ctx->node->k8s.head_read && ctx->node->k8s.head.term <= ctx->replica->trust.term &&
	       !sign_pk_eq(&ctx->node->k8s.head.term_pk, &ctx->replica->trust.term_pk);
}

/* A stranded node normally takes the lease to write its own ledger back to the store. A node that
 * has lost its ledger can be stranded too, since it still remembers the lost term's number and
 * rejects the current leader's term. It takes the lease only to begin a higher term. */
bool shared_store_is_stranded(const struct leader_ctx *ctx)
{
	struct instant since = instant_max(ctx->store.behind_since, ctx->lease.holder_since);

	if (!shared_store_is_behind(ctx))
		return false;
	if (ctx->view->version == 0)
		return strcmp(ctx->node->k8s.head.node, ctx->lease.holder) == 0 &&
		       term_is_older_than(ctx, ELECTION_RIVAL_MS);
	return conns_count_all(&ctx->member->conns, CONN_UP) > 0 &&
	       GUARD(stranded_waits,
		     instant_diff_ms(ctx->out->now, since) >= SHARED_STORE_STRANDED_MS);
}

/* Returns the longest interval between two reads of the lease while the leader appears to be
 * down. */
static int64_t longest_pause_ms(const struct leader_ctx *ctx)
{
	return shared_store_jitter_ms(ctx) < LEASE_MISSED_MS ? shared_store_jitter_ms(ctx)
							     : LEASE_MISSED_MS;
}

static bool hears_of_term_after(const struct leader_ctx *ctx, uint64_t term)
{
	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (ledger_term_of(conn->has_version) > term)
			return true;
	return false;
}

/* Returns how long we have been waiting for a lost ledger version to turn up. Stranded nodes take
 * the lease from each other, so they count from when they noticed the loss. Their wait would never
 * end if it restarted with each change of holder. */
static int64_t waited_ms(const struct leader_ctx *ctx)
{
	const struct shared_store *store = &ctx->store;
	struct instant since = RULE(stranded_wait_goes_on, shared_store_is_behind(ctx))
				       ? store->behind_since
				       : store->since;

	return instant_diff_ms(ctx->out->now, since);
}

/* Returns true once we have waited long enough for a ledger version that is known to have existed,
 * but that neither we nor the store have. The wait counts from when we read the stored ledger. A
 * node with a ledger of its own may also count from when it noticed the loss. */
static bool search_is_over(const struct leader_ctx *ctx)
{
	return instant_diff_ms(ctx->out->now, ctx->store.since) >= SHARED_STORE_MISSING_MS ||
	       (ctx->view->version > 0 && waited_ms(ctx) >= SHARED_STORE_MISSING_MS);
}

/* Returns true if we should delay leading because a neighbour claims a later term than the store
 * has. We cannot verify the claim. If it is true, blocks that look free to us may be in use, and
 * that node will soon take the lease and restore its ledger. The delay is limited, so that a false
 * claim cannot keep the cluster without a leader. */
static bool awaits_stranded_node(const struct leader_ctx *ctx, uint64_t term)
{
	int64_t wait_ms = SHARED_STORE_MISSING_MS + 2 * longest_pause_ms(ctx);

	return GUARD(claim_wait_ends, waited_ms(ctx) < wait_ms) && hears_of_term_after(ctx, term);
}

bool shared_store_defers(const struct leader_ctx *ctx, const struct command *command)
{
	bool may_get_block = command->op == COMMAND_ACCESS && !command->access.removes &&
			     entries_needs_block(&command->access.entry);

	return (command->op == COMMAND_ACQUIRE || may_get_block) &&
	       RULE(holds_come_first, !instant_reached(ctx->out->now, ctx->store.grants_at));
}

const char *shared_store_node_to_dial(const struct leader_ctx *ctx)
{
	const struct ledger_head *head = &ctx->node->k8s.head;

	if (head->version <= ctx->view->version || k8s_is_another(ctx->node) ||
	    !term_is_older_than(ctx, ctx->view->version ? SHARED_STORE_GOSSIP_MS
							: SHARED_STORE_RETRY_MS))
		return NULL;
	return head->node;
}

/* Returns true if this block shows that our view and the stored ledger have diverged. If our view
 * descends from the stored ledger, each row is either the same in both, or has changed in our view
 * after the stored version. */
static bool block_has_forked(const struct leader_ctx *ctx, uint32_t at)
{
	const struct ledger *stored = &ctx->store.value, *view = ctx->view;
	const struct block_row *theirs = &stored->blocks[at], *ours = &view->blocks[at];
	const struct peer_row *owner, *known;

	if (ours->changed <= stored->version)
		return ours->changed != theirs->changed || !uid_eq(&ours->owner, &theirs->owner);
	owner = ledger_member(stored, &theirs->owner);
	if (!owner)
		return false;
	known = ledger_peer_by_uid(view, &owner->uid);
	if (known)
		return known->changed <= stored->version &&
		       RULE(fork_by_owner, known->changed != owner->changed);
	/* The node that owns this block in the stored ledger is missing from our view. Either it
	 * joined after the store was restored from a backup, so the ledgers have diverged, or it
	 * left long ago and our view has dropped its row. A later timestamp on the stored block
	 * indicates the former. Clocks can be wrong, so we also require a connection to that node,
	 * as evidence that it has not left. */
	return RULE(fork_by_time, theirs->minute > ours->minute) &&
	       GUARD(fork_owner_lives, conns_up_with(&ctx->member->conns, &owner->uid));
}

bool shared_store_has_forked(const struct leader_ctx *ctx)
{
	const struct ledger *stored = &ctx->store.value;

	for (uint32_t i = 0; i < stored->n_blocks; i++)
		if (i >= ctx->view->n_blocks || block_has_forked(ctx, i))
			return true;
	return false;
}

int64_t shared_store_jitter_ms(const struct leader_ctx *ctx)
{
	return (int64_t)(shared_store_other_nodes(ctx) / LEASE_WATCHERS) * 2 * LEASE_RENEW_MS;
}

/* ---- the head: the summary that is stored with the ledger */

static void learn_head(struct leader_ctx *ctx, const struct ledger_head *head)
{
	struct shared_store *store = &ctx->store;
	bool was_another = k8s_is_another(ctx->node);

	if (!sign_pk_eq(&ctx->node->k8s.head.term_pk, &head->term_pk)) {
		store->head_since = ctx->out->now;
		store->unfit[0] = '\0';
		ctx->member->dial.changed = true;
	}
	if (!shared_store_is_behind(ctx))
		store->behind_since = ctx->out->now;
	if (ctx->settings->etcd && !ctx->node->k8s.head_read)
		gossip_self_changed(ctx->member);
	ctx->node->k8s.head = *head;
	ctx->node->k8s.head_read = true;
	STEP(store_names_leader, ctx->replica->trust.store_pk = head->term_pk);
	if (k8s_is_another(ctx->node) && !was_another)
		out_log(ctx->out, TRACE_ERR,
			"%s belongs to another cluster, led by %s -> no new pods here; "
			"keep one of the two clusters and remove the other: run '%s' on "
			"its nodes, and delete the stored ledger if it belongs to that one",
			k8s_ledger_name(ctx->node), head->node, node_reset_name(ctx->node));
}

static uint64_t highest_term_heard(const struct leader_ctx *ctx)
{
	uint64_t term = ctx->replica->trust.term;

	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (conn->term.number > term)
			term = conn->term.number;
	return term;
}

static int64_t retry_ms(const struct shared_store *store)
{
	return store->n_tries > 3
		       ? SHARED_STORE_RETRY_MAX_MS
		       : (SHARED_STORE_RETRY_MS << store->n_tries) - SHARED_STORE_RETRY_MS;
}

/* A restarted node must confirm that it still owns its blocks. Returns true if it should read the
 * whole stored ledger to do so. After a power cut, the store may have the only copy of the latest
 * version, and there may be no leader to distribute it. */
static bool must_read_own_blocks(const struct leader_ctx *ctx)
{
	return !ctx->ipam->session.store_read && term_is_older_than(ctx, SHARED_STORE_GOSSIP_MS);
}

/* Returns true if the leader named in the head has reconnected, and no longer reports its own
 * term's key. It may have lost its ledger. If the store has lost it too, only a member's copy can
 * restore it, so we must reread the head soon to find out. */
static bool leader_lacks_its_term(const struct leader_ctx *ctx)
{
	const struct ledger_head *head = &ctx->node->k8s.head;

	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (conn->state != CONN_UP || strcmp(conn->name, head->node) != 0)
			continue;
		if (instant_after(conn->since, ctx->store.head_since) &&
		    !sign_pk_eq(&conn->feed.shows, &head->term_pk))
			return true;
	}
	return false;
}

/* Returns true if the head should be polled often. That is the case while we lack a usable ledger
 * or confirmation of our blocks, and when the leader has changed or seems to have lost its
 * ledger. */
static bool head_is_unsettled(const struct leader_ctx *ctx)
{
	bool has_new_holder = strcmp(ctx->node->k8s.head.node, ctx->lease.holder) != 0 &&
			      instant_after(ctx->lease.answered_at, ctx->store.answered_at);

	if (ctx->view->version == 0 || k8s_is_another(ctx->node) || must_read_own_blocks(ctx))
		return true;
	return has_new_holder || leader_lacks_its_term(ctx);
}

/* Returns the interval at which a member polls the head. We poll rather than watch, because a watch
 * would send each write to thousands of nodes. */
static int64_t head_pause_ms(const struct leader_ctx *ctx)
{
	const struct shared_store *store = &ctx->store;
	int64_t factor = 1 + (int64_t)shared_store_other_nodes(ctx) / SHARED_STORE_HEAD_NODES;
	uint64_t claim = highest_term_heard(ctx);

	if (ctx->settings->etcd && (store->call.trouble[0] || !ctx->node->k8s.head_read))
		return retry_ms(store) * factor;
	if (claim > ctx->node->k8s.head.term && claim != store->claimed)
		return SHARED_STORE_RETRY_MS;
	if (claim > ctx->node->k8s.head.term || head_is_unsettled(ctx))
		return retry_ms(store) * factor;
	return SHARED_STORE_HEAD_MS * factor;
}

/* ---- reading the stored ledger, and starting to lead */

static void read_store_again(struct leader_ctx *ctx, const char *why)
{
	if (ctx->store.state == SHARED_STORE_LEADING && ledger_writer_is_active(ctx->node->writer))
		out_log(ctx->out, TRACE_WARN,
			"%s -> reading the ledger again; owned blocks keep serving", why);
	ctx->lease.taken = false;
	ledger_writer_suspend(ctx->node->writer, ctx->out);
	move_store(ctx, SHARED_STORE_READING);
}

/* Gives up the lease because we cannot use the stored ledger. We never overwrite it in that case,
 * because a newer release of Weft may have written it. */
static void refuse_value(struct leader_ctx *ctx, const char *why)
{
	text_line(ctx->store.unfit, "%s", why);
	out_log(ctx->out, TRACE_ERR, "%s -> this node is not the leader",
		shared_store_warning(ctx));
	lease_give_up(ctx, SHARED_STORE_UNFIT_MS);
}

static bool head_describes(const struct ledger_head *head, const struct ledger *value)
{
	return head->version == value->version && hash_eq(&head->root, &value->root);
}

/* Loads the answer into store.value. Returns why this node cannot use that ledger, or NULL. */
static const char *load_value(struct leader_ctx *ctx, const struct call_answer *answer)
{
	struct ledger *value = &ctx->store.value;

	if (answer->result == CALL_UNREADABLE)
		return answer->text;
	if (!answer->revision.text[0])
		return NULL;
	if (!ledger_load_rows(value, 0, answer->head.version, &answer->rows) ||
	    RULE(stored_root, !head_describes(&answer->head, value)) || !value->config.shared)
		return "its rows are damaged";
	return sync_why_foreign(ctx->replica, &value->config);
}

static void value_read(struct leader_ctx *ctx, const struct call_answer *answer)
{
	const char *unfit = load_value(ctx, answer);

	if (!unfit && !managers_allow(&ctx->store.value.config, &ctx->settings->uid) &&
	    ctx->store.value.version > ctx->view->version)
		unfit = "this node is not a manager";
	if (RULE(stored_value_fits, unfit)) {
		refuse_value(ctx, unfit);
		return;
	}
	ctx->store.unfit[0] = '\0';
	ctx->store.revision = answer->revision;
	session_store_read(ctx->ipam, &ctx->store.value);
	move_store(ctx, SHARED_STORE_ASKING);
	ctx->member->dial.changed = true;
	catch_up_begin(ctx);
	/* Members were already reporting their ledger versions while we watched the old leader's
	 * lease expire, so that time counts towards catching up. The store cannot have been
	 * restored from a backup meanwhile, since we would have seen the lease change or a call
	 * fail. */
	if (RULE(taker_asks_early, ctx->lease.taken))
		catch_up_backdate(ctx, ctx->lease.quiet_since, ctx->store.value.version);
}

/* Returns true if no other node seems to have a newer ledger than the store. This replaces
 * catch_up.c when we have no ledger of our own, as may happen after all nodes were replaced or
 * restarted. */
static bool nobody_knows_more(const struct leader_ctx *ctx)
{
	const struct shared_store *store = &ctx->store;

	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (conn->has_version > store->value.version)
			return false;
	return !member_is_offered_cluster(ctx->member) &&
	       (dial_k8s_asked(ctx->member) ||
		instant_diff_ms(ctx->out->now, store->since) >= CATCH_UP_LINKED_MS);
}

static bool may_build_on(const struct leader_ctx *ctx, const struct ledger *base)
{
	uint64_t proven = ctx->election.proven;
	bool caught_up = catch_up_is_done(ctx) ||
			 (shared_store_searches(ctx) && nobody_knows_more(ctx));
	bool has_proven = base->version >= proven || ctx->view->version >= proven;

	return GUARD(shared_caught_up, caught_up) &&
	       GUARD(shared_awaits_claim, !awaits_stranded_node(ctx, base->config.term)) &&
	       GUARD(shared_on_proven, has_proven || search_is_over(ctx));
}

static void begin_term_on(struct leader_ctx *ctx, const struct ledger *base)
{
	const struct ledger *stored = &ctx->store.value;

	if (base->version < ctx->view->version)
		out_log(ctx->out, TRACE_ERR,
			"the cluster has continued without this node's ledger version %llu -> "
			"using %s",
			(unsigned long long)ctx->view->version, k8s_ledger_name(ctx->node));
	else if (base->version < ctx->election.proven)
		out_log(ctx->out, TRACE_ERR,
			"no node has ledger version %llu any more -> continuing from "
			"version %llu; blocks granted since then return to the nodes that "
			"have pods there",
			(unsigned long long)ctx->election.proven,
			(unsigned long long)base->version);
	else if (base != stored && !base->config.ended)
		out_log(ctx->out, TRACE_ERR,
			"%s was %s -> restoring version %llu, the newest that the nodes have",
			k8s_ledger_name(ctx->node), stored->version ? "rolled back" : "deleted",
			(unsigned long long)base->version);
	election_begin(ctx, base, 0);
}

/* Chooses the ledger to continue from, normally the newer of the stored ledger and our view. If the
 * two have diverged, however, the cluster has abandoned our version, and the stored ledger wins. */
static const struct ledger *choose_base(const struct leader_ctx *ctx)
{
	const struct shared_store *store = &ctx->store;

	if (GUARD(shared_newest_base, store->value.version >= ctx->view->version))
		return &store->value;
	return GUARD(restore_a_descendant, !shared_store_has_forked(ctx)) ? ctx->view
									  : &store->value;
}

/* Creates the cluster, resumes our term or begins a new one. Returns false if it is too early, for
 * example because a member may still report a newer ledger. */
static bool start_leading(struct leader_ctx *ctx)
{
	const struct ledger *base = choose_base(ctx);

	/* Neither we nor the store have a ledger, so try to create a cluster. If we once saw a
	 * ledger in the store, catch up first. Nodes that reported being in no cluster may have
	 * joined that ledger's cluster since, and a second cluster would assign the same
	 * addresses. */
	if (base->version == 0)
		return (ctx->store.head_since.ms == 0 || catch_up_is_done(ctx)) &&
		       bootstrap_try_shared(ctx);
	if (ledger_writer_is_writing(ctx->node->writer) || !may_build_on(ctx, base))
		return false;
	if (hears_of_term_after(ctx, base->config.term)) {
		out_log(ctx->out, TRACE_ERR,
			"a neighbour claims a term that %s lacks, and no "
			"node has restored it -> continuing without it; new blocks in %d s",
			k8s_ledger_name(ctx->node), SHARED_STORE_HOLDS_MS / 1000);
		ctx->store.grants_at = instant_add_ms(ctx->out->now, SHARED_STORE_HOLDS_MS);
	}
	/* Continue the current term if possible, because a new term makes every node fetch the
	 * whole ledger. */
	if (ledger_writer_is_active(ctx->node->writer) &&
	    GUARD(resume_unchanged, head_describes(&ctx->node->k8s.head, ctx->view)))
		out_event(ctx->out, TRACE_INFO,
			  "%s has the newest ledger -> accepting commands again",
			  ctx->settings->etcd ? "etcd" : "the API server");
	else
		begin_term_on(ctx, base);
	return true;
}

/* ---- writing the ledger to the store */

static void write_value(struct leader_ctx *ctx, const struct ledger *value)
{
	struct store_call *call = shared_call_open(ctx, &ctx->store.call, CALL_WRITE_LEDGER);

	call->replaces = ctx->store.revision;
	call->head = (struct ledger_head){ .cluster = value->config.cluster,
					   .address = node_underlay_ip(ctx->node),
					   .leader = value->config.leader,
					   .term = value->config.term,
					   .version = value->version,
					   .term_pk = value->config.term_pk,
					   .root = value->root,
					   .range = value->config.range };
	memcpy(call->head.node, ctx->settings->name, sizeof(call->head.node));
	ledger_writer_pending_rows(ctx->node->writer, &ctx->out->arena, &call->rows);
	ctx->store.written = call->head;
}

static void value_written(struct leader_ctx *ctx, const struct call_answer *answer)
{
	const struct ledger *value = ledger_writer_pending(ctx->node->writer);
	struct shared_store *store = &ctx->store;

	store->revision = answer->revision;
	store->bytes = answer->bytes;
	store->n_failures = 0;
	learn_head(ctx, &store->written);
	/* This node may have stopped leading, or begun another term, while the write was in
	 * progress. Report success only if the writer is still waiting for this very version, or it
	 * would publish a version that the store does not have. */
	if (value && head_describes(&store->written, value))
		ledger_writer_pending_stored(ctx->node->writer, ctx->out);
	else
		read_store_again(ctx, "the term has ended");
}

static bool is_fuller_than(const struct shared_store *store, uint32_t percent)
{
	return store->bytes >= SHARED_BYTES_MAX / 100 * percent;
}

/* Refuses commands that enlarge the ledger when the store is nearly full. Once the ledger exceeded
 * the size limit, every write would fail, including those needed to free space. */
bool shared_store_reserve_room(struct leader_ctx *ctx, const struct command *command)
{
	struct shared_store *store = &ctx->store;

	if (command->op == COMMAND_ACQUIRE)
		return !is_fuller_than(store, SHARED_STORE_BLOCKS_PERCENT);
	if (!ctx->view->config.shared || command->op != COMMAND_ATTACH ||
	    ledger_peer(ctx->view, command->attach.name))
		return true;
	if (RULE(room_for_name, is_fuller_than(store, SHARED_STORE_NAMES_PERCENT)))
		return false;
	if (ledger_writer_is_writing(ctx->node->writer))
		store->bytes += ROW_BYTES;
	return true;
}

/* ---- answers from the store, and timers */

static bool has_other_writer(const struct shared_store *store, const struct call_answer *answer)
{
	if (RULE(changed_is_not_stored, answer->result == CALL_CHANGED))
		return true;
	return store->call.type == CALL_READ_HEAD &&
	       RULE(head_unchanged, !revision_eq(&answer->revision, &store->revision));
}

static void handle_answer(struct leader_ctx *ctx, const struct call_answer *answer)
{
	struct shared_store *store = &ctx->store;
	enum call_type type = store->call.type;
	bool exists = answer->revision.text[0] != '\0';

	store->answered_at = ctx->out->now;
	store->n_tries++;
	if (type != CALL_WRITE_LEDGER && answer->result == CALL_DONE)
		learn_head(ctx, exists ? &answer->head : &(struct ledger_head){ 0 });
	if (store->state == SHARED_STORE_FOLLOWING) {
		if (answer->result == CALL_UNREADABLE)
			text_line(store->unfit, "%s", answer->text);
		if (type == CALL_READ_LEDGER && answer->result == CALL_DONE &&
		    !load_value(ctx, answer))
			session_store_read(ctx->ipam, &store->value);
		ledger_done(&store->value);
	} else if (RULE(silence_is_not_stored, answer->result == CALL_FAILED)) {
		store->n_failures++;
		read_store_again(ctx, answer->text);
	} else if (type == CALL_READ_LEDGER) {
		value_read(ctx, answer);
	} else if (has_other_writer(store, answer)) {
		read_store_again(ctx,
				 out_text(ctx->out, "%s has changed", k8s_ledger_name(ctx->node)));
	} else {
		store->n_tries = 0;
		if (type == CALL_WRITE_LEDGER)
			value_written(ctx, answer);
	}
}

void shared_store_answered(struct leader_ctx *ctx, const struct call_answer *answer)
{
	struct shared_store *store = &ctx->store;
	const struct call_answer *ended;

	if (ctx->node->stopping || !is_in_use(ctx))
		return;
	if ((ended = shared_call_close(ctx, &ctx->lease.call, answer))) {
		lease_answered(ctx, ended);
		if (ended->result == CALL_FAILED && store->state != SHARED_STORE_FOLLOWING) {
			store->n_failures = 0;
			read_store_again(ctx, ended->text);
		}
	}
	if ((ended = shared_call_close(ctx, &store->check, answer)))
		transfer_etcd_answered(ctx, ended);
	if ((ended = shared_call_close(ctx, &store->call, answer)))
		handle_answer(ctx, ended);
}

static void follow_lease(struct leader_ctx *ctx)
{
	struct shared_store *store = &ctx->store;

	if (ctx->lease.held == (store->state != SHARED_STORE_FOLLOWING))
		return;
	store->n_tries = store->n_failures = store->bytes = 0;
	ledger_writer_stop(ctx->node->writer, ctx->out);
	move_store(ctx, ctx->lease.held ? SHARED_STORE_READING : SHARED_STORE_FOLLOWING);
}

/* Returns when to read from the store next. Even the leader polls the head, because while it has
 * nothing to write, it would not otherwise notice that the stored ledger was deleted. */
static struct instant next_read_at(const struct leader_ctx *ctx)
{
	const struct shared_store *store = &ctx->store;

	if (store->state == SHARED_STORE_FOLLOWING)
		return instant_add_ms(store->answered_at, head_pause_ms(ctx));
	if (ledger_writer_is_writing(ctx->node->writer))
		return instant_never();
	return instant_add_ms(store->answered_at, store->state == SHARED_STORE_READING
							  ? retry_ms(store)
							  : LEASE_RENEW_MS);
}

void shared_store_run(struct leader_ctx *ctx)
{
	struct shared_store *store = &ctx->store;

	if (!is_in_use(ctx)) {
		ctx->lease.held = false;
		follow_lease(ctx);
		return;
	}
	shared_store_answered(ctx, NULL);
	if (uses_lease(ctx))
		lease_run(ctx);
	follow_lease(ctx);
	if (store->state == SHARED_STORE_ASKING && start_leading(ctx)) {
		catch_up_end(ctx);
		ledger_writer_resume(ctx->node->writer);
		move_store(ctx, SHARED_STORE_LEADING);
	}
	if (store->state == SHARED_STORE_LEADING && ledger_writer_is_stopped(ctx->node->writer))
		move_store(ctx, SHARED_STORE_READING);
	else if (store->state != SHARED_STORE_LEADING && ledger_writer_pending(ctx->node->writer))
		ledger_writer_suspend(ctx->node->writer, ctx->out);
	if (store->call.id || store->check.id)
		return;
	if (ledger_writer_pending(ctx->node->writer)) {
		write_value(ctx, ledger_writer_pending(ctx->node->writer));
	} else if (instant_reached(ctx->out->now, next_read_at(ctx))) {
		store->claimed = highest_term_heard(ctx);
		(void)shared_call_open(ctx, &store->call,
				       store->state == SHARED_STORE_READING ||
						       must_read_own_blocks(ctx)
					       ? CALL_READ_LEDGER
					       : CALL_READ_HEAD);
	}
}

struct instant shared_store_deadline(const struct leader_ctx *ctx)
{
	const struct shared_store *store = &ctx->store;
	struct instant at;

	if (!is_in_use(ctx))
		return instant_never();
	if (store->check.id)
		return store->check.until;
	at = store->call.id ? store->call.until : next_read_at(ctx);
	/* In state ASKING, any of several timeouts can allow start_leading() to proceed. Rather
	 * than work out which ends first, we wake up regularly and try again. */
	if (store->state == SHARED_STORE_ASKING)
		at = instant_min(at, out_lazy_deadline(ctx->out, ctx->out->now));
	return uses_lease(ctx) ? instant_min(at, lease_deadline(ctx)) : at;
}

static bool ledger_is_lost(const struct leader_ctx *ctx)
{
	return node_in_cluster(ctx->node) && ctx->node->k8s.head.term == 0 &&
	       ctx->view->version == 0;
}

const char *shared_store_warning(struct leader_ctx *ctx)
{
	const struct shared_store *store = &ctx->store;
	const char *trouble = store->call.trouble[0] ? store->call.trouble
						     : ctx->lease.call.trouble;

	if (!is_in_use(ctx))
		return NULL;
	if (store->unfit[0])
		return out_text(ctx->out,
				"%s cannot be used here: %s (if it is "
				"damaged, delete it: running nodes restore it)",
				k8s_ledger_name(ctx->node), store->unfit);
	if (trouble[0] && ctx->settings->etcd)
		return trouble; /* no prefix: the text mentions etcd, and may fill the line */
	if (trouble[0])
		return out_text(ctx->out,
				"the ledger's store is failing, so new blocks "
				"may wait; owned blocks keep serving: %s",
				trouble);
	if (uses_lease(ctx) && ledger_is_lost(ctx))
		return out_text(ctx->out,
				"%s is gone, and no connected node has the ledger: start the "
				"node that kept it last, or restore %s",
				k8s_ledger_name(ctx->node),
				ctx->settings->etcd ? "etcd"
						    : "the ConfigMap; otherwise follow "
						      "the steps in reset.yaml");
	if (is_fuller_than(store, SHARED_STORE_WARN_PERCENT))
		return out_text(ctx->out,
				"the ledger fills %u %% of %s; at %d %% no new "
				"node can join: run 'weftctl forget NODE' for "
				"nodes that are gone, then restart weftd here",
				store->bytes / (SHARED_BYTES_MAX / 100),
				ctx->settings->etcd ? "its key in etcd"
						    : k8s_ledger_name(ctx->node),
				SHARED_STORE_NAMES_PERCENT);
	return NULL;
}

const char *shared_store_refusal(const struct leader_ctx *ctx)
{
	const char *text = *ctx->store.call.refusal ? ctx->store.call.refusal
						    : ctx->lease.call.refusal;

	return is_in_use(ctx) && *text ? text : NULL;
}
