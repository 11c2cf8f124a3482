/* SPDX-License-Identifier: Apache-2.0 */
/*
 * weft-kube's cache of the Kubernetes objects of one resource type, sorted by name. An item's
 * "weight" estimates the memory that the agent needs for it. If the weights exceed the memory
 * budget, all items of the largest namespace are dropped, and dropped policies are replaced by a
 * single deny-all policy. A deleted item stays in the cache until the agent has been told of the
 * deletion.
 */
#include "kube/cache.h"

#include <stdlib.h>
#include <string.h>
#include <stdio.h>

#include "base/vec.h"
#include "base/xalloc.h"

static void free_item(struct cache *items, struct cache_item *item)
{
	items->bytes -= item->json.len;
	bytes_free(item->json);
	free(item->name);
}

void cache_done(struct cache *items)
{
	for (size_t i = 0; i < items->n; i++)
		free_item(items, &items->all[i]);
	free(items->all);
	*items = (struct cache){ 0 };
}

/* Returns the index of this name, or the index at which to insert it. */
static size_t index_of(const struct cache *items, const char *name)
{
	return VEC_LOWER_BOUND(items->n, i, strcmp(items->all[i].name, name) < 0);
}

static bool is_at(const struct cache *items, size_t at, const char *name)
{
	return at < items->n && strcmp(items->all[at].name, name) == 0;
}

static void mark_unsent(struct cache *items, struct cache_item *item)
{
	items->n_unsent += !item->unsent;
	item->unsent = true;
}

/* Inserts a placeholder, which counts as deleted until fill_item() stores its contents. */
static void insert_item(struct cache *items, size_t at, const char *name)
{
	*VEC_INSERT(items->all, items->n, items->cap, at) =
		(struct cache_item){ .name = xstrdup(name), .gone = true };
	items->n_gone++;
}

/* Estimates the agent's memory for an item. The agent keeps the JSON, a copy of its strings, and a
 * struct for each object, member and array element. */
static size_t weight_of(struct bytes json)
{
	static const uint8_t struct_bytes[256] = {
		['{'] = KUBE_OBJECT_WEIGHT, [':'] = KUBE_MEMBER_WEIGHT, [','] = 16
	};
	size_t weight = 2 * json.len;

	for (size_t i = 0; i < json.len; i++)
		weight += struct_bytes[json.data[i]];
	return weight > ITEM_WEIGHT_MIN ? weight : ITEM_WEIGHT_MIN;
}

static enum cache_change fill_item(struct cache *items, struct cache_item *item,
				   const struct k8s_item *from)
{
	size_t others = items->bytes - item->json.len;
	bool fits = strchr(item->name, '/') || others + from->json.len <= ITEMS_BYTES_MAX ||
		    bytes_equal(item->json, from->json);
	struct bytes json = fits ? from->json : from->brief;
	/* If the uid has changed, the object was deleted and recreated with the same name. */
	bool is_new = item->gone || strcmp(item->uid, from->uid) != 0;

	item->host = from->host;
	item->control_plane = from->control_plane;
	item->leaders_crc = from->leaders_crc;
	item->network_ours = from->network_ours;
	item->network_up = from->network_up;
	if (!is_new && bytes_equal(item->json, json) && item->address == from->address &&
	    item->advertised == from->advertised &&
	    memcmp(item->address6, from->address6, sizeof(item->address6)) == 0)
		return ITEMS_SAME;
	items->n_gone -= item->gone;
	item->gone = false;
	items->bytes = others + json.len;
	bytes_free(item->json);
	item->json = (struct bytes){ json.len ? xmemdup(json.data, json.len) : NULL, json.len };
	item->weight = *from->uid ? weight_of(json) : 0;
	item->address = from->address;
	item->advertised = from->advertised;
	memcpy(item->address6, from->address6, sizeof(item->address6));
	strcpy(item->uid, from->uid);
	mark_unsent(items, item);
	return is_new ? ITEMS_NEW : ITEMS_CHANGED;
}

/* Returns true if the policies in this item's namespace were dropped for exceeding the budget. We
 * can tell by the deny-all policy that replaced them. A user could create a policy with the same
 * name, but only ours has no uid. */
static bool is_dropped(const struct cache *items, const char *name)
{
	char closing[KUBE_NAME_MAX + sizeof("/" KUBE_CLOSING)];
	const struct cache_item *item;

	snprintf(closing, sizeof(closing), "%.*s/" KUBE_CLOSING, (int)strcspn(name, "/"), name);
	item = cache_find(items, closing);
	return item && !*item->uid;
}

