/* SPDX-License-Identifier: Apache-2.0 */
#include "relays.h"

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/private.h"
#include "datagrams.h"
#include "node.h"
#include "wireguard.h"

static struct relay_state *relays_state(const struct world *world, uint32_t node, uint32_t peer)
{
	return &world->datagrams->relays[node * world->n_nodes + peer];
}

static struct relay_nexthop *nexthop_by_mac(const struct world *world, uint32_t node,
					    struct mac mac)
{
	struct relay_nexthops *all = &world->datagrams->nexthops[node];

	for (size_t i = 0; i < all->n; i++)
		if (mac_eq(&all->items[i].mac, &mac))
			return &all->items[i];
	*VEC_PUSH(all->items, all->n, all->cap) = (struct relay_nexthop){ .mac = mac };
	return &all->items[all->n - 1];
}

struct relay_nexthop *relays_nexthop(const struct world *world, uint32_t node, uint32_t peer)
{
	return nexthop_by_mac(world, node, uid_mac(&world->nodes[peer].uid));
}

void relays_host_died(struct world *world, const struct node *node)
{
	if (!world->climate.relays)
		return;
	world->datagrams->nexthops[node->index].n = 0;
	for (uint32_t i = 0; i < world->n_nodes; i++) {
		struct relay_state *state = relays_state(world, node->index, i);

		*state = (struct relay_state){ .ever_named = state->ever_named };
	}
}

/* Finds a node by its underlay address or its overlay address. */
static uint32_t number_at(const struct world *world, uint32_t ip)
{
	for (uint32_t i = 0; ip && i < world->n_nodes; i++)
		if (world->nodes[i].ip == ip || world->nodes[i].kernel.overlay_ip == ip)
			return i + 1;
	return 0;
}

static uint32_t number_of(const struct world *world, struct endpoint endpoint)
{
	struct ip ip = endpoint_ip(&endpoint);

	return number_at(world, ip_to4(&ip));
}

uint32_t relays_between(const struct world *world, uint32_t from, uint32_t to)
{
	uint32_t hop = number_of(world, relays_nexthop(world, from - 1, to - 1)->route.sends_to);

	return hop == to ? 0 : hop;
}

static uint64_t bit_of(uint32_t number)
{
	return number ? UINT64_C(1) << (number - 1) : 0;
}

static void check_belief(struct world *world, const struct node *node, const struct node *other)
{
	const struct peer *peer = peers_find(&node->core->route.peers, &other->uid);
	struct relay_state *state = relays_state(world, node->index, other->index);
	uint64_t believes = relays_nexthop(world, node->index, other->index)->believes;
	bool chooses = uid_cmp(&node->uid, &other->uid) < 0;

	for (enum path_slot slot = SLOT_RELAY; peer && slot < SLOTS; slot++)
		state->ever_named |= bit_of(number_of(world, peer->paths[slot].wg));
	/* In a random world, addresses and keys move between the machines. */
	if (world->options.story && !chooses &&
	    believes & ~relays_state(world, other->index, node->index)->ever_named)
		world_violation(world, "F2", "n%u believes a relay for n%u, which has not asked",
				node->index + 1, other->index + 1);
}

static void install_nexthop(struct world *world, const struct node *node,
			    const struct want_nexthop *run)
{
	struct relay_nexthop *nexthop = nexthop_by_mac(world, node->index, run->mac);
	struct endpoint wanted = endpoint_at(nexthop_vtep(run), 0);
	uint32_t peer = number_at(world, ip_to4(&run->dst));

	if (run->transport == TRANSPORT_WG)
		wanted = run->via.wg.ip_len ? run->via.wg : endpoint_at(run->dst, run->wg.port);
	nexthop->route = (struct found_route){ run->run, run->hop, run->mtu,
					       .sends_to = endpoint_eq(&wanted, &nexthop->wanted)
								   ? nexthop->route.sends_to
								   : wanted };
	nexthop->wanted = wanted;
	nexthop->believes = bit_of(number_at(world, ip_to4(&run->via.relay))) |
			    bit_of(number_at(world, ip_to4(&run->via.spare)));
	if (peer)
		check_belief(world, node, &world->nodes[peer - 1]);
}

void relays_install(struct world *world, const struct node *node, const struct forward *forward)
{
	struct want_nexthop run;

	if (!world->climate.relays)
		return;
	for (size_t cursor = 0; forward->nexthops.next(forward->nexthops.nexthops, &cursor, &run);)
		if (run.run.len && run.dst.len)
			install_nexthop(world, node, &run);
	for (uint32_t i = 0; i < world->n_nodes && forward->relays.known; i++) {
		struct relay_state *state = relays_state(world, node->index, i);

		state->carries_to = 0;
		state->ignored = i < forward->relays.n_ignored ? forward->relays.ignored[i]
							       : (struct endpoint){ 0 };
	}
	for (size_t i = 0; i < forward->relays.n_carried; i++) {
		uint32_t from = number_at(world, forward->relays.carried[i].from_ip);
		uint32_t to = number_at(world, forward->relays.carried[i].to_ip);

		if (!from || !to)
			continue;
		relays_state(world, node->index, from - 1)->carries_to |= bit_of(to);
		if (world->options.story && !world->wireguard &&
		    relays_between(world, node->index + 1, to))
			world_violation(world, "F1", "n%u relays to n%u through another relay",
					node->index + 1, to);
	}
}

