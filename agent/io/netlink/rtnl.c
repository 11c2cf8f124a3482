/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes rtnetlink messages. */
#include "io/netlink/netlink.h"

#include <errno.h>
#include <linux/fib_rules.h>
#include <linux/if_addr.h>
#include <linux/if_link.h>
#include <linux/ipv6.h>
#include <linux/neighbour.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/vec.h"
#include "weft/host_veth.h"
#include "weft/net.h"

int rtnl_dump(struct netlink *nl, uint16_t type, uint8_t family, uint32_t only, netlink_visit visit,
	      void (*restart)(void *), void *arg, struct err *err)
{
	static const struct {
		size_t header_size;
		const char *name;
	} kinds[] = {
		[RTM_FAM(RTM_GETLINK)] = { sizeof(struct ifinfomsg), "links" },
		[RTM_FAM(RTM_GETADDR)] = { sizeof(struct ifaddrmsg), "addresses" },
		[RTM_FAM(RTM_GETROUTE)] = { sizeof(struct rtmsg), "routes" },
		[RTM_FAM(RTM_GETNEIGH)] = { sizeof(struct ndmsg), "neighbours" },
	};
	_Alignas(struct nlmsghdr) char buffer[64];
	struct nlmsghdr *request = netlink_request(buffer, type, kinds[RTM_FAM(type)].header_size);
	const char *name = family == AF_BRIDGE ? "forwarding entries" : kinds[RTM_FAM(type)].name;
	void *header = mnl_nlmsg_get_payload(request);

	*(uint8_t *)header = family; /* each of these headers begins with the family */
	if (type == RTM_GETLINK)
		mnl_attr_put_u32(request, IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS);
	else if (type == RTM_GETROUTE)
		((struct rtmsg *)header)->rtm_protocol = (uint8_t)only;
	else if (family == AF_BRIDGE)
		((struct ndmsg *)header)->ndm_ifindex = (int)only;
	if (netlink_dump(nl, request, visit, restart, arg, err) < 0)
		return err_wrap(err, "read %s", name);
	return 0;
}

/* ---- links */

bool rtnl_is_host_veth(const char *name)
{
	return strlen(name) == 14 && strncmp(name, "wf", 2) == 0 &&
	       strspn(name + 2, "0123456789abcdef") == 12;
}

enum transport rtnl_transport_of(const struct rtnl_link *link)
{
	if (strcmp(link->kind, "wireguard") != 0)
		return TRANSPORT_TUNNEL;
	return strcmp(link->name, WEFT_WG_NAME) == 0 ? TRANSPORT_WG : TRANSPORT_TUNNEL;
}

static void read_vxlan(const struct nlattr *data, struct rtnl_vxlan *ret)
{
	const struct nlattr *at[IFLA_VXLAN_GPE + 1];

	attr_nested(data, at, IFLA_VXLAN_GPE + 1);
	ret->vni = attr_u32(at[IFLA_VXLAN_ID], 0);
	ret->local = attr_ip(at[IFLA_VXLAN_LOCAL6] ? at[IFLA_VXLAN_LOCAL6] : at[IFLA_VXLAN_LOCAL]);
	ret->link = attr_u32(at[IFLA_VXLAN_LINK], 0);
	ret->port = attr_be16(at[IFLA_VXLAN_PORT], 0);
	ret->learning = attr_u8(at[IFLA_VXLAN_LEARNING], 0);
	ret->foreign = attr_u8(at[IFLA_VXLAN_COLLECT_METADATA], 0) || at[IFLA_VXLAN_GBP] ||
		       at[IFLA_VXLAN_GPE] || at[IFLA_VXLAN_GROUP] || at[IFLA_VXLAN_GROUP6];
}

