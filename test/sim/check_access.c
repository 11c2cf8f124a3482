/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of access.h. They read the ledger and the pods by themselves, without core/access. */
#include <stdio.h>
#include <stdlib.h>

#include "access.h"
#include "base/xalloc.h"
#include "core/private.h"
#include "inspect.h"
#include "reach.h"
#include "rights.h"
#include "watch.h"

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
	const struct want_access *want = access_want(node);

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

static void check_clients_stay(struct world *world, const struct node *node)
{
	if (node->kernel.n_clients == 0 || price_is_open(world))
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
	const struct want_access *want = access_want(node);

	for (size_t i = 0; i < want->n_routes; i++)
		if (ip_prefix_eq(want->routes[i].gateway.prefix, route->route.prefix))
			return &want->routes[i];
	return NULL;
}

static bool uses_gateway(const struct node *node, const struct want_gateway *want,
			 const struct node *gateway)
{
	if (!gateway)
		return want->state == GATEWAY_NONE;
	if (gateway == node)
		return want->state == GATEWAY_HERE;
	return want->state == GATEWAY_ELSEWHERE && want->ip == gateway->kernel.overlay_ip;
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
			   const struct access_entry *route, const struct want_gateway *want)
{
	for (size_t i = 0; i < route->n_nodes; i++) {
		const struct node *gateway = node_by_uid(world, &route->nodes[i]);

		if (gateway && !gateway->core && world->now_ms - gateway->stopped_ms > FAILOVER_MS)
			continue;
		if (gateway && surely_responds(world, node, gateway) &&
		    !uses_gateway(node, want, gateway))
			world_violation(world, "A3",
					"n%u does not use n%u, gateway %zu of its list",
					node->index + 1, gateway->index + 1, i + 1);
		return;
	}
}

void access_check_node(struct world *world, struct node *node)
{
	if (node->core && access_want(node)->serial > 0)
		node->kernel.n_clients = 0;
	FOR_EACH_ENTRY (entry, newest_config(world))
		if (is_client_of(entry, node))
			check_client(world, node, entry);
	if (!node->core || price_is_open(world))
		return;
	FOR_EACH_ENTRY (entry, &core_inspect_view(node->core)->config)
		if (entry->kind == ACCESS_EXIT || entry->kind == ACCESS_PORTS)
			check_failover(world, node, entry, &access_want(node)->front.node);
		else if (entry->kind == ACCESS_ROUTE && wanted_route(node, entry) &&
			 !access_has_node(entry, &node->uid))
			check_failover(world, node, entry, &wanted_route(node, entry)->gateway);
}

/* ---- A4 and A5: each judge returns what is wrong with the node's desired state, or NULL */

/* At each step, an agent is judged by what it can know: its own ledger and its own pods. In a calm
 * world it is judged by the newest ledger and by all pods. */
struct trial {
	struct world *world;
	struct node *node;
	const struct want_access *want;
	const struct ledger_config *config;
	const struct census *census;
	bool is_calm;
};

/* The ledger keeps a machine that was replaced, and nobody can tell that its pods have gone. */
static bool is_of_dead_member(struct world *world, uint32_t ip)
{
	const struct block_row *row = &world->checker->chosen.value.blocks[block_of(world, ip)];

	return row->state == BLOCK_OWNED && !node_by_uid(world, &row->owner);
}

/* Whose pods a list has. */
enum extent { NOBODY, THIS_NODE, ALL_NODES };

static uint32_t rights_at(const struct trial *trial, uint32_t ip, enum extent extent)
{
	const struct resident *it = rights_resident_at(trial->census, ip);

	if (extent == NOBODY || (extent == THIS_NODE && (!it || it->node != trial->node)))
		return 0;
	if (it && (trial->is_calm || extent == THIS_NODE))
		return it->rights;
	return !trial->is_calm || is_of_dead_member(trial->world, ip)
		       ? rights_ever_at(trial->world, ip)
		       : 0;
}

