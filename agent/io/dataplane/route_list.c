/* SPDX-License-Identifier: Apache-2.0 */
/*
 * At startup, lists the routes to other nodes that the previous agent process left in the kernel.
 * For each route it finds the transport and the underlay destination, so that the new agent can
 * continue on the same paths.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/vec.h"
#include "io/ruleset/ruleset.h"
#include "weft/net.h"

enum {
	MARK_ALLOWED = 1, /* the block is among a WireGuard peer's allowed IPs */
	MARK_ENCRYPTED = 2,
};

struct listing {
	size_t n, cap;
	struct found_route *routes;
	uint32_t wg;               /* the WireGuard device's ifindex, or 0 */
	struct ruleset_keys marks; /* MARK_... bits, keyed by the first address of a block */
	uint8_t marking;
};

static void mark_block(void *arg, const uint8_t *key)
{
	struct listing *listing = arg;

	if (key)
		ruleset_keys_set(&listing->marks, key,
				 ruleset_keys_get(&listing->marks, key) | listing->marking);
}

static void mark_allowed(void *arg, const struct wg_entry *entry)
{
	if (entry->allowed.ip.len == 4)
		mark_block(arg, entry->allowed.ip.b);
}

static int read_device(struct dataplane *dp, struct listing *listing, struct err *err)
{
	struct err refused = { 0 };
	struct rtnl_link link;
	int result = rtnl_get_link(&dp->route, WEFT_WG_NAME, &link, &refused);

	if (result < 0 && result != -ENODEV) {
		*err = refused;
		return result;
	}
	/* Stop if there is no WireGuard device. If some other kind of link has taken its name, the
	 * conflict is reported later, when the agent tries to create the device. */
	if (rtnl_transport_of(&link) == TRANSPORT_TUNNEL)
		return 0;
	listing->wg = link.ifindex;
	listing->marking = MARK_ALLOWED;
	result = wg_connect(&dp->wg.socket, err);
	return result < 0 ? result
			  : wg_read(&dp->wg.socket, listing->wg, &(struct wg_device){ 0 },
				    mark_allowed, NULL, listing, err);
}

/* Finds out which address blocks currently have their traffic encrypted. A wrong guess could turn
 * off encryption between two nodes, so a failure prevents the agent from starting. If there is no
 * WireGuard device we ignore nftables errors: the kernel may lack nftables, and the agent must run
 * in order to report that. */
static int read_marks(struct dataplane *dp, struct listing *listing, struct err *err)
{
	int result;

	if (read_device(dp, listing, err) < 0)
		return err_wrap(err, "find what " WEFT_WG_NAME " carries");
	listing->marking = MARK_ENCRYPTED;
	result = ruleset_read_elements(&dp->filter, &nft_sets[NFT_ENCRYPTED_BLOCKS], mark_block,
				       listing, listing->wg ? err : &(struct err){ 0 });
	return listing->wg ? result : 0;
}

/* Returns the transport in use for the route's prefix. A prefix can have several routes, which the
 * kernel lists together, starting with the one that carries the traffic. Any further route for the
 * same prefix therefore takes its transport from the previous one. */
static enum transport find_transport(const struct listing *listing, const struct rtnl_route *route)
{
	const struct found_route *before = listing->n ? &listing->routes[listing->n - 1] : NULL;

	if (before && before->dst.ip == ip_to4(&route->dst.ip) && before->dst.len == route->dst.len)
		return before->transport;
	return route->oif == listing->wg ? TRANSPORT_WG : TRANSPORT_TUNNEL;
}

static bool is_standby(const struct rtnl_route *route)
{
	return route->mtu == 0 && route->metric % NEXTHOP_METRIC_STEP > route->dst.len;
}

static void decode_route(void *arg, const struct nlmsghdr *message)
{
	struct listing *listing = arg;
	struct found_route found;
	struct rtnl_route route;
	uint8_t marks;

	if (!rtnl_read_route(message, &route) || route.protocol != RTNL_PROTOCOL_WEFT ||
	    route.via.len == 0 || is_standby(&route))
		return;
	marks = ruleset_keys_get(&listing->marks, route.dst.ip.b);
	found = (struct found_route){ .dst = { ip_to4(&route.dst.ip), route.dst.len },
				      .hop = ip_last4(&route.via),
				      .mtu = (uint16_t)route.mtu,
				      .native = dataplane_native_is_in_use(&route),
				      .transport = find_transport(listing, &route),
				      .sealed = marks & MARK_ENCRYPTED,
				      .wg = marks & MARK_ALLOWED };
	*VEC_PUSH(listing->routes, listing->n, listing->cap) = found;
}

