/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hands a ledger that is kept in the leader's local file to another node, or moves it into a shared
 * store (protocol.md 3.8). This happens when an operator requests it, or when the leader leaves the
 * cluster. The leader asks the successor for its consent, and then ends its term with a last
 * version that names the successor.
 *
 * A transfer passes through these states:
 *
 *   NONE --move, leave--> ASKING --the successor agrees--> ENDING --a later term arrives--> NONE
 *                         ASKING <--the write is refused-- ENDING      after a timeout: NONE
 *
 * This state is not stored. Once the last version is on disk, gossip carries it, and the successor
 * begins its term when it sees that version (election.c). Either node may be killed meanwhile.
 */
#include "core/leader/private.h"

#include "base/fsm.h"

static const unsigned may_become[TRANSFER_STATE_COUNT] = {
	[TRANSFER_NONE] = MAY(TRANSFER_ASKING),
	[TRANSFER_ASKING] = MAY(TRANSFER_ENDING) | MAY(TRANSFER_NONE),
	[TRANSFER_ENDING] = MAY(TRANSFER_ASKING) | MAY(TRANSFER_NONE),
};

static void begin_transfer(struct leader_ctx *ctx, uint64_t request,
			   const struct peer_row *successor)
{
	ctx->transfer = (struct transfer){
		.request = request,
		.term = ctx->view->config.term,
		.wanted = successor ? successor->uid : (struct uid){ { 0 } },
		.seq = prng_u64(&ctx->node->prng),
		.ask_at = ctx->out->now,
		.until = instant_add_ms(ctx->out->now, TRANSFER_WAIT_MS),
	};
	text_line(ctx->transfer.why, "no answer from %s",
		  successor ? successor->name : "any other manager");
	STATE_MOVE(may_become, ctx->transfer.state, TRANSFER_ASKING);
}

static bool can_write_configmap(const struct leader_ctx *ctx)
{
	const struct k8s *k8s = &ctx->node->k8s;

	if (k8s->trouble[0] || k8s_is_another(ctx->node))
		return false;
	return GUARD(share_with_api, k8s->has_store && k8s->whole.has_self);
}

/* Ends our term without writing to the shared store. Whichever node then gets the store's lease
 * finds the store empty, and begins its term from our last version. */
static void move_to_shared_store(struct leader_ctx *ctx)
{
	const struct peer_row *own = ledger_member(ctx->view, &ctx->settings->uid);
	struct term_change end = { .leader = ctx->settings->uid,
				   .shared = true,
				   .to_kubernetes = !ctx->settings->etcd };

	if (!ctx->settings->etcd && !can_write_configmap(ctx)) {
		text_line(ctx->transfer.why,
			  "the leader cannot write the ConfigMap weft-ledger; move the ledger to a "
			  "Kubernetes node without warnings first");
	} else if (!own || !ledger_writer_end_term(ctx->node->writer, end, ctx->out)) {
		text_line(ctx->transfer.why, "the leader is busy; try again");
	} else {
		begin_transfer(ctx, ctx->transfer.request,
			       ledger_member(ctx->view, &ctx->settings->uid));
		text_line(ctx->transfer.why, "no node has written %s yet",
			  k8s_ledger_name(ctx->node));
		STATE_MOVE(may_become, ctx->transfer.state, TRANSFER_ENDING);
	}
}

/* ---- the checks before a move to etcd, which cannot be undone */

bool transfer_can_use_etcd(const struct leader_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	struct member_body body;

	if (!member)
		return false;
	gossip_body(ctx->member, member, &body);
	return body.reads_etcd;
}

static void check_etcd(struct leader_ctx *ctx)
{
	const char *name = NULL;
	size_t n = 0;

	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];
		bool ready = uid_eq(&row->uid, &ctx->settings->uid)
				     ? ctx->settings->etcd && ctx->node->k8s.has_store
				     : transfer_can_use_etcd(ctx, &row->uid);

		if (row->status != PEER_ATTACHED || ready ||
		    !managers_allow(&ctx->view->config, &row->uid))
			continue;
		if (!name)
			name = row->name;
		n++;
	}
	if (n > 0) {
		text_line(ctx->transfer.why,
			  "%.64s%s cannot read etcd; set WEFT_STORE there, restart weftd and read "
			  "its status; forget managers that are gone",
			  name, n > 1 ? out_text(ctx->out, " and %zu more", n - 1) : "");
		return;
	}
	text_line(ctx->transfer.why, "etcd has not answered");
	/* Abandon any call in progress, because the weft-etcd helper runs only one ledger call at a
	 * time. */
	ctx->store.call.id = 0;
	(void)shared_call_open(ctx, &ctx->store.check, CALL_READ_HEAD);
}

/* Continues the test of etcd: checks that it has no ledger, reads the lease, and then takes it.
 * Taking the lease proves that etcd is writable, and lets this node remain the leader. */
