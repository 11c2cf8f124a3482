/* SPDX-License-Identifier: Apache-2.0 */
#include "core/leader/transfer.h"

#include "base/fsm.h"
#include "core/node/node.h"
#include "core/node/reply.h"

static const unsigned may_become[HANDOVER_STATE_COUNT] = {
	[HANDOVER_NONE] = MAY(HANDOVER_ASKING),
	[HANDOVER_ASKING] = MAY(HANDOVER_ENDING) | MAY(HANDOVER_NONE),
	[HANDOVER_ENDING] = MAY(HANDOVER_ASKING) | MAY(HANDOVER_NONE),
};

static void handover_become(struct handover *handover, enum handover_state next)
{
	STATE_MOVE(may_become, handover->state, next);
}

static void begin_handover(struct core *core, uint32_t client, const struct peer_row *heir)
{
	core->handover = (struct handover){
		.client = client,
		.term = core->view.config.term,
		.wanted = heir ? heir->uid : (struct uid){ { 0 } },
		.seq = prng_u64(&core->prng),
		.ask_at = core->out.now,
		.until = instant_add_ms(core->out.now, HANDOVER_WAIT_MS),
	};
	text_line(core->handover.why, "no answer from %s", heir ? heir->name : "any other node");
	handover_become(&core->handover, HANDOVER_ASKING);
}

/* Whichever node gets the Lease finds no object, and begins its term on our last entry. */
static void move_to_shared_store(struct core *core, uint32_t client)
{
	const struct peer_row *own = ledger_member(&core->view, &core->settings.uid);

	if (!GUARD(share_with_api, core->platform.has_store && core->platform.whole.has_self) ||
	    core->platform.trouble[0] || platform_is_another(core)) {
		answer_refuse(core, client, ANSWER_FAILED,
			      "move the ledger to a Kubernetes node without warnings first",
			      "this node cannot write the ConfigMap weft-ledger");
	} else if (!own || !keeper_hand_over(core->keeper, own, &core->out)) {
		answer_refuse(core, client, ANSWER_TRY_LATER, "try again", "the keeper is busy");
	} else {
		begin_handover(core, client, ledger_member(&core->view, &core->settings.uid));
		text_line(core->handover.why, "no node has written the ConfigMap weft-ledger yet");
		handover_become(&core->handover, HANDOVER_ENDING);
	}
}

void handover_requested(struct core *core, uint32_t client, const char *heir)
{
	const struct peer_row *row = ledger_peer(&core->view, heir);
	bool to_store = strcmp(heir, "store:kubernetes") == 0;

	if (!GUARD(move_a_file, !core->view.config.shared))
		answer_refuse(core, client, ANSWER_FAILED, "its keeper changes by itself",
			      "the ledger is in Kubernetes");
	else if (core->view.config.ended)
		answer_refuse(core, client, ANSWER_TRY_LATER, "'weftctl keeper' says what to do",
			      "the ledger is handed over, but not yet stored");
	else if (!keeper_is_active(core->keeper))
		answer_refuse(core, client, ANSWER_FAILED,
			      "run it on the node that 'weftctl keeper' names",
			      "only the keeper can move the ledger");
	else if (!to_store && (!row || row->status != PEER_ATTACHED))
		answer_refuse(core, client, ANSWER_FAILED, "run 'weftctl peers'",
			      "the cluster has no node '%s'", heir);
	else if (core->handover.state != HANDOVER_NONE)
		answer_refuse(core, client, ANSWER_TRY_LATER, "run 'weftctl keeper'",
			      "the ledger is being moved already");
	else if (to_store)
		move_to_shared_store(core, client);
	else if (ledger_is_keeper(&core->view, &row->uid))
		answer_done(core, client);
	else
		begin_handover(core, client, row);
}

const char *handover_objection(const struct core *core)
{
	if (!GUARD(heir_stays, !core->session.leave_wanted))
		return "it leaves the cluster";
	if (core->session.state != SESSION_ATTACHED || clone_alarm(core) || core->trouble[0])
		return "it is not ready; run 'weftctl status' there";
	return NULL;
}

