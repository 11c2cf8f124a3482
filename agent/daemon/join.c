/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answers the request that `weftctl join` sends from a new machine. If the token is valid, the
 * reply contains the cluster's secret, settings and managers. Any node can answer: nothing is
 * stored, the leader is not involved, and the token lets the machine check the reply.
 * wire/peer/peer.h defines the messages.
 */
#include "daemon/daemon.h"

#include <stdio.h>
#include <time.h>

#include "base/text.h"
#include "core/ledger/ledger.h"
#include "wire/peer/peer.h"

/* The secret has several keys while it is being rotated. We offer only the newest. */
static size_t offered_key(const struct agent *agent)
{
	return agent->keyring.ids.n - 1;
}

struct hash agent_join_terms(const struct agent *agent)
{
	SCOPED_ARENA(arena);

	if (agent->keyring.ids.n == 0)
		return (struct hash){ 0 };
	return join_terms(options_agreed_text(agent->options, core_range(agent->core), &arena),
			  &agent->keyring.keys[offered_key(agent)]);
}

static enum join_code judge_request(const struct agent *agent, const struct token *token,
				    const struct join_request *request, struct endpoint from)
{
	const struct peer_row *own = ledger_member(core_snapshot(agent->core), &request->uid);
	enum token_state state = tokens_state(token, (uint32_t)time(NULL));
	struct hash terms = agent_join_terms(agent);

	from.port = agent->config.port;
	if (state != TOKEN_VALID)
		return state == TOKEN_EXPIRED ? JOIN_EXPIRED : JOIN_USED_UP;
	if (agent->config.k8s && !agent->config.plain_nodes)
		return JOIN_NODES_ONLY;
	if (agent->keyring.ids.n == 0)
		return JOIN_NOT_READY;
	if (tokens_predate_leave(core_snapshot(agent->core), token, &request->uid))
		return JOIN_HAS_LEFT;
	if (!hash_eq(&terms, &token->terms))
		return JOIN_OTHER_TERMS;
	return !own && core_hears_name(agent->core, request->name, &from) ? JOIN_NAME_IN_USE
									  : JOIN_WELCOME;
}

static void fill_offer(const struct agent *agent, const struct token *token,
		       struct join_offer *offer)
{
	struct manager_keys managers =
		managers_in_version(&core_snapshot(agent->core)->config, token->made_in);
	struct bytes line = agent_secret_line(agent, offered_key(agent));
	SCOPED_ARENA(arena);

	offer->cluster = *core_cluster(agent->core);
	offer->managers = join_managers_encode(&managers);
	snprintf(offer->secret, sizeof(offer->secret), "%.*s", (int)line.len, line.data);
	snprintf(offer->settings, sizeof(offer->settings), "%s",
		 options_agreed_text(agent->options, core_range(agent->core), &arena));
}

const char *agent_join_answer(struct agent *agent, const uint8_t *preamble, struct bytes request,
			      const struct endpoint *from, struct writer *to)
{
	const struct ledger *view = core_snapshot(agent->core);
	const struct token *token = tokens_find(&view->config, join_request_token_id(request));
	struct join_offer offer = { 0 };
	struct join_request asked;
	struct join join;
	bool welcome;

	memcpy(join.preamble, preamble, sizeof(join.preamble));
	randombytes_buf(join.random, sizeof(join.random));
	if (!token || !join_read_request(&join, &token->key, request, &asked) ||
	    !tokens_verify_ticket(&asked.ticket, &asked.uid))
		return "join request with a wrong token";
	offer.code = (uint8_t)judge_request(agent, token, &asked, *from);
	if (offer.code == JOIN_WELCOME) {
		fill_offer(agent, token, &offer);
		offer.is_member = ledger_member(view, &asked.uid) != NULL;
	}
	welcome = join_write_offer(&join, &offer, to) && offer.code == JOIN_WELCOME;
	if (welcome && !offer.is_member)
		log_notice(agent->log,
			   "%s at %s presented token %08x -> sending it the cluster's settings",
			   asked.name, text_ip(TEXT_BUF(IP), from->ip, from->ip_len),
			   token_id(&token->key));
	sodium_memzero(&offer, sizeof(offer));
	sodium_memzero(&join, sizeof(join));
	return welcome ? "join request accepted" : "join request refused";
}
