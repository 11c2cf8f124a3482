/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Enters a Docker container's network namespace (its "sandbox"), and adds its routes.
 *
 * A container on two Weft networks has two interfaces, and the node accepts each source address
 * only from the interface that it belongs to. Routing rules therefore select a table by source
 * address. Packets that have no source address yet use a shared table:
 *
 *   rule                                 routes in its table
 *   8700: from 10.32.0.2 lookup 8705     default dev eth0
 *   8700: from 10.32.0.3 lookup 8707     default dev eth1
 *   8701: from all lookup 8700           10.32.0.0/12 dev eth0 metric 2005, and dev eth1 2007
 *   32766: from all lookup main          default dev eth0 metric 2005, and dev eth1 2007
 *
 * Here 5 and 7 are the interface indices of the veths on the host. The older interface has the
 * lower index, and hence the preferred route. A bridge's default route has the metric 0, or 1024
 * for IPv6.
 */
#include "plugin/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fib_rules.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "cni-shim/talk.h"
#include "io/netlink/netlink.h"
#include "weft/net.h"

enum { SHARED_TABLE = 8700, FIRST_METRIC = 2000 };
enum { OWN_PRIORITY = 8700, SHARED_PRIORITY, SUBNETS_PRIORITY, DEFAULT_PRIORITY };

struct sandbox sandbox_of(const Weft__Local__Status *status, const Weft__Local__Pod *pod,
			  const char *path, bool is_internal)
{
	const char *addresses[] = { pod->ip, pod->ip6 },
		   *ranges[] = { status->range, status->range6 };
	struct sandbox sandbox = { .host_ifindex = if_nametoindex(pod->host_if),
				   .is_internal = is_internal };

	snprintf(sandbox.path, sizeof(sandbox.path), "%s", path);
	for (size_t i = 0; i < 2; i++) {
		struct ip_prefix *range = &sandbox.ranges[i];

		if (*addresses[i] &&
		    text_parse_network(ranges[i], range->ip.b, &range->ip.len, &range->len))
			(void)text_parse_ip(addresses[i], sandbox.addresses[i].b,
					    &sandbox.addresses[i].len);
	}
	if (status->names)
		(void)text_parse_ip(status->overlay_ip, sandbox.node.b, &sandbox.node.len);
	return sandbox;
}

uint32_t sandbox_order(const struct sandbox *sandbox)
{
	return sandbox->host_ifindex | (uint32_t)sandbox->is_internal << 30;
}

/* ---- waiting for Docker to create the container's namespace and move the veth into it */

static bool wait_for(int fd, short event, int64_t end_ms)
{
	int64_t left_ms = end_ms - talk_now_ms();

	return left_ms > 0 && poll(&(struct pollfd){ fd, event }, 1, (int)left_ms) > 0;
}

bool sandbox_enter(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	bool has_entered = setns(fd, CLONE_NEWNET) == 0;

	close(fd);
	return has_entered;
}

static bool enter_when_mounted(const char *path, int64_t end_ms)
{
	int mounts = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
	bool has_entered;

	do
		has_entered = sandbox_enter(path);
	while (!has_entered && wait_for(mounts, POLLPRI, end_ms));
	close(mounts);
	return has_entered;
}

/* Returns the index of the container's end of the veth once that is up, or 0. */
static uint32_t find_link(struct netlink *route, uint32_t host_ifindex)
{
	struct rtnl_links links = { 0 };
	uint32_t found = 0;

	(void)rtnl_list_links(route, &links, &(struct err){ 0 });
	for (size_t i = 0; i < links.n; i++)
		if (links.items[i].peer == host_ifindex && (links.items[i].flags & IFF_UP))
			found = links.items[i].ifindex;
	free(links.items);
	return found;
}

static uint32_t wait_for_link(struct netlink *route, uint32_t host_ifindex, int64_t end_ms,
			      struct err *err)
{
	struct netlink events = NETLINK_CLOSED;
	uint32_t ifindex = 0;

	if (netlink_open(&events, NETLINK_ROUTE, err) == 0 &&
	    netlink_subscribe(&events, 1, (int[]){ RTNLGRP_LINK }, err) == 0)
		while (!(ifindex = find_link(route, host_ifindex)) &&
		       wait_for(events.fd, POLLIN, end_ms))
			(void)netlink_receive(&events);
	netlink_close(&events);
	return ifindex;
}

/* ---- routes and routing rules inside the container */

static void put_route(struct netlink_batch *batch, struct rtnl_route route, uint32_t table,
		      struct ip_prefix to)
{
	route.table = table;
	route.dst = to;
	rtnl_put_route(batch, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, &route, netlink_name_text,
		       "a route");
}

/* Adds the route to Weft's DNS server on the node. The container sends its queries to 127.0.0.11,
 * so they still have a loopback source address when our DNAT rule redirects them. The kernel routes
 * such packets out of an interface only with route_localnet. Enabling it does not expose the
 * container's loopback services, because only the node is on this link, and it forwards no packets
 * to 127.0.0.0/8. */
