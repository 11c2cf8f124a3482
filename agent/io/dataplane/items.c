/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines how to read, compare, describe and write each kind of item, and sends batches of changes
 * to the kernel.
 *
 * To add a kind of item, write its netlink messages (netlink/netlink.h and rtnl.c), add it to the
 * enum in private.h and to the table here, and generate the desired items in desired.c.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "io/dataplane/dataplane.h"
#include "weft/net.h"

#define IP_TEXT(ip) text_ip(TEXT_BUF(IP), (ip).b, (ip).len)

static int order(uint32_t a, uint32_t b)
{
	return a < b ? -1 : a > b;
}

/* ---- addresses */

static bool read_address(const struct nlmsghdr *message, struct dataplane_item *ret)
{
	return rtnl_read_address(message, &ret->address);
}

static int compare_addresses(const struct dataplane_item *a, const struct dataplane_item *b)
{
	int result = order(a->address.ifindex, b->address.ifindex);

	if (result == 0)
		result = order(a->address.len, b->address.len);
	return result ? result : ip_cmp(&a->address.ip, &b->address.ip);
}

static void name_address(const struct dataplane_item *item, char *text, size_t size)
{
	snprintf(text, size, "address %s/%u", IP_TEXT(item->address.ip), item->address.len);
}

static void put_address(struct netlink_batch *batch, enum put how,
			const struct dataplane_item *item)
{
	rtnl_put_address(batch, how ? RTM_NEWADDR : RTM_DELADDR, &item->address, item_name, item);
}

/* ---- neighbours, and the tunnel's forwarding entries, which use the same messages */

static bool read_neigh(const struct nlmsghdr *message, struct dataplane_item *ret)
{
	return rtnl_read_neigh(message, &ret->neigh) && ret->neigh.family != AF_BRIDGE;
}

/* NTF_SELF marks an entry in a device's own FDB, such as the VXLAN device's. Entries without the
 * flag belong to a bridge that the device is a port of, and are not ours. */
static bool read_fdb(const struct nlmsghdr *message, struct dataplane_item *ret)
{
	return rtnl_read_neigh(message, &ret->neigh) && ret->neigh.family == AF_BRIDGE &&
	       (ret->neigh.flags & NTF_SELF);
}

static int compare_neighs(const struct dataplane_item *a, const struct dataplane_item *b)
{
	if (a->neigh.ifindex != b->neigh.ifindex)
		return order(a->neigh.ifindex, b->neigh.ifindex);
	return a->kind == DATAPLANE_FDB ? memcmp(&a->neigh.mac, &b->neigh.mac, sizeof(a->neigh.mac))
					: ip_cmp(&a->neigh.ip, &b->neigh.ip);
}

/* Permanent entries, such as those on the tunnel, must have exactly the desired MAC. A pod's
 * neighbour entry is not permanent: the pod may change its MAC, and ARP then updates the entry. We
 * accept any MAC there, so as not to undo that update. */
static bool same_neigh(const struct dataplane_item *a, const struct dataplane_item *b)
{
	const struct rtnl_neigh *x = &a->neigh, *y = &b->neigh;

	if ((x->state & NUD_PERMANENT) != (y->state & NUD_PERMANENT))
		return false;
	if ((x->state & NUD_PERMANENT) && !mac_eq(&x->mac, &y->mac))
		return false;
	return ip_eq(&x->dst, &y->dst) && x->more == y->more;
}

static void name_neigh(const struct dataplane_item *item, char *text, size_t size)
{
	const char *mac = text_mac(TEXT_BUF(MAC), item->neigh.mac.b);

	if (item->kind == DATAPLANE_FDB)
		snprintf(text, size, "forwarding entry %s to node %s", mac,
			 IP_TEXT(item->neigh.dst));
	else
		snprintf(text, size, "neighbour %s at %s", IP_TEXT(item->neigh.ip), mac);
}

bool item_is_dynamic(const struct dataplane_item *item)
{
	return item->kind == DATAPLANE_NEIGHS && !(item->neigh.state & NUD_PERMANENT);
}

static void put_neigh(struct netlink_batch *batch, enum put how, const struct dataplane_item *item)
{
	if (how && item_is_dynamic(item))
		veth_put_neigh(batch, &item->neigh, item_name, item);
	else
		rtnl_put_neigh(batch, how ? RTM_NEWNEIGH : RTM_DELNEIGH, &item->neigh, item_name,
			       item);
}

