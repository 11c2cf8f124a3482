/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the kernel's links and items for an audit. Each item is compared as it arrives, and only
 * those that must change are stored.
 *
 * After a restart, the agent may know a peer's blocks before it has received the peer's underlay
 * address. Until the address arrives, the peer's existing kernel entries are retained, so that
 * traffic keeps flowing.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "base/vec.h"
#include "weft/net.h"

static int compare_names(const void *a, const void *b)
{
	return strcmp(((const struct rtnl_link *)a)->name, ((const struct rtnl_link *)b)->name);
}

static int compare_indices(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return x < y ? -1 : x > y;
}

const struct rtnl_link *dataplane_link_named(const struct dataplane_have *have, const char *name)
{
	return VEC_FIND(have->links.items, have->links.n, i,
			strcmp(have->links.items[i].name, name));
}

bool dataplane_is_ours(const struct dataplane_have *have, uint32_t ifindex)
{
	return have->n_ours > 0 &&
	       bsearch(&ifindex, have->ours, have->n_ours, sizeof(ifindex), compare_indices);
}

/* Finds our tunnel by its ifindex or MAC if another program has renamed it, so that we can rename
 * it back. Creating a new tunnel would fail, because the renamed one still holds the VNI and
 * port. */
static void find_renamed_tunnel(struct dataplane_have *have, const struct dataplane *dp)
{
	const struct want_tunnel *want = &dp->want.tunnel;
	struct rtnl_link *found = NULL;

	for (size_t i = 0; i < have->links.n; i++) {
		struct rtnl_link *link = &have->links.items[i];

		if (strcmp(link->name, want->name) == 0)
			return;
		if (strcmp(link->kind, "vxlan") == 0 &&
		    (link->ifindex == dp->tunnel || mac_eq(&link->mac, &want->mac)))
			found = link;
	}
	if (!found)
		return;
	memcpy(found->name, want->name, sizeof(found->name));
	found->renamed = true;
}

/* If another program has changed both the name and the alias of a host veth, we can still recognise
 * it by its ifindex. */
static void find_renamed_veths(struct dataplane_have *have, const struct dataplane *dp)
{
	for (size_t i = 0; i < have->links.n; i++) {
		struct rtnl_link *link = &have->links.items[i];
		const struct dataplane_pod *pod = pod_table_on(&dp->pods, link->ifindex);

		if (!pod || strcmp(link->name, pod->want.host_if) == 0)
			continue;
		memcpy(link->name, pod->want.host_if, sizeof(link->name));
		link->renamed = true;
	}
}

int dump_links(struct netlink *nl, const char *tunnel, struct dataplane_have *have, struct err *err)
{
	struct rtnl_route out;
	const struct rtnl_link *link;
	int result = rtnl_list_links(nl, &have->links, err);

	have->n_ours = 0;
	if (result < 0)
		return result;
	if (have->expected) {
		find_renamed_tunnel(have, have->expected);
		find_renamed_veths(have, have->expected);
	}
	if (have->links.n > 0)
		qsort(have->links.items, have->links.n, sizeof(*link), compare_names);
	VEC_RESERVE(have->ours, have->cap_ours, have->links.n + 1);
	link = dataplane_link_named(have, tunnel);
	have->tunnel = link && strcmp(link->kind, "vxlan") == 0 ? link->ifindex : 0;
	for (size_t i = 0; i < have->links.n; i++)
		if (have->links.items[i].ifindex == have->tunnel ||
		    rtnl_is_host_veth(have->links.items[i].name) ||
		    (have->expected &&
		     rtnl_transport_of(&have->links.items[i]) != TRANSPORT_TUNNEL))
			have->ours[have->n_ours++] = have->links.items[i].ifindex;
	qsort(have->ours, have->n_ours, sizeof(*have->ours), compare_indices);
	/* Find the default route by looking up an outside address, which is cheaper than dumping a
	 * routing table of unknown size. */
	result = rtnl_find_route(nl, ip_from4(RTNL_SOMEWHERE_OUTSIDE), &out, NULL);
	have->default_oif = result == 0 ? out.oif : 0;
	/* Proxy ARP needs a route to the pods' gateway address, so desired.c adds one unless the
	 * host already has a route that covers it. To find out, we look up the adjacent address,
	 * because a lookup of the gateway itself might find the /32 route that we added. */
	result = rtnl_match_route(nl, ip_from4(WEFT_POD_GATEWAY ^ 1), &out, NULL);
	have->leads_to_gateway = result == 0 && out.dst.len > 0;
	return 0;
}

/* ---- reading items and comparing them with the desired state */

/* Finds the peer that a route leads to. It is enough that the peer owns one of the route's blocks:
 * it may have released the others, but its remaining pods still need the route. */
static bool find_routed_peer(const struct dataplane *dp, const struct rtnl_route *route,
			     struct want_nexthop *ret)
{
	const struct want_nexthops *nexthops = &dp->want.nexthops;
	struct prefix dst = dataplane_dst4(dp, route);

