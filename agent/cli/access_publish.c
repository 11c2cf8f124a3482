/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl publish`, `publish list` and `publish remove`, which open ports of a public node for
 * containers on any node. */
#include <poll.h>
#include <stdlib.h>

#include "cli/cli.h"
#include "cli/print.h"
#include "cni-shim/talk.h"
#include "core/ledger/ledger.h"

enum { CONFIRM_MS = 15000, POLL_MS = 250 };

/* ---- reading the command line */

static bool read_port(const char **text, uint16_t *ret)
{
	size_t digits = strspn(*text, "0123456789");
	unsigned long port = digits > 0 && digits <= 5 ? strtoul(*text, NULL, 10) : 0;

	*text += digits;
	*ret = (uint16_t)port;
	return port > 0 && port <= UINT16_MAX;
}

static bool skip(const char **text, const char *word)
{
	bool is_there = begins_with(*text, word);

	*text += is_there ? strlen(word) : 0;
	return is_there;
}

static bool read_span(const char **text, uint16_t *first, uint16_t *last)
{
	if (!read_port(text, first))
		return false;
	*last = *first;
	return !skip(text, "-") || (read_port(text, last) && *last >= *first);
}

/* Reads FIRST[-LAST][:TO[-LAST]][/tcp|/udp], as Docker does. */
static bool read_range(const char *text, struct port_range *ret)
{
	uint16_t to_last = 0;

	if (!read_span(&text, &ret->first, &ret->last))
		return false;
	ret->to = ret->first;
	if (skip(&text, ":") && !read_span(&text, &ret->to, &to_last))
		return false;
	ret->protocol = skip(&text, "/udp") ? PROTOCOL_UDP : PROTOCOL_TCP;
	if (ret->protocol == PROTOCOL_TCP)
		(void)skip(&text, "/tcp");
	return !*text && ret->to + ret->last - ret->first <= UINT16_MAX &&
	       (to_last <= ret->to || to_last - ret->to == ret->last - ret->first);
}

static struct access_entry read_ports(const struct call *call)
{
	struct access_entry entry = { ACCESS_PORTS };

	for (char *rest = arena_strdup(call->arena, call->arg), *text;
	     (text = strsep(&rest, ","));) {
		struct port_range *range = &entry.ports.ranges[entry.ports.n];

		if (entry.ports.n++ == PORT_RANGES_MAX)
			die(call, EXIT_USAGE, "give at most %d ports or ranges", PORT_RANGES_MAX);
		if (!read_range(text, range))
			die(call, EXIT_USAGE,
			    "expected ports like 443, 53/udp, 8000-8010 or 80:8080, got '%.40s'",
			    text);
		if (range->to != range->first && range->last - range->first >= SHIFTED_PORTS_MAX)
			die(call, EXIT_USAGE, "%s: a range of more than %d ports cannot be mapped",
			    text, SHIFTED_PORTS_MAX);
		for (const struct port_range *other = entry.ports.ranges; other < range; other++)
			if (port_ranges_overlap(*other, *range))
				die(call, EXIT_USAGE, "%s: each port can be given only once", text);
	}
	return entry;
}

static bool has_name(const Weft__Local__Container *container, const char *name)
{
	for (size_t i = 0; i < container->n_names; i++)
		if (strcmp(container->names[i], name) == 0)
			return true;
	return false;
}

static void find_network(const struct call *call, struct access_entry *entry)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_CONTAINERS);
	const char **networks = arena_array(call->arena, status->n_containers, sizeof(*networks));
	char *choices = NULL;
	size_t n = 0;

	for (size_t i = 0; i < status->n_containers; i++) {
		const char *network = status->containers[i]->network;
		bool is_new = has_name(status->containers[i], entry->ports.target);

		for (size_t k = 0; is_new && k < n; k++)
			is_new = strcmp(networks[k], network) != 0;
		if (is_new)
			choices =
				print_list_add(call->arena, choices, "%s", networks[n++] = network);
	}
	if (n == 0)
		die(call, EXIT_FAILED,
		    "no container is called %s: see 'weftctl names', or add --network NAME to "
		    "publish before it runs",
		    entry->ports.target);
	if (n > 1)
		die(call, EXIT_USAGE, "%s is on several networks; choose one with --network: %s",
		    entry->ports.target, choices);
	snprintf(entry->scopes, sizeof(entry->scopes), "%s", networks[0]);
}

/* A node is public if it has a public address, or if the homes find each other through it. */
static void find_public_node(const struct call *call, const struct rows *rows,
			     struct access_entry *entry)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_PEERS);
	struct client_query_names all = { 0 }, public = { 0 };
	const char *last = NULL;
	bool has_homes = false;

	for (size_t i = 0; i < status->n_peers; i++)
		has_homes |= status->peers[i]->behind_nat;
	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];
		struct ip ip = { 0 };

		if (peer->state >= LIVENESS_OFF || !*peer->underlay)
			continue;
		client_query_names_add(&all, peer->name);
		(void)text_parse_ip(peer->underlay, ip.b, &ip.len);
		if (!peer->behind_nat && (has_homes || status->n_peers == 1 || ip_is_public(&ip)))
			client_query_names_add(&public, last = peer->name);
	}
	if (public.n != 1)
		die(call, EXIT_USAGE, "name the public node with 'via NODE': %s",
		    client_query_names_text(TEXT_BUF(NAMES), public.n > 0 ? &public : &all));
	access_read_nodes(call, rows, last, entry);
}

static void read_target(const struct call *call, struct access_entry *entry)
{
	const char *target = call->args[1], *list = target;
	bool is_selector = strchr(target, '=');
	bool is_valid =
		*target && strlen(target) <= NAME_LEN_MAX &&
		!target[strspn(target, is_selector ? TEXT_ALNUM "._-/=," : TEXT_ALNUM "._-")];

	while (is_valid && is_selector && *list)
		is_valid = access_next_scope(&list, entry->ports.target) &&
			   strchr(entry->ports.target + 1, '=');
	if (!is_valid)
		die(call, EXIT_USAGE, "expected a name, or labels like app=web, got '%.80s'",
		    target);
	strcpy(entry->ports.target, target);
	if (call->networks.n == 0 && !call->ns && !is_selector && client_ask_status(call, 0)->names)
		return find_network(call, entry);
	access_read_scopes(call, entry);
	if (strchr(entry->scopes, ','))
		die(call, EXIT_USAGE, "give only one network or namespace");
}

/* ---- asking the front nodes whether they have opened the ports */

/* Returns NULL if the node does not confirm that version of the ledger in time. */
static const Weft__Local__QueryNode *await_node(const struct call *call, const char *name,
						uint64_t version, int64_t end_ms)
{
	bool is_here = strcmp(client_ask_status(call, 0)->name, name) == 0;

	for (;; poll(NULL, 0, POLL_MS)) {
		const Weft__Local__QueryNode *node = access_ask_node(call, name, is_here);

		if (node && node->ports_version >= version)
			return node;
		if (talk_now_ms() > end_ms)
			return NULL;
	}
}

static bool has_port(const struct access_entry *entry, uint32_t protocol, uint32_t port)
{
	for (size_t i = 0; entry && i < entry->ports.n; i++)
		if (port_range_has(entry->ports.ranges[i], (uint8_t)protocol, (uint16_t)port))
			return true;
	return false;
}

/* Returns the ranges that `added` would take from another entry. */
static struct access_entry contested(const struct ledger_config *config,
				     const struct access_entry *old,
				     const struct access_entry *added)
{
	struct access_entry ret = { ACCESS_PORTS };

	if (old->kind != ACCESS_PORTS || entries_find(config, added) == old)
		return ret;
	for (size_t i = 0; i < old->ports.n; i++) {
		bool overlaps = false;

		for (size_t k = 0; k < added->ports.n; k++)
			overlaps |=
				port_ranges_overlap(old->ports.ranges[i], added->ports.ranges[k]);
		if (overlaps)
			ret.ports.ranges[ret.ports.n++] = old->ports.ranges[i];
	}
	return ret;
}

/* Removes the ports that were not there before, and brings back the earlier nodes and targets. */
static void undo(const struct call *call, const struct ledger_config *before,
		 const struct access_entry *added)
{
	const struct access_entry *old = entries_find(before, added),
				  *front = entries_front(before);
	struct access_entry new = { ACCESS_PORTS };

	for (size_t i = 0; i < added->ports.n; i++)
		if (!has_port(old, added->ports.ranges[i].protocol, added->ports.ranges[i].first))
			new.ports.ranges[new.ports.n++] = added->ports.ranges[i];
	if (new.ports.n > 0)
		access_remove(call, &new);
	if (front)
		access_add(call, old ?: front);
	FOR_EACH_ENTRY (replaced, before)
		if (contested(before, replaced, added).ports.n > 0)
			access_add(call, replaced);
}

static void confirm(const struct call *call, const struct ledger_config *before,
		    const struct access_entry *added)
{
	struct rows rows = ledger_fetch(call);
	const struct access_entry *front = entries_front(rows.config);
	int64_t end_ms = talk_now_ms() + CONFIRM_MS;

	for (size_t i = 0; front && i < front->n_nodes; i++) {
		const char *name = access_node_name(&rows, &front->nodes[i]);
		const Weft__Local__QueryNode *node =
			name ? await_node(call, name, rows.config->changed, end_ms) : NULL;

		if (name && !node)
			show_error("%s does not answer; it will open the ports when it is back",
				   name);
		if (!node ||
		    (!*node->detail && !has_port(added, node->taken_protocol, node->taken_port)))
			continue;
		undo(call, before, added);
		if (*node->detail)
			die(call, EXIT_FAILED, "%s cannot open the ports: %s", name, node->detail);
		die(call, EXIT_FAILED,
		    "port %u/%s is already in use on %s, so nothing was published",
		    node->taken_port, protocol_name((uint8_t)node->taken_protocol), name);
	}
}

/* ---- mending and noticing mistakes */

static bool is_of_entry(const Weft__Local__Publication *one, const struct access_entry *entry)
{
	return strcmp(one->target, entry->ports.target) == 0 &&
	       strcmp(one->route->scopes, entry->scopes) == 0;
}

static bool is_typo(const Weft__Local__Status *status, const struct access_entry *entry)
{
	for (size_t i = 0; i < status->n_publications; i++)
		if (is_of_entry(status->publications[i], entry))
			return status->publications[i]->matches_nothing;
	return false;
}

/* Takes the ports away from a target that no node has, not even one that is down. */
static void replace_typos(const struct call *call, const struct ledger_config *config,
			  struct access_entry *added)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_CONTAINERS);
	const struct access_entry *front = entries_front(config);

	FOR_EACH_ENTRY (old, config)
		if (contested(config, old, added).ports.n > 0 && !is_typo(status, old))
			return; /* the leader will refuse */
	FOR_EACH_ENTRY (old, config) {
		struct access_entry taken = contested(config, old, added);

		if (taken.ports.n == 0)
			continue;
		if (added->n_nodes == 0) { /* the last entry takes the list of nodes with it */
			added->n_nodes = front->n_nodes;
			memcpy(added->nodes, front->nodes, sizeof(added->nodes));
		}
		access_remove(call, &taken);
		if (!call->json)
			show_sentence("this replaces the target %s in %s, which runs nowhere",
				      old->ports.target, old->scopes);
	}
}

static bool is_closed(const struct call *call, const Weft__Local__Container *target, uint16_t port)
{
	const Weft__Local__Trace *answer =
		attempts_trace(call, target->node, target->address, port, true);

	return answer && answer->is_reset;
}

static void note_unanswered(const struct call *call, const struct access_entry *added)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_PEERS);
	struct doctor_report report = { call->arena };

	for (size_t i = 0; i < status->n_publications; i++) {
		Weft__Local__Publication one = *status->publications[i];

		one.ports = call->args[0]; /* the older ones are not this command's business */
		if (is_of_entry(&one, added))
			attempts_visit(call, status, &one, &report);
	}
	if (report.n_findings > 0)
		show_error("%s; %s", report.findings[0].fact, report.findings[0].advice);
	free(report.findings);
}

/* Returns true if it has found one. */
static bool note_closed_ports(const struct call *call, const struct access_entry *added)
{
	const Weft__Local__Status *status = client_ask_status(call, WITH_CONTAINERS);
	const Weft__Local__Container *target = NULL;
	bool has_found = false;

	for (size_t i = 0; i < status->n_containers && !target; i++)
		if (has_name(status->containers[i], added->ports.target) &&
		    strcmp(status->containers[i]->network, added->scopes) == 0 &&
		    !status->containers[i]->down)
			target = status->containers[i];
	for (size_t i = 0; target && i < added->ports.n; i++) {
		struct port_range ports = added->ports.ranges[i];

		if (ports.protocol != PROTOCOL_TCP || ports.first != ports.last ||
		    !is_closed(call, target, ports.to))
			continue;
		show_error(
			"nothing listens on port %u in %s; for another port there, publish %u:PORT",
			ports.to, target->names[0], ports.first);
		has_found = true;
	}
	return has_found;
}

/* ---- the verbs */

static void print_result(const struct call *call, const struct access_entry *added, bool waits)
{
	/* With this list, the agent answers only once it has heard of the other nodes' pods. */
	const Weft__Local__Status *status = client_ask_status(call, WITH_CONTAINERS);

	for (size_t i = 0; i < status->n_publications; i++) {
		const Weft__Local__Publication *one = status->publications[i];
		const char *ports;

		if (!is_of_entry(one, added))
			continue;
		ports = arena_printf(call->arena, "port%s %s of %s", plural(added->ports.n),
				     call->arg, one->route->gateways[0]->node);
		if (*one->targets && !waits)
			show_sentence("%s now lead%s to %s", ports, added->ports.n == 1 ? "s" : "",
				      one->targets);
		else
			show_sentence("%s will lead to %s", ports, one->target);
		if (*one->unrouted)
			access_note_unrouted(one->unrouted);
		else if (*one->why)
			show_error("visitors are refused for now: %s", one->why);
	}
}

static void advise_exit(const struct call *call, const struct ledger_config *before,
			const struct access_entry *added)
{
	const struct access_entry *exit =
		entries_find(before, &(struct access_entry){ ACCESS_EXIT });

	if (client_ask_status(call, 0)->standalone && !entries_find(before, added) &&
	    !(exit && entries_share_scope(exit, added)) &&
	    !begins_with(added->scopes, SCOPE_NAMESPACE))
		show_sentence("whoever breaks into %s reaches its host and LAN; to close them, run "
			      "'weftctl route add default --network %s'",
			      added->ports.target, added->scopes);
}

static enum exit_status run_publish(const struct call *call)
{
	struct access_entry entry = read_ports(call);
	struct rows rows;
	bool waits;

	read_target(call, &entry);
	if (call->args[2] && (!call->args[3] || strcmp(call->args[2], "via") != 0))
		die(call, EXIT_USAGE,
		    "usage: weftctl publish PORTS TARGET --network NAME via NODES");
	rows = ledger_fetch(call);
	if (call->args[2])
		access_read_nodes(call, &rows, call->args[3], &entry);
	else if (!entries_front(rows.config))
		find_public_node(call, &rows, &entry);
	replace_typos(call, rows.config, &entry);
	access_add(call, &entry);
	confirm(call, rows.config, &entry);
	waits = access_agree_advise(call, &rows, &entry);
	if (call->json) {
		json_end(call, json_with("added", call->arg));
		return EXIT_OK;
	}
	print_result(call, &entry, waits);
	if (!note_closed_ports(call, &entry) && !waits)
		note_unanswered(call, &entry);
	advise_exit(call, rows.config, &entry);
	access_note_front(call, &rows, &entry);
	access_note_empty_networks(call, &entry);
	return EXIT_OK;
}

const struct verb verb_publish = {
	.name = "publish",
	.arg = "PORTS TARGET [via NODES]",
	.options = { "network", "namespace" },
	.summary = "open ports of a public node for a container anywhere",
	.help = "Sends the visitors of a public node's ports to a container, wherever it runs.\n"
		"The container sees each visitor's own address. Run this on a manager.\n\n"
		"PORTS is a comma-separated list, such as 25,443,25565/udp. An item can be a\n"
		"range, as in 8000-8010, and can lead to another port, as in 80:8080.\n\n"
		"TARGET is the name of a container or a Compose service, or labels such as\n"
		"app=web,tier=front. If several containers match, they share the visitors.\n\n"
		"NODES is the public node, followed by up to three standbys, with commas. All\n"
		"published ports and exits share this list, so you need to give it only once,\n"
		"and not at all if only one node is public.\n\n"
		"Options:\n"
		"  --network NAME  The container network that the target is on, if its name alone\n"
		"                  does not tell.\n"
		"  --namespace NS  The target's Kubernetes namespace.\n",
	.run = run_publish,
};

/* The widths add up to 80 columns, and a column gets what the others do not need. */
static void add_row(struct table *table, const Weft__Local__Publication *one)
{
	struct cell *leads;

	print_table_cell(table, "PORTS", "%s", one->ports)->width_max = 15;
	print_table_cell(table, "VIA", "%s", access_gateways_text(table->arena, one->route))
		->width_max = 10;
	print_table_cell(table, "TARGET", "%s", one->target)->width_max = 12;
	print_table_cell(table, "IN", "%s", one->route->scopes)->width_max = 13;
	leads = print_table_cell(table, "LEADS TO", "%s", *one->why ? one->why : one->targets);
	leads->width_max = 22;
	leads->colour = *one->why ? SHOW_BAD : SHOW_PLAIN;
}

static enum exit_status run_list(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);
	struct table table = { call->arena };

	if (call->json) {
		json_end(call, JSON_FIELD(cJSON_CreateObject(), status, publications));
		return EXIT_OK;
	}
	for (size_t i = 0; i < status->n_publications; i++)
		add_row(&table, status->publications[i]);
	if (status->n_publications == 0)
		show_line("no ports are published; see 'weftctl publish --help'");
	else
		print_table_end(&table);
	return EXIT_OK;
}

const struct verb verb_publish_list = {
	.name = "publish list",
	.summary = "list the published ports and their targets",
	.help = "Shows the ports of 'weftctl publish', their public node and its standbys (VIA),\n"
		"and the containers that they lead to, or why there are none.\n",
	.run = run_list,
};

static enum exit_status run_remove(const struct call *call)
{
	struct access_entry entry = read_ports(call);

	access_remove(call, &entry);
	if (call->json)
		json_end(call, json_with("removed", call->arg));
	else
		show_line("port%s %s %s closed", plural(entry.ports.n), call->arg,
			  entry.ports.n == 1 ? "is" : "are");
	return EXIT_OK;
}

const struct verb verb_publish_remove = {
	.name = "publish remove",
	.arg = "PORTS",
	.summary = "close published ports",
	.help = "Closes ports that were opened with 'weftctl publish', and cuts their\n"
		"connections. Give them as 'weftctl publish list' shows them. Run this on a\n"
		"manager.\n",
	.run = run_remove,
};
