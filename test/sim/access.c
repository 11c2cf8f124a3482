/* SPDX-License-Identifier: Apache-2.0 */
#include "access.h"

#include <stdio.h>

#include "checker.h"
#include "leader_faults.h"
#include "owner.h"

enum {
	POLL_MS = 1000,
	QUERY_MS = 10000, /* as in daemon/querier.c */
	COMMAND_TRIES = 30,
};

/* ---- the operator */

static const struct ledger_config *newest_config(const struct world *world)
{
	return &checker_chosen(world->checker)->value.config;
}

static void type_change(struct world *world, struct node *node, struct access_entry entry,
			bool removes)
{
	owner_type(world, node,
		   (struct command){ .op = COMMAND_ACCESS, .access = { entry, removes } });
}

static void toggle_entry(struct world *world, struct node *node, struct access_entry entry)
{
	type_change(world, node, entry, entries_find(newest_config(world), &entry) != NULL);
}

void access_toggle_client(struct world *world, struct node *node, const struct step *step)
{
	struct access_entry client = { ACCESS_CLIENT, .n_nodes = 1, .nodes = { node->uid } };

	snprintf(client.client.name, sizeof(client.client.name), "c%u",
		 step->value % KERNEL_CLIENTS_MAX);
	strcpy(client.scopes, step->value / KERNEL_CLIENTS_MAX % 2 ? "lab" : "weft");
	world_random_bytes(world, RNG_WORK, &client.client.key, sizeof(client.client.key));
	toggle_entry(world, node, client);
}

/* The gateways are the step's two nodes. A route that begins with another one is replaced. */
void access_toggle_route(struct world *world, struct node *node, const struct step *step)
{
	static const char *const scopes[] = { "weft", "namespace/staging",
					      "lab,namespace/testing" };
	struct access_entry route = {
		ACCESS_ROUTE,
		.n_nodes = step->node == step->other ? 1 : 2,
		.nodes = { node->uid, world->nodes[step->other].uid },
		.route.prefix = { { { 192, 168, step->value % 2 }, 4 }, 24 },
	};
	const struct access_entry *old = entries_find(newest_config(world), &route);

	strcpy(route.scopes, scopes[step->value / 2 % 3]);
	type_change(world, node, route, old && uid_eq(&old->nodes[0], &node->uid));
}

void access_toggle_multicast(struct world *world, struct node *node, const struct step *step)
{
	static const char *const scopes[] = { "weft", "namespace/staging", "namespace/testing" };
	struct access_entry multicast = { ACCESS_MULTICAST };

	strcpy(multicast.scopes, scopes[step->value % 3]);
	toggle_entry(world, node, multicast);
}

void access_remove_all(struct world *world)
{
	const struct ledger_config *config = newest_config(world);

	if (config->n_access == 0)
		return;
	for (int i = 0; i < COMMAND_TRIES && config->n_access > 0; i++) {
		type_change(world, leader_of(world), config->access[0], true);
		world_run_until(world, world->now_ms + POLL_MS);
	}
	if (config->n_access > 0)
		world_violation(world, "A4", "the ledger keeps an entry that was removed");
	access_expect_settled(world);
}

/* ---- the pods */

void access_request_client_address(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	FOR_EACH_ENTRY (entry, newest_config(world)) {
		node = entry->kind == ACCESS_CLIENT ? node_by_uid(world, &entry->nodes[0]) : NULL;
		if (node && node->host_up && !node->wants_leave && !node->left)
			work_add_exact(world, node, NULL, entry->client.address);
	}
}

/* The kernel passes on only the IGMP reports of pods for which multicast is set up. */
static bool is_listener(const struct node *node, uint32_t ip)
{
	const struct want_access *want = core_access(node->core);

	for (size_t i = 0; i < want->n_multicasts; i++)
		for (size_t k = 0; k < want->multicasts[i].n_pods; k++)
			if (want->multicasts[i].pods[k].ip == ip)
				return true;
	return false;
}

/* The report is lost if the agent does not run. */
static void report_group(struct world *world, struct node *node, size_t pod, uint32_t group)
{
	const struct kernel_end *end = &node->kernel.ends[pod];
	struct event event = { .type = EVENT_MEMBERSHIP,
			       .membership = { end->seen.ip, ACCESS_FIRST_GROUP + group,
					       .has_left = !(end->groups >> group & 1) } };

	if (node_is_awake(world, node) && !end->isolated && is_listener(node, end->seen.ip))
		node_feed(world, node, &event);
}

/* One pod in four joins the group, or leaves it. */
void access_toggle_group(struct world *world, struct node *node, const struct step *step)
{
	uint32_t group = step->value % ACCESS_GROUPS;

	for (size_t pod = 0; pod < node->kernel.n_ends; pod += 4) {
		node->kernel.ends[pod].groups ^= 1U << group;
		report_group(world, node, pod, group);
	}
}

static void answer_query(struct world *world, struct node *node)
{
	for (size_t pod = 0; pod < node->kernel.n_ends; pod++)
		for (uint32_t group = 0; group < ACCESS_GROUPS; group++)
			if (pod < node->kernel.n_ends && node->kernel.ends[pod].groups >> group & 1)
				report_group(world, node, pod, group);
}

void access_poll(struct world *world)
{
	for (uint32_t i = 0; newest_config(world)->n_access > 0 && i < world->n_nodes; i++) {
		world->choices.actor = i + 1;
		if (world->now_ms % QUERY_MS < POLL_MS)
			answer_query(world, &world->nodes[i]);
		access_check_node(world, &world->nodes[i]);
	}
}
