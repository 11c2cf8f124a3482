/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ledger and sends commands to its leader, both through the agent. */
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

void ledger_send(const struct call *call, const struct command *command)
{
	struct command sent = *command;
	ProtobufCBinaryData packed;
	struct bytes bytes;

	/* The agent would reject a command whose sender ID is all zeroes as malformed. Set a dummy
	 * ID, which the agent replaces with its own. */
	sent.uid.b[0] = 1;
	bytes = peer_command_encode(&sent, call->arena);
	packed = (ProtobufCBinaryData){ bytes.len, (uint8_t *)(uintptr_t)bytes.data };
	client_ask(call, REQUEST(COMMAND, .command = packed), CLIENT_CHANGE_MS);
}

static void print_entry(const struct access_entry *entry)
{
	const struct ip_prefix *to = &entry->route.prefix;

	switch (entry->kind) {
	case ACCESS_CLIENT:
		return print_line(stderr, "  client %s for %s", entry->client.name, entry->scopes);
	case ACCESS_ROUTE:
		return print_line(stderr, "  route %s/%u for %s",
				  text_ip(TEXT_BUF(IP), to->ip.b, to->ip.len), to->len,
				  entry->scopes);
	case ACCESS_MULTICAST:
		return print_line(stderr, "  multicast for %s", entry->scopes);
	case ACCESS_HOST:
		return print_line(stderr, "  route to a host for %s", entry->scopes);
	case ACCESS_EXIT:
		return print_line(stderr, "  exit for %s", entry->scopes);
	case ACCESS_PORTS:
		return print_line(stderr, "  published ports of %s in %s", entry->ports.target,
				  entry->scopes);
	}
}

void ledger_print_access(const struct ledger_config *config, const char *heading)
{
	if (config->n_access > 0)
		print_line(stderr, "%s", heading);
	FOR_EACH_ENTRY (entry, config)
		print_entry(entry);
}
