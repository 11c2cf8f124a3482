/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A leader with a file hands the ledger over, because it leaves or is told to (protocol.md 3.2).
 *
 *   NONE --move, leave--> ASKING --the successor agrees--> ENDING --a later term shows--> NONE
 *                         ASKING <--the last entry is refused-- ENDING      timed out: NONE
 *
 * Nothing here is durable. Once the last entry is stored, gossip carries it, and the successor
 * begins its term when it sees the entry (election.c), whichever of the two is killed meanwhile.
 */
#include "core/leader/private.h"

#include "base/fsm.h"

static const unsigned may_become[TRANSFER_STATE_COUNT] = {
	[TRANSFER_NONE] = MAY(TRANSFER_ASKING),
	[TRANSFER_ASKING] = MAY(TRANSFER_ENDING) | MAY(TRANSFER_NONE),
	[TRANSFER_ENDING] = MAY(TRANSFER_ASKING) | MAY(TRANSFER_NONE),
};

static void begin_handover(struct leader_ctx *ctx, uint64_t request,
			   const struct peer_row *successor)
{
	ctx->handover = (struct handover){
		.request = request,
		.term = ctx->view->config.term,
		.wanted = successor ? successor->uid : (struct uid){ { 0 } },
		.seq = prng_u64(&ctx->node->prng),
		.ask_at = ctx->out->now,
		.until = instant_add_ms(ctx->out->now, TRANSFER_WAIT_MS),
	};
	text_line(ctx->handover.why, "no answer from %s",
		  successor ? successor->name : "any other node");
	STATE_MOVE(may_become, ctx->handover.state, TRANSFER_ASKING);
}

/* Whichever node gets the Lease finds no object, and begins its term on our last entry. */
static void move_to_shared_store(struct leader_ctx *ctx)
{
	const struct peer_row *own = ledger_member(ctx->view, &ctx->settings->uid);

	if (!ctx->settings->etcd &&
	    (!GUARD(share_with_api, ctx->node->k8s.has_store && ctx->node->k8s.whole.has_self) ||
	     ctx->node->k8s.trouble[0] || k8s_is_another(ctx->node))) {
		text_line(ctx->handover.why,
			  "the leader cannot write the ConfigMap weft-ledger; move the ledger to a "
			  "Kubernetes node without warnings first");
	} else if (!own || !leader_hand_over(ctx->node->leader, own, ctx->out)) {
		text_line(ctx->handover.why, "the leader is busy; try again");
	} else {
		begin_handover(ctx, ctx->handover.request,
			       ledger_member(ctx->view, &ctx->settings->uid));
		text_line(ctx->handover.why, "no node has written %s yet",
			  k8s_ledger_name(ctx->node));
		STATE_MOVE(may_become, ctx->handover.state, TRANSFER_ENDING);
	}
}

/* ---- the checks before a move to etcd, which cannot be undone */

bool transfer_reads_etcd(const struct leader_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(ctx->members, uid);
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
				     : transfer_reads_etcd(ctx, &row->uid);

		if (row->status == PEER_ATTACHED && !ready && n++ == 0)
			name = row->name;
	}
	if (n > 0) {
		text_line(ctx->handover.why,
			  "%.64s%s cannot read etcd; set WEFT_STORE there, restart weftd and read "
			  "its status; forget nodes that are gone",
			  name, n > 1 ? out_text(ctx->out, " and %zu more", n - 1) : "");
		return;
	}
	text_line(ctx->handover.why, "etcd has not answered");
	ctx->shared.call.id = 0; /* weft-etcd runs one call at a time for the ledger */
	(void)k8s_call_open(ctx, &ctx->shared.check, CALL_READ_HEAD);
}

