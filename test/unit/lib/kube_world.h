/* SPDX-License-Identifier: Apache-2.0 */
/* The surroundings of a module that sends requests to the API server, and answers for it. */
#pragma once

#include "base/instant.h"
#include "base/prng.h"
#include "kube/request.h"
#include "log/log.h"

#include "lib/check.h"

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

extern struct context world_context;

void kube_world_init(struct world *world, uint64_t seed);
void kube_world_done(struct world *world);
void kube_world_wait(struct world *world, int64_t ms);
struct reply kube_world_answer(unsigned code, const char *body);