void relays_agent_starts(struct world *world, const struct node *node, struct start *start)
{
	struct found_route *routes = (void *)(uintptr_t)start->routes;

	for (uint32_t i = 0; world->climate.relays && i < world->n_nodes; i++) {
		struct found_route route = relays_nexthop(world, node->index, i)->route;

		start->routes = routes = routes ?: xcalloc(world->n_nodes, sizeof(*routes));
		if (!world->wireguard && route.hop)
			routes[start->n_routes++] = route;
		for (size_t j = 0; j < start->n_routes; j++)
			if (routes[j].hop == route.hop)
				routes[j].sends_to = route.sends_to;
	}
}

/* ---- packets */

static bool carries(const struct world *world, uint32_t relay, const struct node *from,
		    const struct node *to)
{
	return relay && world->climate.relays &&
	       relays_state(world, relay - 1, from->index)->carries_to & bit_of(to->index + 1);
}

bool relays_follow_vxlan(struct world *world, const struct node *from, const struct node *to,
			 struct endpoint remote, struct packet *packet)
{
	struct ip ip = endpoint_ip(&remote);
	uint32_t relay;

	if (ip_to4(&ip) == to->ip)
		return !home_hides(from, to) && !home_hides(to, from) &&
		       link_carries(world, from, to, packet);
	relay = number_of(world, remote);
	return carries(world, relay, from, to) &&
	       relays_nexthop(world, to->index, from->index)->believes & bit_of(relay) &&
	       link_carries(world, from, &world->nodes[relay - 1], packet) &&
	       link_carries(world, &world->nodes[relay - 1], to, packet);
}

bool relays_follow_udp(struct world *world, const struct node *from, const struct node *to,
		       struct endpoint remote, struct packet *packet, struct endpoint *ret_source)
{
	uint32_t block = (from->kernel.overlay_ip - world->range.ip) / BLOCK_SIZE,
		 relay = number_of(world, remote);
	struct ip ip = endpoint_ip(&remote);

	packet->flow = LINK_FLOWS - 1;
	if (!prefix_has(world->range, ip_to4(&ip)))
		return home_pass(world, &world->nodes[from->index], remote, packet, ret_source) ==
			       to &&
		       link_carries(world, from, to, packet);
	*ret_source = endpoint_at(ip, relay_port_of((uint16_t)block));
	if (packet->is_relayed || !carries(world, relay, from, to))
		return false;
	*packet = (struct packet){ packet->size + 60, .is_relayed = true,
				   .is_resent = packet->is_resent, .age_ms = packet->age_ms };
	return relays_follow_route(world, from, &world->nodes[relay - 1], VIA_ROUTE, packet) !=
		       TRANSPORT_NONE &&
	       relays_follow_route(world, &world->nodes[relay - 1], to, VIA_ROUTE, packet) !=
		       TRANSPORT_NONE;
}

static bool roam_to(struct world *world, const struct node *node, const struct node *peer,
		    struct endpoint source)
{
	for (uint32_t i = 0; i < world->n_nodes; i++)
		if (endpoint_eq(&relays_state(world, node->index, i)->ignored, &source))
			return false;
	if (wireguard_way(world, node, peer)->transport == TRANSPORT_WG)
		relays_nexthop(world, node->index, peer->index)->route.sends_to = source;
	return true;
}

enum transport relays_follow_route(struct world *world, const struct node *from,
				   const struct node *to, enum datagram_via via,
				   struct packet *packet)
{
	enum transport transport = wireguard_carries(world, from, to, via);
	struct loss taken = world->datagrams->route_taken;
	struct endpoint remote, source;
	bool arrives;

	if (transport == TRANSPORT_NONE || (taken.from && datagrams_loss_applies(taken, from, to)))
		return TRANSPORT_NONE;
	packet->is_wireguard = transport == TRANSPORT_WG;
	if (!world->climate.relays)
		return link_carries(world, from, to, packet) ? transport : TRANSPORT_NONE;
	remote = relays_nexthop(world, from->index, to->index)->route.sends_to;
	if (transport == TRANSPORT_WG)
		arrives = relays_follow_udp(world, from, to, remote, packet, &source) &&
			  roam_to(world, to, from, source);
	else
		arrives = relays_follow_vxlan(world, from, to, remote, packet);
	return arrives ? transport : TRANSPORT_NONE;
}
