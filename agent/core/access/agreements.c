/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps what this node's own root has agreed to offer (docs/internals/access.md). A manager can
 * write any entry into the ledger, and may be stolen. An entry that opens this host, its LAN or its
 * line therefore takes effect only as far as its clauses are in agreed.log, which no other node can
 * change. An agreement ends when its clause leaves the ledger, so that nobody can revive it.
 *
 * The same file remembers which scopes have an exit. Their pods are thus confined even if the host
 * boots without a ledger.
 */
#include "core/access/private.h"

#include <assert.h>
#include <stdlib.h>

#include "core/api/mutants.h"

enum { RETRY_MS = 5000 };

/* ---- the sorted list of clauses */

static size_t place_of(const struct agreements *all, const struct clause *clause)
{
	return VEC_LOWER_BOUND(all->n, i, memcmp(&all->clauses[i], clause, sizeof(*clause)) < 0);
}

static bool is_agreed(const void *arg, const struct clause *clause)
{
	const struct agreements *all = arg;
	size_t at = place_of(all, clause);

	return at < all->n && memcmp(&all->clauses[at], clause, sizeof(*clause)) == 0;
}

static void set_clause(struct agreements *all, const struct clause *clause, bool agrees)
{
	size_t at = place_of(all, clause);

	if (is_agreed(all, clause) == agrees)
		return;
	if (agrees)
		*VEC_INSERT(all->clauses, all->n, all->cap, at) = *clause;
	else
		VEC_REMOVE(all->clauses, all->n, at);
}

/* ---- what takes effect */

static bool needs_agreement(const struct access_ctx *ctx, const struct access_entry *entry)
{
	return RULE(offer_needs_agreement, config_is_standalone(ctx->settings)) &&
	       entries_is_offer_of(entry, &ctx->settings->uid);
}

struct access_entry agreements_narrow(const struct access_ctx *ctx,
				      const struct access_entry *entry)
{
	struct access_entry narrowed = *entry;

	if (needs_agreement(ctx, entry))
		(void)entries_keep_clauses(&narrowed, is_agreed, &ctx->agreements);
	return narrowed;
}

bool agreements_allow(const struct access_ctx *ctx, const struct access_entry *entry)
{
	struct access_entry narrowed = *entry;

	return !needs_agreement(ctx, entry) ||
	       entries_keep_clauses(&narrowed, is_agreed, &ctx->agreements);
}

/* ---- what waits */