static void put_way_to_dns(struct netlink_batch *batch, struct rtnl_route route)
{
	static const struct rtnl_setting localnet = { IPV4_DEVCONF_ROUTE_LOCALNET, 1 };

	rtnl_put_settings(rtnl_put_link(batch, RTM_SETLINK, route.oif, NULL, 0, 0, "the link"), 1,
			  &localnet, false);
	put_route(batch, route, SHARED_TABLE, ip_prefix_of_host(ip_from4(WEFT_POD_GATEWAY)));
}

/* Before version 25, Docker gives a container a default route even through an internal bridge,
 * which leads nowhere. These rules use the main table for all but default routes, and then ours. */
static void put_precedence(struct netlink_batch *batch, struct ip_prefix all, uint32_t own_table,
			   bool is_wanted)
{
	uint16_t type = is_wanted ? RTM_NEWRULE : RTM_DELRULE;

	mnl_attr_put_u32(rtnl_put_rule(batch, type, all, RT_TABLE_MAIN, SUBNETS_PRIORITY),
			 FRA_SUPPRESS_PREFIXLEN, 0);
	netlink_batch_tolerate(batch, is_wanted ? EEXIST : ENOENT);
	rtnl_put_rule(batch, type, all, own_table, DEFAULT_PRIORITY);
	netlink_batch_tolerate(batch, is_wanted ? EEXIST : ENOENT);
}

static void put_family(struct netlink_batch *batch, const struct sandbox *sandbox, uint32_t ifindex,
		       size_t family)
{
	struct ip own = sandbox->addresses[family];
	struct ip_prefix all = { .ip.len = own.len };
	uint32_t own_table = SHARED_TABLE + sandbox->host_ifindex;
	struct rtnl_route route = {
		.metric = FIRST_METRIC + sandbox_order(sandbox),
		.type = RTN_UNICAST,
		.protocol = RTNL_PROTOCOL_WEFT,
		.oif = ifindex,
		.via = own.len == 4 ? ip_from4(WEFT_POD_GATEWAY) : ip6_link_local(WEFT_POD_GATEWAY),
		.onlink = own.len == 4,
	};
	struct rtnl_neigh neigh =
		rtnl_permanent_neigh(ifindex, route.via, (struct mac){ { WEFT_HOST_MAC } });

	rtnl_put_neigh(batch, RTM_NEWNEIGH, &neigh, netlink_name_text, "the gateway");
	put_route(batch, route, own_table, all);
	put_route(batch, route, SHARED_TABLE, sandbox->ranges[family]);
	if (!sandbox->is_internal)
		put_route(batch, route, RT_TABLE_MAIN, all);
	if (!sandbox->is_internal && sandbox->default_route != DEFAULT_ROUTE_UNKNOWN)
		put_precedence(batch, all, own_table,
			       sandbox->default_route == DEFAULT_ROUTE_WEFT_BESIDE_BRIDGE);
	if (own.len == 4)
		put_way_to_dns(batch, route);
	rtnl_put_rule(batch, RTM_NEWRULE, ip_prefix_of_host(own), own_table, OWN_PRIORITY);
	netlink_batch_tolerate(batch, EEXIST);
	rtnl_put_rule(batch, RTM_NEWRULE, all, SHARED_TABLE, SHARED_PRIORITY);
	netlink_batch_tolerate(batch, EEXIST);
}

static int add_routes(const struct sandbox *sandbox, int64_t end_ms, struct err *err)
{
	struct netlink route;
	struct netlink_batch batch = { .nl = &route };
	int result = netlink_open(&route, NETLINK_ROUTE, err);
	uint32_t ifindex;

	if (result < 0)
		return result;
	ifindex = wait_for_link(&route, sandbox->host_ifindex, end_ms, err);
	for (size_t family = 0; ifindex && family < 2 && sandbox->addresses[family].len; family++)
		put_family(&batch, sandbox, ifindex, family);
	result = ifindex ? netlink_batch_finish(&batch, err) : -ETIMEDOUT;
	netlink_close(&route);
	return result;
}

/* The DNS rules need the ports of Docker's resolver, so they are added last. Docker starts its
 * resolver before it moves the veth into the container, and add_routes() waits for that veth. */
int sandbox_set_up(const struct sandbox *sandbox, int wait_ms, struct err *err)
{
	int64_t end_ms = talk_now_ms() + wait_ms;
	int result;

	if (!sandbox->host_ifindex || !enter_when_mounted(sandbox->path, end_ms))
		return -ETIMEDOUT;
	result = add_routes(sandbox, end_ms, err);
	if (result < 0)
		return result;
	if (sandbox->node.len > 0)
		return sandbox_dns_redirect(sandbox->node, err);
	sandbox_dns_restore();
	return 0;
}

/* DNS must stay redirected while the container is on any Weft network. Each Weft interface has a
 * route to our DNS server, which the kernel removes with the interface. If no such route remains,
 * the last interface is gone, and we restore Docker's own DNS. */
void sandbox_release(const char *path)
{
	struct rtnl_route to_dns = { 0 };
	struct netlink route;
	struct err err = { 0 };

	if (!sandbox_enter(path) || netlink_open(&route, NETLINK_ROUTE, &err) < 0)
		return;
	(void)rtnl_match_route(&route, ip_from4(WEFT_POD_GATEWAY), &to_dns, &err);
	netlink_close(&route);
	if (to_dns.protocol != RTNL_PROTOCOL_WEFT)
		sandbox_dns_restore();
}
