/* SPDX-License-Identifier: Apache-2.0 */
/*
 * policy.log: a complete catalog, then single changes. Enforcement never waits for it. After a
 * failed write a mark in /run tells the next process not to believe the file.
 */
#include "core/node/node.h"
#include "core/policy/store.h"

enum { APPENDED_MAX = 4 << 20, RECORD_BYTES = 512 /* at most, without its source */ };

void catalog_log_saved(struct core *core, const struct record *record)
{
	struct catalog_log *log = &core->catalog->log;

	if (record->type == RECORD_OBJECT) {
		(void)policies_put(core->policies, record->object);
		if (core->catalog->complete)
			log->appended += record->object->source.len + RECORD_BYTES;
	} else if (record->type == RECORD_POLICY_MARK) {
		core->pods.log_records++;
		log->marked = true;
		log->enforces = record->policy.enforces;
		log->stale = !record->policy.complete;
	} else {
		core->catalog->complete = record->policy.complete;
		if (!log->marked)
			log->enforces = record->policy.enforces;
	}
}

/* ---- the mark in /run. The previous version cannot read one, and finds none: no node enforces
 * while that version may run (policy.md 5). */

static void write_mark(struct core *core)
{
	struct record mark = { 0 };

	if (!catalog_log_mark(&core->catalog->log, &mark))
		return;
	core->catalog->log.marked = true;
	pods_log_other(core, &mark);
}

/* ---- the file */

static struct record *begin_store(struct core *core, size_t n, bool replace)
{
	struct catalog_log *log = &core->catalog->log;
	struct record *records = out_alloc(&core->out, n * sizeof(*records));
	struct action *action = out_add(&core->out, ACTION_STORE);

	action->store.file = STORE_POLICY;
	action->store.tag = CATALOG_TAG | ++log->n_stores;
	action->store.replace = replace;
	action->store.n = n;
	action->store.records = records;
	if (replace)
		log->replace_tag = action->store.tag;
	return records;
}

/* As the catalog has it, which may be shortened. A later part of the request may replace that. */
static const struct object *copy_for_log(struct core *core, const struct object *named)
{
	const struct object *kept =
		policies_find(core->policies, named->type, named->ns, named->name);
	struct arena *arena = &core->out.arena;
	struct object copy = {
		.type = named->type,
		.ns = arena_strdup(arena, named->ns),
		.name = arena_strdup(arena, named->name),
		.gone = !kept,
	};

	if (kept && kept->source.len > 0)
		copy.source =
			(struct bytes){ arena_memdup(arena, kept->source.data, kept->source.len),
					kept->source.len };
	return arena_memdup(arena, &copy, sizeof(copy));
}

void catalog_log_changes(struct core *core, size_t n, const struct object *objects)
{
	struct catalog_log *log = &core->catalog->log;
	struct record *records;

	if (n == 0)
		return;
	for (size_t i = 0; i < n; i++)
		log->appended += objects[i].source.len + RECORD_BYTES;
	log->due |= !core->catalog->complete || log->appended > APPENDED_MAX;
	if (log->due)
		return;
	records = begin_store(core, n, false);
	for (size_t i = 0; i < n; i++) {
		records[i].type = RECORD_OBJECT;
		records[i].object = copy_for_log(core, &objects[i]);
	}
}

void catalog_log_enforces(struct core *core, bool enforces)
{
	struct catalog_log *log = &core->catalog->log;

	if (log->enforces == enforces)
		return;
	log->enforces = enforces;
	log->marked = log->due = true;
	write_mark(core);
}

/* No object changes in the rest of the step, so the records borrow them. */
static void replace_log(struct core *core)
{
	struct catalog_log *log = &core->catalog->log;
	size_t n = policies_count(core->policies, OBJECT_NAMESPACE) +
		   policies_count(core->policies, OBJECT_POLICY);
	struct record *record = begin_store(core, n + 1, true);

	for (enum object_type type = OBJECT_NAMESPACE; type <= OBJECT_POLICY; type++)
		for (size_t i = 0; i < policies_count(core->policies, type); i++, record++) {
			record->type = RECORD_OBJECT;
			record->object = policies_at(core->policies, type, i);
		}
	record->type = RECORD_POLICY;
	record->policy = (struct record_policy){ log->enforces, true };
	log->due = false;
	log->appended = 0;
}

void catalog_log_stored(struct core *core, uint64_t tag, int error, const char *text)
{
	struct catalog_log *log = &core->catalog->log;
	bool replaced = tag == log->replace_tag, was_stale = log->stale;

	if (replaced)
		log->replace_tag = 0;
	if (error) {
		text_line(log->trouble, "%s", text);
		log->stale = log->due = true;
		log->retry_at = instant_add_ms(core->out.now, CATALOG_RETRY_MS);
	} else if (replaced) {
		log->trouble[0] = '\0';
		log->stale = false;
	}
	if (log->stale == was_stale)
		return;
	if (error)
		out_trace(&core->out, TRACE_ERR,
			  "%s -> policies act without it; retrying every %d s", text,
			  CATALOG_RETRY_MS / 1000);
	write_mark(core);
}

/* One replacement at a time: a slow disk must not collect copies of the catalog. */
struct instant catalog_log_deadline(const struct core *core)
{
	const struct catalog_log *log = &core->catalog->log;

	return log->due && core->catalog->complete && !log->replace_tag ? log->retry_at
									: instant_never();
}

void catalog_log_run(struct core *core)
{
	if (instant_reached(core->out.now, catalog_log_deadline(core)))
		replace_log(core);
}
