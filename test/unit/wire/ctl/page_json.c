/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/ctl.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "lib/check.h"
#include "core/api/explanation.h"
#include "core/api/overview.h"
#include "core/api/query_result.h"
#include "core/api/status.h"
#include "wire/util/json.h"

enum { ROWS = 1000, FAULTS = 48, DOCUMENT_MAX = 128 << 10 };

/* The most that lying peers can make of each document. */
struct worst {
	char text[512]; /* as long as out_text() allows */
	struct query_path paths[QUERY_PATHS_MAX];
	struct query_facts facts;
	struct query_row rows[ROWS];
	struct query_report query;
	Weft__Local__Fault fault, *faults[FAULTS];
	Weft__Local__Encryption encryption;
	Weft__Local__Status status;
	struct trace_report trace;
	struct overview overview;
	struct answer answer;
};

static struct worst *worst_new(void)
{
	struct worst *w = xcalloc(1, sizeof(*w));
	const char *t = memset(w->text, '"', sizeof(w->text) - 1);

	for (size_t i = 0; i < QUERY_PATHS_MAX; i++)
		w->paths[i] =
			(struct query_path){ ROWS - 1, UINT32_MAX, UINT16_MAX, QUERY_PATH_UNKNOWN };
	w->facts = (struct query_facts){ .n_paths = QUERY_PATHS_MAX, .paths = w->paths };
	for (size_t i = 0; i < ROWS; i++)
		w->rows[i] = (struct query_row){ .name = t,
						 .liveness = LIVENESS_UNHEARD,
						 .facts = &w->facts };
	weft__local__fault__init(&w->fault);
	w->fault.node = w->fault.what = w->fault.next = w->fault.check = w->fault.witness = t;
	w->fault.why = w->fault.detail = "pod shop/db";
	for (size_t i = 0; i < FAULTS; i++)
		w->faults[i] = &w->fault;
	for (size_t i = 0; i < TRACE_HOPS_MAX; i++)
		w->trace.hops[w->trace.n_hops++] = (struct hop){ HOP_DROPPED, t, t, t };
	w->query =
		(struct query_report){ .n_rows = ROWS, .rows = w->rows, .overview = &w->overview };
	weft__local__encryption__init(&w->encryption);
	weft__local__status__init(&w->status);
	w->status.name = "a\\\"\n";
	w->status.detail = "pod shop/db";
	w->status.encryption = &w->encryption;
	w->status.verdict = &w->fault;
	w->status.n_faults = FAULTS;
	w->status.faults = w->faults;
	w->overview = (struct overview){ .trace = &w->trace, .n_rows = OVERVIEW_ROWS };
	w->answer = (struct answer){ .status = &w->status, .query = &w->query };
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

	tree = parse_written(page_json_status(&w->answer, &arena));
	CHECK_STR(cJSON_GetStringValue(json_member(tree, "name")), w->status.name);
	cJSON_Delete(tree);
}

TEST(a_part_ends_with_a_whole_node)
{
	_cleanup_(freep) struct worst *w = worst_new();
	SCOPED_ARENA(arena);
	cJSON *tree;
	int n;

	tree = parse_written(page_json_nodes(&w->answer, false, &arena));
	n = cJSON_GetArraySize(json_member(tree, "nodes"));
	CHECK(n > 0 && n < OVERVIEW_ROWS);
	cJSON_Delete(tree);
}

TEST(an_outline_keeps_faults_and_the_slowest_path)
{
	_cleanup_(freep) struct worst *w = worst_new();
	SCOPED_ARENA(arena);
	const cJSON *nodes, *node, *path;
	uint64_t peers = 0;
	cJSON *tree;

	w->facts.n_paths = 31;
	for (uint32_t i = 1; i <= 30; i++)
		w->paths[i] = (struct query_path){ i, i == 9 ? 900 : 100, 0, QUERY_PATH_REACHABLE };
	w->paths[0] = (struct query_path){ .state = QUERY_PATH_UNREACHABLE };
	for (size_t i = 0; i < ROWS; i++)
		w->rows[i] = (struct query_row){ "n", i ? LIVENESS_ALIVE : LIVENESS_DOWN,
						 .facts = &w->facts };
	w->overview.nodes[1].among_fullest = true;
	tree = parse_written(page_json_nodes(&w->answer, true, &arena));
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
