/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Limits the rate of each of many senders: a burst after silence, then one request in each
 * interval. core/leader uses this. A sender whose bucket is full needs no entry.
 */
#include "core/api/types.h"
#include "base/ratelimit.h"

enum { QUOTA_BURST = 8, QUOTA_SENDERS_MAX = 2 * MEMBERS_MAX };

struct quota {
	size_t n, cap;
	struct quota_entry {
		struct uid sender;
		struct ratelimit limit;
		uint64_t request; /* the last one of quota_admit_once() */
	} * entries;              /* owned; in order of sender */
};

void quota_done(struct quota *quota);
/* Counts the request if it is allowed. */
bool quota_admit(struct quota *quota, const struct uid *sender, int64_t interval_ms,
		 struct instant now);
/* The same, but the sender may repeat its last request for free. */
bool quota_admit_once(struct quota *quota, const struct uid *sender, uint64_t request,
		      int64_t interval_ms, struct instant now);
