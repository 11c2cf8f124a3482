/* SPDX-License-Identifier: Apache-2.0 */
/* Maintains the ledger's list of access entries (docs/internals/access.md). An entry describes a
 * WireGuard client, a route to a LAN, a scope in which multicast is enabled, or an open host. */
#include "core/ledger/private.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "core/api/mutants.h"

/* The entries are part of the ledger's config row, along with the network policies. That row must
 * fit into one message between agents, so the entries' total size is limited. */
enum { ENTRIES_BYTES_MAX = 16 << 10 };

static size_t entry_bytes(const struct access_entry *entry)
{
	/* A later command may give such an entry more nodes. */
	size_t n_nodes = access_uses_front(entry) ? ACCESS_GATEWAYS_MAX : entry->n_nodes;
	size_t bytes = 64 + 18 * n_nodes + strlen(entry->scopes);

	if (entry->kind == ACCESS_PORTS)
		return bytes + strlen(entry->ports.target) + 16 * entry->ports.n;
	return bytes + (entry->kind == ACCESS_CLIENT ? strlen(entry->client.name) : 0);
}

size_t entries_bytes(const struct ledger_config *config)
{
	size_t bytes = 0;

	FOR_EACH_ENTRY (entry, config)
		bytes += entry_bytes(entry);
	return bytes;
}

static bool is_same(const struct access_entry *a, const struct access_entry *b)
{
	switch (a->kind) {
	case ACCESS_CLIENT:
		return strcmp(a->client.name, b->client.name) == 0;
	case ACCESS_ROUTE:
		return ip_prefix_eq(a->route.prefix, b->route.prefix);
	case ACCESS_MULTICAST:
		return strcmp(a->scopes, b->scopes) == 0;
	case ACCESS_HOST:
		return access_has_node(a, &b->nodes[0]);
	case ACCESS_PORTS:
		return strcmp(a->ports.target, b->ports.target) == 0 &&
		       strcmp(a->scopes, b->scopes) == 0;
	case ACCESS_EXIT:
		break;
	}
	return true;
}

const struct access_entry *entries_find(const struct ledger_config *config,
					const struct access_entry *like)
{
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == like->kind && is_same(entry, like))
			return entry;
	return NULL;
}

const struct access_entry *entries_client_at(const struct ledger_config *config, uint32_t address)
{
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_CLIENT && entry->client.address == address)
			return entry;
	return NULL;
}

bool entries_share_scope(const struct access_entry *a, const struct access_entry *b)
{
	char ours[NAME_LEN_MAX + 1], theirs[NAME_LEN_MAX + 1];

	for (const char *list = a->scopes; access_next_scope(&list, ours);)
		for (const char *other = b->scopes; access_next_scope(&other, theirs);)
			if (strcmp(ours, theirs) == 0)
				return true;
	return false;
}

const char *entries_title(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry)
{
	const struct ip_prefix *prefix = &entry->route.prefix;

	if (entry->kind == ACCESS_CLIENT)
		text_line(text, "client %s", entry->client.name);
	else if (entry->kind == ACCESS_ROUTE)
		text_line(text, "route to %s/%u",
			  text_ip(TEXT_BUF(IP), prefix->ip.b, prefix->ip.len), prefix->len);
	else if (entry->kind == ACCESS_HOST)
		text_line(text, "route to that host");
	else if (entry->kind == ACCESS_EXIT)
		text_line(text, "exit");
	else if (entry->kind == ACCESS_PORTS)
		text_line(text, "published port %s%s",
			  entries_port_text(TEXT_BUF(ENTRY), *entry->ports.ranges),
			  entry->ports.n > 1 ? " with others" : "");
	else
		text_line(text, "multicast for %s", entry->scopes);
	return text;
}

const struct access_entry *entries_route_into(const struct ledger_config *config,
					      struct ip_prefix prefix)
{
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_ROUTE && ip_prefix_overlaps(entry->route.prefix, prefix))
			return entry;
	return NULL;
}

