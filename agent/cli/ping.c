/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl ping` has both ends measure one path, and prints the result for each direction. */

#include "cli/cli.h"
#include "cli/print.h"

/* One direction of the path. Only the sender measures its largest packet and its loss. */
struct direction {
	const char *from, *to;
	/* enum query_path_state; UNKNOWN: small packets pass, but no more is known */
	uint32_t state;
	uint32_t size, loss_percent;
};

static uint32_t state_at(const Weft__Local__QueryNode *node)
{
	return node->n_path_state ? node->path_state[0] : QUERY_PATH_UNKNOWN;
}

/* This node's own measurement takes priority, because the peer may lie. */
static struct direction direction_of(const Weft__Local__Query *query, size_t sender)
{
	const Weft__Local__QueryNode *from = query->nodes[sender], *to = query->nodes[!sender];
	uint32_t near = state_at(query->nodes[0]), sent = state_at(from);
	unsigned bit = sender ? QUERY_PATH_UNREACHABLE_IN : QUERY_PATH_UNREACHABLE_OUT;
	struct direction ret = { from->name, to->name, QUERY_PATH_UNKNOWN };

	if (query_path_is_unreachable(near)) {
		ret.state = near & bit ? QUERY_PATH_UNREACHABLE : QUERY_PATH_UNKNOWN;
	} else if (near <= QUERY_PATH_SILENT) {
		ret.state = QUERY_PATH_SILENT;
	} else if (sent > QUERY_PATH_SILENT) {
		ret.state = sent;
		ret.size = from->path_size[0];
		ret.loss_percent = from->path_loss[0];
	}
	return ret;
}

static void add_direction(struct table *table, const struct direction *dir)
{
	const char *const texts[] = {
		[QUERY_PATH_SILENT] = "not known",
		[QUERY_PATH_UNREACHABLE] = "nothing",
		[QUERY_PATH_SMALL] =
			arena_printf(table->arena, "only packets of up to %u bytes", dir->size),
		[QUERY_PATH_REACHABLE] =
			arena_printf(table->arena, "the full size, %u bytes", dir->size),
		[QUERY_PATH_NO_TCP] = "UDP, but no TCP",
		[QUERY_PATH_LOSSY] = "not every packet",
		[QUERY_PATH_UNKNOWN] = "small packets; larger ones were not measured",
	};
	bool bad = query_path_is_faulty(dir->state);

	table_cell(table, "FROM", "%s", dir->from)->width_max = 16;
	table_cell(table, "TO", "%s", dir->to)->width_max = 16;
	table_cell(table, ">LOSS", dir->size ? "%u%%" : "-", dir->loss_percent);
	table_cell(table, "WHAT PASSES", "%s", texts[dir->state])->colour = bad ? SHOW_BAD
										: SHOW_PLAIN;
}

static uint32_t worst_of(const struct direction dirs[static 2])
{
	return dirs[!dirs[0].state || (dirs[1].state && dirs[1].state < dirs[0].state)].state;
}

static void print_verdict(const Weft__Local__Query *query, const struct direction dirs[static 2])
{
	static const char *const flaws[] = {
		[QUERY_PATH_SMALL] = ", but large packets are lost",
		[QUERY_PATH_NO_TCP] = ", but TCP is lost",
		[QUERY_PATH_LOSSY] = ", but some packets are lost",
		[QUERY_PATH_REACHABLE] = "",
	};
	const Weft__Local__QueryNode *peer = query->nodes[1];
	const struct direction *unreachable = &dirs[dirs[0].state != QUERY_PATH_UNREACHABLE];

	if (dirs[0].state == QUERY_PATH_UNREACHABLE && dirs[1].state == QUERY_PATH_UNREACHABLE)
		show_wrapped("", "", "%s and %s do not hear each other", unreachable->from,
			     unreachable->to);
	else if (unreachable->state == QUERY_PATH_UNREACHABLE)
		show_wrapped("", "", "%s does not hear %s", unreachable->to, unreachable->from);
	else if (dirs[0].state != QUERY_PATH_SILENT)
		show_wrapped("", "", "%s answers in %s%s", peer->name,
			     query_rtt(TEXT_BUF(RTT), query->nodes[0]->path_rtt_us[0]),
			     flaws[worst_of(dirs)]);
	else if (query_is_down(peer))
		show_wrapped("", "", "%s does not answer: it has been down for %s", peer->name,
			     show_age(TEXT_BUF(AGE), peer->liveness_ms));
	else
		show_wrapped("", "", "%s answers no probe%s", peer->name,
			     peer->answered ? ", but its agent runs"
					    : ", and its agent cannot be reached");
}

static void print_ping(struct arena *arena, const Weft__Local__Query *query,
		       const struct direction dirs[static 2], bool good)
{
	struct table table = { arena };

	show_colour(good ? SHOW_GOOD : SHOW_BAD);
	print_verdict(query, dirs);
	show_colour(SHOW_PLAIN);
	add_direction(&table, &dirs[0]);
	add_direction(&table, &dirs[1]);
	table_end(&table);
	if (!good && query->nodes[1]->answered)
		show_wrapped("next: ", "", "run 'weftctl doctor' on both nodes");
	else if (!good)
		show_wrapped("next: ", "", "check that the machine and its weftd run");
}

static void print_json(const struct call *call, const Weft__Local__Query *query,
		       const struct direction dirs[static 2])
{
	cJSON *json = json_with("node", dirs[0].from);

	json_text(json, "peer", dirs[0].to);
	json_text(json, "verdict", query_path_state_name(worst_of(dirs)));
	json_u64(json, "rtt_us", query->nodes[0]->path_rtt_us[0]);
	cJSON_AddBoolToObject(json, "agent_answered", query->nodes[1]->answered);
	for (size_t i = 0; i < 2; i++) {
		cJSON *dir = cJSON_AddObjectToObject(json, i ? "in" : "out");

		json_text(dir, "state",
			  dirs[i].state ? query_path_state_name(dirs[i].state) : "passes");
		json_u64(dir, "loss_percent", dirs[i].loss_percent);
		json_u64(dir, "size", dirs[i].size);
	}
	json_end(call, json);
}

static enum exit_status run_ping(const struct call *call)
{
	const Weft__Local__Query *query =
		query_ask(call, WEFT__LOCAL__QUERY_ASK__TOPIC__PATH, false, call->arg);
	struct direction dirs[2];
	bool good;

	if (query->n_nodes != 2 || query->nodes[0]->n_path_peer != 1)
		die(call, EXIT_FAILED, "the agent's answer lacks the path");
	dirs[0] = direction_of(query, 0);
	dirs[1] = direction_of(query, 1);
	good = worst_of(dirs) == QUERY_PATH_REACHABLE;
	if (call->json)
		print_json(call, query, dirs);
	else
		print_ping(call->arena, query, dirs, good);
	return good ? EXIT_OK : EXIT_NOT_READY;
}

const struct verb verb_ping = {
	.name = "ping",
	.arg = "TO",
	.summary = "measure the path to one node now, in each direction",
	.help = "Both nodes send probes on the way of pods' packets. The result is the round trip\n"
		"from agent to agent, and for each direction its loss and its largest packet. A\n"
		"good path takes 2 s, a bad one up to 18 s. Probes end at the nodes, so\n"
		"forward rules and policies do not see them: 'weftctl trace' follows a real\n"
		"packet.\n\n"
		"  TO  a node's name, a pod as namespace/name, or the address of either. A pod\n"
		"      stands for its node\n\n"
		"The exit status is 0 if the path is reachable, and 3 if it is unreachable, loses\n"
		"packets or TCP, or gives no answer.\n",
	.run = run_ping,
};
