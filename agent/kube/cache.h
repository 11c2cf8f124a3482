/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Caches the objects of one resource, sorted by name. A changed item is marked as unsent until the
 * agent has received it. A deleted item stays until the agent has received its deletion.
 */
#include "wire/k8s/api.h"

/* These quotas keep one tenant from exhausting our memory, or from pushing out other tenants. */
enum {
	ITEMS_BYTES_MAX = 16 << 20, /* of JSON; further items are held in their brief form */
	ITEMS_NAMESPACE_MAX = 4096, /* policies, or pods, of one namespace */
	ITEMS_NAMESPACE_BYTES_MAX = 4 << 20,
	/* A namespace still gets this minimum when the cache is full, up to 150 % of the total
	 * limits. */
	ITEMS_NAMESPACE_MIN = 16,
	ITEMS_NAMESPACE_BYTES_MIN = 64 << 10,
};

struct item {
	char *name; /* owned */
	char uid[KUBE_UID_MAX + 1];
	bool gone;
	bool unsent;
	struct bytes json;    /* owned; empty for a Node, which uses the members below */
	uint32_t address;     /* 0: none yet */
	uint8_t address6[16]; /* all zero: none */
	bool control_plane;
	uint32_t leaders_crc; /* of its annotation weft/leaders; 0: none */
	bool network_ours;    /* Weft has written that condition */
	bool network_up;      /* NetworkUnavailable is False; not sent to the agent */
};

struct items {
	struct item *all; /* owned */
	size_t n, cap;
	size_t n_unsent, n_gone;
	size_t bytes;    /* of all JSON */
	bool overflowed; /* an item of a namespace was left out */
};

enum items_change { ITEMS_SAME, ITEMS_NEW, ITEMS_CHANGED, ITEMS_TOO_MANY };

void items_done(struct items *items);

/* SAME: nothing changed that matters to the agent. TOO_MANY: the item was not added. An ignored
 * item is treated as if it did not exist. */
enum items_change items_put(struct items *items, const struct kube_item *from);
/* Notes that the item of this name, NAMESPACE/NAME, was left out. For a policy, adds one that
 * isolates its whole namespace. Returns false if even that one does not fit. */
bool items_leave_out(struct items *items, enum kube_resource resource, const char *name);
/* Returns false if no item of this name and uid is known. */
bool items_remove(struct items *items, const char *name, const char *uid);
/* Returns NULL for an unknown or deleted item. The result is valid until the next change. */
const struct item *items_find(const struct items *items, const char *name);
/* Counts the items that are not deleted. */
size_t items_count(const struct items *items);

/* Returns at most `max` items from *at on, with at most WEFT_OBJECTS_BYTES_MAX of JSON, and moves
 * *at behind them. With `unsent` it selects the changed and deleted items, and otherwise all that
 * exist. They are valid until the next change. */
size_t items_next(const struct items *items, bool unsent, size_t *at, const struct item **ret,
		  size_t max);
/* Marks all items before `at` as sent, and removes the deleted ones among them. */
void items_mark_sent(struct items *items, size_t at);
