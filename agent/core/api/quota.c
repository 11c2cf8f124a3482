/* SPDX-License-Identifier: Apache-2.0 */
/* A table of rate limiters, one for each sender (quota.h). */
#include "core/api/quota.h"

#include <stdlib.h>

#include "base/vec.h"

void quota_done(struct quota *quota)
{
	free(quota->entries);
	*quota = (struct quota){ 0 };
}

static void forget_idle_senders(struct quota *quota, struct instant now)
{
	size_t n = 0;

	for (size_t i = 0; i < quota->n; i++)
		if (instant_after(quota->entries[i].limit.full_at, now))
			quota->entries[n++] = quota->entries[i];
	quota->n = n;
}

static struct quota_entry *find_entry(const struct quota *quota, const struct uid *sender)
{
	return VEC_FIND(quota->entries, quota->n, i, uid_cmp(&quota->entries[i].sender, sender));
}

bool quota_admit(struct quota *quota, const struct uid *sender, int64_t interval_ms,
		 struct instant now)
{
	struct quota_entry *entry = find_entry(quota, sender);

	if (!entry) {
		size_t at;

		if (quota->n == quota->cap || quota->n == QUOTA_SENDERS_MAX)
			forget_idle_senders(quota, now);
		if (quota->n == QUOTA_SENDERS_MAX)
			return false;
		at = VEC_LOWER_BOUND(quota->n, i, uid_cmp(&quota->entries[i].sender, sender) < 0);
		entry = VEC_INSERT(quota->entries, quota->n, quota->cap, at);
		*entry = (struct quota_entry){ .sender = *sender };
	}
	return ratelimit_admit(&entry->limit, rate_every_ms(interval_ms, QUOTA_BURST), now);
}

bool quota_admit_once(struct quota *quota, const struct uid *sender, uint64_t request,
		      int64_t interval_ms, struct instant now)
{
	const struct quota_entry *entry = find_entry(quota, sender);

	if (!(entry && entry->request == request) && !quota_admit(quota, sender, interval_ms, now))
		return false;
	find_entry(quota, sender)->request = request;
	return true;
}
