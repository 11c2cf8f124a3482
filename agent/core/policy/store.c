/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores all namespaces and policies, and tracks whether they are complete and up to date
 * (policy.md 4). They come from weft-kube, the ledger or policy.log. A list takes effect only once
 * it is complete, because a policy that isolates a pod must not apply before the policy that allows
 * its traffic.
 *
 * weft-kube sends each list of objects in several parts. policy.log is this node's copy on disk,
 * which it reads after a restart.
 */
#include "core/policy/private.h"

static void drop_arriving(struct policy_store_list *list)
{
	acl_free(list->aside);
	list->aside = NULL;
	list->arriving = 0;
}

void policy_store_done(struct policy_store *store)
{
	drop_arriving(&store->lists[OBJECT_NAMESPACE]);
	drop_arriving(&store->lists[OBJECT_POLICY]);
}

void policy_store_start(struct policy_ctx *ctx, const struct start *start)
{
	struct policy_store *store = &ctx->store;
	bool may_have_had_policies;

	acl_expect_namespaces(ctx->policies, ctx->settings->k8s);
	/* If the kernel has policy rules, this node was enforcing policies, whatever our files say.
	 * The files can be lost while pods keep running. */
	if (start->found_filter)
		policy_store_log_enforces(ctx, true);
	may_have_had_policies = start->store_lost[STORE_POLICY] || store->log.enforces ||
				ctx->node->floor.policies_in;
	/* Without Kubernetes, a node that shows no sign of ever having had policies treats its
	 * empty set as complete. It can then start pods without waiting for the ledger. */
	if (!ctx->settings->k8s && !may_have_had_policies)
		store->complete = true;
	if (RULE(stale_log_is_incomplete, store->log.stale))
		store->complete = false;
}

static const char *name_of(struct policy_ctx *ctx, const struct object *object)
{
	if (object->type == OBJECT_NAMESPACE)
		return out_text(ctx->out, "namespace %s", object->name);
	return out_text(ctx->out, "%s/%s", policy_scope(object), object->name);
}

const char *policy_store_trouble(struct policy_ctx *ctx, const struct policies *policies)
{
	for (enum object_type type = OBJECT_NAMESPACE; type <= OBJECT_POLICY; type++)
		for (size_t i = 0; i < acl_count(policies, type); i++) {
			const struct object *object = acl_at(policies, type, i);

			if (object->trouble[0])
				return out_text(ctx->out, "%s: %s", name_of(ctx, object),
						object->trouble);
		}
	return NULL;
}

/*
 * policy.log holds a full snapshot followed by individual changes. Enforcement never waits for it
 * to be written. After a failed write, a mark in /run tells the next process not to trust the file.
 */

enum { APPENDED_MAX = 4 << 20, RECORD_BYTES = 512 /* at most, excluding the object's JSON */ };

void policy_store_log_load_record(struct policy_ctx *ctx, const struct record *record)
{
	struct policy_store_log *log = &ctx->store.log;

	if (record->type == RECORD_OBJECT) {
		(void)acl_put(ctx->policies, record->object);
		if (ctx->store.complete)
			log->appended += record->object->source.len + RECORD_BYTES;
	} else if (record->type == RECORD_POLICY_MARK) {
		ctx->ipam->pods.log_records++;
		log->marked = true;
		log->enforces = record->policy.enforces;
		log->stale = !record->policy.complete;
	} else {
		ctx->store.complete = record->policy.complete;
		if (!log->marked)
			log->enforces = record->policy.enforces;
	}
}

/* ---- the mark in /run, which says whether we enforce policies and whether policy.log is
 * current */

static void write_mark(struct policy_ctx *ctx)
{
	struct record mark = { 0 };

	if (!policy_store_log_mark(&ctx->store.log, &mark))
		return;
	ctx->store.log.marked = true;
	*pods_log_append(ctx->ipam, mark.type, 0) = mark;
}

/* ---- writing policy.log */

static struct record *begin_store(struct policy_ctx *ctx, size_t n, bool replace)
{
	struct policy_store_log *log = &ctx->store.log;
	uint64_t tag = POLICY_STORE_TAG | ++log->n_stores;

	if (replace)
		log->replace_tag = tag;
	return out_store(ctx->out, STORE_POLICY, tag, replace, n);
}

/* Copies the stored version of an object for writing to policy.log. A pointer would not be safe,
 * because a later part of the same request may replace the object before it is written. */
