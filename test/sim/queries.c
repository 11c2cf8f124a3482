/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of queries (protocol.md 2.16): whole clusters answer, also around a relay that lies. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "core/private.h"
#include "datagrams.h"
#include "script.h"

enum { FULL = 1450, PATIENCE_MS = 60000, POLL_MS = 10 };
enum { GOOD_PATH_MS = 3500 }; /* the beacons that rule out loss take 2 s */

/* What is left of a report after its step. */
struct seen {
	bool done;
	size_t n_rows, n_answered, n_down, n_whole;
	const char *peer;       /* a name, or NULL */
	struct query_path path; /* from the asker to that peer */
	int64_t took_ms;
	uint64_t bytes, dials;
};

static void note_report(const struct answer *answer, void *context)
{
	const Weft__Local__Query *report =
		answer->type == ANSWER_WITH_MESSAGE ? answer->message->query : NULL;
	struct seen *seen = context;

	seen->done = true;
	seen->n_rows = report ? report->n_nodes : 0;
	for (size_t i = 0; i < seen->n_rows; i++) {
		const Weft__Local__QueryNode *node = report->nodes[i];

		seen->n_down += node->liveness == LIVENESS_DOWN;
		seen->n_answered += node->answered != 0;
		for (size_t p = 0; p < node->n_path_peer; p++) {
			seen->n_whole += node->path_state[p] == QUERY_PATH_REACHABLE;
			if (i == 0 && seen->peer &&
			    !strcmp(report->nodes[node->path_peer[p]]->name, seen->peer))
				seen->path = (struct query_path){
					.size = (uint16_t)node->path_size[p],
					.state = (enum query_path_state)node->path_state[p],
					.unsettled = node->path_unsettled[p],
				};
		}
	}
}

static struct seen ask(struct world *world, uint32_t n, struct query_request asked,
		       const char *peer)
{
	struct request request = { REQUEST_QUERY, STORY_CLIENT, .query = asked };
	struct counters before = world->counters;
	struct seen seen = { .peer = peer };

	world->story_answered = note_report;
	world->story_context = &seen;
	node_feed(world, nth(world, n),
		  &(struct event){ .type = EVENT_REQUEST, .request = &request });
	for (; !seen.done && !world->failed; seen.took_ms += POLL_MS) {
		expect(world, seen.took_ms < PATIENCE_MS, "a query does not end");
		pass(world, POLL_MS);
	}
	world->story_answered = NULL;
	world->story_context = NULL;
	seen.bytes = world->counters.bytes - before.bytes;
	seen.dials = world->counters.dials - before.dials;
	return seen;
}

static struct seen ask_all(struct world *world, uint32_t n)
{
	return ask(world, n, (struct query_request){ .topic = QUERY_OF_STATE }, NULL);
}

/* Has one path probed anew, as `weftctl test NODE` does, and asks until the result is final. */
static struct seen measure(struct world *world, uint32_t from, uint32_t to)
{
	const char *peer = nth(world, to)->core->node.settings.name;
	struct query_request asked = { .topic = QUERY_OF_STATE, .measure = peer };
	int64_t took_ms = 0;
	struct seen seen;

	do {
		seen = ask(world, from, asked, peer);
		asked.measure = NULL;
		took_ms += seen.took_ms;
		expect(world, took_ms < PATIENCE_MS, "a path does not settle");
	} while (seen.path.unsettled && !world->failed);
	seen.took_ms = took_ms;
	return seen;
}

static void start_probing(struct world *world, int64_t ms)
{
	world->climate.probes = 1;
	world->same_peers = true;
	start_all(world);
	pass(world, ms);
}

static bool swallow_answers(struct world *world, struct node *liar, const struct node *to,
			    struct message *message, void *context)
{
	(void)world;
	(void)liar;
	(void)to;
	(void)context;
	return message->type != MESSAGE_QUERY_ANSWERS;
}

