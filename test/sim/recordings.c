/* SPDX-License-Identifier: Apache-2.0 */
#include "recordings.h"

#include <stdio.h>

#include "base/vec.h"
#include "checker.h"
#include "owner.h"
#include "proto/local.pb-c.h"
#include "traits.h"

enum { POLL_MS = 250, SLICES_MS = 5000, QUERY_MS = 30000 };

#define OUTSIDE_IP 0xcb007107U
#define OUTSIDE    "203.0.113.7"

struct connection {
	struct uid node;   /* of the client */
	uint64_t begun_in; /* the recording that this node was making; 0: none */
	char from[32], to[32];
	bool is_answered;
	bool is_owed;   /* F2 applies */
	uint32_t shown; /* so often by the last query */
};

static const struct ledger_config *newest_config(const struct world *world)
{
	return &checker_chosen(world->checker)->value.config;
}

/* ---- the twin of daemon/flows.c. It saves at once, and its file is always synced. */

static void pass_on_saved(struct world *world, struct node *node)
{
	struct recording saved;
	SCOPED_ARENA(arena);

	if (!recording_decode(node->disk.flows, &arena, &saved))
		world_violation(world, "records", "n%u cannot read its flows", node->index + 1);
	node_feed(world, node,
		  &(struct event){ .type = EVENT_FLOWS,
				   .flows = &(struct flow_news){ .saved = &saved } });
}

void recordings_follow(struct world *world, struct node *node)
{
	const struct ledger_config *config;

	if (!node->core || node->kernel.agent_is_loading)
		return;
	config = &core_snapshot(node->core)->config;
	if (config->flows_in != node->flows_in) {
		bool inherits = node->flows_in == 0 && config->flows && node->disk.flows.len > 0;

		node->flows_in = config->flows_in;
		node->flows_saved = 0;
		if (inherits)
			pass_on_saved(world, node);
	} else if (config->flows && node->flows_saved != core_flows_version(node->core)) {
		SCOPED_ARENA(arena);

		node->flows_saved = core_flows_version(node->core);
		disk_save_flows(&node->disk, recording_encode(core_flows(node->core), &arena));
	}
}

/* ---- the operator and the pods */

void recordings_toggle(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	owner_type(world, node,
		   (struct command){ .op = COMMAND_SET,
				     .set = { SETTING_FLOWS, !newest_config(world)->flows } });
}

/* Returns the address of one of the node's pods, or else of a host on the internet. Containers are
 * passed over, because the boundaries of their networks refuse most connections. */
static uint32_t choose_end(struct world *world, const struct node *node, char ret_name[static 32])
{
	size_t n = node->kernel.n_ends, at = world_choose(world, RNG_WORK, n);

	for (; at < n; at++) {
		const struct kernel_end *end = &node->kernel.ends[at];
		struct traits traits = traits_of(world, end->seen.container_id);

		if (end->is_client || end->isolated || !kernel_has_labels(world, end))
			break;
		if (traits.network)
			continue;
		snprintf(ret_name, 32, "%s/%s", traits.ns, traits.name);
		return end->seen.ip;
	}
	strcpy(ret_name, "/" OUTSIDE);
	return OUTSIDE_IP;
}

static void report_flow(struct world *world, struct node *node, struct flow flow, bool is_answered)
{
	struct sighting seen[] = { { flow, SEEN_ASKING }, { flow, SEEN_ANSWERED } };
	struct flow_news news = { .n = is_answered ? 2 : 1, .sightings = seen };

	node_feed(world, node, &(struct event){ .type = EVENT_FLOWS, .flows = &news });
}

static void open_connection(struct world *world, struct node *client, struct node *server)
{
	const struct ledger_config *config = &core_snapshot(client->core)->config;
	struct connection it = { client->uid, config->flows ? config->flows_in : 0 };
	uint32_t from = choose_end(world, client, it.from), to = choose_end(world, server, it.to);
	struct flow flow = { ip_from4(from), ip_from4(to), PROTOCOL_TCP,
			     (uint16_t)(world->n_connections + 1) };

	if (from == to || (from == OUTSIDE_IP && !world->quiet))
		return;
	/* The server's node records a client that is no pod. */
	if (from == OUTSIDE_IP)
		it.node = server->uid;
	it.is_answered = world_chance(world, RNG_WORK, 70);
	it.is_owed = world->quiet;
	*VEC_PUSH(world->connections, world->n_connections, world->cap_connections) = it;
	report_flow(world, client, flow, it.is_answered);
	if (world->quiet && server != client)
		report_flow(world, server, flow, it.is_answered);
}