static void read_settings(const struct nlattr *spec, struct rtnl_link *ret)
{
	const struct nlattr *inet6 = netlink_attr_in(spec, AF_INET6);
	const struct nlattr *mode = netlink_attr_in(inet6, IFLA_INET6_ADDR_GEN_MODE);
	struct bytes conf =
		attr_bytes(netlink_attr_in(netlink_attr_in(spec, AF_INET), IFLA_INET_CONF));
	struct bytes conf6 = attr_bytes(netlink_attr_in(inet6, IFLA_INET6_CONF));
	size_t len = sizeof(ret->inet) - sizeof(ret->inet[0]);
	uint32_t values[DEVCONF_DISABLE_IPV6 + 1];

	ret->has_inet = conf.data;
	/* IPV4_DEVCONF_... numbers start at 1, but the kernel's array has no slot for 0. Copy it to
	 * inet[1], so that we can index by those numbers. */
	if (conf.len >= len)
		memcpy(&ret->inet[1], conf.data, len);
	ret->has_inet6 = mode;
	ret->addr_gen_mode = attr_u8(mode, 0);
	if (conf6.len < sizeof(values))
		return;
	memcpy(values, conf6.data, sizeof(values));
	ret->mtu6 = values[DEVCONF_MTU6];
	ret->ipv6_is_on = !values[DEVCONF_DISABLE_IPV6];
}

/* Another program may rename a host veth. We recognise such a link by the fixed MAC address that we
 * give to all of them, and compute its original name from its alias ("container id/ifname"). */
static void find_right_name(struct rtnl_link *link)
{
	static const uint8_t mac[] = { WEFT_HOST_MAC };
	const char *slash = strrchr(link->alias, '/');
	char container_id[sizeof(link->alias)];

	if (rtnl_is_host_veth(link->name) || !slash || slash == link->alias ||
	    strcmp(link->kind, "veth") != 0 || memcmp(link->mac.b, mac, sizeof(mac)) != 0)
		return;
	snprintf(container_id, sizeof(container_id), "%.*s", (int)(slash - link->alias),
		 link->alias);
	host_veth_name(container_id, slash + 1, link->name);
	link->renamed = true;
}

bool rtnl_read_link(const struct nlmsghdr *message, struct rtnl_link *ret)
{
	const struct ifinfomsg *header = mnl_nlmsg_get_payload(message);
	const struct nlattr *at[IFLA_LINK_NETNSID + 1], *info[IFLA_INFO_DATA + 1];

	if ((message->nlmsg_type != RTM_NEWLINK && message->nlmsg_type != RTM_DELLINK) ||
	    mnl_nlmsg_get_payload_len(message) < sizeof(*header) ||
	    header->ifi_family != AF_UNSPEC) /* AF_BRIDGE messages describe bridge ports */
		return false;
	attr_table(message, sizeof(*header), at, IFLA_LINK_NETNSID + 1);
	attr_nested(at[IFLA_LINKINFO], info, IFLA_INFO_DATA + 1);
	*ret = (struct rtnl_link){
		.ifindex = (uint32_t)header->ifi_index,
		.flags = header->ifi_flags,
		.hardware = header->ifi_type,
		.mtu = attr_u32(at[IFLA_MTU], 0),
		.carrier_changes = attr_u32(at[IFLA_CARRIER_CHANGES], 0),
		.master = attr_u32(at[IFLA_MASTER], 0),
		/* The kernel omits IFLA_LINK if both ends of a veth have the same ifindex. */
		.peer = attr_u32(at[IFLA_LINK], (uint32_t)header->ifi_index),
		.peer_nsid = attr_u32(at[IFLA_LINK_NETNSID], RTNL_NO_NSID),
	};
	attr_copy(at[IFLA_ADDRESS], ret->mac.b, sizeof(ret->mac.b));
	attr_text(at[IFLA_IFNAME], ret->name, sizeof(ret->name));
	attr_text(at[IFLA_QDISC], ret->qdisc, sizeof(ret->qdisc));
	attr_text(at[IFLA_IFALIAS], ret->alias, sizeof(ret->alias));
	attr_text(info[IFLA_INFO_KIND], ret->kind, sizeof(ret->kind));
	read_settings(at[IFLA_AF_SPEC], ret);
	if (strcmp(ret->kind, "vxlan") == 0)
		read_vxlan(info[IFLA_INFO_DATA], &ret->vxlan);
	find_right_name(ret);
	return true;
}

