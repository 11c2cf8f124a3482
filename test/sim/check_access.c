/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of access.h. They read the ledger and the pods by themselves, without core/access. */
#include <stdio.h>
#include <stdlib.h>

#include "access.h"
#include "api.h"
#include "base/vec.h"
#include "core/private.h"
#include "inspect.h"
#include "reach.h"
#include "watch.h"
#include "weft/containers.h"

enum {
	POLL_MS = 500,
	FAILOVER_MS = 5000,
	CLEAR_MS = 60000,  /* after this, R3 promises a path between two nodes */
	SETTLE_MS = 36000, /* if a pod's report that it has left a group was lost */
};

static const struct ledger_config *newest_config(const struct world *world)
{
	return &world->checker->chosen.value.config;
}

static uint32_t block_of(const struct world *world, uint32_t ip)
{
	return (ip - world->range.ip) / BLOCK_ADDRESSES;
}

static bool is_client_of(const struct access_entry *entry, const struct node *node)
{
	return entry->kind == ACCESS_CLIENT && uid_eq(&entry->nodes[0], &node->uid);
}

/* ---- A1 and A2: clients */

static const struct want_client *wanted_client(const struct node *node,
					       const struct access_entry *client)
{
	const struct want_access *want = core_access(node->core);

	for (size_t i = 0; i < want->n_clients; i++)
		if (want->clients[i].ip == client->client.address &&
		    memcmp(&want->clients[i].key, &client->client.key,
			   sizeof(client->client.key)) == 0)
			return &want->clients[i];
	return NULL;
}

static bool is_connected(struct node *node, const struct access_entry *client)
{
	const struct want_client *want = node->core ? wanted_client(node, client) : NULL;

	for (size_t i = 0; want && i < node->kernel.n_ends; i++)
		if (strcmp(node->kernel.ends[i].seen.host_if, want->host_if) == 0)
			return node->kernel.ends[i].seen.ip == client->client.address;
	return false;
}

static void check_client(struct world *world, struct node *node, const struct access_entry *client)
{
	char ip[16];

	if (price_covers_loss(world, node, block_of(world, client->client.address)))
		return;
	for (size_t i = 0; i < node->kernel.n_ends; i++) {
		const struct kernel_end *end = &node->kernel.ends[i];

		if (end->seen.ip == client->client.address && !end->is_client)
			world_violation(world, "A1",
					"a pod on n%u has %s, the address of client %s",
					node->index + 1, watch_dotted(client->client.address, ip),
					client->client.name);
	}
	if (node->kernel.n_ops == 0 && is_connected(node, client))
		node->kernel.clients[node->kernel.n_clients++] = client->client.key;
}

static bool was_connected(const struct node *node, const struct access_entry *client)
{
	for (size_t i = 0; i < node->kernel.n_clients; i++)
		if (memcmp(&node->kernel.clients[i], &client->client.key,
			   sizeof(client->client.key)) == 0)
			return true;
	return false;
}

/* weftd leaves the kernel as it is until the core has its first want. */
void access_check_step(struct world *world, struct node *node)
{
	if (node->kernel.n_clients == 0 || core_access(node->core)->serial == 0 ||
	    price_is_open(world))
		return;
	FOR_EACH_ENTRY (entry, newest_config(world))
		if (is_client_of(entry, node) && was_connected(node, entry) &&
		    !wanted_client(node, entry))
			world_violation(world, "A2", "n%u disconnects client %s", node->index + 1,
					entry->client.name);
}

/* ---- A3: gateways */

static const struct want_access_route *wanted_route(const struct node *node,
						    const struct access_entry *route)
{
	const struct want_access *want = core_access(node->core);

	for (size_t i = 0; i < want->n_routes; i++)
		if (ip_prefix_eq(want->routes[i].gateway.prefix, route->route.prefix))
			return &want->routes[i];
	return NULL;
}

static bool uses_gateway(const struct node *node, const struct want_access_route *want,
			 const struct node *gateway)
{
	if (!gateway)
		return want->gateway.state == GATEWAY_NONE;
	if (gateway == node)
		return want->gateway.state == GATEWAY_HERE;
	return want->gateway.state == GATEWAY_ELSEWHERE &&
	       want->gateway.ip == gateway->kernel.overlay_ip;
}

