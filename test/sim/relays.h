/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A model of the kernels' part in relaying (protocol.md 3.15). Like the real one, a relay sends a
 * packet on by its own FDB. NAT, WireGuard's roaming and proxied connections are not modelled:
 * The tests in test/system have them.
 *
 *   F1  no packet passes two relays, so none can loop
 *   F2  a node believes a relay for a peer only if that peer has named the relay
 */
#include "core/api/action.h"
#include "world.h"

struct node;

/* What one kernel has for one peer. Nodes count from 1, and 0 is none. */
struct relay_state {
	uint32_t through, believes;
	/* a bit for each node to which this kernel relays the peer's packets */
	uint64_t carries_to;
	/* a bit for each relay that this node's agent has named for the pair */
	uint64_t ever_named;
};

struct relay_state *relays_state(const struct world *world, uint32_t node, uint32_t peer);
void relays_install(struct world *world, const struct node *node, const struct forward *forward);
void relays_host_died(struct world *world, const struct node *node);
/* Returns the node to which the packet goes first, or NULL if the kernels refuse to relay it. */
const struct node *relays_first_hop(struct world *world, const struct node *from,
				    const struct node *to);
