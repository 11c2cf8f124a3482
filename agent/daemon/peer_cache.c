/* SPDX-License-Identifier: Apache-2.0 */
#include "daemon/daemon.h"

#include <errno.h>

#include "base/crc32c.h"
#include "wire/peer/peers_file.h"

#define CACHE "cache"

enum { LOOK_MS = 1000, REST_MS = 10000, CACHE_BYTES = PEER_CACHE_MAX * TEXT_ENDPOINT_MAX };

/* Never synced, and a failure is only retried: the agent works without the file. */
static void save_cache(void *arg)
{
	struct agent *agent = arg;
	const struct peer_cache *cache = core_peer_cache(agent->core);
	char text[CACHE_BYTES];
	struct bytes content = endpoints_encode(cache->at, cache->n, text);
	uint32_t sum = crc32c(0, content.data, content.len);
	bool changed = sum != agent->cache_sum;
	struct err err = { 0 };

	if (changed && file_swap(&agent->claim.state, CACHE, content, false, &err) == 0)
		agent->cache_sum = sum;
	agent->cache_ip_len = cache->n > 0 ? cache->at[0].ip_len : 0;
	loop_timer_start(&agent->cache_timer, cache->n > 0 ? REST_MS : LOOK_MS);
}

void agent_cache_open(struct agent *agent)
{
	loop_timer_init(&agent->loop, &agent->cache_timer, save_cache, agent);
}

void agent_cache_start(struct agent *agent)
{
	loop_timer_start(&agent->cache_timer, LOOK_MS);
}

void agent_cache_read(struct agent *agent, struct peer_cache *ret)
{
	char words[LOG_WORDS_MAX];
	struct bytes content = { 0 };
	struct err err = { 0 };
	int n = file_read(&agent->claim.state, CACHE, CACHE_BYTES, &content, &err);

	if (n == 0)
		n = endpoints_decode(content, agent->options->port, ret->at, PEER_CACHE_MAX, &err);
	if (n < 0 && n != -ENOENT)
		log_line(agent->log, LOG_INFO, "the cache of peers: %s -> ignored",
			 log_words(words, &err));
	ret->n = n < 0 ? 0 : (size_t)n;
	agent->cache_ip_len = ret->n > 0 ? ret->at[0].ip_len : 0;
	bytes_free(content);
}