/* Removes the entries for which goes() returns true, and appends `added` unless it is NULL. */
static void put_list(struct ledger *ledger, bool (*goes)(const struct access_entry *, const void *),
		     const void *arg, const struct access_entry *added)
{
	struct ledger_config config = ledger->config;
	struct access_entry *list = xcalloc(config.n_access + 1, sizeof(*list));

	config.access = list;
	config.n_access = 0;
	config.changed = ledger->version;
	FOR_EACH_ENTRY (entry, &ledger->config)
		if (!goes(entry, arg))
			list[config.n_access++] = *entry;
	for (size_t i = 0; added && access_uses_front(added) && i < config.n_access; i++)
		if (access_uses_front(&list[i])) {
			list[i].n_nodes = added->n_nodes;
			memcpy(list[i].nodes, added->nodes, sizeof(added->nodes));
		}
	if (added)
		list[config.n_access++] = *added;
	if (added || config.n_access < ledger->config.n_access)
		ledger_put_config(ledger, &config);
	free(list);
}

static bool is_this(const struct access_entry *entry, const void *other)
{
	return entry == other;
}

static bool is_client_of(const struct access_entry *entry, const void *uid)
{
	return entry->kind == ACCESS_CLIENT && access_has_node(entry, uid);
}

static bool goes_with_node(const struct access_entry *entry, const void *uid)
{
	return entry->kind != ACCESS_ROUTE && !access_uses_front(entry) &&
	       access_has_node(entry, uid);
}

/* Removes the entries of a node that is leaving the cluster. Routes for which it was the gateway
 * are kept. Without the route, packets for that LAN would be treated as ordinary external traffic,
 * and leave through the sender's own node. */
void entries_remove_node(struct ledger *ledger, const struct uid *uid)
{
	put_list(ledger, goes_with_node, uid, NULL);
}

/* ---- validating new entries */

/* The functions in this section check a requested entry and fill in what the leader decides, such
 * as a client's address. If the entry cannot be accepted, they put the reason in the reply. */

static uint32_t block_of(const struct ledger *ledger, uint32_t address)
{
	return (address - ledger->config.range.ip) / BLOCK_SIZE;
}

/* Returns the next address after `last` that no WireGuard client has, wrapping round within the
 * block and skipping its first two addresses and its last. Returns 0 if the block is full. */
static uint32_t free_address_after(const struct ledger *ledger, uint32_t last)
{
	for (uint32_t step = 1; step < BLOCK_SIZE; step++) {
		uint32_t offset = (last + step) % BLOCK_SIZE;
		uint32_t address = last / BLOCK_SIZE * BLOCK_SIZE + offset;

		if (offset > 1 && offset < BLOCK_SIZE - 1 &&
		    !entries_client_at(&ledger->config, address))
			return address;
	}
	return 0;
}

/* Chooses an address for a WireGuard client. The leader does not know which addresses a node has
 * assigned to pods, so clients get a block of their own, which is granted together with the first
 * client. */
static uint32_t choose_address(const struct ledger *ledger, const struct uid *node)
{
	struct allocator allocator;
	uint32_t address = 0, block;

	FOR_EACH_ENTRY (entry, &ledger->config)
		if (is_client_of(entry, node) &&
		    ledger_owns(ledger, node, block_of(ledger, entry->client.address)))
			address = free_address_after(ledger, entry->client.address) ?: address;
	if (address)
		return address;
	allocator_init(&allocator, ledger, node, (uint32_t)ledger->n_attached);
	if (allocator.n_own >= ledger_max_blocks(ledger))
		return 0;
	return allocator_next(&allocator, 1, &block)
		       ? free_address_after(ledger, ledger_block_prefix(ledger, block).ip)
		       : 0;
}

/* Only a Kubernetes Node has Services, and only a plain machine has the names of containers. */
static bool suits_node(const struct access_entry *client, const struct peer_row *node)
{
	char scope[NAME_LEN_MAX + 1];

	for (const char *list = client->scopes; access_next_scope(&list, scope);)
		if (begins_with(scope, SCOPE_NAMESPACE) != (*node->node_ref != '\0'))
			return false;
	return true;
}

/* A command is applied again if the reply to its write was lost. Refusing it then would leave a
 * client whose private key nobody has, since weftctl shows the key only after a success. */
