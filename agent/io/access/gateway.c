/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the routing table that leads to gateways: the nodes behind which lie an outside network,
 * the internet, or a Kubernetes Node's own address. Ip rules send a packet there if nftables has
 * marked it (ruleset/rules_routes.c). The routes copy the node's current path to each gateway, with
 * its encryption and its MTU.
 */
#include "io/access/private.h"

#include <errno.h>
#include <linux/fib_rules.h>

enum {
	ROUTING_TABLE = 6785,
	/* The ip rule for marked packets precedes those of Tailscale and other VPNs, which could
	 * otherwise divert the packets into their own routing tables. No number is low enough for
	 * wg-quick, whose rules go in front of the first one, so ours then moves up. */
	PRIORITY_OF_MARK = 678,
	PRIORITY_OF_REST = 67850, /* the fallback ip rule comes after the main table */
	METRIC_VIA = 1,
	METRIC_REFUSAL = 2,
	METRIC_NODE = 3,
	NETWORK_LEN_MIN = 2, /* a VPN replaces the default route by two routes of length 1 */
};

static bool is_served(const struct want_access *want, const struct want_access_route *route)
{
	return access_range(want, route->gateway.prefix.ip.len).ip.len > 0;
}

/* ---- the routing table */

struct route_list {
	size_t n, cap; /* netlink_clear_list() requires `n` to be the first member */
	struct rtnl_route *items;
};

static void add_route(struct route_list *list, struct rtnl_route route)
{
	route.table = ROUTING_TABLE;
	route.protocol = RTNL_PROTOCOL_WEFT;
	*VEC_PUSH(list->items, list->n, list->cap) = route;
}

static void decode_route(void *list, const struct nlmsghdr *message)
{
	struct rtnl_route route;

	if (rtnl_read_route(message, &route) && route.table == ROUTING_TABLE &&
	    route.protocol == RTNL_PROTOCOL_WEFT)
		add_route(list, route);
}

bool gateway_owns_route(const struct nlmsghdr *message)
{
	struct rtnl_route route;

	return rtnl_read_route(message, &route) && route.table == ROUTING_TABLE;
}

static struct route_list read_routes(struct access_pass *pass)
{
	uint32_t buffer[16] = { 0 };
	struct nlmsghdr *request = netlink_request(buffer, RTM_GETROUTE, sizeof(struct rtmsg));
	struct route_list have = { 0 };

	mnl_attr_put_u32(request, RTA_TABLE, ROUTING_TABLE);
	(void)netlink_dump(pass->io->route, request, decode_route, netlink_clear_list, &have,
			   access_error(pass));
	return have;
}

static const struct rtnl_route *find_route(const struct route_list *list, struct ip_prefix dst,
					   uint32_t metric)
{
	for (size_t i = 0; i < list->n; i++)
		if (ip_prefix_eq(list->items[i].dst, dst) && list->items[i].metric == metric)
			return &list->items[i];
	return NULL;
}

/* Routes the prefix along the path that currently leads to its gateway node. With native routing,
 * pod traffic reaches that node without encapsulation, which works only for destinations in the pod
 * range. In that case we use the VXLAN tunnel instead. */
static void add_way_to(struct access_pass *pass, const struct want_gateway *gateway,
		       uint32_t metric, struct route_list *to)
{
	struct ip address = access_pod_address(pass->want, gateway->ip, gateway->prefix.ip.len);
	struct netlink *nl = pass->io->route;
	struct rtnl_route route;
	struct rtnl_link link;

	if (rtnl_match_route(nl, address, &route, NULL) < 0 ||
	    route.protocol != RTNL_PROTOCOL_WEFT || !route.via.len ||
	    !rtnl_get_link_at(nl, route.oif, &link))
		return;
	if (rtnl_transport_of(&link) != TRANSPORT_WG)
		(void)rtnl_find_link(nl, WEFT_TUNNEL_NAME, &route.oif, NULL);
	route.dst = gateway->prefix;
	route.src = (struct ip){ 0 };
	route.metric = metric;
	add_route(to, route);
}

bool gateway_is_shadowed(struct access_pass *pass, const struct want_gateway *node)
{
	struct rtnl_route route;

	return rtnl_match_route(pass->io->route, node->prefix.ip, &route, NULL) == 0 &&
	       route.dst.len >= NETWORK_LEN_MIN;
}

