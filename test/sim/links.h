/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The underlay as single packets meet it. Each direction between two machines has its own faults,
 * and shares the cuts of network.h. */
#include "world.h"

enum { LINK_FLOWS = 8, LINK_LARGE = 1000 };

/* Zeroed: it has no fault. */
struct link {
	uint16_t too_large; /* packets from this size on are lost; 0: none */
	uint16_t delay_ms, jitter_ms;
	uint8_t loss_percent, large_loss_percent;
	uint8_t dead_flows; /* so many of the LINK_FLOWS members of a bundle */
	bool drops_tcp;     /* inside VXLAN */
	bool drops_wireguard;
};

struct packet {
	uint16_t size; /* inside the tunnel */
	uint8_t flow;
	uint8_t ttl; /* 0: enough for any path */
	bool is_tcp, is_wireguard, is_relayed;
	bool is_resent; /* it stands for a whole request, which survives the loss of a line */
	int64_t age_ms;
};

struct node;

struct link *link_of(const struct world *world, uint32_t from, uint32_t to); /* by their indices */
/* Returns false if the packet is lost. */
bool link_carries(struct world *world, const struct node *from, const struct node *to,
		  struct packet *packet);
