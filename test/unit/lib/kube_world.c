/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/kube_world.h"

struct context world_context = { .url = "https://10.96.0.1:443",
				 .token_file = "/token",
				 .ca_file = "/ca.crt",
				 .namespace = "weft",
				 .leader_label = "node-role.kubernetes.io/control-plane",
				 .node = "n1" };

void kube_world_init(struct world *world, uint64_t seed)
{
	*world = (struct world){ .now = { 1000000 } };
	prng_seed(&world->prng, seed);
	log_init(&world->log, -1, LOG_DEBUG, LOG_PLAIN); /* nobody reads it */
	world_context.prng = &world->prng;
	world_context.log = &world->log;
	arena_init(&world->arena, ARENA_UNLIMITED);
}

void kube_world_done(struct world *world)
{
	arena_done(&world->arena);
}

void kube_world_wait(struct world *world, int64_t ms)
{
	world->now = instant_add_ms(world->now, ms);
}

struct reply kube_world_answer(unsigned code, const char *body)
{
	return (struct reply){ .end = REPLY_ANSWERED,
			       .code = code,
			       .body = { (const uint8_t *)body, strlen(body) } };
}