static bool has_stranger(const struct trial *trial, struct address_list list, uint32_t rights,
			 enum extent extent)
{
	for (size_t i = 0; i < list.n; i++)
		if (!(rights_at(trial, list.items[i], extent) & rights))
			return true;
	return false;
}

static bool is_owed(const struct resident *it, uint32_t rights)
{
	return !it->is_doubtful && it->rights & rights;
}

static bool lacks_pod(const struct trial *trial, struct address_list list, uint32_t rights,
		      enum extent extent)
{
	FOR_EACH_RESIDENT (it, trial->census) {
		if (is_owed(it, rights) && !address_list_has(list, it->ip) &&
		    (extent == ALL_NODES || (extent == THIS_NODE && it->node == trial->node)))
			return true;
	}
	return false;
}

/* The list must have exactly the pods with one of these rights. The text lasts until the next. */
static const char *judge_list(const struct trial *trial, struct address_list list, uint32_t rights,
			      enum extent extent, const char *what)
{
	static char flaw[WORLD_TEXT_MAX];

	if (has_stranger(trial, list, rights, extent))
		snprintf(flaw, sizeof(flaw), "has a stranger among %s", what);
	else if (lacks_pod(trial, list, rights, extent))
		snprintf(flaw, sizeof(flaw), "lacks one of %s", what);
	else
		return NULL;
	return flaw;
}

/* ---- clients and open hosts */

static bool client_reaches(const struct want_client *want, struct ip_prefix prefix)
{
	for (size_t i = 0; i < want->n_routes; i++)
		if (ip_prefix_eq(want->routes[i], prefix))
			return true;
	return false;
}

static const char *judge_client_routes(const struct trial *trial, const struct access_entry *client,
				       const struct want_client *want)
{
	uint32_t rights = rights_to_use(client);
	size_t n_allowed = 0;

	FOR_EACH_ENTRY (entry, trial->config) {
		const struct node *host = node_by_uid(trial->world, &entry->nodes[0]);
		bool may_wait = !trial->is_calm && access_has_node(entry, &trial->node->uid);

		if (!(rights & rights_granted_by(trial->node, entry)))
			continue;
		if (entry->kind == ACCESS_ROUTE && !may_wait &&
		    !client_reaches(want, entry->route.prefix))
			return "keeps a client from a route";
		if (entry->kind == ACCESS_HOST && trial->is_calm && host &&
		    host->kernel.overlay_ip &&
		    !client_reaches(want, ip_prefix_of_host(ip_from4(host->kernel.overlay_ip))))
			return "keeps a client from an open host";
		n_allowed += entry->kind == ACCESS_ROUTE || entry->kind == ACCESS_HOST;
	}
	return want->n_routes > n_allowed ? "opens a route or a host to a client" : NULL;
}

static const char *judge_client(const struct trial *trial, const struct access_entry *client)
{
	const struct want_client *want = wanted_client(trial->node, client);
	enum extent extent = trial->world->climate.shared ? ALL_NODES : NOBODY;
	bool has_exit = client->client.has_exit &&
			rights_granted_by(trial->node, client) == rights_to_use(client);

	if (trial->is_calm && !is_connected(trial->node, client))
		return "lacks a client";
	if (!want)
		return NULL;
	if (want->has_exit ? !has_exit || !trial->want->front.is_used : has_exit && trial->is_calm)
		return "is wrong about a client's exit";
	return judge_client_routes(trial, client, want)
		       ?: judge_list(trial, want->pods, rights_to_use(client), extent,
				     "the pods of a client")
		       ?: judge_list(trial, trial->want->dns_pods, RIGHT_TO_SERVE_DNS, extent,
				     "the DNS servers of its clients");
}

