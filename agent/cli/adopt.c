/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

enum { POLL_MS = 200 };

static bool operator_agrees(const Weft__Local__Status *status)
{
	fprintf(stderr,
		"%s forgets its cluster and joins the other one. It has %zu pod%s.\n"
		"A pod keeps its address if that block is free there. Other pods lose their\n"
		"network and must restart; they will be named. No pod here reaches the old\n"
		"cluster's nodes until those have moved too.\n",
		status->name, status->n_pods, status->n_pods == 1 ? "" : "s");
	if (status->is_keeper)
		fprintf(stderr, "This node is the keeper: the old cluster's ledger is deleted.\n");
	return client_agrees("Move this node?");
}

static void print_lost_pods(const struct call *call, const Weft__Local__Status *status)
{
	cJSON *json = cJSON_CreateObject(), *lost = cJSON_AddArrayToObject(json, "must_restart");

	for (size_t i = 0; i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];

		if (pod->state != POD_IS_FOREIGN)
			continue;
		cJSON_AddItemToArray(lost, json_of(&pod->base));
		if (!call->json)
			show_line("restart %s (%s)", *pod->pod ? pod->pod : pod->container_id,
				  pod->ip);
	}
	json_text(json, "cluster_uuid", call->arg);
	if (call->json) {
		json_end(json);
		return;
	}
	show_line("%s has joined; %d of its %zu pods must restart", status->name,
		  cJSON_GetArraySize(lost), status->n_pods);
	cJSON_Delete(json);
}

static enum exit_status await_session(struct call call)
{
	call.reach_ms = CLIENT_SHOW_MS;
	for (int waited_ms = 0;; waited_ms += POLL_MS) {
		_cleanup_(client_answer_freep) Weft__Local__Answer *now = NULL;

		usleep(POLL_MS * 1000); /* weft-tidy: the restarting agent sends no event */
		now = client_ask_status(&call, WITH_PODS);
		if (!now)
			return EXIT_FAILED;
		if (now->status->epoch > 0 && now->status->state != AGENT_IS_STOPPING) {
			print_lost_pods(&call, now->status);
			return EXIT_OK;
		}
		if (waited_ms < CLIENT_CHANGE_MS)
			continue;
		fprintf(stderr,
			"weftctl: this node has left its cluster, but has not joined yet: %s\n"
			"  next: weftd keeps trying; run this command again for the list of pods\n",
			now->status->detail);
		return EXIT_NOT_READY;
	}
}

static enum exit_status run_adopt(const struct call *call)
{
	_cleanup_(client_answer_freep)
		Weft__Local__Answer *before = client_ask_status(call, WITH_PODS);

	if (!before || !(call->yes || operator_agrees(before->status)))
		return EXIT_FAILED;
	return client_change(call, REQUEST(ADOPT, .adopt = (char *)(uintptr_t)call->arg))
		       ? await_session(*call)
		       : EXIT_FAILED;
}

const struct verb verb_cluster_adopt = {
	.name = "cluster adopt",
	.arg = "UUID",
	.options = VERB_YES,
	.summary = "move this node into another cluster",
	.help = "For two clusters that were meant to be one. Run it on each node of the younger\n"
		"one, its keeper last; 'weftctl status' shows the other's UUID. Both need the\n"
		"same secret, range and ports, and a --peer of this node must be in the other.\n"
		"It names the pods that must restart, and may be repeated.\n\n"
		"  --yes  do not ask\n",
	.run = run_adopt,
};