/* ---- routes */

static bool read_route(const struct nlmsghdr *message, struct dataplane_item *ret)
{
	return rtnl_read_route(message, &ret->route) && ret->route.table == RT_TABLE_MAIN;
}

static int compare_routes(const struct dataplane_item *a, const struct dataplane_item *b)
{
	const struct rtnl_route *x = &a->route, *y = &b->route;
	int result = ip_cmp(&x->dst.ip, &y->dst.ip);

	if (result == 0)
		result = order(x->dst.len, y->dst.len);
	if (result == 0)
		result = order(x->tos, y->tos);
	return result ? result : order(x->metric, y->metric);
}

static bool same_route(const struct dataplane_item *a, const struct dataplane_item *b)
{
	const struct rtnl_route *x = &a->route, *y = &b->route;

	return x->type == y->type && x->protocol == y->protocol && x->oif == y->oif &&
	       ip_eq(&x->via, &y->via) && ip_eq(&x->src, &y->src) && x->onlink == y->onlink &&
	       x->mtu == y->mtu && x->more == y->more;
}

static void name_route(const struct dataplane_item *item, char *text, size_t size)
{
	snprintf(text, size, "%s %s/%u",
		 item->route.type == RTN_UNREACHABLE ? "unreachable route" : "route to",
		 IP_TEXT(item->route.dst.ip), item->route.dst.len);
}

static void put_route(struct netlink_batch *batch, enum put how, const struct dataplane_item *item)
{
	static const uint16_t flags[] = {
		[PUT_ADD] = NLM_F_CREATE | NLM_F_EXCL,
		[PUT_REPLACE] = NLM_F_CREATE | NLM_F_REPLACE,
	};

	rtnl_put_route(batch, how ? RTM_NEWROUTE : RTM_DELROUTE, flags[how], &item->route,
		       item_name, item);
	netlink_batch_explain(batch, EEXIST, RTNL_ROUTE_IN_THE_WAY);
}

/* ---- operations on items of any kind */

#define AT(member) offsetof(struct dataplane_item, member)

/* clang-format off */
const struct dataplane_kind_ops dataplane_kinds[DATAPLANE_KINDS] = {
	[DATAPLANE_ADDRESSES] = {
		read_address, compare_addresses, NULL, name_address, put_address, RTM_GETADDR,
		.link_at = AT(address.ifindex), .drift = DRIFT_ADDRESS,
		.removal = RTM_DELADDR, .gone = EADDRNOTAVAIL,
		.groups = { RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR } },
	[DATAPLANE_FDB] = {
		read_fdb, compare_neighs, same_neigh, name_neigh, put_neigh, RTM_GETNEIGH,
		.link_at = AT(neigh.ifindex), .drift = DRIFT_FDB,
		.removal = RTM_DELNEIGH, .gone = ENOENT, .groups = { RTNLGRP_NEIGH } },
	[DATAPLANE_NEIGHS] = {
		read_neigh, compare_neighs, same_neigh, name_neigh, put_neigh, RTM_GETNEIGH,
		.link_at = AT(neigh.ifindex), .drift = DRIFT_NEIGHBOUR,
		.removal = RTM_DELNEIGH, .gone = ENOENT, .groups = { RTNLGRP_NEIGH } },
	[DATAPLANE_ROUTES] = {
		read_route, compare_routes, same_route, name_route, put_route, RTM_GETROUTE,
		.link_at = AT(route.oif), .drift = DRIFT_ROUTE,
		.removal = RTM_DELROUTE, .gone = ESRCH,
		.groups = { RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_ROUTE } },
};
/* clang-format on */

bool item_read(const struct nlmsghdr *message, struct dataplane_item *ret)
{
	for (ret->kind = 0; ret->kind < DATAPLANE_KINDS; ret->kind++)
		if (dataplane_kinds[ret->kind].read(message, ret))
			return true;
	return false;
}

int item_cmp(const void *a, const void *b)
{
	const struct dataplane_item *x = a, *y = b;

	return x->kind != y->kind ? order(x->kind, y->kind)
				  : dataplane_kinds[x->kind].compare(x, y);
}

