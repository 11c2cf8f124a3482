/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ipam/client.h"

#include "base/fsm.h"
#include "core/ledger/allocate.h"
#include "core/node/machine_id.h"
#include "core/node/node.h"

enum {
	SEND_AGAIN_MS = 1000,
	NO_SPACE_MS = 5000,
	REPLY_WAIT_MS = 5000,
	DENIED_RETRY_MS = 30000,
	WAIT_MAX_MS = 300000,
};

static const unsigned may_become[ORDERS_STATE_COUNT] = {
	[ORDERS_NONE] = MAY(ORDERS_SAVING),
	[ORDERS_SAVING] = MAY(ORDERS_OUT) | MAY(ORDERS_NONE),
	[ORDERS_OUT] = MAY(ORDERS_NONE),
};

static void orders_become(struct orders *orders, enum orders_state next)
{
	STATE_MOVE(may_become, orders->state, next);
}

void orders_init(struct orders *orders)
{
	*orders = (struct orders){ .not_before = { .ms = INT64_MIN } };
}

void orders_end(struct core *core)
{
	if (core->orders.state != ORDERS_NONE)
		orders_become(&core->orders, ORDERS_NONE);
	core->orders.has_redirect = false;
}

void orders_session_ended(struct core *core)
{
	orders_end(core);
	if (!MUTANT(refusal_outlives_session))
		core->orders.not_before = core->out.now;
}

void orders_saved(struct core *core)
{
	orders_become(&core->orders, ORDERS_OUT);
	core->orders.send_at = core->out.now;
}

/* Take the number back: if no command carried it, our row would never show it, and the view would
 * never confirm this session. An ATTACH has a nonce instead. */
void orders_not_saved(struct core *core)
{
	struct orders *orders = &core->orders;

	if (orders->state == ORDERS_SAVING && orders->command.op != COMMAND_ATTACH)
		core->session.seq--;
	orders_end(core);
}

/* The command has taken effect when the row's last seq is its own. */
void orders_settle(struct core *core)
{
	struct orders *orders = &core->orders;

	if (orders->state != ORDERS_OUT || !session_is_shown(core))
		return;
	orders_end(core);
	if (session_my_row(core)->last_reply.outcome == OUTCOME_NO_SPACE)
		orders->not_before = instant_add_ms(core->out.now, NO_SPACE_MS);
	else
		core->session.why[0] = '\0';
}

/* NULL, or why a command cannot go to this keeper now. No link: the keeper is this agent. */
static const char *reach_keeper(struct core *core, const struct uid *keeper, enum command_op op,
				struct link **ret_link)
{
	const struct peer_row *row = gossip_row(core, keeper);

	*ret_link = NULL;
	if (keeper_is_active(core->keeper) && !core->view.config.shared &&
	    !GUARD(keeper_stays, op != COMMAND_LEAVE))
		return "no other node has taken over the ledger yet";
	if (uid_eq(keeper, &core->settings.uid))
		return keeper_is_active(core->keeper)
			       ? NULL
			       : "this node is named as keeper, and has not stored the ledger yet";
	*ret_link = links_up_with(&core->links, keeper);
	if (*ret_link)
		return NULL;
	return out_text(&core->out,
			"no link to the keeper %s: new blocks must wait, owned blocks keep "
			"serving",
			row ? row->name : "(not known yet)");
}

const char *orders_leave_obstacle(struct core *core)
{
	struct link *link;

	return reach_keeper(core, ledger_keeper(&core->view), COMMAND_LEAVE, &link);
}

/* ---- to begin one */

static void begin_command(struct core *core, const struct command *command)
{
	struct orders *orders = &core->orders;

	orders->command = *command;
	orders->command.uid = core->settings.uid;
	orders->command.epoch = core->session.epoch;
	orders->command.seq = ++core->session.seq;
	orders_become(orders, ORDERS_SAVING);
	durable_begin(core, DURABLE_SEQ);
}

