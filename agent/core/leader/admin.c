/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Forwards an operator's weftctl commands to the leader, one at a time (protocol.md 3.14).
 * commands.c is the leader's side. A command is retried while the leader is busy, and is complete
 * when the change appears in this node's copy of the ledger.
 *
 * In Kubernetes, being a member does not make a node an administrator: only the API server knows
 * which nodes may write the ledger. There, this node instead makes itself the leader by taking the
 * Lease, and then carries out the command itself.
 */
#include "core/leader/private.h"

#include "base/xalloc.h"

enum {
	ADMIN_AGAIN_MS = COMMANDS_INTERVAL_MS,
	ADMIN_SILENCE_MS = 5000,
	/* How long a command may take in total. This allows for a change of leader, but ends before
	 * weftctl's own timeout, so that we can still tell the operator what went wrong. */
	ADMIN_WAIT_MS = 28000,
};

/* Returns true if this node must take the leader's lease and carry out the command itself. That
 * applies to every command in Kubernetes, and with etcd to a request that this node should lead. */
static bool takes_lease(const struct leader_ctx *ctx)
{
	const struct command *command = &ctx->admin.command;
	bool moves_here = command->op == COMMAND_MOVE &&
			  strcmp(command->move.name, ctx->settings->name) == 0;

	return trust_obeys_store(ctx->replica) && (ctx->settings->k8s || moves_here);
}

bool admin_wants_lease(const struct leader_ctx *ctx)
{
	bool operator_waits = ctx->admin.client && !ctx->admin.done_in;

	return operator_waits && !ctx->lease.held && takes_lease(ctx);
}

const struct uid *admin_leader_to_reach(const struct leader_ctx *ctx)
{
	return ctx->admin.command.op && !takes_lease(ctx) ? ledger_leader(ctx->view) : NULL;
}

void admin_end(struct leader_ctx *ctx)
{
	if (ctx->admin.command.op == COMMAND_POLICIES)
		bytes_free(ctx->admin.command.policies.packed);
	ctx->admin = (struct admin){ .raise_at = ctx->admin.raise_at };
}

static void fail_admin(struct leader_ctx *ctx, enum fault_code cause, const char *why,
		       const char *advice)
{
	struct answer no;

	answer_set(&no, ANSWER_FAILED, advice, "%s", why);
	no.cause = cause;
	answer_refuse_as(ctx->node, ctx->admin.client, &no);
	admin_end(ctx);
}

void admin_not_allowed(struct leader_ctx *ctx, const char *why)
{
	struct answer no;

	answer_set(&no, ANSWER_FAILED, "", "this node cannot change the ledger: %s", why);
	if (ctx->admin.command.op != COMMAND_MOVE)
		no.run_on =
			out_text(ctx->out, "%s", node_name_of(ctx->node, ledger_leader(ctx->view)));
	answer_refuse_as(ctx->node, ctx->admin.client, &no);
	admin_end(ctx);
}

static void begin_admin(struct leader_ctx *ctx, uint32_t client, const struct command *command)
{
	struct admin *admin = &ctx->admin;

	admin_end(ctx);
	admin->client = client;
	admin->command = *command;
	admin->command.uid = ctx->settings->uid;
	admin->command.seq = 1 + prng_below(&ctx->node->prng, UINT64_MAX);
	admin->send_at = admin->heard_at = ctx->out->now;
	admin->until = instant_add_ms(ctx->out->now, ADMIN_WAIT_MS);
	text_line(admin->why, "the leader has not stored it");
	if (command->op == COMMAND_POLICIES)
		admin->command.policies.packed.data =
			xmemdup(command->policies.packed.data, command->policies.packed.len);
}

/* Starts an operator's command. We validate it here although the leader will do so too. In
 * Kubernetes, this node would otherwise take over as leader only to reject the command. */
void admin_request(struct leader_ctx *ctx, uint32_t client, const struct command *command)
{
	const char *objection = commands_why_no_manager(ctx, &ctx->settings->uid)
					?: commands_objection(ctx, command);

	if (ctx->admin.client || ctx->force.client)
		answer_refuse(ctx->node, client, ANSWER_TRY_LATER, "try again",
			      "another command is changing the ledger");
	else if (objection)
		answer_refuse(ctx->node, client, ANSWER_FAILED, "", "%s", objection);
	else
		begin_admin(ctx, client, command);
}

