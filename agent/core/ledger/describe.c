/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the leader's log messages about the ledger commands that it has applied. */
#include "core/ledger/private.h"

#include "base/text.h"

static void log_attach(struct out *out, const struct command *command, const struct reply *reply)
{
	char at[TEXT_ENDPOINT_MAX];

	text_endpoint(at, command->observed.endpoint.ip, command->observed.endpoint.ip_len,
		      command->observed.endpoint.port);
	if (reply->token)
		out_event(out, TRACE_AUDIT, "%s at %s has used token %08x -> admitted",
			  command->attach.name, at, reply->token);
	if (reply->outcome == OUTCOME_OK)
		out_log(out, TRACE_INFO, "%s at %s wants to join -> attached%s",
			command->attach.name, at,
			uid_is_zero(&command->observed.silent)
				? ""
				: "; the unresponsive node with this name was renamed");
	else
		out_log(out, TRACE_PEER, "%s at %s wants to join -> denied: %s",
			command->attach.name, at, reply->text);
}

static void log_acquire(struct out *out, const struct ledger *ledger, const char *name,
			const struct command *command, const struct reply *reply)
{
	uint32_t count = command->acquire.count;
	char first[TEXT_PREFIX_MAX];
	struct prefix prefix;

	if (reply->n_blocks == 0) {
		out_log(out, TRACE_WARN, "%s wants %u block%s -> none: %s", name, count,
			plural(count), reply->text);
		return;
	}
	prefix = ledger_block_prefix(ledger, reply->blocks[0]);
	text_prefix(first, prefix.ip, prefix.len);
	if (reply->n_blocks == 1)
		out_log(out, TRACE_INFO, "%s wants %u block%s -> %s", name, count, plural(count),
			first);
	else
		out_log(out, TRACE_INFO, "%s wants %u blocks -> %s and %zu more", name, count,
			first, reply->n_blocks - 1);
}

static const char *node_name(const struct ledger *ledger, const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(ledger, uid);

	return row ? row->name : "a node unknown to the ledger";
}

static const char *reclaim_reason(struct out *out, const struct ledger *ledger,
				  const struct command *command)
{
	if (!command->reclaim.node_gone)
		return out_text(out, "was removed by the operator on %s",
				node_name(ledger, &command->observed.operator_node));
	if (ledger->config.reclaim_after_s)
		return "has been down for too long";
	return "has no Node in Kubernetes, and was silent for 5 min";
}

static void log_access(struct out *out, const struct ledger *ledger, const struct command *command,
		       const char *manager)
{
	const struct access_entry *entry = &command->access.entry;
	const char *title =
		entry->kind == ACCESS_HOST
			? out_text(out, "route to the host %s", node_name(ledger, &entry->nodes[0]))
			: entries_title(TEXT_BUF(ENTRY), entry);

	if (command->access.removes || entry->kind == ACCESS_MULTICAST)
		out_event(out, TRACE_AUDIT, "weftctl on %s -> %s is %s", manager, title,
			  command->access.removes ? "removed" : "added");
	else
		out_event(out, TRACE_AUDIT, "weftctl on %s -> %s is added for %s", manager, title,
			  entry->scopes);
}

static void log_setting(struct out *out, const struct command *command, const char *manager)
{
	const struct setting *setting = &ledger_settings[command->set.setting];
	uint32_t value = command->set.value;

	out_event(out, TRACE_AUDIT, "%s -> the cluster's setting %s is %s",
		  command->set.raise ? "a node has a stricter rule"
				     : out_text(out, "weftctl set on %s", manager),
		  setting->name,
		  setting->words[0] ? setting->words[value]
		  : setting->is_age ? (value ? out_text(out, "%u min", value / 60) : "off")
				    : out_text(out, "%u", value));
}

static void log_rights(struct out *out, const struct command *command, const char *manager)
{
	if (command->op == COMMAND_TOKEN)
		out_event(out, TRACE_AUDIT, "weftctl token on %s -> token %08x admits %s", manager,
			  token_id(&command->token.key),
			  command->token.makes_manager ? "a manager" : "nodes");
	else if (command->op == COMMAND_REVOKE)
		out_event(out, TRACE_AUDIT, "weftctl token revoke on %s -> token %08x is revoked",
			  manager, command->revoke.token);
	else if (command->op == COMMAND_RANGE || command->op == COMMAND_POLICIES)
		out_event(out, TRACE_AUDIT, "weftctl on %s -> the cluster has %s", manager,
			  command->op == COMMAND_RANGE ? "a new range" : "new policies");
	else if (command->role.manager)
		out_event(out, TRACE_AUDIT, "weftctl promote on %s -> %s is a manager", manager,
			  command->role.name);
	else
		out_event(out, TRACE_AUDIT,
			  "weftctl demote on %s -> %s is an ordinary node; its tokens are revoked",
			  manager, command->role.name);
}

void describe_command(struct out *out, const struct ledger *ledger, const struct command *command,
		      const struct reply *reply)
{
	const char *name = node_name(ledger, &command->uid);
	const char *manager = node_name(ledger, &command->observed.operator_node);

	switch (command->op) {
	case COMMAND_ATTACH:
		log_attach(out, command, reply);
		break;
	case COMMAND_ACQUIRE:
		log_acquire(out, ledger, name, command, reply);
		break;
	case COMMAND_PREFIX:
		out_log(out, TRACE_INFO,
			"no node uses the cluster's IPv6 prefix -> the leader's --v6-prefix "
			"replaces it");
		break;
	case COMMAND_SET:
		log_setting(out, command, manager);
		break;
	case COMMAND_ACCESS:
		log_access(out, ledger, command, manager);
		break;
	case COMMAND_RELEASE:
		out_log(out, TRACE_INFO, "%s releases %zu block%s -> cooling", name,
			command->blocks.n, plural(command->blocks.n));
		break;
	case COMMAND_LEADER:
		out_log(out, TRACE_INFO,
			"the ledger is handed over -> term %llu ends with version %llu",
			(unsigned long long)ledger->config.term,
			(unsigned long long)ledger->version);
		break;
	case COMMAND_LEAVE:
		out_log(out, TRACE_INFO, "%s leaves -> its blocks cool down before reuse", name);
		break;
	case COMMAND_RECLAIM:
		out_log(out, TRACE_WARN,
			"%s %s -> its name is free, its blocks can be reused in 10 min",
			command->reclaim.name, reclaim_reason(out, ledger, command));
		break;
	case COMMAND_ROLE:
	case COMMAND_TOKEN:
	case COMMAND_REVOKE:
	case COMMAND_RANGE:
	case COMMAND_POLICIES:
		log_rights(out, command, manager);
		break;
	case COMMAND_MOVE:
	case COMMAND_EXPIRE:
	case COMMAND_UNKNOWN:
		break;
	}
}

void describe_expired(struct out *out, const struct ledger *ledger, uint32_t first, size_t n)
{
	struct prefix prefix = ledger_block_prefix(ledger, first);
	char text[TEXT_PREFIX_MAX];

	text_prefix(text, prefix.ip, prefix.len);
	if (n == 1)
		out_log(out, TRACE_INFO, "%s has cooled -> free", text);
	else
		out_log(out, TRACE_INFO, "%s and %zu more have cooled -> free", text, n - 1);
}
