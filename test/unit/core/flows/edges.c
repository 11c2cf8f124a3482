/* SPDX-License-Identifier: Apache-2.0 */
#include "core/flows/flows.h"

#include "lib/check.h"

static void put(struct edges *edges, const char *client, uint16_t port, enum edge_state state)
{
	struct workload from = { END_POD, "shop", client }, to = { END_POD, "shop", "db" };

	edges_put(edges,
		  &(struct edge){ &from, &to, (char[]){ "" }, port, port, port, .state = state });
}

TEST(an_answer_stays_and_a_refusal_has_its_own_edge)
{
	struct edges edges = { 0 };

	put(&edges, "web", 80, EDGE_ANSWERED);
	put(&edges, "web", 80, EDGE_UNANSWERED);
	put(&edges, "web", 80, EDGE_REFUSED);
	CHECK(edges.recording.n_edges == 2 && edges.recording.edges[0].state == EDGE_ANSWERED);
	edges_done(&edges);
}

TEST(a_full_table_costs_the_busiest_workload_its_oldest_edges)
{
	struct edges edges = { 0 };

	put(&edges, "calm", 1, EDGE_REFUSED);
	for (uint16_t port = 2; port <= EDGES_MAX + 10; port++)
		put(&edges, "hog", port, EDGE_ANSWERED);
	CHECK(edges.recording.n_edges == EDGES_MAX && edges.recording.missed == 10);
	CHECK(edges.recording.edges[0].port == 1 && edges.recording.edges[1].port == 12);
	edges_done(&edges);
}