void admin_move(struct leader_ctx *ctx, uint32_t client, const struct leader_request *request)
{
	const char *name = request->successor[0] ? request->successor : ctx->settings->name;
	struct command command = { .op = COMMAND_MOVE, .move.force = request->force };
	bool has_leader =
		ctx->view->version > 0 &&
		!(ledger_is_leader(ctx->view, &ctx->settings->uid) && catch_up_obstacle(ctx));

	memcpy(command.move.name, name, strnlen(name, NAME_LEN_MAX));
	if (request->force && (!has_leader || ctx->replica->trust.obeys_store))
		force_requested(ctx, client, name);
	else
		admin_request(ctx, client, &command);
}

void admin_reply(struct leader_ctx *ctx, const struct uid *from, const struct reply *reply)
{
	struct admin *admin = &ctx->admin;

	if (!admin->command.op || reply->seq != admin->command.seq || !uid_eq(from, &admin->asked))
		return;
	admin->heard_at = ctx->out->now;
	if (reply->outcome == OUTCOME_OK) {
		admin->done_in = reply->ledger_version;
		text_line(admin->why,
			  "the leader has stored it, but the update has not reached this node yet");
	} else if (reply->outcome == OUTCOME_FENCED) {
		admin_not_allowed(ctx, reply->text);
	} else if (reply->outcome == OUTCOME_DENIED || reply->outcome == OUTCOME_OLD) {
		fail_admin(ctx, FAULT_NONE, reply->text, "");
	} else {
		text_line(admin->why, "%s", reply->text);
		admin->send_at = instant_add_ms(ctx->out->now, ADMIN_AGAIN_MS);
	}
}

static void send_admin(struct leader_ctx *ctx)
{
	struct admin *admin = &ctx->admin;
	const struct uid *leader = takes_lease(ctx) ? &ctx->settings->uid
						    : ledger_leader(ctx->view);
	struct conn *conn = conns_up_with(&ctx->member->conns, leader);
	bool is_own = uid_eq(leader, &ctx->settings->uid);
	struct command command = admin->command;
	struct reply reply;

	admin->send_at = instant_add_ms(ctx->out->now, conn ? ADMIN_AGAIN_MS : ADMIN_AGAIN_MS / 10);
	if (!conn && !is_own)
		return;
	admin->asked = *leader;
	/* The leader does not filter out duplicates of operators' commands, so resending an
	 * unanswered one could apply it twice. Only MOVE is resent on a timer, since asking twice
	 * for the same new leader is harmless. */
	if (command.op != COMMAND_MOVE)
		admin->send_at = instant_never();
	if (is_own) {
		if (!commands_administer(ctx, 0, &command, &reply))
			admin_reply(ctx, leader, &reply);
	} else {
		struct bytes *packed = &command.policies.packed;

		if (command.op == COMMAND_POLICIES)
			packed->data = arena_memdup(&ctx->out->arena, packed->data, packed->len);
		conn->commanded_at = ctx->out->now;
		conn_send_new(conn, MESSAGE_COMMAND, ctx->out)->command = command;
	}
}

static void leader_is_gone(struct leader_ctx *ctx)
{
	struct admin *admin = &ctx->admin;

	if (admin->command.op == COMMAND_MOVE && admin->command.move.force) {
		force_requested(ctx, admin->client, admin->command.move.name);
		admin_end(ctx);
		return;
	}
	fail_admin(ctx, FAULT_LEADER_MISSING,
		   out_text(ctx->out, "the leader %.64s does not answer, so %s",
			    node_name_of(ctx->node, ledger_leader(ctx->view)),
			    uid_is_zero(&admin->asked) ? "nothing was changed"
						       : "the change is not confirmed"),
		   ctx->view->config.shared ? "try again when 'weftctl leader' shows a new leader"
					    : out_text(ctx->out, "if it is off for good, %s",
						       node_leader_advice(ctx->node)));
}

/* Returns true if every Kubernetes Node has an encryption rule at least as strict as ours. We wait
 * for this before we put the rule in the ledger. A DaemonSet rollout stops at the first node that
 * cannot encrypt, which limits the damage, whereas the ledger would impose the rule on all nodes at
 * once. */
