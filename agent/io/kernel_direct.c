/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells direct routes from others. One stands beside the tunnel's route to the same run: just
 * before it while in use, else just behind it, where only a probe that names the device finds it.
 */
#include "io/kernel_state.h"

#include <stdlib.h>
#include <sys/socket.h>

#include "base/vec.h"

uint32_t kernel_direct_card(const struct kernel *kernel)
{
	return kernel->want.accepts_direct ? kernel->want.tunnel.dev_ifindex : 0;
}

uint32_t kernel_direct_metric(const struct want_way *way)
{
	return way->direct ? way->metric - 1 : way->metric + 1;
}

static bool is_in_use(const struct rtnl_route *route)
{
	return route->via.len == 4 && (route->metric + 1) % WAY_METRIC_STEP == route->dst.len;
}

bool kernel_direct_may_stay(const struct kernel *kernel, const struct kernel_item *item)
{
	uint32_t card = kernel_direct_card(kernel);

	if (card == 0 || kernel_item_link(item) != card)
		return false;
	return item->kind != KERNEL_ROUTES || kernel->want.sends_direct || !is_in_use(&item->route);
}

struct found_routes {
	size_t n, cap;
	struct found_route *items;
};

static void take_route(void *arg, const struct nlmsghdr *message)
{
	struct found_routes *found = arg;
	struct rtnl_route route;

	if (!rtnl_read_route(message, &route) || route.protocol != RTNL_PROTOCOL_WEFT ||
	    (!is_in_use(&route) && route.mtu == 0))
		return;
	found->items = vec_reserve(found->items, &found->cap, found->n + 1, sizeof(*found->items));
	found->items[found->n++] =
		(struct found_route){ .dst = { ip_to4(&route.dst.ip), route.dst.len },
				      .mtu = (uint16_t)route.mtu,
				      .direct = is_in_use(&route) };
}

int kernel_found_routes(struct kernel *kernel, struct found_route **ret, size_t *ret_n,
			struct err *err)
{
	struct found_routes found = { 0 };
	int result = rtnl_dump_routes(&kernel->route, AF_INET, RTNL_PROTOCOL_WEFT, take_route, NULL,
				      &found, err);

	if (result < 0) {
		free(found.items);
		return result;
	}
	*ret = found.items;
	*ret_n = found.n;
	return 0;
}
