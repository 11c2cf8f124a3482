/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * One call at a time to an object of the API server, for k8s_lease.c and k8s_store.c. Each call
 * ends exactly once: with its first answer, or as FAILED when its time is over.
 */
#include "core/api/event.h"

struct open_call {
	uint64_t id; /* 0: none is open */
	enum call_type type;
	struct instant until;
	char trouble[TEXT_LEN_MAX + 1]; /* why the last one failed; or empty */
};

struct core;

/* The caller completes the result, which lives in the step's arena. */
struct store_call *calls_open(struct core *core, struct open_call *open, enum call_type type);
/* What ends the call now; or NULL. `answer` may be another call's, or NULL. */
const struct call_answer *calls_close(const struct core *core, struct open_call *open,
				      const struct call_answer *answer);

static inline bool revision_eq(const struct revision *a, const struct revision *b)
{
	return strcmp(a->text, b->text) == 0;
}
