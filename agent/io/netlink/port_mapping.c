/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts and searches lists of host port mappings. */
#include "io/netlink/netlink.h"

#include <stdlib.h>

#include "base/vec.h"

static int compare_keys(const struct port_mapping *a, const struct port_mapping *b)
{
	int order = a->port != b->port ? a->port - b->port : a->protocol - b->protocol;

	return order != 0 ? order : ip_cmp(&a->ip, &b->ip);
}

static int compare_mappings(const void *a, const void *b)
{
	const struct port_mapping *x = a, *y = b;
	int order = compare_keys(x, y);

	return order != 0 ? order : x->rank - y->rank;
}

void port_mappings_sort(struct port_mappings *mappings)
{
	size_t kept = 1;

	if (mappings->n == 0)
		return;
	qsort(mappings->items, mappings->n, sizeof(*mappings->items), compare_mappings);
	for (size_t i = 1; i < mappings->n; i++)
		if (compare_keys(&mappings->items[kept - 1], &mappings->items[i]) != 0)
			mappings->items[kept++] = mappings->items[i];
	mappings->n = kept;
}

const struct port_mapping *port_mappings_find(const struct port_mappings *mappings,
					      const struct port_mapping *key)
{
	return VEC_FIND(mappings->items, mappings->n, i, compare_keys(&mappings->items[i], key));
}

const struct port_mapping *port_mappings_find_same(const struct port_mappings *mappings,
						   const struct port_mapping *mapping)
{
	const struct port_mapping *found = port_mappings_find(mappings, mapping);

	return found && found->pod_port == mapping->pod_port &&
			       ip_eq(&found->pod_ip, &mapping->pod_ip)
		       ? found
		       : NULL;
}

void port_mappings_done(struct port_mappings *mappings)
{
	free(mappings->items);
	*mappings = (struct port_mappings){ 0 };
}