/* The signed view says so, not a reply. Our uid has no row, so it loses nothing. */
static void renew_identity(struct core *core, const struct peer_row *rival)
{
	(void)out_add(&core->out, ACTION_NEW_IDENTITY);
	out_add(&core->out, ACTION_DIE)->die =
		out_text(&core->out,
			 "%s has the same tunnel MAC as this node: start weftd again, "
			 "it will have a new identity",
			 rival->name);
	core->stopping = true;
}

static void begin_attach(struct core *core)
{
	struct orders *orders = &core->orders;
	struct attach *attach = &orders->command.attach;
	const struct peer_row *rival = ledger_mac_rival(&core->view, &core->settings.uid);

	if (rival) {
		renew_identity(core, rival);
		return;
	}
	session_become(&core->session, SESSION_PREPARING);
	orders->command = (struct command){ .uid = core->settings.uid, .op = COMMAND_ATTACH };
	*attach = (struct attach){
		.seen = core->view.version,
		.nonce = core->session.nonce,
		.sign_pk = core->settings.sign_key.pk,
		.boot = core->settings.boot,
	};
	memcpy(attach->name, core->settings.name, sizeof(attach->name));
	memcpy(attach->node_ref, platform_node_ref(core), sizeof(attach->node_ref));
	machine_prove(&core->settings.machine_proof, &core->cluster, &orders->command);
	session_prepare_attach(core, attach);
	orders_become(orders, ORDERS_SAVING);
	durable_begin(core, DURABLE_END);
}

static uint32_t first_grant(const struct core *core)
{
	uint32_t share = ledger_fair_share(&core->view, (uint32_t)core->view.n_attached);

	return GUARD(first_grant_is_fair, core->settings.first_blocks <= share)
		       ? core->settings.first_blocks
		       : share;
}

/* How many blocks to ask for now: the first grant, or one more at low water. */
static uint32_t hunger(const struct core *core, bool exact)
{
	struct blocks_counts counts = blocks_count(&core->blocks);

	if (clone_alarm(core) || core->clock.holds)
		return 0;
	if (!GUARD(hunger_limit, core->blocks.n < ledger_max_blocks(&core->view)))
		return 0;
	if (exact)
		return 1;
	if (core->blocks.n < first_grant(core))
		return first_grant(core) - (uint32_t)core->blocks.n;
	return counts.free < blocks_low_water(counts.size) ? 1 : 0;
}

static struct surplus next_surplus(const struct core *core)
{
	return blocks_surplus(&core->blocks, first_grant(core),
			      ledger_is_full(&core->view) && !MUTANT(no_pressure));
}

struct instant orders_surplus_at(const struct core *core)
{
	return next_surplus(core).at;
}

static struct own_block *surplus(const struct core *core)
{
	struct surplus next = next_surplus(core);

	if (MUTANT(reuse))
		return core->blocks.n > 1 ? core->blocks.own[core->blocks.n - 1] : NULL;
	return instant_reached(core->out.now, next.at) ? next.block : NULL;
}

/* The last process may have ended before its RELEASE left. That block serves no node until the
 * view shows this session again. */
static bool has_open_command(const struct core *core)
{
	const struct peer_row *row = session_my_row(core);

	return row && row->epoch == core->session.epoch && row->last_seq < core->session.seq;
}

/* The keeper has said so, and the view still shows it. Another request would only make a new
 * version of the ledger, for the keeper to sync and for everybody to receive, with the same answer.
 * But only a new command overtakes one that the last process left open. */
static bool nothing_is_free(const struct core *core)
{
	const struct peer_row *row = session_my_row(core);

	return session_is_shown(core) && row->last_reply.outcome == OUTCOME_NO_SPACE &&
	       ledger_is_full(&core->view);
}

