/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of queries (protocol.md 2.16): whole clusters answer, also around a relay that lies. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "core/private.h"
#include "datagrams.h"
#include "script.h"

enum { FULL = 1450, PATIENCE_MS = 60000, POLL_MS = 10 };
enum { GOOD_PING_MS = 2500 }; /* the beacons that rule out loss take 2 s */

/* What is left of a report after its step. */
struct seen {
	bool done;
	size_t n_rows, n_answered, n_down, n_whole;
	struct query_path first[2]; /* of the first two rows */
	int64_t took_ms;
	uint64_t bytes, dials;
};

static void note_report(const struct answer *answer, void *context)
{
	const struct query_report *report = answer->query;
	struct seen *seen = context;

	seen->done = true;
	seen->n_rows = report ? report->n_rows : 0;
	for (size_t i = 0; i < seen->n_rows; i++) {
		const struct query_facts *facts = report->rows[i].facts;

		seen->n_down += report->rows[i].liveness == LIVENESS_DOWN;
		if (!facts)
			continue;
		seen->n_answered++;
		for (size_t p = 0; p < facts->n_paths; p++)
			seen->n_whole += facts->paths[p].state == QUERY_PATH_REACHABLE;
		if (i < 2 && facts->n_paths)
			seen->first[i] = facts->paths[0];
	}
}

static struct seen ask(struct world *world, uint32_t n, struct query_request asked)
{
	struct request request = { REQUEST_QUERY, STORY_CLIENT, .brief = true, .query = &asked };
	struct counters before = world->counters;
	struct seen seen = { 0 };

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
	return ask(world, n, (struct query_request){ .topic = QUERY_OF_STATE });
}

static struct seen ping(struct world *world, uint32_t from, uint32_t to)
{
	return ask(world, from,
		   (struct query_request){ .topic = QUERY_OF_PATH,
					   .node = nth(world, to)->core->node.settings.name });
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

static void tell_ping(struct world *world)
{
	const struct path *path;
	struct seen seen;

	start_probing(world, 15000);
	seen = ping(world, 2, 3);
	expect(world,
	       seen.first[0].size == FULL && seen.first[1].size == FULL &&
		       seen.took_ms < GOOD_PING_MS,
	       "a whole path is not measured at once");
	datagrams_limit(world, 2, 1, 1300);
	seen = ping(world, 2, 3);
	expect(world, seen.first[0].size == FULL && seen.first[1].size == 1300,
	       "the size of the way back is not measured anew");
	datagrams_limit(world, 2, 1, 0);
	expect(world, ping(world, 2, 3).first[0].state == QUERY_PATH_UNREACHABLE_IN,
	       "not unreachable in");
	datagrams_limit(world, 1, 2, 0);
	expect(world, ping(world, 2, 3).first[0].state == QUERY_PATH_UNREACHABLE,
	       "the direction test is old");
	datagrams_mend_all(world);
	seen = ping(world, 2, 3);
	expect(world, seen.first[0].size == FULL && seen.first[1].size == FULL,
	       "the repair is not seen");

	/* The repair comes during a round, whose large probe is lost already. */
	datagrams_limit(world, 2, 1, 1300);
	(void)ping(world, 2, 3);
	while ((path = paths_find(&nth(world, 3)->core->route.paths, &nth(world, 2)->uid)) &&
	       !path->in_round && !world->failed)
		pass(world, 100);
	pass(world, 100);
	datagrams_mend_all(world);
	expect(world, ping(world, 2, 3).first[1].size == FULL, "the result is older than the ping");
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
	while (paths_find(&nth(world, asker)->core->route.paths, &nth(world, peer)->uid) ||
	       paths_find(&nth(world, peer)->core->route.paths, &nth(world, asker)->uid))
		peer++;
	datagrams_limit(world, peer - 1, asker - 1, 1300);
	seen = ping(world, asker, peer);
	expect(world, seen.first[0].size == FULL && seen.first[1].size == 1300,
	       "a path outside both samples is not measured");
}

const struct story query_stories[] = {
	{ "query", "all nodes answer, also behind relays that swallow answers", 16, tell_query },
	{ "ping", "each ping measures both directions anew", 3, tell_ping },
	{ "query-sample", "a query and a ping among more peers than are probed", 110, tell_crowd },
	{ 0 },
};
