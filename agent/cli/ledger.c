/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ledger and sends commands to its leader, both through the agent. */
#include "cli/cli.h"
#include "cli/print.h"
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

void ledger_print_access(const struct ledger_config *config, const char *heading)
{
	if (config->n_access > 0)
		print_line(stderr, "%s", heading);
	for (size_t i = 0; i < config->n_access; i++) {
		const struct access_entry *entry = &config->access[i];
		const struct ip_prefix *to = &entry->prefix;

		if (entry->kind == ACCESS_CLIENT)
			print_line(stderr, "  client %s for %s", entry->name, entry->scopes);
		else if (entry->kind == ACCESS_ROUTE)
			print_line(stderr, "  route %s/%u for %s",
				   text_ip(TEXT_BUF(IP), to->ip.b, to->ip.len), to->len,
				   entry->scopes);
		else if (entry->kind == ACCESS_HOST)
			print_line(stderr, "  route to a host for %s", entry->scopes);
		else if (entry->kind == ACCESS_EXIT)
			print_line(stderr, "  exit for %s", entry->scopes);
		else if (entry->kind == ACCESS_PORTS)
			print_line(stderr, "  published ports of %s in %s", entry->target,
				   entry->scopes);
		else
			print_line(stderr, "  multicast for %s", entry->scopes);
	}
}
