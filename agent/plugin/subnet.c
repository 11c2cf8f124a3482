/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a container's addresses the netmask of the pod range, and a link route (subnet.h). */
#include "plugin/subnet.h"

#include <errno.h>
#include <stdlib.h>

enum { METRIC = 8700 }; /* higher than that of any route which is meant to be used */

static int list_in_range(struct netlink *route, struct ip_prefix range, struct rtnl_addresses *ret,
			 struct err *err)
{
	size_t kept = 0;

	if (netlink_open(route, NETLINK_ROUTE, err) < 0 || rtnl_list_addresses(route, ret, err) < 0)
		return -err->code;
	for (size_t i = 0; i < ret->n; i++)
		if (ip_prefix_has(range, &ret->items[i].ip))
			ret->items[kept++] = ret->items[i];
	ret->n = kept;
	return 0;
}

static void put_link_route(struct netlink_batch *batch, uint16_t type, struct ip_prefix range,
			   uint32_t ifindex)
{
	struct rtnl_route route = { .dst = range,
				    .metric = METRIC + ifindex,
				    .type = RTN_UNICAST,
				    .scope = RT_SCOPE_LINK,
				    .protocol = RTNL_PROTOCOL_WEFT,
				    .oif = ifindex };

	rtnl_put_route(batch, type, type == RTM_NEWROUTE ? NLM_F_CREATE | NLM_F_REPLACE : 0, &route,
		       netlink_name_text, "the route to the subnet");
}

/* The new address comes first, because a link that loses its last address loses its routes too. */
static void put_netmask(struct netlink_batch *batch, const struct rtnl_address *narrow, uint8_t len)
{
	struct rtnl_address wide = { .ifindex = narrow->ifindex, .ip = narrow->ip, .len = len };

	mnl_attr_put_u32(rtnl_put_address(batch, RTM_NEWADDR, &wide, netlink_name_text,
					  "the netmask"),
			 IFA_FLAGS, IFA_F_NOPREFIXROUTE);
	rtnl_put_address(batch, RTM_DELADDR, narrow, netlink_name_text, "the old netmask");
}

int subnet_show(struct ip_prefix range, size_t n_addresses, struct err *err)
{
	struct netlink route = NETLINK_CLOSED;
	struct netlink_batch batch = { .nl = &route };
	struct rtnl_addresses own = { 0 };
	int result = list_in_range(&route, range, &own, err);

	for (size_t i = 0; result == 0 && own.n >= n_addresses && i < own.n; i++) {
		if (own.items[i].len == 32)
			put_netmask(&batch, &own.items[i], range.len);
		put_link_route(&batch, RTM_NEWROUTE, range, own.items[i].ifindex);
		/* Docker has yet to bring this link up, and another call follows when it has. */
		netlink_batch_tolerate(&batch, ENETDOWN);
	}
	result = result ?: netlink_batch_finish(&batch, err);
	free(own.items);
	netlink_close(&route);
	return result;
}

static void for_each_address(struct ip_prefix range,
			     void (*put)(struct netlink_batch *, struct ip_prefix,
					 struct rtnl_address))
{
	struct netlink route = NETLINK_CLOSED;
	struct netlink_batch batch = { .nl = &route };
	struct rtnl_addresses own = { 0 };
	struct err err = { 0 };

	if (list_in_range(&route, range, &own, &err) == 0) {
		for (size_t i = 0; i < own.n; i++)
			put(&batch, range, own.items[i]);
		(void)netlink_batch_finish(&batch, &err);
	}
	free(own.items);
	netlink_close(&route);
}

static void put_hidden(struct netlink_batch *batch, struct ip_prefix range, struct rtnl_address own)
{
	put_link_route(batch, RTM_DELROUTE, range, own.ifindex);
	netlink_batch_tolerate(batch, ESRCH);
}

void subnet_hide(struct ip_prefix range)
{
	for_each_address(range, put_hidden);
}

static void put_narrow(struct netlink_batch *batch, struct ip_prefix range, struct rtnl_address own)
{
	(void)range;
	own.len = 32;
	rtnl_put_address(batch, RTM_NEWADDR, &own, netlink_name_text, "the old netmask");
}

void subnet_add_narrow(struct ip_prefix range)
{
	for_each_address(range, put_narrow);
}