static void query_flows(struct world *world, struct node *node)
{
	struct request request = { REQUEST_QUERY, RECORDINGS_CLIENT,
				   .query.topic = QUERY_OF_FLOWS };

	node_feed(world, node, &(struct event){ .type = EVENT_REQUEST, .request = &request });
}

void recordings_connect(struct world *world, struct node *node, const struct step *step)
{
	struct node *other = &world->nodes[step->other];

	if (node_is_awake(world, node))
		open_connection(world, node, other);
	if (node_is_awake(world, other))
		query_flows(world, other);
}

/* ---- F1 and F2 */

static bool is_called(const struct workload *workload, const char *name)
{
	char text[WORLD_LINE_MAX];

	snprintf(text, sizeof(text), "%s/%s", workload->scope, workload->name);
	return strcmp(text, name) == 0;
}

/* During faults, a node may not know yet which pod on another node has an address. */
static void check_edge(struct world *world, const char *node, const struct recording *recording,
		       const struct edge *edge)
{
	struct connection *it =
		edge->port - 1U < world->n_connections ? &world->connections[edge->port - 1] : NULL;

	if (!it || it->begun_in != recording->begun_in || !is_called(edge->from, it->from))
		world_violation(world, "F1", "%s shows a flow to port %u that it should not have",
				node, edge->port);
	else if (it->is_owed &&
		 (!is_called(edge->to, it->to) ||
		  edge->state != (it->is_answered ? EDGE_ANSWERED : EDGE_UNANSWERED)))
		world_violation(world, "F2", "%s misreports the flow to port %u", node, edge->port);
	else
		it->shown++;
}

/* The recordings of a world are small enough for one answer. */
static void check_row(struct world *world, const Weft__Local__QueryNode *row)
{
	struct recording recording;
	SCOPED_ARENA(arena);

	if (!recording_decode((struct bytes){ row->flows->bytes.data, row->flows->bytes.len },
			      &arena, &recording)) {
		world_violation(world, "F1", "the recording of %s cannot be read", row->name);
		return;
	}
	if (world->awaits_flows && recording.begun_in != newest_config(world)->flows_in)
		world_violation(world, "F1", "%s keeps a recording that has ended", row->name);
	for (size_t i = 0; i < recording.n_edges; i++)
		check_edge(world, row->name, &recording, &recording.edges[i]);
}

void recordings_answered(struct world *world, const struct answer *answer)
{
	const Weft__Local__Query *query = answer->message->query;

	for (size_t i = 0; i < world->n_connections; i++)
		world->connections[i].shown = 0;
	for (size_t i = 0; i < query->n_nodes; i++)
		if (query->nodes[i]->flows)
			check_row(world, query->nodes[i]);
	world->awaits_flows = false;
}

void recordings_excuse_loss(struct world *world)
{
	for (size_t i = 0; i < world->n_connections; i++)
		world->connections[i].is_owed = false;
}

static void query_and_wait(struct world *world)
{
	int64_t until_ms = world->now_ms + QUERY_MS;

	world->awaits_flows = true;
	query_flows(world, &world->nodes[world->rounds % world->n_nodes]);
	while (world->awaits_flows && !world->failed) {
		if (world->now_ms > until_ms)
			world_violation(world, "F2", "a query gets no answer");
		world_run_until(world, world->now_ms + POLL_MS);
	}
}

void recordings_expect_complete(struct world *world)
{
	const struct ledger_config *config = newest_config(world);

	if (config->flows_in == 0 || world->failed)
		return;
	for (uint32_t i = 0; i < world->n_nodes; i++)
		open_connection(world, &world->nodes[i], &world->nodes[(i + 1) % world->n_nodes]);
	/* A connection waits for the labels of a pod that is new to its node. */
	world_run_until(world, world->now_ms + SLICES_MS);
	query_and_wait(world);
	for (size_t i = 0; i < world->n_connections; i++) {
		const struct connection *it = &world->connections[i];

		if (it->is_owed && it->begun_in == config->flows_in &&
		    node_by_uid(world, &it->node) && it->shown != 1)
			world_violation(world, "F2", "a query shows the flow to port %zu %u times",
					i + 1, it->shown);
	}
}
