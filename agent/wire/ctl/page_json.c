/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the JSON documents for the agent's web page. Any local user can fetch them, so each field
 * is added explicitly, and a new field in local.proto is never exposed by accident.
 *
 * A "path" holds the probe results from one node to another, and a node's "row" is its index in the
 * node list. An "outline" is an abridged node list for large clusters, which has all faulty paths
 * but only a sample of the reachable ones.
 */
#include "wire/ctl/private.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "core/api/explanation.h"
#include "core/api/overview.h"
#include "core/api/query_result.h"
#include "wire/ctl/json.h"

/* The approximate number of reachable paths in an outline. The page draws a large cluster's
 * connectivity as a 32 by 32 matrix of node groups, so this gives about three samples per cell. */
enum { OUTLINE_PATHS = 3072 };
enum { LIST_MAX = 48 << 10 }; /* stop adding items to a list at this many bytes */

/* Frees the tree, and returns its text in the arena. */
static const char *print_tree(cJSON *json, struct arena *arena)
{
	_cleanup_(freep) char *text = cJSON_PrintUnformatted(json);

	if (!text)
		abort();
	cJSON_Delete(json);
	return arena_strdup(arena, text);
}

/* A JSON array with a size limit. Its items are stored already serialised, which takes a tenth of
 * the memory of cJSON trees. */
struct list {
	cJSON *array;
	size_t bytes;
};

static bool has_room(const struct list *list)
{
	return list->bytes < LIST_MAX;
}

static void add_item(struct list *list, cJSON *item)
{
	SCOPED_ARENA(arena);
	const char *text = print_tree(item, &arena);

	list->bytes += strlen(text);
	cJSON_AddItemToArray(list->array, cJSON_CreateRaw(text));
}

static void push_number(cJSON *array, uint32_t number)
{
	cJSON_AddItemToArray(array, cJSON_CreateNumber(number));
}

static void push_text(cJSON *array, const char *text)
{
	cJSON_AddItemToArray(array, cJSON_CreateString(text));
}

/* ---- /status.json: the cluster's health and faults */

/* Encodes a fault without its `why` and `detail` fields. They may contain pod names, which this
 * document must not reveal to unprivileged local users. */
static cJSON *fault_of(const Weft__Local__Fault *fault)
{
	cJSON *json = cJSON_CreateObject();

	JSON_FIELD(json, fault, node);
	JSON_FIELD(json, fault, what);
	JSON_FIELD(json, fault, effect);
	JSON_FIELD(json, fault, next);
	JSON_FIELD(json, fault, check);
	JSON_FIELD(json, fault, witness);
	JSON_FIELD(json, fault, since_s);
	cJSON_AddBoolToObject(json, "symptom", fault_row(fault->code)->level == IS_PATH);
	return json;
}

static cJSON *trace_of(const struct overview *overview, struct arena *arena)
{
	const Weft__Local__Trace *trace = diagnosis_encode_trace(overview->trace, arena);
	cJSON *json = json_with("from", trace->from->node);

	json_text(json, "to", trace->to->node);
	json_u64(json, "at_s", (uint64_t)overview->traced_s);
	JSON_FIELD(json, trace, hops);
	JSON_FIELD(json, trace, next);
	JSON_FIELD(json, trace, next_node);
	return json;
}

static const char *progress_of(const struct query_report *query)
{
	if (query->too_large)
		return "too large";
	if (query->isolated)
		return "isolated";
	return query->pending ? "pending" : "done";
}

const char *page_json_status(const struct answer *answer, struct arena *arena)
{
	const Weft__Local__Status *status = answer->status;
	const struct overview *overview = answer->query->overview;
	cJSON *json = cJSON_CreateObject();
	struct list faults = { cJSON_AddArrayToObject(json, "faults") };

	JSON_FIELD(json, status, name);
	JSON_FIELD(json, status, cluster_name);
	JSON_FIELD(json, status, agent_version);
	JSON_FIELD(json, status, leader);
	JSON_FIELD(json, status, health);
	JSON_FIELD(json, status, names);
	JSON_FIELD(json, status, more_faults);
	JSON_FIELD(cJSON_AddObjectToObject(json, "encryption"), status->encryption, rule);
	json_u64(json, "n_access", status->n_clients + status->n_routes + status->n_multicast);
	cJSON_AddBoolToObject(json, "flows", overview->has_flows);
	/* Send only the number of warnings, because their text may contain pod names. */
	json_u64(json, "n_warnings", status->n_warnings);
	json_text(json, "query", progress_of(answer->query));
	cJSON_AddItemToObject(json, "verdict", fault_of(status->verdict));
	if (overview->trace)
		cJSON_AddItemToObject(json, "trace", trace_of(overview, arena));
	for (size_t i = 0; i < status->n_faults && has_room(&faults); i++)
		add_item(&faults, fault_of(status->faults[i]));
	return print_tree(json, arena);
}

