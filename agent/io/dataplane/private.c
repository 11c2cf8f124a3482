/* SPDX-License-Identifier: Apache-2.0 */
#include "io/dataplane/private.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "weft/net.h"

/* ---- items */

bool kernel_item_read(const struct nlmsghdr *message, struct kernel_item *ret)
{
	if (rtnl_read_route(message, &ret->route))
		ret->kind = KERNEL_ROUTES;
	else if (rtnl_read_neigh(message, &ret->neigh))
		ret->kind = ret->neigh.family == AF_BRIDGE ? KERNEL_FDB : KERNEL_NEIGHS;
	else if (rtnl_read_address(message, &ret->address))
		ret->kind = KERNEL_ADDRESSES;
	else
		return false;
	return ret->kind != KERNEL_ROUTES || ret->route.table == RT_TABLE_MAIN;
}

bool kernel_item_is_managed(const struct kernel_item *item)
{
	/* The other forwarding entries are a bridge's. */
	return item->kind != KERNEL_FDB || (item->neigh.flags & NTF_SELF);
}

static int order(uint32_t a, uint32_t b)
{
	return a < b ? -1 : a > b;
}

static int compare_routes(const struct rtnl_route *x, const struct rtnl_route *y)
{
	int result = ip_cmp(&x->dst.ip, &y->dst.ip);

	if (result == 0)
		result = order(x->dst.len, y->dst.len);
	if (result == 0)
		result = order(x->tos, y->tos);
	return result ? result : order(x->metric, y->metric);
}

int kernel_item_cmp(const void *a, const void *b)
{
	const struct kernel_item *x = a, *y = b;

	if (x->kind != y->kind)
		return order(x->kind, y->kind);
	if (x->kind == KERNEL_ROUTES)
		return compare_routes(&x->route, &y->route);
	if (kernel_item_link(x) != kernel_item_link(y))
		return order(kernel_item_link(x), kernel_item_link(y));
	if (x->kind == KERNEL_ADDRESSES)
		return x->address.len != y->address.len ? order(x->address.len, y->address.len)
							: ip_cmp(&x->address.ip, &y->address.ip);
	return x->kind == KERNEL_FDB ? memcmp(&x->neigh.mac, &y->neigh.mac, sizeof(x->neigh.mac))
				     : ip_cmp(&x->neigh.ip, &y->neigh.ip);
}

/* Entries on the tunnel are permanent and must match exactly. ARP may correct a pod's neighbour, so
 * that one must only not be permanent. */
static bool same_neigh(const struct rtnl_neigh *x, const struct rtnl_neigh *y)
{
	return (x->state & NUD_PERMANENT) == (y->state & NUD_PERMANENT) &&
	       (!(x->state & NUD_PERMANENT) || memcmp(&x->mac, &y->mac, sizeof(x->mac)) == 0) &&
	       ip_eq(&x->dst, &y->dst) && x->more == y->more;
}

static bool same_route(const struct rtnl_route *x, const struct rtnl_route *y)
{
	return x->type == y->type && x->protocol == y->protocol && x->oif == y->oif &&
	       ip_eq(&x->via, &y->via) && ip_eq(&x->src, &y->src) && x->onlink == y->onlink &&
	       x->mtu == y->mtu && x->more == y->more;
}

bool kernel_item_same(const struct kernel_item *a, const struct kernel_item *b)
{
	if (kernel_item_cmp(a, b) != 0)
		return false;
	if (a->kind == KERNEL_ROUTES)
		return same_route(&a->route, &b->route);
	return a->kind == KERNEL_ADDRESSES || same_neigh(&a->neigh, &b->neigh);
}

uint32_t kernel_item_link(const struct kernel_item *item)
{
	if (item->kind == KERNEL_ROUTES)
		return item->route.oif;
	return item->kind == KERNEL_ADDRESSES ? item->address.ifindex : item->neigh.ifindex;
}

#define IP_TEXT(ip) text_ip(TEXT_BUF(IP), (ip).b, (ip).len)

void kernel_item_name(const void *arg, char *text, size_t size)
{
	const struct kernel_item *item = arg;

	if (item->kind == KERNEL_ADDRESSES)
		snprintf(text, size, "address %s/%u", IP_TEXT(item->address.ip), item->address.len);
	else if (item->kind == KERNEL_FDB)
		snprintf(text, size, "forwarding entry %s to node %s",
			 text_mac(TEXT_BUF(MAC), item->neigh.mac.b), IP_TEXT(item->neigh.dst));
	else if (item->kind == KERNEL_NEIGHS)
		snprintf(text, size, "neighbour %s at %s", IP_TEXT(item->neigh.ip),
			 text_mac(TEXT_BUF(MAC), item->neigh.mac.b));
	else
		snprintf(text, size, "%s %s/%u",
			 item->route.type == RTN_UNREACHABLE ? "unreachable route" : "route to",
			 IP_TEXT(item->route.dst.ip), item->route.dst.len);
}

