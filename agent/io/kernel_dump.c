/* SPDX-License-Identifier: Apache-2.0 */
#include "io/kernel_state.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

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

const struct rtnl_link *kernel_link_named(const struct kernel_have *have, const char *name)
{
	struct rtnl_link key;

	if (have->n == 0)
		return NULL;
	memset(key.name, 0, sizeof(key.name));
	memcpy(key.name, name, strnlen(name, IFNAME_LEN_MAX));
	return bsearch(&key, have->links, have->n, sizeof(key), compare_names);
}

const struct rtnl_link *kernel_link_indexed(const struct kernel_have *have, uint32_t ifindex)
{
	for (size_t i = 0; i < have->n; i++)
		if (have->links[i].ifindex == ifindex)
			return &have->links[i];
	return NULL;
}

bool kernel_is_ours(const struct kernel_have *have, uint32_t ifindex)
{
	return have->n_ours > 0 &&
	       bsearch(&ifindex, have->ours, have->n_ours, sizeof(ifindex), compare_indices);
}

static void take_link(void *arg, const struct nlmsghdr *message)
{
	struct kernel_have *have = arg;

	have->links = vec_reserve(have->links, &have->cap, have->n + 1, sizeof(*have->links));
	if (rtnl_read_link(message, &have->links[have->n]))
		have->n++;
}

static void forget_links(void *arg)
{
	((struct kernel_have *)arg)->n = 0;
}

int kernel_dump_links(struct netlink *nl, const char *tunnel, struct kernel_have *have,
		      struct err *err)
{
	struct rtnl_route out;
	struct err no_route = { 0 };
	const struct rtnl_link *link;
	int result;

	have->n = have->n_ours = 0;
	result = rtnl_dump_links(nl, take_link, forget_links, have, err);
	if (result < 0)
		return result;
	if (have->n > 0)
		qsort(have->links, have->n, sizeof(*have->links), compare_names);
	have->ours = vec_reserve(have->ours, &have->cap_ours, have->n + 1, sizeof(*have->ours));
	link = kernel_link_named(have, tunnel);
	have->tunnel = link && strcmp(link->kind, "vxlan") == 0 ? link->ifindex : 0;
	for (size_t i = 0; i < have->n; i++)
		if (have->links[i].ifindex == have->tunnel || rtnl_is_host_end(have->links[i].name))
			have->ours[have->n_ours++] = have->links[i].ifindex;
	if (have->n_ours > 0)
		qsort(have->ours, have->n_ours, sizeof(*have->ours), compare_indices);
	/* Asking for one route is cheaper than reading a table of unknown size. */
	have->way_out = rtnl_find_route(nl, ip_from4(RTNL_SOMEWHERE_OUTSIDE), &out, &no_route) == 0
				? out.oif
				: 0;
	/* Asked for the address beside it: to the very one there may be a route of ours. */
	have->leads_to_gateway = rtnl_match_route(nl, ip_from4(WEFT_POD_GATEWAY ^ 1), &out, NULL) ==
					 0 &&
				 out.dst.len > 0;
	return 0;
}

/* Of several objects with one key the first counts, as in kernel_state_sort(). */
static void note_item(struct kernel_have *have, enum kernel_kind kind, const void *item)
{
	union kernel_item expected;
	size_t at = have->expected ? kernel_peers_find(have->expected, kind, item, &expected)
				   : KERNEL_PEERS_NONE;

	if (at != KERNEL_PEERS_NONE && kernel_item_same(kind, &expected, item))
		bitmap_set(&have->as_expected[kind], at);
	else if (at == KERNEL_PEERS_NONE || !bitmap_test(&have->as_expected[kind], at))
		kernel_state_add(&have->state, kind, item);
}

static void forget_kind(struct kernel_have *have, enum kernel_kind kind)
{
	have->state.arrays[kind].n = 0;
	bitmap_done(&have->as_expected[kind]);
}

static void take_address(void *arg, const struct nlmsghdr *message)
{
	struct kernel_have *have = arg;
	struct rtnl_address address;

	if (rtnl_read_address(message, &address) && kernel_is_ours(have, address.ifindex))
		note_item(have, KERNEL_ADDRESSES, &address);
}

static void take_route(void *arg, const struct nlmsghdr *message)
{
	struct kernel_have *have = arg;
	struct rtnl_route route;

	if (rtnl_read_route(message, &route) && route.protocol == RTNL_PROTOCOL_WEFT &&
	    route.table == RT_TABLE_MAIN)
		note_item(have, KERNEL_ROUTES, &route);
}

/* Skip entries that the kernel creates by itself: a wanted entry simply replaces them. */
static void take_neigh(void *arg, const struct nlmsghdr *message)
{
	struct kernel_have *have = arg;
	struct rtnl_neigh neigh;

	if (rtnl_read_neigh(message, &neigh) && neigh.family == AF_INET &&
	    (neigh.state & NUD_PERMANENT) && kernel_is_ours(have, neigh.ifindex))
		note_item(have, KERNEL_NEIGHS, &neigh);
}

static void take_fdb(void *arg, const struct nlmsghdr *message)
{
	struct kernel_have *have = arg;
	struct rtnl_neigh neigh;

	if (rtnl_read_neigh(message, &neigh) && neigh.family == AF_BRIDGE &&
	    neigh.ifindex == have->tunnel)
		note_item(have, KERNEL_FDB, &neigh);
}

static void forget_addresses(void *arg)
{
	forget_kind(arg, KERNEL_ADDRESSES);
}

static void forget_routes(void *arg)
{
	forget_kind(arg, KERNEL_ROUTES);
}

static void forget_neighs(void *arg)
{
	forget_kind(arg, KERNEL_NEIGHS);
}

static void forget_fdb(void *arg)
{
	forget_kind(arg, KERNEL_FDB);
}

int kernel_dump_state(struct netlink *nl, struct kernel_have *have, struct err *err)
{
	int result;

	for (int kind = 0; kind < KERNEL_KINDS; kind++)
		forget_kind(have, (enum kernel_kind)kind);
	result = rtnl_dump_addresses(nl, AF_INET, take_address, forget_addresses, have, err);
	if (result == 0)
		result = rtnl_dump_routes(nl, AF_INET, RTNL_PROTOCOL_WEFT, take_route,
					  forget_routes, have, err);
	if (result == 0)
		result = rtnl_dump_neighs(nl, AF_INET, 0, take_neigh, forget_neighs, have, err);
	if (result == 0 && have->tunnel != 0)
		result = rtnl_dump_neighs(nl, AF_BRIDGE, have->tunnel, take_fdb, forget_fdb, have,
					  err);
	kernel_state_sort(&have->state);
	return result;
}

void kernel_have_done(struct kernel_have *have)
{
	for (int kind = 0; kind < KERNEL_KINDS; kind++)
		bitmap_done(&have->as_expected[kind]);
	free(have->links);
	free(have->ours);
	kernel_state_done(&have->state);
	*have = (struct kernel_have){ 0 };
}
