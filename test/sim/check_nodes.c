/* SPDX-License-Identifier: Apache-2.0 */
/* Which Kubernetes Node an address leads to (docs/guides/homes.md, docs/internals/access.md). */
#include <stdio.h>

#include "access.h"
#include "api.h"
#include "core/private.h"
#include "rights.h"
#include "watch.h"

static uint32_t address_of(const struct world *world, const struct node *node)
{
	uint32_t listed = world->api->nodes[node->index].own_ip;

	return rights_is_private(listed) ? listed : node->ip;
}

static bool is_for_nodes(const struct world *world, const struct ledger_config *config,
			 uint32_t address)
{
	return world->climate.shared && rights_is_private(address) &&
	       !prefix_has(config->range, address) && !prefix_has(API_SERVICES, address);
}

static bool needs_route(const struct world *world, const struct ledger_config *config,
			const struct node *from, const struct node *to)
{
	return is_for_nodes(world, config, address_of(world, to)) && to->kernel.overlay_ip &&
	       to->home.number != from->home.number;
}

/* The simulated homes reach a cloud machine at its private address, as if over a VPN. Their agents
 * may find that out or not, and both ways work. */
static bool has_two_ways(const struct world *world, const struct node *from, const struct node *to)
{
	return from->home.number && !to->home.number && address_of(world, to) == to->ip;
}

/* Returns what else the Node's address means to the sender, or NULL. */
static const char *other_meaning(const struct world *world, const struct ledger_config *config,
				 const struct node *from, const struct node *to)
{
	uint32_t address = address_of(world, to);
	struct ip ip = ip_from4(address);

	for (const struct node *other = world->nodes; other < world->nodes + world->n_nodes;
	     other++)
		if (other != to && address_of(world, other) == address)
			return "routes an address that two Nodes have";
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_ROUTE && ip_prefix_has(entry->route.prefix, &ip) &&
		    !access_has_node(entry, &to->uid))
			return "lets a Node capture an address of a route";
	if (home_lan_has(from, address) ||
	    (!from->home.number && from->ip >> 16 == address >> 16 && from->ip >> 24 != 192))
		return "lets a Node capture an address of its own network";
	return NULL;
}

/* The fault `nat` translates only the agents' connections, and leaves them in doubt for good. */
static bool knows_its_place(const struct node *node)
{
	return node->core && node->core->node.nat_seen == (node->home.number != 0);
}

static const struct want_gateway *route_through(const struct want_nodes *want,
						const struct node *to)
{
	for (size_t i = 0; i < want->n; i++)
		if (want->items[i].state == GATEWAY_ELSEWHERE &&
		    want->items[i].ip == to->kernel.overlay_ip)
			return &want->items[i];
	return NULL;
}

static bool status_names_pair(const struct node *from, const struct node *to)
{
	struct unreached_node pairs[WORLD_SMALL * WORLD_SMALL];
	size_t n = nodes_list_unreached(&to->core->access, pairs, WORLD_SMALL * WORLD_SMALL);

	for (size_t i = 0; i < n; i++)
		if (uid_eq(&pairs[i].from->uid, &from->uid) && uid_eq(&pairs[i].to->uid, &to->uid))
			return true;
	return false;
}

static const char *judge_pair(struct world *world, const struct ledger_config *config,
			      const struct node *from, const struct node *to)
{
	const struct want_gateway *route = route_through(&access_want(from)->nodes, to);
	const char *obstacle = other_meaning(world, config, from, to);
	bool is_needed = needs_route(world, config, from, to);

	if (route && ip_to4(&route->prefix.ip) != address_of(world, to))
		return "routes an address to a Node that does not have it";
	if (route && obstacle)
		return obstacle;
	if (!knows_its_place(from) || !knows_its_place(to) || !from->kernel.overlay_ip ||
	    has_two_ways(world, from, to))
		return NULL;
	if (route && !is_needed)
		return "has a route to a Node that it reaches without Weft";
	if (!route && is_needed && !obstacle)
		return "lacks a route to a Node behind NAT";
	return status_names_pair(from, to) != (is_needed && obstacle)
		       ? "misreports whether it reaches a Node"
		       : NULL;
}

const char *access_judge_node_addresses(const struct world *world, const struct node *node,
					const struct ledger_config *config)
{
	const struct want_nodes *want = &access_want(node)->nodes;

	for (size_t i = 0; i < want->n; i++) {
		uint32_t address = ip_to4(&want->items[i].prefix.ip);

		if (want->items[i].prefix.len != 32 || !is_for_nodes(world, config, address))
			return "lets a Node capture what cannot be a Node's private address";
		if (i > 0 && address == ip_to4(&want->items[i - 1].prefix.ip))
			return "routes one address to two Nodes";
	}
	return NULL;
}

const char *access_judge_node_routes(struct world *world, const struct node *node,
				     const struct ledger_config *config)
{
	static char text[WORLD_TEXT_MAX];

	if (access_want(node)->nodes.is_partial)
		return "keeps old routes to Nodes";
	for (uint32_t i = 0; world->climate.labels && i < world->n_nodes; i++) {
		const struct node *to = &world->nodes[i];
		const char *flaw = to == node ? NULL : judge_pair(world, config, node, to);

		if (flaw) {
			snprintf(text, sizeof(text), "%s (n%u)", flaw, i + 1);
			return text;
		}
	}
	return NULL;
}
