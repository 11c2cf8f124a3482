/* SPDX-License-Identifier: Apache-2.0 */
#include "io/kernel_state.h"

#include <errno.h>
#include <string.h>

#include "base/vec.h"
#include "io/pods.h"
#include "weft/net.h"

/* ---- the want, with link numbers */

static void add_tunnel(struct kernel_state *state, const struct forward *want,
		       const struct kernel_have *have)
{
	uint32_t tunnel = have->tunnel;
	/* A host end answers ARP only for addresses whose route leads elsewhere. The pods' gateway
	 * address exists nowhere, and the host may have no other route to it. If it has one, to a
	 * device with that address, that route wins. */
	const struct rtnl_route gateway = { .dst = { ip_from4(WEFT_POD_GATEWAY), 32 },
					    .metric = UINT32_MAX,
					    .type = RTN_UNICAST,
					    .scope = RT_SCOPE_LINK,
					    .protocol = RTNL_PROTOCOL_WEFT,
					    .table = RT_TABLE_MAIN,
					    .oif = tunnel };

	if (!have->leads_to_gateway)
		kernel_state_add(state, KERNEL_ROUTES, &gateway);
	if (want->node_ip != 0) {
		struct rtnl_address address = { .ifindex = tunnel,
						.ip = ip_from4(want->node_ip),
						.len = 32,
						.scope = RT_SCOPE_UNIVERSE };

		kernel_state_add(state, KERNEL_ADDRESSES, &address);
	}
}

static void add_pods(struct kernel_state *state, const struct forward *want,
		     const struct kernel_have *have)
{
	for (size_t i = 0; i < want->n_pods; i++) {
		const struct want_pod *pod = &want->pods[i];
		const struct rtnl_link *end = kernel_link_named(have, pod->host_if);
		struct rtnl_neigh neigh;
		struct rtnl_route route = { .dst = { ip_from4(pod->ip), 32 },
					    .type = RTN_UNICAST,
					    .scope = RT_SCOPE_LINK,
					    .protocol = RTNL_PROTOCOL_WEFT,
					    .table = RT_TABLE_MAIN,
					    /* the kernel rejects an unknown address */
					    .src = ip_from4_or_none(
						    have->tunnel != 0 ? want->node_ip : 0) };

		if (!end || pod->isolated)
			continue;
		route.oif = end->ifindex;
		kernel_state_add(state, KERNEL_ROUTES, &route);
		neigh = pods_neigh(end->ifindex, route.dst.ip, &pod->pod_mac);
		kernel_state_add(state, KERNEL_NEIGHS, &neigh);
	}
}

void kernel_flatten(struct kernel *kernel)
{
	struct kernel_state *state = &kernel->wanted.others;

	for (int kind = 0; kind < KERNEL_KINDS; kind++)
		state->arrays[kind].n = 0;
	if (kernel->have.tunnel != 0)
		add_tunnel(state, &kernel->want, &kernel->have);
	add_pods(state, &kernel->want, &kernel->have);
	kernel_state_sort(state);
}

/* ---- the difference */

static bool was_settled(const struct kernel_pass *pass, enum kernel_kind kind, const void *item)
{
	union kernel_item room;
	const void *settled = kernel_wanted_find(&pass->kernel->settled, kind, item, &room);

	return pass->judging && settled && kernel_traits[kind].same(settled, item);
}

static bool is_on_pod(const struct kernel_pass *pass, enum kernel_kind kind, const void *item)
{
	uint32_t link = kernel_traits[kind].link_of(item);

	return link != 0 && link != pass->kernel->have.tunnel;
}

/* A pod may have ended since we read the links. Then no program deleted its routes and
 * neighbours. */
static bool has_link(const struct kernel_pass *pass, uint32_t ifindex)
{
	struct rtnl_link link;

	return rtnl_find_link(&pass->kernel->route, ifindex, NULL, &link, NULL) == 0;
}

/* May this object stay missing? */
static bool may_miss(const struct kernel_pass *pass, enum kernel_kind kind, const void *want)
{
	uint32_t link = kernel_traits[kind].link_of(want);

	if (kernel_item_returns(kind, want))
		return !kernel_is_mute(pass->kernel, link);
	return is_on_pod(pass, kind, want) && !has_link(pass, link);
}

