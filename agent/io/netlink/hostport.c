/* SPDX-License-Identifier: Apache-2.0 */
#include "io/netlink/hostport.h"

#include <stdlib.h>

#include "base/vec.h"

void port_ways_add(struct port_ways *ways, const struct port_way *way)
{
	*VEC_PUSH(ways->items, ways->n, ways->cap) = *way;
}

static int compare_keys(const struct port_way *a, const struct port_way *b)
{
	int order = a->port != b->port ? a->port - b->port : a->protocol - b->protocol;

	return order != 0 ? order : ip_cmp(&a->ip, &b->ip);
}

static int compare_ways(const void *a, const void *b)
{
	const struct port_way *x = a, *y = b;
	int order = compare_keys(x, y);

	return order != 0 ? order : x->rank - y->rank;
}

void port_ways_sort(struct port_ways *ways)
{
	size_t kept = 1;

	if (ways->n == 0)
		return;
	qsort(ways->items, ways->n, sizeof(*ways->items), compare_ways);
	for (size_t i = 1; i < ways->n; i++)
		if (compare_keys(&ways->items[kept - 1], &ways->items[i]) != 0)
			ways->items[kept++] = ways->items[i];
	ways->n = kept;
}

const struct port_way *port_ways_find(const struct port_ways *ways, const struct port_way *key)
{
	return VEC_FIND(ways->items, ways->n, i, compare_keys(&ways->items[i], key));
}

const struct port_way *port_ways_find_same(const struct port_ways *ways, const struct port_way *way)
{
	const struct port_way *found = port_ways_find(ways, way);

	return found && found->pod_port == way->pod_port && ip_eq(&found->pod_ip, &way->pod_ip)
		       ? found
		       : NULL;
}

void port_ways_done(struct port_ways *ways)
{
	free(ways->items);
	*ways = (struct port_ways){ 0 };
}
