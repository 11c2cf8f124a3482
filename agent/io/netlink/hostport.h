/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* A hostPort at one address of the node: one element of a map in table inet weft. */
#include "core/api/types.h"

struct port_way {
	struct ip ip, pod_ip; /* of one family */
	uint8_t protocol;
	uint16_t port, pod_port;
	/* For dataplane/hostport.c. */
	uint8_t rank; /* of several ways with one key, the lowest counts */
	bool is_new;  /* conntrack may still send its flows elsewhere */
};

struct port_ways {
	size_t n, cap;
	struct port_way *items; /* owned */
};

void port_ways_add(struct port_ways *ways, const struct port_way *way);
/* Keeps one way of each key: address, protocol and port. */
void port_ways_sort(struct port_ways *ways);
/* Of sorted ways: the one with this key, or NULL. */
const struct port_way *port_ways_find(const struct port_ways *ways, const struct port_way *key);
/* The same, if it also leads to the same place. */
const struct port_way *port_ways_find_same(const struct port_ways *ways,
					   const struct port_way *way);
void port_ways_done(struct port_ways *ways);