struct nlmsghdr *rtnl_put_link(struct netlink_batch *batch, uint16_t type, uint32_t ifindex,
			       const char *name, uint32_t flags, uint32_t change, const char *label)
{
	uint16_t create = type == RTM_NEWLINK && ifindex == 0 ? NLM_F_CREATE | NLM_F_EXCL : 0;
	struct nlmsghdr *message = netlink_batch_add(batch, type, create, sizeof(struct ifinfomsg),
						     netlink_name_text, label);
	struct ifinfomsg *header = mnl_nlmsg_get_payload(message);

	header->ifi_index = (int)ifindex;
	header->ifi_flags = flags;
	header->ifi_change = change;
	if (ifindex == 0)
		mnl_attr_put_strz(message, IFLA_IFNAME, name);
	return message;
}

void rtnl_put_settings(struct nlmsghdr *message, size_t n, const struct rtnl_setting *settings,
		       bool quiet)
{
	struct nlattr *spec = mnl_attr_nest_start(message, IFLA_AF_SPEC);
	struct nlattr *inet = mnl_attr_nest_start(message, AF_INET);
	struct nlattr *conf = mnl_attr_nest_start(message, IFLA_INET_CONF);

	for (size_t i = 0; i < n; i++)
		mnl_attr_put_u32(message, (uint16_t)settings[i].number, settings[i].value);
	mnl_attr_nest_end(message, conf);
	mnl_attr_nest_end(message, inet);
	if (quiet) {
		struct nlattr *inet6 = mnl_attr_nest_start(message, AF_INET6);

		mnl_attr_put_u8(message, IFLA_INET6_ADDR_GEN_MODE, IN6_ADDR_GEN_MODE_NONE);
		mnl_attr_nest_end(message, inet6);
	}
	mnl_attr_nest_end(message, spec);
}

bool rtnl_count_bytes(struct netlink *nl, uint32_t ifindex, uint64_t *ret_received,
		      uint64_t *ret_sent)
{
	char buffer[64];
	struct nlmsghdr *request =
		netlink_request(buffer, RTM_GETSTATS, sizeof(struct if_stats_msg));
	struct if_stats_msg *header = mnl_nlmsg_get_payload(request);
	struct rtnl_link_stats64 stats = { 0 };

	header->ifindex = ifindex;
	header->filter_mask = IFLA_STATS_FILTER_BIT(IFLA_STATS_LINK_64);
	if (netlink_ask_attr(nl, request, sizeof(*header), IFLA_STATS_LINK_64, &stats,
			     sizeof(stats), NULL) < 0)
		return false;
	*ret_received = stats.rx_bytes;
	*ret_sent = stats.tx_bytes;
	return true;
}

static void decode_link(void *arg, const struct nlmsghdr *message)
{
	(void)rtnl_read_link(message, arg);
}

int rtnl_get_link(struct netlink *nl, const char *name, struct rtnl_link *ret, struct err *err)
{
	_Alignas(struct nlmsghdr) char buffer[128];
	struct nlmsghdr *request = netlink_request(buffer, RTM_GETLINK, sizeof(struct ifinfomsg));

	*ret = (struct rtnl_link){ 0 };
	mnl_attr_put_strz(request, IFLA_IFNAME, name);
	return netlink_ask(nl, request, decode_link, ret, err);
}

bool rtnl_get_link_at(struct netlink *nl, uint32_t ifindex, struct rtnl_link *ret)
{
	_Alignas(struct nlmsghdr) char buffer[64];
	struct nlmsghdr *request = netlink_request(buffer, RTM_GETLINK, sizeof(struct ifinfomsg));

	((struct ifinfomsg *)mnl_nlmsg_get_payload(request))->ifi_index = (int)ifindex;
	return netlink_ask(nl, request, decode_link, ret, NULL) == 0;
}

int rtnl_find_link(struct netlink *nl, const char *name, uint32_t *ret, struct err *err)
{
	struct rtnl_link link;
	int result = rtnl_get_link(nl, name, &link, NULL);

	*ret = link.ifindex;
	if (result == 0 || result == -ENODEV)
		return 0;
	return err_set(err, -result, "look for the link %s", name);
}

static void append_link(void *arg, const struct nlmsghdr *message)
{
	struct rtnl_links *list = arg;

	VEC_RESERVE(list->items, list->cap, list->n + 1);
	list->n += rtnl_read_link(message, &list->items[list->n]);
}

int rtnl_list_links(struct netlink *nl, struct rtnl_links *list, struct err *err)
{
	list->n = 0;
	return rtnl_dump(nl, RTM_GETLINK, AF_UNSPEC, 0, append_link, netlink_clear_list, list, err);
}

