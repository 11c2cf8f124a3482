/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creates and removes a pod's veth pair, with the addresses and routes at both ends.
 *
 * All pods route through the same gateway address, for which the host veth answers. A pod may have
 * several interfaces. Each additional one gets a source routing rule and its own routing table, so
 * that replies leave through the right interface.
 */
#include "io/dataplane/dataplane.h"

#include <assert.h>
#include <errno.h>
#include <linux/if.h>
#include <linux/if_link.h>
#include <linux/veth.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "io/ruleset/ruleset.h"
#include "weft/net.h"

/* ---- routes inside the pod */

enum {
	RULE_PRIORITY = 8700,
	/* The number of an interface's routing table is TABLES + metric % N_TABLES, where `metric`
	 * is that of its routes. Starting at TABLES avoids the kernel's own tables, 253 to 255. */
	TABLES = 8700,
	N_TABLES = 1000000,
};

static void decode_route(void *arg, const struct nlmsghdr *message)
{
	struct veth_routes *there = arg;
	struct rtnl_route route;

	if (!rtnl_read_route(message, &route) || route.table != RT_TABLE_MAIN ||
	    route.type != RTN_UNICAST)
		return;
	if (route.dst.len != 0) {
		if (route.protocol == RTNL_PROTOCOL_WEFT && route.via.len > 0)
			there->to_pods = true;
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
	*(struct veth_routes *)arg = (struct veth_routes){ 0 };
}

int veth_read_routes(struct netlink *inside, uint8_t family, struct veth_routes *ret,
		     struct err *err)
{
	*ret = (struct veth_routes){ 0 };
	return rtnl_dump(inside, RTM_GETROUTE, family, 0, decode_route, forget_routes, ret, err);
}

static void put_route(struct netlink_batch *batch, const struct rtnl_route *route, const char *name)
{
	rtnl_put_route(batch, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_EXCL, route, netlink_name_text,
		       name);
}

/* Makes packets from `ip` use the default route `all`, through a separate routing table. */
static void put_source_routing(struct netlink_batch *batch, struct ip ip, struct rtnl_route all)
{
	all.table = TABLES + all.metric % N_TABLES;
	put_route(batch, &all, "the default route for the pod's source address");
	/* A routing rule outlives its interface, so remove any that an earlier interface left for
	 * this table. We do not know that interface's address, but a request without a source
	 * address matches any source. */
	rtnl_put_rule(batch, RTM_DELRULE, all.dst, all.table, RULE_PRIORITY);
	netlink_batch_tolerate(batch, ENOENT);
	rtnl_put_rule(batch, RTM_NEWRULE, ip_prefix_of_host(ip), all.table, RULE_PRIORITY);
}

/*
 * Chooses the metric of a new interface's routes. It must be unique within the pod, because it also
 * determines the interface's routing table. We normally choose a metric above that of every
 * existing default route. If the maximum is already in use, the kernel rejects our route.
 *
 * An interface without a default route would go unnoticed by that method, and the next one would
 * get the same metric. Such interfaces use a hash of their name instead. A later interface with the
 * same name then gets the same table, and replaces the leftover routing rule.
 */
static uint32_t choose_metric(const struct veth_routes *there, const struct attach_pod *pod)
{
	if (pod->caps.no_default_route)
		return N_TABLES / 2 + crc32c(0, pod->pod_if, strlen(pod->pod_if)) % (N_TABLES / 2);
	if (there->worst < pod->caps.route_metric)
		return pod->caps.route_metric;
	return there->any ? there->worst + (there->worst < UINT32_MAX) : 0;
}

/* An additional interface gets a route to the pod range, which is more specific than the first
 * interface's default route. The first interface has no source routing rule, so its replies would
 * leave through the new interface, and the node would drop them for having the wrong source
 * address. To prevent that, we give the first interface the same route with a lower metric. */
static void keep_first_route(struct netlink_batch *batch, const struct veth_routes *there,
			     struct rtnl_route pods)
{
	pods.oif = there->best_oif;
	pods.metric = there->best;
	put_route(batch, &pods, "the first interface's route to all pods");
	netlink_batch_tolerate(batch, EEXIST);
}

/* Adds the routes for one of the pod's interfaces to the batch. `range` is the pod range, and has
 * length 0 if it is not known. Earlier messages must bring the interface up and assign its
 * address. */
static void pod_routes_put(struct netlink_batch *batch, const struct veth_routes *there,
			   uint32_t ifindex, struct ip ip, struct ip_prefix range,
			   const struct attach_pod *pod)
{
	bool is_4 = ip.len == 4, default_route = !pod->caps.no_default_route;
	struct rtnl_route gateway = {
		.dst = ip_prefix_of_host(is_4 ? ip_from4(WEFT_POD_GATEWAY)
					      : ip6_link_local(WEFT_POD_GATEWAY)),
		.metric = choose_metric(there, pod),
		.type = RTN_UNICAST,
		.scope = RT_SCOPE_LINK,
		.protocol = RTNL_PROTOCOL_WEFT,
		.oif = ifindex,
	};
	struct rtnl_route all = gateway, pods;

	all.dst = (struct ip_prefix){ .ip.len = ip.len };
	all.scope = RT_SCOPE_UNIVERSE;
	all.via = gateway.dst.ip;
	all.onlink = is_4;
	pods = all;
	pods.dst = range;
	if (is_4)
		put_route(batch, &gateway, "the route to the gateway");
	if (default_route)
		put_route(batch, &all, "the default route");
	if (default_route && !there->any && !there->to_pods && !pod->caps.route_metric)
		return;
	if (!default_route && there->ours && range.len > 0)
		keep_first_route(batch, there, pods);
	if ((!default_route || !there->ours) && range.len > 0)
		put_route(batch, &pods, "the route to all pods");
	put_source_routing(batch, ip, all);
}

/* ---- creating and removing the veth pair */

/* How long the kernel uses a pod's neighbour entry before it checks the entry again by ARP. */
enum { TRUST_MS = 24 * 60 * 60 * 1000 };

/* put_host_start() changes a host veth's queue length only to make the kernel activate the link at
 * once. Any value other than the default of 1000 will do. */
enum { OTHER_QUEUE_LENGTH = 1001 };

/* A host veth forwards packets, and uses strict reverse path filtering so that the pod can send
 * only from its own address. Proxy ARP answers for the gateway address, which no host really has. A
 * single proxy entry for the gateway would not be enough, because kernels before 6.17 silently drop
 * it when the pod's end goes down. */
const struct rtnl_setting pods_settings[PODS_SETTINGS] = {
	{ IPV4_DEVCONF_FORWARDING, 1 },
	{ IPV4_DEVCONF_RP_FILTER, 1 },
	{ IPV4_DEVCONF_PROXY_ARP, 1 },
};

/* The state of one call of veth_attach(). */
struct setup {
	const struct veth_sockets *host;
	const struct attach_pod *pod;
	int netns_fd;
	struct netlink inside; /* a route socket in the pod, borrowed from the CNI plugin */
	uint32_t host_ifindex, pod_ifindex;
	/* No older link has the name pod->host_if. If the setup fails, a link with that name must
	 * be the one that we created, and is safe to remove. */
	bool free_name;
};

/* Returns a link's ifindex, or 0. Use this only for a link that should exist: for a missing one,
 * the kernel runs modprobe, and the ioctl blocks until that has finished. */
static uint32_t ifindex_of(int fd, const char *name)
{
	struct ifreq request = { 0 };

	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", name);
	return ioctl(fd, SIOCGIFINDEX, &request) < 0 ? 0 : (uint32_t)request.ifr_ifindex;
}

uint32_t veth_link_index(struct netlink *route, const char *name)
{
	uint32_t ifindex;

	(void)rtnl_find_link(route, name, &ifindex, NULL);
	return ifindex;
}

/* Checks that the CNI plugin has sent a network namespace and a route socket inside it. The
 * namespace must not be the node's own, or the pod's default route would be installed on the
 * node. */
static int check_descriptors(struct setup *setup, struct err *err)
{
	uint64_t ours, theirs;
	struct stat netns;
	int result = netlink_namespace(setup->host->route, &ours, err);

	if (result == 0)
		result = netlink_namespace(&setup->inside, &theirs, err);
	if (result < 0)
		return result;
	if (fstat(setup->netns_fd, &netns) < 0)
		return err_set(err, errno, "check the pod's network namespace");
	if (netns.st_ino != theirs)
		return err_refuse(err, EINVAL,
				  "the route socket is not in the pod's network namespace");
	if (ours == theirs)
		return err_refuse(err, EINVAL, "the pod's network namespace is the node's own");
	return 0;
}

static void put_queues(struct nlmsghdr *message)
{
	/* Ask for a single queue. By default there is one for every possible CPU, which triples the
	 * time that it takes to create the pair. */
	mnl_attr_put_u32(message, IFLA_NUM_TX_QUEUES, 1);
	mnl_attr_put_u32(message, IFLA_NUM_RX_QUEUES, 1);
}

/* Creates both ends of the veth pair with one message, and leaves them down. */
static void put_pair(struct netlink_batch *batch, const struct setup *setup)
{
	const struct attach_pod *pod = setup->pod;
	struct nlmsghdr *message =
		rtnl_put_link(batch, RTM_NEWLINK, 0, pod->host_if, 0, 0, "the veth pair");
	struct nlattr *info, *data, *peer;

	mnl_attr_put(message, IFLA_ADDRESS, sizeof(pod->host_mac.b), pod->host_mac.b);
	mnl_attr_put_u32(message, IFLA_MTU, pod->mtu);
	put_queues(message);
	info = mnl_attr_nest_start(message, IFLA_LINKINFO);
	mnl_attr_put_strz(message, IFLA_INFO_KIND, "veth");
	data = mnl_attr_nest_start(message, IFLA_INFO_DATA);
	peer = mnl_attr_nest_start(message, VETH_INFO_PEER);
	mnl_nlmsg_put_extra_header(message, sizeof(struct ifinfomsg));
	if (pod->is_client) {
		char name[IFNAME_LEN_MAX + 1];

		snprintf(name, sizeof(name), WEFT_CLIENT_LINK(pod->ip));
		mnl_attr_put_strz(message, IFLA_IFNAME, name);
	} else {
		mnl_attr_put_strz(message, IFLA_IFNAME, pod->pod_if);
		mnl_attr_put_u32(message, IFLA_NET_NS_FD, (uint32_t)setup->netns_fd);
	}
	mnl_attr_put(message, IFLA_ADDRESS, sizeof(pod->pod_mac.b), pod->pod_mac.b);
	mnl_attr_put_u32(message, IFLA_MTU, pod->mtu);
	put_queues(message);
	mnl_attr_nest_end(message, peer);
	mnl_attr_nest_end(message, data);
	mnl_attr_nest_end(message, info);
}

/* Sets the host veth's alias and sysctls, which the kernel ignores in the message that creates the
 * link. We do this while the link is down. If it were up without a carrier, the kernel would walk
 * all IPv6 routes. There is one per pod, so attaching would get slower as pods are added. */
static void put_host_settings(struct netlink_batch *batch, const struct setup *setup)
{
	const struct attach_pod *pod = setup->pod;
	struct nlmsghdr *message = rtnl_put_link(batch, RTM_SETLINK, 0, pod->host_if, 0, 0,
						 "settings of the host veth");

	if (pod->alias[0])
		mnl_attr_put_strz(message, IFLA_IFALIAS, pod->alias);
	rtnl_put_settings(message, PODS_SETTINGS, pods_settings,
			  pod->mtu >= IP6_MTU_MIN && host_has_ipv6());
}

/* Adds the qdisc for the eBPF filters before bringing the link up, because adding it later would
 * drop packets for a few milliseconds. If the kernel lacks clsact, the pod works without eBPF. */
static int raise_host_veth(const struct setup *setup, struct err *err)
{
	struct netlink_batch batch = { .nl = setup->host->route };
	const char *name = setup->pod->host_if;

	if (setup->host->expects_ebpf) {
		struct netlink_batch optional = batch;

		rtnl_put_clsact(&optional, ifindex_of(batch.nl->fd, name));
		(void)netlink_batch_finish(&optional, &(struct err){ 0 });
	}
	rtnl_put_link(&batch, RTM_SETLINK, 0, name, IFF_UP, IFF_UP, "the host veth");
	return netlink_batch_finish(&batch, err);
}

static int make_pair(struct setup *setup, struct err *err)
{
	const struct attach_pod *pod = setup->pod;
	struct netlink_batch batch = { .nl = setup->host->route };
	struct err refused = { 0 };
	int result;

	if (veth_link_index(setup->host->route, pod->host_if) != 0) {
		if (!pod->replace)
			return err_refuse(err, EEXIST, "%s already exists on the node",
					  pod->host_if);
		result = veth_detach(pod->host_if, err);
		if (result < 0)
			return result;
	}
	setup->free_name = true;
	put_pair(&batch, setup);
	put_host_settings(&batch, setup);
	result = netlink_batch_finish(&batch, &refused);
	if (result == 0)
		result = raise_host_veth(setup, &refused);
	if (result == -EEXIST)
		return err_refuse(err, EEXIST, "%s already exists in the pod's network namespace",
				  pod->pod_if);
	if (result < 0)
		return err_set(err, -result, "create %s and the pod's %s: %s", pod->host_if,
			       pod->pod_if, refused.text);
	return 0;
}

static int limit_rates(const struct setup *setup, struct err *err)
{
	struct want_pod want = attach_pod_want(setup->pod);
	struct netlink *route = setup->host->route;

	if (want.ingress.bits_per_s == 0 && want.egress.bits_per_s == 0)
		return 0;
	return bandwidth_install(route, &want, ifindex_of(route->fd, want.host_if), err);
}

/* Rejects UDP host ports on a pod's additional interface. A UDP server that is not
 * bound to an address replies from the interface with the default route, which is the first one.
 * Its replies would have the wrong source address, and would not match the port's DNAT. */
static int refuse_udp_ports(const struct attach_pod *pod, struct err *err)
{
	for (size_t i = 0; i < pod->caps.n_ports; i++)
		if (pod->caps.ports[i].protocol == PROTOCOL_UDP)
			return err_refuse(
				err, EINVAL,
				"host port %u/udp needs the default route for its replies, but "
				"%s is not the pod's first network: map the port on the "
				"first network",
				pod->caps.ports[i].port, pod->pod_if);
	return 0;
}

static int set_up_inside(struct setup *setup, struct err *err)
{
	const struct attach_pod *pod = setup->pod;
	struct rtnl_address address = { .ip = ip_from4(pod->ip),
					.len = 32,
					.scope = RT_SCOPE_UNIVERSE };
	struct rtnl_neigh gateway =
		rtnl_permanent_neigh(0, ip_from4(WEFT_POD_GATEWAY), pod->host_mac);
	/* With arp_notify, the pod sends a gratuitous ARP if it changes its MAC, so that the node
	 * updates its neighbour entry instead of sending to the old MAC. */
	static const struct rtnl_setting arp_notify = { IPV4_DEVCONF_ARP_NOTIFY, 1 };
	struct netlink_batch batch = { .nl = &setup->inside };
	struct veth_routes there;
	char ip[TEXT_IP4_MAX];
	int result;

	setup->pod_ifindex = ifindex_of(setup->inside.fd, pod->pod_if);
	if (setup->pod_ifindex == 0)
		return err_set(err, ENODEV, "%s vanished from the pod's network namespace",
			       pod->pod_if);
	result = veth_read_routes(&setup->inside, pod->ipv6_only ? AF_INET6 : AF_INET, &there, err);
	if (result == 0 && there.any)
		result = refuse_udp_ports(pod, err);
	if (result < 0)
		return result;
	address.ifindex = gateway.ifindex = setup->pod_ifindex;
	/* Disable automatic IPv6 addresses before the link comes up. They would be unusable until
	 * duplicate address detection (DAD) ends; set_up_inside6() adds ours without DAD. */
	if (pod->ip6.len > 0)
		rtnl_put_settings(rtnl_put_link(&batch, RTM_SETLINK, setup->pod_ifindex, NULL, 0, 0,
						"the link"),
				  1, &arp_notify, true);
	rtnl_put_settings(rtnl_put_link(&batch, RTM_SETLINK, setup->pod_ifindex, pod->pod_if,
					IFF_UP, IFF_UP, "the link"),
			  1, &arp_notify, false);
	if (!pod->ipv6_only) {
		rtnl_put_address(&batch, RTM_NEWADDR, &address, netlink_name_text,
				 text_ip4(ip, pod->ip));
		rtnl_put_neigh(&batch, RTM_NEWNEIGH, &gateway, netlink_name_text,
			       "the gateway's neighbour");
		pod_routes_put(&batch, &there, setup->pod_ifindex, address.ip,
			       ip_prefix_from4(setup->host->range), pod);
	}
	result = netlink_batch_finish(&batch, err);
	if (result < 0)
		err_wrap(err, "set up %s in the pod's network namespace", pod->pod_if);
	return result;
}

/* Returns the node's neighbour entry for a pod. NTF_EXT_LEARNED protects the entry from garbage
 * collection, but still lets ARP update it if the pod changes its MAC. A VPN client (`weftctl
 * client add`) has a veth pair too, with WEFT_HOST_MAC at both ends. It does not answer ARP, and so
 * gets a permanent entry. */
struct rtnl_neigh veth_neigh(uint32_t host_ifindex, struct ip ip, const struct mac *pod_mac)
{
	struct rtnl_neigh neigh = rtnl_permanent_neigh(host_ifindex, ip, *pod_mac);

	if (mac_eq(pod_mac, &(struct mac){ { WEFT_HOST_MAC } }))
		return neigh;
	neigh.state = NUD_REACHABLE;
	neigh.flags = NTF_EXT_LEARNED;
	return neigh;
}

void veth_put_neigh(struct netlink_batch *batch, const struct rtnl_neigh *neigh, netlink_name name,
		    const void *object)
{
	rtnl_put_neigh_parms(batch, neigh->family, neigh->ifindex, TRUST_MS, name, object);
	/* If the link has vanished, leave it to the next request to report that. */
	netlink_batch_tolerate(batch, ENOENT);
	rtnl_put_neigh(batch, RTM_NEWNEIGH, neigh, name, object);
}

struct rtnl_address veth_gateway6(uint32_t host_ifindex)
{
	return (struct rtnl_address){ .ifindex = host_ifindex,
				      .ip = ip6_link_local(WEFT_POD_GATEWAY),
				      .len = 64,
				      .scope = RT_SCOPE_LINK };
}

/* Lets the host veth transmit immediately. It came up before its peer, so the kernel silently drops
 * its packets until the linkwatch worker notices the carrier, which can take a while on a busy
 * machine. Changing the queue length, which a veth does not use, forces the kernel to check now
 * (dev_qdisc_change_tx_queue_len). */
static void put_host_start(struct netlink_batch *batch, const struct setup *setup)
{
	struct nlmsghdr *message = rtnl_put_link(batch, RTM_SETLINK, setup->host_ifindex, NULL, 0,
						 0, "the host veth's queue length");

	mnl_attr_put_u32(message, IFLA_TXQLEN, OTHER_QUEUE_LENGTH);
}

static int put_host(const struct setup *setup, const struct rtnl_route *route, struct err *err)
{
	const struct attach_pod *pod = setup->pod;
	struct rtnl_neigh neigh = veth_neigh(setup->host_ifindex, route->dst.ip, &pod->pod_mac);
	struct rtnl_address gateway = veth_gateway6(setup->host_ifindex);
	struct netlink_batch batch = { .nl = setup->host->route };

	if (neigh.family == AF_INET || pod->ipv6_only)
		put_host_start(&batch, setup);
	if (neigh.family == AF_INET6)
		rtnl_put_address(&batch, RTM_NEWADDR, &gateway, netlink_name_text, "the gateway");
	veth_put_neigh(&batch, &neigh, netlink_name_text, "the pod's neighbour");
	rtnl_put_route(&batch, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_EXCL, route, netlink_name_text,
		       "the pod's route");
	netlink_batch_explain(&batch, EEXIST, RTNL_ROUTE_IN_THE_WAY);
	return netlink_batch_finish(&batch, err);
}

/*
 * Adds the node's route and neighbour entry for one of the pod's addresses.
 *
 * We never give the host veth an IPv4 address. The host's sysctls can override our strict reverse
 * path filter with a loose one, which would let the pod forge source addresses. On a link without
 * an address, however, even the loose filter drops packets whose source is routed elsewhere.
 */
static int set_up_host(struct setup *setup, struct ip ip, struct ip overlay_ip, struct err *err)
{
	const struct attach_pod *pod = setup->pod;
	struct rtnl_route route = {
		.dst = ip_prefix_of_host(ip),
		.type = RTN_UNICAST,
		.scope = RT_SCOPE_LINK,
		.protocol = RTNL_PROTOCOL_WEFT,
		.src = overlay_ip,
	};
	struct err refused = { 0 };
	int result;

	setup->host_ifindex = ifindex_of(setup->host->route->fd, pod->host_if);
	if (setup->host_ifindex == 0)
		return err_set(err, ENODEV, "%s vanished from the node", pod->host_if);
	route.oif = setup->host_ifindex;
	result = put_host(setup, &route, &refused);
	if (result == -EINVAL && route.src.len > 0) {
		/* The kernel rejects a preferred source address that is not assigned to the node,
		 * as happens while the node's overlay address is changing. Omit the source for now;
		 * the agent adds it when it next syncs the routes. */
		route.src = (struct ip){ 0 };
		result = put_host(setup, &route, &refused);
	}
	if (result == 0)
		return 0;
	return err_set(err, -result, "route the node's traffic for %s to %s: %s",
		       text_ip(TEXT_BUF(IP), ip.b, ip.len), pod->host_if, refused.text);
}

static int set_up_inside6(struct setup *setup, struct err *err)
{
	const struct attach_pod *pod = setup->pod;
	uint32_t ifindex = setup->pod_ifindex;
	struct rtnl_address own = { .ifindex = ifindex, .ip = pod->ip6, .len = 128 };
	struct rtnl_address local = { .ifindex = ifindex,
				      .ip = ip6_link_local(WEFT_POD_LINK_LOCAL),
				      .len = 64 };
	struct rtnl_neigh gateway =
		rtnl_permanent_neigh(ifindex, ip6_link_local(WEFT_POD_GATEWAY), pod->host_mac);
	/* The pod cannot receive packets until its address has a local route. Even without
	 * duplicate address detection, the kernel adds that route only later, from a worker
	 * (addrconf_dad_work), so we add it ourselves. */
	struct rtnl_route to_itself = { .dst = ip_prefix_of_host(pod->ip6),
					.type = RTN_LOCAL,
					.protocol = RTNL_PROTOCOL_WEFT,
					.table = RT_TABLE_LOCAL,
					.oif = ifindex };
	struct netlink_batch batch = { .nl = &setup->inside };
	struct veth_routes there;
	int result = veth_read_routes(&setup->inside, AF_INET6, &there, err);

	if (result < 0)
		return result;
	rtnl_put_address(&batch, RTM_NEWADDR, &own, netlink_name_text, "the address");
	rtnl_put_address(&batch, RTM_NEWADDR, &local, netlink_name_text, "the link-local address");
	rtnl_put_route(&batch, RTM_NEWROUTE, NLM_F_CREATE, &to_itself, netlink_name_text,
		       "the local route");
	pod_routes_put(&batch, &there, ifindex, pod->ip6, pod->range6, pod);
	rtnl_put_neigh(&batch, RTM_NEWNEIGH, &gateway, netlink_name_text,
		       "the gateway's neighbour");
	result = netlink_batch_finish(&batch, err);
	if (result < 0)
		err_wrap(err, "set up IPv6 on %s in the pod's network namespace", pod->pod_if);
	return result;
}

/* Configures IPv6 at both ends of the veth pair. If either end has IPv6 disabled (EACCES), the pod
 * continues with IPv4 only. We start with the host veth, because the agent can later remove a
 * half-finished configuration there, but not inside the pod. */
static int add_ipv6(struct setup *setup, struct err *err)
{
	struct err refused = { 0 };
	int result = set_up_host(setup, setup->pod->ip6, setup->pod->overlay_ip6, &refused);

	if (result == 0 && !setup->pod->is_client)
		result = set_up_inside6(setup, &refused);
	if (result == -EACCES)
		return VETH_IPV4_ONLY;
	if (result < 0)
		err_set(err, -result, "%s", refused.text);
	return result;
}

int veth_attach(const struct veth_sockets *sockets, const struct attach_pod *pod, int netns_fd,
		int route_fd, struct err *err)
{
	struct setup setup = { .host = sockets, .pod = pod, .netns_fd = netns_fd };
	struct err ignored = { 0 };
	int result = netlink_borrow(&setup.inside, route_fd, err);

	if (result == 0)
		result = check_descriptors(&setup, err);
	if (result == 0)
		result = make_pair(&setup, err);
	if (result == 0) /* bandwidth limits must be in place before the pod can send */
		result = limit_rates(&setup, err);
	if (result == 0)
		result = set_up_inside(&setup, err);
	if (result == 0) /* policies must be in place before a route leads to the pod */
		result = ruleset_allow_pod(sockets->ruleset, pod->host_if, pod->ip, err);
	if (result == 0 && !pod->ipv6_only)
		result = set_up_host(&setup, ip_from4(pod->ip), ip_from4_or_none(pod->overlay_ip),
				     err);
	if (result == 0 && pod->ip6.len > 0)
		result = add_ipv6(&setup, err);
	if (result < 0 && setup.free_name && veth_detach(pod->host_if, &ignored) < 0)
		err_wrap(err, "%s could not be removed (%s)", pod->host_if, ignored.text);
	netlink_close(&setup.inside);
	return result;
}

int veth_attach_client(const struct veth_sockets *sockets, const struct attach_pod *pod,
		       struct err *err)
{
	struct setup setup = { .host = sockets, .pod = pod };

	if (make_pair(&setup, err) < 0 ||
	    ruleset_allow_pod(sockets->ruleset, pod->host_if, pod->ip, err) < 0 ||
	    set_up_host(&setup, ip_from4(pod->ip), ip_from4_or_none(pod->overlay_ip), err) < 0)
		return -err->code;
	return pod->ip6.len > 0 ? add_ipv6(&setup, err) : 0;
}

uint32_t veth_ifindex(struct netlink *route, const char *host_if)
{
	uint32_t ifindex = veth_link_index(route, host_if);
	struct rtnl_links links = { 0 };
	const struct rtnl_link *renamed;

	if (ifindex == 0)
		(void)rtnl_list_links(route, &links, NULL);
	if ((renamed = rtnl_link_named(&links, host_if)))
		ifindex = renamed->ifindex;
	free(links.items);
	return ifindex;
}

/* Removes the link with this ifindex, or the link named `host_if` if the ifindex is 0. */
static int detach_link(uint32_t ifindex, const char *host_if, struct err *err)
{
	struct netlink nl;
	struct netlink_batch batch = { .nl = &nl };
	int result = netlink_open(&nl, NETLINK_ROUTE, err);

	if (result < 0)
		return result;
	rtnl_put_link(&batch, RTM_DELLINK, ifindex, host_if, 0, 0, host_if);
	netlink_batch_tolerate(&batch, ENODEV);
	result = netlink_batch_finish(&batch, err);
	netlink_close(&nl);
	if (result < 0)
		err_wrap(err, "remove the host veth");
	return result;
}

int veth_detach(const char *host_if, struct err *err)
{
	return detach_link(0, host_if, err);
}

int veth_detach_link(uint32_t ifindex, const char *host_if, struct err *err)
{
	assert(ifindex != 0);
	return detach_link(ifindex, host_if, err);
}
