/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

static enum exit_status run_rotate_key(const struct call *call)
{
	Weft__Local__RotateKey rotate = WEFT__LOCAL__ROTATE_KEY__INIT;
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;

	rotate.force = call->force;
	answer = client_ask(call, REQUEST(ROTATE_KEY, .rotate_key = &rotate), CLIENT_ROTATE_MS);
	if (!answer)
		return EXIT_FAILED;
	if (call->json) {
		cJSON *object = cJSON_CreateObject();

		cJSON_AddBoolToObject(object, "rotated", true);
		json_text(object, "text", answer->error);
		json_end(object);
	} else {
		show_wrapped("", "", "%s", answer->error);
	}
	return EXIT_OK;
}

const struct verb verb_rotate_key = {
	.name = "rotate-key",
	.options = VERB_FORCE,
	.summary = "replace this node's WireGuard key",
	.help = "Gives this node a new key for pods' traffic (weftd --encrypt). No packet is\n"
		"lost or sent in clear: the pairs use a second device on UDP 6788 meanwhile.\n"
		"This is not the cluster's secret: for that, see 'weftctl help secret'. Each\n"
		"boot makes a new key, too.\n\n"
		"The agents of all encrypted peers must follow. If one does not within half a\n"
		"minute (longer in a large cluster), the command names it, and the key stays.\n\n"
		"  --force  replace the key even then. Such a peer loses its traffic with this\n"
		"           node, and accepts the old key, until its agent is back\n",
	.run = run_rotate_key,
};