static void add_nodes(struct access_pass *pass, const struct route_list *have,
		      struct route_list *to)
{
	const struct want_nodes *nodes = &pass->want->nodes;

	for (size_t i = 0; i < nodes->n; i++)
		if (!gateway_is_shadowed(pass, &nodes->items[i]))
			add_way_to(pass, &nodes->items[i], METRIC_NODE, to);
	for (size_t i = 0; nodes->is_partial && i < have->n; i++)
		if (have->items[i].metric == METRIC_NODE &&
		    !find_route(to, have->items[i].dst, METRIC_NODE))
			add_route(to, have->items[i]);
}

static void add_gateway(struct access_pass *pass, const struct want_gateway *gateway,
			const struct route_list *have, struct route_list *to)
{
	const struct rtnl_route *old = find_route(have, gateway->prefix, METRIC_VIA);

	if (gateway->state == GATEWAY_HERE)
		return;
	add_route(to, (struct rtnl_route){ gateway->prefix, METRIC_REFUSAL, RTN_UNREACHABLE });
	if (gateway->state == GATEWAY_ELSEWHERE)
		add_way_to(pass, gateway, METRIC_VIA, to);
	else if (gateway->state == GATEWAY_UNDECIDED && old)
		add_route(to, *old);
}

/* With the sysctl src_valid_mark, which Tailscale and wg-quick set, the kernel checks a packet's
 * source by a lookup with the packet's mark. It would find the pod behind our default route, and
 * drop the packet. A throw route hands that lookup on to the main table. */
static void add_way_to_pods(const struct want_access *want, struct route_list *to)
{
	add_route(to, (struct rtnl_route){ access_range(want, 4), .type = RTN_THROW });
}

static struct route_list list_wanted(struct access_pass *pass, const struct route_list *have)
{
	const struct want_access *want = pass->want;
	struct want_gateway front = want->front.node;
	struct route_list wanted = { 0 };

	for (size_t i = 0; i < want->n_routes; i++)
		if (is_served(want, &want->routes[i]))
			add_gateway(pass, &want->routes[i].gateway, have, &wanted);
	if (want->front.has_entries && front.state != GATEWAY_HERE)
		add_way_to_pods(want, &wanted);
	FOR_EACH_FAMILY (len, want) {
		front.prefix.ip.len = len;
		if (want->front.has_entries)
			add_gateway(pass, &front, have, &wanted);
	}
	add_nodes(pass, have, &wanted);
	return wanted;
}

static bool has_family(const struct route_list *list, uint8_t len)
{
	for (size_t i = 0; i < list->n; i++)
		if (list->items[i].dst.ip.len == len)
			return true;
	return false;
}

/* The priorities that the kernel's ip rules of one family have. */
struct priorities {
	uint32_t ours;        /* for marked packets, or 0 if there is no such rule */
	uint8_t family;       /* a kernel without IPv6 answers with the rules of other families */
	uint32_t ahead;       /* the one that ours needs in order to precede a full tunnel's */
	uint32_t suppressing; /* of the first rule with "suppress_prefixlength 0", or 0 */
	bool has_fallback;
};

static void clear_priorities(void *arg)
{
	struct priorities *found = arg;

	*found = (struct priorities){ .family = found->family, .ahead = PRIORITY_OF_MARK };
}

/* wg-quick takes all packets by a rule "not fwmark N", and then puts one more rule in front of all,
 * which may already include ours. We overtake no other kind of rule, because an administrator may
 * rely on it. The kernel lists the rules by priority. */
static void decode_priority(void *arg, const struct nlmsghdr *message)
{
	const struct fib_rule_hdr *header = mnl_nlmsg_get_payload(message);
	const struct nlattr *at[FRA_PROTOCOL + 1];
	struct priorities *found = arg;
	uint32_t priority;

	attr_table(message, sizeof(*header), at, FRA_PROTOCOL + 1);
	priority = attr_u32(at[FRA_PRIORITY], 0);
	found->has_fallback |= priority == PRIORITY_OF_REST;
	if (attr_u32(at[FRA_SUPPRESS_PREFIXLEN], UINT32_MAX) == 0 && !found->suppressing)
		found->suppressing = priority;
	if (!at[FRA_FWMARK] || header->family != found->family)
		return;
	if (attr_u32(at[FRA_TABLE], 0) == ROUTING_TABLE)
		found->ours = priority;
	else if (header->flags & FIB_RULE_INVERT && priority > 2 && priority <= found->ahead)
		found->ahead = found->suppressing > 1 ? found->suppressing - 1 : priority - 2;
}