bool kernel_item_returns(const struct kernel_item *item)
{
	return item->kind == KERNEL_NEIGHS && !(item->neigh.state & NUD_PERMANENT);
}

/* ---- arrays */

void kernel_state_add(struct kernel_state *state, const struct kernel_item *item)
{
	state->items = vec_reserve(state->items, &state->cap, state->n + 1, sizeof(*item));
	state->items[state->n++] = *item;
}

void kernel_state_sort(struct kernel_state *state)
{
	if (state->n > 0)
		qsort(state->items, state->n, sizeof(*state->items), kernel_item_cmp);
}

const struct kernel_item *kernel_state_find(const struct kernel_state *state,
					    const struct kernel_item *key)
{
	return state->n ? bsearch(key, state->items, state->n, sizeof(*key), kernel_item_cmp)
			: NULL;
}

void kernel_state_done(struct kernel_state *state)
{
	free(state->items);
	*state = (struct kernel_state){ 0 };
}

/* ---- lanes */

const char *kernel_wg_name(size_t which)
{
	return which == 0 ? WEFT_WG_NAME : WEFT_DETOUR_NAME;
}

const struct kernel_wg_device *kernel_wg_of_lane(const struct kernel *kernel, enum lane lane)
{
	return lane == LANE_WG || lane == LANE_DETOUR ? &kernel->wg.devices[lane - LANE_WG] : NULL;
}

enum lane kernel_lane_of(const struct kernel *kernel, uint32_t ifindex)
{
	for (size_t which = 0; ifindex != 0 && which < WG_DEVICES; which++)
		if (kernel->wg.devices[which].ifindex == ifindex)
			return (enum lane)(LANE_WG + which);
	return LANE_TUNNEL;
}

uint32_t kernel_lane_index(const struct kernel *kernel, enum lane lane)
{
	const struct kernel_wg_device *device = kernel_wg_of_lane(kernel, lane);

	return !device ? kernel->tunnel : device->up ? device->ifindex : 0;
}

/* ---- a pass */

void kernel_note_repair(struct kernel_pass *pass, enum drift_kind kind, const char *format, ...)
{
	struct kernel_note note = { .message = pass->batch.n - 1, .kind = kind };
	char text[256];
	va_list args;

	if (pass->told < KERNEL_REPAIRS_LOGGED) {
		va_start(args, format);
		vsnprintf(text, sizeof(text), format, args);
		va_end(args);
		note.text = xstrdup(text);
	}
	pass->notes = vec_reserve(pass->notes, &pass->cap_notes, pass->n_notes + 1, sizeof(note));
	pass->notes[pass->n_notes++] = note;
}

static void count_repair(struct kernel_pass *pass, const struct kernel_note *note)
{
	pass->repaired[note->kind]++;
	if (pass->told == KERNEL_REPAIRS_LOGGED) {
		pass->untold++;
		return;
	}
	pass->told++;
	log_line(pass->kernel->log, LOG_WARN, "%s", note->text);
}

void kernel_fail(struct kernel_pass *pass, const struct err *err)
{
	if (pass->failed++ == 0)
		pass->first = *err;
}

void kernel_send(struct kernel_pass *pass)
{
	size_t n = pass->batch.n;
	struct err err = { 0 };

	if (n == 0)
		return;
	pass->kernel->sent += (uint32_t)n;
	if (netlink_batch_run(&pass->batch, &err) < 0) {
		kernel_fail(pass, &err);
		pass->failed += pass->batch.failed - 1;
		for (size_t i = 0; i < n && pass->refused.n <= KERNEL_REFUSED_MAX; i++)
			if (bitmap_test(&pass->has_item, i) && netlink_batch_error(&pass->batch, i))
				kernel_state_add(&pass->refused, &pass->items[i]);
	}
	for (size_t i = 0; i < pass->n_notes; i++) {
		if (netlink_batch_error(&pass->batch, pass->notes[i].message) == 0)
			count_repair(pass, &pass->notes[i]);
		free(pass->notes[i].text);
	}
	pass->n_notes = 0;
	bitmap_done(&pass->has_item);
}

void kernel_send_if_full(struct kernel_pass *pass)
{
	if (pass->batch.n + 4 > KERNEL_BATCH_MAX)
		kernel_send(pass);
}