static void repair_item(struct kernel_pass *pass, enum kernel_kind kind, const void *want,
			const void *have)
{
	char name[128];

	if (!have && may_miss(pass, kind, want))
		return;
	kernel_traits[kind].put(&pass->batch, have ? KERNEL_REPLACE : KERNEL_ADD, want);
	if (is_on_pod(pass, kind, want))
		netlink_batch_forgive(&pass->batch, ENODEV);
	if (was_settled(pass, kind, want) && (have || !kernel_item_returns(kind, want))) {
		kernel_traits[kind].name(want, name, sizeof(name));
		if (have)
			kernel_note_repair(pass, "%s changed by another program -> restored", name);
		else
			kernel_note_repair(pass, "%s deleted by another program -> restored", name);
	} else if (have) {
		pass->changed++;
	} else {
		pass->added++;
	}
}

/* The kept route that may contain this address, or NULL. */
static const struct keep_way *way_at(const struct want_peers *want, uint32_t ip)
{
	size_t after = VEC_LOWER_BOUND(want->n_keep, i, want->keep[i].dst.ip <= ip);

	return after > 0 ? &want->keep[after - 1] : NULL;
}

static bool is_kept(const struct kernel *kernel, const struct rtnl_route *route)
{
	const struct keep_way *way = way_at(&kernel->wanted.peers.list, ip_to4(&route->dst.ip));

	return way && route->oif == kernel->have.tunnel && ip_to4(&route->via) == way->via &&
	       route->dst.len >= way->dst.len && prefix_has(way->dst, ip_to4(&route->dst.ip));
}

/* Spare the routes of peers that we have not heard of yet, with their neighbours and forwarding
 * entries. */
void kernel_spare(struct kernel_pass *pass)
{
	const struct kernel_state *have = &pass->kernel->have.state;
	const struct kernel_array *routes = &have->arrays[KERNEL_ROUTES];

	if (pass->kernel->have.tunnel == 0 || pass->kernel->wanted.peers.list.n_keep == 0)
		return;
	for (size_t i = 0; i < routes->n; i++) {
		const struct rtnl_route *route = kernel_state_at(have, KERNEL_ROUTES, i);
		const struct rtnl_neigh key = { .ifindex = route->oif, .ip = route->via };
		const struct rtnl_neigh *neigh, *entry;

		if (!is_kept(pass->kernel, route))
			continue;
		kernel_state_add(&pass->spared, KERNEL_ROUTES, route);
		neigh = kernel_state_find(have, KERNEL_NEIGHS, &key);
		entry = neigh ? kernel_state_find(have, KERNEL_FDB, neigh) : NULL;
		if (neigh)
			kernel_state_add(&pass->spared, KERNEL_NEIGHS, neigh);
		if (entry)
			kernel_state_add(&pass->spared, KERNEL_FDB, entry);
	}
	kernel_state_sort(&pass->spared);
}

/* Keep the peers' objects while we have no ledger, and the node's address while we do not know
 * it. */
static bool may_remove(const struct kernel_pass *pass, enum kernel_kind kind, const void *item)
{
	const struct kernel *kernel = pass->kernel;
	bool on_tunnel = kernel->have.tunnel != 0 &&
			 kernel_traits[kind].link_of(item) == kernel->have.tunnel;

	if (!on_tunnel)
		return true;
	if (kind == KERNEL_ADDRESSES)
		return kernel->want.node_ip != 0;
	return kernel->want.peers_known && !kernel_state_find(&pass->spared, kind, item);
}

/* When a link loses its last address, the kernel removes its routes and neighbours
 * (fib_disable_ip): add them again. */
