/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns ipBlocks and their exceptions into ranges that neither overlap nor touch: the kernel's
 * interval sets accept no others. n networks give at most n ranges, in n log n steps.
 */
#include "core/acl/private.h"

#include "base/xalloc.h"

struct range_list {
	struct filter_range *items;
	size_t n, cap;
};

static void add_range(struct range_list *list, struct filter_range range)
{
	*VEC_PUSH(list->items, list->n, list->cap) = range;
}

static struct filter_range range_of(struct ip_prefix prefix)
{
	struct filter_range range = { prefix.ip, prefix.ip };

	for (unsigned i = prefix.len / 8U; i < prefix.ip.len; i++) {
		uint8_t host = (uint8_t)(0xffU >> (i == prefix.len / 8U ? prefix.len % 8U : 0));

		range.first.b[i] &= (uint8_t)~host;
		range.last.b[i] |= host;
	}
	return range;
}

/* This and ip_before() wrap around at the ends of the address space. */
static struct ip ip_after(struct ip ip)
{
	for (size_t i = ip.len; i-- > 0;)
		if (ip.b[i]++ != 0xff)
			break;
	return ip;
}

static struct ip ip_before(struct ip ip)
{
	for (size_t i = ip.len; i-- > 0;)
		if (ip.b[i]-- != 0)
			break;
	return ip;
}

static int compare_ranges(const void *a, const void *b)
{
	return ip_cmp(&((const struct filter_range *)a)->first,
		      &((const struct filter_range *)b)->first);
}

static void merge_ranges(struct range_list *list)
{
	size_t n = 1;

	if (list->n == 0)
		return;
	qsort(list->items, list->n, sizeof(*list->items), compare_ranges);
	for (size_t i = 1; i < list->n; i++) {
		struct filter_range *last = &list->items[n - 1], next = list->items[i];
		struct ip behind = ip_after(last->last);

		if (ip_cmp(&next.first, &last->last) > 0 && !ip_eq(&next.first, &behind))
			list->items[n++] = next;
		else if (ip_cmp(&next.last, &last->last) > 0)
			last->last = next.last;
	}
	list->n = n;
}

static void add_block(struct range_list *list, const struct policy_peer *peer)
{
	struct filter_range rest = range_of(peer->block);
	struct range_list holes = { 0 };
	bool left = true;

	for (size_t i = 0; i < peer->n_except; i++)
		add_range(&holes, range_of(peer->except[i]));
	merge_ranges(&holes);
	for (size_t i = 0; left && i < holes.n; i++) {
		const struct filter_range *hole = &holes.items[i];

		if (ip_cmp(&hole->last, &rest.first) < 0 || ip_cmp(&hole->first, &rest.last) > 0)
			continue;
		if (ip_cmp(&hole->first, &rest.first) > 0)
			add_range(list,
				  (struct filter_range){ rest.first, ip_before(hole->first) });
		left = ip_cmp(&hole->last, &rest.last) < 0;
		rest.first = ip_after(hole->last);
	}
	if (left)
		add_range(list, rest);
	free(holes.items);
}

struct filter_range *cidr_make_ranges(const struct policy_peer *peers, size_t n, size_t *ret_n)
{
	struct range_list list = { 0 };

	for (size_t i = 0; i < n; i++)
		if (peers[i].type == PEER_BLOCK)
			add_block(&list, &peers[i]);
	merge_ranges(&list);
	*ret_n = list.n;
	return list.n > 0 ? xrealloc(list.items, list.n, sizeof(*list.items)) : NULL;
}

bool cidr_ranges_have(const struct filter_range *ranges, size_t n, const struct ip *ip)
{
	size_t at = VEC_LOWER_BOUND(n, i, ip_cmp(&ranges[i].last, ip) < 0);

	return at < n && ip_cmp(&ranges[at].first, ip) <= 0;
}
