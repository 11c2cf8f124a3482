/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Who may reach whom, as docs/guides promises it. This model shares no code with core/access, and
 * reads no label: it knows each pod by its traits.
 *
 * A pod's rights are bits, such as "may use what is open to the network shop" or "is a target of
 * the name web on shop". Each entry of the ledger asks for one of several bits.
 */
#include "node.h"

/* What ports are published for: a name, a label, and two labels. */
enum { RIGHTS_TARGETS = 3 };
extern const char *const rights_targets[RIGHTS_TARGETS];

#define RIGHT_TO_SERVE_DNS (UINT32_C(1) << 7) /* for the clients of namespaces */
/* To use a route, an exit or an open host, or to be reached by a client. */
uint32_t rights_to_use(const struct access_entry *entry);
/* The part of them that this node grants. In a world without Kubernetes, no root ever agrees to an
 * offer for REFUSED_NETWORK. */
#define REFUSED_NETWORK "blog"
uint32_t rights_granted_by(const struct node *node, const struct access_entry *entry);
uint32_t rights_to_be_visited(const struct access_entry *ports);

/* One interface of a pod, or a client. */
struct resident {
	const struct node *node;
	uint32_t ip;
	uint32_t rights;
	/* Its agent may not know its labels, or that its veth has gone. Weft then owes it nothing,
	 * but must still not give it more than its rights. */
	bool is_doubtful;
	bool is_ready;
	/* For multicast, like the bits of rights_to_use(): the scopes of this interface, and those
	 * of the whole container. A client has none. */
	uint32_t own_scopes, scopes;
	uint32_t groups;
	const char *id; /* its container's; NULL: a client */
};

struct census {
	size_t n, cap;
	struct resident *all; /* owned */
};

#define FOR_EACH_RESIDENT(it, census)                                                           \
	for (const struct resident *it = (census)->all; it && it < (census)->all + (census)->n; \
	     it++)

/* All that run in the world, with the clients of `config`. */
struct census rights_census(struct world *world, const struct ledger_config *config);
/* The pods to which this agent has given an address. All of them are doubtful. */
struct census rights_local_census(const struct world *world, const struct node *node);
const struct resident *rights_resident_at(const struct census *census, uint32_t ip);

/* News of another node's pods can be of any age, so an address may keep the rights of all that have
 * ever had it. Call the first after each step of a core, before anybody hears of the step. */
void rights_remember(struct world *world, const struct node *node);
uint32_t rights_ever_at(const struct world *world, uint32_t ip);

/* ---- addresses */

struct span {
	uint32_t first, last;
};

enum { RIGHTS_SPANS_MAX = 16 + ACCESS_ENTRIES_MAX };

bool rights_is_private(uint32_t ip);
/* Lists the IPv4 addresses that are not the internet. The spans may overlap. */
size_t rights_not_internet(const struct ledger_config *config,
			   struct span ret[static RIGHTS_SPANS_MAX]);