	if (dst.len > 32)
		return false;
	for (uint32_t i = 0; i < OWN_BLOCKS_MAX && prefix_has(dst, dst.ip + i * BLOCK_SIZE); i++)
		if (nexthops->run_of(nexthops->nexthops, dst.ip + i * BLOCK_SIZE, ret) &&
		    ret->hop == ip_last4(&route->via))
			return true;
	return false;
}

static struct dataplane_retained *get_retained(struct dataplane_have *have, uint32_t hop)
{
	size_t at = VEC_LOWER_BOUND(have->n_retained, i, have->retained[i].hop < hop);

	if (at == have->n_retained || have->retained[at].hop != hop)
		*VEC_INSERT(have->retained, have->n_retained, have->cap_retained, at) =
			(struct dataplane_retained){ hop };
	return &have->retained[at];
}

/* Returns true if the item belongs to a peer whose address we have not learnt yet. We keep the
 * routes to such a peer, so that a restart does not interrupt traffic. Neighbours and FDB entries
 * are kept if a kept route needs them, which is why routes are dumped first. */
static bool retain_item(struct dataplane_have *have, const struct dataplane_item *item)
{
	struct bitmap *hops = &have->expected->retained;
	struct want_nexthop nexthop;
	bool found = item->kind == DATAPLANE_ROUTES
			     ? find_routed_peer(have->expected, &item->route, &nexthop)
			     : dataplane_nexthop_of(have->expected, item, &nexthop);

	if (!found || nexthop.dst.len)
		return false;
	if (item->kind == DATAPLANE_ROUTES) {
		enum transport transport = dataplane_transport_of(have->expected, item->route.oif);

		if (nexthop.sealed && transport == TRANSPORT_TUNNEL)
			return false;
		if (transport == TRANSPORT_WG)
			have->retains_wg = true;
		bitmap_set(hops, nexthop.hop & UINT16_MAX);
		return true;
	}
	if (item->kind != DATAPLANE_NEIGHS && item->kind != DATAPLANE_FDB)
		return bitmap_test(hops, nexthop.hop & UINT16_MAX);
	if (item->neigh.protocol == RTNL_PROTOCOL_WEFT) {
		get_retained(have, nexthop.hop)->nic = item->neigh.mac;
		bitmap_set(hops, nexthop.hop & UINT16_MAX);
		return true;
	}
	if (!bitmap_test(hops, nexthop.hop & UINT16_MAX) || !mac_eq(&item->neigh.mac, &nexthop.mac))
		return false;
	if (item->kind == DATAPLANE_FDB && item->neigh.dst.len)
		get_retained(have, nexthop.hop)->dst = item->neigh.dst;
	return true;
}

/* Returns true if an item must be kept although the desired state lacks it. The desired state can
 * be incomplete, notably after a restart, and removing the item could then interrupt traffic. We
 * keep the node's address while we do not know what it should be, or while its WireGuard device is
 * not working. We keep peers' items while we have no ledger or the tunnel is down. */
static bool keep_item(struct dataplane_have *have, const struct dataplane_item *item)
{
	const struct dataplane *dp = have->expected;
	const struct dataplane_wg_device *wg =
		dataplane_wg_of_transport(dp, dataplane_transport_of(dp, item_link(item)));

	if (!wg && (have->tunnel == 0 ||
		    (item_link(item) != have->tunnel && !dataplane_native_may_stay(dp, item))))
		return false;
	if (item->kind == DATAPLANE_ADDRESSES)
		return (dp->want.overlay_ip == 0 || (wg && !wg->up)) && !dp->want.overlay_ip_lost;
	return !dp->want.peers_known || !dp->tunnel_is_up || retain_item(have, item);
}

static void note_item(struct dataplane_have *have, const struct dataplane_item *item)
{
	struct dataplane_wanted wanted;
	bool is_wanted = have->expected && dataplane_wanted_find(have->expected, item, &wanted);

	if (item->kind == DATAPLANE_ADDRESSES && item->address.ifindex == have->tunnel &&
	    item->address.ip.len == 4)
		have->overlay_ip = ip_to4(&item->address.ip);
	if (is_wanted && item_same(&wanted.item, item))
		bitmap_set(&have->as_wanted[item->kind], wanted.slot);
	else if (is_wanted || !have->expected || !keep_item(have, item))
		*VEC_PUSH(have->state.items, have->state.n, have->state.cap) = *item;
}

/* Reports another program's route if it overrides ours, either with a longer prefix or with an
 * equal or lower metric. */