const struct rtnl_link *rtnl_link_at(const struct rtnl_links *list, uint32_t ifindex)
{
	for (size_t i = 0; i < list->n; i++)
		if (list->items[i].ifindex == ifindex)
			return &list->items[i];
	return NULL;
}

const struct rtnl_link *rtnl_link_named(const struct rtnl_links *list, const char *name)
{
	for (size_t i = 0; i < list->n; i++)
		if (strcmp(list->items[i].name, name) == 0)
			return &list->items[i];
	return NULL;
}

/* ---- addresses */

static bool is_ip(uint8_t family)
{
	return family == AF_INET || family == AF_INET6;
}

static uint8_t family_of(const struct ip *ip)
{
	return ip->len == 16 ? AF_INET6 : AF_INET;
}

bool rtnl_read_address(const struct nlmsghdr *message, struct rtnl_address *ret)
{
	const struct ifaddrmsg *header = mnl_nlmsg_get_payload(message);
	const struct nlattr *at[IFA_LOCAL + 1];

	if ((message->nlmsg_type != RTM_NEWADDR && message->nlmsg_type != RTM_DELADDR) ||
	    mnl_nlmsg_get_payload_len(message) < sizeof(*header) || !is_ip(header->ifa_family))
		return false;
	attr_table(message, sizeof(*header), at, IFA_LOCAL + 1);
	*ret = (struct rtnl_address){
		.ifindex = header->ifa_index,
		/* Prefer IFA_LOCAL: on a point-to-point link, IFA_ADDRESS is the remote end. */
		.ip = attr_ip(at[IFA_LOCAL] ? at[IFA_LOCAL] : at[IFA_ADDRESS]),
		.len = header->ifa_prefixlen,
		.scope = header->ifa_scope,
		.flags = header->ifa_flags,
	};
	return true;
}

struct nlmsghdr *rtnl_put_address(struct netlink_batch *batch, uint16_t type,
				  const struct rtnl_address *address, netlink_name name,
				  const void *object)
{
	uint16_t flags = type == RTM_NEWADDR ? NLM_F_CREATE | NLM_F_REPLACE : 0;
	struct nlmsghdr *message =
		netlink_batch_add(batch, type, flags, sizeof(struct ifaddrmsg), name, object);
	struct ifaddrmsg *header = mnl_nlmsg_get_payload(message);

	*header = (struct ifaddrmsg){
		.ifa_family = family_of(&address->ip),
		.ifa_prefixlen = address->len,
		.ifa_scope = address->scope,
		.ifa_index = address->ifindex,
	};
	attr_put_ip(message, IFA_LOCAL, &address->ip);
	attr_put_ip(message, IFA_ADDRESS, &address->ip);
	/* Skip duplicate address detection, because our addresses are unique. Skip the automatic
	 * prefix route too, because we add all routes ourselves. */
	if (address->ip.len == 16)
		mnl_attr_put_u32(message, IFA_FLAGS, IFA_F_NODAD | IFA_F_NOPREFIXROUTE);
	return message;
}

static void append_address(void *arg, const struct nlmsghdr *message)
{
	struct rtnl_addresses *list = arg;

	VEC_RESERVE(list->items, list->cap, list->n + 1);
	list->n += rtnl_read_address(message, &list->items[list->n]);
}

int rtnl_list_addresses(struct netlink *nl, struct rtnl_addresses *list, struct err *err)
{
	list->n = 0;
	return rtnl_dump(nl, RTM_GETADDR, AF_UNSPEC, 0, append_address, netlink_clear_list, list,
			 err);
}

/* ---- routes */

/* Returns the route's RTAX_LOCK bits, as in `ip route add ... mtu lock`. Linux 5.10 applies a
 * route's MTU to forwarded IPv6 packets only if the MTU is locked. We do not lock it for IPv4,
 * where that would clear the Don't Fragment bit in the node's own packets. */
static uint32_t locks_of(const struct rtnl_route *route)
{
	return route->dst.ip.len == 16 && route->mtu != 0 ? 1u << RTAX_MTU : 0;
}

