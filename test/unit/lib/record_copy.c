/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/record_copy.h"

struct record record_copy(struct arena *arena, struct record record)
{
	struct object *object;

	if (record.type == RECORD_ALLOC && record.pod.identity.len > 0)
		record.pod.identity.data =
			arena_memdup(arena, record.pod.identity.data, record.pod.identity.len);
	if (record.type == RECORD_ALLOC)
		record.pod.caps = pod_caps_copy_into(arena, &record.pod.caps);
	if (record.type == RECORD_HOLDERS)
		record.holders.items = arena_memdup(arena, record.holders.items,
						    record.holders.n * sizeof(struct held_address));
	if (record.type == RECORD_AGREED)
		record.agreed.clauses = arena_memdup(arena, record.agreed.clauses,
						     record.agreed.n * sizeof(struct clause));
	if (record.type != RECORD_OBJECT)
		return record;
	object = arena_memdup(arena, record.object, sizeof(*object));
	object->ns = arena_strdup(arena, object->ns);
	object->name = arena_strdup(arena, object->name);
	if (!object->gone) {
		struct bytes json = object->source;

		json.data = arena_memdup(arena, json.data, json.len);
		REQUIRE(objects_decode(json, false, arena, object, NULL));
	}
	record.object = object;
	return record;
}