/* Until a guest's return is known, its former address may stay listed. */
static const char *judge_host(const struct trial *trial, const struct access_entry *host)
{
	const struct node *guest =
		host->host.n_guests ? node_by_uid(trial->world, host->host.guests) : NULL;
	struct address_list all = trial->want->open_to;
	uint32_t *pods = xcalloc(all.n + 1, sizeof(*pods));
	const char *flaw = NULL;
	size_t n = 0;

	for (size_t i = 0; i < all.n; i++)
		if (all.items[i] % BLOCK_ADDRESSES != 1)
			pods[n++] = all.items[i];
		else if (!host->host.n_guests || (trial->is_calm && guest && guest->core &&
						  all.items[i] != guest->kernel.overlay_ip))
			flaw = "opens its host to a node that is no guest";
	if (trial->is_calm && guest && guest->core && guest->kernel.overlay_ip &&
	    !address_list_has(all, guest->kernel.overlay_ip))
		flaw = "keeps a guest from its host";
	flaw = flaw
		       ?: judge_list(trial, (struct address_list){ n, pods },
				     rights_granted_by(trial->node, host), ALL_NODES,
				     "the pods that may enter its host");
	free(pods);
	return flaw;
}

/* ---- routes and the front node */

static bool responds(const struct node *node)
{
	return node && node->core && node->kernel.overlay_ip;
}

static const struct node *first_gateway(struct world *world, const struct access_entry *entry)
{
	for (size_t i = 0; i < entry->n_nodes; i++)
		if (responds(node_by_uid(world, &entry->nodes[i])))
			return node_by_uid(world, &entry->nodes[i]);
	return NULL;
}

/* A node without a block has no address from which to probe. */
static bool probes_tell(const struct trial *trial, const struct node *other)
{
	return trial->is_calm && trial->node->kernel.overlay_ip &&
	       !cannot_probe(trial->world, trial->node) &&
	       !(other && cannot_probe(trial->world, other));
}

static bool is_listed_node(const struct trial *trial, const struct access_entry *entry,
			   const struct want_gateway *want)
{
	const struct ledger *view = core_inspect_view(trial->node->core);
	uint32_t block = block_of(trial->world, want->ip);

	if (want->state == GATEWAY_HERE)
		return access_has_node(entry, &trial->node->uid);
	return want->state != GATEWAY_ELSEWHERE ||
	       (block < view->n_blocks && want->ip % BLOCK_ADDRESSES == 1 &&
		view->blocks[block].state == BLOCK_OWNED &&
		access_has_node(entry, &view->blocks[block].owner));
}

/* A gateway admits the users of all nodes. Another node marks the packets of its own. */
static const char *judge_route(const struct trial *trial, const struct access_entry *route)
{
	const struct want_access_route *want = wanted_route(trial->node, route);
	bool is_gateway = access_has_node(route, &trial->node->uid);
	const struct node *gateway = is_gateway ? trial->node : first_gateway(trial->world, route);

	if (!want)
		return "lacks a route";
	if (!is_listed_node(trial, route, &want->gateway))
		return "uses a gateway that the route does not list";
	if ((is_gateway || probes_tell(trial, gateway)) &&
	    !uses_gateway(trial->node, &want->gateway, gateway))
		return "does not use the first gateway that responds";
	return judge_list(trial, want->pods, rights_granted_by(trial->node, route),
			  is_gateway ? ALL_NODES : THIS_NODE, "the users of a route");
}

/* If no node responds, any will do: the kernel of one may still be forwarding. */
static const char *judge_front(const struct trial *trial, const struct access_entry *entry)
{
	const struct want_front *want = &trial->want->front;
	const struct node *front = first_gateway(trial->world, entry);

	if (!want->has_entries || !want->is_used)
		return "lacks the front node";
	if (want->is_listed != access_has_node(entry, &trial->node->uid) ||
	    !is_listed_node(trial, entry, &want->node))
		return "uses a front node that is not listed";
	if (front && probes_tell(trial, front) && !uses_gateway(trial->node, &want->node, front))
		return "does not use the first front node that responds";
	return NULL;
}

