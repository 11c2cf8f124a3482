/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

/* NULL: this node cannot be forgotten here, and the reason has been printed. */
static const Weft__Local__Peer *find_peer(const char *name, bool stolen,
					  const Weft__Local__Status *status)
{
	if (strcmp(name, status->keeper) == 0) {
		bool shared = status->keeping && status->keeping->store == LEDGER_IN_KUBERNETES;

		fprintf(stderr,
			"weftctl: %s is the keeper, which cannot be forgotten\n  next: %s\n", name,
			shared ? "stop its agent, and wait until 'weftctl keeper' names another"
			       : "run 'weftctl keeper move' there; if it is gone for good, run\n"
				 "        'weftctl keeper take' on another node");
		return NULL;
	}
	if (!status->is_keeper) {
		fprintf(stderr,
			"weftctl: only the keeper can forget a node\n  next: run 'weftctl "
			"forget %s%s' on %s\n",
			name, stolen ? " --stolen" : "",
			*status->keeper ? status->keeper : "the keeper");
		return NULL;
	}
	for (size_t i = 0; i < status->n_peers; i++)
		if (strcmp(status->peers[i]->name, name) == 0)
			return status->peers[i];
	fprintf(stderr, "weftctl: there is no node '%s'\n  next: weftctl peers\n", name);
	if (text_parse_ip4(name, &(uint32_t){ 0 }, NULL) == 0)
		fprintf(stderr,
			"  note: this is not Weave's 'forget'; run 'weftctl weave' for that\n");
	return NULL;
}

static bool operator_agrees(const Weft__Local__Peer *peer, bool stolen)
{
	fprintf(stderr,
		"%s (%s) owns %u block%s of addresses.\n"
		"Its name becomes free at once, its blocks after 10 minutes. If pods still run\n"
		"there, they lose their network at once: drain the node, or recreate them.\n"
		"Other pods may get their addresses after those 10 minutes.\n",
		peer->name, liveness_name(peer->state), peer->blocks, peer->blocks == 1 ? "" : "s");
	if (stolen)
		fprintf(stderr, "Its present identity is banned for ever.\n");
	return client_agrees("Forget this node?");
}

static enum exit_status run_forget(const struct call *call)
{
	Weft__Local__Forget forget = WEFT__LOCAL__FORGET__INIT;
	_cleanup_(client_answer_freep) Weft__Local__Answer *peers = NULL;
	const Weft__Local__Peer *peer;

	peers = client_ask_status(call, WITH_PEERS);
	peer = peers ? find_peer(call->arg, call->stolen, peers->status) : NULL;
	if (!peer || !(call->yes || operator_agrees(peer, call->stolen)))
		return EXIT_FAILED;
	forget.name = peer->name;
	forget.epoch = peer->epoch;
	forget.stolen = call->stolen;
	if (!client_change(call, REQUEST(FORGET, .forget = &forget)))
		return EXIT_FAILED;
	if (call->json)
		json_end(json_with("forgotten", peer->name));
	else
		show_line("the name %s is free; other nodes can get its blocks in 10 minutes",
			  peer->name);
	if (call->stolen)
		fprintf(stderr,
			"Its identity is banned, but the thief still has the cluster's secret.\n"
			"  next: change it ('weftctl secret --help'); 'weftctl status' counts the\n"
			"        nodes that still accept the old key\n");
	return EXIT_OK;
}

const struct verb verb_forget = {
	.name = "forget",
	.arg = "NODE",
	.options = VERB_YES | VERB_STOLEN,
	.summary = "free the name and the blocks of a node that is gone",
	.help = "For a machine that is off for good, or was reinstalled. Run it on the keeper.\n"
		"The name becomes free at once, the blocks after 10 minutes; 'weftctl peers'\n"
		"shows the node as \"left\". Make sure that no pod runs there: a node that is\n"
		"only cut off goes on using its addresses. If its agent comes back, it joins\n"
		"again, and isolates the pods whose blocks another node has got.\n\n"
		"  --stolen  also ban its identity: no node links with it again\n"
		"  --yes     do not ask\n",
	.run = run_forget,
};
