/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs that take a node out of its cluster: leave and forget. */
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/cli.h"
#include "cli/print.h"

static void confirm_leave(const struct call *call, const Weft__Local__Status *status)
{
	if (status->pods_up)
		die(call, EXIT_FAILED,
		    "a node with pods cannot leave\n"
		    "  next: detach them first ('weftctl pods' lists them)");
	fprintf(stderr,
		"%s owns %u block%s of addresses.\n"
		"Its name becomes free at once, its blocks after half a minute.\n"
		"No pod can start here until weftd is restarted and joins again.\n",
		status->name, status->blocks_own, plural(status->blocks_own));
	if (status->is_leader)
		fprintf(stderr, "It is the leader: another node must take over the ledger.\n");
	client_confirm(call, "Leave the cluster?");
}

static enum exit_status run_leave(const struct call *call)
{
	Weft__Local__Leave leave = WEFT__LOCAL__LEAVE__INIT;

	if (!call->yes)
		confirm_leave(call, client_ask_status(call, 0));
	leave.confirmed = true;
	client_ask(call, REQUEST(LEAVE, .leave = &leave), CLIENT_CHANGE_MS);
	if (call->json) {
		cJSON *object = cJSON_CreateObject();

		cJSON_AddBoolToObject(object, "left", true);
		json_end(call, object);
	} else {
		show_sentence("this node has left the cluster; "
			      "other nodes can get its blocks in half a minute");
	}
	return EXIT_OK;
}

const struct verb verb_leave = {
	.name = "leave",
	.options = { "yes" },
	.summary = "leave the cluster and free this node's blocks",
	.help = "For a node that you remove for good. Its blocks become free for other\n"
		"nodes. The agent refuses while pods are attached here: they would lose\n"
		"their addresses. The command succeeds once the ledger shows that the node\n"
		"has left; then you can switch it off. weftd joins again when it is restarted.\n\n"
		"  --yes  do not ask\n",
	.run = run_leave,
};

/* ---- forget */

/* Returns the peer to forget. Exits with advice if this node cannot forget it. */
static const Weft__Local__Peer *find_peer(const struct call *call, const char *name,
					  const Weft__Local__Status *status)
{
	if (strcmp(name, status->leader) == 0)
		die(call, EXIT_FAILED,
		    "%s is the leader, which cannot be forgotten\n  next: run 'weftctl leader "
		    "move' on another node",
		    name);
	if (strcmp(name, status->name) == 0)
		die(call, EXIT_FAILED, "a node cannot forget itself\n  next: weftctl leave");
	for (size_t i = 0; i < status->n_peers; i++)
		if (strcmp(status->peers[i]->name, name) == 0)
			return status->peers[i];
	die(call, EXIT_FAILED, "there is no node '%s'\n  next: weftctl peers", name);
}

static void confirm_forget(const struct call *call, const Weft__Local__Peer *peer, bool stolen)
{
	fprintf(stderr,
		"%s (%s) owns %u block%s of addresses.\n"
		"Its name becomes free at once, its blocks after 10 minutes. If pods still run\n"
		"there, they lose their network at once: drain the node, or recreate them.\n"
		"Other pods may get their addresses after those 10 minutes.\n",
		peer->name, liveness_name(peer->state), peer->blocks, plural(peer->blocks));
	if (stolen)
		fprintf(stderr, "Its present identity is banned for ever.\n");
	client_confirm(call, "Forget this node?");
}

static enum exit_status run_forget(const struct call *call)
{
	Weft__Local__Forget forget = WEFT__LOCAL__FORGET__INIT;
	const Weft__Local__Peer *peer =
		find_peer(call, call->arg, client_ask_status(call, WITH_PEERS));

	if (!call->yes)
		confirm_forget(call, peer, call->stolen);
	forget.name = peer->name;
	forget.epoch = peer->epoch;
	forget.stolen = call->stolen;
	client_ask(call, REQUEST(FORGET, .forget = &forget), CLIENT_CHANGE_MS);
	if (call->json)
		json_end(call, json_with("forgotten", peer->name));
	else
		show_sentence("the name %s is free; other nodes can get its blocks in 10 minutes",
			      peer->name);
	if (call->stolen)
		fprintf(stderr,
			"Its identity is banned, but the thief still has the cluster's secret.\n"
			"  next: change it ('weftctl secret --help'); 'weftctl status -v' counts "
			"the\n"
			"        nodes that still accept the old key\n");
	return EXIT_OK;
}

const struct verb verb_forget = {
	.name = "forget",
	.arg = "NODE",
	.options = { "yes", "stolen" },
	.summary = "free the name and the blocks of a node that is gone",
	.help = "For a machine that is off for good, or was reinstalled.\n"
		"The name becomes free at once, the blocks after 10 minutes; 'weftctl peers'\n"
		"shows the node as \"left\". Make sure that no pod runs there: a node that is\n"
		"only cut off goes on using its addresses. If its agent comes back, it joins\n"
		"again, and isolates the pods whose blocks another node has got.\n\n"
		"  --stolen  also ban its identity: no node connects with it again\n"
		"  --yes     do not ask\n",
	.run = run_forget,
};
