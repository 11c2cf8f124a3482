/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Deletes the connections that conntrack remembers of freed addresses. Else the next pod with such
 * an address gets the packets of the last one's NAT mappings, and passes firewalls as
 * "established". daemon/conntrack.c calls this on a worker: the kernel's whole table must be read.
 */
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "core/api/k8s_objects.h"
#include "io/netlink/hostport.h"

struct conntrack_address {
	uint32_t ip;
	/* Of another node's pod, which may still live. Only flows go that it could answer
	 * unasked: not TCP or SCTP. The client's next packet begins them anew. */
	bool remote;
	atomic_bool reused; /* by a new pod, whose connections stay; another thread may set it */
};

/* Runs of other nodes' blocks whose routes have gone to WireGuard. The peer drops a source outside
 * the range there, and only a new connection can be translated: an older one would hang. */
struct conntrack_moves {
	size_t n, cap;
	struct prefix *runs; /* owned; ascending and disjoint */
	struct prefix range;
	struct prefix48 prefix6;
};

/* The addresses are in ascending order. With a prefix, their IPv6 twins go too. So do flows to
 * one of the sorted `ports` that end at the node, and those that `moves` has stranded. Returns 0 or
 * a negative errno. */
int conntrack_purge(size_t n, const struct conntrack_address *addresses, struct prefix48 prefix6,
		    const struct port_mappings *ports, const struct conntrack_moves *moves,
		    struct err *err);

struct conntrack_flows {
	size_t n, cap;
	struct flow *items; /* the caller frees them, after a failure too */
};

/* Adds the connections that are in a flowtable. It reads the whole table, too. */
int conntrack_offloaded(struct conntrack_flows *flows, struct err *err);
