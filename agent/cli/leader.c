/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs that show and change the ledger's leader: leader and leader move. */

#include "cli/cli.h"
#include "cli/print.h"

static void print_text(const Weft__Local__Status *status, const Weft__Local__Election *election)
{
	if (status->ledger_version == 0) {
		print_paragraph("leader", "not known: the ledger has not arrived here");
	} else {
		print_paragraph("leader", "%s (%s)", status->leader, status->leader_path);
		print_paragraph("state", "%s%s%s", leader_state_name(election->state),
				election->missing_ms ? " for " : "",
				election->missing_ms
					? print_format_age(TEXT_BUF(AGE), election->missing_ms)
					: "");
		print_paragraph("ledger", "term %ju, version %u, store: %s",
				(uintmax_t)election->term, (uint32_t)status->ledger_version,
				ledger_store_name(election->store));
	}
	if (election->advice[0])
		print_paragraph("warning", "%s", election->advice);
	for (size_t i = 0; i < status->n_faults; i++)
		if (status->faults[i]->code == FAULT_LEADER_MISSING)
			print_paragraph("next", "%s", status->faults[i]->next);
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
		json_end(call, json);
	} else {
		print_text(status, election);
	}
	return EXIT_OK;
}

static enum exit_status run_move(const struct call *call)
{
	Weft__Local__LeaderChange change = WEFT__LOCAL__LEADER_CHANGE__INIT;

	change.successor = (char *)(uintptr_t)(call->arg ? call->arg : "");
	change.force = call->force;
	client_ask(call, REQUEST(LEADER, .leader = &change), CLIENT_CHANGE_MS);
	return run_leader(call);
}

const struct verb verb_leader = {
	.name = "leader",
	.summary = "show which node keeps the ledger",
	.help = "The leader writes the ledger, which says which node owns which addresses.\n"
		"While it is missing, no node gets a new block; owned blocks keep serving.\n"
		"See also 'weftctl help leader move'.\n",
	.run = run_leader,
};

const struct verb verb_leader_move = {
	.name = "leader move",
	.arg = "[NODE]",
	.options = { "force" },
	.summary = "make this manager, or another, the leader",
	.help = "Without NODE, this node becomes the leader. The old leader hands over, and no\n"
		"pod notices. A leader that leaves does this by itself.\n"
		"With 'store:kubernetes' for NODE, and a leader that is a Kubernetes node, the\n"
		"ledger moves into the API server for good; its leader then changes by itself.\n"
		"'store:etcd' does the same with etcd, once all managers have WEFT_STORE.\n\n"
		"  --force  if the old leader does not answer, it is off: this node goes on with\n"
		"           the members' newest ledger. If it runs, addresses can be given twice\n",
	.run = run_move,
};
