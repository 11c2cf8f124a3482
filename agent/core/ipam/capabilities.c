/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ipam/capabilities.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "core/node/node.h"

struct pod_extras extras_copy(const struct pod_extras *extras)
{
	struct pod_extras copy = *extras;

	copy.network = extras->network ? xstrdup(extras->network) : NULL;
	copy.ports = extras->n_ports
			     ? xmemdup(extras->ports, extras->n_ports * sizeof(*extras->ports))
			     : NULL;
	return copy;
}

struct pod_extras extras_copy_into(struct arena *arena, const struct pod_extras *extras)
{
	struct pod_extras copy = *extras;

	copy.network = extras->network ? arena_strdup(arena, extras->network) : NULL;
	copy.ports = extras->n_ports ? arena_memdup(arena, extras->ports,
						    extras->n_ports * sizeof(*extras->ports))
				     : NULL;
	return copy;
}

void extras_free(struct pod_extras *extras)
{
	free((void *)(uintptr_t)extras->network);
	free((void *)(uintptr_t)extras->ports);
	*extras = (struct pod_extras){ 0 };
}

/* ---- extras.log */

/* A record of the step's arena is zeroed. */
static void fill_record(struct core *core, const struct pod *pod, struct record *record)
{
	struct record_pod *ret = &record->pod;

	record->type = RECORD_EXTRAS;
	memcpy(ret->container_id, pod->container_id, strlen(pod->container_id));
	memcpy(ret->ifname, pod->ifname, strlen(pod->ifname));
	memcpy(ret->uid, pod->uid, sizeof(ret->uid));
	ret->ip = pod->ip;
	ret->number = pod->number;
	ret->extras = extras_copy_into(&core->out.arena, &pod->extras);
}

static struct action *store_records(struct core *core, const struct record *records, size_t n,
				    uint64_t tag)
{
	struct action *action = out_add(&core->out, ACTION_STORE);

	action->store.file = STORE_EXTRAS;
	action->store.tag = tag;
	action->store.n = n;
	action->store.records = records;
	return action;
}

void extras_log(struct core *core, const struct pod *pod, uint64_t tag)
{
	struct record *record = out_alloc(&core->out, sizeof(*record));

	fill_record(core, pod, record);
	store_records(core, record, 1, tag);
	core->pods.extras_records++;
}

void extras_rewrite(struct core *core, uint64_t tag)
{
	struct pods *pods = &core->pods;
	struct record *records;
	size_t n = 0;

	if (pods->extras_records == 0)
		return;
	records = out_alloc(&core->out, (pods->n + 1) * sizeof(*records));
	for (size_t i = 0; i < pods->n; i++)
		if (pods->items[i]->extras.network)
			fill_record(core, pods->items[i], &records[n++]);
	store_records(core, records, n, tag)->store.replace = true;
	pods->extras_records = n;
}

/* An older agent may have given the same id to another pod since, with another number. */
void extras_saved(struct core *core, struct pod *pod, const struct record_pod *record)
{
	core->pods.extras_records++;
	if (!pod || pod->number != record->number || pod->ip != record->ip)
		return;
	extras_free(&pod->extras);
	pod->extras = extras_copy(&record->extras);
	if (!pod->uid[0])
		memcpy(pod->uid, record->uid, sizeof(pod->uid));
}
