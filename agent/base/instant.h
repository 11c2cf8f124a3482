/* SPDX-License-Identifier: Apache-2.0 */
/* An instant is a point in time, in milliseconds. Nothing here reads a clock. The core receives the
 * current time with each event, so that tests can run it on a simulated clock. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct instant {
	int64_t ms;
};

/* Returns an instant that is never reached, which stands for "no deadline". */
static inline struct instant instant_never(void)
{
	return (struct instant){ .ms = INT64_MAX };
}

static inline bool instant_is_never(struct instant at)
{
	return at.ms == INT64_MAX;
}

/* The sum saturates at instant_never(), because a deadline must not wrap into the past. */
static inline struct instant instant_add_ms(struct instant at, int64_t delta_ms)
{
	struct instant sum;

	if (instant_is_never(at))
		return at;
	if (__builtin_add_overflow(at.ms, delta_ms, &sum.ms))
		sum.ms = delta_ms > 0 ? INT64_MAX : INT64_MIN;
	return sum;
}

/* Returns true if a is strictly later than b. */
static inline bool instant_after(struct instant a, struct instant b)
{
	return a.ms > b.ms;
}

/* Returns true at or after the deadline. Equality counts, because a timer may fire exactly on
 * time. */
static inline bool instant_reached(struct instant now, struct instant deadline)
{
	return now.ms >= deadline.ms && !instant_is_never(deadline);
}

static inline struct instant instant_max(struct instant a, struct instant b)
{
	return a.ms > b.ms ? a : b;
}

static inline struct instant instant_min(struct instant a, struct instant b)
{
	return a.ms < b.ms ? a : b;
}

/* Returns `to` minus `from` in milliseconds, clamped to the range of int64_t. */
static inline int64_t instant_diff_ms(struct instant to, struct instant from)
{
	int64_t diff_ms;

	if (__builtin_sub_overflow(to.ms, from.ms, &diff_ms))
		return to.ms > from.ms ? INT64_MAX : INT64_MIN;
	return diff_ms;
}
