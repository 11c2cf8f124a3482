/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A model of the kernels' part in relaying (protocol.md 3.15). Like the real one, a relay sends a
 * packet on by its own FDB. WireGuard follows the source of the last packet. Proxied connections
 * are not modelled: the tests in test/system have them.
 *
 *   F1  no packet passes two relays, so none can loop
 *   F2  a node believes a relay for a peer only if that peer has named the relay
 */
#include "core/api/action.h"
#include "core/api/event.h"
#include "links.h"
#include "world.h"

struct node;

/* How one kernel reaches one peer. As in a real FDB, the key is the peer's MAC address. A machine
 * would not do as the key, because faults move addresses and identities between machines. */
struct relay_nexthop {
	struct mac mac;
	struct found_route route; /* `sends_to` is in the FDB, or is WireGuard's endpoint */
	struct endpoint wanted;   /* by the last agent that has set `sends_to` */
	uint64_t believes;        /* a bit for each relay that may send VXLAN for the peer */
};

struct relay_nexthops {
	size_t n, cap;
	struct relay_nexthop *items; /* owned */
};

/* What one kernel has for one other machine. Nodes count from 1, and 0 is none. */
struct relay_state {
	struct endpoint ignored; /* one of those that this kernel ignores, for any peer */
	/* a bit for each node to which this kernel relays the peer's packets */
	uint64_t carries_to;
	/* a bit for each relay that this node's agent has named for the pair */
	uint64_t ever_named;
};

/* The result is valid until the next call. */
struct relay_nexthop *relays_nexthop(const struct world *world, uint32_t node, uint32_t peer);
uint32_t relays_between(const struct world *world, uint32_t from, uint32_t to);
void relays_install(struct world *world, const struct node *node, const struct forward *forward);
void relays_host_died(struct world *world, const struct node *node);
void relays_agent_starts(struct world *world, const struct node *node, struct start *start);

/* Follows a packet along the sender's route. Returns the transport on which it arrives, or NONE. */
enum transport relays_follow_route(struct world *world, const struct node *from,
				   const struct node *to, enum datagram_via via,
				   struct packet *packet);
/* These follow a packet that is sent to this outer address, and return whether it reaches `to`. */
bool relays_follow_vxlan(struct world *world, const struct node *from, const struct node *to,
			 struct endpoint remote, struct packet *packet);
bool relays_follow_udp(struct world *world, const struct node *from, const struct node *to,
		       struct endpoint remote, struct packet *packet, struct endpoint *ret_source);
