/* SPDX-License-Identifier: Apache-2.0 */
#include "homes.h"

#include "lib/defaults.h"
#include "network.h"
#include "node.h"
#include "wireguard.h"

enum { MAPPING_MS = 30000, WG_HEADERS = 60, IPV6_EXTRA = 20, ETHERNET_HEADER = 14 };

void homes_begin(struct world *world)
{
	if (!world->wireguard)
		wireguard_begin(world);
	for (uint32_t i = 0; i < world->climate.homes && i + 1 < world->n_nodes; i++)
		world->nodes[world->n_nodes - 1 - i].home.number = (uint8_t)(1 + i % 2);
}

bool home_lan_has(const struct node *node, uint32_t address)
{
	return node->home.number && prefix_has(HOME_LAN, address);
}

static uint32_t outer_ip(const struct node *node)
{
	return UINT32_C(0xcb007100) + 256U * node->home.n_moves + node->home.number;
}

struct ip home_ipv6(const struct node *node)
{
	struct ip ip = { { 0x20, 0x01, 0x0d, 0xb8, node->home.number, node->home.n_moves }, 16 };

	ip.b[15] = (uint8_t)(node->index + 1);
	return node->home.has_ipv6 ? ip : (struct ip){ 0 };
}

bool home_hides(const struct node *node, const struct node *from)
{
	return node->home.number && node->home.number != from->home.number;
}

static struct line line_of(const struct node *node, const struct node *other)
{
	if (!home_hides(node, other))
		return (struct line){ 0 };
	return node->home.line.delay_ms ? node->home.line : HOME_LINE;
}

struct line home_line_between(const struct node *a, const struct node *b)
{
	struct line x = line_of(a, b), y = line_of(b, a);

	return (struct line){ x.delay_ms + y.delay_ms, x.jitter_ms + y.jitter_ms,
			      x.loss_per_mille + y.loss_per_mille };
}

uint32_t home_address_seen_by(const struct node *node, const struct node *other)
{
	return home_hides(node, other) ? outer_ip(node) : node->ip;
}

static struct endpoint inner_endpoint(const struct node *node, uint8_t ip_len)
{
	return endpoint_at(ip_len == 16 ? home_ipv6(node) : ip_from4(node->ip),
			   default_config.wg_port);
}

static struct endpoint outer_endpoint(const struct node *node, struct endpoint remote,
				      bool is_displaced)
{
	uint32_t random = node->home.has_random_ports ? (remote.port * 7U + remote.ip[3]) % 499 : 0;

	if (!node->home.number || remote.ip_len == 16)
		return inner_endpoint(node, remote.ip_len);
	return endpoint_at(ip_from4(outer_ip(node)),
			   (uint16_t)(10000 + 500 * node->index + random + 20000 * is_displaced));
}

static int64_t end_of(const struct home_mapping *mapping)
{
	return mapping->until_ms > mapping->stranger_until_ms ? mapping->until_ms
							      : mapping->stranger_until_ms;
}

/* Returns the mapping for this endpoint, which replaces the oldest if it is new. */
static struct home_mapping *get_mapping(struct home *home, const struct endpoint *remote)
{
	struct home_mapping *oldest = home->mappings;

	for (struct home_mapping *at = home->mappings; at < home->mappings + HOME_MAPPINGS; at++) {
		if (endpoint_eq(&at->remote, remote))
			return at;
		if (end_of(at) < end_of(oldest))
			oldest = at;
	}
	*oldest = (struct home_mapping){ *remote };
	return oldest;
}

static bool line_carries(struct node *node, struct endpoint to, const struct packet *packet)
{
	unsigned size = packet->size + WG_HEADERS + (to.ip_len == 16 ? IPV6_EXTRA : 0U);
	bool is_too_large = node->home.mtu && size > node->home.mtu;

	node->home.n_bytes += size + ETHERNET_HEADER;
	node->home.n_fragmented += is_too_large;
	return !is_too_large || !node->home.drops_fragments;
}

static bool lets_out(const struct world *world, struct node *node, struct endpoint to,
		     const struct packet *packet, struct endpoint *ret_source)
{
	struct home_mapping *mapping;

	if (!line_carries(node, to, packet) ||
	    (packet->ttl && packet->ttl <= 1 + node->home.has_carrier))
		return false;
	mapping = get_mapping(&node->home, &to);
	if (mapping->until_ms <= world->now_ms)
		mapping->is_displaced = mapping->stranger_until_ms > world->now_ms;
	mapping->until_ms = world->now_ms + MAPPING_MS;
	*ret_source = outer_endpoint(node, to, mapping->is_displaced);
	return packet->ttl == 0;
}

static bool lets_in(const struct world *world, struct node *node, struct endpoint from,
		    struct endpoint to, const struct packet *packet)
{
	struct endpoint usual = outer_endpoint(node, from, false), outer;
	struct ip ip = endpoint_ip(&to), own = endpoint_ip(&usual);
	struct home_mapping *mapping;

	if (!ip_eq(&ip, &own) || !line_carries(node, to, packet))
		return false;
	mapping = get_mapping(&node->home, &from);
	outer = outer_endpoint(node, from, mapping->is_displaced);
	if (mapping->until_ms > world->now_ms && endpoint_eq(&outer, &to))
		return true;
	if (node->home.tracks_strangers && endpoint_eq(&usual, &to))
		mapping->stranger_until_ms = world->now_ms + MAPPING_MS;
	return false;
}

static bool is_at(const struct node *node, struct endpoint at)
{
	struct endpoint own = inner_endpoint(node, at.ip_len);

	return own.ip_len == at.ip_len && memcmp(own.ip, at.ip, at.ip_len) == 0;
}

struct node *home_pass(struct world *world, struct node *from, struct endpoint to,
		       const struct packet *packet, struct endpoint *ret_source)
{
	struct node *end = world->nodes + world->n_nodes;

	*ret_source = inner_endpoint(from, to.ip_len);
	for (struct node *node = world->nodes; node < end; node++)
		if (node->home.number == from->home.number && is_at(node, to))
			return node;
	if (from->home.number && !lets_out(world, from, to, packet, ret_source))
		return NULL;
	for (struct node *node = world->nodes; node < end; node++)
		if (node->home.number != from->home.number &&
		    (node->home.number ? lets_in(world, node, *ret_source, to, packet)
				       : is_at(node, to)))
			return node;
	return NULL;
}

void home_move(struct world *world, uint8_t number)
{
	for (struct node *node = world->nodes; node < world->nodes + world->n_nodes; node++) {
		if (node->home.number != number)
			continue;
		node->home.n_moves++;
		memset(node->home.mappings, 0, sizeof(node->home.mappings));
		for (uint32_t other = 0; other < world->n_nodes; other++)
			if (home_hides(node, &world->nodes[other]))
				net_reset_between(world, node->index, other);
		node_underlay_changed(world, node);
	}
}
