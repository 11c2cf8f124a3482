/* SPDX-License-Identifier: Apache-2.0 */
#include "io/kernel_state.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/text.h"
#include "base/vec.h"
#include "io/pods.h"

/* ---- what differs between kinds */

static int order(uint32_t a, uint32_t b)
{
	return a < b ? -1 : a > b;
}

static int compare_addresses(const void *a, const void *b)
{
	const struct rtnl_address *x = a, *y = b;
	int result = order(x->ifindex, y->ifindex);

	if (result == 0)
		result = ip_cmp(&x->ip, &y->ip);
	return result ? result : order(x->len, y->len);
}

static bool same_address(const void *a, const void *b)
{
	return compare_addresses(a, b) == 0;
}

static int compare_fdb(const void *a, const void *b)
{
	const struct rtnl_neigh *x = a, *y = b;

	return memcmp(x->mac.b, y->mac.b, sizeof(x->mac.b));
}

static bool same_fdb(const void *a, const void *b)
{
	const struct rtnl_neigh *x = a, *y = b;

	return compare_fdb(a, b) == 0 && ip_eq(&x->dst, &y->dst) && x->ifindex == y->ifindex &&
	       (x->state & NUD_PERMANENT) == (y->state & NUD_PERMANENT);
}

static int compare_neighs(const void *a, const void *b)
{
	const struct rtnl_neigh *x = a, *y = b;
	int result = order(x->ifindex, y->ifindex);

	return result ? result : ip_cmp(&x->ip, &y->ip);
}

/* Neighbours on the tunnel are permanent and must match exactly. ARP may correct a pod's neighbour,
 * so that one must only not be permanent. */
static bool same_neigh(const void *a, const void *b)
{
	const struct rtnl_neigh *x = a, *y = b;

	return compare_neighs(a, b) == 0 &&
	       (x->state & NUD_PERMANENT) == (y->state & NUD_PERMANENT) &&
	       (!(x->state & NUD_PERMANENT) || memcmp(x->mac.b, y->mac.b, sizeof(x->mac.b)) == 0);
}

static int compare_routes(const void *a, const void *b)
{
	const struct rtnl_route *x = a, *y = b;
	int result = ip_cmp(&x->dst.ip, &y->dst.ip);

	if (result == 0)
		result = order(x->dst.len, y->dst.len);
	return result ? result : order(x->metric, y->metric);
}

static bool same_route(const void *a, const void *b)
{
	const struct rtnl_route *x = a, *y = b;

	return compare_routes(a, b) == 0 && x->type == y->type && x->oif == y->oif &&
	       ip_eq(&x->via, &y->via) && ip_eq(&x->src, &y->src) && x->onlink == y->onlink &&
	       x->more == y->more;
}

static void name_address(const void *item, char *text, size_t size)
{
	const struct rtnl_address *address = item;

	snprintf(text, size, "address %s/%u", text_ip(TEXT_BUF(IP), address->ip.b, address->ip.len),
		 address->len);
}

static void name_fdb(const void *item, char *text, size_t size)
{
	const struct rtnl_neigh *neigh = item;

	snprintf(text, size, "forwarding entry %s to node %s",
		 text_mac(TEXT_BUF(MAC), neigh->mac.b),
		 text_ip(TEXT_BUF(IP), neigh->dst.b, neigh->dst.len));
}

static void name_neigh(const void *item, char *text, size_t size)
{
	const struct rtnl_neigh *neigh = item;

	snprintf(text, size, "neighbour %s at %s",
		 text_ip(TEXT_BUF(IP), neigh->ip.b, neigh->ip.len),
		 text_mac(TEXT_BUF(MAC), neigh->mac.b));
}

static void name_route(const void *item, char *text, size_t size)
{
	const struct rtnl_route *route = item;

	snprintf(text, size, "%s %s/%u",
		 route->type == RTN_UNREACHABLE ? "unreachable route" : "route to",
		 text_ip(TEXT_BUF(IP), route->dst.ip.b, route->dst.ip.len), route->dst.len);
}

static void put_address(struct netlink_batch *batch, enum kernel_put how, const void *item)
{
	rtnl_put_address(batch, how ? RTM_NEWADDR : RTM_DELADDR, item, name_address, item);
}

static void put_fdb(struct netlink_batch *batch, enum kernel_put how, const void *item)
{
	rtnl_put_neigh(batch, how ? RTM_NEWNEIGH : RTM_DELNEIGH, item, name_fdb, item);
}

static void put_neigh(struct netlink_batch *batch, enum kernel_put how, const void *item)
{
	if (how && kernel_item_returns(KERNEL_NEIGHS, item))
		pods_put_neigh(batch, item, name_neigh, item);
	else
		rtnl_put_neigh(batch, how ? RTM_NEWNEIGH : RTM_DELNEIGH, item, name_neigh, item);
}

static void put_route(struct netlink_batch *batch, enum kernel_put how, const void *item)
{
	static const uint16_t flags[] = {
		[KERNEL_ADD] = NLM_F_CREATE | NLM_F_EXCL,
		[KERNEL_REPLACE] = NLM_F_CREATE | NLM_F_REPLACE,
	};

	rtnl_put_route(batch, how ? RTM_NEWROUTE : RTM_DELROUTE, flags[how], item, name_route,
		       item);
	netlink_batch_explain(batch, EEXIST, RTNL_ROUTE_IN_THE_WAY);
}

