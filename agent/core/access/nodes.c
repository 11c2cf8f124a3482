/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which Kubernetes Nodes this node reaches at their own addresses through the tunnel
 * (docs/internals/access.md). The API server, metrics-server and kube-proxy all dial those
 * addresses, which lead nowhere if they are private and NAT is in between.
 *
 * A node announces its address itself, so the address gets a route only if it has no other meaning
 * here. We announce the Nodes that got none, and any node's status can then name all such pairs.
 */
#include "core/access/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/xalloc.h"
#include "core/api/mutants.h"

enum {
	REVIEW_MS = 1000,
	RELEARN_MS = 10000, /* how long a new agent waits for the other nodes' records */
	CLOUD_NETWORK_LEN = 16,
};

static uint32_t address_in(const struct member_body *body)
{
	return ip_to4(body->node_ip.len ? &body->node_ip : &body->vtep_ip);
}

static uint32_t address_of(const struct access_ctx *ctx, const struct member *member)
{
	struct member_body body;

	gossip_body(ctx->route->member, member, &body);
	return address_in(&body);
}

/* ---- which Nodes need a route */

/* The ledger keeps a reinstalled or deleted Node for minutes, while its address has a new owner. */
static bool is_removed(const struct access_ctx *ctx, const struct member *member)
{
	return RULE(removed_node_has_no_address, k8s_lacks_member(ctx->node, &member->uid));
}

/* Whether the Node's address can be reached without Weft, as within one home or over a VPN. The
 * probes of the direct path tell, unless the Node has another address than the one that they test.
 * Until they have a result, two nodes behind NAT count as near, so that no LAN loses its traffic.
 * Failing all that, two nodes are near if they share a router's public address. */
static bool is_near(const struct access_ctx *ctx, const struct member *member,
		    const struct member_body *body)
{
	const struct peer *peer = peers_find(&ctx->route->peers, &member->uid);
	struct ip outer = endpoint_ip(&body->outer), own = endpoint_ip(&ctx->node->outer);

	if (peer && !body->node_ip.len) {
		if (peer->paths[SLOT_DIRECT].history.has_answered)
			return true;
		if (peer->chosen > SLOT_DIRECT)
			return false;
		if (member->behind_nat && ctx->route->nat.is_behind)
			return true;
	}
	return outer.len && ip_eq(&outer, &own);
}

/* Returns false if the member is no Node, or can be reached without a route. */
static bool find_route(const struct access_ctx *ctx, const struct member *member,
		       struct want_gateway *ret)
{
	const struct peer_row *row = ledger_member(ctx->view, &member->uid);
	struct member_body body;
	struct ip address;

	if (!row || !*row->node_ref || uid_eq(&member->uid, &ctx->settings->uid) ||
	    is_removed(ctx, member))
		return false;
	gossip_body(ctx->route->member, member, &body);
	address = ip_from4(address_in(&body));
	*ret = (struct want_gateway){ ip_prefix_of_host(address), GATEWAY_ELSEWHERE,
				      flow_node_address(ctx->policy, &member->uid) };
	return ret->ip && GUARD(node_is_private, ip_is_private(&address)) &&
	       GUARD(node_spares_services, !ip_prefix_has(ctx->node->k8s.services.v4, &address)) &&
	       GUARD(node_spares_range, !prefix_has(ctx->settings->range, ip_to4(&address))) &&
	       GUARD(node_is_far, !is_near(ctx, member, &body));
}

/* ---- which addresses mean something else */

static bool is_in_foreign_route(const struct access_ctx *ctx, const struct member *member,
				const struct ip *address)
{
	FOR_EACH_ENTRY (entry, &ctx->view->config)
		if (entry->kind == ACCESS_ROUTE && ip_prefix_has(entry->route.prefix, address) &&
		    !access_has_node(entry, &member->uid))
			return true;
	return false;
}

/* A cloud machine reaches the other subnets of its private network by the default route, so its
 * routes do not show them. Such a network is usually a /16; those in 192.168 are homes. */
static bool is_in_cloud_network(const struct access_ctx *ctx, uint32_t address)
{
	uint32_t own = ip_to4(&ctx->node->underlay.ip), mask = prefix_mask(CLOUD_NETWORK_LEN);

	return !ctx->route->nat.is_behind && (own & mask) == (address & mask) &&
	       own >> 16 != 0xc0a8;
}

static bool is_shadowed(const struct access_ctx *ctx, uint32_t address)
{
	for (size_t i = 0; ctx->report && i < ctx->report->n_shadowed; i++)
		if (ctx->report->shadowed[i] == address)
			return true;
	return false;
}

/* The result of one review. */
struct review {
	uint32_t *addresses; /* of all members, in the order of their slots; NULL until needed */
	size_t n, cap;
	struct want_gateway *routes;
	size_t n_unreached;
	struct unreached unreached[UNREACHED_MAX];
};

static bool has_twin(const struct access_ctx *ctx, struct review *review, uint32_t address)
{
	const struct members *members = &ctx->route->member->members;
	size_t n = 0;

	if (!review->addresses) {
		review->addresses = xcalloc(members->n, sizeof(*review->addresses));
		for (size_t i = 0; i < members->n; i++)
			if (!is_removed(ctx, members->slots[i]))
				review->addresses[i] = address_of(ctx, members->slots[i]);
	}
	for (size_t i = 0; i < members->n; i++)
		n += review->addresses[i] == address;
	return n > 1;
}

static void add_unreached(struct review *review, uint32_t overlay_ip, enum node_obstacle obstacle)
{
	if (review->n_unreached < UNREACHED_MAX)
		review->unreached[review->n_unreached++] =
			(struct unreached){ overlay_ip, obstacle };
}

