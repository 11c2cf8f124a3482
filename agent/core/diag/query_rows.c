/* SPDX-License-Identifier: Apache-2.0 */
/* The answers that the asker keeps, and the report that it makes of them. */
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/diag/private.h"

enum { DECODED_MAX = 256 << 10, NO_ROW = UINT16_MAX };

static size_t place_in_store(const struct survey_store *store, const struct uid *uid)
{
	return VEC_LOWER_BOUND(store->n, i, uid_cmp(&store->items[i].uid, uid) < 0);
}

struct survey_kept *survey_store_find(const struct survey_store *store, const struct uid *uid)
{
	size_t at = place_in_store(store, uid);

	return at < store->n && uid_eq(&store->items[at].uid, uid) ? &store->items[at] : NULL;
}

void survey_store_put(struct survey_store *store, struct survey_kept kept)
{
	const struct survey_kept *old = survey_store_find(store, &kept.uid);
	size_t at = place_in_store(store, &kept.uid);

	if (old)
		bytes_free(old->body);
	else
		store->items =
			vec_open_gap(store->items, &store->cap, store->n++, at, sizeof(kept));
	kept.body.data = kept.body.len ? xmemdup(kept.body.data, kept.body.len) : NULL;
	store->items[at] = kept;
}

void survey_store_done(struct survey_store *store)
{
	for (size_t i = 0; i < store->n; i++)
		bytes_free(store->items[i].body);
	free(store->items);
	*store = (struct survey_store){ 0 };
}

/* ---- the report */

struct survey_row survey_row_of(struct core *core, const struct uid *uid)
{
	const struct member *member = members_by_uid(&core->members, uid);
	struct survey_row row = {
		.name = core->settings.name,
		.liveness = "this node",
		.liveness_ms = (uint64_t)instant_diff_ms(core->out.now, core->started_at),
		.version = core->settings.facts.agent_version,
		.underlay = core_address(core),
	};
	struct member_body body;

	if (uid_eq(uid, &core->settings.uid))
		return row;
	row.name = core_name_of(core, uid);
	row.liveness = "not heard of";
	row.version = "";
	row.underlay = (struct ip){ 0 };
	if (!member)
		return row;
	gossip_body(core, member, &body);
	row.liveness = accusations_word(accusations_liveness(core, member, core->out.now));
	row.liveness_ms = (uint64_t)instant_diff_ms(core->out.now, member->since);
	row.version = out_text(&core->out, "%s", body.facts.agent_version);
	row.underlay = body.vtep_ip;
	return row;
}

/* While a report is made. */
struct rows_index {
	uint16_t *row_of_peer; /* by position in the view; NO_ROW: it has none */
	uint16_t *named_by;    /* by row: one more than the last row that had a path to it */
};

static size_t row_of_address(const struct core *core, const struct rows_index *index, uint32_t ip)
{
	const struct ledger *view = &core->view;
	uint32_t block = (ip - view->config.range.ip) / BLOCK_SIZE;
	const struct peer_row *owner;

	if (block >= view->n_blocks || view->blocks[block].state != BLOCK_OWNED)
		return NO_ROW;
	owner = ledger_peer_by_uid(view, &view->blocks[block].owner);
	return owner ? index->row_of_peer[owner - view->peers] : NO_ROW;
}

static const char *copy_text(struct core *core, const char *text)
{
	return *text ? out_text(&core->out, "%s", text) : "";
}