static void put_again(struct kernel_pass *pass, uint32_t ifindex)
{
	static const enum kernel_kind lost[] = { KERNEL_NEIGHS, KERNEL_ROUTES };
	const struct kernel_state *want = &pass->kernel->wanted.others;

	for (size_t k = 0; k < sizeof(lost) / sizeof(lost[0]); k++)
		for (size_t i = 0; i < want->arrays[lost[k]].n; i++)
			if (kernel_traits[lost[k]].link_of(kernel_state_at(want, lost[k], i)) ==
				    ifindex &&
			    !kernel_item_returns(lost[k], kernel_state_at(want, lost[k], i)))
				kernel_traits[lost[k]].put(&pass->batch, KERNEL_REPLACE,
							   kernel_state_at(want, lost[k], i));
}

static void remove_item(struct kernel_pass *pass, enum kernel_kind kind, const void *item)
{
	const struct kernel *kernel = pass->kernel;
	bool on_pod = is_on_pod(pass, kind, item);
	char name[128];

	if (!may_remove(pass, kind, item)) {
		kernel_state_add(&pass->kept, kind, item);
		return;
	}
	kernel_traits[kind].put(&pass->batch, KERNEL_REMOVE, item);
	netlink_batch_forgive(&pass->batch, kernel_traits[kind].gone);
	if (on_pod && kind == KERNEL_ADDRESSES)
		put_again(pass, kernel_traits[kind].link_of(item));
	/* Another program must have added an address to a host end, which never has one. All else
	 * there comes and goes with the pod. */
	if ((on_pod && kind != KERNEL_ADDRESSES) || !pass->judging ||
	    kernel_wanted_has(&kernel->settled, kind, item)) {
		pass->removed++;
		return;
	}
	kernel_traits[kind].name(item, name, sizeof(name));
	kernel_note_repair(pass, "%s added by another program -> removed", name);
}

static void send_if_full(struct kernel_pass *pass)
{
	if (pass->batch.n >= KERNEL_BATCH_MAX)
		kernel_send(pass);
}

static void repair_peers(struct kernel_pass *pass, enum kernel_kind kind)
{
	const struct kernel_peers *peers = &pass->kernel->wanted.peers;
	const struct kernel_have *have = &pass->kernel->have;

	for (size_t i = 0; i < kernel_peers_count(peers, kind); i++) {
		union kernel_item *want;
		const void *other;

		send_if_full(pass);
		want = &pass->items[pass->batch.n];
		if (!kernel_peers_at(peers, kind, i, want))
			continue;
		pass->wanted++;
		other = kernel_state_find(&have->state, kind, want);
		if (other || !bitmap_test(&have->as_expected[kind], i))
			repair_item(pass, kind, want, other);
	}
}

static void repair_others(struct kernel_pass *pass, enum kernel_kind kind)
{
	const struct kernel_state *others = &pass->kernel->wanted.others;

	for (size_t i = 0; i < others->arrays[kind].n; i++) {
		const void *want = kernel_state_at(others, kind, i);
		const void *have = kernel_state_find(&pass->kernel->have.state, kind, want);

		send_if_full(pass);
		pass->wanted++;
		if (!have || !kernel_item_same(kind, want, have))
			repair_item(pass, kind, want, have);
	}
}

static void remove_unwanted(struct kernel_pass *pass, enum kernel_kind kind)
{
	const struct kernel_state *have = &pass->kernel->have.state;

	for (size_t i = 0; i < have->arrays[kind].n; i++) {
		const void *item = kernel_state_at(have, kind, i);

		send_if_full(pass);
		if (!kernel_wanted_has(&pass->kernel->wanted, kind, item))
			remove_item(pass, kind, item);
	}
}

/* Add before removing: addresses before the routes that prefer them, neighbours before their
 * routes, new routes before old ones go. Old addresses go last, because routes that still prefer
 * them go too. */
void kernel_repair_state(struct kernel_pass *pass)
{
	static const enum kernel_kind additions[] = { KERNEL_ADDRESSES, KERNEL_FDB, KERNEL_NEIGHS,
						      KERNEL_ROUTES };

	for (int i = 0; i < KERNEL_KINDS; i++) {
		repair_others(pass, additions[i]);
		repair_peers(pass, additions[i]);
	}
	for (int i = KERNEL_KINDS - 1; i >= 0; i--)
		remove_unwanted(pass, additions[i]);
}
