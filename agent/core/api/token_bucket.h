/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Limits the rate of each of many senders: a burst after silence, then one request in each
 * interval. leader/commands.c uses this. A sender whose bucket is full needs no entry.
 */
#include "core/api/types.h"

enum { QUOTA_BURST = 8, QUOTA_SENDERS_MAX = 2 * MEMBERS_MAX };

struct quota {
	size_t n, cap;
	struct quota_entry {
		struct uid sender;
		struct instant paid_at; /* from then on it has its whole burst again */
		uint64_t deed;          /* identifies its last request */
	} * entries;                    /* owned; in order of sender */
};

void quota_done(struct quota *quota);
/* Returns 0 and counts the request if it is allowed, and otherwise the milliseconds to wait. A
 * request with the same nonzero id as the sender's last one is a retry, and costs nothing. */
int64_t quota_spend(struct quota *quota, const struct uid *sender, uint64_t deed,
		    int64_t interval_ms, struct instant now);

/* The three steps of quota_spend(), for a caller with two limits. quota_count() returns false if
 * the table is full. */
bool quota_is_repeat(const struct quota *quota, const struct uid *sender, uint64_t deed);
int64_t quota_wait_ms(const struct quota *quota, const struct uid *sender, int64_t burst,
		      int64_t interval_ms, struct instant now);
bool quota_count(struct quota *quota, const struct uid *sender, uint64_t deed, int64_t interval_ms,
		 struct instant now);
