/* SPDX-License-Identifier: Apache-2.0 */
/* The surroundings of a module that sends requests to the API server, and answers for it. */
#pragma once

#include "base/instant.h"
#include "base/prng.h"
#include "kube/request.h"
#include "log/log.h"

#include "check.h"

#define REFUSAL(reason, name) \
	"{\"kind\":\"Status\",\"reason\":\"" reason "\",\"details\":{\"name\":\"" name "\"}}"

enum { BODY_MAX = 1 << 16 };

struct world {
	struct prng prng;
	struct log log;
	struct arena arena; /* of requests */
	struct request request;
	struct instant now;
};

static struct context world_context = { .url = "https://10.96.0.1:443",
					.token_file = "/token",
					.ca_file = "/ca.crt",
					.namespace = "weft",
					.leader_label = "node-role.kubernetes.io/control-plane",
					.node = "n1" };

static inline void world_init(struct world *world, uint64_t seed)
{
	*world = (struct world){ .now = { 1000000 } };
	prng_seed(&world->prng, seed);
	log_init(&world->log, -1, LOG_DEBUG, LOG_PLAIN); /* nobody reads it */
	world_context.prng = &world->prng;
	world_context.log = &world->log;
	arena_init(&world->arena, ARENA_UNLIMITED);
}

static inline void world_done(struct world *world)
{
	arena_done(&world->arena);
}

static inline void world_wait(struct world *world, int64_t ms)
{
	world->now = instant_add_ms(world->now, ms);
}

static inline struct reply world_answer(unsigned code, const char *body)
{
	return (struct reply){ .end = REPLY_ANSWERED,
			       .code = code,
			       .body = { (const uint8_t *)body, strlen(body) } };
}