static void read_metrics(const struct nlattr *metrics, struct rtnl_route *ret)
{
	const struct nlattr *at[RTAX_MAX + 1];

	attr_nested(metrics, at, RTAX_MAX + 1);
	ret->mtu = attr_u32(at[RTAX_MTU], 0);
	if (attr_u32(at[RTAX_LOCK], 0) != locks_of(ret))
		ret->more = true;
	for (size_t i = RTAX_MTU + 1; i <= RTAX_MAX; i++)
		if (at[i] != NULL)
			ret->more = true;
}

bool rtnl_read_route(const struct nlmsghdr *message, struct rtnl_route *ret)
{
	const struct rtmsg *header = mnl_nlmsg_get_payload(message);
	const struct nlattr *at[RTA_ENCAP + 1];

	if ((message->nlmsg_type != RTM_NEWROUTE && message->nlmsg_type != RTM_DELROUTE) ||
	    mnl_nlmsg_get_payload_len(message) < sizeof(*header) || !is_ip(header->rtm_family))
		return false;
	attr_table(message, sizeof(*header), at, RTA_ENCAP + 1);
	*ret = (struct rtnl_route){
		.dst = { .ip = attr_ip(at[RTA_DST]), .len = header->rtm_dst_len },
		.metric = attr_u32(at[RTA_PRIORITY], 0),
		.type = header->rtm_type,
		.scope = header->rtm_scope,
		.protocol = header->rtm_protocol,
		.tos = header->rtm_tos,
		.table = attr_u32(at[RTA_TABLE], header->rtm_table),
		.oif = attr_u32(at[RTA_OIF], 0),
		.via = attr_ip(at[RTA_GATEWAY]),
		.src = attr_ip(at[RTA_PREFSRC]),
		.onlink = header->rtm_flags & RTNH_F_ONLINK,
		.more = at[RTA_MULTIPATH] || at[RTA_ENCAP] || at[RTA_VIA],
	};
	/* A default route has no RTA_DST, so take the family from the header. */
	ret->dst.ip.len = header->rtm_family == AF_INET ? 4 : 16;
	read_metrics(at[RTA_METRICS], ret);
	if (ret->type == RTN_UNREACHABLE)
		/* An unreachable route has no device, but IPv6 reports the loopback device. Clear
		 * it, so that the route compares equal to the one that we added. */
		ret->oif = 0;
	return true;
}

void rtnl_put_route(struct netlink_batch *batch, uint16_t type, uint16_t flags,
		    const struct rtnl_route *route, netlink_name name, const void *object)
{
	struct nlmsghdr *message =
		netlink_batch_add(batch, type, flags, sizeof(struct rtmsg), name, object);
	struct rtmsg *header = mnl_nlmsg_get_payload(message);

	*header = (struct rtmsg){
		.rtm_family = family_of(&route->dst.ip),
		.rtm_dst_len = route->dst.len,
		.rtm_tos = route->tos,
		.rtm_table = RT_TABLE_MAIN,
		.rtm_protocol = route->protocol,
		.rtm_scope = type == RTM_DELROUTE ? RT_SCOPE_NOWHERE : route->scope,
		.rtm_type = route->type,
		.rtm_flags = route->onlink ? RTNH_F_ONLINK : 0,
	};
	if (route->dst.len > 0)
		attr_put_ip(message, RTA_DST, &route->dst.ip);
	if (route->table != 0 && route->table != RT_TABLE_MAIN)
		mnl_attr_put_u32(message, RTA_TABLE, route->table);
	if (route->metric != 0)
		mnl_attr_put_u32(message, RTA_PRIORITY, route->metric);
	if (route->oif != 0)
		mnl_attr_put_u32(message, RTA_OIF, route->oif);
	attr_put_ip(message, RTA_GATEWAY, &route->via);
	attr_put_ip(message, RTA_PREFSRC, &route->src);
	if (route->mtu != 0 && type == RTM_NEWROUTE) {
		struct nlattr *metrics = mnl_attr_nest_start(message, RTA_METRICS);

		mnl_attr_put_u32(message, RTAX_MTU, route->mtu);
		mnl_attr_put_u32(message, RTAX_LOCK, locks_of(route));
		mnl_attr_nest_end(message, metrics);
	}
}

static void decode_route(void *arg, const struct nlmsghdr *message)
{
	(void)rtnl_read_route(message, arg);
}