static bool has_id(const uint32_t *ids, size_t n, uint32_t id)
{
	for (size_t i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
}

static bool find_open_clause(const struct access_ctx *ctx, const struct access_entry *entry,
			     uint32_t *ret)
{
	struct clause clauses[ENTRY_CLAUSES_MAX];
	size_t n = needs_agreement(ctx, entry) ? entries_list_clauses(entry, clauses) : 0;

	for (size_t i = 0; i < n; i++)
		if (!is_agreed(&ctx->agreements, &clauses[i])) {
			*ret = clause_id(&clauses[i]);
			return true;
		}
	return false;
}

/* weftctl agrees just after the ledger shows its entry, so on a manager most entries wait for a
 * moment, and are no event. */
static void announce_waiting(struct access_ctx *ctx)
{
	bool is_manager = managers_allow(&ctx->view->config, &ctx->settings->uid);
	struct agreements *all = &ctx->agreements;
	uint32_t waiting[WAITING_OFFERS_MAX] = { 0 }, id;
	size_t n = 0;

	FOR_EACH_ENTRY (entry, &ctx->view->config) {
		if (n == WAITING_OFFERS_MAX || !find_open_clause(ctx, entry, &id) ||
		    has_id(waiting, n, id))
			continue;
		waiting[n++] = id;
		if (!is_manager && !has_id(all->waiting, all->n_waiting, id))
			out_event(
				ctx->out, TRACE_WARN,
				"a manager has asked %s for the %s -> waiting for 'weftctl agree'",
				ctx->settings->name, entries_title(TEXT_BUF(ENTRY), entry));
	}
	if (n == all->n_waiting && memcmp(waiting, all->waiting, sizeof(waiting)) == 0)
		return;
	all->n_waiting = n;
	memcpy(all->waiting, waiting, sizeof(waiting));
	gossip_self_changed(ctx->route->member);
}

bool agreements_are_awaited(const struct access_ctx *ctx, const struct access_entry *entry,
			    const struct uid *node, uint32_t *ret_clause)
{
	const struct member *member = members_by_uid(&ctx->route->member->members, node);
	struct clause clauses[ENTRY_CLAUSES_MAX];
	struct member_body body;
	uint32_t id = 0;
	bool waits = false;
	SCOPED_ARENA(arena);

	if (uid_eq(node, &ctx->settings->uid)) {
		waits = find_open_clause(ctx, entry, &id);
	} else if (member && entries_is_offer_of(entry, node)) {
		gossip_whole_body(ctx->route->member, member, &arena, &body);
		for (size_t i = entries_list_clauses(entry, clauses); !waits && i-- > 0;)
			waits = has_id(body.waiting, body.n_waiting, id = clause_id(&clauses[i]));
	}
	if (ret_clause)
		*ret_clause = id;
	return waits;
}

/* ---- following the ledger */

/* After a reboot, our copy of the ledger may be older than agreed.log. */
static bool is_ledger_behind(const struct access_ctx *ctx)
{
	const struct record_agreed *record = &ctx->agreements.record;

	return uuid_eq(&record->cluster, &ctx->view->config.cluster) &&
	       RULE(old_ledger_undoes_nothing, ctx->view->config.changed < record->version);
}

static void note_change(struct access_ctx *ctx)
{
	struct agreements *all = &ctx->agreements;

	if (!is_ledger_behind(ctx)) {
		all->record.cluster = ctx->view->config.cluster;
		all->record.version = ctx->view->config.changed;
	}
	all->is_unsaved = true;
}

static void drop_lapsed(struct access_ctx *ctx)
{
	struct agreements *all = &ctx->agreements, kept = { 0 };
	struct clause clauses[ENTRY_CLAUSES_MAX];

	FOR_EACH_ENTRY (entry, &ctx->view->config) {
		size_t n = needs_agreement(ctx, entry) ? entries_list_clauses(entry, clauses) : 0;

		for (size_t i = 0; i < n; i++)
			set_clause(&kept, &clauses[i], is_agreed(all, &clauses[i]));
	}
	if (kept.n != all->n)
		note_change(ctx);
	free(all->clauses);
	all->clauses = kept.clauses;
	all->n = kept.n;
	all->cap = kept.cap;
}

/* This is the one way in which a manager opens a home without its root. */
static void announce_unconfined(struct access_ctx *ctx, const char *old,
				const struct access_entry *exit)
{
	for (struct access_entry one = { ACCESS_EXIT }; access_next_scope(&old, one.scopes);)
		if (!exit || !entries_share_scope(exit, &one))
			out_event(ctx->out, TRACE_WARN,
				  "%s has lost its exit -> its pods reach their host and LAN",
				  one.scopes);
}

static void remember_exit(struct access_ctx *ctx)
{
	const struct access_entry *exit = front_exit(ctx);
	const char *scopes = exit ? exit->scopes : "";
	char *saved = ctx->agreements.record.exit_scopes;

	if (strcmp(saved, scopes) == 0)
		return;
	announce_unconfined(ctx, saved, exit);
	memcpy(saved, scopes, strlen(scopes) + 1);
	note_change(ctx);
}

void agreements_follow(struct access_ctx *ctx)
{
	if (ctx->want.serial > 0 && ctx->config_version == ctx->view->config.changed &&
	    !ctx->agreements.has_changed)
		return;
	ctx->agreements.has_changed = false;
	if (!is_ledger_behind(ctx)) {
		STEP(agreements_lapse, drop_lapsed(ctx));
		remember_exit(ctx);
	}
	announce_waiting(ctx);
}

/* ---- weftctl agree */

/* The request has the entry as root has typed or seen it. The ledger's may be wider by now. */
void agreements_requested(struct access_ctx *ctx, const struct request *request)
{
	const struct access_change *change = &request->command->access;
	struct agreements *all = &ctx->agreements;
	struct clause clauses[ENTRY_CLAUSES_MAX];
	size_t n = needs_agreement(ctx, &change->entry)
			   ? entries_list_clauses(&change->entry, clauses)
			   : 0;

	if (n == 0)
		return answer_done(ctx->node, request->client);
	if (all->client)
		return answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER, "try again",
				     "another agreement is being saved");
	for (size_t i = 0; i < n; i++)
		set_clause(all, &clauses[i],
			   !change->removes &&
				   entries_have_clause(&ctx->view->config, &ctx->settings->uid,
						       &clauses[i]));
	note_change(ctx);
	all->has_changed = true;
	all->save_at = ctx->out->now;
	all->client = request->client;
	out_log(ctx->out, TRACE_AUDIT, "root has %s the %s",
		change->removes ? "withdrawn" : "agreed to",
		entries_title(TEXT_BUF(ENTRY), &change->entry));
}

void agreements_client_gone(struct access_ctx *ctx, uint32_t client)
{
	if (ctx->agreements.client == client)
		ctx->agreements.client = 0;
}

/* ---- agreed.log */

void agreements_load_record(struct access_ctx *ctx, const struct record_agreed *record)
{
	struct agreements *all = &ctx->agreements;

	all->record = *record;
	all->n = 0;
	for (size_t i = 0; i < record->n; i++)
		set_clause(all, &record->clauses[i], true);
}

struct instant agreements_deadline(const struct access_ctx *ctx)
{
	const struct agreements *all = &ctx->agreements;

	return all->is_unsaved && !all->is_writing ? all->save_at : instant_never();
}

void agreements_save(struct access_ctx *ctx)
{
	struct agreements *all = &ctx->agreements;
	struct record record = { .type = RECORD_AGREED };

	if (!instant_reached(ctx->out->now, agreements_deadline(ctx)))
		return;
	assert(all->n <= AGREED_MAX);
	record.agreed = all->record;
	record.agreed.n = all->n;
	record.agreed.clauses =
		arena_memdup(&ctx->out->arena, all->clauses, all->n * sizeof(*all->clauses));
	*out_store(ctx->out, STORE_AGREED, AGREEMENTS_TAG, true, 1) = record;
	all->is_unsaved = false;
	all->is_writing = true;
}

void agreements_stored(struct access_ctx *ctx, int error, const char *text)
{
	struct agreements *all = &ctx->agreements;

	all->is_writing = false;
	if (error) {
		out_log(ctx->out, TRACE_ERR, "%s -> retrying in %d s", text, RETRY_MS / 1000);
		all->is_unsaved = true;
		all->save_at = instant_add_ms(ctx->out->now, RETRY_MS);
	}
	if (!all->client || (all->is_unsaved && !error))
		return;
	if (error)
		answer_refuse(ctx->node, all->client, ANSWER_FAILED,
			      "make room on the disk before weftd restarts",
			      "this is in effect, but not saved: %s", text);
	else
		answer_done(ctx->node, all->client);
	all->client = 0;
}