/* The agent remembers an exit for longer than a ledger that has gone back. */
static const char *judge_confined(const struct trial *trial, uint32_t rights)
{
	FOR_EACH_RESIDENT (it, trial->census) {
		if (trial->is_calm && it->id && it->node == trial->node && !it->is_doubtful &&
		    address_list_has(trial->want->exit.pods, it->ip) != !!(it->rights & rights))
			return "is wrong about which pods its exit confines";
	}
	return NULL;
}

/* A pod stays among the senders while there is no front node, or it would leave by its own host. */
static const char *judge_exit(const struct trial *trial, const struct access_entry *exit)
{
	const struct want_front *want = &trial->want->front;
	uint32_t rights = rights_to_use(exit);

	return judge_list(trial, want->senders, rights,
			  want->node.state == GATEWAY_HERE ? NOBODY : THIS_NODE,
			  "the pods that it sends to the exit")
		       ?: judge_list(trial, want->leavers, rights_granted_by(trial->node, exit),
				     want->is_listed ? ALL_NODES : NOBODY,
				     "the pods that it lets out")
		       ?: judge_confined(trial, rights);
}

/* ---- published ports */

static const struct want_publication *wanted_publication(const struct want_front *want,
							 const struct access_entry *entry)
{
	for (size_t i = 0; i < want->n_publications; i++) {
		const struct want_publication *it = &want->publications[i];
		bool is_same = it->n_ports == entry->ports.n;

		for (size_t k = 0; is_same && k < it->n_ports; k++)
			is_same = it->ports[k].protocol == entry->ports.ranges[k].protocol &&
				  it->ports[k].first == entry->ports.ranges[k].first &&
				  it->ports[k].last == entry->ports.ranges[k].last &&
				  it->ports[k].to == entry->ports.ranges[k].to;
		if (is_same)
			return it;
	}
	return NULL;
}

/* New visitors go to the ready targets. One whose agent is silent gets them only if there is no
 * other, and only then keeps those that it has. A target that is not ready keeps its own. */
static const char *judge_choice(const struct trial *trial, uint32_t rights,
				const struct want_publication *want)
{
	bool has_live = false, is_full = want->chosen.n == TARGETS_MAX, may_have_live = false;

	FOR_EACH_RESIDENT (it, trial->census) {
		if (it->rights & rights && !probes_tell(trial, it->node))
			return NULL;
		has_live |= is_owed(it, rights) && it->is_ready && it->node->core;
		may_have_live |= it->is_doubtful && it->rights & rights && it->node->core;
	}
	FOR_EACH_RESIDENT (it, trial->census) {
		bool is_chosen = address_list_has(want->chosen, it->ip);
		bool stays = it->node->core || !has_live;

		if (!is_owed(it, rights) || (!it->node->core && !has_live && may_have_live))
			continue;
		if (is_chosen && !(it->is_ready && stays))
			return "sends visitors to a target that is silent or not ready";
		if (!is_chosen && it->is_ready && stays && !is_full)
			return "sends no visitors to a target";
		if (address_list_has(want->kept, it->ip) != stays)
			return "is wrong about which targets keep their visitors";
	}
	for (size_t i = 0; has_live && i < want->chosen.n; i++)
		if (is_of_dead_member(trial->world, want->chosen.items[i]))
			return "sends visitors to a machine that has gone";
	return NULL;
}

static const char *judge_ports(const struct trial *trial, const struct access_entry *entry)
{
	const struct want_publication *want = wanted_publication(&trial->want->front, entry);
	enum extent extent = trial->want->front.is_listed ? ALL_NODES : NOBODY;
	uint32_t rights = rights_to_be_visited(entry);

	if (!want)
		return "lacks a published port";
	if (has_stranger(trial, want->chosen, rights, extent) ||
	    has_stranger(trial, want->kept, rights, extent))
		return "sends visitors to a pod that is no target";
	return judge_list(trial, want->local, rights, THIS_NODE, "its own targets")
		       ?: extent == ALL_NODES && trial->is_calm ? judge_choice(trial, rights, want)
								: NULL;
}

