/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the elements of the sets of addresses that the subjects' rules use, such as the pods that
 * may use a route. These sets come and go with the ledger's entries. */
#include "io/ruleset/private.h"

#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"

struct following {
	const struct ruleset_settings *settings;
	struct address_sets old, *new;
};

static struct address_set *take_set(struct address_sets *old, const struct ruleset_set_kind *kind)
{
	struct address_set *set;

	for (size_t i = 0; i < old->n; i++)
		if (strcmp(old->items[i]->name, kind->name) == 0) {
			set = old->items[i];
			old->items[i] = old->items[--old->n];
			return set;
		}
	set = xcalloc(1, sizeof(*set));
	snprintf(set->name, sizeof(set->name), "%s", kind->name);
	set->kind = *kind;
	set->kind.name = set->name;
	elements_init(&set->elements, &set->kind);
	return set;
}

static void follow_set(void *arg, const struct ruleset_set_kind *kind,
		       const struct address_list *pods)
{
	struct following *following = arg;
	struct address_sets *new = following->new;
	struct address_set *set;

	if (!pods)
		return;
	set = take_set(&following->old, kind);
	*VEC_PUSH(new->items, new->n, new->cap) = set;
	elements_want_none(&set->elements);
	for (size_t i = 0; i < pods->n; i++)
		elements_want(&set->elements,
			      ruleset_ip_of(following->settings, pods->items[i],
					    (uint8_t)kind->key_len)
				      .b,
			      true);
}

void address_sets_follow(struct address_sets *sets, const struct ruleset_settings *settings)
{
	struct following following = { settings, *sets, sets };

	*sets = (struct address_sets){ 0 };
	rows_each_set(settings, follow_set, &following);
	address_sets_done(&following.old);
}

void address_sets_done(struct address_sets *sets)
{
	for (size_t i = 0; i < sets->n; i++) {
		elements_done(&sets->items[i]->elements);
		free(sets->items[i]);
	}
	free(sets->items);
}
