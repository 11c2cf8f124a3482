/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A member's side of `weftctl join` (wire/peer/peer.h): makes tokens for ctl.c, and answers the
 * requests that conns.c receives. Nothing is stored, and the leader is not involved.
 */
#include "daemon/daemon.h"

#include <stdio.h>
#include <time.h>

#include "base/text.h"
#include "wire/peer/peer.h"

static enum join_code check_member(const struct agent *agent)
{
	if (agent->config.k8s && !agent->config.plain_nodes)
		return JOIN_NODES_ONLY;
	if (uuid_is_zero(core_cluster(agent->core)) || agent->keyring.ids.n == 0 ||
	    !agent->underlay.have)
		return JOIN_NOT_READY;
	return JOIN_WELCOME;
}

struct bytes agent_join_token(struct agent *agent, uint32_t ttl_s, struct arena *arena)
{
	const struct underlay *underlay = &agent->underlay;
	struct ip ip = underlay->advertised.len ? underlay->advertised : underlay->ip;
	enum join_code code = check_member(agent);
	struct join_token token;

	if (code != JOIN_WELCOME)
		return local_token_encode(code, "", "", arena);
	token = join_token_make(&agent->keyring, core_cluster(agent->core),
				(uint32_t)time(NULL) + ttl_s);
	return local_token_encode(
		code, text_endpoint(TEXT_BUF(ENDPOINT), ip.b, ip.len, agent->config.port),
		join_token_text(TEXT_BUF(TOKEN), &token), arena);
}

static const char *trusted_networks_text(const struct config *config, struct arena *arena)
{
	const char *text = "";

	for (size_t i = 0; i < config->trusted.n; i++) {
		const struct ip_prefix *network = &config->trusted.items[i];

		text = arena_printf(arena, "%s%s%s/%u", text, i ? "," : "",
				    text_ip(TEXT_BUF(IP), network->ip.b, network->ip.len),
				    network->len);
	}
	return text;
}

/* Two settings can differ from the text of their option. The range may come from Kubernetes or may
 * have grown, and trusted networks may come from several flags. */
static const char *value_in_effect(const struct agent *agent, const char *variable,
				   struct arena *arena)
{
	struct prefix range = core_range(agent->core);

	if (strcmp(variable, "WEFT_RANGE") == 0)
		return arena_strdup(arena, text_prefix(TEXT_BUF(PREFIX), range.ip, range.len));
	if (strcmp(variable, "WEFT_TRUSTED_NETWORK") == 0)
		return trusted_networks_text(&agent->config, arena);
	return options_value(agent->options, variable);
}

/* The offer has only the key that made the token. With the whole file, the holder of a stolen key,
 * or of `none`, could fetch the key that is to replace it. */
static void fill_offer(const struct agent *agent, size_t key, struct join_offer *offer)
{
	struct writer settings = writer_to(offer->settings, sizeof(offer->settings) - 1);
	struct bytes line = agent_secret_line(agent, key);
	SCOPED_ARENA(arena);

	offer->cluster = *core_cluster(agent->core);
	snprintf(offer->secret, sizeof(offer->secret), "%.*s", (int)line.len, line.data);
	for (const char *const *name = options_agreed; *name; name++) {
		const char *text = arena_printf(&arena, "%s=%s\n", *name,
						value_in_effect(agent, *name, &arena));

		writer_put(&settings, text, strlen(text));
	}
}

const char *agent_join_answer(struct agent *agent, const uint8_t *preamble, struct bytes request,
			      const struct endpoint *from, struct writer *to)
{
	struct endpoint listens = *from;
	struct join_offer offer = { .code = (uint8_t)check_member(agent) };
	struct join join;
	bool welcome;

	listens.port = agent->config.port;
	memcpy(join.preamble, preamble, sizeof(join.preamble));
	randombytes_buf(join.random, sizeof(join.random));
	if (!join_read_request(&join, &agent->keyring, core_cluster(agent->core), request))
		return "it wants to join with a wrong token";
	if (join.expires_s && time(NULL) >= join.expires_s)
		offer.code = JOIN_EXPIRED;
	else if (core_hears_name(agent->core, join.name, &listens))
		offer.code = JOIN_NAME_IN_USE;
	if (offer.code == JOIN_WELCOME)
		fill_offer(agent, join.key, &offer);
	welcome = join_write_offer(&join, &offer, to) && offer.code == JOIN_WELCOME;
	sodium_memzero(&offer, sizeof(offer));
	sodium_memzero(&join, sizeof(join));
	return welcome ? "it has fetched the secret and the settings, to join"
		       : "its request to join is refused";
}
