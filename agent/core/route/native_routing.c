/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which peers may use native routing, that is, exchange pod traffic with this node directly
 * over a shared Ethernet link, without the tunnel (protocol.md 3.12). Many networks drop such
 * packets, so this only adds a candidate path, which is used once probes show that it works.
 */
#include "core/route/private.h"

/* After native routing is turned off, we accept native packets for this long, so that peers have
 * time to learn of the change and return to the tunnel. */
enum { CLOSING_MS = 30000 };

void native_routing_start(struct route_ctx *ctx, const struct start *start)
{
	struct native_routing *native = &ctx->native_routing;

	*native = (struct native_routing){ ctx->settings->native_routing, instant_never() };
	for (size_t i = 0; i < start->n_routes && !native->accepts; i++)
		if (start->routes[i].native)
			*native = (struct native_routing){ true, route_in_ms(ctx, CLOSING_MS) };
}

void native_routing_run(struct route_ctx *ctx)
{
	if (!route_is_past(ctx, ctx->native_routing.closes))
		return;
	ctx->native_routing = (struct native_routing){ false, instant_never() };
	peers_follow_all(ctx);
	route_node_changed(ctx);
}

void native_routing_view_changed(struct route_ctx *ctx)
{
	const struct access_entry *entry = entries_front(&ctx->view->config);
	bool is_front = entry && access_has_node(entry, &ctx->settings->uid);

	if (!ctx->settings->native_routing || is_front == ctx->native_routing.is_front)
		return;
	ctx->native_routing.is_front = is_front;
	peers_follow_all(ctx);
}

struct mac native_routing_own_nic(const struct route_ctx *ctx)
{
	return ctx->settings->native_routing ? ctx->node->underlay.nic : (struct mac){ 0 };
}

/* Whether another peer already uses this MAC address. We accept native packets only from a list of
 * the peers' MACs. If a malicious member could announce another member's MAC and then withdraw it,
 * the MAC would leave that list, and we would drop its real owner's packets. */
static bool is_nic_taken(const struct route_ctx *ctx, const struct uid *uid, const struct mac *nic)
{
	for (size_t i = 0; i < ctx->peers.n; i++)
		if (mac_eq(&ctx->peers.items[i]->nic, nic))
			return !uid_eq(&ctx->peers.items[i]->uid, uid);
	return false;
}

struct mac native_routing_nic_of(const struct route_ctx *ctx, const struct uid *uid,
				 const struct member_body *body)
{
	const struct underlay *underlay = &ctx->node->underlay;
	struct ip_prefix link = { underlay->ip, underlay->link_len };

	if (!ctx->native_routing.accepts || mac_is_zero(&underlay->nic) ||
	    !ip_prefix_has(link, &body->vtep_ip) || is_nic_taken(ctx, uid, &body->nic))
		return (struct mac){ 0 };
	return body->nic;
}
