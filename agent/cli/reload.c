/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

static enum exit_status run_reload(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;

	answer = client_ask(call, REQUEST(RELOAD, .reload = true), CLIENT_CHANGE_MS);
	if (!answer)
		return EXIT_FAILED;
	if (call->json) {
		cJSON *object = cJSON_CreateObject();

		cJSON_AddBoolToObject(object, "reloaded", true);
		cJSON_AddStringToObject(object, "warning", answer->error);
		json_end(object);
	} else {
		show_line("the agent has read its settings again");
		if (*answer->error)
			show_paragraph("warning", "%s", answer->error);
	}
	return EXIT_OK;
}

const struct verb verb_reload = {
	.name = "reload",
	.summary = "let the agent read /etc/weft/weftd.conf again",
	.help = "'systemctl reload weftd' runs this, and SIGHUP does the same. These settings\n"
		"change while the agent runs: WEFT_PEER, WEFT_PEERS_FILE, WEFT_SECRET_FILE,\n"
		"WEFT_LOG_LEVEL and WEFT_PATH_METRICS.\n\n"
		"If another setting has changed, or one is wrong, the command names it and\n"
		"fails, and all old settings stay. 'systemctl restart weftd' applies every\n"
		"setting, but a cluster keeps the first address of its WEFT_RANGE.\n",
	.run = run_reload,
};
