/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The objects of peers stay in the core's short form. As a kernel_state, those of 10,000 peers
 * would take 0.8 MB, and a pass would hold them three times: wanted, settled and present.
 */
#include "io/kernel_state.h"

#include <sys/socket.h>

#include "base/vec.h"

size_t kernel_peers_count(const struct kernel_peers *peers, enum kernel_kind kind)
{
	const size_t counts[KERNEL_KINDS] = {
		[KERNEL_FDB] = peers->list.n_fdb,
		[KERNEL_NEIGHS] = peers->list.n_neigh,
		[KERNEL_ROUTES] = peers->list.n_routes,
	};

	return counts[kind];
}

static struct rtnl_route convert_route(const struct want_route *wish, uint32_t tunnel)
{
	struct rtnl_route route = { .dst = ip_prefix_from4(wish->dst),
				    .metric = wish->metric,
				    .type = RTN_UNREACHABLE,
				    .scope = RT_SCOPE_UNIVERSE,
				    .protocol = RTNL_PROTOCOL_WEFT,
				    .table = RT_TABLE_MAIN };

	if (wish->via != 0) {
		route.type = RTN_UNICAST;
		route.oif = tunnel;
		route.via = ip_from4(wish->via);
		route.src = ip_from4_or_none(wish->src);
		route.onlink = true;
	}
	return route;
}

static void convert_entry(const struct kernel_peers *peers, enum kernel_kind kind, size_t i,
			  union kernel_item *ret)
{
	const struct want_peers *list = &peers->list;

	if (kind == KERNEL_FDB)
		ret->neigh = (struct rtnl_neigh){ .family = AF_BRIDGE,
						  .state = NUD_PERMANENT,
						  .flags = NTF_SELF,
						  .ifindex = peers->tunnel,
						  .dst = ip_from4(list->fdb[i].dst),
						  .mac = list->fdb[i].mac };
	else if (kind == KERNEL_NEIGHS)
		ret->neigh = (struct rtnl_neigh){ .family = AF_INET,
						  .state = NUD_PERMANENT,
						  .ifindex = peers->tunnel,
						  .ip = ip_from4(list->neigh[i].ip),
						  .mac = list->neigh[i].mac };
	else
		ret->route = convert_route(&list->routes[i], peers->tunnel);
}

static int compare_entry(const struct kernel_peers *peers, enum kernel_kind kind, size_t i,
			 const void *item)
{
	union kernel_item entry;

	convert_entry(peers, kind, i, &entry);
	return kernel_traits[kind].compare(&entry, item);
}

bool kernel_peers_at(const struct kernel_peers *peers, enum kernel_kind kind, size_t i,
		     union kernel_item *ret)
{
	convert_entry(peers, kind, i, ret);
	if (peers->tunnel == 0 && (kind != KERNEL_ROUTES || ret->route.via.len > 0))
		return false;
	return i == 0 || compare_entry(peers, kind, i - 1, ret) != 0;
}

size_t kernel_peers_find(const struct kernel_peers *peers, enum kernel_kind kind, const void *item,
			 union kernel_item *ret)
{
	size_t n = kernel_peers_count(peers, kind);
	size_t at = VEC_LOWER_BOUND(n, i, compare_entry(peers, kind, i, item) < 0);

	if (at < n && kernel_peers_at(peers, kind, at, ret) &&
	    kernel_traits[kind].compare(ret, item) == 0)
		return at;
	return KERNEL_PEERS_NONE;
}

const void *kernel_wanted_find(const struct kernel_wanted *wanted, enum kernel_kind kind,
			       const void *item, union kernel_item *room)
{
	if (kernel_peers_find(&wanted->peers, kind, item, room) != KERNEL_PEERS_NONE)
		return room;
	return kernel_state_find(&wanted->others, kind, item);
}

bool kernel_wanted_has(const struct kernel_wanted *wanted, enum kernel_kind kind, const void *item)
{
	union kernel_item room;

	return kernel_wanted_find(wanted, kind, item, &room) != NULL;
}

void kernel_wanted_done(struct kernel_wanted *wanted)
{
	want_peers_done(&wanted->peers.list);
	kernel_state_done(&wanted->others);
}