static void begin_due(struct core *core)
{
	struct command command = { 0 };
	struct own_block *back;
	uint32_t block = 0;
	bool exact = core->ipam_hooks->wanted_block(core->top, &block);
	uint32_t count = hunger(core, exact);

	if (core->session.leave_wanted && core->pods.n)
		session_stay(core, "a pod was attached in the meantime");
	/* Only the keeper can return the blocks that a LEAVE takes off our disk. */
	if (core->session.leave_wanted && GUARD(leave_in_reach, !orders_leave_obstacle(core))) {
		core->session.leave_begun = true;
		command.op = COMMAND_LEAVE;
		for (size_t i = 0; i < core->blocks.n; i++)
			core->blocks.own[i]->leaving = true;
		begin_command(core, &command);
		return;
	}
	back = surplus(core);
	if (count && nothing_is_free(core)) {
		core->orders.not_before = instant_add_ms(core->out.now, NO_SPACE_MS);
	} else if (count) {
		command.op = COMMAND_ACQUIRE;
		command.acquire = (struct acquire){ count, exact, block };
		begin_command(core, &command);
	} else if (back) {
		back->leaving = !MUTANT(reuse);
		command.op = COMMAND_RELEASE;
		command.blocks = (struct block_list){ .n = 1, .block = { back->index } };
		out_trace(&core->out, TRACE_INFO, "block %u %s -> released", back->index,
			  ledger_is_full(&core->view) ? "is unused, and the range is full"
						      : "has been unused for a long time");
		begin_command(core, &command);
	} else if (ledger_is_full(&core->view) &&
		   !GUARD(open_command_overtaken, !has_open_command(core))) {
		command.op = COMMAND_RELEASE; /* of nothing */
		begin_command(core, &command);
	}
}

void orders_overtake_leave(struct core *core)
{
	if (core->orders.state != ORDERS_OUT || core->orders.command.op != COMMAND_LEAVE)
		return;
	orders_end(core);
	for (size_t i = 0; i < core->blocks.n; i++)
		core->blocks.own[i]->confirmed = false; /* node.log must name them again */
	begin_command(core, &(struct command){ .op = COMMAND_RELEASE }); /* of nothing */
}

/* ---- to send it */

static void send_command(struct core *core)
{
	struct orders *orders = &core->orders;
	struct link *link;
	const char *why;
	struct message *message;

	orders->asked = orders->has_redirect ? orders->redirect : *ledger_keeper(&core->view);
	why = reach_keeper(core, &orders->asked, orders->command.op, &link);
	if (core->ipam_hooks->leader_may_be_copy(core->top))
		why = "the keeper on this node checks that it is no copy";
	if (core->ipam_hooks->leader_catches_up(core->top))
		text_line(core->session.why,
			  "the keeper waits up to 30 s for the other nodes to show their ledger");
	orders->send_at =
		instant_add_ms(core->out.now, prng_jitter_ms(&core->prng, SEND_AGAIN_MS, 10));
	if (why) {
		text_line(core->session.why, "%s", why);
		return;
	}
	if (!link) {
		struct command command = orders->command;

		command.observed = (struct observed){ .endpoint = core_listen(core),
						      .members = (uint32_t)core->members.n };
		if (!core->ipam_hooks->submit(core->top, &command))
			text_line(core->session.why, "%s", "the keeper on this node is busy");
		return;
	}
	message = out_alloc(&core->out, sizeof(*message));
	message->type = MESSAGE_COMMAND;
	message->command = orders->command;
	/* Any host could repeat the proof there, under our uid. */
	if (orders->command.op == COMMAND_ATTACH && link->key_id == KEY_ID_NONE)
		message->command.attach.proof = (struct machine_proof){ 0 };
	if (orders->command.op == COMMAND_ATTACH &&
	    !core->ipam_hooks->own_token(core->top, &link->uid, &message->command.attach.token)) {
		text_line(core->session.why, "waiting for weft-kube to read this pod's token");
		return;
	}
	link->commanded_at = core->out.now;
	link_send(link, message, &core->out);
}

void orders_link_up(struct core *core, const struct link *link)
{
	if (link->dialled && link->want == LINK_WANT_COMMAND)
		core->orders.send_at = core->out.now;
}

void orders_keeper_changed(struct core *core)
{
	core->orders.has_redirect = false;
	core->orders.send_at = core->out.now;
}

static bool may_begin(const struct core *core)
{
	return core->view.version > 0 && durable_may_begin(core) &&
	       core->orders.state == ORDERS_NONE &&
	       instant_reached(core->out.now, core->orders.not_before);
}