/* Taking the lease proves that etcd can be written, and lets this node remain the leader. */
void transfer_etcd_answered(struct leader_ctx *ctx, const struct call_answer *answer)
{
	struct open_call *check = &ctx->shared.check;

	if (answer->result != CALL_DONE)
		text_line(ctx->handover.why, "%s",
			  answer->result == CALL_CHANGED ? "another node writes the lease in etcd"
							 : answer->text);
	else if (check->type == CALL_READ_HEAD && answer->revision.text[0])
		text_line(ctx->handover.why,
			  "etcd has a ledger below /weft/%s/ already, written by %s; use another "
			  "etcd, or delete those keys if their cluster is gone",
			  ctx->settings->cluster_name, answer->head.node);
	else if (check->type == CALL_READ_HEAD)
		(void)k8s_call_open(ctx, check, CALL_READ_LEASE);
	else if (check->type == CALL_READ_LEASE)
		k8s_call_open(ctx, check, CALL_WRITE_LEASE)->replaces = answer->revision;
	else
		move_to_shared_store(ctx);
}

/* ---- the hand-over */

static bool names_store(const struct leader_ctx *ctx, const char *name)
{
	return strcmp(name, "store:etcd") == 0 ||
	       (!ctx->settings->etcd && strcmp(name, "store:kubernetes") == 0);
}

/* The view may name a node that is dead, so another leader must confirm a MOVE itself. */
bool transfer_is_done(const struct leader_ctx *ctx, const char *name)
{
	if (names_store(ctx, name))
		return ctx->view->config.shared && !ctx->view->config.ended &&
		       k8s_store_is_etcd(ctx) == (strcmp(name, "store:etcd") == 0);
	return strcmp(name, ctx->settings->name) == 0 && leader_is_active(ctx->node->leader);
}

const char *transfer_why_not(struct leader_ctx *ctx, const char *name)
{
	const struct peer_row *row = ledger_peer(ctx->view, name);

	if (strcmp(name, ctx->settings->name) == 0 || transfer_is_done(ctx, name))
		return NULL;
	if (!GUARD(move_a_file, !ctx->view->config.shared || ctx->view->config.ended))
		return out_text(ctx->out,
				"the ledger is in %s; its leader changes by itself, or by 'weftctl "
				"leader move' on the next one",
				k8s_store_is_etcd(ctx) ? "etcd" : "Kubernetes");
	if (names_store(ctx, name) || (row && row->status == PEER_ATTACHED))
		return NULL;
	return out_text(ctx->out, "the cluster has no node '%s'; run 'weftctl peers'", name);
}

static bool is_moving(const struct leader_ctx *ctx)
{
	return ctx->handover.state != TRANSFER_NONE || ctx->shared.check.id;
}

void transfer_requested(struct leader_ctx *ctx, const struct command *command, struct reply *ret)
{
	const char *name = command->move.name;

	if (transfer_is_done(ctx, name)) {
		ret->outcome = OUTCOME_OK;
		return;
	}
	if (ctx->handover.request != command->seq && !is_moving(ctx)) {
		ctx->handover.request = command->seq;
		if (strcmp(name, "store:etcd") == 0)
			check_etcd(ctx);
		else if (names_store(ctx, name))
			move_to_shared_store(ctx);
		else
			begin_handover(ctx, command->seq, ledger_peer(ctx->view, name));
	}
	ledger_reply(ret, is_moving(ctx) ? OUTCOME_BUSY : OUTCOME_DENIED,
		     "the ledger has not moved: %s", ctx->handover.why);
}

const char *transfer_objection(const struct leader_ctx *ctx)
{
	if (!GUARD(successor_stays, !ctx->session->leave_wanted))
		return "it leaves the cluster";
	if (ctx->session->state != SESSION_ATTACHED || ctx->node->id_state != ID_OURS ||
	    ctx->node->trouble[0])
		return "it is not ready; run 'weftctl status' there";
	return NULL;
}

static bool may_inherit(const struct leader_ctx *ctx, const struct conn *conn)
{
	const struct uid *wanted = &ctx->handover.wanted;

	return ledger_member(ctx->view, &conn->uid) && !trust_differs(ctx->replica, conn) &&
	       (uid_is_zero(wanted) || uid_eq(wanted, &conn->uid));
}

