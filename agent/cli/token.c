/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl token`, `token list` and `token revoke`, which manage join tokens. A token is the seed
 * of a key pair, and exists only in this process and in what it prints. The agent and the ledger
 * get just the public key.
 */
#include <sodium.h>
#include <time.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/enrol.h"
#include "cli/print.h"
#include "core/ledger/ledger.h"

struct join_token token_read(const struct call *call, const char *word)
{
	struct call of_file = *call;
	struct join_token token;

	if (join_token_parse(word, &token))
		return token;
	if (strcmp(word, "-") == 0 || strchr(word, '/') || access(word, F_OK) == 0) {
		struct bytes file;
		char *text;

		of_file.arg = word;
		file = cli_read_file(&of_file, 2 * TEXT_TOKEN_MAX);
		text = arena_printf(call->arena, "%.*s", (int)file.len,
				    file.len ? (const char *)file.data : "");
		text[strcspn(text, " \r\n")] = '\0';
		if (join_token_parse(text, &token))
			return token;
	}
	die(call, EXIT_USAGE,
	    "this token is incomplete or malformed: 'weftctl token' on a manager prints one");
}

struct join_token token_draw(void)
{
	struct join_token token = { 0 };

	if (sodium_init() < 0)
		abort();
	randombytes_buf(token.seed, sizeof(token.seed));
	return token;
}

struct token token_row(const struct call *call, const struct join_token *token)
{
	struct token row = { .key = join_token_key(token).pk, .makes_manager = call->manager };
	uint64_t uses = call->manager ? 1 : 0;

	if (call->uses && text_parse_number(call->uses, 1, MEMBERS_MAX, &uses, NULL) < 0)
		die(call, EXIT_USAGE, "--uses %.40s: expected a number from 1 to %d", call->uses,
		    MEMBERS_MAX);
	row.max_uses = (uint32_t)uses;
	if (call->ttl_s != TTL_FOREVER)
		row.expires_s = (uint32_t)time(NULL) + call->ttl_s;
	return row;
}

/* Chooses the address to print in the join command. Any node can answer `weftctl join`, so we pick
 * a live one that is not behind NAT, where the new machine might be unable to reach it. If there is
 * none, we use this node's address. */
const char *token_address(const Weft__Local__Status *status)
{
	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];
		bool is_up = peer->state == LIVENESS_SELF || peer->state == LIVENESS_ALIVE;

		if (is_up && !peer->behind_nat && *peer->endpoint)
			return peer->endpoint;
	}
	return status->underlay;
}

void token_print(const char *verb, const char *address, const struct join_token *token, cJSON *json)
{
	if (!json) {
		show_line("weftctl %s %s %s", verb, address,
			  join_token_text(TEXT_BUF(TOKEN), token));
		return;
	}
	json_text(json, "address", address);
	json_text(json, "token", join_token_text(TEXT_BUF(TOKEN), token));
}

struct join_token token_make(const struct call *call)
{
	struct join_token token = token_draw();
	struct command command = { .op = COMMAND_TOKEN, .token = token_row(call, &token) };
	const struct ledger_config *config;
	const struct token *stored;
	struct manager_keys managers;

	ledger_send(call, &command);
	config = ledger_fetch(call).config;
	stored = tokens_find(config, token_id(&command.token.key));
	if (!stored)
		die(call, EXIT_FAILED, "the ledger has lost the new token: try again");
	managers = managers_in_version(config, stored->made_in);
	join_token_pin(&token, &config->cluster, &managers, &stored->terms);
	return token;
}

static enum exit_status run_token(const struct call *call)
{
	struct join_token token = token_make(call);
	cJSON *json = call->json ? cJSON_CreateObject() : NULL;

	token_print("join", token_address(client_ask_status(call, WITH_PEERS)), &token, json);
	if (json)
		json_end(call, json);
	return EXIT_OK;
}

const struct verb verb_token = {
	.name = "token",
	.options = { "ttl", "uses", "manager" },
	.summary = "create a join token and print the join command",
	.help = "Creates a token and prints the 'weftctl join' command to run on the new machine.\n"
		"Run this on a manager. Weft does not store the token itself, so it cannot be\n"
		"shown again.\n\n"
		"By default, machines join as ordinary nodes, which cannot change the\n"
		"cluster's configuration. A token ends early if this node stops being a\n"
		"manager, or if the cluster gets a new secret or other shared settings.\n\n"
		"Options:\n"
		"  --ttl TIME  How long the token is valid. The default is 1h. For an autoscaler,\n"
		"              you can use 'forever', but not with --manager.\n"
		"  --uses N    How many machines can join with the token. The default is\n"
		"              unlimited, or 1 with --manager.\n"
		"  --manager   Machines that join with this token become managers.\n",
	.run = run_token,
};

/* ---- `weftctl token list` and `token revoke` */

/* `terms` is the hash of this node's settings and secret. */
static const char *state_of(const struct call *call, const struct token *token,
			    ProtobufCBinaryData terms)
{
	uint32_t now_s = (uint32_t)time(NULL);
	enum token_state state = tokens_state(token, now_s);

	if (state != TOKEN_VALID)
		return state == TOKEN_EXPIRED ? "expired" : "used up";
	if (terms.len != sizeof(token->terms) || memcmp(terms.data, &token->terms, terms.len) != 0)
		return "outdated";
	if (call->json || !token->expires_s)
		return "valid";
	return arena_printf(call->arena, "valid for %s",
			    print_format_age(TEXT_BUF(AGE),
					     (uint64_t)(token->expires_s - now_s) * 1000));
}

static void add_json(const struct call *call, cJSON *list, const struct rows *rows,
		     const struct token *token, const char *state)
{
	cJSON *json = json_with("id", arena_printf(call->arena, "%08x", token_id(&token->key)));
	cJSON *nodes = cJSON_AddArrayToObject(json, "nodes");

	json_text(json, "state", state);
	cJSON_AddBoolToObject(json, "manager", token->makes_manager);
	json_u64(json, "expires_s", token->expires_s);
	json_u64(json, "max_uses", token->max_uses);
	for (size_t i = 0; i < rows->n_peers; i++)
		if (rows->peers[i].token == token_id(&token->key))
			cJSON_AddItemToArray(nodes, cJSON_CreateString(rows->peers[i].name));
	cJSON_AddItemToArray(list, json);
}

static void add_row(struct table *table, const struct rows *rows, const struct token *token,
		    const char *state)
{
	struct client_query_names nodes = { 0 };

	for (size_t i = 0; i < rows->n_peers; i++)
		if (rows->peers[i].token == token_id(&token->key))
			client_query_names_add(&nodes, rows->peers[i].name);
	print_table_cell(table, "ID", "%08x", token_id(&token->key));
	print_table_cell(table, "ADMITS", "%s", token->makes_manager ? "managers" : "nodes");
	print_table_cell(table, "STATE", "%s", state);
	print_table_cell(table, ">USES LEFT", token->max_uses ? "%u" : "any",
			 token->max_uses - token->n_uses);
	print_table_cell(table, "USED BY", "%s",
			 nodes.n ? client_query_names_text(TEXT_BUF(NAMES), &nodes) : "-");
}

static enum exit_status run_list(const struct call *call)
{
	struct rows rows = ledger_fetch(call);
	const struct ledger_config *config = rows.config;
	ProtobufCBinaryData terms = client_ask_status(call, WITH_PEERS)->join_terms;
	struct table table = { call->arena };

	if (call->json) {
		cJSON *json = cJSON_CreateObject(), *list = cJSON_AddArrayToObject(json, "tokens");

		for (size_t i = 0; i < config->n_tokens; i++)
			add_json(call, list, &rows, &config->tokens[i],
				 state_of(call, &config->tokens[i], terms));
		json_end(call, json);
	} else if (config->n_tokens == 0) {
		show_line("the cluster has no token, so no machine can join");
	} else {
		for (size_t i = 0; i < config->n_tokens; i++)
			add_row(&table, &rows, &config->tokens[i],
				state_of(call, &config->tokens[i], terms));
		print_table_end(&table);
	}
	return EXIT_OK;
}

const struct verb verb_token_list = {
	.name = "token list",
	.summary = "list the join tokens and the nodes that used them",
	.help = "Shows each token's ID, how long it remains valid, and which nodes have joined\n"
		"with it. Tokens that have expired or are used up are removed from the list when\n"
		"you next create a token.\n",
	.run = run_list,
};

static enum exit_status run_revoke(const struct call *call)
{
	struct command command = { .op = COMMAND_REVOKE };
	struct sign_pk key = { 0 };
	struct join_token token;
	const char *id;

	if (join_token_parse(call->arg, &token))
		key = join_token_key(&token).pk;
	else if (text_parse_hex(call->arg, key.b, sizeof(command.revoke.token), NULL) < 0)
		die(call, EXIT_USAGE, "expected a token, or an ID that 'weftctl token list' shows");
	command.revoke.token = token_id(&key);
	id = arena_printf(call->arena, "%08x", command.revoke.token);
	ledger_send(call, &command);
	if (call->json)
		json_end(call, json_with("revoked", id));
	else
		show_line("token %s is revoked; nodes that joined with it stay in the cluster", id);
	return EXIT_OK;
}

const struct verb verb_token_revoke = {
	.name = "token revoke",
	.arg = "ID",
	.summary = "stop further machines from joining with a token",
	.help = "Revokes a join token. Give either the ID from 'weftctl token list' or the token\n"
		"itself. Nodes that have already joined with it stay in the cluster; to remove\n"
		"one, use 'weftctl forget'.\n",
	.run = run_revoke,
};