void transfer_etcd_answered(struct leader_ctx *ctx, const struct call_answer *answer)
{
	struct shared_call *check = &ctx->store.check;

	if (answer->result != CALL_DONE)
		text_line(ctx->transfer.why, "%s",
			  answer->result == CALL_CHANGED
				  ? "another node is writing the lease in etcd"
				  : answer->text);
	else if (check->type == CALL_READ_HEAD && answer->revision.text[0])
		text_line(ctx->transfer.why,
			  "etcd has a ledger below /weft/%s/ already, written by %s; use another "
			  "etcd, or delete those keys if their cluster is gone",
			  ctx->settings->cluster_name, answer->head.node);
	else if (check->type == CALL_READ_HEAD)
		(void)shared_call_open(ctx, check, CALL_READ_LEASE);
	else if (check->type == CALL_READ_LEASE)
		shared_call_open(ctx, check, CALL_WRITE_LEASE)->replaces = answer->revision;
	else
		move_to_shared_store(ctx);
}

/* ---- handing the ledger over to a successor */

static bool names_store(const struct leader_ctx *ctx, const char *name)
{
	return strcmp(name, "store:etcd") == 0 ||
	       (!ctx->settings->etcd && strcmp(name, "store:kubernetes") == 0);
}

/* Our copy of the ledger may name a leader that is dead, so it cannot prove that a move to another
 * node has succeeded. Only that node itself can report the move as complete. */
bool transfer_is_done(const struct leader_ctx *ctx, const char *name)
{
	if (names_store(ctx, name))
		return ctx->view->config.shared && !ctx->view->config.ended &&
		       shared_store_is_etcd(ctx) == (strcmp(name, "store:etcd") == 0);
	return strcmp(name, ctx->settings->name) == 0 && ledger_writer_is_active(ctx->node->writer);
}

const char *transfer_why_not(struct leader_ctx *ctx, const char *name)
{
	const struct peer_row *row = ledger_peer(ctx->view, name);

	if (strcmp(name, ctx->settings->name) == 0 || transfer_is_done(ctx, name))
		return NULL;
	if (RULE(move_a_file, ctx->view->config.shared && !ctx->view->config.ended))
		return out_text(ctx->out,
				"the ledger is in %s; its leader is elected automatically; "
				"to choose one, run 'weftctl leader move' on that node",
				shared_store_is_etcd(ctx) ? "etcd" : "Kubernetes");
	if (row && !managers_allow(&ctx->view->config, &row->uid))
		return out_text(ctx->out,
				"%.64s is not a manager; run 'weftctl promote' for it first", name);
	if (names_store(ctx, name) || (row && row->status == PEER_ATTACHED))
		return NULL;
	return out_text(ctx->out, "the cluster has no node '%s'; run 'weftctl peers'", name);
}

static bool is_moving(const struct leader_ctx *ctx)
{
	return ctx->transfer.state != TRANSFER_NONE || ctx->store.check.id;
}

void transfer_requested(struct leader_ctx *ctx, const struct command *command, struct reply *ret)
{
	const char *name = command->move.name;

	if (transfer_is_done(ctx, name)) {
		ret->outcome = OUTCOME_OK;
		return;
	}
	if (ctx->transfer.request != command->seq && !is_moving(ctx)) {
		const struct peer_row *manager = ledger_peer_by_uid(ctx->view, &command->uid);

		out_event(ctx->out, TRACE_AUDIT, "weftctl leader move on %s -> to %s",
			  manager ? manager->name : "this node", name);
		ctx->transfer.request = command->seq;
		if (strcmp(name, "store:etcd") == 0)
			check_etcd(ctx);
		else if (names_store(ctx, name))
			move_to_shared_store(ctx);
		else
			begin_transfer(ctx, command->seq, ledger_peer(ctx->view, name));
	}
	ledger_reply(ret, is_moving(ctx) ? OUTCOME_BUSY : OUTCOME_DENIED,
		     "the ledger has not moved: %s", ctx->transfer.why);
}

const char *transfer_objection(const struct leader_ctx *ctx)
{
	if (RULE(successor_stays, ctx->ipam->session.leave_wanted))
		return "it is leaving the cluster";
	if (ctx->ipam->session.state != SESSION_ATTACHED || ctx->node->id_state != ID_OURS ||
	    ctx->node->trouble[0])
		return "it is not ready; run 'weftctl status' there";
	return NULL;
}

static bool may_succeed(const struct leader_ctx *ctx, const struct conn *conn)
{
	const struct uid *wanted = &ctx->transfer.wanted;

	if (!managers_allow(&ctx->view->config, &conn->uid))
		return false;
	return ledger_member(ctx->view, &conn->uid) && !trust_differs(ctx->replica, conn) &&
	       (uid_is_zero(wanted) || uid_eq(wanted, &conn->uid));
}

