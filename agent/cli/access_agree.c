/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl agree`, with which a node's root lets the managers' entries open its host, its LAN or
 * its internet line. */
#include "cli/cli.h"
#include "cli/print.h"
#include "core/ledger/ledger.h"

bool access_agree_waits(const Weft__Local__Status *status, const struct access_entry *entry,
			const char *node)
{
	struct clause clauses[ENTRY_CLAUSES_MAX];
	size_t n = entries_is_offer_of(entry, entry->nodes) ? entries_list_clauses(entry, clauses)
							    : 0;

	for (size_t i = 0; i < status->n_waiting; i++)
		for (size_t k = 0; k < n; k++)
			if (status->waiting[i]->clause == clause_id(&clauses[k]) &&
			    strcmp(status->waiting[i]->node, node) == 0)
				return true;
	return false;
}

/* ---- after a manager's command */

static bool asks_more(const struct ledger_config *before, const struct access_entry *offer,
		      const struct uid *node)
{
	struct clause clauses[ENTRY_CLAUSES_MAX];

	for (size_t i = entries_list_clauses(offer, clauses); i-- > 0;)
		if (!entries_have_clause(before, node, &clauses[i]))
			return true;
	return false;
}

/* The node has had no time to say that it waits, but nobody can agree to a clause in advance. */
bool access_agree_advise(const struct call *call, const struct rows *before,
			 const struct access_entry *added)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);
	const struct access_entry *front = entries_front(before->config);
	struct access_entry offer = *added;
	bool first_waits = false;

	if (offer.n_nodes == 0 && front && entries_uses_front(&offer)) {
		offer.n_nodes = front->n_nodes;
		memcpy(offer.nodes, front->nodes, sizeof(offer.nodes));
	}
	for (size_t i = 0; status->standalone && i < offer.n_nodes; i++) {
		const char *name = access_node_name(before, &offer.nodes[i]);
		bool waits;

		if (!name || !entries_is_offer_of(&offer, &offer.nodes[i]))
			continue;
		if (strcmp(name, status->name) == 0)
			waits = added->n_nodes == 0 && access_agree_waits(status, front, name);
		else
			waits = asks_more(before->config, &offer, &offer.nodes[i]);
		if (!waits && !access_agree_waits(status, &offer, name))
			continue;
		print_line(stderr, "%s must agree first; run there:", name);
		print_line(stderr, "  weftctl agree");
		first_waits |= i == 0;
	}
	return first_waits;
}

/* ---- the verb */

static enum exit_status run_agree(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);
	struct rows rows = ledger_fetch(call);
	struct uid self = access_find_node(call, &rows, status->name);
	struct ledger_config chosen = { 0 };
	struct access_entry *offers =
		arena_array(call->arena, rows.config->n_access, sizeof(*offers));

	if (!status->standalone)
		die(call, EXIT_FAILED, "a cluster with Kubernetes needs no agreements");
	FOR_EACH_ENTRY (entry, rows.config)
		if (entries_is_offer_of(entry, &self) &&
		    (call->withdraw || access_agree_waits(status, entry, status->name)))
			offers[chosen.n_access++] = *entry;
	chosen.access = offers;
	ledger_print_access(call, &chosen, &rows, NULL,
			    call->withdraw
				    ? "These commands will no longer open this node:"
				    : "A manager has run these commands, which open this node:");
	if (chosen.n_access > 0 && !call->yes && !call->withdraw)
		client_confirm(call, "Do you agree?");
	FOR_EACH_ENTRY (offer, &chosen)
		ledger_agree(call, offer, call->withdraw);
	if (call->json) {
		cJSON *json = cJSON_CreateObject();

		json_u64(json, call->withdraw ? "withdrawn" : "agreed", chosen.n_access);
		json_end(call, json);
	} else if (call->withdraw) {
		show_line("%s now offers nothing", status->name);
	} else if (chosen.n_access > 0) {
		show_line("%s has agreed", status->name);
	} else {
		show_line("nothing is waiting for %s", status->name);
	}
	return EXIT_OK;
}

const struct verb verb_agree = {
	.name = "agree",
	.options = { "withdraw", "yes" },
	.summary = "let routes, exits and published ports use this node",
	.help = "A manager cannot open another node's services, its LAN or its internet line by\n"
		"itself. Run this on that node to see what is waiting, and to agree to it. If a\n"
		"manager adds a network later, that part waits again.\n\n"
		"A command that you run on the node itself needs no agreement, and neither does a\n"
		"cluster with Kubernetes.\n\n"
		"Options:\n"
		"  --withdraw  Take back all of this node's agreements.\n"
		"  --yes       Do not ask for confirmation.\n",
	.run = run_agree,
};
