/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that change a node's membership or role: leave, forget, promote and demote. To
 * forget a node is to remove it from the cluster without its cooperation. */
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/cli.h"
#include "cli/print.h"

static void confirm_leave(const struct call *call, const Weft__Local__Status *status)
{
	if (status->pods_up)
		die(call, EXIT_FAILED,
		    "a node with %ss cannot leave\n"
		    "  next: remove them first ('weftctl pods' lists them)",
		    cli_pod_word(status));
	fprintf(stderr,
		"%s owns %u block%s of addresses.\n"
		"Its name becomes free at once, its blocks after half a minute.\n"
		"No pod can start here until it joins again.\n",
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
	.summary = "remove this node from the cluster",
	.help = "Removes this node from the cluster permanently, and frees its address blocks for\n"
		"other nodes. Stop or detach its pods first: the agent refuses to leave while any\n"
		"are attached, because they would lose their addresses.\n\n"
		"The command returns once the cluster has recorded the change, and you can then\n"
		"switch the machine off. To join again, it needs a new token.\n\n"
		"Options:\n"
		"  --yes  Do not ask for confirmation.\n",
	.run = run_leave,
};

/* ---- `weftctl forget`: removing a node that is gone or stolen */

static bool is_named(const Weft__Local__Peer *peer, const char *word)
{
	struct uid uid;

	if (peer->uid.len == sizeof(uid) && text_parse_hex(word, uid.b, sizeof(uid), NULL) == 0 &&
	    memcmp(peer->uid.data, uid.b, sizeof(uid)) == 0)
		return true;
	return strcmp(peer->name, word) == 0;
}

/* Returns the peer to forget. Exits with advice if this node cannot forget it. */
static const Weft__Local__Peer *find_peer(const struct call *call, const char *name,
					  const Weft__Local__Status *status)
{
	if (strcmp(name, status->leader) == 0)
		die(call, EXIT_FAILED,
		    "%s is the leader, which cannot be forgotten\n  next: run 'weftctl leader "
		    "move' on another manager, or see 'weftctl help recover'",
		    name);
	if (strcmp(name, status->name) == 0)
		die(call, EXIT_FAILED, "a node cannot forget itself\n  next: weftctl leave");
	for (size_t i = 0; i < status->n_peers; i++)
		if (is_named(status->peers[i], name))
			return status->peers[i];
	die(call, EXIT_FAILED, "there is no node '%s'\n  next: weftctl peers", name);
}

static void confirm_forget(const struct call *call, const Weft__Local__Peer *peer)
{
	fprintf(stderr,
		"%s (%s) owns %u block%s of addresses.\n"
		"Its name becomes free at once, its blocks after 10 minutes. If pods still run\n"
		"there, they lose their network at once: drain the node, or recreate them.\n"
		"Other pods may get their addresses after those 10 minutes.\n",
		peer->name, liveness_name(peer->state), peer->blocks, plural(peer->blocks));
	if (*peer->token)
		print_line(stderr, "Token %s, which it joined with, will be revoked.", peer->token);
	client_confirm(call, "Forget this node?");
}

/* Describes the access that a stolen node keeps after it is forgotten. Returns NULL if none. */
static const char *what_remains(const Weft__Local__Status *status, const Weft__Local__Peer *peer)
{
	enum ledger_store store = status->election ? status->election->store : LEDGER_IN_FILE;

	if (store == LEDGER_IN_KUBERNETES)
		return "it still has the cluster's secret, and, if it was a Node, its "
		       "Kubernetes credentials: delete the Node and its Weft pod, keep its "
		       "kubelet from registering again, and see 'weftctl help secret'";
	if (!peer->manager)
		return NULL;
	if (store == LEDGER_IN_ETCD)
		return "it was a manager, and still has its credentials for etcd: revoke "
		       "those, and run 'weftctl recover'";
	return "it was a manager, and could deceive a node that is currently offline: run "
	       "'weftctl recover'";
}

/* When a new machine takes over a node's name, the old one stays a member as NAME.old-*. Point it
 * out, because it may be the machine that the user wants to lock out. */
static void name_predecessors(const struct call *call, const Weft__Local__Status *status,
			      const char *name)
{
	const char *prefix = arena_printf(call->arena, "%s.old-", name);

	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];

		if (peer->state != LIVENESS_LEFT &&
		    strncmp(peer->name, prefix, strlen(prefix)) == 0)
			show_sentence("an earlier machine of that name is still a node: run "
				      "'weftctl forget %s'",
				      peer->name);
	}
}