static bool may_inherit(const struct core *core, const struct link *link)
{
	const struct uid *wanted = &core->handover.wanted;

	return ledger_member(&core->view, &link->uid) && !trust_differs(core, link) &&
	       (uid_is_zero(wanted) || uid_eq(wanted, &link->uid));
}

static struct link *link_to_heir(struct core *core)
{
	const struct uid *wanted = &core->handover.wanted;
	const struct member *member = members_by_uid(&core->members, wanted);
	size_t n = core->links.n, start = n ? (size_t)prng_below(&core->prng, n) : 0;

	for (size_t i = 0; i < n; i++) {
		struct link *link = core->links.items[(start + i) % n];

		if (link->state == LINK_UP && may_inherit(core, link))
			return link;
	}
	if (member && !links_with(&core->links, wanted))
		(void)dial_probe(core, member);
	return NULL;
}

static void ask_heir(struct core *core)
{
	struct handover *handover = &core->handover;
	struct link *link = link_to_heir(core);
	struct message *message;

	handover->ask_at = instant_add_ms(core->out.now, HANDOVER_ASK_MS);
	if (!link || !witness_heard(core))
		return;
	message = out_alloc(&core->out, sizeof(*message));
	message->type = MESSAGE_COMMAND;
	message->command = (struct command){ .uid = core->settings.uid,
					     .seq = handover->seq,
					     .op = COMMAND_KEEPER };
	link_send(link, message, &core->out);
}

void handover_reply(struct core *core, const struct link *link, const struct reply *reply)
{
	struct handover *handover = &core->handover;
	const struct peer_row *heir = ledger_member(&core->view, &link->uid);

	if (handover->state != HANDOVER_ASKING || reply->seq != handover->seq || !heir ||
	    !GUARD(heir_was_asked, may_inherit(core, link)))
		return;
	if (!GUARD(heir_agrees, reply->outcome == OUTCOME_OK)) {
		text_line(handover->why, "%s refuses: %s", heir->name, reply->text);
	} else if (keeper_hand_over(core->keeper, heir, &core->out)) {
		text_line(handover->why, "%s has agreed, but has not begun its term yet",
			  ledger_member(&core->view, &link->uid)->name);
		handover_become(handover, HANDOVER_ENDING);
	}
}

void handover_stored(struct core *core, const struct reply *reply)
{
	struct handover *handover = &core->handover;

	if (handover->state != HANDOVER_ENDING || reply->outcome == OUTCOME_OK)
		return;
	text_line(handover->why, "%s", reply->text);
	handover->ask_at = instant_add_ms(core->out.now, KEEPER_RETRY_MS);
	if (uid_eq(&handover->wanted, &core->settings.uid))
		handover->until =
			core->out.now; /* the shared store: there is no heir to ask again */
	handover_become(handover, HANDOVER_ASKING);
}

void handover_client_gone(struct handover *handover, uint32_t client)
{
	if (handover->client == client)
		handover->client = 0;
}

void handover_run(struct core *core)
{
	struct handover *handover = &core->handover;
	bool moved =
		core->view.config.term > handover->term &&
		(core->view.config.shared || !ledger_is_keeper(&core->view, &core->settings.uid));

	if (handover->state == HANDOVER_NONE) {
		if (core->session.leave_wanted && keeper_is_active(core->keeper) &&
		    !core->view.config.shared)
			begin_handover(core, 0, NULL);
	} else if (moved) {
		answer_done(core, handover->client);
		handover_become(handover, HANDOVER_NONE);
	} else if (instant_reached(core->out.now, handover->until)) {
		answer_refuse(core, handover->client, ANSWER_TRY_LATER, "run 'weftctl keeper'",
			      "the ledger %s: %s",
			      handover->state == HANDOVER_ENDING
				      ? "is handed over, but not yet stored"
				      : "has not moved",
			      handover->why);
		handover_become(handover, HANDOVER_NONE);
	} else if (instant_reached(core->out.now, handover_deadline(handover))) {
		ask_heir(core);
	}
}

struct instant handover_deadline(const struct handover *handover)
{
	if (handover->state == HANDOVER_NONE)
		return instant_never();
	return handover->state == HANDOVER_ASKING ? instant_min(handover->ask_at, handover->until)
						  : handover->until;
}
