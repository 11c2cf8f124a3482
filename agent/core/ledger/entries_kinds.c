/* SPDX-License-Identifier: Apache-2.0 */
/* Describes each kind of access entry with one struct entry_kind, at the end of this file. The
 * functions before them serve clients, routes, open hosts and multicast; entries_front.c has those
 * of exits and published ports. */
#include "core/ledger/private.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/text.h"
#include "core/api/mutants.h"

/* ---- what several kinds have in common */

static size_t no_more_bytes(const struct access_entry *entry)
{
	(void)entry;
	return 0;
}

static void check_exists(const struct ledger_config *config, const struct access_entry *asked,
			 struct reply *reply)
{
	if (RULE(removed_entry_exists, !entries_find(config, asked)))
		ledger_reply(reply, OUTCOME_DENIED, "there is no %s",
			     entries_title(TEXT_BUF(ENTRY), asked));
}

static bool subtract_whole(struct access_entry *entry, const struct access_entry *asked)
{
	return !entries_kind(entry)->is_same(entry, asked);
}

/* ---- clients */

static bool is_same_client(const struct access_entry *a, const struct access_entry *b)
{
	return strcmp(a->client.name, b->client.name) == 0;
}

static void title_of_client(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry)
{
	text_line(text, "client %s", entry->client.name);
}

static size_t bytes_of_client(const struct access_entry *entry)
{
	return strlen(entry->client.name);
}

