/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the route, link and neighbour entry that a flow would use, for `weftctl trace`. */
#include "io/trace/trace.h"

#include <linux/if.h>
#include <linux/neighbour.h>
#include <sys/socket.h>

#include "weft/net.h"

/* The state of a search for a next hop's neighbour entry and FDB entry. Initially only the address
 * is set in `neighbour`; the rest is filled in from the kernel's tables. */
struct search {
	struct netlink *nl;
	struct rtnl_link link;
	struct rtnl_neigh neighbour, entry;
};

static void decode_neighbour(void *arg, const struct nlmsghdr *message)
{
	struct search *search = arg;
	struct rtnl_neigh found;

	if (!rtnl_read_neigh(message, &found) || found.ifindex != search->link.ifindex)
		return;
	if (found.family != AF_BRIDGE && ip_eq(&found.ip, &search->neighbour.ip))
		search->neighbour = found;
	if (found.family == AF_BRIDGE && mac_eq(&found.mac, &search->neighbour.mac))
		search->entry = found;
}

static enum route_lookup_state check_tunnel(struct search *search,
					    struct route_lookup *route_lookup)
{
	struct rtnl_route outer;

	if (mac_is_zero(&search->neighbour.mac))
		return ROUTE_LOOKUP_NO_NEIGHBOUR;
	if (rtnl_dump(search->nl, RTM_GETNEIGH, AF_BRIDGE, search->link.ifindex, decode_neighbour,
		      NULL, search, NULL) < 0)
		return ROUTE_LOOKUP_NONE;
	route_lookup->remote = search->entry.dst;
	if (route_lookup->remote.len == 0)
		return ROUTE_LOOKUP_NO_ENTRY;
	if (rtnl_find_route(search->nl, route_lookup->remote, &outer, NULL) < 0 ||
	    outer.type != RTN_UNICAST)
		return ROUTE_LOOKUP_NO_UNDERLAY;
	return ROUTE_LOOKUP_REACHABLE;
}

/* A missing neighbour entry is an error only on the VXLAN device, where the agent installs the
 * entries. Other links resolve neighbours on demand with ARP or NDP. */
static enum route_lookup_state follow_route(struct netlink *nl, const struct rtnl_route *route,
					    const struct ip *to, struct route_lookup *route_lookup)
{
	struct search search = { .nl = nl, .neighbour.ip = route->via.len ? route->via : *to };

	if (route->type != RTN_UNICAST)
		return route->type == RTN_LOCAL ? ROUTE_LOOKUP_NONE : ROUTE_LOOKUP_NO_ROUTE;
	if (!rtnl_get_link_at(nl, route->oif, &search.link) ||
	    rtnl_dump(nl, RTM_GETNEIGH, to->len == 4 ? AF_INET : AF_INET6, 0, decode_neighbour,
		      NULL, &search, NULL) < 0)
		return ROUTE_LOOKUP_NONE;
	memcpy(route_lookup->device, search.link.name, sizeof(route_lookup->device));
	route_lookup->neighbour = search.neighbour.ip;
	route_lookup->mtu = route->mtu && route->mtu < search.link.mtu ? route->mtu
								       : search.link.mtu;
	if (!(search.link.flags & IFF_LOWER_UP))
		return ROUTE_LOOKUP_DOWN;
	if (search.neighbour.state & NUD_FAILED)
		return ROUTE_LOOKUP_NO_NEIGHBOUR;
	return strcmp(search.link.name, WEFT_TUNNEL_NAME) == 0 ? check_tunnel(&search, route_lookup)
							       : ROUTE_LOOKUP_REACHABLE;
}

/* To route a forwarded packet, the kernel needs to know its input device. The flow does not specify
 * one, so we first look up the route back to the source, and assume that the packet arrives on that
 * route's device. */
void route_lookup_check(const struct flow *flow, uint32_t mark, struct route_lookup *ret_onward,
			struct route_lookup *ret_back)
{
	struct rtnl_route back = { 0 }, onward;
	struct netlink nl;
	bool forwarded;

	*ret_onward = *ret_back = (struct route_lookup){ ROUTE_LOOKUP_NONE };
	if (netlink_open(&nl, NETLINK_ROUTE, NULL) < 0)
		return;
	ret_back->state = rtnl_find_route(&nl, flow->from, &back, NULL) < 0
				  ? ROUTE_LOOKUP_NO_ROUTE
				  : follow_route(&nl, &back, &flow->from, ret_back);
	forwarded = back.type == RTN_UNICAST;
	if (forwarded && rtnl_route_flow(&nl, flow, back.oif, mark, &onward, NULL) == 0)
		ret_onward->state = follow_route(&nl, &onward, &flow->to, ret_onward);
	else if (rtnl_route_flow(&nl, flow, 0, mark, &onward, NULL) < 0)
		ret_onward->state = ROUTE_LOOKUP_NO_ROUTE;
	else
		ret_onward->state = forwarded ? ROUTE_LOOKUP_REFUSED
					      : follow_route(&nl, &onward, &flow->to, ret_onward);
	netlink_close(&nl);
}
