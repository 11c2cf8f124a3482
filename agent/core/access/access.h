/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Three features that lead beyond unicast between pods (docs/internals/access.md). An operator
 * switches each on with an entry in the ledger, which names the networks or namespaces that may use
 * it. Without entries, this folder does nothing.
 *
 *   clients.c    a WireGuard client is a pod that the agent attaches by itself
 *   routes.c     chooses the gateway of each route, and lists the pods that may use it
 *   multicast.c  follows which pods have joined which groups
 *   scope.c      says whether a pod is in a network or a namespace
 *
 * The three features do not know each other. Each fills its part of one struct want_access, which
 * access.c builds anew after any change. The daemon hands that to io/access.
 */
#include "core/policy/policy.h"

struct access_ctx {
	struct node_ctx *node;
	struct ipam_ctx *ipam;
	struct route_ctx *route;
	struct pod_ctx *pod;
	struct policy_ctx *policy;
	/* Short for these members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	bool is_idle; /* there is no entry, and nothing is left of one */
	struct want_access want;
	struct arena arena;                     /* holds the lists of `want` */
	uint64_t local_version, remote_version; /* of the facts that `want` shows */
	struct instant built_at;
	struct access_report *report; /* owned; NULL before the first */

	uint64_t clients_version; /* of the ledger's config, when the clients were last checked */
	struct instant retry_clients_at;
	struct want_gateway *gateways; /* owned; one for each route */
	struct instant announce_at;    /* no change of multicast groups is announced before this */
	bool has_new_groups;
};

/* ---- access.c */

void access_init(struct access_ctx *ctx, struct policy_ctx *policy);
void access_done(struct access_ctx *ctx);
void access_run(struct access_ctx *ctx);
struct instant access_deadline(const struct access_ctx *ctx);
void access_reported(struct access_ctx *ctx, const struct access_report *report);

/* ---- clients.c */

/* Call this with each new ledger, before a pod can get an address from a new block. */
void clients_reserve_blocks(struct access_ctx *ctx);
/* Fills the answer to QUERY_OF_CLIENTS. */
struct query_facts;
void clients_describe(struct access_ctx *ctx, struct query_facts *ret);
/* Whether the flow is from a client to somewhere that is neither a pod nor on one of its routes. */
bool clients_refuse(struct access_ctx *ctx, const struct flow *flow);

/* ---- routes.c */

bool routes_gateway_is_down(const struct access_ctx *ctx, const struct uid *gateway);
/* Returns the gateway that the pods of the node `from` use, as far as we can tell; or NULL. */
const struct uid *routes_gateway(const struct access_ctx *ctx, const struct access_entry *route,
				 const struct uid *from);
/* Returns a route that is open to this flow, or NULL. */
const struct access_entry *routes_of_flow(const struct access_ctx *ctx, const struct flow *flow);

/* ---- multicast.c */

void multicast_heard(struct access_ctx *ctx, struct membership membership);
/* Lists each group of a scope once for each of its listeners. */
struct address_list multicast_joins(const struct access_ctx *ctx, const struct access_entry *scope,
				    struct arena *arena);