static uint32_t block_of_client(const struct ledger *ledger, const struct access_entry *entry)
{
	return (entry->client.address - ledger->config.range.ip) / BLOCK_SIZE;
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
		if (entry->kind == ACCESS_CLIENT && access_has_node(entry, node) &&
		    ledger_owns(ledger, node, block_of_client(ledger, entry)))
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
static bool suits_node(const struct access_entry *added, const struct peer_row *node)
{
	char scope[NAME_LEN_MAX + 1];

	for (const char *list = added->scopes; access_next_scope(&list, scope);)
		if (begins_with(scope, SCOPE_NAMESPACE) != (*node->node_ref != '\0'))
			return false;
	return true;
}

/* A command is applied again if the reply to its write was lost. Refusing it then would leave a
 * client whose private key nobody has, since weftctl shows the key only after a success. */
static bool repeats_client(const struct access_entry *added, const struct access_entry *old)
{
	return old && memcmp(&old->client.key, &added->client.key, sizeof(old->client.key)) == 0 &&
	       uid_eq(&old->nodes[0], &added->nodes[0]) && strcmp(old->scopes, added->scopes) == 0;
}

static void prepare_client(const struct ledger *ledger, struct access_entry *added,
			   struct reply *reply)
{
	const struct access_entry *old = entries_find(&ledger->config, added);
	const struct peer_row *node = ledger_member(ledger, &added->nodes[0]);

	if (repeats_client(added, old)) {
		added->client.address = old->client.address;
		return;
	}
	if (!node) {
		ledger_reply(reply, OUTCOME_DENIED, "that node is not in the cluster");
		return;
	}
	if (RULE(client_suits_node, !suits_node(added, node))) {
		ledger_reply(reply, OUTCOME_DENIED,
			     "%.100s is %s: use that option alone, or choose another with --node",
			     node->name,
			     *node->node_ref ? "a Kubernetes Node, whose clients need --namespace"
					     : "no Kubernetes Node, so its clients need --network");
		return;
	}
	added->client.address = choose_address(ledger, &node->uid);
	if (RULE(client_has_address, !added->client.address))
		ledger_reply(reply, OUTCOME_DENIED,
			     "that node cannot get another block of addresses; see 'weftctl ipam'");
	FOR_EACH_ENTRY (entry, &ledger->config)
		if (entry->kind == ACCESS_CLIENT &&
		    RULE(client_key_is_new, memcmp(&entry->client.key, &added->client.key,
						   sizeof(entry->client.key)) == 0))
			ledger_reply(reply, OUTCOME_DENIED, "the client %s already has this key",
				     entry->client.name);
	if (RULE(client_name_is_new, old))
		ledger_reply(reply, OUTCOME_DENIED,
			     "there is already a client %s; remove it first to give it a new key",
			     added->client.name);
}

/* ---- routes to LANs */

static bool is_same_route(const struct access_entry *a, const struct access_entry *b)
{
	return ip_prefix_eq(a->route.prefix, b->route.prefix);
}

static void title_of_route(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry)
{
	const struct ip_prefix *to = &entry->route.prefix;

	text_line(text, "route to %s/%u", text_ip(TEXT_BUF(IP), to->ip.b, to->ip.len), to->len);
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

static void prepare_route(const struct ledger *ledger, struct access_entry *added,
			  struct reply *reply)
{
	struct prefix range4 = ledger->config.range;
	struct ip_prefix range = added->route.prefix.ip.len == 4
					 ? ip_prefix_from4(range4)
					 : ip6_of_blocks(ledger_prefix6(ledger), range4, range4);

	/* A node has one routing table for all scopes, so the more specific of two overlapping
	 * routes would also capture the other's traffic. They must therefore use the same
	 * gateways. */
	FOR_EACH_ENTRY (entry, &ledger->config)
		if (entry->kind == ACCESS_ROUTE &&
		    entry->route.prefix.len != added->route.prefix.len &&
		    ip_prefix_overlaps(entry->route.prefix, added->route.prefix) &&
		    RULE(nested_routes_agree, !has_same_nodes(entry, added)))
			ledger_reply(reply, OUTCOME_DENIED,
				     "this prefix overlaps the %s, which has other gateways",
				     entries_title(TEXT_BUF(ENTRY), entry));
	if (RULE(route_spares_range, ip_prefix_overlaps(added->route.prefix, range)))
		ledger_reply(reply, OUTCOME_DENIED, "a %s would capture the pods' own range, %s/%u",
			     entries_title(TEXT_BUF(ENTRY), added),
			     text_ip(TEXT_BUF(IP), range.ip.b, range.ip.len), range.len);
	else if (RULE(route_is_routable, !is_routable(added->route.prefix)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "a route cannot include loopback, link-local or multicast addresses");
}

/* ---- open hosts */

static bool is_same_host(const struct access_entry *a, const struct access_entry *b)
{
	return access_has_node(a, &b->nodes[0]);
}

static void title_of_host(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry)
{
	(void)entry;
	text_line(text, "route to that host");
}

static size_t bytes_of_host(const struct access_entry *entry)
{
	return 18 * entry->host.n_guests;
}

static void prepare_host(const struct ledger *ledger, struct access_entry *host,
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

/* ---- multicast */

static bool is_same_multicast(const struct access_entry *a, const struct access_entry *b)
{
	return strcmp(a->scopes, b->scopes) == 0;
}

static void title_of_multicast(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry)
{
	text_line(text, "multicast for %s", entry->scopes);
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
static void prepare_multicast(const struct ledger *ledger, struct access_entry *added,
			      struct reply *reply)
{
	const struct access_entry *old = entries_find(&ledger->config, added);

	(void)reply;
	added->multicast.vni = old ? old->multicast.vni : (uint16_t)ledger->version;
	while (!old &&
	       (added->multicast.vni == 0 || has_vni(&ledger->config, added->multicast.vni)))
		added->multicast.vni++;
}

/* ---- the descriptors */

/* Takes one argument for each field of struct entry_kind. A plain initialiser would compile without
 * some of them. */
#define EVERY_FIELD(a, b, c, d, e, f, g, h) \
	{                                   \
		a, b, c, d, e, f, g, h      \
	}

/* clang-format off */
static const struct entry_kind client_kind = EVERY_FIELD(
	.nodes = ENTRY_IS_ON_NODE,
	.block = block_of_client,
	.is_same = is_same_client,
	.title = title_of_client,
	.more_bytes = bytes_of_client,
	.prepare = prepare_client,
	.check_removal = check_exists,
	.subtract = subtract_whole);

static const struct entry_kind route_kind = EVERY_FIELD(
	.nodes = ENTRY_HAS_GATEWAYS,
	.block = NULL,
	.is_same = is_same_route,
	.title = title_of_route,
	.more_bytes = no_more_bytes,
	.prepare = prepare_route,
	.check_removal = check_exists,
	.subtract = subtract_whole);

static const struct entry_kind host_kind = EVERY_FIELD(
	.nodes = ENTRY_IS_ON_NODE,
	.block = NULL,
	.is_same = is_same_host,
	.title = title_of_host,
	.more_bytes = bytes_of_host,
	.prepare = prepare_host,
	.check_removal = check_exists,
	.subtract = subtract_whole);

static const struct entry_kind multicast_kind = EVERY_FIELD(
	.nodes = ENTRY_HAS_NO_NODES,
	.block = NULL,
	.is_same = is_same_multicast,
	.title = title_of_multicast,
	.more_bytes = no_more_bytes,
	.prepare = prepare_multicast,
	.check_removal = check_exists,
	.subtract = subtract_whole);

static const struct entry_kind exit_kind = EVERY_FIELD(
	.nodes = ENTRY_USES_FRONT,
	.block = NULL,
	.is_same = entries_exit_is_same,
	.title = entries_exit_title,
	.more_bytes = no_more_bytes,
	.prepare = entries_exit_prepare,
	.check_removal = entries_exit_check_removal,
	.subtract = entries_exit_subtract);

static const struct entry_kind ports_kind = EVERY_FIELD(
	.nodes = ENTRY_USES_FRONT,
	.block = NULL,
	.is_same = entries_ports_is_same,
	.title = entries_ports_title,
	.more_bytes = entries_ports_bytes,
	.prepare = entries_ports_prepare,
	.check_removal = entries_ports_check_removal,
	.subtract = entries_ports_subtract);
/* clang-format on */

const struct entry_kind *entries_kind(const struct access_entry *entry)
{
	switch (entry->kind) {
	case ACCESS_CLIENT:
		return &client_kind;
	case ACCESS_ROUTE:
		return &route_kind;
	case ACCESS_MULTICAST:
		return &multicast_kind;
	case ACCESS_HOST:
		return &host_kind;
	case ACCESS_EXIT:
		return &exit_kind;
	case ACCESS_PORTS:
		return &ports_kind;
	}
	abort(); /* wire/ decodes no other kind */
}
