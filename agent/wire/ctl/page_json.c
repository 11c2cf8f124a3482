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
#include <sys/param.h>

#include "base/text.h"
#include "base/xalloc.h"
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

static cJSON *trace_of(const struct overview *overview)
{
	const Weft__Local__Trace *trace = overview->trace;
	cJSON *json = json_with("from", trace->from->node);

	json_text(json, "to", trace->to->node);
	json_u64(json, "at_s", (uint64_t)overview->traced_s);
	JSON_FIELD(json, trace, hops);
	JSON_FIELD(json, trace, next);
	JSON_FIELD(json, trace, next_node);
	return json;
}

const char *page_json_status(const struct overview *overview, struct arena *arena)
{
	static const char *const progress[] = {
		[OVERVIEW_PENDING] = "pending",
		[OVERVIEW_DONE] = "done",
		[OVERVIEW_ISOLATED] = "isolated",
		[OVERVIEW_TOO_LARGE] = "too large",
	};
	const Weft__Local__Status *status = overview->status;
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
	json_u64(json, "n_access",
		 status->n_clients + status->n_routes + status->n_open_hosts + status->n_multicast +
			 status->n_publications);
	cJSON_AddBoolToObject(json, "flows", overview->has_flows);
	/* Send only the number of warnings, because their text may contain pod names. */
	json_u64(json, "n_warnings", status->n_warnings);
	json_text(json, "query", progress[overview->progress]);
	cJSON_AddItemToObject(json, "verdict", fault_of(status->verdict));
	if (overview->trace)
		cJSON_AddItemToObject(json, "trace", trace_of(overview));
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
	size_t reachable_max; /* how many reachable paths to include per node */
	/* The round-trip time of the slowest reachable path, which is always included. */
	const uint32_t *slowest;
};

static struct outline plan_outline(const struct overview *overview)
{
	struct outline outline = { OUTLINE_PATHS / overview->n_all_rows + 1 };

	for (size_t i = 0; i < overview->n_rows; i++) {
		const Weft__Local__QueryNode *row = overview->nodes[i].queried;

		for (size_t p = 0; p < row->n_path_peer; p++)
			if (row->path_state[p] == QUERY_PATH_REACHABLE &&
			    (!outline.slowest || row->path_rtt_us[p] > *outline.slowest))
				outline.slowest = &row->path_rtt_us[p];
	}
	return outline;
}

/* Encodes a path as [peer's row, round-trip time in microseconds]. The state, packet size and loss
 * are appended unless the path is reachable without loss. JSON objects, as in `weftctl status
 * --all`, would make the document ten times as large. */
static cJSON *path_of(const Weft__Local__QueryNode *row, size_t i)
{
	cJSON *json = cJSON_CreateArray();

	push_number(json, row->path_peer[i]);
	push_number(json, row->path_rtt_us[i]);
	if (row->path_state[i] != QUERY_PATH_REACHABLE || row->path_loss[i]) {
		push_text(json, query_path_state_name(row->path_state[i]));
		push_number(json, row->path_size[i]);
		push_number(json, row->path_loss[i]);
	}
	return json;
}

/* Adds a node's paths to the array, and returns how many reachable ones an outline has omitted. All
 * nodes list their peers in the same order, so the sample is offset by `at`, the index of the row,
 * to avoid always picking the same peers. */
static uint32_t add_paths(cJSON *array, const Weft__Local__QueryNode *row, size_t at,
			  const struct outline *outline)
{
	uint32_t n_reachable = 0, n_left_out = 0;

	for (size_t i = 0; i < row->n_path_peer; i++)
		n_reachable += row->path_state[i] == QUERY_PATH_REACHABLE;
	for (size_t i = 0; i < row->n_path_peer && i < QUERY_PATHS_MAX; i++) {
		bool is_optional = outline && row->path_state[i] == QUERY_PATH_REACHABLE &&
				   &row->path_rtt_us[i] != outline->slowest;

		if (outline && row->path_state[i] == QUERY_PATH_UNKNOWN)
			continue;
		if (is_optional &&
		    (at + i) * outline->reachable_max % n_reachable >= outline->reachable_max)
			n_left_out++;
		else
			cJSON_AddItemToArray(array, path_of(row, i));
	}
	return n_left_out;
}

/* An outline sends most nodes as [name, pods] or, if the node answered the query, as [name, pods,
 * paths, number of omitted paths]. */
static cJSON *abridged_node_of(const struct overview_node *node, size_t at,
			       const struct outline *outline)
{
	cJSON *json = cJSON_CreateArray(), *paths;

	push_text(json, node->queried->name);
	push_number(json, node->pods);
	if (!node->queried->answered)
		return json;
	paths = cJSON_CreateArray();
	cJSON_AddItemToArray(json, paths);
	push_number(json, add_paths(paths, node->queried, at, outline));
	return json;
}

