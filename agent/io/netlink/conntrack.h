/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Deletes the connections that conntrack remembers of freed addresses. Without that, the next pod
 * with such an address would inherit the NAT mappings of the previous pod, and would pass firewalls
 * as "established". daemon/conntrack.c calls this on a worker: the kernel's whole table must be
 * read.
 */
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "core/api/k8s_objects.h"
#include "io/netlink/hostport.h"

struct conntrack_address {
	uint32_t ip;
	/* The address belongs to another node's pod, which may still run. We delete only the flows
	 * that it serves without a handshake, so not TCP or SCTP. The client's next packet creates
	 * them again. */
	bool remote;
	/* a new pod has the address, so its flows stay; set by another thread */
	atomic_bool reused;
};

/* The blocks of other nodes whose routes have moved to WireGuard. WireGuard drops sources outside
 * the range, so they need SNAT. Only a new connection can get that, and an older one would hang. */
struct conntrack_moves {
	size_t n, cap;
	struct prefix *runs; /* owned; ascending and disjoint */
	struct prefix range;
	struct prefix48 prefix6;
};

/* Deletes the flows of `addresses`, which must be sorted, and of their IPv6 counterparts if there
 * is a prefix. Also deletes untranslated flows to the sorted `ports`, and the flows that `moves`
 * describes. Returns 0 or a negative errno. */
int conntrack_purge(size_t n, const struct conntrack_address *addresses, struct prefix48 prefix6,
		    const struct port_mappings *ports, const struct conntrack_moves *moves,
		    struct err *err);

struct conntrack_flows {
	size_t n, cap;
	struct flow *items; /* the caller frees them, after a failure too */
};

/* Adds the connections that are in a flowtable. It reads the whole table, too. */
int conntrack_offloaded(struct conntrack_flows *flows, struct err *err);
