/* SPDX-License-Identifier: Apache-2.0 */
/* Maintains the ledger's list of join tokens (protocol.md 3.7). The ledger stores only the public
 * half of a token. A joining node proves that it has the token by signing its ticket with it. */
#include "core/ledger/private.h"

#include <assert.h>

#include "core/api/mutants.h"
#include "core/api/sign.h"

const struct token *tokens_find(const struct ledger_config *config, uint32_t id)
{
	for (size_t i = 0; i < config->n_tokens; i++)
		if (token_id(&config->tokens[i].key) == id)
			return &config->tokens[i];
	return NULL;
}

enum token_state tokens_state(const struct token *token, uint32_t wall_s)
{
	if (token->max_uses > 0 && RULE(token_has_uses, token->n_uses >= token->max_uses))
		return TOKEN_USED_UP;
	if (token->expires_s > 0 && RULE(token_has_time, wall_s >= token->expires_s))
		return TOKEN_EXPIRED;
	return TOKEN_VALID;
}

/* A node keeps its ticket on its disk. Without this rule, a node that has left would return at its
 * next start, or in the hands of the machine's next owner. */
bool tokens_predate_leave(const struct ledger *ledger, const struct token *token,
			  const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(ledger, uid);

	return row && row->status == PEER_LEFT && token->made_in < row->changed;
}

const struct token *tokens_find_valid(const struct ledger *ledger, const struct sign_pk *key,
				      const struct uid *uid, uint32_t wall_s)
{
	const struct token *token = tokens_find(&ledger->config, token_id(key));

	if (!token || !sign_pk_eq(&token->key, key) || tokens_predate_leave(ledger, token, uid))
		return NULL;
	return tokens_state(token, wall_s) == TOKEN_VALID ? token : NULL;
}

/* ---- signing and verifying tickets */

/* Builds the data that a ticket signs. The cluster ID is left as zero, because `weftctl join`
 * signs before it has learnt that ID. */
static void state_ticket(const struct uid *uid, struct statement *ret)
{
	sign_statement_begin(ret, "weft ticket 1", &(struct uuid){ 0 });
	sign_statement_add_bytes(ret, uid->b, sizeof(uid->b));
}

struct endorsement tokens_sign_ticket(const struct sign_key *token, const struct uid *uid)
{
	struct statement statement;

	state_ticket(uid, &statement);
	return (struct endorsement){ token->pk, sign_statement(token, &statement) };
}

bool tokens_verify_ticket(const struct endorsement *ticket, const struct uid *uid)
{
	struct statement statement;

	state_ticket(uid, &statement);
	return GUARD(ticket_is_own, sign_verify(&ticket->by, &statement, &ticket->signature));
}

/* ---- adding, using and revoking tokens */

/* tokens_apply() increments the ledger's version. Callers of the other functions must do
 * that themselves. */

struct token_list {
	size_t n;
	struct token items[TOKENS_MAX];
};

static struct token_list list_without(const struct ledger *ledger, uint32_t id)
{
	struct token_list list = { 0 };

	for (size_t i = 0; i < ledger->config.n_tokens; i++)
		if (token_id(&ledger->config.tokens[i].key) != id)
			list.items[list.n++] = ledger->config.tokens[i];
	return list;
}

static void put_list(struct ledger *ledger, const struct token_list *list)
{
	struct ledger_config config = ledger->config;

	config.tokens = list->items;
	config.n_tokens = list->n;
	config.changed = ledger->version;
	ledger_put_config(ledger, &config);
}

void tokens_revoke(struct ledger *ledger, uint32_t id)
{
	struct token_list list = list_without(ledger, id);

	if (list.n < ledger->config.n_tokens)
		put_list(ledger, &list);
}

void tokens_revoke_made_by(struct ledger *ledger, const struct uid *maker)
{
	struct token_list list = { 0 };

	for (size_t i = 0; i < ledger->config.n_tokens; i++)
		if (maker && !uid_eq(&ledger->config.tokens[i].maker, maker))
			list.items[list.n++] = ledger->config.tokens[i];
	if (list.n < ledger->config.n_tokens)
		put_list(ledger, &list);
}

/* Records that a node has joined with this token, but only if its uses are limited. The count is in
 * the ledger's config row, so each change sends that whole row, network policies included, to all
 * nodes. */
void tokens_count_use(struct ledger *ledger, struct token token)
{
	struct token_list list = list_without(ledger, token_id(&token.key));

	if (token.max_uses == 0)
		return;
	token.n_uses++;
	list.items[list.n++] = token;
	put_list(ledger, &list);
}

/* Expired and used-up tokens are removed only when a new one is added, so that `weftctl join` can
 * say why a token is no longer valid. */
static bool add_token(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	struct token token = command->token;
	struct token_list others = list_without(ledger, token_id(&token.key)), list = { 0 };

	for (size_t i = 0; i < others.n; i++)
		if (tokens_state(&others.items[i], command->observed.wall_s) == TOKEN_VALID)
			list.items[list.n++] = others.items[i];
	if (RULE(tokens_are_few, list.n >= TOKENS_MAX)) {
		ledger_reply(reply, OUTCOME_DENIED,
			     "the cluster has %d valid tokens, which is the limit; use one for "
			     "several machines, or see 'weftctl token list' and revoke some",
			     TOKENS_MAX);
		return false;
	}
	/* The maker may have been demoted while its command was waiting. */
	if (RULE(token_maker_is_manager,
		 !managers_allow(&ledger->config, &command->observed.operator_node))) {
		ledger_reply(reply, OUTCOME_DENIED, "only a manager may do this");
		return false;
	}
	assert(list.n < TOKENS_MAX);
	token.maker = command->observed.operator_node;
	token.made_in = ++ledger->version;
	list.items[list.n++] = token;
	put_list(ledger, &list);
	return true;
}

bool tokens_apply(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	reply->outcome = OUTCOME_OK;
	if (command->op == COMMAND_TOKEN)
		return add_token(ledger, command, reply);
	if (RULE(revoked_is_known, !tokens_find(&ledger->config, command->revoke.token))) {
		ledger_reply(reply, OUTCOME_DENIED,
			     "the cluster has no token %08x; run 'weftctl token list'",
			     command->revoke.token);
		return false;
	}
	ledger->version++;
	tokens_revoke(ledger, command->revoke.token);
	return true;
}