static const struct object *copy_for_log(struct policy_ctx *ctx, const struct object *named)
{
	const struct object *kept = acl_find(ctx->policies, named->type, named->ns, named->name);
	struct arena *arena = &ctx->out->arena;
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

/* Appends the current state of these changed objects to the log. */
static void policy_store_log_changes(struct policy_ctx *ctx, size_t n, const struct object *objects)
{
	struct policy_store_log *log = &ctx->store.log;
	struct record *records;

	if (n == 0)
		return;
	for (size_t i = 0; i < n; i++)
		log->appended += objects[i].source.len + RECORD_BYTES;
	if (!ctx->store.complete || log->appended > APPENDED_MAX)
		log->due = true;
	if (log->due)
		return;
	records = begin_store(ctx, n, false);
	for (size_t i = 0; i < n; i++) {
		records[i].type = RECORD_OBJECT;
		records[i].object = copy_for_log(ctx, &objects[i]);
	}
}

void policy_store_log_enforces(struct policy_ctx *ctx, bool enforces)
{
	struct policy_store_log *log = &ctx->store.log;

	if (log->enforces == enforces)
		return;
	log->enforces = enforces;
	log->marked = log->due = true;
	write_mark(ctx);
}

/* Rewrites policy.log as a full snapshot. No object changes while the rest of this event is
 * handled, so the records can point to the objects without copying them. */
static void replace_log(struct policy_ctx *ctx)
{
	struct policy_store_log *log = &ctx->store.log;
	size_t n = acl_count(ctx->policies, OBJECT_NAMESPACE) +
		   acl_count(ctx->policies, OBJECT_POLICY);
	struct record *record = begin_store(ctx, n + 1, true);

	for (enum object_type type = OBJECT_NAMESPACE; type <= OBJECT_POLICY; type++)
		for (size_t i = 0; i < acl_count(ctx->policies, type); i++, record++) {
			record->type = RECORD_OBJECT;
			record->object = acl_at(ctx->policies, type, i);
		}
	record->type = RECORD_POLICY;
	record->policy = (struct record_policy){ log->enforces, true };
	log->due = false;
	log->appended = 0;
}

void policy_store_log_stored(struct policy_ctx *ctx, uint64_t tag, int error, const char *text)
{
	struct policy_store_log *log = &ctx->store.log;
	bool replaced = tag == log->replace_tag, was_stale = log->stale;

	if (replaced)
		log->replace_tag = 0;
	if (error) {
		text_line(log->trouble, "%s", text);
		log->stale = log->due = true;
		log->retry_at = instant_add_ms(ctx->out->now, POLICY_STORE_RETRY_MS);
	} else if (replaced) {
		log->trouble[0] = '\0';
		log->stale = false;
	}
	if (log->stale == was_stale)
		return;
	if (error)
		out_log(ctx->out, TRACE_ERR,
			"%s -> policies are enforced but not saved; retrying every %d s", text,
			POLICY_STORE_RETRY_MS / 1000);
	write_mark(ctx);
}

/* Returns when policy.log is next due to be rewritten. Only one rewrite runs at a time, so that
 * copies of all policies do not queue up for a slow disk. */
struct instant policy_store_log_deadline(const struct policy_ctx *ctx)
{
	const struct policy_store_log *log = &ctx->store.log;

	return log->due && ctx->store.complete && !log->replace_tag ? log->retry_at
								    : instant_never();
}

void policy_store_log_run(struct policy_ctx *ctx)
{
	if (instant_reached(ctx->out->now, policy_store_log_deadline(ctx)))
		replace_log(ctx);
}

/* ---- applying changes to the stored namespaces and policies */

/* Returns false if nothing has changed. */
static bool put_object(struct policy_ctx *ctx, const struct object *object)
{
	const struct object *old = acl_find(ctx->policies, object->type, object->ns, object->name);

	if (object->gone ? !old : old && bytes_equal(old->source, object->source))
		return false;
	if (!object->gone && object->trouble[0])
		out_log(ctx->out, TRACE_WARN, "%s: %s -> that part allows nothing",
			name_of(ctx, object), object->trouble);
	return acl_put(ctx->policies, object);
}

/* Replaces our objects of this type with those in `from`. Obsolete objects are removed first, to
 * make room for the new ones. */
static void copy_list(struct policy_ctx *ctx, const struct policies *from, enum object_type type)
{
	bool *due = &ctx->store.log.due;

	for (size_t i = acl_count(ctx->policies, type); i-- > 0;) {
		const struct object *old = acl_at(ctx->policies, type, i);

		if (!acl_find(from, type, old->ns, old->name))
			*due |= put_object(ctx, &(struct object){
							.type = type,
							.ns = out_text(ctx->out, "%s", old->ns),
							.name = out_text(ctx->out, "%s", old->name),
							.gone = true,
						});
	}
	for (size_t i = 0; i < acl_count(from, type); i++)
		if (put_object(ctx, acl_at(from, type, i)))
			*due = true;
}

/* ---- receiving namespaces and policies from weft-kube */

static void complete_list(struct policy_ctx *ctx, enum object_type type)
{
	struct policy_store *store = &ctx->store;
	struct policy_store_list *list = &store->lists[type];

	copy_list(ctx, list->aside, type);
	list->whole = list->arriving;
	drop_arriving(list);
	if (policy_store_is_fresh(ctx) && !store->complete)
		store->complete = store->log.due = true;
}

static void change_list(struct policy_ctx *ctx, const struct object_list *news)
{
	struct object *changed = out_alloc(ctx->out, news->n * sizeof(*changed));
	size_t n = 0;

	for (size_t i = 0; i < news->n; i++)
		if (put_object(ctx, &news->objects[i]))
			changed[n++] = news->objects[i];
	policy_store_log_changes(ctx, n, changed);
}

/* Handles one part of a list, or later changes to a complete list. If the agent restarted in the
 * middle of a list, we have missed its first part and cannot complete it. We ignore the remaining
 * parts, and weft-kube sends the list again. */
static void follow_list(struct policy_ctx *ctx, const struct object_list *news)
{
	struct policy_store_list *list = &ctx->store.lists[news->type];

	if (news->first) {
		drop_arriving(list);
		list->arriving = news->list;
		list->aside = acl_new();
	}
	if (news->list == list->arriving) {
		for (size_t i = 0; i < news->n; i++)
			(void)acl_put(list->aside, &news->objects[i]);
		if (GUARD(list_is_whole, news->last))
			complete_list(ctx, news->type);
	} else if (news->list == list->whole) {
		change_list(ctx, news);
	}
}

void policy_store_update(struct policy_ctx *ctx, const struct k8s_news *news)
{
	ctx->store.stale = news->stale_ms > 0;
	ctx->store.stale_since = instant_add_ms(ctx->out->now, -(int64_t)news->stale_ms);
	for (size_t i = 0; i < news->n_lists; i++)
		if (news->lists[i].type != OBJECT_POD && news->lists[i].list != 0)
			follow_list(ctx, &news->lists[i]);
}

/* ---- reading namespaces and policies from the ledger */

static const char *collect_load(struct policy_ctx *ctx, const struct load_request *load,
				struct policies *aside)
{
	for (size_t i = 0; i < load->n; i++) {
		const struct object *object = &load->objects[i];

		if (acl_find(aside, object->type, object->ns, object->name))
			return out_text(ctx->out, "%s is defined twice", name_of(ctx, object));
		if (!acl_put(aside, object))
			return "there are too many namespaces";
		if (object->type == OBJECT_POLICY && !acl_policy_can_fit(object))
			return out_text(ctx->out, "%s has too many peers or ports",
					name_of(ctx, object));
	}
	return policy_store_trouble(ctx, aside);
}

const char *policy_store_check(struct policy_ctx *ctx, const struct load_request *load)
{
	struct policies *aside = acl_new();
	const char *why_not = collect_load(ctx, load, aside);

	acl_free(aside);
	return why_not;
}

/* Unpacks and installs the ledger's policies. If that fails, running pods keep their rules, and no
 * new pod can start. */
static void install_packed(struct policy_ctx *ctx, struct bytes packed)
{
	struct policy_store *store = &ctx->store;
	struct policies *aside = acl_new();
	struct load_request load = { 0 };
	SCOPED_ARENA(arena);

	if (!store->complete)
		store->log.due = true;
	store->complete =
		(packed.len == 0 || ctx->settings->unpack_policies(packed, &arena, &load)) &&
		!collect_load(ctx, &load, aside);
	if (store->complete) {
		copy_list(ctx, aside, OBJECT_NAMESPACE);
		copy_list(ctx, aside, OBJECT_POLICY);
		store->log.retry_at = ctx->out->now;
	} else {
		out_log(ctx->out, TRACE_ERR, "the ledger's policies cannot be read -> no new pods");
	}
	if (store->complete && store->log.due)
		out_log(ctx->out, TRACE_INFO, "the ledger has new network policies -> now %zu",
			acl_count(ctx->policies, OBJECT_POLICY));
	acl_free(aside);
}

void policy_store_follow(struct policy_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;

	if (ctx->settings->k8s || config->changed == ctx->store.followed ||
	    RULE(policies_stay, config->policies_in < ctx->node->floor.policies_in))
		return;
	ctx->store.followed = config->changed;
	install_packed(ctx, config->policies);
}

/* ---- whether the policies are up to date */

bool policy_store_is_fresh(const struct policy_ctx *ctx)
{
	const struct policy_store *store = &ctx->store;

	if (!ctx->settings->k8s)
		return store->complete;
	return store->lists[OBJECT_NAMESPACE].whole && store->lists[OBJECT_POLICY].whole;
}

bool policy_store_is_usable(const struct policy_ctx *ctx)
{
	return policy_store_is_fresh(ctx) ||
	       (ctx->store.complete && GUARD(disk_is_last_resort, policy_store_away_ms(ctx) > 0));
}

int64_t policy_store_away_ms(const struct policy_ctx *ctx)
{
	const struct policy_store *store = &ctx->store;
	int64_t stale_ms = store->stale ? instant_diff_ms(ctx->out->now, store->stale_since) : 0;
	int64_t silent_ms = k8s_silent_ms(ctx->node);

	if (stale_ms >= POLICY_STORE_AWAY_MS)
		return stale_ms;
	return ctx->settings->k8s && silent_ms >= K8S_SILENCE_MS ? silent_ms : 0;
}
