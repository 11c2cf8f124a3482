/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>

#include "cli/cli.h"
#include "cli/print.h"

enum passing {
	PASSING_UNKNOWN,
	PASSING_UNREACHABLE,
	PASSING_SMALL,
	PASSING_REACHABLE,
	PASSING_SOME
};

/* One direction. Only its sender measures the size. */
struct direction {
	const char *from, *to;
	enum passing passing;
	uint32_t size;
};

static uint32_t state_at(const Weft__Local__QueryNode *node)
{
	return node->n_path_state ? node->path_state[0] : QUERY_PATH_UNKNOWN;
}

/* This node's own word goes first: the peer may lie. */
static struct direction direction_of(const Weft__Local__Query *query, size_t sender)
{
	const Weft__Local__QueryNode *from = query->nodes[sender], *to = query->nodes[!sender];
	uint32_t near = state_at(query->nodes[0]), sent = state_at(from);
	unsigned bit = sender ? QUERY_PATH_UNREACHABLE_IN : QUERY_PATH_UNREACHABLE_OUT;
	struct direction ret = { from->name, to->name, PASSING_UNKNOWN, 0 };

	if (query_path_is_unreachable(near)) {
		ret.passing = (unsigned)near & bit ? PASSING_UNREACHABLE : PASSING_SOME;
	} else if (near > QUERY_PATH_SILENT && sent > QUERY_PATH_SILENT) {
		ret.passing = sent == QUERY_PATH_SMALL ? PASSING_SMALL : PASSING_REACHABLE;
		ret.size = from->path_size[0];
	} else if (near > QUERY_PATH_SILENT) {
		ret.passing = PASSING_SOME;
	}
	return ret;
}

static void put_direction(struct table *table, const struct direction *way)
{
	table_cell(table, "%s", way->from);
	table_cell(table, "%s", way->to);
	if (way->passing == PASSING_UNREACHABLE)
		table_cell(table, "nothing");
	else if (way->passing == PASSING_SMALL)
		table_cell(table, "only packets of up to %u bytes", way->size);
	else if (way->passing == PASSING_REACHABLE)
		table_cell(table, "the full size, %u bytes", way->size);
	else if (way->passing == PASSING_SOME)
		table_cell(table, "small packets; larger ones were not measured");
	else
		table_cell(table, "not known");
	if (way->passing == PASSING_UNREACHABLE || way->passing == PASSING_SMALL)
		table_tone(table, SHOW_BAD);
}

static const char *verdict_of(const struct direction ways[static 2])
{
	if (ways[0].passing == PASSING_UNREACHABLE || ways[1].passing == PASSING_UNREACHABLE)
		return "unreachable";
	if (ways[0].passing == PASSING_SMALL || ways[1].passing == PASSING_SMALL)
		return "small";
	return ways[0].passing == PASSING_UNKNOWN ? "silent" : "reachable";
}

static void print_verdict(const Weft__Local__Query *query, const struct direction ways[static 2])
{
	const Weft__Local__QueryNode *peer = query->nodes[1];
	const struct direction *unreachable = &ways[ways[0].passing != PASSING_UNREACHABLE];
	char rtt[QUERY_RTT_SIZE], age[SHOW_AGE_SIZE];

	if (ways[0].passing == PASSING_UNREACHABLE && ways[1].passing == PASSING_UNREACHABLE)
		show_wrapped("", "", "%s and %s do not hear each other", unreachable->from,
			     unreachable->to);
	else if (unreachable->passing == PASSING_UNREACHABLE)
		show_wrapped("", "", "%s does not hear %s", unreachable->to, unreachable->from);
	else if (ways[0].passing != PASSING_UNKNOWN)
		show_wrapped("", "", "%s answers in %s%s", peer->name,
			     query_rtt(rtt, query->nodes[0]->path_rtt_us[0]),
			     ways[0].passing == PASSING_SMALL || ways[1].passing == PASSING_SMALL
				     ? ", but large packets are lost"
				     : "");
	else if (query_is_down(peer))
		show_wrapped("", "", "%s does not answer: it has been down for %s", peer->name,
			     show_age(age, peer->liveness_ms));
	else
		show_wrapped("", "", "%s answers no probe%s", peer->name,
			     peer->answered ? ", but its agent runs"
					    : ", and its agent cannot be reached");
}

static void print_ping(const Weft__Local__Query *query, const struct direction ways[static 2],
		       bool good)
{
	struct table table = { 0 };

	show_tone(good ? SHOW_GOOD : SHOW_BAD);
	print_verdict(query, ways);
	show_tone(SHOW_PLAIN);
	table_column(&table, "FROM", 16, TABLE_LEFT);
	table_column(&table, "TO", 16, TABLE_LEFT);
	table_column(&table, "WHAT PASSES", 0, TABLE_LEFT);
	put_direction(&table, &ways[0]);
	put_direction(&table, &ways[1]);
	table_end(&table);
	if (!good && query->nodes[1]->answered)
		show_wrapped("next: ", "", "run 'weftctl doctor' on both nodes");
	else if (!good)
		show_wrapped("next: ", "", "check that the machine and its weftd run");
}

static void print_json(const Weft__Local__Query *query, const struct direction ways[static 2])
{
	static const char *const words[] = { [PASSING_UNKNOWN] = "unknown",
					     [PASSING_UNREACHABLE] = "unreachable",
					     [PASSING_SMALL] = "small",
					     [PASSING_REACHABLE] = "reachable",
					     [PASSING_SOME] = "passes" };
	cJSON *json = json_with("node", ways[0].from);

	json_text(json, "peer", ways[0].to);
	json_text(json, "verdict", verdict_of(ways));
	json_u64(json, "rtt_us", query->nodes[0]->path_rtt_us[0]);
	cJSON_AddBoolToObject(json, "agent_answered", query->nodes[1]->answered);
	for (size_t i = 0; i < 2; i++) {
		cJSON *way = cJSON_AddObjectToObject(json, i ? "in" : "out");

		json_text(way, "state", words[ways[i].passing]);
		json_u64(way, "size", ways[i].size);
	}
	json_end(json);
}

static enum exit_status run_ping(const struct call *call)
{
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer =
		query_ask(call, WEFT__LOCAL__QUERY_ASK__TOPIC__PATH, false, call->arg);
	struct direction ways[2];
	bool good;

	if (!answer)
		return EXIT_FAILED;
	if (answer->query->n_nodes != 2 || answer->query->nodes[0]->n_path_peer != 1) {
		fprintf(stderr, "weftctl: the agent's answer lacks the path\n");
		return EXIT_FAILED;
	}
	ways[0] = direction_of(answer->query, 0);
	ways[1] = direction_of(answer->query, 1);
	good = ways[0].passing == PASSING_REACHABLE && ways[1].passing >= PASSING_REACHABLE;
	if (call->json)
		print_json(answer->query, ways);
	else
		print_ping(answer->query, ways, good);
	return good ? EXIT_OK : EXIT_NOT_READY;
}

const struct verb verb_ping = {
	.name = "ping",
	.arg = "NODE",
	.summary = "measure the path to one node now, in each direction",
	.help = "Both nodes send probes on the way of pods' packets. The result is the round trip\n"
		"from agent to agent, and for each direction the largest packet that passes. A\n"
		"good path takes a moment, a bad one up to 18 s. Probes end at the nodes, so\n"
		"forward rules and policies do not see them: 'weftctl trace' follows a real\n"
		"packet.\n\n"
		"The exit status is 0 if the path is reachable, and 3 if it is unreachable, loses\n"
		"large packets or gives no answer.\n",
	.run = run_ping,
};
