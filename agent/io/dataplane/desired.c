/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the items that the kernel should have for this node, its peers and its pods. Items are
 * recomputed whenever they are needed and passed ("emitted") to a callback, because storing the
 * items of 10,000 peers would take 2.5 MB.
 */
#include "io/dataplane/private.h"

#include <assert.h>
#include <sys/socket.h>

#include "io/dataplane/dataplane.h"
#include "weft/net.h"

#define METRIC_LAST   UINT32_MAX
#define METRIC_USUAL6 1024 /* the kernel gives an IPv6 route this metric in place of 0 */

enum source { OF_NODE, OF_UNREACHABLE, OF_NEXTHOP, OF_POD, SOURCES };
enum { ITEMS_MAX = 5 }; /* the most items that one source, such as a pod or a nexthop, can emit */
enum { WG_PADDING = 16 };

struct emitter {
	dataplane_visit visit;
	void *arg;
	size_t slot, end;
};

static struct emitter emitter_of(enum source source, size_t number, dataplane_visit visit,
				 void *arg)
{
	size_t slot = (number * SOURCES + source) * ITEMS_MAX;

	return (struct emitter){
		.visit = visit, .arg = arg, .slot = slot, .end = slot + ITEMS_MAX
	};
}

static void emit_item(struct emitter *to, struct dataplane_item item)
{
	assert(to->slot < to->end);
	to->visit(to->arg, &item, to->slot++);
}

static void emit_route(struct emitter *to, struct rtnl_route route)
{
	route.type = route.type ? route.type : RTN_UNICAST;
	route.protocol = RTNL_PROTOCOL_WEFT;
	route.table = RT_TABLE_MAIN;
	emit_item(to, (struct dataplane_item){ DATAPLANE_ROUTES, .route = route });
}

static void emit_neigh(struct emitter *to, struct rtnl_neigh neigh)
{
	emit_item(to, (struct dataplane_item){ neigh.family == AF_BRIDGE ? DATAPLANE_FDB
									 : DATAPLANE_NEIGHS,
					       .neigh = neigh });
}

/* Emits nothing while the link or the address does not exist. */
static void emit_address(struct emitter *to, uint32_t ifindex, struct ip ip)
{
	struct rtnl_address address = { .ifindex = ifindex,
					.ip = ip,
					.len = ip_prefix_of_host(ip).len };

	if (ifindex != 0 && ip.len > 0)
		emit_item(to, (struct dataplane_item){ DATAPLANE_ADDRESSES, .address = address });
}

/* Returns the preferred source address for our routes. It is empty while there is no tunnel to hold
 * the address, because the kernel would reject the route. */
static struct ip source_of(const struct dataplane *dp)
{
	return ip_from4_or_none(dp->tunnel ? dp->want.overlay_ip : 0);
}

/* Returns the MTU to set on a route to this peer, or 0 to use the tunnel's MTU. We never set a
 * larger one, because the kernel would obey it even though it is too large for the device. */
static uint32_t route_mtu(const struct dataplane *dp, const struct want_nexthop *nexthop)
{
	return nexthop->mtu < dp->tunnel_mtu ? nexthop->mtu : 0;
}

static struct rtnl_route route_via(const struct dataplane *dp, const struct want_nexthop *nexthop,
				   uint32_t oif, uint32_t metric)
{
	return (struct rtnl_route){ .dst = ip_prefix_from4(nexthop->run),
				    .metric = metric,
				    .oif = oif,
				    .via = ip_from4(nexthop->hop),
				    .src = source_of(dp),
				    .onlink = true };
}

/* ---- IPv6 counterparts of the items, for links that have IPv6 (protocol.md 3.9) */

bool dataplane_wants_ipv6(const struct dataplane *dp)
{
	return dp->host_has_ipv6 && !prefix48_is_none(dp->want.prefix6);
}

static bool tunnel_wants_ipv6(const struct dataplane *dp)
{
	return dataplane_wants_ipv6(dp) && dp->tunnel_is_up && dp->tunnel_has_ipv6;
}

static struct ip source6_of(const struct dataplane *dp)
{
	const struct forward *want = &dp->want;

	return ip6_of(want->prefix6, want->range, tunnel_wants_ipv6(dp) ? want->overlay_ip : 0);
}

static struct ip_prefix blocks_to_ip6(const struct dataplane *dp, struct prefix blocks)
{
	return ip6_of_blocks(dp->want.prefix6, dp->want.range, blocks);
}