/* A node that has been behind NAT encrypts all its packets. In a world that does not simulate
 * WireGuard, its probes and its answers are then lost for good. */
static bool cannot_probe(const struct world *world, const struct node *node)
{
	return !world->wireguard && node->core && node->core->node.nat_seen;
}

static bool surely_responds(struct world *world, const struct node *node,
			    const struct node *gateway)
{
	return reach_clear_ms(world, node, gateway) > CLEAR_MS && !cannot_probe(world, node) &&
	       !cannot_probe(world, gateway) &&
	       world->now_ms - world->checker->udp_lost_ms > CLEAR_MS &&
	       reach_has_old_pod(world, node) && reach_has_old_pod(world, gateway);
}

/* While faults go on, this judges only where nothing stands between the node and the gateway. */
static void check_failover(struct world *world, const struct node *node,
			   const struct access_entry *route)
{
	const struct want_access_route *want = wanted_route(node, route);

	for (size_t i = 0; want && i < route->n_nodes; i++) {
		const struct node *gateway = node_by_uid(world, &route->nodes[i]);

		if (gateway && !gateway->core && world->now_ms - gateway->stopped_ms > FAILOVER_MS)
			continue;
		if (gateway && surely_responds(world, node, gateway) &&
		    !uses_gateway(node, want, gateway))
			world_violation(world, "A3", "n%u does not use n%u, gateway %zu of a route",
					node->index + 1, gateway->index + 1, i + 1);
		return;
	}
}

void access_check_node(struct world *world, struct node *node)
{
	if (node->core && core_access(node->core)->serial > 0)
		node->kernel.n_clients = 0;
	FOR_EACH_ENTRY (entry, newest_config(world))
		if (is_client_of(entry, node))
			check_client(world, node, entry);
	if (!node->core || price_is_open(world))
		return;
	FOR_EACH_ENTRY (entry, &core_inspect_view(node->core)->config)
		if (entry->kind == ACCESS_ROUTE && !access_has_node(entry, &node->uid))
			check_failover(world, node, entry);
}

/* ---- A4: who lives where */

/* A running pod or a client. */
struct resident {
	const struct node *node;
	uint32_t ip, groups;
	const char *network;
	const char *ns; /* NULL: a client */
	/* Its agent does not know its labels, or that its veth has gone. Weft promises nothing
	 * about it, so it may be in any list, or in none. */
	bool is_doubtful;
};

struct census {
	size_t n, cap;
	struct resident *all; /* owned */
};

static void count_pods(struct world *world, struct node *node, struct census *census)
{
	const struct watch *watch = watch_of(world, node);

	for (size_t i = 0; i < node->kernel.n_ends; i++) {
		const struct kernel_end *end = &node->kernel.ends[i];

		if (!end->is_client && !end->isolated && end->seen.ip)
			*VEC_PUSH(census->all, census->n, census->cap) = (struct resident){
				node,
				end->seen.ip,
				end->groups,
				WEFT_NETWORK,
				work_namespace(world, end->seen.container_id),
				.is_doubtful = !kernel_has_labels(world, end),
			};
	}
	for (const struct pod_key *key = watch->records; key < watch->records + watch->n_records;
	     key++)
		if (!kernel_find(node, key->container_id, key->ifname))
			*VEC_PUSH(census->all, census->n, census->cap) =
				(struct resident){ node, key->ip, .is_doubtful = true };
}

static struct census take_census(struct world *world)
{
	struct census census = { 0 };

	for (uint32_t i = 0; newest_config(world)->n_access > 0 && i < world->n_nodes; i++) {
		struct node *node = &world->nodes[i];

		count_pods(world, node, &census);
		FOR_EACH_ENTRY (entry, newest_config(world))
			if (is_client_of(entry, node))
				*VEC_PUSH(census.all, census.n, census.cap) =
					(struct resident){ node, entry->client.address,
							   .network = entry->scopes };
	}
	return census;
}

#define FOR_EACH_RESIDENT(it, census)                                                           \
	for (const struct resident *it = (census)->all; it && it < (census)->all + (census)->n; \
	     it++)

/* No scope's name is a part of another's. */
static bool is_in_scope(const struct resident *it, const char *scopes)
{
	return strstr(scopes, it->network) || (it->ns && strstr(scopes, it->ns));
}