/* ---- /nodes.json and /outline.json: each node's address blocks and paths */

static void push_mask(cJSON *array, uint64_t mask)
{
	char hex[17];

	snprintf(hex, sizeof(hex), "%" PRIx64, mask);
	push_text(array, hex);
}

/* Encodes a block as [prefix, used, quarantined], or as [prefix, null] if its pods are unknown. The
 * two hex bitmasks mark the addresses that are in use, and those that were freed too recently to be
 * reused. */
static cJSON *block_of(const struct overview_block *block)
{
	cJSON *json = cJSON_CreateArray();

	push_text(json, text_prefix(TEXT_BUF(PREFIX), block->ip, BLOCK_LEN));
	if (block->known) {
		push_mask(json, block->used);
		push_mask(json, block->quarantined);
	} else {
		cJSON_AddItemToArray(json, cJSON_CreateNull());
	}
	return json;
}

struct outline {
	size_t reachable_max;             /* how many reachable paths to include per node */
	const struct query_path *slowest; /* the slowest reachable path; always included */
};

static struct outline plan_outline(const struct query_report *query)
{
	struct outline outline = { OUTLINE_PATHS / query->n_rows + 1 };

	for (size_t i = 0; i < query->overview->n_rows; i++) {
		const struct query_facts *facts = query->rows[query->overview->first_row + i].facts;

		for (size_t p = 0; facts && p < facts->n_paths; p++)
			if (facts->paths[p].state == QUERY_PATH_REACHABLE &&
			    (!outline.slowest || facts->paths[p].rtt_us > outline.slowest->rtt_us))
				outline.slowest = &facts->paths[p];
	}
	return outline;
}

/* Encodes a path as [peer's row, round-trip time in microseconds]. The state, packet size and loss
 * are appended unless the path is reachable without loss. JSON objects, as in `weftctl status
 * --all`, would make the document ten times as large. */
static cJSON *path_of(const struct query_path *path)
{
	cJSON *json = cJSON_CreateArray();

	push_number(json, path->peer);
	push_number(json, path->rtt_us);
	if (path->state != QUERY_PATH_REACHABLE || path->loss_percent) {
		push_text(json, query_path_state_name(path->state));
		push_number(json, path->size);
		push_number(json, path->loss_percent);
	}
	return json;
}

/* Adds a node's paths to the array, and returns how many reachable ones an outline has omitted. All
 * nodes list their peers in the same order, so the sample is offset by `row` to avoid always
 * picking the same peers. */
static uint32_t add_paths(cJSON *array, const struct query_facts *facts, size_t row,
			  const struct outline *outline)
{
	uint32_t n_reachable = 0, n_left_out = 0;

	for (size_t i = 0; facts && i < facts->n_paths; i++)
		n_reachable += facts->paths[i].state == QUERY_PATH_REACHABLE;
	for (size_t i = 0; facts && i < facts->n_paths && i < QUERY_PATHS_MAX; i++) {
		const struct query_path *path = &facts->paths[i];
		bool is_optional = outline && path->state == QUERY_PATH_REACHABLE &&
				   path != outline->slowest;

		if (outline && path->state == QUERY_PATH_UNKNOWN)
			continue;
		if (is_optional &&
		    (row + i) * outline->reachable_max % n_reachable >= outline->reachable_max)
			n_left_out++;
		else
			cJSON_AddItemToArray(array, path_of(path));
	}
	return n_left_out;
}

/* An outline sends most nodes as [name, pods] or, if the node answered the query, as [name, pods,
 * paths, number of omitted paths]. */
static cJSON *abridged_node_of(const struct query_row *row, const struct overview_node *node,
			       size_t at, const struct outline *outline)
{
	cJSON *json = cJSON_CreateArray(), *paths;

	push_text(json, row->name);
	push_number(json, node->pods);
	if (!row->facts)
		return json;
	paths = cJSON_CreateArray();
	cJSON_AddItemToArray(json, paths);
	push_number(json, add_paths(paths, row->facts, at, outline));
	return json;
}

static cJSON *node_of(const struct query_report *query, size_t at, const struct outline *outline)
{
	const struct overview_node *node = &query->overview->nodes[at - query->overview->first_row];
	const struct query_row *row = &query->rows[at];
	const struct ip *ip = &row->underlay;
	bool is_notable = node->among_fullest || node->relay || row->liveness != LIVENESS_ALIVE;
	cJSON *json, *blocks;

	if (outline && !is_notable)
		return abridged_node_of(row, node, at, outline);
	json = json_with("name", row->name);
	json_text(json, "liveness", liveness_name(row->liveness));
	json_text(json, "underlay", ip->len ? text_ip(TEXT_BUF(IP), ip->b, ip->len) : "");
	json_text(json, "agent_version", row->version);
	json_text(json, "encrypt", encrypt_rule_name(row->encrypt));
	json_text(json, "relay", node->relay);
	cJSON_AddBoolToObject(json, "answered", row->facts != NULL);
	json_u64(json, "left_out",
		 add_paths(cJSON_AddArrayToObject(json, "paths"), row->facts, at, outline));
	json_u64(json, "pods", node->pods);
	json_u64(json, "n_blocks", node->n_blocks);
	blocks = cJSON_AddArrayToObject(json, "blocks");
	for (size_t i = 0; i < node->n_blocks && i < OVERVIEW_BLOCKS; i++)
		cJSON_AddItemToArray(blocks, block_of(&node->blocks[i]));
	return json;
}