/* ---- finding each route's underlay destination */

struct tracing {
	struct listing *listing;
	struct endpoint endpoint; /* the endpoint of the WireGuard peer being dumped */
};

/* Records a WireGuard peer's endpoint in the routes that lead to it. This relies on the dump order:
 * routes are sorted by address, and a peer comes before its allowed prefixes. */
static void note_endpoint(void *arg, const struct wg_entry *entry)
{
	struct tracing *tracing = arg;
	struct found_route *routes = tracing->listing->routes;
	size_t n = tracing->listing->n,
	       at = VEC_LOWER_BOUND(n, i, routes[i].dst.ip < ip_to4(&entry->allowed.ip));

	if (!entry->allowed.ip.len)
		tracing->endpoint = endpoint_at(entry->dst, entry->port);
	else if (at < n && routes[at].dst.ip == ip_to4(&entry->allowed.ip) &&
		 routes[at].transport == TRANSPORT_WG)
		routes[at].sends_to = tracing->endpoint;
}

static struct ip find_vtep(const struct dataplane_have *have, uint32_t hop)
{
	struct dataplane_item key = { DATAPLANE_NEIGHS,
				      .neigh = rtnl_permanent_neigh(have->tunnel, ip_from4(hop),
								    (struct mac){ { 0 } }) };
	const struct dataplane_item *found = dataplane_state_find(&have->state, &key);

	if (found) {
		key = (struct dataplane_item){ DATAPLANE_FDB,
					       .neigh = { .family = AF_BRIDGE,
							  .ifindex = have->tunnel,
							  .mac = found->neigh.mac } };
		found = dataplane_state_find(&have->state, &key);
	}
	return found ? found->neigh.dst : (struct ip){ 0 };
}

/* Finds the underlay address that each route sends to, which may be a relay's. If this fails, the
 * agent simply starts with the direct path to each peer. */
static void trace_routes(struct dataplane *dp, struct listing *listing)
{
	struct dataplane_have have = { 0 };
	struct err err = { 0 };

	if (dump_links(&dp->route, WEFT_TUNNEL_NAME, &have, &err) == 0 &&
	    dump_state(&dp->route, &have, &err) == 0)
		for (size_t i = 0; i < listing->n; i++)
			if (listing->routes[i].transport == TRANSPORT_TUNNEL)
				listing->routes[i].sends_to =
					endpoint_at(find_vtep(&have, listing->routes[i].hop), 0);
	dataplane_have_done(&have);
	if (listing->wg)
		(void)wg_read(&dp->wg.socket, listing->wg, &(struct wg_device){ 0 }, note_endpoint,
			      NULL, &(struct tracing){ listing }, &err);
}

int route_list_read(struct dataplane *dp, struct found_route **ret, size_t *ret_n, struct err *err)
{
	struct listing listing = { 0 };
	int result;

	ruleset_keys_init(&listing.marks, nft_sets[NFT_ENCRYPTED_BLOCKS].key_len);
	result = read_marks(dp, &listing, err);
	if (result == 0)
		result = rtnl_dump(&dp->route, RTM_GETROUTE, AF_INET, RTNL_PROTOCOL_WEFT,
				   decode_route, NULL, &listing, err);
	ruleset_keys_done(&listing.marks);
	if (result < 0) {
		free(listing.routes);
		return result;
	}
	if (listing.n > 0)
		trace_routes(dp, &listing);
	/* When a route switches to WireGuard, connections from outside the pod range need SNAT, and
	 * hang until we delete their conntrack entries (see struct conntrack_moves). The previous
	 * agent may have stopped between switching a route and deleting the entries, so we request
	 * the deletion again for every WireGuard route. */
	for (size_t i = 0; i < listing.n; i++)
		if (listing.routes[i].transport != TRANSPORT_TUNNEL)
			dataplane_wg_note_move(dp, listing.routes[i].dst);
	*ret = listing.routes;
	*ret_n = listing.n;
	return 0;
}