/* The ledger keeps a machine that was replaced, and nobody can tell that its pods have gone. */
static bool is_of_dead_member(struct world *world, uint32_t ip)
{
	const struct block_row *row = &world->checker->chosen.value.blocks[block_of(world, ip)];

	return row->state == BLOCK_OWNED && !node_by_uid(world, &row->owner);
}

static bool list_has(struct address_list list, uint32_t ip)
{
	size_t at = VEC_LOWER_BOUND(list.n, i, list.items[i] < ip);

	return at < list.n && list.items[at] == ip;
}

/* ---- A4: each function below returns what is wrong with the node's kernel, or NULL */

static const char *judge_client(struct world *world, struct node *node,
				const struct access_entry *client)
{
	size_t n_routes = 0;

	if (!is_connected(node, client))
		return "lacks a client";
	FOR_EACH_ENTRY (entry, newest_config(world)) {
		const struct want_client *want = wanted_client(node, client);

		if (entry->kind == ACCESS_ROUTE && strstr(entry->scopes, client->scopes) &&
		    (n_routes == want->n_routes ||
		     !ip_prefix_eq(want->routes[n_routes++], entry->route.prefix)))
			return "keeps a client from a route";
	}
	return n_routes < wanted_client(node, client)->n_routes ? "opens a route to a client"
								: NULL;
}

static const struct node *first_gateway(struct world *world, const struct node *node,
					const struct access_entry *route)
{
	if (access_has_node(route, &node->uid))
		return node;
	for (size_t i = 0; i < route->n_nodes; i++) {
		const struct node *gateway = node_by_uid(world, &route->nodes[i]);

		if (gateway && gateway->kernel.overlay_ip)
			return gateway;
	}
	return NULL;
}

/* A gateway admits the users of all nodes. Another node marks the packets of its own. */
static const char *judge_route(struct world *world, const struct node *node,
			       const struct access_entry *route, const struct census *census)
{
	const struct want_access_route *want = wanted_route(node, route);
	const struct node *gateway = first_gateway(world, node, route);
	size_t n_allowed = 0;

	if (!want)
		return "lacks a route";
	/* A node without a block has no address from which to probe. */
	if (node->kernel.overlay_ip && !cannot_probe(world, node) &&
	    !(gateway && cannot_probe(world, gateway)) && !uses_gateway(node, want, gateway))
		return "does not use the first gateway that responds";
	FOR_EACH_RESIDENT(it, census)
	{
		if (gateway != node && it->node != node)
			continue;
		if (it->is_doubtful || is_in_scope(it, route->scopes))
			n_allowed += list_has(want->pods, it->ip);
		if (!it->is_doubtful && is_in_scope(it, route->scopes) &&
		    !list_has(want->pods, it->ip))
			return "keeps a pod from a route";
	}
	for (size_t i = 0; i < want->pods.n; i++)
		n_allowed += is_of_dead_member(world, want->pods.items[i]);
	return n_allowed < want->pods.n ? "opens a route to an address outside its scopes" : NULL;
}

/* Multicast for the network includes that for its namespaces. Clients get none. */
static bool takes_part(const struct world *world, const struct resident *it,
		       const struct access_entry *scope)
{
	if (it->is_doubtful || !it->ns)
		return false;
	FOR_EACH_ENTRY (entry, newest_config(world))
		if (entry->kind == ACCESS_MULTICAST && strcmp(entry->scopes, it->network) == 0)
			return entry == scope;
	return is_in_scope(it, scope->scopes);
}

static uint32_t group_bit(uint32_t group)
{
	return group == GROUP_ALL_HOSTS ? 0 : 1U << (group - ACCESS_FIRST_GROUP);
}

static const struct want_listener *wanted_listener(const struct want_multicast *want, uint32_t ip)
{
	for (size_t i = 0; i < want->n_pods; i++)
		if (want->pods[i].ip == ip)
			return &want->pods[i];
	return NULL;
}