/* Returns a checksum of the node names in order. The page fetches the list in several requests, and
 * paths refer to nodes by row. If a node joins or leaves in between, the rows shift, and the
 * changed checksum tells the page that the parts do not fit together. */
static uint32_t sum_of_rows(const struct query_report *query)
{
	uint32_t sum = 0;

	for (size_t i = 0; i < query->n_rows; i++)
		sum = crc32c(sum, query->rows[i].name, strlen(query->rows[i].name) + 1);
	return sum;
}

const char *page_json_nodes(const struct answer *answer, bool outline, struct arena *arena)
{
	const struct query_report *query = answer->query;
	struct outline plan = plan_outline(query);
	cJSON *json = cJSON_CreateObject();
	struct list nodes = { cJSON_AddArrayToObject(json, "nodes") };

	if (query->n_rows <= OVERVIEW_ROWS)
		outline = false;
	cJSON_AddBoolToObject(json, "outline", outline);
	json_u64(json, "count", query->n_rows);
	json_u64(json, "rows", sum_of_rows(query));
	JSON_FIELD(json, answer->status, range);
	JSON_FIELD(json, answer->status, blocks_total);
	JSON_FIELD(json, answer->status, blocks_free);
	for (size_t i = 0; i < query->overview->n_rows && has_room(&nodes); i++)
		add_item(&nodes,
			 node_of(query, query->overview->first_row + i, outline ? &plan : NULL));
	return print_tree(json, arena);
}

/* ---- the documents for events, clients and routes, containers, and recorded flows */

const char *page_json_events(const struct event_ring *event_ring, int64_t offset_ms,
			     struct arena *arena)
{
	cJSON *json = cJSON_CreateObject(), *events = cJSON_AddArrayToObject(json, "events");
	size_t n = 0;

	for (size_t i = event_ring ? event_ring->n : 0; i-- > 0 && n < PAGE_EVENTS_MAX;) {
		const struct event_ring_line *line = event_ring->lines[i];
		cJSON *event;

		if (!line->of_nodes)
			continue;
		event = json_with("text", line->text);
		json_u64(event, "at_s", (uint64_t)(line->at.ms + offset_ms) / 1000);
		json_u64(event, "count", line->count);
		cJSON_AddBoolToObject(event, "warning",
				      line->level == EVENT_RING_WARN ||
					      line->level == EVENT_RING_ERR);
		cJSON_AddItemToArray(events, event);
		n++;
	}
	return print_tree(json, arena);
}

const char *page_json_access(const struct answer *answer, struct arena *arena)
{
	const Weft__Local__Status *status = answer->status;
	cJSON *json = cJSON_CreateObject();
	struct list multicast = { cJSON_AddArrayToObject(json, "multicast") };

	JSON_FIELD(json, status, clients);
	JSON_FIELD(json, status, routes);
	for (size_t i = 0; i < status->n_multicast && has_room(&multicast); i++)
		add_item(&multicast, json_of(&status->multicast[i]->base));
	return print_tree(json, arena);
}

const char *page_json_containers(const struct answer *answer, struct arena *arena)
{
	const Weft__Local__Status *status = answer->status;
	cJSON *json = cJSON_CreateObject();
	struct list containers = { cJSON_AddArrayToObject(json, "containers") };

	json_u64(json, "count", status->n_containers);
	for (size_t i = 0; i < status->n_containers && has_room(&containers); i++)
		add_item(&containers, json_of(&status->containers[i]->base));
	return print_tree(json, arena);
}

const char *page_json_flows(const struct answer *answer, struct arena *arena)
{
	cJSON *json = cJSON_CreateObject(), *parts = cJSON_AddArrayToObject(json, "parts");

	for (size_t i = 0; i < answer->query->n_rows; i++) {
		const struct query_row *row = &answer->query->rows[i];
		struct recording_part part = row->facts ? row->facts->flows
							: (struct recording_part){ 0 };
		cJSON *item = json_with("node", row->name);

		json_text(item, "hex",
			  text_hex(arena_alloc(arena, 2 * part.bytes.len + 1), part.bytes.data,
				   part.bytes.len));
		json_u64(item, "total", part.total);
		cJSON_AddItemToArray(parts, item);
	}
	return print_tree(json, arena);
}