/* With iif 0, looks up the route of a packet from the host itself, and ignores flow->from. */
static int ask_route(struct netlink *nl, const struct flow *flow, uint32_t iif, uint32_t mark,
		     uint32_t flags, struct rtnl_route *ret, struct err *err)
{
	char buffer[128];
	struct nlmsghdr *request = netlink_request(buffer, RTM_GETROUTE, sizeof(struct rtmsg));
	struct rtmsg *header = mnl_nlmsg_get_payload(request);

	header->rtm_family = family_of(&flow->to);
	header->rtm_dst_len = ip_prefix_of_host(flow->to).len;
	header->rtm_flags = flags;
	attr_put_ip(request, RTA_DST, &flow->to);
	if (iif != 0) {
		header->rtm_src_len = header->rtm_dst_len;
		attr_put_ip(request, RTA_SRC, &flow->from);
		mnl_attr_put_u32(request, RTA_IIF, iif);
	}
	if (mark != 0)
		mnl_attr_put_u32(request, RTA_MARK, mark);
	*ret = (struct rtnl_route){ 0 };
	return netlink_ask(nl, request, decode_route, ret, err);
}

int rtnl_find_route(struct netlink *nl, struct ip ip, struct rtnl_route *ret, struct err *err)
{
	return ask_route(nl, &(struct flow){ .to = ip }, 0, 0, 0, ret, err);
}

int rtnl_match_route(struct netlink *nl, struct ip ip, struct rtnl_route *ret, struct err *err)
{
	return ask_route(nl, &(struct flow){ .to = ip }, 0, 0, RTM_F_FIB_MATCH, ret, err);
}

int rtnl_route_flow(struct netlink *nl, const struct flow *flow, uint32_t iif, uint32_t mark,
		    struct rtnl_route *ret, struct err *err)
{
	return ask_route(nl, flow, iif, mark, 0, ret, err);
}

/* ---- neighbours and forwarding entries */

bool rtnl_read_neigh(const struct nlmsghdr *message, struct rtnl_neigh *ret)
{
	const struct ndmsg *header = mnl_nlmsg_get_payload(message);
	const struct nlattr *at[NDA_PROTOCOL + 1];
	bool is_neigh = message->nlmsg_type == RTM_NEWNEIGH || message->nlmsg_type == RTM_DELNEIGH;

	if (!is_neigh || mnl_nlmsg_get_payload_len(message) < sizeof(*header))
		return false;
	if (!is_ip(header->ndm_family) && header->ndm_family != AF_BRIDGE)
		return false;
	attr_table(message, sizeof(*header), at, NDA_PROTOCOL + 1);
	*ret = (struct rtnl_neigh){
		.family = header->ndm_family,
		.flags = header->ndm_flags,
		.state = header->ndm_state,
		.protocol = attr_u8(at[NDA_PROTOCOL], 0),
		.ifindex = (uint32_t)header->ndm_ifindex,
		.more = at[NDA_PORT] || at[NDA_VNI] || at[NDA_IFINDEX],
	};
	*(header->ndm_family == AF_BRIDGE ? &ret->dst : &ret->ip) = attr_ip(at[NDA_DST]);
	attr_copy(at[NDA_LLADDR], ret->mac.b, sizeof(ret->mac.b));
	return true;
}

struct rtnl_neigh rtnl_permanent_neigh(uint32_t ifindex, struct ip ip, struct mac mac)
{
	return (struct rtnl_neigh){ .family = family_of(&ip),
				    .state = NUD_PERMANENT,
				    .ifindex = ifindex,
				    .ip = ip,
				    .mac = mac };
}

struct nlmsghdr *rtnl_put_rule(struct netlink_batch *batch, uint16_t type, struct ip_prefix source,
			       uint32_t table, uint32_t priority)
{
	struct nlmsghdr *message = netlink_batch_add(
		batch, type, type == RTM_NEWRULE ? NLM_F_CREATE | NLM_F_EXCL : 0,
		sizeof(struct fib_rule_hdr), netlink_name_text, "the routing rule");
	struct fib_rule_hdr *header = mnl_nlmsg_get_payload(message);

	header->family = source.ip.len == 4 ? AF_INET : AF_INET6;
	header->action = FR_ACT_TO_TBL;
	header->src_len = source.len;
	mnl_attr_put_u32(message, FRA_TABLE, table);
	mnl_attr_put_u32(message, FRA_PRIORITY, priority);
	mnl_attr_put_u8(message, FRA_PROTOCOL, RTNL_PROTOCOL_WEFT);
	if (source.len > 0)
		attr_put_ip(message, FRA_SRC, &source.ip);
	return message;
}

