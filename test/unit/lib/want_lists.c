/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/want_lists.h"

void want_peers_done(struct want_peers *peers)
{
	free(peers->fdb);
	free(peers->neigh);
	free(peers->routes);
	free(peers->keep);
	free(peers->members);
	*peers = (struct want_peers){ 0 };
}

int fdb_cmp(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct mac));
}

int address_cmp(const void *a, const void *b)
{
	uint32_t left = *(const uint32_t *)a, right = *(const uint32_t *)b;

	return left < right ? -1 : left > right;
}

int route_cmp(const void *a, const void *b)
{
	const struct want_route *left = a, *right = b;

	if (left->dst.ip != right->dst.ip)
		return address_cmp(a, b);
	if (left->dst.len != right->dst.len)
		return left->dst.len - right->dst.len;
	return address_cmp(&left->metric, &right->metric);
}

static void want_peers_add(struct want_peers *list, const struct want_nexthop *nexthop)
{
	struct want_route route = { nexthop->run, nexthop->metric, nexthop->hop };

	if (nexthop->run.len && nexthop->dst.len) {
		list->routes[list->n_routes++] = route;
	} else if (nexthop->run.len) {
		list->keep[list->n_keep++] = route;
	} else if (nexthop->dst.len) {
		list->fdb[list->n_fdb++] = (struct want_fdb){ nexthop->mac, ip_to4(&nexthop->dst) };
		list->neigh[list->n_neigh++] = (struct want_neigh){ nexthop->hop, nexthop->mac };
		list->members[list->n_members++] = ip_to4(&nexthop->dst);
	}
}

struct want_peers want_peers_of(const struct forward *forward)
{
	const struct want_nexthops *nexthops = &forward->nexthops;
	struct want_nexthop *all = NULL, nexthop;
	struct want_peers list = { 0 };
	size_t n = 0, cap = 0;

	for (size_t cursor = 0; nexthops->next(nexthops->nexthops, &cursor, &nexthop);
	     all[n++] = nexthop)
		all = vec_reserve(all, &cap, n + 1, sizeof(nexthop));
	list.fdb = xcalloc(n, sizeof(*list.fdb));
	list.neigh = xcalloc(n, sizeof(*list.neigh));
	list.members = xcalloc(n, sizeof(*list.members));
	list.keep = xcalloc(n, sizeof(*list.keep));
	list.routes = xcalloc(n + forward->n_unreachable, sizeof(*list.routes));
	for (size_t i = 0; i < forward->n_unreachable; i++)
		list.routes[list.n_routes++] =
			(struct want_route){ .dst = forward->unreachable[i], .metric = UINT32_MAX };
	for (size_t i = 0; i < n; i++)
		want_peers_add(&list, &all[i]);
	free(all);
	qsort(list.fdb, list.n_fdb, sizeof(*list.fdb), fdb_cmp);
	qsort(list.members, list.n_members, sizeof(*list.members), address_cmp);
	qsort(list.routes, list.n_routes, sizeof(*list.routes), route_cmp);
	return list;
}
