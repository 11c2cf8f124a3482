/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ledger and sends commands to its leader, both through the agent. */
#include <stdlib.h>

#include "cli/cli.h"
#include "cli/print.h"
#include "core/ledger/ledger.h"
#include "wire/disk/disk.h"
#include "wire/peer/peer.h"

struct bytes ledger_fetch_file(const struct call *call)
{
	Weft__Local__Answer *answer = client_ask(call, REQUEST(SAVE, .save = true), CLIENT_SHOW_MS);

	return (struct bytes){ answer->output.data, answer->output.len };
}

struct feed ledger_decode(const struct call *call, struct bytes file, const char *name)
{
	struct feed whole;

	if (!packed_ledger_decode(file, call->arena, &whole))
		die(call, EXIT_FAILED, "%s is damaged, or is not from 'weftctl ledger save'", name);
	return whole;
}

struct rows ledger_fetch(const struct call *call)
{
	return ledger_decode(call, ledger_fetch_file(call), "the agent's answer").rows;
}

static ProtobufCBinaryData pack_command(const struct call *call, struct command command)
{
	struct bytes bytes;

	/* The agent would reject a command whose sender ID is all zeroes as malformed. Set a dummy
	 * ID, which the agent replaces with its own. */
	command.uid.b[0] = 1;
	bytes = peer_command_encode(&command, call->arena);
	return (ProtobufCBinaryData){ bytes.len, (uint8_t *)(uintptr_t)bytes.data };
}

void ledger_send(const struct call *call, const struct command *command)
{
	client_ask(call, REQUEST(COMMAND, .command = pack_command(call, *command)),
		   CLIENT_CHANGE_MS);
}

void ledger_agree(const struct call *call, const struct access_entry *entry, bool withdraws)
{
	struct command command = { .op = COMMAND_ACCESS, .access = { *entry, withdraws } };

	client_ask(call, REQUEST(AGREE, .agree = pack_command(call, command)), CLIENT_CHANGE_MS);
}

/* ---- entries as the commands that add them */

struct speller {
	struct arena *arena;
	const struct rows *rows;
	const struct uid *gone;
};

/* The user will paste the command, and a stolen manager may have chosen the text. */
static const char *spell_word(const struct speller *s, const char *text)
{
	char *word = arena_strdup(s->arena, text);

	for (char *at = word; *(at += strspn(at, TEXT_ALNUM "._-/=,"));)
		*at = '_';
	return word;
}

/* A node that is gone is left out, or is NODE if it was the only one. */
static const char *spell_nodes(const struct speller *s, const struct uid *nodes, size_t n)
{
	const char *list = NULL;

	for (size_t i = 0; i < n; i++) {
		const char *name = access_node_name(s->rows, &nodes[i]);

		if (name && !(s->gone && uid_eq(s->gone, &nodes[i])))
			list = list ? arena_printf(s->arena, "%s,%s", list, name) : name;
	}
	return spell_word(s, list ?: "NODE");
}

static const char *spell_scopes(const struct speller *s, const char *list)
{
	const char *networks = "", *namespaces = "";
	char scope[NAME_LEN_MAX + 1];

	while (access_next_scope(&list, scope))
		if (begins_with(scope, SCOPE_NAMESPACE))
			namespaces = arena_printf(s->arena, "%s%s%s", namespaces,
						  *namespaces ? "," : " --namespace ",
						  spell_word(s, scope + strlen(SCOPE_NAMESPACE)));
		else
			networks = arena_printf(s->arena, "%s%s%s", networks,
						*networks ? "," : " --network ",
						spell_word(s, scope));
	return arena_printf(s->arena, "%s%s", networks, namespaces);
}

static const char *spell_ports(const struct speller *s, const struct access_ports *ports)
{
	const char *list = "";

	for (size_t i = 0; i < ports->n; i++)
		list = arena_printf(s->arena, "%s%s%s", list, i ? "," : "",
				    entries_port_text(TEXT_BUF(ENTRY), ports->ranges[i]));
	return list;
}

/* Leaves out the scopes, which all commands take in the same way. */
static const char *spell_entry(const struct speller *s, const struct access_entry *entry)
{
	const char *nodes = spell_nodes(s, entry->nodes, entry->n_nodes);
	const struct ip_prefix *to = &entry->route.prefix;

	switch (entry->kind) {
	case ACCESS_CLIENT:
		return arena_printf(s->arena, "client add %s --node %s%s",
				    spell_word(s, entry->client.name), nodes,
				    entry->client.has_exit ? " --exit" : "");
	case ACCESS_ROUTE:
		return arena_printf(s->arena, "route add %s/%u via %s",
				    text_ip(TEXT_BUF(IP), to->ip.b, to->ip.len), to->len, nodes);
	case ACCESS_MULTICAST:
		return "multicast on";
	case ACCESS_HOST:
		if (entry->host.n_guests == 0)
			return arena_printf(s->arena, "route add %s", nodes);
		return arena_printf(s->arena, "route add %s --node %s", nodes,
				    spell_nodes(s, entry->host.guests, entry->host.n_guests));
	case ACCESS_EXIT:
		return arena_printf(s->arena, "route add default via %s", nodes);
	case ACCESS_PORTS:
		return arena_printf(s->arena, "publish %s %s via %s", spell_ports(s, &entry->ports),
				    spell_word(s, entry->ports.target), nodes);
	}
	abort(); /* wire/ decodes no other kind */
}

void ledger_print_access(const struct call *call, const struct ledger_config *config,
			 const struct rows *rows, const struct uid *gone, const char *heading)
{
	struct speller speller = { call->arena, rows, gone };

	if (config->n_access > 0)
		print_line(stderr, "%s", heading);
	FOR_EACH_ENTRY (entry, config)
		print_line(stderr, "  weftctl %s%s", spell_entry(&speller, entry),
			   spell_scopes(&speller, entry->scopes));
}
