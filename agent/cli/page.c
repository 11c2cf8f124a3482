/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl page`, which says how to open the agent's web page from another computer. */
#include <stdlib.h>

#include "cli/cli.h"
#include "cli/print.h"

/* The node's own address would be of no use behind NAT, whereas its name is likely to be the one
 * that the user has just given to ssh. */
static const char *forward_command(struct arena *arena, const Weft__Local__Status *status)
{
	const char *user = getenv("SUDO_USER") ?: getenv("USER") ?: "root";

	if (*status->k8s_namespace)
		return arena_printf(arena, "kubectl -n %s port-forward ds/weft %u",
				    status->k8s_namespace, status->page_port);
	return arena_printf(arena, "ssh -N -L %u:127.0.0.1:%u %s@%s", status->page_port,
			    status->page_port, user, status->name);
}

static enum exit_status run_page(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);
	const char *url = arena_printf(call->arena, "http://127.0.0.1:%u/", status->page_port);
	const char *command = forward_command(call->arena, status);

	if (status->page_port == 0)
		die(call, EXIT_FAILED, "this agent serves no page: see WEFT_METRICS_ADDRESS");
	if (call->json) {
		cJSON *json = json_with("url", url);

		json_text(json, "command", command);
		json_end(call, json);
		return EXIT_OK;
	}
	show_line("Run this on your own computer, and leave it running:");
	show_wrapped("  ", " \\", "%s", command);
	show_line("Then open %s there.", url);
	return EXIT_OK;
}

const struct verb verb_page = {
	.name = "page",
	.summary = "show how to open the web page from your computer",
	.help = "Each agent serves a read-only web page with the applications, the published\n"
		"ports and any faults. Only the node itself can connect to it, so this prints a\n"
		"command that forwards the page's port to your computer. If you log in to the\n"
		"node under another name or address, use that in the command.\n",
	.run = run_page,
};