/* ---- multicast */

/* An interface takes part in one scope. Its network comes before its namespace, and both come
 * before its container's other networks. */
static const struct access_entry *multicast_scope(const struct ledger_config *config,
						  const struct resident *it)
{
	const struct access_entry *found = NULL;
	int best = 0;

	FOR_EACH_ENTRY (entry, config) {
		uint32_t scope = entry->kind == ACCESS_MULTICAST ? rights_to_use(entry) : 0;
		int rank = scope & it->own_scopes ? 2 + !strchr(entry->scopes, '/')
						  : (scope & it->scopes) != 0;

		found = rank > best ? entry : found;
		best = rank > best ? rank : best;
	}
	return found;
}

static bool takes_part(const struct trial *trial, const struct resident *it,
		       const struct access_entry *scope)
{
	return !it->is_doubtful && multicast_scope(trial->config, it) == scope;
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

static const char *judge_listeners(const struct trial *trial, const struct access_entry *scope,
				   const struct want_multicast *want)
{
	size_t n_allowed = 0;

	FOR_EACH_RESIDENT (it, trial->census) {
		const struct want_listener *listener =
			it->node == trial->node ? wanted_listener(want, it->ip) : NULL;
		uint32_t groups = 0;

		n_allowed += listener && (it->is_doubtful ? it->scopes & rights_to_use(scope)
							  : takes_part(trial, it, scope));
		if (it->node != trial->node || !takes_part(trial, it, scope))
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

static const char *judge_copies(const struct trial *trial, const struct node *to,
				const struct access_entry *scope, const struct want_multicast *want)
{
	uint32_t sent = 0, needed = 0, allowed = 0;

	for (size_t i = 0; i < want->n_copies; i++)
		if (want->copies[i].node == to->kernel.overlay_ip)
			sent |= group_bit(want->copies[i].group);
	FOR_EACH_RESIDENT (it, trial->census) {
		if (it->node == to && takes_part(trial, it, scope))
			needed |= it->groups;
		if (it->node == to && it->is_doubtful)
			allowed |= it->groups;
	}
	if (needed & ~sent)
		return "does not send a group to a node with a listener";
	return sent & ~(needed | allowed) ? "sends a group to a node without a listener" : NULL;
}

static const char *judge_multicast(const struct trial *trial, const struct access_entry *scope)
{
	const struct want_multicast *want = NULL;
	const struct world *world = trial->world;
	const char *flaw;

	for (size_t i = 0; i < trial->want->n_multicasts; i++)
		if (trial->want->multicasts[i].vni == scope->multicast.vni)
			want = &trial->want->multicasts[i];
	if (!want)
		return "lacks multicast for a scope";
	flaw = judge_listeners(trial, scope, want);
	for (uint32_t i = 0; !flaw && trial->is_calm && want->n_pods > 0 && i < world->n_nodes; i++)
		if (i != trial->node->index)
			flaw = judge_copies(trial, &world->nodes[i], scope, want);
	return flaw;
}

/* ---- the whole */

/* What the entries that were judged account for. */
struct tally {
	size_t n_clients, n_routes, n_multicasts, n_publications;
	bool is_host_open, has_exit;
};

static const char *judge_entry(const struct trial *trial, const struct access_entry *entry,
			       struct tally *tally)
{
	bool is_ours = uid_eq(&entry->nodes[0], &trial->node->uid);

	switch (entry->kind) {
	case ACCESS_CLIENT:
		tally->n_clients += is_ours && wanted_client(trial->node, entry);
		return is_ours ? judge_client(trial, entry) : NULL;
	case ACCESS_ROUTE:
		tally->n_routes++;
		return judge_route(trial, entry);
	case ACCESS_MULTICAST:
		tally->n_multicasts++;
		return judge_multicast(trial, entry);
	case ACCESS_HOST:
		tally->is_host_open |= is_ours;
		return is_ours ? judge_host(trial, entry) : NULL;
	case ACCESS_EXIT:
		tally->has_exit = true;
		return judge_front(trial, entry) ?: judge_exit(trial, entry);
	case ACCESS_PORTS:
		tally->n_publications++;
		return judge_front(trial, entry) ?: judge_ports(trial, entry);
	}
	abort();
}

static const char *judge_leftovers(const struct trial *trial, const struct tally *tally)
{
	const struct want_access *want = trial->want;
	size_t n_veths = 0;

	for (size_t i = 0; trial->is_calm && i < trial->node->kernel.n_ends; i++)
		n_veths += trial->node->kernel.ends[i].is_client;
	if (want->n_clients > tally->n_clients || n_veths > tally->n_clients)
		return "keeps a client that was removed";
	if (want->n_routes > tally->n_routes)
		return "keeps a route that was removed";
	if (want->n_multicasts > tally->n_multicasts)
		return "keeps multicast that is off";
	if (want->is_host_open != tally->is_host_open)
		return "is wrong about whether its host is open";
	if (want->front.n_publications > tally->n_publications)
		return "keeps a port that was removed";
	if (!tally->has_exit && !tally->n_publications &&
	    (want->front.has_entries || want->front.is_listed))
		return "keeps a front node that nothing needs";
	return tally->has_exit ? NULL : judge_exit(trial, &(struct access_entry){ ACCESS_EXIT });
}

static const char *judge_node(const struct trial *trial)
{
	struct tally tally = { 0 };
	const char *flaw = NULL;

	FOR_EACH_ENTRY (entry, trial->config)
		flaw = flaw ?: judge_entry(trial, entry, &tally);
	flaw = flaw ?: judge_leftovers(trial, &tally);
	flaw = flaw ?: access_judge_internet(trial->node, trial->config);
	return flaw ?: access_judge_node_addresses(trial->world, trial->node, trial->config);
}

/* weftd leaves the kernel as it is until the core has its first want. */
void access_check_step(struct world *world, struct node *node)
{
	const struct ledger *view = core_inspect_view(node->core);
	struct trial trial = { world, node, access_want(node), &view->config };
	uint64_t stamp = view->digest + ((uint64_t)node->life << 32) + trial.want->serial;
	struct census census;
	const char *flaw;

	if (trial.want->serial == 0 || world->failed)
		return;
	check_clients_stay(world, node);
	if (!world->climate.labels || watch_of(world, node)->judged == stamp)
		return;
	watch_of(world, node)->judged = stamp;
	census = rights_local_census(world, node);
	trial.census = &census;
	flaw = judge_node(&trial);
	if (flaw)
		world_violation(world, "A5", "n%u %s", node->index + 1, flaw);
	free(census.all);
}

static const char *judge_calm_node(struct world *world, struct node *node,
				   const struct census *census)
{
	struct trial trial = { world, node, access_want(node), newest_config(world), census, true };

	/* Until then, the kernel keeps what an earlier agent has left there. */
	if (trial.want->serial == 0 || (!trial.want->is_complete && trial.config->n_access > 0))
		return "does not clean up its kernel";
	return judge_node(&trial) ?: access_judge_node_routes(world, node, trial.config);
}

void access_expect_settled(struct world *world)
{
	for (int64_t waited_ms = 0; !world->failed; waited_ms += POLL_MS) {
		struct census census = rights_census(world, newest_config(world));
		const char *flaw = NULL;
		uint32_t n = 0;

		for (; !flaw && n < world->n_nodes; n++)
			if (world->nodes[n].core)
				flaw = judge_calm_node(world, &world->nodes[n], &census);
		free(census.all);
		if (!flaw)
			return;
		if (waited_ms >= SETTLE_MS)
			world_violation(world, "A4", "n%u %s", n, flaw);
		world_run_until(world, world->now_ms + POLL_MS);
	}
}
