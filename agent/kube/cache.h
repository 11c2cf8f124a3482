/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weft-kube's cache of the Kubernetes objects of one resource type, such as pods, sorted by name. A
 * changed item is marked as unsent until the agent has received it. A deleted item stays until the
 * agent has been told of the deletion.
 */
#include "wire/k8s/api.h"

/* Memory budgets in bytes, for the whole cache and for each namespace. Policies and pods are
 * counted separately (policy.md 2.1). Each item is charged its "weight", an upper bound on the
 * memory that the agent needs for it, so these budgets limit the agent's memory too. */
enum {
	ITEMS_WEIGHT_MAX = 32 << 20,
	ITEMS_NAMESPACE_WEIGHT_MAX = 8 << 20,
	ITEM_WEIGHT_MIN = ITEMS_WEIGHT_MAX / KUBE_LIST_MAX,
	/* The limit on the total JSON size of objects that belong to no namespace, such as
	 * Namespaces themselves. Beyond it, large objects are stored without their labels or
	 * rules. */
	ITEMS_BYTES_MAX = 16 << 20,
};

struct cache_item {
	char *name; /* NAME or NAMESPACE/NAME; freed with the item */
	char uid[KUBE_UID_MAX + 1];
	bool gone;
	bool unsent;
	size_t weight;
	/* The object's JSON, which is freed with the item. It is empty for a Node, whose relevant
	 * details are stored in the fields below instead. */
	struct bytes json;
	uint32_t address;     /* the Node's IPv4 address, or 0 if it has none yet */
	uint8_t address6[16]; /* the Node's IPv6 address, or all zeroes */
	bool control_plane;
	uint32_t leaders_crc; /* checksum of the weft/leaders annotation, or 0 if it is absent */
	bool network_ours;    /* Weft wrote the Node's NetworkUnavailable condition */
	bool network_up;      /* NetworkUnavailable is False; not sent to the agent */
	bool advertised;      /* `address` comes from the weft/advertise annotation */
	struct k8s_host host;
};

struct cache {
	struct cache_item *all; /* the items, sorted by name; freed by cache_done() */
	size_t n, cap;
	size_t n_unsent, n_gone;
	size_t bytes;    /* the total size of the items' JSON */
	bool overflowed; /* a namespace's items were dropped to stay within the memory budget */
};

enum cache_change { ITEMS_SAME, ITEMS_NEW, ITEMS_CHANGED, ITEMS_TOO_MANY };

void cache_done(struct cache *items);

/* Adds or updates an item. Returns ITEMS_SAME if nothing that matters to the agent has changed, and
 * ITEMS_TOO_MANY if the cache is full. An item marked as `ignored`, such as a hostNetwork pod, is
 * treated as if it did not exist. */
enum cache_change cache_put(struct cache *items, const struct k8s_item *from);
/*
 * If a memory budget is exceeded, drops the items of the largest namespace and returns its name,
 * allocated in the arena. Returns NULL if everything fits. Dropped policies are replaced by a
 * single one that isolates the namespace. A drop also clears the record of unsent changes, so the
 * whole list must be sent to the agent again.
 *
 * Set `partial` while pages of a list are still arriving. The last namespace may then be
 * incomplete, and does not count towards the total yet.
 */
const char *cache_drop_largest(struct cache *items, enum k8s_resource resource, bool partial,
			       struct arena *arena);
/* Marks an item as deleted. Returns false if the cache has no item with this name and uid. */
bool cache_remove(struct cache *items, const char *name, const char *uid);
/* Looks up an item by name, or returns NULL if it is unknown or deleted. The pointer is valid until
 * the cache changes. */
const struct cache_item *cache_find(const struct cache *items, const char *name);
/* Counts the items that are not deleted. */
size_t cache_count(const struct cache *items);

/* Fetches the next batch to send to the agent, starting at index *at and advancing it. A batch has
 * at most `max` items and WEFT_OBJECTS_BYTES_MAX bytes of JSON. If `unsent` is set, it contains
 * changed and deleted items; otherwise it contains all existing ones. The pointers are valid until
 * the cache changes. */
size_t cache_next(const struct cache *items, bool unsent, size_t *at, const struct cache_item **ret,
		  size_t max);
/* Marks all items before `at` as sent, and removes the deleted ones among them. */
void cache_mark_sent(struct cache *items, size_t at);