static bool may_attach(const struct core *core)
{
	/* `holds` needs a view that shows our blocks. */
	if (core->pods.n && core->view.version < core->durable.node.confirmed_in)
		return false;
	/* A copy with our memory has our boot: the keeper would accept both in turn, for ever. */
	if (!GUARD(attach_without_twin, !clone_alarm(core) || !core_own_row(core)))
		return false;
	/* Our row must say where we listen, and a machine that boots may not know that yet. */
	return core->underlay.have && may_begin(core);
}

void orders_run(struct core *core)
{
	if (core->session.state == SESSION_NONE && may_attach(core))
		begin_attach(core);
	else if (core->session.state == SESSION_ATTACHED && may_begin(core))
		begin_due(core);
	if (core->orders.state == ORDERS_OUT &&
	    instant_reached(core->out.now, core->orders.send_at))
		send_command(core);
}

/* ---- replies */

/* Wait as long as the keeper says, within reason: it may be wrong, and this node must not sleep for
 * weeks. */
static uint32_t wait_of(const struct reply *reply, uint32_t otherwise_ms)
{
	uint32_t wait_ms = reply->retry_ms ? reply->retry_ms : otherwise_ms;

	return wait_ms < WAIT_MAX_MS ? wait_ms : WAIT_MAX_MS;
}

static void command_refused(struct core *core, const struct reply *reply)
{
	uint32_t wait_ms = wait_of(reply, DENIED_RETRY_MS);

	out_trace(&core->out, TRACE_ERR, "rejected by the keeper: %s -> retrying in %u s",
		  reply->text, wait_ms / 1000);
	core->orders.not_before = instant_add_ms(core->out.now, wait_ms);
	orders_end(core);
	if (core->session.state == SESSION_ATTACHING)
		session_become(&core->session, SESSION_DENIED);
}

void orders_reply(struct core *core, const struct uid *from, const struct reply *reply)
{
	struct orders *orders = &core->orders;
	uint64_t awaited = orders->command.op == COMMAND_ATTACH ? orders->command.attach.nonce
								: orders->command.seq;

	/* Ignore replies from any other node than the keeper that we asked. */
	if (orders->state != ORDERS_OUT || reply->seq != awaited || !uid_eq(from, &orders->asked))
		return;
	/* An ADD that gets no address meanwhile shows this text. */
	memcpy(core->session.why, reply->text, sizeof(core->session.why));
	core->session.name_in_use = reply->name_in_use;
	switch (reply->outcome) {
	case OUTCOME_OK: /* a reply confirms nothing: the view will show it */
	case OUTCOME_OLD:
		text_line(core->session.why, "%s",
			  "the keeper has answered; its ledger has not arrived here yet");
		orders->send_at = instant_add_ms(core->out.now, REPLY_WAIT_MS);
		break;
	case OUTCOME_NO_SPACE:
	case OUTCOME_FENCED:
		orders->send_at = instant_add_ms(core->out.now, REPLY_WAIT_MS);
		break;
	case OUTCOME_DENIED:
		command_refused(core, reply);
		break;
	case OUTCOME_REDIRECT:
		orders->has_redirect = reply->has_redirect;
		orders->redirect = reply->redirect;
		orders->send_at = instant_add_ms(core->out.now, 200);
		break;
	case OUTCOME_NO_KEEPER:
	case OUTCOME_BUSY:
	case OUTCOME_UNKNOWN:
		orders->send_at = instant_add_ms(
			core->out.now, prng_jitter_ms(&core->prng, wait_of(reply, 200), 50));
		break;
	case OUTCOME_COUNT:
		break;
	}
}

const struct uid *orders_leader_to_reach(const struct core *core)
{
	const struct orders *orders = &core->orders;

	if (orders->state != ORDERS_OUT &&
	    !(core->session.leave_wanted && core->session.state == SESSION_ATTACHED))
		return NULL;
	return orders->has_redirect ? &orders->redirect : ledger_keeper(&core->view);
}