/* Only io/access can tell that the host has a route of its own to an address. Such an address stays
 * in the list, so that io/access goes on checking it. */
static void review_member(const struct access_ctx *ctx, struct review *review,
			  const struct member *member)
{
	struct want_gateway route;
	uint32_t address;
	size_t at;

	if (review->n == NODE_ROUTES_MAX || !find_route(ctx, member, &route))
		return;
	address = ip_to4(&route.prefix.ip);
	if (RULE(node_has_no_twin, has_twin(ctx, review, address)))
		return add_unreached(review, route.ip, NODE_IS_TWIN);
	if (RULE(node_spares_routes, is_in_foreign_route(ctx, member, &route.prefix.ip)))
		return add_unreached(review, route.ip, NODE_IN_ROUTE);
	if (RULE(node_spares_cloud, is_in_cloud_network(ctx, address)))
		return add_unreached(review, route.ip, NODE_IN_OWN_LAN);
	if (RULE(node_spares_lan, is_shadowed(ctx, address))) {
		add_unreached(review, route.ip, NODE_IN_OWN_LAN);
		route.state = GATEWAY_NONE;
	}
	at = VEC_LOWER_BOUND(review->n, i, ip_to4(&review->routes[i].prefix.ip) < address);
	assert(at == review->n || ip_to4(&review->routes[at].prefix.ip) > address);
	*VEC_INSERT(review->routes, review->n, review->cap, at) = route;
}

/* ---- passing the result to the kernel and to the other nodes */

static bool has_same_routes(const struct want_nodes *want, const struct review *review)
{
	for (size_t i = 0; i < want->n && want->n == review->n; i++) {
		const struct want_gateway *a = &want->items[i], *b = &review->routes[i];

		if (!ip_prefix_eq(a->prefix, b->prefix) || a->state != b->state || a->ip != b->ip)
			return false;
	}
	return want->n == review->n;
}

/* Until weft-kube reports the Node's address, we assume the one that the tunnel is bound to. */
static struct ip find_own_ip(const struct access_ctx *ctx)
{
	const struct node_ctx *node = ctx->node;
	struct ip own = node->k8s.host_ip.len ? node->k8s.host_ip : node->underlay.ip;
	struct ip known = node_underlay_ip(node);

	return own.len == 4 && ip_is_private(&own) && !ip_eq(&own, &known) ? own : (struct ip){ 0 };
}

/* Any change of our record samples the address anew, so only the record can tell what was sent. */
static bool has_announced_address(const struct access_ctx *ctx)
{
	const struct member *self =
		members_by_uid(&ctx->route->member->members, &ctx->settings->uid);
	struct ip own = find_own_ip(ctx);
	struct member_body body;

	if (!self)
		return true;
	gossip_body(ctx->route->member, self, &body);
	return ip_eq(&own, &body.node_ip);
}

static void announce(struct access_ctx *ctx, const struct review *review)
{
	struct node_routes *nodes = &ctx->nodes;

	if (has_announced_address(ctx) &&
	    memcmp(review->unreached, nodes->unreached, sizeof(nodes->unreached)) == 0)
		return;
	nodes->n_unreached = review->n_unreached;
	memcpy(nodes->unreached, review->unreached, sizeof(nodes->unreached));
	gossip_self_changed(ctx->route->member);
}

/* The first record must already have our address, or the others would drop its route each time this
 * agent restarts. */
void nodes_complete_record(const struct access_ctx *ctx, struct member_body *body)
{
	if (ctx->settings->k8s)
		body->node_ip = find_own_ip(ctx);
	body->n_unreached = ctx->nodes.n_unreached;
	body->unreached = ctx->nodes.unreached;
}

bool nodes_run(struct access_ctx *ctx)
{
	const struct members *members = &ctx->route->member->members;
	struct node_routes *nodes = &ctx->nodes;
	struct review review = { 0 };
	bool is_partial = instant_diff_ms(ctx->out->now, ctx->node->started_at) < RELEARN_MS;

	if (!ctx->settings->k8s || !instant_reached(ctx->out->now, nodes->review_at))
		return false;
	nodes->review_at = instant_add_ms(ctx->out->now, REVIEW_MS + (int64_t)members->n);
	for (size_t i = 0; i < members->n; i++)
		if (members->slots[i]->behind_nat || ctx->route->nat.is_behind)
			review_member(ctx, &review, members->slots[i]);
	free(review.addresses);
	announce(ctx, &review);
	if (has_same_routes(&nodes->want, &review) && is_partial == nodes->want.is_partial) {
		free(review.routes);
		return false;
	}
	free(nodes->routes);
	nodes->routes = review.routes;
	nodes->want = (struct want_nodes){ review.n, review.routes, is_partial };
	return true;
}

size_t nodes_list_unreached(struct access_ctx *ctx, struct unreached_node *ret, size_t max)
{
	const struct members *members = &ctx->route->member->members;
	bool has_nat = false;
	size_t n = 0;

	for (size_t i = 0; i < members->n; i++)
		has_nat |= members->slots[i]->behind_nat;
	for (size_t i = 0; has_nat && i < members->n; i++) {
		const struct member *from = members->slots[i];
		struct member_body body;
		SCOPED_ARENA(arena);

		gossip_whole_body(ctx->route->member, from, &arena, &body);
		for (size_t k = 0; k < body.n_unreached; k++) {
			struct unreached one = body.unreached[k];
			const struct uid *owner = flow_owner_of(ctx->policy, one.overlay_ip);
			const struct member *to = owner ? members_by_uid(members, owner) : NULL;

			if (to && n++ < max)
				ret[n - 1] = (struct unreached_node){ from, to, address_of(ctx, to),
								      one.obstacle };
		}
	}
	return n;
}