static struct conn *conn_to_successor(struct leader_ctx *ctx)
{
	const struct uid *wanted = &ctx->handover.wanted;
	const struct member *member = members_by_uid(ctx->members, wanted);
	size_t n = ctx->conns->n, start = n ? (size_t)prng_below(&ctx->node->prng, n) : 0;

	for (size_t i = 0; i < n; i++) {
		struct conn *conn = ctx->conns->items[(start + i) % n];

		if (conn->state == CONN_UP && may_inherit(ctx, conn))
			return conn;
	}
	if (member && !conns_with(ctx->conns, wanted))
		dial_somehow(ctx->member, member);
	return NULL;
}

static void ask_successor(struct leader_ctx *ctx)
{
	struct handover *handover = &ctx->handover;
	struct conn *conn = conn_to_successor(ctx);
	struct message *message;

	handover->ask_at = instant_add_ms(ctx->out->now, TRANSFER_ASK_MS);
	if (!conn || !catch_up_heard(ctx))
		return;
	message = conn_send_new(conn, MESSAGE_COMMAND, ctx->out);
	message->command = (struct command){ .uid = ctx->settings->uid,
					     .seq = handover->seq,
					     .op = COMMAND_LEADER };
}

void transfer_reply(struct leader_ctx *ctx, const struct conn *conn, const struct reply *reply)
{
	struct handover *handover = &ctx->handover;
	const struct peer_row *successor = ledger_member(ctx->view, &conn->uid);

	if (handover->state != TRANSFER_ASKING || reply->seq != handover->seq || !successor ||
	    !GUARD(successor_was_asked, may_inherit(ctx, conn)))
		return;
	if (!GUARD(successor_agrees, reply->outcome == OUTCOME_OK)) {
		text_line(handover->why, "%s refuses: %s", successor->name, reply->text);
	} else if (leader_hand_over(ctx->node->leader, successor, ctx->out)) {
		text_line(handover->why, "%s has agreed, but has not begun its term yet",
			  ledger_member(ctx->view, &conn->uid)->name);
		STATE_MOVE(may_become, handover->state, TRANSFER_ENDING);
	}
}

void transfer_stored(struct leader_ctx *ctx, const struct reply *reply)
{
	struct handover *handover = &ctx->handover;

	if (handover->state != TRANSFER_ENDING || reply->outcome == OUTCOME_OK)
		return;
	text_line(handover->why, "%s", reply->text);
	handover->ask_at = instant_add_ms(ctx->out->now, LEADER_RETRY_MS);
	if (uid_eq(&handover->wanted, &ctx->settings->uid))
		handover->until =
			ctx->out->now; /* the shared store: there is no successor to ask again */
	STATE_MOVE(may_become, handover->state, TRANSFER_ASKING);
}

void transfer_run(struct leader_ctx *ctx)
{
	struct handover *handover = &ctx->handover;
	bool moved =
		ctx->view->config.term > handover->term &&
		(ctx->view->config.shared || !ledger_is_leader(ctx->view, &ctx->settings->uid));

	if (handover->state == TRANSFER_NONE) {
		if (ctx->session->leave_wanted && leader_is_active(ctx->node->leader) &&
		    !ctx->view->config.shared && !ctx->shared.check.id)
			begin_handover(ctx, 0, NULL);
	} else if (moved || instant_reached(ctx->out->now, handover->until)) {
		STATE_MOVE(may_become, handover->state, TRANSFER_NONE);
	} else if (instant_reached(ctx->out->now, transfer_deadline(handover))) {
		ask_successor(ctx);
	}
}

struct instant transfer_deadline(const struct handover *handover)
{
	if (handover->state == TRANSFER_NONE)
		return instant_never();
	return handover->state == TRANSFER_ASKING ? instant_min(handover->ask_at, handover->until)
						  : handover->until;
}
