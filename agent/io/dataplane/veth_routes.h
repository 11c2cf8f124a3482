/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Sets the routes for one interface inside a pod's network namespace. veth.c uses this while it
 * wires the interface.
 *
 * The first interface brings a default route. If the namespace already has one, of Weft or of
 * another network, that one stays in use: people who add a second network expect it (multus: "eth0
 * has the default route"). The later interface gets
 *
 *   - the same routes behind all that are there (metric), so that they count when the others go;
 *   - the way to all pods, unless the default route that counts is Weft's and leads there already;
 *   - a rule that what is sent from its address leaves by it: the node accepts each address from
 *     one interface only, so an answer that left by the default route would be dropped as spoofed.
 *
 * An interface that asks for no default route gets the way to all pods and the rule. Its metric
 * is high, so an interface of Weft with a default route still carries what goes to pods.
 *
 * With the interface the kernel removes its routes, not its rule, whose table is then empty and
 * lets pass. DEL has no way into the namespace, so the rule stays until another interface takes its
 * place.
 */
#include "base/err.h"
#include "core/api/action.h"
#include "io/netlink/netlink.h"

/* The default routes of one family that exist already. */
struct pod_routes {
	bool any;
	bool ours;            /* the one that counts is Weft's */
	uint32_t best, worst; /* metrics */
	uint32_t best_oif;
	bool to_pods; /* there is also a route of Weft's to all pods */
};

int pod_routes_read(struct netlink *inside, uint8_t family, struct pod_routes *ret,
		    struct err *err);
/* range: of all pods; length 0: not known. The interface must be up and have its address when the
 * batch reaches these messages. */
void pod_routes_put(struct netlink_batch *batch, const struct pod_routes *there, uint32_t ifindex,
		    struct ip ip, struct ip_prefix range, const struct wire_pod *pod);
