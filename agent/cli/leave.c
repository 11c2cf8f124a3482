/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>

#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

static bool operator_agrees(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = client_ask_status(call, 0);
	const Weft__Local__Status *status = answer ? answer->status : NULL;

	if (!status)
		return false;
	if (status->pods_up) {
		fprintf(stderr, "weftctl: a node with pods cannot leave\n"
				"  next: detach them first ('weftctl pods' lists them)\n");
		return false;
	}
	fprintf(stderr,
		"%s owns %u block%s of addresses.\n"
		"Its name becomes free at once, its blocks after half a minute.\n"
		"No pod can start here until weftd is restarted and joins again.\n",
		status->name, status->blocks_own, status->blocks_own == 1 ? "" : "s");
	if (status->is_keeper)
		fprintf(stderr, "It is the keeper: another node must take over the ledger.\n");
	return client_agrees("Leave the cluster?");
}

static enum exit_status run_leave(const struct call *call)
{
	Weft__Local__Leave leave = WEFT__LOCAL__LEAVE__INIT;

	if (!call->yes && !operator_agrees(call))
		return EXIT_FAILED;
	leave.confirmed = true;
	if (!client_change(call, REQUEST(LEAVE, .leave = &leave)))
		return EXIT_FAILED;
	if (call->json) {
		cJSON *object = cJSON_CreateObject();

		cJSON_AddBoolToObject(object, "left", true);
		json_end(object);
	} else {
		show_line("this node has left the cluster; "
			  "other nodes can get its blocks in half a minute");
	}
	return EXIT_OK;
}

const struct verb verb_leave = {
	.name = "leave",
	.options = VERB_YES,
	.summary = "leave the cluster and free this node's blocks",
	.help = "For a node that you remove for good. Its blocks become free for other\n"
		"nodes. The agent refuses while pods are attached here: they would lose\n"
		"their addresses. The command succeeds once the ledger shows that the node\n"
		"has left; then you can switch it off. weftd joins again when it is restarted.\n\n"
		"  --yes  do not ask\n",
	.run = run_leave,
};