static uint32_t link_of_address(const void *item)
{
	return ((const struct rtnl_address *)item)->ifindex;
}

static uint32_t link_of_neigh(const void *item)
{
	return ((const struct rtnl_neigh *)item)->ifindex;
}

static uint32_t link_of_route(const void *item)
{
	return ((const struct rtnl_route *)item)->oif;
}

const struct kernel_traits kernel_traits[KERNEL_KINDS] = {
	[KERNEL_ADDRESSES] = { sizeof(struct rtnl_address), compare_addresses, same_address,
			       name_address, put_address, link_of_address, EADDRNOTAVAIL },
	[KERNEL_FDB] = { sizeof(struct rtnl_neigh), compare_fdb, same_fdb, name_fdb, put_fdb,
			 link_of_neigh, ENOENT },
	[KERNEL_NEIGHS] = { sizeof(struct rtnl_neigh), compare_neighs, same_neigh, name_neigh,
			    put_neigh, link_of_neigh, ENOENT },
	[KERNEL_ROUTES] = { sizeof(struct rtnl_route), compare_routes, same_route, name_route,
			    put_route, link_of_route, ESRCH },
};

/* ---- arrays */

const void *kernel_state_at(const struct kernel_state *state, enum kernel_kind kind, size_t i)
{
	return (const char *)state->arrays[kind].items + i * kernel_traits[kind].size;
}

void kernel_state_add(struct kernel_state *state, enum kernel_kind kind, const void *item)
{
	struct kernel_array *array = &state->arrays[kind];
	size_t size = kernel_traits[kind].size;

	array->items = vec_reserve(array->items, &array->cap, array->n + 1, size);
	memcpy((char *)array->items + array->n++ * size, item, size);
}

/* The same input gets the same order, so each pass keeps the same one of two items with one key. */
static void sort_array(struct kernel_array *array, enum kernel_kind kind)
{
	size_t size = kernel_traits[kind].size, kept = 0;
	char *items = array->items;

	if (array->n == 0)
		return;
	qsort(items, array->n, size, kernel_traits[kind].compare);
	for (size_t i = 1; i < array->n; i++)
		if (kernel_traits[kind].compare(items + kept * size, items + i * size) != 0 &&
		    ++kept != i)
			memcpy(items + kept * size, items + i * size, size);
	array->n = kept + 1;
}

void kernel_state_sort(struct kernel_state *state)
{
	for (int kind = 0; kind < KERNEL_KINDS; kind++)
		sort_array(&state->arrays[kind], (enum kernel_kind)kind);
}

void kernel_state_append(struct kernel_state *to, const struct kernel_state *from)
{
	bool any = false;

	for (int kind = 0; kind < KERNEL_KINDS; kind++) {
		const struct kernel_array *source = &from->arrays[kind];
		struct kernel_array *array = &to->arrays[kind];
		size_t size = kernel_traits[kind].size;

		if (source->n == 0)
			continue;
		any = true;
		array->items = vec_reserve(array->items, &array->cap, array->n + source->n, size);
		memcpy((char *)array->items + array->n * size, source->items, source->n * size);
		array->n += source->n;
	}
	if (any)
		kernel_state_sort(to);
}

void kernel_state_done(struct kernel_state *state)
{
	for (int kind = 0; kind < KERNEL_KINDS; kind++)
		free(state->arrays[kind].items);
	*state = (struct kernel_state){ 0 };
}

const void *kernel_state_find(const struct kernel_state *state, enum kernel_kind kind,
			      const void *item)
{
	const struct kernel_array *array = &state->arrays[kind];

	if (array->n == 0)
		return NULL;
	return bsearch(item, array->items, array->n, kernel_traits[kind].size,
		       kernel_traits[kind].compare);
}

bool kernel_item_returns(enum kernel_kind kind, const void *item)
{
	return kind == KERNEL_NEIGHS && !(((const struct rtnl_neigh *)item)->state & NUD_PERMANENT);
}

bool kernel_item_same(enum kernel_kind kind, const void *a, const void *b)
{
	return kernel_traits[kind].same(a, b);
}

/* ---- a pass */

void kernel_note_repair(struct kernel_pass *pass, const char *format, ...)
{
	char text[256];
	va_list args;

	pass->repaired++;
	if (pass->told++ >= KERNEL_REPAIRS_LOGGED)
		return;
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	log_line(pass->kernel->log, LOG_WARN, "%s", text);
}

void kernel_fail(struct kernel_pass *pass, const struct err *err)
{
	if (pass->failed++ == 0)
		pass->first = *err;
}

void kernel_send(struct kernel_pass *pass)
{
	struct err err = { 0 };
	uint32_t failed;

	pass->kernel->sent += (uint32_t)pass->batch.n;
	if (pass->batch.n == 0 || netlink_batch_run(&pass->batch, &err) == 0)
		return;
	failed = pass->batch.failed;
	kernel_fail(pass, &err);
	pass->failed += failed - 1;
}

bool kernel_is_mute(const struct kernel *kernel, uint32_t ifindex)
{
	for (size_t i = 0; i < kernel->n_mute; i++)
		if (kernel->mute[i] == ifindex)
			return true;
	return false;
}
