/* SPDX-License-Identifier: Apache-2.0 */
/* The functions through which core.c drives route/: setup, teardown, and the work that follows each
 * event. */
#include "core/route/private.h"

#include <stdlib.h>

#include "base/xalloc.h"

void route_init(struct route_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		struct ipam_ctx *ipam)
{
	ctx->node = node;
	ctx->member = member;
	ctx->ipam = ipam;
	ctx->out = &node->out;
	ctx->settings = &node->settings;
	ctx->view = &node->view;
	ctx->peers.due = ctx->peers.review_at = ctx->faults.announce_at = instant_never();
	ctx->direction_tests.due = ctx->relays.sweep_at = instant_never();
}

void route_done(struct route_ctx *ctx)
{
	nexthops_done(&ctx->forwarding.nexthops);
	peers_done(&ctx->peers);
	wg_done(&ctx->wg);
	free(ctx->channels.items);
	free(ctx->direction_tests.responders);
	free(ctx->relays.carried);
	free(ctx->found);
}

void route_start(struct route_ctx *ctx, const struct start *start)
{
	ctx->n_found = start->n_routes;
	if (start->n_routes > 0)
		ctx->found = xmemdup(start->routes, start->n_routes * sizeof(*start->routes));
	ctx->nat.is_behind = node_is_behind_nat(ctx->node);
	native_routing_start(ctx, start);
	lan_start(ctx, start);
	wg_start(ctx, start);
	rest_begin_awake(ctx);
}

struct owned_route {
	struct uid owner;
	const struct found_route *route;
};

static int owned_route_cmp(const void *a, const void *b)
{
	const struct owned_route *left = a, *right = b;
	int order = uid_cmp(&left->owner, &right->owner);

	return order ? order : (left->route > right->route) - (left->route < right->route);
}

/* After a restart, recovers each peer's encryption state and path from the routes that were found
 * in the kernel. A route is ignored if its gateway is not the nexthop address of the block's
 * current owner, because the block has then changed hands. */
void route_resume(struct route_ctx *ctx)
{
	const struct ledger *view = ctx->view;
	struct owned_route *routes = xcalloc(ctx->n_found, sizeof(*routes));
	size_t n = 0;

	for (size_t i = 0; i < ctx->n_found; i++) {
		uint32_t block = (ctx->found[i].dst.ip - view->config.range.ip) / BLOCK_SIZE;

		if (block < view->n_blocks && view->blocks[block].state == BLOCK_OWNED &&
		    !uid_eq(&view->blocks[block].owner, &ctx->settings->uid) &&
		    ctx->found[i].hop ==
			    nexthops_hop_of(&ctx->forwarding.nexthops, &view->blocks[block].owner))
			routes[n++] =
				(struct owned_route){ view->blocks[block].owner, &ctx->found[i] };
	}
	qsort(routes, n, sizeof(*routes), owned_route_cmp);
	for (size_t i = 0; i < n; i++) {
		wg_pairs_resume(ctx, &routes[i].owner, routes[i].route);
		peers_resume(ctx, &routes[i].owner, routes[i].route);
	}
	free(routes);
	free(ctx->found);
	ctx->found = NULL;
	ctx->n_found = 0;
}

void route_record_changed(struct route_ctx *ctx, const struct uid *uid,
			  const struct member_body *body)
{
	peers_follow_record(ctx, uid, body);
	if (body)
		wg_pairs_follow(ctx, uid, body);
	relay_carry_follow_record(ctx, uid, body);
	route_member_changed(ctx, uid);
}

void route_datagram(struct route_ctx *ctx, const struct datagram *datagram)
{
	struct path_ends ends;

	if (!channel_accept(ctx, datagram, &ends))
		return;
	if (datagram->backlog)
		probe_note_starved(ctx);
	switch (datagram->type) {
	case DATAGRAM_PROBE:
		probe_received(ctx, &ends, datagram);
		break;
	case DATAGRAM_ANSWER:
		probe_answered(ctx, &ends, datagram);
		break;
	case DATAGRAM_BEACON:
		if (datagram->via != VIA_BARE)
			direction_test_heard(ctx, &ends.member->uid);
		break;
	case DATAGRAM_RELAY:
		relay_received(ctx, &ends, datagram->relay);
		break;
	case DATAGRAM_TRANSPORT_ASK:
	case DATAGRAM_TRANSPORT_ANSWER:
		wg_received(ctx, &ends, datagram);
		break;
	case DATAGRAM_ENDPOINT_ASK:
	case DATAGRAM_ENDPOINT_ANSWER:
		nat_received(ctx, &ends, datagram);
	}
}

void route_run(struct route_ctx *ctx)
{
	nat_run(ctx);
	wg_run(ctx);
	native_routing_run(ctx);
	peers_run(ctx);
	direction_test_respond(ctx);
	path_faults_run(ctx);
	relay_carry_run(ctx);
}

struct instant route_deadline(const struct route_ctx *ctx)
{
	struct instant at = instant_min(wg_deadline(&ctx->wg), nat_deadline(ctx));

	at = instant_min(at, instant_min(ctx->peers.due, ctx->direction_tests.due));
	at = instant_min(at, instant_min(ctx->faults.announce_at, ctx->relays.sweep_at));
	return instant_min(at, ctx->native_routing.closes);
}
