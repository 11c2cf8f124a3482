/* SPDX-License-Identifier: Apache-2.0 */
#include "owner.h"

#include "core/private.h"
#include "leader_faults.h"

enum { TYPING_MS = 1000 };

static struct sign_key token_key(void)
{
	return sign_key_from_seed((const uint8_t[32]){ "the owner's token" });
}

struct admission owner_admission(const struct node *node)
{
	struct sign_key key = token_key();

	return (struct admission){ .ticket = tokens_sign_ticket(&key, &node->uid),
				   .first_token = { .key = key.pk, .makes_manager = true } };
}

static void type_command(struct world *world, struct node *node, struct command command)
{
	struct request request = { .type = REQUEST_COMMAND, .command = &command };

	if (node->frozen_until_ms <= world->now_ms)
		node_feed(world, node,
			  &(struct event){ .type = EVENT_REQUEST, .request = &request });
}

void owner_type(struct world *world, struct node *node, struct command command)
{
	bool is_manager = node->core && !world->climate.shared &&
			  managers_include(&node->core->node.view.config, &node->uid);

	type_command(world, is_manager ? node : leader_of(world), command);
}

/* A node that has left needs a token that was made afterwards. */
static bool has_token_for_all(const struct ledger *ledger)
{
	for (size_t i = 0; ledger->config.n_tokens > 0 && i < ledger->n_peers; i++)
		if (tokens_predate_leave(ledger, &ledger->config.tokens[0], &ledger->peers[i].uid))
			return false;
	return ledger->config.n_tokens > 0;
}

void owner_renew_token(struct world *world, struct node *node)
{
	const struct core *core = node->core;
	struct command command = { .op = COMMAND_TOKEN };

	if (!core || world->climate.shared || world->withholds_token ||
	    has_token_for_all(&core->node.view))
		return;
	if (!ledger_writer_is_active(core->node.writer) || core->leader.admin.command.op ||
	    world->now_ms < world->token_typed_ms + TYPING_MS)
		return;
	world->token_typed_ms = world->now_ms;
	command.token.key = token_key().pk;
	command.token.expires_s = UINT32_MAX;
	command.token.makes_manager = managers_count(&core->node.view.config) < MANAGERS_MAX;
	type_command(world, node, command);
}

void owner_set_role(struct world *world, const struct node *node, bool manager)
{
	struct command command = { .op = COMMAND_ROLE, .role.manager = manager };

	memcpy(command.role.name, node->name, sizeof(node->name));
	type_command(world, leader_of(world), command);
}

void fault_change_role(struct world *world, struct node *node, const struct step *step)
{
	const struct core *leader = leader_of(world)->core;

	(void)step;
	if (leader && !world->climate.shared)
		owner_set_role(world, node,
			       !managers_include(&leader->node.view.config, &node->uid));
}