static void tell_query(struct world *world)
{
	size_t n = world->n_nodes;
	struct seen seen;

	start_probing(world, 25000);
	seen = ask_all(world, 9);
	expect(world, seen.n_answered == n && seen.n_whole == n * (n - 1), "answers are missing");
	expect(world, seen.dials == 0 && seen.took_ms < 1000, "the flood has missed a node");
	for (uint32_t liar = 1; liar <= 3; liar++)
		liar_rewrite(nth(world, liar), swallow_answers, NULL);
	pass(world, 1000);
	seen = ask_all(world, 9);
	expect(world, seen.n_rows == n && seen.n_answered == n - 3, "liars hide honest nodes");
	expect(world, seen.dials > 0, "no answer has passed a liar, so this story shows nothing");
}

static void tell_measure(struct world *world)
{
	struct seen seen;

	start_probing(world, 15000);
	seen = measure(world, 2, 3);
	expect(world, seen.path.size == FULL && seen.took_ms < GOOD_PATH_MS,
	       "a whole path is not measured at once");
	datagrams_limit(world, 2, 1, 1300);
	expect(world, measure(world, 3, 2).path.size == 1300, "the size is not measured anew");
	expect(world, measure(world, 2, 3).path.size == FULL, "the other direction is blamed");
	datagrams_limit(world, 2, 1, 0);
	expect(world, measure(world, 2, 3).path.state == QUERY_PATH_UNREACHABLE_IN,
	       "not unreachable in");
	datagrams_limit(world, 1, 2, 0);
	expect(world, measure(world, 2, 3).path.state == QUERY_PATH_UNREACHABLE,
	       "the direction test is old");
	datagrams_mend_all(world);
	expect(world,
	       measure(world, 2, 3).path.size == FULL && measure(world, 3, 2).path.size == FULL,
	       "the repair is not seen");

	/* The repair comes just after a result. */
	datagrams_limit(world, 2, 1, 1300);
	(void)measure(world, 3, 2);
	datagrams_mend_all(world);
	expect(world, measure(world, 3, 2).path.size == FULL,
	       "the result is older than the request");
}

/* The test of TCP pauses after a lost probe, and the answer must wait for it. */
static void tell_measure_tcp(struct world *world)
{
	start_probing(world, 15000);
	datagrams_limit(world, 1, 2, 0);
	pass(world, 1500);
	datagrams_mend_all(world);
	world->datagrams->no_tcp = 3;
	expect(world, measure(world, 2, 3).path.state == QUERY_PATH_NO_TCP, "TCP is not tested");
}

/* Prints the cost, with what the cluster sends anyway. */
static void tell_crowd(struct world *world)
{
	uint32_t asker = world->n_nodes / 2, peer = asker + 1;
	struct seen seen;

	start_probing(world, 25000);
	seen = ask_all(world, asker);
	printf("a query of %u nodes: %zu answers, %zu paths, %" PRId64 " ms, %" PRIu64
	       " bytes a node\n",
	       world->n_nodes, seen.n_answered, seen.n_whole, seen.took_ms,
	       seen.bytes / world->n_nodes);
	expect(world, seen.n_answered == world->n_nodes, "answers are missing");
	expect(world,
	       seen.took_ms < query_spread_ms(&nth(world, asker)->core->diag) + QUERY_GRACE_MS,
	       "the flood has missed a node");
	expect(world, seen.bytes / world->n_nodes < 8192, "a query costs too much");
	while (peers_find(&nth(world, asker)->core->route.peers, &nth(world, peer)->uid) ||
	       peers_find(&nth(world, peer)->core->route.peers, &nth(world, asker)->uid))
		peer++;
	datagrams_limit(world, asker - 1, peer - 1, 1300);
	expect(world, measure(world, asker, peer).path.size == 1300,
	       "a path outside both samples is not measured");
}

const struct story query_stories[] = {
	{ "query", "all nodes answer, also behind relays that swallow answers", 16, tell_query },
	{ "measure", "a query has one path probed anew", 3, tell_measure },
	{ "measure-tcp", "a query waits for a new test of TCP", 3, tell_measure_tcp },
	{ "query-sample", "queries among more peers than are probed", 110, tell_crowd },
	{ 0 },
};
