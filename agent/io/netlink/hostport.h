/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* A hostPort at one address of the node: one element of a map in table inet weft. */
#include "core/api/types.h"

struct port_mapping {
	struct ip ip, pod_ip; /* of one family */
	uint8_t protocol;
	uint16_t port, pod_port;
	/* For dataplane/hostport.c. */
	uint8_t rank; /* among mappings with the same key, the lowest rank wins */
	bool is_new;  /* conntrack may still send its flows elsewhere */
};

struct port_mappings {
	size_t n, cap;
	struct port_mapping *items; /* owned */
};

/* Sorts the list, and keeps one mapping for each key: address, protocol and port. */
void port_mappings_sort(struct port_mappings *mappings);
/* Returns the mapping with this key from a sorted list, or NULL. */
const struct port_mapping *port_mappings_find(const struct port_mappings *mappings,
					      const struct port_mapping *key);
/* Returns that mapping only if it also leads to the same address and port of a pod. */
const struct port_mapping *port_mappings_find_same(const struct port_mappings *mappings,
						   const struct port_mapping *mapping);
void port_mappings_done(struct port_mappings *mappings);