static const char *judge_listeners(const struct world *world, const struct node *node,
				   const struct access_entry *scope,
				   const struct want_multicast *want, const struct census *census)
{
	size_t n_allowed = 0;

	FOR_EACH_RESIDENT(it, census)
	{
		const struct want_listener *listener =
			it->node == node ? wanted_listener(want, it->ip) : NULL;
		uint32_t groups = 0;

		n_allowed += listener && (it->is_doubtful || takes_part(world, it, scope));
		if (it->node != node || !takes_part(world, it, scope))
			continue;
		if (!listener)
			return "keeps a pod from multicast";
		for (size_t i = 0; i < listener->groups.n; i++)
			groups |= group_bit(listener->groups.items[i]);
		if (groups != it->groups)
			return "delivers other groups to a pod than it has joined";
	}
	return n_allowed < want->n_pods ? "opens multicast to a pod outside its scope" : NULL;
}

static const char *judge_copies(const struct world *world, const struct node *to,
				const struct access_entry *scope, const struct want_multicast *want,
				const struct census *census)
{
	uint32_t sent = 0, needed = 0, allowed = 0;

	for (size_t i = 0; i < want->n_copies; i++)
		if (want->copies[i].node == to->kernel.overlay_ip)
			sent |= group_bit(want->copies[i].group);
	FOR_EACH_RESIDENT(it, census)
	{
		if (it->node == to && takes_part(world, it, scope))
			needed |= it->groups;
		if (it->node == to && it->is_doubtful)
			allowed |= it->groups;
	}
	if (needed & ~sent)
		return "does not send a group to a node with a listener";
	return sent & ~(needed | allowed) ? "sends a group to a node without a listener" : NULL;
}

static const char *judge_multicast(const struct world *world, const struct node *node,
				   const struct access_entry *scope, const struct census *census)
{
	const struct want_access *all = core_access(node->core);
	const struct want_multicast *want = NULL;
	const char *flaw;

	for (size_t i = 0; i < all->n_multicasts; i++)
		if (all->multicasts[i].vni == scope->multicast.vni)
			want = &all->multicasts[i];
	if (!want)
		return "lacks multicast for a scope";
	flaw = judge_listeners(world, node, scope, want, census);
	for (uint32_t i = 0; !flaw && want->n_pods > 0 && i < world->n_nodes; i++)
		if (i != node->index)
			flaw = judge_copies(world, &world->nodes[i], scope, want, census);
	return flaw;
}

static const char *judge_node(struct world *world, struct node *node, const struct census *census)
{
	const struct want_access *want = core_access(node->core);
	size_t n[ACCESS_MULTICAST + 1] = { 0 }, n_veths = 0;

	/* Until then, the kernel keeps what an earlier agent has left there. */
	if (want->serial == 0 || (!want->is_complete && newest_config(world)->n_access > 0))
		return "does not clean up its kernel";
	FOR_EACH_ENTRY (entry, newest_config(world)) {
		const char *flaw;

		if (entry->kind == ACCESS_ROUTE)
			flaw = judge_route(world, node, entry, census);
		else if (entry->kind == ACCESS_MULTICAST)
			flaw = judge_multicast(world, node, entry, census);
		else if (is_client_of(entry, node))
			flaw = judge_client(world, node, entry);
		else
			continue;
		if (flaw)
			return flaw;
		n[entry->kind]++;
	}
	for (size_t i = 0; i < node->kernel.n_ends; i++)
		n_veths += node->kernel.ends[i].is_client;
	if (want->n_clients > n[ACCESS_CLIENT] || n_veths > n[ACCESS_CLIENT])
		return "keeps a client that was removed";
	if (want->n_routes > n[ACCESS_ROUTE])
		return "keeps a route that was removed";
	return want->n_multicasts > n[ACCESS_MULTICAST] ? "keeps multicast that is off" : NULL;
}

void access_expect_settled(struct world *world)
{
	for (int64_t waited_ms = 0; !world->failed; waited_ms += POLL_MS) {
		struct census census = take_census(world);
		const char *flaw = NULL;
		uint32_t n = 0;

		while (!flaw && n < world->n_nodes)
			flaw = judge_node(world, &world->nodes[n++], &census);
		free(census.all);
		if (!flaw)
			return;
		if (waited_ms >= SETTLE_MS)
			world_violation(world, "A4", "n%u %s", n, flaw);
		world_run_until(world, world->now_ms + POLL_MS);
	}
}
