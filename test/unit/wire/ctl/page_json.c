/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/ctl.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "lib/check.h"
#include "core/diag/diag.h"
#include "wire/util/json.h"

enum { ROWS = 1000, FAULTS = 48, DOCUMENT_MAX = 128 << 10 };

/* The most that lying peers can make of each document. */
struct worst {
	char text[512]; /* as long as out_text() allows */
	uint32_t peers[QUERY_PATHS_MAX], states[QUERY_PATHS_MAX], sizes[QUERY_PATHS_MAX];
	uint32_t rtts_us[QUERY_PATHS_MAX], losses[QUERY_PATHS_MAX];
	Weft__Local__QueryNode row;
	Weft__Local__FlowEnd end;
	Weft__Local__Hop hop, *hops[TRACE_HOPS_MAX];
	Weft__Local__Fault fault, *faults[FAULTS];
	Weft__Local__Encryption encryption;
	Weft__Local__Status status;
	Weft__Local__Trace trace;
	struct overview overview;
};

static struct worst *worst_new(void)
{
	struct worst *w = xcalloc(1, sizeof(*w));
	const char *t = memset(w->text, '"', sizeof(w->text) - 1);

	for (size_t i = 0; i < QUERY_PATHS_MAX; i++) {
		w->peers[i] = ROWS - 1;
		w->states[i] = QUERY_PATH_UNKNOWN;
		w->sizes[i] = UINT16_MAX;
		w->rtts_us[i] = UINT32_MAX;
	}
	weft__local__query_node__init(&w->row);
	w->row.name = t;
	w->row.liveness = LIVENESS_UNHEARD;
	w->row.answered = true;
	w->row.n_path_peer = QUERY_PATHS_MAX;
	w->row.path_peer = w->peers;
	w->row.path_state = w->states;
	w->row.path_size = w->sizes;
	w->row.path_rtt_us = w->rtts_us;
	w->row.path_loss = w->losses;
	weft__local__fault__init(&w->fault);
	w->fault.node = w->fault.what = w->fault.next = w->fault.check = w->fault.witness = t;
	w->fault.why = w->fault.detail = "pod shop/db";
	for (size_t i = 0; i < FAULTS; i++)
		w->faults[i] = &w->fault;
	weft__local__flow_end__init(&w->end);
	weft__local__hop__init(&w->hop);
	w->hop.result = HOP_DROPPED;
	w->hop.node = t;
	w->hop.text = w->hop.detail = t + strlen(t) - TEXT_LEN_MAX; /* as out_printable() allows */
	weft__local__trace__init(&w->trace);
	w->trace.from = w->trace.to = &w->end;
	w->trace.hops = w->hops;
	while (w->trace.n_hops < TRACE_HOPS_MAX)
		w->hops[w->trace.n_hops++] = &w->hop;
	weft__local__encryption__init(&w->encryption);
	weft__local__status__init(&w->status);
	w->status.name = "a\\\"\n";
	w->status.detail = "pod shop/db";
	w->status.encryption = &w->encryption;
	w->status.verdict = &w->fault;
	w->status.n_faults = FAULTS;
	w->status.faults = w->faults;
	w->overview = (struct overview){ .status = &w->status,
					 .trace = &w->trace,
					 .n_all_rows = ROWS,
					 .n_rows = OVERVIEW_ROWS };
	for (size_t i = 0; i < OVERVIEW_ROWS; i++)
		w->overview.nodes[i].queried = &w->row;
	return w;
}

static cJSON *parse_written(const char *json)
{
	cJSON *tree = json_parse(bytes_of(json), NULL);

	REQUIRE(tree && strlen(json) < DOCUMENT_MAX);
	CHECK(!strstr(json, "shop/db"));
	return tree;
}

TEST(the_status_is_bounded_and_names_no_pod)
{
	_cleanup_(freep) struct worst *w = worst_new();
	SCOPED_ARENA(arena);
	cJSON *tree;

	tree = parse_written(page_json_status(&w->overview, &arena));
	CHECK_STR(cJSON_GetStringValue(json_member(tree, "name")), w->status.name);
	cJSON_Delete(tree);
}

TEST(a_part_ends_with_a_whole_node)
{
	_cleanup_(freep) struct worst *w = worst_new();
	SCOPED_ARENA(arena);
	cJSON *tree;
	int n;

	tree = parse_written(page_json_nodes(&w->overview, false, &arena));
	n = cJSON_GetArraySize(json_member(tree, "nodes"));
	CHECK(n > 0 && n < OVERVIEW_ROWS);
	cJSON_Delete(tree);
}

TEST(an_outline_keeps_faults_and_the_slowest_path)
{
	_cleanup_(freep) struct worst *w = worst_new();
	SCOPED_ARENA(arena);
	const cJSON *nodes, *node, *path;
	Weft__Local__QueryNode down;
	uint64_t peers = 0;
	cJSON *tree;

	w->row.name = "n";
	w->row.liveness = LIVENESS_ALIVE;
	w->row.n_path_peer = 31;
	for (uint32_t i = 0; i <= 30; i++) {
		w->peers[i] = i;
		w->states[i] = i ? QUERY_PATH_REACHABLE : QUERY_PATH_UNREACHABLE;
		w->rtts_us[i] = i == 9 ? 900 : 100;
	}
	down = w->row;
	down.liveness = LIVENESS_DOWN;
	w->overview.nodes[0].queried = &down;
	w->overview.nodes[1].among_fullest = true;
	tree = parse_written(page_json_nodes(&w->overview, true, &arena));
	nodes = json_member(tree, "nodes");
	REQUIRE(cJSON_GetArraySize(nodes) == OVERVIEW_ROWS);
	CHECK(cJSON_IsObject(nodes->child) && cJSON_IsObject(nodes->child->next));
	for (node = nodes->child->next->next; node; node = node->next) {
		const cJSON *paths = cJSON_GetArrayItem(node, 2);
		uint64_t own = 0;

		for (path = paths->child; path; path = path->next)
			own |= UINT64_C(1) << path->child->valueint;
		CHECK((own & 1) && (own & 1 << 9) && cJSON_GetArraySize(paths) <= 7);
		CHECK_INT(cJSON_GetArraySize(paths) + paths->next->valueint, 31);
		peers |= own;
	}
	CHECK_INT(__builtin_popcountll(peers), 31);
	cJSON_Delete(tree);
}

TEST(events_name_no_pod)
{
	SCOPED_ARENA(arena);
	struct event_ring event_ring = { 0 };
	const cJSON *events;
	cJSON *tree;

	event_ring_add(&event_ring, (struct instant){ 1000 }, EVENT_RING_INFO, true, "n2 joined");
	event_ring_add(&event_ring, (struct instant){ 2000 }, EVENT_RING_WARN, true, "n3 is down");
	event_ring_add(&event_ring, (struct instant){ 3000 }, EVENT_RING_WARN, false,
		       "pod shop/db is gone");
	tree = parse_written(page_json_events(&event_ring, 40000, &arena));
	events = json_member(tree, "events");
	CHECK_INT(cJSON_GetArraySize(events), 2);
	CHECK_STR(cJSON_GetStringValue(json_member(events->child, "text")), "n3 is down");
	CHECK_INT(json_member(events->child, "at_s")->valueint, 42);
	cJSON_Delete(tree);
	event_ring_done(&event_ring);
}
