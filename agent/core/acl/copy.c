/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies an object with all that it points to into one allocation of the exact size. Each function
 * runs twice: first without memory, to measure.
 */
#include "base/xalloc.h"
#include "core/acl/private.h"

struct room {
	uint8_t *base; /* NULL while it measures */
	size_t used;
};

static void *copy_bytes(struct room *room, const void *data, size_t size, size_t align)
{
	size_t at = (room->used + align - 1) / align * align;

	room->used = at + size;
	return room->base && size > 0 ? memcpy(room->base + at, data, size) : NULL;
}

/* `copy_item` copies what one item points to, and returns the item with the new pointers. */
#define COPY_ARRAY(room, type, items, n, copy_item)                                        \
	({                                                                                 \
		type *array = copy_bytes(room, items, (n) * sizeof(type), sizeof(void *)); \
                                                                                           \
		for (size_t i = 0; i < (n); i++) {                                         \
			type item = copy_item(room, (items)[i]);                           \
                                                                                           \
			if (array)                                                         \
				array[i] = item;                                           \
		}                                                                          \
		array;                                                                     \
	})

static const char *copy_text(struct room *room, const char *text)
{
	return text ? copy_bytes(room, text, strlen(text) + 1, 1) : "";
}

static struct label copy_label(struct room *room, struct label label)
{
	label.key = copy_text(room, label.key);
	label.value = copy_text(room, label.value);
	return label;
}

static struct requirement copy_requirement(struct room *room, struct requirement it)
{
	it.key = copy_text(room, it.key);
	it.values = COPY_ARRAY(room, const char *, it.values, it.n_values, copy_text);
	return it;
}

static struct selector copy_selector(struct room *room, struct selector it)
{
	it.items = COPY_ARRAY(room, struct requirement, it.items, it.n, copy_requirement);
	return it;
}

static struct policy_peer copy_peer(struct room *room, struct policy_peer it)
{
	it.namespaces = copy_selector(room, it.namespaces);
	it.pods = copy_selector(room, it.pods);
	it.except = copy_bytes(room, it.except, it.n_except * sizeof(*it.except), 1);
	return it;
}

static struct policy_port copy_port(struct room *room, struct policy_port it)
{
	it.name = copy_text(room, it.name);
	return it;
}

static struct policy_rule copy_rule(struct room *room, struct policy_rule it)
{
	it.peers = COPY_ARRAY(room, struct policy_peer, it.peers, it.n_peers, copy_peer);
	it.ports = COPY_ARRAY(room, struct policy_port, it.ports, it.n_ports, copy_port);
	return it;
}

static struct object copy_object(struct room *room, struct object it)
{
	it.ns = copy_text(room, it.ns);
	it.name = copy_text(room, it.name);
	it.trouble = copy_text(room, it.trouble);
	if (it.type == OBJECT_NAMESPACE) {
		it.labels.items =
			COPY_ARRAY(room, struct label, it.labels.items, it.labels.n, copy_label);
	} else {
		it.policy.subject = copy_peer(room, it.policy.subject);
		for (size_t d = 0; d < DIRECTIONS; d++) {
			struct policy_side *side = &it.policy.sides[d];

			side->rules = COPY_ARRAY(room, struct policy_rule, side->rules,
						 side->n_rules, copy_rule);
		}
	}
	it.source.data = copy_bytes(room, it.source.data, it.source.len, 1);
	return it;
}

void *object_copy(const struct object *object, size_t head, struct object *ret, size_t *ret_size)
{
	struct room room = { .used = head };

	(void)copy_object(&room, *object);
	room = (struct room){ xcalloc(1, room.used), head };
	*ret = copy_object(&room, *object);
	*ret_size = room.used;
	return room.base;
}

void *peers_copy(const struct policy_peer *peers, size_t n, size_t head,
		 const struct policy_peer **ret)
{
	struct policy_rule rule = { .n_peers = n, .peers = peers };
	struct room room = { .used = head };

	(void)copy_rule(&room, rule);
	room = (struct room){ xcalloc(1, room.used), head };
	*ret = copy_rule(&room, rule).peers;
	return room.base;
}