static enum exit_status run_forget(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_PEERS);
	const Weft__Local__Peer *peer = find_peer(call, call->arg, status);
	struct command command = { .op = COMMAND_RECLAIM, .reclaim.epoch = peer->epoch };
	const char *remains = what_remains(status, peer);

	if (!call->yes)
		confirm_forget(call, peer);
	snprintf(command.reclaim.name, sizeof(command.reclaim.name), "%s", peer->name);
	if (peer->uid.len == sizeof(command.reclaim.uid))
		memcpy(&command.reclaim.uid, peer->uid.data, peer->uid.len);
	ledger_send(call, &command);
	if (call->json) {
		cJSON *json = json_with("forgotten", peer->name);

		json_text(json, "revoked", peer->token);
		json_text(json, "remains", remains ?: "");
		json_end(call, json);
		return EXIT_OK;
	}
	show_sentence("%s is forgotten; other nodes can get its blocks in 10 minutes", peer->name);
	if (*peer->token)
		show_sentence("token %s, which it joined with, is revoked", peer->token);
	if (remains)
		show_sentence("in case it was stolen: %s", remains);
	name_predecessors(call, status, peer->name);
	return EXIT_OK;
}

const struct verb verb_forget = {
	.name = "forget",
	.arg = "NODE",
	.options = { "yes" },
	.summary = "remove a node that is gone or has been stolen",
	.help = "Removes another node from the cluster without its cooperation. All nodes drop\n"
		"their connections, routes and tunnels to it. Its name becomes free at once, and\n"
		"its address blocks after 10 minutes. NODE is a node name, or a uid from 'weftctl\n"
		"peers -o json'.\n\n"
		"The token that the node joined with is revoked, so the machine needs a new one\n"
		"to come back. In Kubernetes, also delete the Node object, or the node will join\n"
		"again automatically.\n\n"
		"Options:\n"
		"  --yes  Do not ask for confirmation.\n",
	.run = run_forget,
};

/* ---- `weftctl promote` and `demote`: granting and revoking the manager role */

static enum exit_status run_role(const struct call *call)
{
	struct command command = { .op = COMMAND_ROLE,
				   .role.manager = call->verb == &verb_promote };

	if (!text_is_node_name(call->arg, NAME_LEN_MAX))
		die(call, EXIT_USAGE, "expected the name of a node; 'weftctl peers' lists them");
	snprintf(command.role.name, sizeof(command.role.name), "%s", call->arg);
	ledger_send(call, &command);
	if (call->json)
		json_end(call, json_with(command.role.manager ? "promoted" : "demoted", call->arg));
	else
		show_line("%s is %s", call->arg,
			  command.role.manager
				  ? "a manager"
				  : "an ordinary node, and the tokens that it made are revoked");
	return EXIT_OK;
}

const struct verb verb_promote = {
	.name = "promote",
	.arg = "NODE",
	.summary = "make a node a manager",
	.help = "A manager can admit and remove nodes, change policies and cluster settings, and\n"
		"become the leader. Anyone with root access to a manager controls the cluster, so\n"
		"promote only machines that you trust. Managers do not need a quorum, so two are\n"
		"enough to survive the loss of one.\n",
	.run = run_role,
};

const struct verb verb_demote = {
	.name = "demote",
	.arg = "NODE",
	.summary = "make a manager an ordinary node",
	.help = "Takes the manager role away from NODE, and revokes the tokens that were created\n"
		"there. Its pods are not affected. To demote the current leader, first run\n"
		"'weftctl leader move' on another manager. If a manager has been stolen, demoting\n"
		"it is not enough; use 'weftctl recover' instead.\n",
	.run = run_role,
};
