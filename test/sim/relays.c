/* SPDX-License-Identifier: Apache-2.0 */
#include "relays.h"

#include "core/private.h"
#include "datagrams.h"
#include "node.h"
#include "wireguard.h"

struct relay_state *relays_state(const struct world *world, uint32_t node, uint32_t peer)
{
	return &world->datagrams->relays[node * world->n_nodes + peer];
}

void relays_host_died(struct world *world, const struct node *node)
{
	for (uint32_t i = 0; world->climate.relays && i < world->n_nodes; i++) {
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

static uint64_t bit_of(uint32_t number)
{
	return number ? UINT64_C(1) << (number - 1) : 0;
}

static void install_peer(struct world *world, const struct node *node, const struct node *peer,
			 const struct want_nexthop *nexthop)
{
	const struct route_ctx *route = &node->core->route;
	const struct relay_pair *pair = relays_find(&route->relays, &peer->uid);
	struct relay_state *state = relays_state(world, node->index, peer->index);
	struct ip wg = endpoint_ip(&nexthop->via.wg);
	bool encrypted = nexthop->transport != TRANSPORT_TUNNEL;
	uint32_t relay = number_at(world, ip_to4(encrypted ? &wg : &nexthop->via.relay));

	if (pair && pair->relay != RELAY_NONE)
		state->ever_named |= bit_of(number_at(world, relay_address_of(route, pair->relay)));
	state->through = nexthop->via.relayed ? relay : 0;
	state->believes = encrypted ? 0 : relay;
	/* In a random world, addresses and keys move between the machines. */
	if (world->options.story &&
	    bit_of(state->believes) & ~relays_state(world, peer->index, node->index)->ever_named)
		world_violation(world, "F2", "n%u believes n%u for n%u, which has not asked",
				node->index + 1, relay, peer->index + 1);
}

void relays_install(struct world *world, const struct node *node, const struct forward *forward)
{
	if (!world->climate.relays)
		return;
	for (const struct node *peer = world->nodes; peer < world->nodes + world->n_nodes; peer++) {
		struct mac mac = uid_mac(&peer->uid);
		struct want_nexthop nexthop;

		if (forward->nexthops.by_mac(forward->nexthops.nexthops, &mac, &nexthop) &&
		    nexthop.dst.len)
			install_peer(world, node, peer, &nexthop);
		if (forward->relays.known)
			relays_state(world, node->index, peer->index)->carries_to = 0;
	}
	for (size_t i = 0; i < forward->relays.n_carried; i++) {
		uint32_t from = number_at(world, forward->relays.carried[i].from_ip);
		uint32_t to = number_at(world, forward->relays.carried[i].to_ip);

		if (!from || !to)
			continue;
		relays_state(world, node->index, from - 1)->carries_to |= bit_of(to);
		if (world->options.story && relays_state(world, node->index, to - 1)->through)
			world_violation(world, "F1", "n%u relays to n%u through another relay",
					node->index + 1, to);
	}
}

const struct node *relays_first_hop(struct world *world, const struct node *from,
				    const struct node *to)
{
	const struct relay_state *there, *back;
	uint32_t relay;
	bool encrypted;

	if (!world->climate.relays)
		return to;
	there = relays_state(world, from->index, to->index);
	back = relays_state(world, to->index, from->index);
	encrypted = wireguard_carries(world, from, to, VIA_ROUTE) == TRANSPORT_WG;
	relay = encrypted && uid_cmp(&to->uid, &from->uid) < 0 ? back->through : there->through;
	if (!relay)
		return to;
	if (!(relays_state(world, relay - 1, from->index)->carries_to & bit_of(to->index + 1)) ||
	    (!encrypted && back->believes != relay))
		return NULL;
	return &world->nodes[relay - 1];
}