static bool repeats_client(const struct access_entry *client, const struct access_entry *old)
{
	return old && memcmp(&old->client.key, &client->client.key, sizeof(old->client.key)) == 0 &&
	       uid_eq(&old->nodes[0], &client->nodes[0]) &&
	       strcmp(old->scopes, client->scopes) == 0;
}

static void prepare_client(const struct ledger *ledger, struct access_entry *client,
			   struct reply *reply)
{
	const struct peer_row *node = ledger_member(ledger, &client->nodes[0]);

	if (!node) {
		ledger_reply(reply, OUTCOME_DENIED, "that node is not in the cluster");
		return;
	}
	if (RULE(client_suits_node, !suits_node(client, node))) {
		ledger_reply(reply, OUTCOME_DENIED,
			     "%.100s is %s: use that option alone, or choose another with --node",
			     node->name,
			     *node->node_ref ? "a Kubernetes Node, whose clients need --namespace"
					     : "no Kubernetes Node, so its clients need --network");
		return;
	}
	client->client.address = choose_address(ledger, &node->uid);
	if (RULE(client_has_address, !client->client.address))
		ledger_reply(reply, OUTCOME_DENIED,
			     "that node cannot get another block of addresses; see 'weftctl ipam'");
	FOR_EACH_ENTRY (entry, &ledger->config)
		if (entry->kind == ACCESS_CLIENT &&
		    RULE(client_key_is_new, memcmp(&entry->client.key, &client->client.key,
						   sizeof(entry->client.key)) == 0))
			ledger_reply(reply, OUTCOME_DENIED, "the client %s already has this key",
				     entry->client.name);
	if (RULE(client_name_is_new, entries_find(&ledger->config, client)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "there is already a client %s; remove it first to give it a new key",
			     client->client.name);
}

/* Returns false for special-purpose prefixes, such as loopback, link-local and multicast. A route
 * to link-local addresses would capture the pods' default gateway. It would also expose the gateway
 * node's cloud metadata service, and with it that node's credentials. */
static bool is_routable(struct ip_prefix prefix)
{
	static const struct ip_prefix special[] = {
		{ { { 0 }, 4 }, 8 },   { { { 127 }, 4 }, 8 }, { { { 169, 254 }, 4 }, 16 },
		{ { { 224 }, 4 }, 3 }, { { { 0 }, 16 }, 16 }, { { { 0xfe }, 16 }, 7 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(special); i++)
		if (ip_prefix_overlaps(prefix, special[i]))
			return false;
	return prefix.ip.len > 0 && prefix.len <= 8 * prefix.ip.len;
}

static bool has_same_nodes(const struct access_entry *a, const struct access_entry *b)
{
	return a->n_nodes == b->n_nodes &&
	       memcmp(a->nodes, b->nodes, a->n_nodes * sizeof(a->nodes[0])) == 0;
}

static void prepare_route(const struct ledger *ledger, const struct access_entry *route,
			  struct reply *reply)
{
	struct prefix range4 = ledger->config.range;
	struct ip_prefix range = route->route.prefix.ip.len == 4
					 ? ip_prefix_from4(range4)
					 : ip6_of_blocks(ledger_prefix6(ledger), range4, range4);

	/* A node has one routing table for all scopes, so the more specific of two overlapping
	 * routes would also capture the other's traffic. They must therefore use the same
	 * gateways. */
	FOR_EACH_ENTRY (entry, &ledger->config)
		if (entry->kind == ACCESS_ROUTE &&
		    entry->route.prefix.len != route->route.prefix.len &&
		    ip_prefix_overlaps(entry->route.prefix, route->route.prefix) &&
		    RULE(nested_routes_agree, !has_same_nodes(entry, route)))
			ledger_reply(reply, OUTCOME_DENIED,
				     "this prefix overlaps the %s, which has other gateways",
				     entries_title(TEXT_BUF(ENTRY), entry));
	if (RULE(route_spares_range, ip_prefix_overlaps(route->route.prefix, range)))
		ledger_reply(reply, OUTCOME_DENIED, "a %s would capture the pods' own range, %s/%u",
			     entries_title(TEXT_BUF(ENTRY), route),
			     text_ip(TEXT_BUF(IP), range.ip.b, range.ip.len), range.len);
	else if (RULE(route_is_routable, !is_routable(route->route.prefix)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "a route cannot include loopback, link-local or multicast addresses");
}

static void prepare_host(const struct ledger *ledger, const struct access_entry *host,
			 struct reply *reply)
{
	const struct peer_row *node = ledger_member(ledger, &host->nodes[0]);

	if (!node || RULE(host_is_one_node, host->n_nodes != 1))
		ledger_reply(reply, OUTCOME_DENIED, "that node is not in the cluster");
	else if (RULE(host_is_plain, *node->node_ref))
		ledger_reply(reply, OUTCOME_DENIED,
			     "%s is a Kubernetes Node, which all pods can reach already",
			     node->name);
}

static bool has_vni(const struct ledger_config *config, uint16_t vni)
{
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_MULTICAST && entry->multicast.vni == vni)
			return true;
	return false;
}

/* Assigns the VXLAN network identifier (VNI) for a scope's multicast traffic. If we reused the VNI
 * of a scope that was just removed, a node with an outdated ledger would deliver the traffic to the
 * wrong scope. The search therefore starts from the ledger version, which keeps increasing. */
static void prepare_multicast(const struct ledger *ledger, struct access_entry *multicast)
{
	const struct access_entry *old = entries_find(&ledger->config, multicast);

	multicast->multicast.vni = old ? old->multicast.vni : (uint16_t)ledger->version;
	while (!old && (multicast->multicast.vni == 0 ||
			has_vni(&ledger->config, multicast->multicast.vni)))
		multicast->multicast.vni++;
}

static void prepare_entry(const struct ledger *ledger, struct access_entry *entry,
			  struct reply *reply)
{
	const struct ledger_config *config = &ledger->config;
	const struct access_entry *old = entries_find(config, entry);
	size_t bytes;

	if (access_uses_front(entry))
		entries_front_prepare(ledger, entry, reply);
	bytes = entries_bytes(config) + entry_bytes(entry) - (old ? entry_bytes(old) : 0);
	if (RULE(entries_count, config->n_access == ACCESS_ENTRIES_MAX && !old) ||
	    RULE(entries_size, bytes > ENTRIES_BYTES_MAX))
		ledger_reply(reply, OUTCOME_DENIED,
			     "the cluster has %zu clients, routes and multicast networks, and no "
			     "room for more",
			     config->n_access);
	else if (entry->kind == ACCESS_CLIENT && repeats_client(entry, old))
		entry->client.address = old->client.address;
	else if (entry->kind == ACCESS_CLIENT)
		prepare_client(ledger, entry, reply);
	else if (entry->kind == ACCESS_ROUTE)
		prepare_route(ledger, entry, reply);
	else if (entry->kind == ACCESS_HOST)
		prepare_host(ledger, entry, reply);
	else if (entry->kind == ACCESS_MULTICAST)
		prepare_multicast(ledger, entry);
}

bool entries_apply(struct ledger *ledger, const struct access_change *change, struct reply *reply)
{
	const struct access_entry *old = entries_find(&ledger->config, &change->entry);
	struct access_entry entry = change->entry;

	reply->outcome = OUTCOME_OK;
	if (change->removes && access_uses_front(&entry))
		return entries_front_remove(ledger, &entry, reply);
	if (!change->removes)
		prepare_entry(ledger, &entry, reply);
	else if (!old)
		ledger_reply(reply, OUTCOME_DENIED, "there is no %s",
			     entries_title(TEXT_BUF(ENTRY), &entry));
	if (reply->outcome != OUTCOME_OK)
		return false;
	ledger->version++;
	put_list(ledger, is_this, old, change->removes ? NULL : &entry);
	if (!change->removes && entry.kind == ACCESS_CLIENT &&
	    !ledger_owns(ledger, &entry.nodes[0], block_of(ledger, entry.client.address)))
		ledger_set_block(ledger, block_of(ledger, entry.client.address), BLOCK_OWNED,
				 &entry.nodes[0], EVIDENCE_GRANTED);
	return true;
}