void rtnl_put_neigh(struct netlink_batch *batch, uint16_t type, const struct rtnl_neigh *neigh,
		    netlink_name name, const void *object)
{
	uint16_t flags = type == RTM_NEWNEIGH ? NLM_F_CREATE | NLM_F_REPLACE : 0;
	struct nlmsghdr *message =
		netlink_batch_add(batch, type, flags, sizeof(struct ndmsg), name, object);
	struct ndmsg *header = mnl_nlmsg_get_payload(message);
	bool bridge = neigh->family == AF_BRIDGE;

	*header = (struct ndmsg){
		.ndm_family = neigh->family,
		.ndm_ifindex = (int)neigh->ifindex,
		.ndm_state = neigh->state,
		.ndm_flags = neigh->flags,
	};
	/* An FDB entry can have several destinations. We omit NDA_DST when deleting one, so that
	 * the kernel removes all of them. */
	if (!bridge || type == RTM_NEWNEIGH)
		attr_put_ip(message, NDA_DST, bridge ? &neigh->dst : &neigh->ip);
	if (bridge || type == RTM_NEWNEIGH)
		mnl_attr_put(message, NDA_LLADDR, sizeof(neigh->mac.b), neigh->mac.b);
	if (neigh->protocol)
		mnl_attr_put_u8(message, NDA_PROTOCOL, neigh->protocol);
}

void rtnl_put_neigh_parms(struct netlink_batch *batch, uint8_t family, uint32_t ifindex,
			  uint64_t trust_ms, netlink_name name, const void *object)
{
	struct nlmsghdr *message =
		netlink_batch_add(batch, RTM_SETNEIGHTBL, 0, sizeof(struct ndtmsg), name, object);
	struct ndtmsg *header = mnl_nlmsg_get_payload(message);
	struct nlattr *parms;

	header->ndtm_family = family;
	mnl_attr_put_strz(message, NDTA_NAME, family == AF_INET ? "arp_cache" : "ndisc_cache");
	parms = mnl_attr_nest_start(message, NDTA_PARMS);
	mnl_attr_put_u32(message, NDTPA_IFINDEX, ifindex);
	/* If unicast probes fail, send three multicast probes, which is as many as the kernel sends
	 * by default to resolve a new neighbour. */
	mnl_attr_put_u32(message, NDTPA_MCAST_REPROBES, 3);
	if (family == AF_INET) {
		mnl_attr_put_u64(message, NDTPA_BASE_REACHABLE_TIME, trust_ms);
		mnl_attr_put_u64(message, NDTPA_PROXY_DELAY, 0);
	}
	mnl_attr_nest_end(message, parms);
}

/* ---- traffic control */

struct nlmsghdr *rtnl_tc_address(struct nlmsghdr *message, uint32_t ifindex, uint32_t parent,
				 uint32_t handle, uint32_t info)
{
	*(struct tcmsg *)mnl_nlmsg_get_payload(message) = (struct tcmsg){
		.tcm_ifindex = (int)ifindex,
		.tcm_parent = parent,
		.tcm_handle = handle,
		.tcm_info = info,
	};
	return message;
}

void rtnl_put_clsact(struct netlink_batch *batch, uint32_t ifindex)
{
	struct nlmsghdr *message = netlink_batch_add(batch, RTM_NEWQDISC, NLM_F_CREATE | NLM_F_EXCL,
						     sizeof(struct tcmsg), netlink_name_text,
						     "qdisc clsact");

	rtnl_tc_address(message, ifindex, TC_H_CLSACT, TC_H_MAKE(TC_H_CLSACT, 0), 0);
	mnl_attr_put_strz(message, TCA_KIND, "clsact");
	netlink_batch_tolerate(batch, EEXIST);
	netlink_batch_explain(
		batch, ENOENT,
		"a kernel module is missing: run 'modprobe sch_ingress' on this node");
}