static struct priorities read_priorities(struct access_pass *pass, uint8_t len, bool is_wanted)
{
	uint32_t buffer[16] = { 0 };
	struct nlmsghdr *request =
		netlink_request(buffer, RTM_GETRULE, sizeof(struct fib_rule_hdr));
	struct fib_rule_hdr *header = mnl_nlmsg_get_payload(request);
	struct priorities found = { .family = len == 4 ? AF_INET : AF_INET6 };

	clear_priorities(&found);
	header->family = found.family;
	(void)netlink_dump(pass->io->route, request, decode_priority, clear_priorities, &found,
			   is_wanted ? access_error(pass) : &(struct err){ 0 });
	return found;
}

static void put_mark_rule(struct netlink_batch *batch, uint16_t type, uint8_t len,
			  uint32_t priority, enum packet_mark mark)
{
	struct nlmsghdr *rule = rtnl_put_rule(batch, type, (struct ip_prefix){ .ip.len = len },
					      ROUTING_TABLE, priority);

	mnl_attr_put_u32(rule, FRA_FWMARK, mark);
	mnl_attr_put_u32(rule, FRA_FWMASK, MARK_FIELD);
	netlink_batch_tolerate(batch, type == RTM_NEWRULE ? EEXIST : ENOENT);
}

static void put_mark_rules(struct netlink_batch *batch, uint16_t type, uint8_t len,
			   uint32_t priority)
{
	put_mark_rule(batch, type, len, priority, MARK_TO_GATEWAY);
	if (len == 4)
		put_mark_rule(batch, type, len, priority, MARK_TO_NODE);
}

/* Adds or removes our ip rules. Two send marked packets to our routing table. The third lets any
 * lookup from a pod address fall back to that table. Replies from the outside network are
 * not marked, so on a host without a default route, reverse path filtering would otherwise find no
 * route to their source and drop them. */
static void put_ip_rules(struct netlink_batch *batch, const struct want_access *want, uint8_t len,
			 struct priorities found, bool is_wanted)
{
	struct ip_prefix any = { .ip.len = len };

	if (is_wanted)
		put_mark_rules(batch, RTM_NEWRULE, len, found.ahead);
	if (found.ours != 0 && (!is_wanted || found.ours != found.ahead))
		put_mark_rules(batch, RTM_DELRULE, len, found.ours);
	if (len != 4 || (!is_wanted && !found.has_fallback))
		return;
	rtnl_put_rule(batch, is_wanted ? RTM_NEWRULE : RTM_DELRULE,
		      is_wanted ? access_range(want, len) : any, ROUTING_TABLE, PRIORITY_OF_REST);
	netlink_batch_tolerate(batch, is_wanted ? EEXIST : ENOENT);
}

void gateway_follow_paths(struct access_pass *pass)
{
	struct route_list have = read_routes(pass), wanted = list_wanted(pass, &have);
	struct netlink_batch batch = { .nl = pass->io->route };

	for (size_t i = 0; i < wanted.n; i++) {
		const struct rtnl_route *new = &wanted.items[i];
		const struct rtnl_route *old = find_route(&have, new->dst, new->metric);

		if (!old || old->oif != new->oif || old->mtu != new->mtu ||
		    !ip_eq(&old->via, &new->via))
			rtnl_put_route(&batch, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, new,
				       netlink_name_text, "the route to a gateway");
	}
	for (uint8_t len = 4; len <= 16; len += 12) {
		bool is_wanted = has_family(&wanted, len);

		put_ip_rules(&batch, pass->want, len, read_priorities(pass, len, is_wanted),
			     is_wanted);
	}
	for (size_t i = 0; i < have.n; i++)
		if (!find_route(&wanted, have.items[i].dst, have.items[i].metric))
			rtnl_put_route(&batch, RTM_DELROUTE, 0, &have.items[i], netlink_name_text,
				       "an old route to a gateway");
	(void)netlink_batch_finish(&batch, access_error(pass));
	free(have.items);
	free(wanted.items);
}
