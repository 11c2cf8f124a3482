/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl names`, which lists the networks and containers of the whole cluster. */
#include "cli/cli.h"
#include "cli/print.h"

static void add_row(struct table *table, const Weft__Local__Container *container)
{
	const char *aliases = "";

	for (size_t i = 1; i < container->n_names; i++)
		aliases = arena_printf(table->arena, "%s%s%s", aliases, i > 1 ? "," : "",
				       container->names[i]);
	print_table_cell(table, "NETWORK", "%s", container->network);
	print_table_cell(table, "NAME", "%s", container->n_names ? container->names[0] : "-");
	print_table_cell(table, "ALIASES", "%s", *aliases ? aliases : "-");
	print_table_cell(table, "ADDRESS", "%s", container->address);
	print_table_cell(table, "NODE", "%s%s", container->node, container->down ? " (down)" : "");
	print_table_cell(table, "PORTS", "%s", *container->ports ? container->ports : "-");
}

static bool is_listed(const struct call *call, const Weft__Local__Container *container)
{
	return !call->arg || strcmp(call->arg, container->network) == 0;
}

static void print_hidden_names(const struct call *call, const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_containers; i++) {
		const Weft__Local__Container *container = status->containers[i];

		for (size_t k = 0; is_listed(call, container) && k < container->n_hides; k++)
			show_sentence("note: on the network %s, %s leads to a container on %s, and "
				      "not to the internet",
				      container->network, container->hides[k], container->node);
	}
}

static enum exit_status run_names(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_CONTAINERS);
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;
	cJSON *list = json ? cJSON_AddArrayToObject(json, "containers") : NULL;
	struct table table = { call->arena };
	size_t n = 0;

	for (size_t i = 0; i < status->n_containers; i++) {
		const Weft__Local__Container *container = status->containers[i];

		if (!is_listed(call, container))
			continue;
		n++;
		if (json)
			cJSON_AddItemToArray(list, json_of(&container->base));
		else
			add_row(&table, container);
	}
	if (json)
		json_end(call, json);
	else if (n > 0)
		print_table_end(&table);
	else
		show_sentence("no container runs on %s; try 'docker run --network %s ...'",
			      call->arg ? "that network" : "Weft", call->arg ?: "weft");
	if (!json)
		print_hidden_names(call, status);
	return EXIT_OK;
}

const struct verb verb_names = {
	.name = "names",
	.arg = "[NETWORK]",
	.summary = "list Docker and podman containers and their DNS names",
	.help = "Lists the containers on all nodes, or only those on NETWORK. Pods of other\n"
		"runtimes are listed under the network \"weft\".\n\n"
		"Containers that share a network can resolve each other by name or alias. From a\n"
		"host, use NAME.NETWORK.weft. The commands 'who', 'trace' and 'policy explain'\n"
		"accept NAME or NAME.NETWORK.\n",
	.run = run_names,
};
