/* SPDX-License-Identifier: Apache-2.0 */
#include "io/dataplane/veth_routes.h"

#include <errno.h>
#include <linux/fib_rules.h>
#include <sys/socket.h>

#include "base/crc32c.h"
#include "io/netlink/attr.h"
#include "io/netlink/rtnl.h"
#include "weft/net.h"

enum {
	RULE_PRIORITY = 8700,
	/* The table of the interface whose routes have metric 1 is the one behind this. Far from
	 * the kernel's own, 253 to 255, whatever the metric. */
	TABLES = 8700,
	N_TABLES = 1000000,
};

static void take_route(void *arg, const struct nlmsghdr *message)
{
	struct pod_routes *there = arg;
	struct rtnl_route route;

	if (!rtnl_read_route(message, &route) || route.table != RT_TABLE_MAIN ||
	    route.type != RTN_UNICAST)
		return;
	if (route.dst.len != 0) {
		there->to_pods |= route.protocol == RTNL_PROTOCOL_WEFT && route.via.len > 0;
		return;
	}
	if (!there->any || route.metric < there->best) {
		there->best = route.metric;
		there->best_oif = route.oif;
		there->ours = route.protocol == RTNL_PROTOCOL_WEFT;
	}
	if (route.metric > there->worst)
		there->worst = route.metric;
	there->any = true;
}

static void forget_routes(void *arg)
{
	*(struct pod_routes *)arg = (struct pod_routes){ 0 };
}

int pod_routes_read(struct netlink *inside, uint8_t family, struct pod_routes *ret, struct err *err)
{
	*ret = (struct pod_routes){ 0 };
	return rtnl_dump_routes(inside, family, 0, take_route, forget_routes, ret, err);
}

static void put_route(struct netlink_batch *batch, const struct rtnl_route *route, const char *name)
{
	rtnl_put_route(batch, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_EXCL, route, netlink_name_text,
		       name);
}

/* A deletion takes the table's rule of whatever address. */
static void put_rule(struct netlink_batch *batch, uint16_t type, struct ip ip, uint32_t table)
{
	struct nlmsghdr *message = netlink_batch_add(
		batch, type, type == RTM_NEWRULE ? NLM_F_CREATE | NLM_F_EXCL : 0,
		sizeof(struct fib_rule_hdr), netlink_name_text, "the rule for its address");
	struct fib_rule_hdr *header = mnl_nlmsg_get_payload(message);

	header->family = ip.len == 4 ? AF_INET : AF_INET6;
	header->action = FR_ACT_TO_TBL;
	mnl_attr_put_u32(message, FRA_TABLE, table);
	mnl_attr_put_u32(message, FRA_PRIORITY, RULE_PRIORITY);
	mnl_attr_put_u8(message, FRA_PROTOCOL, RTNL_PROTOCOL_WEFT);
	if (type == RTM_DELRULE)
		return;
	header->src_len = ip_prefix_of_host(ip).len;
	attr_put_ip(message, FRA_SRC, &ip);
}

/* Packets from ip use the route `all`, in a table of its own. */
static void put_way_back(struct netlink_batch *batch, struct ip ip, struct rtnl_route all)
{
	all.table = TABLES + all.metric % N_TABLES;
	put_route(batch, &all, "the default route of its address");
	put_rule(batch, RTM_DELRULE, ip, all.table);
	netlink_batch_forgive(batch, ENOENT);
	put_rule(batch, RTM_NEWRULE, ip, all.table);
}

/* Each metric is one interface's. The last there is leads to a refusal. Without a default route
 * the next interface would not see the metric, so it comes from the name: then the same name
 * replaces its old rule, too. */
static uint32_t choose_metric(const struct pod_routes *there, const struct wire_pod *pod)
{
	if (pod->extras.no_default_route)
		return N_TABLES / 2 + crc32c(0, pod->pod_if, strlen(pod->pod_if)) % (N_TABLES / 2);
	return there->any ? there->worst + (there->worst < UINT32_MAX) : 0;
}

/* Our first interface has no rule for its address, so its answers must not meet a longer route. */
static void keep_first_way(struct netlink_batch *batch, const struct pod_routes *there,
			   struct rtnl_route pods)
{
	pods.oif = there->best_oif;
	pods.metric = there->best;
	put_route(batch, &pods, "the first interface's route to all pods");
	netlink_batch_forgive(batch, EEXIST);
}

void pod_routes_put(struct netlink_batch *batch, const struct pod_routes *there, uint32_t ifindex,
		    struct ip ip, struct ip_prefix range, const struct wire_pod *pod)
{
	bool is_4 = ip.len == 4, default_route = !pod->extras.no_default_route;
	struct rtnl_route gateway = {
		.dst = ip_prefix_of_host(is_4 ? ip_from4(WEFT_POD_GATEWAY)
					      : ip6_link_local(WEFT_POD_GATEWAY)),
		.metric = choose_metric(there, pod),
		.type = RTN_UNICAST,
		.scope = RT_SCOPE_LINK,
		.protocol = RTNL_PROTOCOL_WEFT,
		.oif = ifindex,
	};
	struct rtnl_route all = {
		.dst.ip.len = ip.len,
		.metric = gateway.metric,
		.type = RTN_UNICAST,
		.scope = RT_SCOPE_UNIVERSE,
		.protocol = RTNL_PROTOCOL_WEFT,
		.oif = ifindex,
		.via = gateway.dst.ip,
		.onlink = is_4,
	};
	struct rtnl_route pods = all;

	pods.dst = range;
	if (is_4)
		put_route(batch, &gateway, "the route to the gateway");
	if (default_route)
		put_route(batch, &all, "the default route");
	if (default_route && !there->any && !there->to_pods)
		return;
	if (!default_route && there->ours && range.len > 0)
		keep_first_way(batch, there, pods);
	if ((!default_route || !there->ours) && range.len > 0)
		put_route(batch, &pods, "the route to all pods");
	put_way_back(batch, ip, all);
}