bool item_same(const struct dataplane_item *a, const struct dataplane_item *b)
{
	const struct dataplane_kind_ops *kind = &dataplane_kinds[a->kind];

	return item_cmp(a, b) == 0 && (!kind->same || kind->same(a, b));
}

uint32_t item_link(const struct dataplane_item *item)
{
	const void *link = (const char *)item + dataplane_kinds[item->kind].link_at;

	return *(const uint32_t *)link;
}

void item_name(const void *item, char *text, size_t size)
{
	dataplane_kinds[((const struct dataplane_item *)item)->kind].name(item, text, size);
}

/* ---- sorted arrays of items */

void dataplane_state_sort(struct dataplane_state *state)
{
	if (state->n > 0)
		qsort(state->items, state->n, sizeof(*state->items), item_cmp);
}

const struct dataplane_item *dataplane_state_find(const struct dataplane_state *state,
						  const struct dataplane_item *key)
{
	return state->n ? bsearch(key, state->items, state->n, sizeof(*key), item_cmp) : NULL;
}

void dataplane_state_done(struct dataplane_state *state)
{
	free(state->items);
	*state = (struct dataplane_state){ 0 };
}

/* ---- the device for each transport */

const struct dataplane_wg_device *dataplane_wg_of_transport(const struct dataplane *dp,
							    enum transport transport)
{
	return transport == TRANSPORT_WG ? &dp->wg.device : NULL;
}

enum transport dataplane_transport_of(const struct dataplane *dp, uint32_t ifindex)
{
	return ifindex != 0 && ifindex == dp->wg.device.ifindex ? TRANSPORT_WG : TRANSPORT_TUNNEL;
}

uint32_t dataplane_transport_index(const struct dataplane *dp, enum transport transport)
{
	const struct dataplane_wg_device *device = dataplane_wg_of_transport(dp, transport);

	return !device ? dp->tunnel : device->up ? device->ifindex : 0;
}

/* ---- sending the changes of a pass */

void dataplane_note_repair(struct dataplane_pass *pass, enum drift_kind kind, const char *format,
			   ...)
{
	struct dataplane_note note = { .message = pass->batch.n - 1, .kind = kind };
	char text[256];
	va_list args;

	if (pass->n_repairs < DATAPLANE_REPAIRS_LOGGED) {
		va_start(args, format);
		vsnprintf(text, sizeof(text), format, args);
		va_end(args);
		note.text = xstrdup(text);
	}
	*VEC_PUSH(pass->notes, pass->n_notes, pass->cap_notes) = note;
}

bool dataplane_count_repair(struct dataplane_pass *pass, enum drift_kind kind)
{
	pass->repaired[kind]++;
	return pass->n_repairs++ < DATAPLANE_REPAIRS_LOGGED;
}

void dataplane_fail(struct dataplane_pass *pass, const struct err *err)
{
	if (pass->failed++ == 0)
		pass->first = *err;
}

void dataplane_send(struct dataplane_pass *pass)
{
	struct dataplane_state *refused = &pass->refused;
	size_t n = pass->batch.n;
	struct err err = { 0 };

	if (n == 0)
		return;
	pass->dp->sent += (uint32_t)n;
	if (netlink_batch_run(&pass->batch, &err) < 0) {
		dataplane_fail(pass, &err);
		pass->failed += pass->batch.failed - 1;
		for (size_t i = 0; i < n && refused->n <= DATAPLANE_REFUSED_MAX; i++)
			if (bitmap_test(&pass->has_item, i) && netlink_batch_error(&pass->batch, i))
				*VEC_PUSH(refused->items, refused->n, refused->cap) =
					pass->items[i];
	}
	for (size_t i = 0; i < pass->n_notes; i++) {
		if (netlink_batch_error(&pass->batch, pass->notes[i].message) == 0 &&
		    dataplane_count_repair(pass, pass->notes[i].kind))
			log_line(pass->dp->log, LOG_WARN, "%s", pass->notes[i].text);
		free(pass->notes[i].text);
	}
	pass->n_notes = 0;
	bitmap_done(&pass->has_item);
}

void dataplane_send_if_full(struct dataplane_pass *pass)
{
	if (pass->batch.n + 4 > DATAPLANE_BATCH_MAX)
		dataplane_send(pass);
}