static cJSON *node_of(const struct overview_node *node, size_t at, const struct outline *outline)
{
	const Weft__Local__QueryNode *row = node->queried;
	bool is_notable = node->among_fullest || node->relay || row->liveness != LIVENESS_ALIVE;
	cJSON *json, *blocks;

	if (outline && !is_notable)
		return abridged_node_of(node, at, outline);
	json = json_with("name", row->name);
	json_text(json, "liveness", liveness_name(row->liveness));
	json_text(json, "underlay", row->underlay);
	json_text(json, "agent_version", row->version);
	json_text(json, "encrypt", encrypt_rule_name(node->encrypt));
	json_text(json, "relay", node->relay);
	cJSON_AddBoolToObject(json, "answered", row->answered);
	json_u64(json, "left_out",
		 add_paths(cJSON_AddArrayToObject(json, "paths"), row, at, outline));
	json_u64(json, "pods", node->pods);
	json_u64(json, "n_blocks", node->n_blocks);
	blocks = cJSON_AddArrayToObject(json, "blocks");
	for (size_t i = 0; i < node->n_blocks && i < OVERVIEW_BLOCKS; i++)
		cJSON_AddItemToArray(blocks, block_of(&node->blocks[i]));
	return json;
}

const char *page_json_nodes(const struct overview *overview, bool outline, struct arena *arena)
{
	struct outline plan = plan_outline(overview);
	cJSON *json = cJSON_CreateObject();
	struct list nodes = { cJSON_AddArrayToObject(json, "nodes") };

	if (overview->n_all_rows <= OVERVIEW_ROWS)
		outline = false;
	cJSON_AddBoolToObject(json, "outline", outline);
	json_u64(json, "count", overview->n_all_rows);
	json_u64(json, "rows", overview->rows_sum);
	JSON_FIELD(json, overview->status, range);
	JSON_FIELD(json, overview->status, blocks_total);
	JSON_FIELD(json, overview->status, blocks_free);
	for (size_t i = 0; i < overview->n_rows && has_room(&nodes); i++)
		add_item(&nodes, node_of(&overview->nodes[i], overview->first_row + i,
					 outline ? &plan : NULL));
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

const char *page_json_access(const struct overview *overview, struct arena *arena)
{
	const Weft__Local__Status *status = overview->status;
	cJSON *json = cJSON_CreateObject();
	struct list multicast = { cJSON_AddArrayToObject(json, "multicast") };

	JSON_FIELD(json, status, clients);
	JSON_FIELD(json, status, routes);
	JSON_FIELD(json, status, open_hosts);
	JSON_FIELD(json, status, publications);
	for (size_t i = 0; i < status->n_multicast && has_room(&multicast); i++)
		add_item(&multicast, json_of(&status->multicast[i]->base));
	return print_tree(json, arena);
}

static cJSON *workload_of(const struct overview_workload *workload)
{
	cJSON *json = json_with("application", workload->application);
	cJSON *nodes = cJSON_AddArrayToObject(json, "nodes");

	for (size_t i = 0; i < workload->n_nodes; i++)
		push_text(nodes, workload->nodes[i]);
	json_text(json, "name", workload->name);
	json_text(json, "address", workload->address);
	json_text(json, "ports", workload->ports);
	json_u64(json, "n", workload->n_replicas);
	json_u64(json, "down", workload->n_down);
	return json;
}

const char *page_json_containers(const struct overview *overview, struct arena *arena)
{
	cJSON *json = cJSON_CreateObject();
	struct list workloads = { cJSON_AddArrayToObject(json, "workloads") };
	size_t at = 0;

	while (at < overview->n_workloads && has_room(&workloads))
		add_item(&workloads, workload_of(&overview->workloads[at++]));
	cJSON_AddBoolToObject(json, "more",
			      at < overview->n_workloads || overview->has_more_workloads);
	return print_tree(json, arena);
}

const char *page_json_flows(const Weft__Local__Query *query, struct arena *arena)
{
	cJSON *json = cJSON_CreateObject(), *parts = cJSON_AddArrayToObject(json, "parts");

	for (size_t i = 0; i < query->n_nodes; i++) {
		const Weft__Local__RecordingPart *part = query->nodes[i]->flows;
		struct bytes bytes = part ? pb_bytes_of(&part->bytes) : (struct bytes){ 0 };
		cJSON *item = json_with("node", query->nodes[i]->name);

		json_text(item, "hex",
			  text_hex(arena_alloc(arena, 2 * bytes.len + 1), bytes.data, bytes.len));
		json_u64(item, "total", part ? part->total : 0);
		cJSON_AddItemToArray(parts, item);
	}
	return print_tree(json, arena);
}
