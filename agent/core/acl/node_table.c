/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maps the nodes' overlay addresses to their underlay addresses. A policy's ipBlock lists a node by
 * its underlay address, but the node's packets to pods come from an overlay address, so we must
 * translate between the two.
 *
 * Each block that a node owns contains one such address, and has one entry here. To save memory,
 * each address family has a packed table, in which the overlay address is followed by the 4 or 16
 * bytes of the underlay address.
 */
#include "core/acl/private.h"

static const uint8_t outside_len[NODE_TABLES] = { 4, 16 };

static size_t entry_size(size_t table)
{
	return sizeof(uint32_t) + outside_len[table];
}

static uint32_t *entry_at(const struct policies *policies, size_t table, size_t i)
{
	return policies->nodes[table].words + i * entry_size(table) / sizeof(uint32_t);
}

static struct ip entry_outside(const uint32_t *entry, size_t table)
{
	struct ip outside = { .len = outside_len[table] };

	memcpy(outside.b, entry + 1, outside.len);
	return outside;
}

/* *ret receives the index at which the address is, or would be inserted. */
static bool find_entry(const struct policies *policies, size_t table, uint32_t ip, size_t *ret)
{
	size_t n = policies->nodes[table].n;

	*ret = VEC_LOWER_BOUND(n, i, *entry_at(policies, table, i) < ip);
	return *ret < n && *entry_at(policies, table, *ret) == ip;
}

struct ip node_table_outside(const struct policies *policies, uint32_t ip)
{
	size_t at;

	for (size_t table = 0; table < NODE_TABLES; table++)
		if (find_entry(policies, table, ip, &at))
			return entry_outside(entry_at(policies, table, at), table);
	return (struct ip){ 0 };
}

uint32_t node_table_at(const struct policies *policies, size_t i, struct ip *ret_outside)
{
	for (size_t table = 0; table < NODE_TABLES; i -= policies->nodes[table++].n)
		if (i < policies->nodes[table].n) {
			*ret_outside = entry_outside(entry_at(policies, table, i), table);
			return *entry_at(policies, table, i);
		}
	return 0;
}

void node_table_put(struct policies *policies, uint32_t ip, struct ip outside)
{
	for (size_t table = 0; table < NODE_TABLES; table++) {
		struct node_table *nodes = &policies->nodes[table];
		size_t at, size = entry_size(table);

		if (find_entry(policies, table, ip, &at))
			vec_close_gap(nodes->words, nodes->n--, at, size);
		if (outside.len != outside_len[table])
			continue;
		nodes->words = vec_open_gap(nodes->words, &nodes->cap, nodes->n++, at, size);
		*entry_at(policies, table, at) = ip;
		memcpy(entry_at(policies, table, at) + 1, outside.b, outside.len);
	}
}