/* Returns the node to connect to as successor. In a large cluster, a departing leader may not be
 * connected to any other manager, so unless the operator has chosen one, we pick one that is
 * alive. */
static const struct uid *successor_to_dial(const struct leader_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;

	for (size_t i = 0; i < config->n_promotions && uid_is_zero(&ctx->transfer.wanted); i++) {
		const struct uid *uid = &config->promotions[i].uid;
		bool is_other = !config->promotions[i].until && !uid_eq(uid, &ctx->settings->uid);

		if (is_other && trust_is_alive(ctx->replica, uid))
			return uid;
	}
	return &ctx->transfer.wanted;
}

static struct conn *conn_to_successor(struct leader_ctx *ctx)
{
	const struct uid *wanted = successor_to_dial(ctx);
	const struct member *member = members_by_uid(&ctx->member->members, wanted);
	size_t n = ctx->member->conns.n, start = n ? (size_t)prng_below(&ctx->node->prng, n) : 0;

	for (size_t i = 0; i < n; i++) {
		struct conn *conn = ctx->member->conns.items[(start + i) % n];

		if (conn->state == CONN_UP && may_succeed(ctx, conn))
			return conn;
	}
	if (member && !conns_with(&ctx->member->conns, wanted))
		dial_somehow(ctx->member, member);
	return NULL;
}

static void ask_successor(struct leader_ctx *ctx)
{
	struct transfer *transfer = &ctx->transfer;
	struct conn *conn = conn_to_successor(ctx);
	struct message *message;

	transfer->ask_at = instant_add_ms(ctx->out->now, TRANSFER_ASK_MS);
	if (!conn || !catch_up_is_done(ctx))
		return;
	message = conn_send_new(conn, MESSAGE_COMMAND, ctx->out);
	message->command = (struct command){ .uid = ctx->settings->uid,
					     .seq = transfer->seq,
					     .op = COMMAND_LEADER };
}

void transfer_reply(struct leader_ctx *ctx, const struct conn *conn, const struct reply *reply)
{
	struct transfer *transfer = &ctx->transfer;
	const struct peer_row *successor = ledger_member(ctx->view, &conn->uid);

	if (transfer->state != TRANSFER_ASKING || reply->seq != transfer->seq)
		return;
	if (!successor || RULE(successor_was_asked, !may_succeed(ctx, conn)))
		return;
	if (RULE(successor_agrees, reply->outcome != OUTCOME_OK)) {
		text_line(transfer->why, "%s refuses: %s", successor->name, reply->text);
	} else if (ledger_writer_end_term(ctx->node->writer,
					  (struct term_change){ .leader = conn->uid }, ctx->out)) {
		text_line(transfer->why, "%s has agreed, but has not begun its term yet",
			  ledger_member(ctx->view, &conn->uid)->name);
		STATE_MOVE(may_become, transfer->state, TRANSFER_ENDING);
	}
}

void transfer_stored(struct leader_ctx *ctx, const struct reply *reply)
{
	struct transfer *transfer = &ctx->transfer;

	if (transfer->state != TRANSFER_ENDING || reply->outcome == OUTCOME_OK)
		return;
	text_line(transfer->why, "%s", reply->text);
	transfer->ask_at = instant_add_ms(ctx->out->now, WRITER_RETRY_MS);
	/* The version that ends our term was not stored, so we normally ask the successor again. A
	 * move into a shared store, where `wanted` is this node, has nobody to ask and times out at
	 * once. */
	if (uid_eq(&transfer->wanted, &ctx->settings->uid))
		transfer->until = ctx->out->now;
	STATE_MOVE(may_become, transfer->state, TRANSFER_ASKING);
}

static bool leads_file(const struct leader_ctx *ctx)
{
	return ledger_writer_is_active(ctx->node->writer) && !ctx->view->config.shared;
}

void transfer_run(struct leader_ctx *ctx)
{
	struct transfer *transfer = &ctx->transfer;
	bool moved =
		ctx->view->config.term > transfer->term &&
		(ctx->view->config.shared || !ledger_is_leader(ctx->view, &ctx->settings->uid));

	if (transfer->state == TRANSFER_NONE) {
		if (ctx->ipam->session.leave_wanted && leads_file(ctx) && !is_moving(ctx))
			begin_transfer(ctx, 0, NULL);
	} else if (moved || instant_reached(ctx->out->now, transfer->until)) {
		STATE_MOVE(may_become, transfer->state, TRANSFER_NONE);
	} else if (instant_reached(ctx->out->now, transfer_deadline(transfer))) {
		ask_successor(ctx);
	}
}

struct instant transfer_deadline(const struct transfer *transfer)
{
	if (transfer->state == TRANSFER_NONE)
		return instant_never();
	return transfer->state == TRANSFER_ASKING ? instant_min(transfer->ask_at, transfer->until)
						  : transfer->until;
}