static void note_foreign_route(struct dataplane_have *have, const struct dataplane_item *item)
{
	struct dataplane *dp = have->expected;
	const struct rtnl_route *route = &item->route;
	struct dataplane_wanted wanted;
	struct dataplane_item ours = *item;
	struct want_nexthop nexthop;
	char name[128], theirs[TEXT_IP_MAX + sizeof("/128")];
	uint8_t len;

	if (!dp || !dataplane_in_range(dp, route))
		return;
	have->has_foreign_routes = true;
	if (!have->overlap.oif && route->type == RTN_UNICAST &&
	    !dataplane_is_our_link(dp, route->oif))
		have->overlap = *route;
	len = dataplane_dst4(dp, route).len;
	if (dataplane_nexthop_of(dp, item, &nexthop) &&
	    (len > nexthop.run.len || (len == nexthop.run.len && route->metric <= nexthop.metric)))
		ours.route = (struct rtnl_route){
			.dst = route->dst.ip.len == 4 ? ip_prefix_from4(nexthop.run)
						      : ip6_of_blocks(dp->want.prefix6,
								      dp->want.range, nexthop.run),
			.metric = nexthop.metric,
		};
	if (have->shadowing.code || !dataplane_wanted_find(dp, &ours, &wanted) ||
	    wanted.item.route.type != RTN_UNICAST)
		return;
	item_name(&wanted.item, name, sizeof(name));
	snprintf(theirs, sizeof(theirs), "%s/%u",
		 text_ip(TEXT_BUF(IP), route->dst.ip.b, route->dst.ip.len), route->dst.len);
	/* RTPROT_KERNEL marks the route to an interface's own subnet. Deleting it could cut the
	 * host off from that network, so we advise renumbering instead. */
	if (route->protocol == RTPROT_KERNEL) {
		hint_set(&dp->conflict, "",
			 "%s: an interface of this host is on the network %s: move that network "
			 "outside the pod range",
			 name, theirs);
	} else {
		char command[HINT_TEXT_SIZE];

		snprintf(command, sizeof(command), "ip route del %s proto %u", theirs,
			 route->protocol);
		hint_set(&dp->conflict, command, "%s: another program's route to %s is in the way",
			 name, theirs);
	}
	err_refuse(&have->shadowing, DATAPLANE_ROUTE_CONFLICT, "%s", dp->conflict.text);
}

static void decode_item(void *arg, const struct nlmsghdr *message)
{
	struct dataplane_have *have = arg;
	struct dataplane_item item;

	if (!item_read(message, &item))
		return;
	if (item.kind == DATAPLANE_ROUTES && item.route.protocol != RTNL_PROTOCOL_WEFT) {
		note_foreign_route(have, &item);
	} else if (item_is_dynamic(&item)) {
		/* The kernel manages non-permanent neighbour entries, so we never remove them. We
		 * only use them to learn a pod's current MAC. */
		if (have->expected)
			pod_table_learn(&have->expected->pods, &item.neigh);
	} else if (item.kind == DATAPLANE_ROUTES || dataplane_is_ours(have, item_link(&item)) ||
		   (item.kind == DATAPLANE_NEIGHS && item.neigh.protocol == RTNL_PROTOCOL_WEFT)) {
		note_item(have, &item);
	}
}

/* Discards the items of the kind that is being read, so that their dump can restart. They are at
 * the end of the array. */
static void forget_kind(void *arg)
{
	struct dataplane_have *have = arg;

	while (have->state.n > 0 && have->state.items[have->state.n - 1].kind == have->reading)
		have->state.n--;
	bitmap_done(&have->as_wanted[have->reading]);
}

static int dump_kind(struct netlink *nl, struct dataplane_have *have, enum dataplane_kind kind,
		     struct err *err)
{
	struct dataplane *dp = have->expected;
	/* The host may have a million routes, so we normally dump only our own. We dump them all
	 * (protocol 0) only if another program may have a route inside the pod range, which could
	 * override ours. */
	uint8_t protocol = dp && dp->has_foreign_routes ? 0 : RTNL_PROTOCOL_WEFT;
	uint32_t only = kind == DATAPLANE_FDB      ? have->tunnel
			: kind == DATAPLANE_ROUTES ? protocol
						   : 0;
	int result;

	have->reading = kind;
	if (!nl->paused)
		forget_kind(have);
	if (kind == DATAPLANE_FDB && have->tunnel == 0)
		return 0;
	result = rtnl_dump(nl, dataplane_kinds[kind].dump,
			   kind == DATAPLANE_FDB ? AF_BRIDGE : AF_UNSPEC, only, decode_item,
			   forget_kind, have, err);
	if (dp && kind == DATAPLANE_ROUTES && result == 0)
		dp->has_foreign_routes = have->has_foreign_routes;
	return result;
}

int dump_state(struct netlink *nl, struct dataplane_have *have, struct err *err)
{
	int result = 0;

	if (!nl->paused) {
		have->reading = DATAPLANE_ROUTES;
		have->state.n = have->n_retained = 0;
		have->shadowing.code = 0;
		have->overlap = (struct rtnl_route){ 0 };
		have->retains_wg = false;
		if (have->expected)
			bitmap_done(&have->expected->retained);
	}
	for (int kind = (int)have->reading; result == 0 && kind >= 0; kind--)
		result = dump_kind(nl, have, (enum dataplane_kind)kind, err);
	if (!nl->paused)
		dataplane_state_sort(&have->state);
	return result;
}

void dataplane_have_done(struct dataplane_have *have)
{
	for (int kind = 0; kind < DATAPLANE_KINDS; kind++)
		bitmap_done(&have->as_wanted[kind]);
	free(have->links.items);
	free(have->ours);
	free(have->retained);
	dataplane_state_done(&have->state);
	*have = (struct dataplane_have){ 0 };
}
