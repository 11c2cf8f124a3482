/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the instances for which a row is repeated, and fills their names into patterns. */
#include "io/ruleset/rows.h"

#include <assert.h>

#include "base/vec.h"

struct instance *instances_add(struct instances *list, struct instance instance)
{
	*VEC_PUSH(list->items, list->n, list->cap) = instance;
	return &list->items[list->n - 1];
}

struct instance *instances_add_prefix(struct instances *list, struct ip_prefix prefix)
{
	return instances_add(list, (struct instance){ prefix });
}

struct instance *instances_add_pods(struct instances *list, struct address_list pods)
{
	return instances_add(list, (struct instance){ .pods = pods });
}

struct instance *instances_add_device(struct instances *list, const char *device)
{
	struct instance *it = instances_add(list, (struct instance){ 0 });

	snprintf(it->name, sizeof(it->name), "%s", device);
	return it;
}

const char *instance_name(char ret[static NFT_ITEM_NAME_SIZE], const char *pattern,
			  const struct instance *it, const char *ending)
{
	int head = (int)strcspn(pattern, "*#"), len;
	const char *tail = pattern + head + (pattern[head] != '\0');

	if (pattern[head] == '#')
		len = snprintf(ret, NFT_ITEM_NAME_SIZE, "%.*s%u%s%s", head, pattern, it->number,
			       tail, ending);
	else
		len = snprintf(ret, NFT_ITEM_NAME_SIZE, "%.*s%s%s%s", head, pattern,
			       pattern[head] ? it->name : "", tail, ending);
	assert(len < NFT_ITEM_NAME_SIZE);
	return ret;
}
