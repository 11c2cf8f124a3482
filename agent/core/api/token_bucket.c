/* SPDX-License-Identifier: Apache-2.0 */
/* A token bucket for each sender, stored as the time at which the bucket is full again. */
#include "core/api/token_bucket.h"

#include <stdlib.h>

#include "base/vec.h"

void quota_done(struct quota *quota)
{
	free(quota->entries);
	*quota = (struct quota){ 0 };
}

static void forget_paid(struct quota *quota, struct instant now)
{
	size_t n = 0;

	for (size_t i = 0; i < quota->n; i++)
		if (instant_after(quota->entries[i].paid_at, now))
			quota->entries[n++] = quota->entries[i];
	quota->n = n;
}

static struct quota_entry *find_entry(const struct quota *quota, const struct uid *sender)
{
	return VEC_FIND(quota->entries, quota->n, i, uid_cmp(&quota->entries[i].sender, sender));
}

bool quota_is_repeat(const struct quota *quota, const struct uid *sender, uint64_t deed)
{
	const struct quota_entry *entry = find_entry(quota, sender);

	return entry && deed != 0 && deed == entry->deed;
}

int64_t quota_wait_ms(const struct quota *quota, const struct uid *sender, int64_t burst,
		      int64_t interval_ms, struct instant now)
{
	const struct quota_entry *entry = find_entry(quota, sender);
	int64_t wait_ms = entry ? instant_diff_ms(entry->paid_at, now) - (burst - 1) * interval_ms
				: 0;

	return wait_ms > 0 ? wait_ms : 0;
}

bool quota_count(struct quota *quota, const struct uid *sender, uint64_t deed, int64_t interval_ms,
		 struct instant now)
{
	struct quota_entry *entry = find_entry(quota, sender);

	if (!entry) {
		size_t at;

		if (quota->n == quota->cap || quota->n == QUOTA_SENDERS_MAX)
			forget_paid(quota, now);
		if (quota->n == QUOTA_SENDERS_MAX)
			return false;
		at = VEC_LOWER_BOUND(quota->n, i, uid_cmp(&quota->entries[i].sender, sender) < 0);
		entry = VEC_INSERT(quota->entries, quota->n, quota->cap, at);
		*entry = (struct quota_entry){ .sender = *sender, .paid_at = now };
	}
	entry->paid_at = instant_add_ms(instant_max(entry->paid_at, now), interval_ms);
	entry->deed = deed;
	return true;
}

int64_t quota_spend(struct quota *quota, const struct uid *sender, uint64_t deed,
		    int64_t interval_ms, struct instant now)
{
	int64_t wait_ms = quota_wait_ms(quota, sender, QUOTA_BURST, interval_ms, now);

	if (quota_is_repeat(quota, sender, deed))
		return 0;
	if (wait_ms > 0)
		return wait_ms;
	return quota_count(quota, sender, deed, interval_ms, now) ? 0 : interval_ms;
}
