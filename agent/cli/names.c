/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl names`, which lists the networks and containers of the whole cluster. */
#include "cli/cli.h"
#include "cli/print.h"

static bool is_listed(const struct call *call, const Weft__Local__Container *container)
{
	return !call->arg || strcmp(call->arg, container->network) == 0;
}

static const char *add_word(struct arena *arena, const char *list, const char *word)
{
	if (!list)
		return word;
	if (strstr(arena_printf(arena, ",%s,", list), arena_printf(arena, ",%s,", word)))
		return list;
	return arena_printf(arena, "%s,%s", list, word);
}

/* The agent lists a container on each of its networks, one after another. They share a row. Returns
 * how many entries that has used. */
static size_t add_row(struct table *table, Weft__Local__Container *const *all, size_t n)
{
	const Weft__Local__Container *first = all[0];
	const char *networks = NULL, *aliases = NULL;
	size_t used = 0;

	for (; used < n && strcmp(all[used]->address, first->address) == 0; used++) {
		networks = add_word(table->arena, networks, all[used]->network);
		for (size_t i = 1; i < all[used]->n_names; i++)
			aliases = add_word(table->arena, aliases, all[used]->names[i]);
	}
	/* These widths add up to 80 columns. A column gets what the others do not need. */
	print_table_cell(table, "NAME", "%s", first->n_names ? first->names[0] : "-")->width_max =
		16;
	print_table_cell(table, "NODE", "%s%s", first->node, first->down ? " (down)" : "")
		->width_max = 12;
	print_table_cell(table, "ADDRESS", "%s", first->address);
	print_table_cell(table, "NETWORKS", "%s", networks)->width_max = 10;
	print_table_cell(table, "ALIASES", "%s", aliases ?: "-")->width_max = 8;
	print_table_cell(table, "PORTS", "%s", *first->ports ? first->ports : "-")->width_max = 9;
	return used;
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
	Weft__Local__Container **listed =
		arena_array(call->arena, status->n_containers + 1, sizeof(void *));
	size_t n = 0;

	for (size_t i = 0; i < status->n_containers; i++)
		if (is_listed(call, status->containers[i]))
			listed[n++] = status->containers[i];
	for (size_t i = 0; json && i < n; i++)
		cJSON_AddItemToArray(list, json_of(&listed[i]->base));
	for (size_t i = 0; !json && i < n;)
		i += add_row(&table, listed + i, n - i);
	if (json)
		json_end(call, json);
	else if (n > 0)
		print_table_end(&table);
	else if (call->arg)
		show_sentence("no container is on a network called '%s'; 'weftctl names' lists all",
			      call->arg);
	else
		show_sentence("no container runs on Weft; try 'docker run --network weft ...'");
	if (!json)
		print_hidden_names(call, status);
	return EXIT_OK;
}

const struct verb verb_names = {
	.name = "names",
	.arg = "[NETWORK]",
	.summary = "list the containers on all nodes, and their names",
	.help = "Lists the containers on all nodes, or only those on NETWORK. Pods of other\n"
		"runtimes are listed under the network \"weft\".\n\n"
		"Containers that share a network can resolve each other by name or alias. From a\n"
		"host, use NAME.NETWORK.weft. The commands 'who', 'trace' and 'policy explain'\n"
		"accept NAME or NAME.NETWORK.\n",
	.run = run_names,
};