static void emit_pod6(struct emitter *to, const struct dataplane *dp,
		      const struct dataplane_pod *pod)
{
	struct ip ip = ip6_of(dp->want.prefix6, dp->want.range, pod->want.ip);
	struct emitter addresses = *to;

	if (!pod->want.ipv6 || pod->lacks_ipv6 || ip.len == 0)
		return;
	emit_item(&addresses, (struct dataplane_item){ DATAPLANE_ADDRESSES,
						       .address = veth_gateway6(pod->ifindex) });
	emit_neigh(to, veth_neigh(pod->ifindex, ip, &pod->mac));
	emit_route(to, (struct rtnl_route){ .dst = ip_prefix_of_host(ip),
					    .metric = METRIC_USUAL6,
					    .oif = pod->ifindex,
					    .src = source6_of(dp) });
}

/* ---- the items that this node, each peer and each pod need */

void dataplane_wanted_of_node(const struct dataplane *dp, dataplane_visit visit, void *arg)
{
	struct emitter to = emitter_of(OF_NODE, 0, visit, arg);

	emit_address(&to, dp->tunnel, source_of(dp));
	/* The WireGuard device gets the node's address too. On a device without an address, the
	 * kernel applies strict reverse path filtering even in loose mode, and would drop packets
	 * from a peer that switches to WireGuard before we do. */
	emit_address(&to, dataplane_transport_index(dp, TRANSPORT_WG), source_of(dp));
	emit_address(&to, dp->tunnel, source6_of(dp));
	/* A pod that loses its neighbour entry for its gateway (169.254.1.1) relies on proxy ARP on
	 * the host veth, which answers only for addresses that are routed through another device.
	 * We therefore add a dummy route for the gateway through the tunnel. The highest metric
	 * ensures that any real route to that address takes precedence. */
	if (dp->tunnel_is_up && !dp->leads_to_gateway)
		emit_route(&to, (struct rtnl_route){ .dst = { ip_from4(WEFT_POD_GATEWAY), 32 },
						     .metric = METRIC_LAST,
						     .scope = RT_SCOPE_LINK,
						     .oif = dp->tunnel });
	if (dp->mirror && dp->want.overlay_ip)
		emit_route(&to, (struct rtnl_route){ .dst = { ip_from4(dp->want.range.ip), 32 },
						     .scope = RT_SCOPE_LINK,
						     .oif = dp->mirror });
	for (size_t i = 0; i < dp->want.n_unreachable; i++) {
		struct rtnl_route route = { .metric = METRIC_LAST, .type = RTN_UNREACHABLE };

		to = emitter_of(OF_UNREACHABLE, i, visit, arg);
		route.dst = ip_prefix_from4(dp->want.unreachable[i]);
		emit_route(&to, route);
		if (!dataplane_wants_ipv6(dp))
			continue;
		route.dst = blocks_to_ip6(dp, dp->want.unreachable[i]);
		emit_route(&to, route);
	}
}

/* Returns the MTU for a route through WireGuard, or 0 to use the device's MTU. WireGuard pads
 * packets to a multiple of 16 bytes, up to the device's MTU and regardless of the route's. We round
 * a lower MTU down, or padding could make a full-sized packet too large for the path. */
static uint32_t wg_route_mtu(const struct dataplane *dp, const struct want_nexthop *nexthop)
{
	return nexthop->mtu < dp->want.wg.mtu ? nexthop->mtu / WG_PADDING * WG_PADDING : 0;
}

/* Emits a native route or its neighbour entry. These resemble the tunnel's, but use the underlay
 * interface and the MAC of the peer's underlay interface. The route keeps the tunnel's MTU, since
 * the pods use that MTU too. */
static void emit_native(const struct dataplane *dp, const struct want_nexthop *nexthop,
			struct emitter *to)
{
	uint32_t nic = dataplane_native_nic(dp), mtu = route_mtu(dp, nexthop);
	uint32_t metric = nexthop->native ? nexthop->metric - 1 : nexthop->metric + 1;
	struct rtnl_route route = route_via(dp, nexthop, nic, metric);
	struct rtnl_neigh neigh = rtnl_permanent_neigh(nic, ip_from4(nexthop->hop), nexthop->nic);

	if (nic == 0 || mac_is_zero(&nexthop->nic) || nexthop->transport != TRANSPORT_TUNNEL ||
	    nexthop->sealed)
		return;
	route.mtu = mtu ? mtu : dp->tunnel_mtu;
	neigh.protocol = RTNL_PROTOCOL_WEFT;
	if (nexthop->run.len)
		emit_route(to, route);
	else
		emit_neigh(to, neigh);
}

/* Emits the routes to a run of adjacent blocks. WireGuard ignores a route's gateway, but we set one
 * so that a restarted agent can tell which peer the route belongs to. */
