/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells direct routes from others. One stands beside the tunnel's route to the same run: just
 * before it while in use, else just behind it, where only a probe that names the device finds it.
 */
#include "io/dataplane/private.h"

uint32_t kernel_direct_card(const struct kernel *kernel)
{
	return kernel->want.accepts_direct ? kernel->want.tunnel.dev_ifindex : 0;
}

uint32_t kernel_direct_metric(const struct want_way *way)
{
	return way->direct ? way->metric - 1 : way->metric + 1;
}

bool kernel_direct_is_in_use(const struct rtnl_route *route)
{
	return route->via.len == 4 && (route->metric + 1) % WAY_METRIC_STEP == route->dst.len;
}

bool kernel_direct_may_stay(const struct kernel *kernel, const struct kernel_item *item)
{
	uint32_t card = kernel_direct_card(kernel);

	if (card == 0 || kernel_item_link(item) != card)
		return false;
	return item->kind != KERNEL_ROUTES || kernel->want.sends_direct ||
	       !kernel_direct_is_in_use(&item->route);
}
