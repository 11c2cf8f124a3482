/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* A want as plain arrays, sorted by their first members: for the simulator and unit tests. */
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/action.h"

struct want_fdb { /* VTEP MAC -> underlay address, which is IPv4 in these tests */
	struct mac mac;
	uint32_t dst;
};

struct want_neigh { /* on the tunnel: next hop -> VTEP MAC */
	uint32_t ip;
	struct mac mac;
};

struct want_route {
	struct prefix dst;
	uint32_t metric;
	uint32_t via; /* 0: unreachable */
};

struct want_peers { /* owns its arrays */
	size_t n_fdb, n_neigh, n_routes, n_keep, n_members;
	struct want_fdb *fdb;
	struct want_neigh *neigh;
	struct want_route *routes; /* peers' runs and unreachable ones, not pods' */
	struct want_route *keep;   /* runs of peers that were not heard of */
	uint32_t *members;         /* underlay addresses VXLAN is accepted from */
};

void want_peers_done(struct want_peers *peers);
int fdb_cmp(const void *a, const void *b);

/* For entries that begin with an address. */
int address_cmp(const void *a, const void *b);
int route_cmp(const void *a, const void *b);
struct want_peers want_peers_of(const struct forward *forward);
