/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The output of the current step: a list of actions, and the arena for all that they point to.
 * Private to core.
 */
#include "base/arena.h"
#include "base/instant.h"
#include "core/api/action.h"
#include "core/api/metrics.h"

struct out {
	struct arena arena; /* reset at the next step */
	struct actions actions;
	struct instant now;
	uint64_t counters[METRIC_COUNT]; /* since the start */
	uint32_t minute;                 /* of the wall clock, since 1970; for people only */
	uint32_t wall_s;                 /* the same in seconds */
};

void out_init(struct out *out);
void out_done(struct out *out);
void out_begin(struct out *out, struct instant now); /* forget the last step's actions */

/* Zeroed room in the step's arena; never NULL (more than the arena may hold is a broken program).
 */
void *out_alloc(struct out *out, size_t size);
char *out_text(struct out *out, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* A sentence into a caller's buffer of TEXT_LEN_MAX + 1, cut if it must be. */
void text_line(char buf[static TEXT_LEN_MAX + 1], const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));

/* Append an action of this type and return it, to be filled in. */
struct action *out_add(struct out *out, enum action_type type);
/* Appends an ACTION_STORE, and returns its `n` zeroed records for the caller to fill. */
struct record *out_store(struct out *out, enum store_file file, uint64_t tag, bool replace,
			 size_t n);

/* A decision in the grammar "fact -> decision". */
void out_log(struct out *out, enum trace_level level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* As out_log(), for a line that names nodes but no pod and no rule. The event ring keeps it at
 * every level, and the page may show it. At TRACE_DEBUG it is news that all nodes have. */
void out_event(struct out *out, enum trace_level level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