/* A node has one path to each other row, however many it lists. */
static const struct survey_facts *copy_facts(struct core *core, struct rows_index *index,
					     size_t row, const struct survey_facts *from)
{
	struct survey_facts *to = out_alloc(&core->out, sizeof(*to));

	*to = *from;
	to->state = copy_text(core, from->state);
	to->fault = copy_text(core, from->fault);
	to->detail = copy_text(core, from->detail);
	to->warning = copy_text(core, from->warning);
	to->events = out_alloc(&core->out, from->n_events * sizeof(*to->events));
	for (size_t i = 0; i < from->n_events; i++) {
		to->events[i] = from->events[i];
		to->events[i].text = copy_text(core, from->events[i].text);
	}
	to->paths = out_alloc(&core->out, from->n_paths * sizeof(*to->paths));
	to->n_paths = 0;
	for (size_t i = 0; i < from->n_paths; i++) {
		size_t peer = row_of_address(core, index, from->paths[i].peer);

		if (peer == NO_ROW || peer == row || index->named_by[peer] == row + 1)
			continue;
		index->named_by[peer] = (uint16_t)(row + 1);
		to->paths[to->n_paths] = from->paths[i];
		to->paths[to->n_paths++].peer = (uint32_t)peer;
	}
	return to;
}

/* An answer that cannot be read counts as none. */
static void add_answer(struct core *core, struct rows_index *index, struct survey_report *report,
		       size_t row, const struct survey_kept *kept)
{
	struct survey_facts facts;
	struct arena arena;

	arena_init(&arena, DECODED_MAX);
	if (core->settings.survey_codec->decode(kept->body, &arena, &facts, NULL)) {
		survey_trim(&facts, survey_budget(core));
		report->rows[row].facts = copy_facts(core, index, row, &facts);
		report->rows[row].age_ms = (uint64_t)instant_diff_ms(core->out.now, kept->at);
	}
	arena_done(&arena);
}

static bool is_isolated(const struct core *core)
{
	if (!gossip_row(core, &core->settings.uid))
		return true;
	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->state == LINK_UP &&
		    gossip_row(core, &core->links.items[i]->uid))
			return false;
	return core->view.n_attached > 1;
}

static bool is_asked_for(const struct survey_request *asked, size_t row)
{
	return asked->n_rows == 0 ||
	       (row >= asked->first_row && row - asked->first_row < asked->n_rows);
}

static bool is_shown(const struct core *core, const struct survey_kept *kept, uint64_t number,
		     struct instant since)
{
	const struct member *member = members_by_uid(&core->members, &kept->uid);

	if (number)
		return kept->number == number;
	return member && !member->accusation && !instant_after(since, kept->at);
}

struct survey_report *survey_rows(struct core *core, const struct survey_request *asked,
				  const struct survey_facts *own, const struct survey_store *store,
				  uint64_t number, struct instant since)
{
	struct survey_report *report = out_alloc(&core->out, sizeof(*report));
	const struct ledger *view = &core->view;
	size_t most = store ? view->n_peers + 1 : 1;
	struct rows_index index = { out_alloc(&core->out, view->n_peers * sizeof(uint16_t)),
				    out_alloc(&core->out, most * sizeof(uint16_t)) };

	report->rows = out_alloc(&core->out, most * sizeof(*report->rows));
	report->rows[report->n_rows++] = survey_row_of(core, &core->settings.uid);
	report->sampled = paths_are_sampled(core);
	report->isolated = is_isolated(core);
	for (size_t i = 0; i < view->n_peers; i++) {
		const struct peer_row *peer = &view->peers[view->by_name[i]];
		uint16_t *row = &index.row_of_peer[view->by_name[i]];

		*row = uid_eq(&peer->uid, &core->settings.uid) ? 0 : NO_ROW;
		if (*row == 0 || !store || peer->status != PEER_ATTACHED)
			continue;
		*row = (uint16_t)report->n_rows++;
		report->rows[*row] = is_asked_for(asked, *row)
					     ? survey_row_of(core, &peer->uid)
					     : (struct survey_row){ .name = peer->name };
	}
	report->rows[0].facts = copy_facts(core, &index, 0, own);
	for (size_t i = 0; store && i < store->n; i++) {
		const struct survey_kept *kept = &store->items[i];
		const struct peer_row *peer = gossip_row(core, &kept->uid);
		size_t row = peer ? index.row_of_peer[peer - view->peers] : NO_ROW;

		if (peer && is_asked_for(asked, row) && is_shown(core, kept, number, since))
			add_answer(core, &index, report, row, kept);
	}
	return report;
}
