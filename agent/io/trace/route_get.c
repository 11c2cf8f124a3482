/* SPDX-License-Identifier: Apache-2.0 */
#include "io/trace/trace.h"

#include <linux/if.h>
#include <linux/neighbour.h>
#include <sys/socket.h>

#include "io/netlink/rtnl.h"
#include "weft/net.h"

/* Each part has what to look for, and is replaced by what is found. */
struct search {
	struct netlink *nl;
	struct rtnl_link link;
	struct rtnl_neigh neighbour, entry;
};

static void take_link(void *arg, const struct nlmsghdr *message)
{
	struct search *search = arg;
	struct rtnl_link link;

	if (rtnl_read_link(message, &link) && link.ifindex == search->link.ifindex)
		search->link = link;
}

static void take_neighbour(void *arg, const struct nlmsghdr *message)
{
	struct search *search = arg;
	struct rtnl_neigh found;

	if (!rtnl_read_neigh(message, &found) || found.ifindex != search->link.ifindex)
		return;
	if (found.family != AF_BRIDGE && ip_eq(&found.ip, &search->neighbour.ip))
		search->neighbour = found;
	if (found.family == AF_BRIDGE &&
	    memcmp(&found.mac, &search->neighbour.mac, sizeof(found.mac)) == 0)
		search->entry = found;
}

static enum passage_state check_tunnel(struct search *search, struct passage *passage)
{
	struct rtnl_route outer;
	struct err err = { 0 };

	if (mac_is_zero(&search->neighbour.mac))
		return PASSAGE_NO_NEIGHBOUR;
	if (rtnl_dump_neighs(search->nl, AF_BRIDGE, search->link.ifindex, take_neighbour, NULL,
			     search, &err) < 0)
		return PASSAGE_NONE;
	passage->remote = search->entry.dst;
	if (passage->remote.len == 0)
		return PASSAGE_NO_ENTRY;
	if (rtnl_find_route(search->nl, passage->remote, &outer, &err) < 0 ||
	    outer.type != RTN_UNICAST)
		return PASSAGE_NO_UNDERLAY;
	return PASSAGE_WHOLE;
}

/* Other links than the tunnel ask for a neighbour that they lack. */
static enum passage_state follow_route(struct netlink *nl, const struct rtnl_route *route,
				       const struct ip *to, struct passage *passage)
{
	struct search search = { nl, .link.ifindex = route->oif,
				 .neighbour.ip = route->via.len ? route->via : *to };
	struct err err = { 0 };

	if (route->type != RTN_UNICAST)
		return route->type == RTN_LOCAL ? PASSAGE_NONE : PASSAGE_NO_ROUTE;
	if (rtnl_dump_links(nl, take_link, NULL, &search, &err) < 0 || !search.link.name[0] ||
	    rtnl_dump_neighs(nl, to->len == 4 ? AF_INET : AF_INET6, 0, take_neighbour, NULL,
			     &search, &err) < 0)
		return PASSAGE_NONE;
	memcpy(passage->device, search.link.name, sizeof(passage->device));
	passage->neighbour = search.neighbour.ip;
	passage->mtu = route->mtu && route->mtu < search.link.mtu ? route->mtu : search.link.mtu;
	if (!(search.link.flags & IFF_LOWER_UP))
		return PASSAGE_DOWN;
	if (search.neighbour.state & NUD_FAILED)
		return PASSAGE_NO_NEIGHBOUR;
	return strcmp(search.link.name, WEFT_TUNNEL_NAME) == 0 ? check_tunnel(&search, passage)
							       : PASSAGE_WHOLE;
}

/* The flow is taken to enter by the device that leads back. */
void passage_check(const struct flow *flow, struct passage *ret_onward, struct passage *ret_back)
{
	struct rtnl_route back = { 0 }, onward;
	struct err err = { 0 };
	struct netlink nl;
	bool forwarded;

	*ret_onward = *ret_back = (struct passage){ PASSAGE_NONE };
	if (netlink_open(&nl, NETLINK_ROUTE, &err) < 0)
		return;
	ret_back->state = rtnl_find_route(&nl, flow->from, &back, &err) < 0
				  ? PASSAGE_NO_ROUTE
				  : follow_route(&nl, &back, &flow->from, ret_back);
	forwarded = back.type == RTN_UNICAST;
	if (forwarded && rtnl_route_flow(&nl, flow, back.oif, &onward, &err) == 0)
		ret_onward->state = follow_route(&nl, &onward, &flow->to, ret_onward);
	else if (rtnl_find_route(&nl, flow->to, &onward, &err) < 0)
		ret_onward->state = PASSAGE_NO_ROUTE;
	else
		ret_onward->state = forwarded ? PASSAGE_REFUSED
					      : follow_route(&nl, &onward, &flow->to, ret_onward);
	netlink_close(&nl);
}
