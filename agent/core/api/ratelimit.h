/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* A rate limiter: one event a second, or `burst` at once after silence. Its state is one
 * instant. */
#include "base/instant.h"

enum { PACE_MS = 1000 };

static inline struct instant pace_due(struct instant paced, int burst)
{
	return instant_add_ms(paced, (int64_t)(1 - burst) * PACE_MS);
}

/* False: too early, and nothing is counted. */
static inline bool pace_admit(struct instant *paced, int burst, struct instant now)
{
	if (instant_after(pace_due(*paced, burst), now))
		return false;
	*paced = instant_add_ms(instant_after(*paced, now) ? *paced : now, PACE_MS);
	return true;
}
