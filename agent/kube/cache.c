/* SPDX-License-Identifier: Apache-2.0 */
/* The sorted cache of one resource, with quotas for each namespace (cache.h). */
#include "kube/cache.h"

#include <stdlib.h>
#include <string.h>

#include "base/vec.h"
#include "base/xalloc.h"

static void free_item(struct items *items, struct item *item)
{
	items->bytes -= item->json.len;
	bytes_free(item->json);
	free(item->name);
}

void items_done(struct items *items)
{
	for (size_t i = 0; i < items->n; i++)
		free_item(items, &items->all[i]);
	free(items->all);
	*items = (struct items){ 0 };
}

/* Returns the index of this name, or the index at which to insert it. */
static size_t index_of(const struct items *items, const char *name)
{
	return VEC_LOWER_BOUND(items->n, i, strcmp(items->all[i].name, name) < 0);
}

static bool is_at(const struct items *items, size_t at, const char *name)
{
	return at < items->n && strcmp(items->all[at].name, name) == 0;
}

static void mark_unsent(struct items *items, struct item *item)
{
	items->n_unsent += !item->unsent;
	item->unsent = true;
}

/* The item counts as deleted until it is filled. */
static void insert_item(struct items *items, size_t at, const char *name)
{
	*VEC_INSERT(items->all, items->n, items->cap, at) =
		(struct item){ .name = xstrdup(name), .gone = true };
	items->n_gone++;
}

struct span {
	size_t first, end;
};

/* Finds the items in the namespace of `name`. Returns false if the resource has no namespaces. */
static bool find_namespace(const struct items *items, const char *name, struct span *ret)
{
	size_t len = strcspn(name, "/") + 1;

	ret->first = VEC_LOWER_BOUND(items->n, i, strncmp(items->all[i].name, name, len) < 0);
	ret->end = VEC_LOWER_BOUND(items->n, i, strncmp(items->all[i].name, name, len) <= 0);
	return name[len - 1] == '/';
}

static bool has_bytes(const struct items *items, const struct item *item, size_t len)
{
	size_t all = items->bytes - item->json.len + len, own = len;
	struct span span;

	if (all <= ITEMS_NAMESPACE_BYTES_MAX || !find_namespace(items, item->name, &span))
		return all <= ITEMS_BYTES_MAX;
	for (size_t i = span.first; i < span.end; i++)
		own += &items->all[i] == item ? 0 : items->all[i].json.len;
	if (all <= ITEMS_BYTES_MAX)
		return own <= ITEMS_NAMESPACE_BYTES_MAX;
	return own <= ITEMS_NAMESPACE_BYTES_MIN && all <= ITEMS_BYTES_MAX / 2 * 3;
}

static enum items_change fill_item(struct items *items, struct item *item,
				   const struct kube_item *from)
{
	size_t others = items->bytes - item->json.len;
	bool fits = has_bytes(items, item, from->json.len) || bytes_equal(item->json, from->json);
	struct bytes json = fits ? from->json : from->brief;
	/* A new uid means another machine, or pod, under the same name. */
	bool is_new = item->gone || strcmp(item->uid, from->uid) != 0;

	item->control_plane = from->control_plane;
	item->leaders_crc = from->leaders_crc;
	item->network_ours = from->network_ours;
	item->network_up = from->network_up;
	if (!is_new && bytes_equal(item->json, json) && item->address == from->address &&
	    memcmp(item->address6, from->address6, sizeof(item->address6)) == 0)
		return ITEMS_SAME;
	items->n_gone -= item->gone;
	item->gone = false;
	items->bytes = others + json.len;
	bytes_free(item->json);
	item->json = (struct bytes){ json.len ? xmemdup(json.data, json.len) : NULL, json.len };
	item->address = from->address;
	memcpy(item->address6, from->address6, sizeof(item->address6));
	strcpy(item->uid, from->uid);
	mark_unsent(items, item);
	return is_new ? ITEMS_NEW : ITEMS_CHANGED;
}

static bool has_quota(const struct items *items, const char *name)
{
	struct span span;

	if (!find_namespace(items, name, &span))
		return items->n < KUBE_LIST_MAX;
	if (items->n < KUBE_LIST_MAX)
		return span.end - span.first < ITEMS_NAMESPACE_MAX;
	return span.end - span.first < ITEMS_NAMESPACE_MIN && items->n < KUBE_LIST_MAX / 2 * 3;
}

enum items_change items_put(struct items *items, const struct kube_item *from)
{
	size_t at = index_of(items, from->name);

	if (from->ignored) {
		items_remove(items, from->name, from->uid);
		return ITEMS_SAME;
	}
	if (!is_at(items, at, from->name)) {
		if (!has_quota(items, from->name))
			return ITEMS_TOO_MANY;
		insert_item(items, at, from->name);
	}
	return fill_item(items, &items->all[at], from);
}

bool items_leave_out(struct items *items, enum kube_resource resource, const char *name)
{
	struct kube_item closing;
	SCOPED_ARENA(arena);
	size_t at;

	items->overflowed = true;
	if (resource != KUBE_POLICIES)
		return true;
	if (items->n == 2 * (size_t)KUBE_LIST_MAX)
		return false;
	kube_closing_policy(name, &arena, &closing);
	at = index_of(items, closing.name);
	if (!is_at(items, at, closing.name))
		insert_item(items, at, closing.name);
	fill_item(items, &items->all[at], &closing);
	return true;
}

bool items_remove(struct items *items, const char *name, const char *uid)
{
	size_t at = index_of(items, name);
	struct item *item;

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

const struct item *items_find(const struct items *items, const char *name)
{
	size_t at = index_of(items, name);

	return is_at(items, at, name) && !items->all[at].gone ? &items->all[at] : NULL;
}

size_t items_count(const struct items *items)
{
	return items->n - items->n_gone;
}

size_t items_next(const struct items *items, bool unsent, size_t *at, const struct item **ret,
		  size_t max)
{
	size_t n = 0, bytes = 0;

	for (; *at < items->n && n < max; ++*at) {
		const struct item *item = &items->all[*at];

		if (unsent ? !item->unsent : item->gone)
			continue;
		bytes += item->json.len;
		if (bytes > WEFT_OBJECTS_BYTES_MAX)
			break;
		ret[n++] = item;
	}
	return n;
}

void items_mark_sent(struct items *items, size_t at)
{
	size_t kept = 0;

	for (size_t i = 0; i < items->n; i++) {
		struct item *item = &items->all[i];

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
