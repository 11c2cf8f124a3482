/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs that show and change the ledger's leader: leader, leader move and leader take. */
#include <stdio.h>

#include "cli/cli.h"
#include "cli/print.h"

static void print_text(const Weft__Local__Status *status, const Weft__Local__Election *election)
{
	if (status->ledger_version == 0) {
		show_paragraph("leader", "not known: the ledger has not arrived here");
	} else {
		show_paragraph("leader", "%s (%s)", status->leader, status->leader_path);
		show_paragraph("state", "%s%s%s", leader_state_name(election->state),
			       election->missing_ms ? " for " : "",
			       election->missing_ms ? show_age(TEXT_BUF(AGE), election->missing_ms)
						    : "");
		show_paragraph("ledger", "term %ju, version %ju, store: %s",
			       (uintmax_t)election->term, (uintmax_t)status->ledger_version,
			       ledger_store_name(election->store));
	}
	if (election->advice[0])
		show_paragraph("warning", "%s", election->advice);
}

static enum exit_status run_leader(const struct call *call)
{
	static const Weft__Local__Election absent = WEFT__LOCAL__ELECTION__INIT;
	const Weft__Local__Status *status = client_ask_status(call, 0);
	const Weft__Local__Election *election = status->election ? status->election : &absent;

	if (call->json) {
		cJSON *json = json_of(&election->base);

		json_text(json, "leader", status->leader);
		cJSON_AddBoolToObject(json, "is_leader", status->is_leader);
		json_u64(json, "ledger_version", status->ledger_version);
		json_end(json);
	} else {
		print_text(status, election);
	}
	return EXIT_OK;
}

static enum exit_status run_move(const struct call *call)
{
	Weft__Local__LeaderChange change = WEFT__LOCAL__LEADER_CHANGE__INIT;

	change.successor = (char *)(uintptr_t)call->arg;
	client_ask(call, REQUEST(LEADER, .leader = &change), CLIENT_CHANGE_MS);
	return run_leader(call);
}

static void confirm_takeover(const struct call *call)
{
	if (client_ask_status(call, 0)->is_leader) {
		fputs("This node is the leader already. Go on only if 'weftctl status' says so.\n"
		      "In 10 s it begins a new term, and gives up versions that no node shows.\n"
		      "If it is a copy of a machine that runs, addresses can be given twice.\n",
		      stderr);
		client_confirm("Begin a new term?");
		return;
	}
	fprintf(stderr,
		"In 10 s this node becomes the leader, with the newest ledger that it can get.\n"
		"Make sure that the old leader%s is off.\n"
		"If it is only cut off, there are two ledgers, and addresses can be given twice.\n"
		"When both sides meet, the smaller one loses its new blocks, and their pods\n"
		"may lose their network.\n",
		call->without.n ? ", and each node of --without," : "");
	client_confirm("Take the ledger?");
}

static enum exit_status run_take(const struct call *call)
{
	Weft__Local__LeaderChange change = WEFT__LOCAL__LEADER_CHANGE__INIT;

	change.take = change.dry_run = true;
	change.n_without = call->without.n;
	change.without = (char **)(uintptr_t)call->without.items;
	if (!call->yes) {
		client_ask(call, REQUEST(LEADER, .leader = &change), CLIENT_CHANGE_MS);
		confirm_takeover(call);
	}
	change.dry_run = false;
	client_ask(call, REQUEST(LEADER, .leader = &change), CLIENT_CHANGE_MS);
	return run_leader(call);
}

const struct verb verb_leader = {
	.name = "leader",
	.summary = "show which node keeps the ledger",
	.help = "The leader writes the ledger, which says which node owns which addresses.\n"
		"While it is missing, no node gets a new block; owned blocks keep serving.\n"
		"See also 'weftctl help leader move' and 'weftctl help leader take'.\n",
	.run = run_leader,
};

const struct verb verb_leader_move = {
	.name = "leader move",
	.arg = "NODE",
	.summary = "hand the ledger over to another node",
	.help = "Run it on the leader. NODE is asked first. No pod notices the move.\n"
		"'weftctl leave' on the leader does this by itself.\n"
		"With 'store:kubernetes' for NODE, on a leader that is a Kubernetes node, the\n"
		"ledger moves into the API server for good; its leader then changes by itself.\n",
	.run = run_move,
};

const struct verb verb_leader_take = {
	.name = "leader take",
	.options = { "yes", "without" },
	.summary = "replace a leader that is gone for good",
	.help = "Run it on one node, which becomes the leader. It is refused unless the leader\n"
		"has been missing for 10 minutes, and more than half of the remaining nodes are\n"
		"alive. After a power cut the ledger comes from their backups: start all first.\n"
		"Afterwards 'weftctl forget NODE' frees the old leader's blocks.\n"
		"On the leader itself it continues with the newest ledger that can be found.\n\n"
		"  --without NODE  this node is off and does not count; may be repeated\n"
		"  --yes           do not ask\n",
	.run = run_take,
};