enum cache_change cache_put(struct cache *items, const struct k8s_item *from)
{
	size_t at = index_of(items, from->name);

	if (from->ignored || is_dropped(items, from->name)) {
		cache_remove(items, from->name, from->uid);
		return ITEMS_SAME;
	}
	if (!is_at(items, at, from->name)) {
		/* Deleted items stay until the agent has been told of them, and do not count
		 * towards the memory budget. While the agent is down they could grow without bound,
		 * so we also limit the total number and size of items. */
		if (items->n >= (strchr(from->name, '/') ? 3 : 1) * (size_t)KUBE_LIST_MAX ||
		    items->bytes > 3 * (size_t)ITEMS_BYTES_MAX)
			return ITEMS_TOO_MANY;
		insert_item(items, at, from->name);
	}
	return fill_item(items, &items->all[at], from);
}

struct span {
	size_t first, end, weight;
};

static struct span namespace_at(const struct cache *items, size_t first)
{
	const char *name = items->all[first].name;
	size_t len = strcspn(name, "/") + 1;
	struct span span = { .first = first, .end = first, .weight = 0 };

	for (; span.end < items->n && strncmp(items->all[span.end].name, name, len) == 0;
	     span.end++)
		span.weight += items->all[span.end].gone ? 0 : items->all[span.end].weight;
	return span;
}

const char *cache_drop_largest(struct cache *items, enum k8s_resource resource, bool partial,
			       struct arena *arena)
{
	struct span span = { 0 }, largest = { 0 };
	struct k8s_item closing;
	size_t total = 0;

	while (resource >= KUBE_POLICIES && span.end < items->n) {
		span = namespace_at(items, span.end);
		if (partial && span.end == items->n && span.weight <= ITEMS_NAMESPACE_WEIGHT_MAX)
			break;
		total += span.weight;
		if (span.weight >= largest.weight)
			largest = span;
	}
	if (total <= ITEMS_WEIGHT_MAX && largest.weight <= ITEMS_NAMESPACE_WEIGHT_MAX)
		return NULL;
	k8s_closing_policy(items->all[largest.first].name, arena, &closing);
	for (size_t i = largest.first; i < largest.end; i++)
		cache_remove(items, items->all[i].name, items->all[i].uid);
	cache_mark_sent(items, items->n);
	items->overflowed = true;
	if (resource == KUBE_POLICIES) {
		insert_item(items, index_of(items, closing.name), closing.name);
		cache_put(items, &closing);
	}
	return arena_printf(arena, "%.*s", (int)strcspn(closing.name, "/"), closing.name);
}

bool cache_remove(struct cache *items, const char *name, const char *uid)
{
	size_t at = index_of(items, name);
	struct cache_item *item;

	if (!is_at(items, at, name))
		return false;
	item = &items->all[at];
	if (item->gone || strcmp(item->uid, uid) != 0)
		return false;
	item->gone = true;
	items->n_gone++;
	mark_unsent(items, item);
	return true;
}

const struct cache_item *cache_find(const struct cache *items, const char *name)
{
	size_t at = index_of(items, name);

	return is_at(items, at, name) && !items->all[at].gone ? &items->all[at] : NULL;
}

size_t cache_count(const struct cache *items)
{
	return items->n - items->n_gone;
}

size_t cache_next(const struct cache *items, bool unsent, size_t *at, const struct cache_item **ret,
		  size_t max)
{
	size_t n = 0, bytes = 0;

	for (; *at < items->n && n < max; ++*at) {
		const struct cache_item *item = &items->all[*at];

		if (unsent ? !item->unsent : item->gone)
			continue;
		bytes += item->json.len;
		if (bytes > WEFT_OBJECTS_BYTES_MAX)
			break;
		ret[n++] = item;
	}
	return n;
}

void cache_mark_sent(struct cache *items, size_t at)
{
	size_t kept = 0;

	for (size_t i = 0; i < items->n; i++) {
		struct cache_item *item = &items->all[i];

		if (i < at) {
			items->n_unsent -= item->unsent;
			item->unsent = false;
		}
		if (item->gone && !item->unsent) {
			items->n_gone--;
			free_item(items, item);
			continue;
		}
		items->all[kept++] = *item;
	}
	items->n = kept;
}