static void emit_run(struct emitter *to, const struct dataplane *dp,
		     const struct want_nexthop *nexthop)
{
	const struct dataplane_wg_device *wg = dataplane_wg_of_transport(dp, nexthop->transport);
	uint32_t oif = dataplane_transport_index(dp, nexthop->transport);
	struct rtnl_route route = route_via(dp, nexthop, oif, nexthop->metric);

	if (nexthop->transport == TRANSPORT_NONE || route.oif == 0 || (nexthop->sealed && !wg))
		return;
	route.mtu = wg ? wg_route_mtu(dp, nexthop) : route_mtu(dp, nexthop);
	emit_route(to, route);
	if (!tunnel_wants_ipv6(dp) || (wg && !wg->has_ipv6))
		return;
	if (route.mtu > 0 && route.mtu < IP6_MTU_MIN)
		/* IPv6 allows no smaller MTU, so the encapsulated packets have to be fragmented. */
		route.mtu = IP6_MTU_MIN;
	route.dst = blocks_to_ip6(dp, nexthop->run);
	route.via = ip6_link_local(nexthop->hop);
	route.src = source6_of(dp);
	route.onlink = false;
	emit_route(to, route);
}

/* A standby route lets probes test the VXLAN tunnel while pods use WireGuard. Its metric is higher
 * than the WireGuard route's, so only packets that are bound to the tunnel device use it. We omit
 * it while the WireGuard device is missing, because it would then be the only route, and would
 * carry pod traffic unencrypted. */
static void emit_standby(struct emitter *to, const struct dataplane *dp,
			 const struct want_nexthop *nexthop)
{
	if (nexthop->standby && !nexthop->sealed && nexthop->transport == TRANSPORT_WG &&
	    dataplane_transport_index(dp, nexthop->transport) != 0)
		emit_route(to, route_via(dp, nexthop, dp->tunnel, nexthop->metric + 1));
}

void dataplane_wanted_of_nexthop(const struct dataplane *dp, const struct want_nexthop *nexthop,
				 dataplane_visit visit, void *arg)
{
	struct emitter to = emitter_of(OF_NEXTHOP, nexthop->number, visit, arg);

	if (!nexthop->dst.len || !dp->tunnel_is_up)
		return;
	emit_native(dp, nexthop, &to);
	if (nexthop->run.len) {
		emit_run(&to, dp, nexthop);
		emit_standby(&to, dp, nexthop);
		return;
	}
	if (tunnel_wants_ipv6(dp))
		emit_neigh(&to, rtnl_permanent_neigh(dp->tunnel, ip6_link_local(nexthop->hop),
						     nexthop->mac));
	/* A peer behind another NAT may have the same private address as this node, and is then
	 * reachable only through WireGuard. It gets no FDB entry, since that would send its VXLAN
	 * packets back to ourselves. Nor does a peer whose address is of the other family. */
	if (!ip_eq(&nexthop->dst, &dp->want.tunnel.local_ip) && !nexthop->is_other_family)
		emit_neigh(&to, (struct rtnl_neigh){ .family = AF_BRIDGE,
						     .state = NUD_PERMANENT,
						     .flags = NTF_SELF,
						     .ifindex = dp->tunnel,
						     .dst = nexthop_vtep(nexthop),
						     .mac = nexthop->mac });
	emit_neigh(&to, rtnl_permanent_neigh(dp->tunnel, ip_from4(nexthop->hop), nexthop->mac));
}

static void items_of_pod(const struct dataplane *dp, size_t place, dataplane_visit visit, void *arg)
{
	const struct dataplane_pod *pod = dp->pods.by[POD_TABLE_BY_IP].items[place];
	struct emitter to = emitter_of(OF_POD, place, visit, arg);

	if (pod->ifindex == 0 || pod->want.isolated)
		return;
	if (!pod->want.ipv6_only) {
		emit_neigh(&to, veth_neigh(pod->ifindex, ip_from4(pod->want.ip), &pod->mac));
		emit_route(&to, (struct rtnl_route){ .dst = { ip_from4(pod->want.ip), 32 },
						     .scope = RT_SCOPE_LINK,
						     .oif = pod->ifindex,
						     .src = source_of(dp) });
	}
	emit_pod6(&to, dp, pod);
}

void dataplane_wanted_each(const struct dataplane *dp, dataplane_visit visit, void *arg)
{
	const struct want_nexthops *nexthops = &dp->want.nexthops;
	struct want_nexthop nexthop;

	dataplane_wanted_of_node(dp, visit, arg);
	for (size_t i = 0; i < dp->pods.n; i++)
		items_of_pod(dp, i, visit, arg);
	for (size_t cursor = 0; nexthops->next(nexthops->nexthops, &cursor, &nexthop);)
		dataplane_wanted_of_nexthop(dp, &nexthop, visit, arg);
}

