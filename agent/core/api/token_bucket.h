/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * How often each of many senders may do one thing: a burst after silence, then once in an
 * interval. leader/commands.c keeps two of these. A sender that owes nothing needs no entry.
 */
#include "core/api/types.h"

enum { QUOTA_BURST = 8, QUOTA_SENDERS_MAX = 2 * MEMBERS_MAX };

struct quota {
	size_t n, cap;
	struct quota_entry {
		struct uid sender;
		struct instant paid_at; /* from then on it has its whole burst again */
		uint64_t deed;          /* the last one */
	} * entries;                    /* owned; in order of sender */
};

void quota_done(struct quota *quota);
/* 0: allowed and counted; else the milliseconds to wait. A deed other than 0 that is the same as
 * the sender's last one is a repeat, and is free. */
int64_t quota_spend(struct quota *quota, const struct uid *sender, uint64_t deed,
		    int64_t interval_ms, struct instant now);

/* Its three parts, for a caller with two limits. quota_count() is false if the table is full. */
bool quota_is_repeat(const struct quota *quota, const struct uid *sender, uint64_t deed);
int64_t quota_wait_ms(const struct quota *quota, const struct uid *sender, int64_t burst,
		      int64_t interval_ms, struct instant now);
bool quota_count(struct quota *quota, const struct uid *sender, uint64_t deed, int64_t interval_ms,
		 struct instant now);
