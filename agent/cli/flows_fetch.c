/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Downloads every node's recording of flows, and combines them into one list. Recordings arrive in
 * chunks: each request fetches the chunk at one offset from all nodes.
 */
#include "cli/flows.h"

#include <stdlib.h>
#include <sys/param.h>

#include "cni-shim/talk.h"
#include "wire/peer/peer.h"

enum { ATTEMPTS = 3, ATTEMPT_MS = 120000 };

struct download {
	char *node;
	uint8_t *data; /* the node's encoded recording, or NULL if the download failed */
	uint32_t len, total, checksum;
};

struct downloads {
	size_t n;
	struct download *items;
	bool needs_retry; /* a chunk was missing, or the recording changed during the download */
};

static const Weft__Local__Query *ask_from(const struct call *call, uint32_t offset)
{
	Weft__Local__QueryAsk ask = WEFT__LOCAL__QUERY_ASK__INIT;

	ask.topic = WEFT__LOCAL__QUERY_ASK__TOPIC__FLOWS;
	ask.offset = offset;
	return client_ask(call, REQUEST(QUERY, .query = &ask), CLIENT_QUERY_MS)->query;
}

static const Weft__Local__RecordingPart *part_of(const Weft__Local__Query *query, const char *node)
{
	for (size_t i = 0; i < query->n_nodes; i++)
		if (strcmp(query->nodes[i]->name, node) == 0)
			return query->nodes[i]->flows;
	return NULL;
}

static bool append(struct download *to, uint32_t offset, const Weft__Local__RecordingPart *part)
{
	size_t left = to->total - offset;

	if (!part || part->checksum != to->checksum || part->bytes.len > left ||
	    part->bytes.len == 0)
		return false;
	memcpy(to->data + offset, part->bytes.data, part->bytes.len);
	to->len = offset + (uint32_t)part->bytes.len;
	return true;
}

/* Appends each node's chunk to its download. Returns the next offset to request, or 0 if nothing is
 * left. */
static uint32_t take_parts(struct downloads *all, const Weft__Local__Query *query, uint32_t offset)
{
	uint32_t next = 0;

	for (struct download *one = all->items; one < all->items + all->n; one++) {
		if (!one->data || one->len == one->total)
			continue;
		if (!append(one, offset, part_of(query, one->node))) {
			one->data = NULL;
			all->needs_retry = true;
		} else if (one->len < one->total && (next == 0 || one->len < next)) {
			next = one->len;
		}
	}
	return next;
}

static struct downloads download_all(const struct call *call)
{
	int64_t end_ms = talk_now_ms() + ATTEMPT_MS;
	const Weft__Local__Query *query = ask_from(call, 0);
	struct downloads all = { query->n_nodes,
				 arena_array(call->arena, query->n_nodes, sizeof(*all.items)) };

	for (size_t i = 0; i < all.n; i++) {
		const Weft__Local__RecordingPart *part = query->nodes[i]->flows;

		if (part)
			all.items[i] =
				(struct download){ .data = arena_alloc(call->arena, part->total),
						   .total = part->total,
						   .checksum = part->checksum };
		all.items[i].node = arena_strdup(call->arena, query->nodes[i]->name);
	}
	for (uint32_t offset = 0;
	     (offset = take_parts(&all, query, offset)) != 0 && talk_now_ms() < end_ms;)
		query = ask_from(call, offset);
	return all;
}

/* ---- building the list of flows */

static struct flow_party party_of(struct flow_list *list, const struct workload *workload,
				  struct arena *arena)
{
	struct flow_party party = { workload, workload->name };

	if (workload->type == END_NODE)
		party.title = arena_printf(arena, "node %s", workload->name);
	if (workload->type == END_POD) {
		party.title = arena_printf(arena, "%s/%s", workload->scope, workload->name);
		party.identity = identity_hold(list->policies, workload->identity);
	}
	if (party.identity)
		party.labels = &identity_unpack(party.identity, arena)->labels;
	return party;
}

static void add_recording(struct flow_list *list, const struct recording *recording,
			  struct arena *arena)
{
	struct flow_party *parties = arena_array(arena, recording->n_workloads, sizeof(*parties));

	for (size_t i = 0; i < recording->n_workloads; i++)
		parties[i] = party_of(list, recording->workloads[i], arena);
	for (size_t i = 0; i < recording->n_edges; i++) {
		const struct edge *edge = &recording->edges[i];

		*VEC_PUSH(list->rows, list->n, list->cap) =
			(struct flow_row){ &parties[edge->from->number], &parties[edge->to->number],
					   *edge };
	}
	list->missed += recording->missed;
	if (list->n_nodes++ == 0 || recording->watched_s < list->watched_s)
		list->watched_s = recording->watched_s;
}

static int compare_rows(const void *left, const void *right)
{
	const struct flow_row *a = left, *b = right;
	int order = strcmp(a->from->title, b->from->title) ?: strcmp(a->to->title, b->to->title);

	order = order ?: a->edge.protocol - b->edge.protocol;
	order = order ?: a->edge.port - b->edge.port;
	return order ?: (a->edge.state == EDGE_REFUSED) - (b->edge.state == EDGE_REFUSED);
}

struct flow_list flows_fetch(const struct call *call)
{
	struct ledger ledger = { .config = *ledger_fetch(call).config };
	struct flow_list list = { .range = ledger.config.range,
				  .prefix6 = ledger_prefix6(&ledger) };
	struct downloads all = { .needs_retry = true };

	if (!ledger.config.flows)
		die(call, EXIT_FAILED,
		    "this cluster does not record flows\n  next: weftctl set flows on");
	for (int attempt = 0; attempt < ATTEMPTS && all.needs_retry; attempt++)
		all = download_all(call);
	list.policies = acl_new();
	list.silent = arena_array(call->arena, all.n, sizeof(*list.silent));
	for (struct download *one = all.items; one < all.items + all.n; one++) {
		struct recording recording;

		if (!one->data ||
		    !recording_decode((struct bytes){ one->data, one->len }, call->arena,
				      &recording) ||
		    recording.begun_in != ledger.config.flows_in) {
			list.silent[list.n_silent++] = one->node;
			continue;
		}
		add_recording(&list, &recording, call->arena);
		if (*recording.trouble)
			list.trouble = arena_printf(call->arena, "%s does not record: %s",
						    one->node, recording.trouble);
	}
	if (list.n > 0)
		qsort(list.rows, list.n, sizeof(*list.rows), compare_rows);
	return list;
}

void flows_fetch_done(struct flow_list *list)
{
	free(list->rows);
	acl_free(list->policies);
}

/* Merges two records of the same flow. Each may identify the policy that allowed or refused the
 * flow, and we keep the name from the more recent record. If both were last seen in the same
 * second, we prefer a record that has a policy name to one that has none. */
static void merge_edge(struct edge *into, const struct edge *other)
{
	if (other->last_s > into->last_s || (other->last_s == into->last_s && *other->policy))
		into->policy = other->policy;
	into->first_s = MIN(into->first_s, other->first_s);
	into->last_s = MAX(into->last_s, other->last_s);
	into->state = MAX(into->state, other->state);
}

void flows_fetch_merge(struct flow_list *list)
{
	size_t n = 0;

	for (size_t i = 0; i < list->n; i++)
		if (n > 0 && compare_rows(&list->rows[n - 1], &list->rows[i]) == 0)
			merge_edge(&list->rows[n - 1].edge, &list->rows[i].edge);
		else
			list->rows[n++] = list->rows[i];
	list->n = n;
}