static bool is_rolled_out(const struct leader_ctx *ctx)
{
	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];
		const struct member *member = members_by_uid(&ctx->member->members, &row->uid);
		struct member_body body = { 0 };

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &ctx->settings->uid) ||
		    !k8s_lists(ctx->node, row->name))
			continue;
		if (member)
			gossip_body(ctx->member, member, &body);
		if (body.wg.rule < ctx->settings->encrypt)
			return false;
	}
	return k8s_list_held(ctx->node);
}

static bool may_raise_encryption(const struct leader_ctx *ctx)
{
	return node_own_row(ctx->node) && managers_allow(&ctx->view->config, &ctx->settings->uid) &&
	       (!ctx->settings->k8s || ledger_writer_is_active(ctx->node->writer));
}

/* Asks for the ledger's encryption rule to be tightened if it is too weak. Restoring an old ledger
 * must not turn encryption off, so each node remembers the latest rule in `floor`, and the managers
 * set it again. In Kubernetes only the leader does this, and it also applies a stricter
 * WEFT_ENCRYPT from the DaemonSet. */
static void raise_encryption(struct leader_ctx *ctx)
{
	const struct floor *floor = &ctx->node->floor;
	struct set_setting raise = {
		.setting = SETTING_ENCRYPT,
		.value = floor->encrypt,
		.raise = true,
		.seen = floor->encrypt_in,
	};

	if (ctx->settings->k8s && ctx->settings->encrypt > raise.value)
		raise.value = ctx->settings->encrypt;
	if (raise.value <= ctx->view->config.encrypt || !may_raise_encryption(ctx) ||
	    !instant_reached(ctx->out->now, ctx->admin.raise_at))
		return;
	ctx->admin.raise_at = instant_add_ms(ctx->out->now, 2 * ADMIN_SILENCE_MS);
	if (raise.value > floor->encrypt && RULE(raise_after_rollout, !is_rolled_out(ctx)))
		raise.value = floor->encrypt;
	if (raise.value > ctx->view->config.encrypt)
		begin_admin(ctx, 0, &(struct command){ .op = COMMAND_SET, .set = raise });
}

/* Returns the time at which we give up on a silent leader. That is "never" if it has confirmed the
 * command, or if this node is the leader. */
static struct instant silent_at(const struct leader_ctx *ctx)
{
	return ctx->admin.done_in || ledger_is_leader(ctx->view, &ctx->settings->uid)
		       ? instant_never()
		       : instant_add_ms(ctx->admin.heard_at, ADMIN_SILENCE_MS);
}

static bool is_done(const struct leader_ctx *ctx)
{
	const struct admin *admin = &ctx->admin;

	if (admin->command.op == COMMAND_MOVE && transfer_is_done(ctx, admin->command.move.name))
		return true;
	return admin->done_in && ctx->view->version >= admin->done_in;
}

void admin_run(struct leader_ctx *ctx)
{
	struct admin *admin = &ctx->admin;

	if (!admin->command.op)
		raise_encryption(ctx);
	if (!admin->command.op)
		return;
	if (is_done(ctx)) {
		if (admin->command.op == COMMAND_POLICIES && !ctx->settings->k8s)
			ctx->hooks->policies_stored(ctx->top, admin->client);
		else
			answer_done(ctx->node, admin->client);
		admin_end(ctx);
	} else if (admin_wants_lease(ctx) && !k8s_may_lead(ctx->node)) {
		admin_not_allowed(ctx, "only control-plane nodes may do so");
	} else if (instant_reached(ctx->out->now, admin->until)) {
		fail_admin(ctx, shared_store_refusal(ctx) ? FAULT_STORE_REFUSES : FAULT_NONE,
			   out_text(ctx->out, "the change is not confirmed: %s", admin->why),
			   "run 'weftctl status'");
	} else if (instant_reached(ctx->out->now, silent_at(ctx))) {
		leader_is_gone(ctx);
	} else if (instant_reached(ctx->out->now, admin->send_at)) {
		send_admin(ctx);
	}
}

struct instant admin_deadline(const struct leader_ctx *ctx)
{
	if (!ctx->admin.command.op)
		return instant_never();
	if (is_done(ctx))
		return instant_add_ms(ctx->out->now, 1);
	return instant_min(ctx->admin.send_at, instant_min(ctx->admin.until, silent_at(ctx)));
}
