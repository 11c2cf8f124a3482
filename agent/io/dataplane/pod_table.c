/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Holds the pods that should exist on this node. There are three sorted indexes, because a pod is
 * identified in three ways. The rest of the agent uses the name of its host veth, routes use its
 * address, and other netlink notifications use the ifindex.
 */
#include "io/dataplane/private.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/vec.h"
#include "base/xalloc.h"

static uint32_t number_of(const struct dataplane_pod *pod, enum pod_table_order order)
{
	return order == POD_TABLE_BY_IP     ? pod->want.ip
	       : order == POD_TABLE_BY_LINK ? pod->ifindex
					    : 0;
}

static bool is_before(const struct dataplane_pod *pod, enum pod_table_order order, uint32_t number,
		      const char *host_if)
{
	uint32_t own = number_of(pod, order);

	return own != number ? own < number : strcmp(pod->want.host_if, host_if) < 0;
}

/* Returns the position where a pod with this key is, or belongs, among the first n entries of an
 * index. */
static size_t position_in(const struct pod_table *pods, size_t n, enum pod_table_order order,
			  uint32_t number, const char *host_if)
{
	return VEC_LOWER_BOUND(n, i, is_before(pods->by[order].items[i], order, number, host_if));
}

/* enter_pod() and withdraw_pod() both expect pods->n to include the pod. */
static void enter_pod(struct pod_table *pods, enum pod_table_order order, struct dataplane_pod *pod)
{
	struct dataplane_pods_index *index = &pods->by[order];
	size_t at = position_in(pods, pods->n - 1, order, number_of(pod, order), pod->want.host_if);

	index->items = vec_open_gap(index->items, &index->cap, pods->n - 1, at,
				    sizeof(struct dataplane_pod *));
	index->items[at] = pod;
}

static void withdraw_pod(struct pod_table *pods, enum pod_table_order order,
			 const struct dataplane_pod *pod)
{
	size_t at = position_in(pods, pods->n, order, number_of(pod, order), pod->want.host_if);

	assert(at < pods->n && pods->by[order].items[at] == pod);
	vec_close_gap(pods->by[order].items, pods->n, at, sizeof(struct dataplane_pod *));
}

static size_t find_number(const struct pod_table *pods, enum pod_table_order order, uint32_t number)
{
	size_t at = position_in(pods, pods->n, order, number, "");

	return number && at < pods->n && number_of(pods->by[order].items[at], order) == number
		       ? at
		       : pods->n;
}

size_t pod_table_position(const struct pod_table *pods, uint32_t ip)
{
	return find_number(pods, POD_TABLE_BY_IP, ip);
}

struct dataplane_pod *pod_table_on(const struct pod_table *pods, uint32_t ifindex)
{
	size_t at = find_number(pods, POD_TABLE_BY_LINK, ifindex);

	return at < pods->n ? pods->by[POD_TABLE_BY_LINK].items[at] : NULL;
}

struct dataplane_pod *pod_table_named(const struct pod_table *pods, const char *host_if)
{
	struct dataplane_pod **items = pods->by[POD_TABLE_BY_NAME].items;
	size_t at = position_in(pods, pods->n, POD_TABLE_BY_NAME, 0, host_if);

	return at < pods->n && strcmp(items[at]->want.host_if, host_if) == 0 ? items[at] : NULL;
}

void pod_table_suspect(struct pod_table *pods, struct dataplane_pod *pod, bool suspect)
{
	pods->n_suspects = pods->n_suspects + suspect - pod->suspect;
	pod->suspect = suspect;
}

void pod_table_set_link(struct pod_table *pods, struct dataplane_pod *pod, uint32_t ifindex)
{
	pod_table_suspect(pods, pod, false);
	if (pod->ifindex == ifindex)
		return;
	withdraw_pod(pods, POD_TABLE_BY_LINK, pod);
	pod->ifindex = ifindex;
	pod->mac = pod->want.pod_mac;
	pod->n_arp = 0;
	enter_pod(pods, POD_TABLE_BY_LINK, pod);
}

static void set_want(struct pod_table *pods, struct dataplane_pod *pod, const struct want_pod *want)
{
	bool had = pod->want.n_ports > 0, has = want->n_ports > 0;

	free((void *)(uintptr_t)pod->want.ports);
	pod->want = *want;
	pod->want.ports = has ? xmemdup(want->ports, want->n_ports * sizeof(*want->ports)) : NULL;
	pods->n_with_ports = pods->n_with_ports + has - had;
	if (had || has)
		pods->ports_changed = true;
}

void pod_table_remove(struct pod_table *pods, struct dataplane_pod *pod)
{
	pod_table_suspect(pods, pod, false);
	for (enum pod_table_order order = 0; order < POD_TABLE_ORDERS; order++)
		withdraw_pod(pods, order, pod);
	pods->n--;
	set_want(pods, pod, &(struct want_pod){ 0 });
	free(pod);
}

struct dataplane_pod *pod_table_put(struct pod_table *pods, const struct want_pod *want)
{
	struct dataplane_pod *pod = pod_table_named(pods, want->host_if);

	if (pod && pod->want.ip == want->ip) {
		set_want(pods, pod, want);
		return pod;
	}
	if (pod)
		pod_table_remove(pods, pod);
	pod = xcalloc(1, sizeof(*pod));
	set_want(pods, pod, want);
	pods->n++;
	for (enum pod_table_order order = 0; order < POD_TABLE_ORDERS; order++)
		enter_pod(pods, order, pod);
	return pod;
}

void pod_table_replace(struct pod_table *pods, size_t n, const struct want_pod *list)
{
	const struct dataplane_pods_index *all = &pods->by[POD_TABLE_BY_NAME];

	for (size_t i = 0; i < pods->n; i++)
		all->items[i]->stale = true;
	for (size_t i = 0; i < n; i++)
		pod_table_put(pods, &list[i])->stale = false;
	for (size_t i = pods->n; i-- > 0;)
		if (all->items[i]->stale)
			pod_table_remove(pods, all->items[i]);
	for (size_t i = 0; pods->n == 0 && i < POD_TABLE_ORDERS; i++) {
		free(pods->by[i].items);
		pods->by[i] = (struct dataplane_pods_index){ 0 };
	}
}

struct dataplane_pod *pod_table_learn(struct pod_table *pods, const struct rtnl_neigh *neigh)
{
	struct dataplane_pod *pod = pod_table_on(pods, neigh->ifindex);
	bool is_resolved = neigh->state & (NUD_REACHABLE | NUD_STALE | NUD_DELAY | NUD_PROBE);

	if (!pod || !is_resolved || mac_eq(&pod->mac, &neigh->mac))
		return NULL;
	if (neigh->ip.len != (pod->want.ipv6_only ? 16 : 4) || ip_last4(&neigh->ip) != pod->want.ip)
		return NULL;
	pod->mac = neigh->mac;
	return pod;
}