/* ---- finding the peer or pod that an item belongs to */

struct prefix dataplane_dst4(const struct dataplane *dp, const struct rtnl_route *route)
{
	const struct forward *want = &dp->want;
	const uint8_t *b = route->dst.ip.b;
	unsigned len = route->dst.len <= 64 ? route->dst.len : 65;

	if (route->dst.ip.len == 4)
		return (struct prefix){ ip_to4(&route->dst.ip), route->dst.len };
	if (!dataplane_wants_ipv6(dp) || len < 48 ||
	    memcmp(b, &want->prefix6, sizeof(want->prefix6)) != 0)
		return (struct prefix){ 0 };
	return (struct prefix){ want->range.ip + (uint32_t)(b[6] << 8 | b[7]) * BLOCK_SIZE,
				(uint8_t)(len + BLOCK_LEN - 64) };
}

/* Returns the position in the pod table of the pod that this item may belong to, or pods.n if there
 * is none. */
static size_t position_of_pod(const struct dataplane *dp, const struct dataplane_item *key)
{
	const struct dataplane_pod *pod;

	if (key->kind != DATAPLANE_ADDRESSES)
		return pod_table_position(&dp->pods, ip_last4(key->kind == DATAPLANE_ROUTES
								      ? &key->route.dst.ip
								      : &key->neigh.ip));
	pod = pod_table_on(&dp->pods, key->address.ifindex);
	return pod ? pod_table_position(&dp->pods, pod->want.ip) : dp->pods.n;
}

bool dataplane_nexthop_of(const struct dataplane *dp, const struct dataplane_item *key,
			  struct want_nexthop *ret)
{
	const struct want_nexthops *nexthops = &dp->want.nexthops;

	if (key->kind == DATAPLANE_FDB)
		return nexthops->by_mac(nexthops->nexthops, &key->neigh.mac, ret);
	if (key->kind == DATAPLANE_NEIGHS)
		return nexthops->by_hop(nexthops->nexthops, ip_last4(&key->neigh.ip), ret);
	return key->kind == DATAPLANE_ROUTES &&
	       nexthops->run_of(nexthops->nexthops, dataplane_dst4(dp, &key->route).ip, ret);
}

bool dataplane_in_range(const struct dataplane *dp, const struct rtnl_route *route)
{
	struct prefix dst = dataplane_dst4(dp, route);

	return dst.len >= dp->want.range.len && prefix_has(dp->want.range, dst.ip);
}

struct search {
	const struct dataplane_item *key;
	struct dataplane_wanted *ret;
	bool found;
};

static void match_item(void *arg, const struct dataplane_item *item, size_t slot)
{
	struct search *search = arg;

	if (search->found || item_cmp(item, search->key) != 0)
		return;
	*search->ret = (struct dataplane_wanted){ *item, slot };
	search->found = true;
}

bool dataplane_wanted_find(const struct dataplane *dp, const struct dataplane_item *key,
			   struct dataplane_wanted *ret)
{
	struct search search = { .key = key, .ret = ret, .found = false };
	struct want_nexthop nexthop;
	size_t place;

	if (dataplane_nexthop_of(dp, key, &nexthop))
		dataplane_wanted_of_nexthop(dp, &nexthop, match_item, &search);
	if (search.found)
		return true;
	place = position_of_pod(dp, key);
	if (place < dp->pods.n)
		items_of_pod(dp, place, match_item, &search);
	if (!search.found && (key->kind == DATAPLANE_ROUTES || key->kind == DATAPLANE_ADDRESSES))
		dataplane_wanted_of_node(dp, match_item, &search);
	return search.found;
}

/* ---- native routes */

/*
 * A native route exists beside the tunnel's route to the same blocks. While it is in use, its
 * metric is lower by one. Otherwise its metric is higher by one, and only probes that are bound to
 * the NIC find it.
 */

uint32_t dataplane_native_nic(const struct dataplane *dp)
{
	return dp->want.accepts_native ? dp->want.tunnel.dev_ifindex : 0;
}

bool dataplane_native_is_in_use(const struct rtnl_route *route)
{
	return route->via.len == 4 && (route->metric + 1) % NEXTHOP_METRIC_STEP == route->dst.len;
}

bool dataplane_native_may_stay(const struct dataplane *dp, const struct dataplane_item *item)
{
	uint32_t nic = dataplane_native_nic(dp);

	if (nic == 0 || item_link(item) != nic)
		return false;
	return item->kind != DATAPLANE_ROUTES || dp->want.sends_native ||
	       !dataplane_native_is_in_use(&item->route);
}
