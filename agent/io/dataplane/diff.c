/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends the kernel the difference between the desired items and the existing ones.
 *
 * An audit dumps the kernel's state to find out what exists, whereas an incremental pass assumes
 * that the kernel still has the previous desired state.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <stdlib.h>

#include "base/vec.h"
#include "io/dataplane/dataplane.h"

/* ---- changes of the desired state */

void dataplane_note_change(struct dataplane *dp, struct dataplane_change change)
{
	if (dp->n_changes == DATAPLANE_CHANGES_MAX) {
		dp->is_known = false;
		dataplane_schedule_audit(dp);
		return;
	}
	change.order = (uint32_t)dp->n_changes;
	*VEC_PUSH(dp->changes, dp->n_changes, dp->cap_changes) = change;
	dataplane_schedule(dp, DATAPLANE_DUE_CHANGES);
}

static void note_before(void *dp, const struct dataplane_item *item, size_t slot)
{
	(void)slot;
	dataplane_note_change(dp, (struct dataplane_change){ .item = *item, .had = true });
}

static void note_after(void *dp, const struct dataplane_item *item, size_t slot)
{
	(void)slot;
	dataplane_note_change(dp, (struct dataplane_change){ .item = *item });
}

void dataplane_note_node(struct dataplane *dp, bool before)
{
	dataplane_wanted_of_node(dp, before ? note_before : note_after, dp);
}

void dataplane_note_mac(struct dataplane *dp, const struct dataplane_pod *pod)
{
	struct ip ip = ip6_of(dp->want.prefix6, dp->want.range, pod->want.ip);
	struct dataplane_item neigh6 = { DATAPLANE_NEIGHS,
					 .neigh = veth_neigh(pod->ifindex, ip, &pod->mac) };

	dataplane_note_change(dp, (struct dataplane_change){ .item = neigh6 });
}

/* Returns true if this change to a peer needs an audit. While we do not know a peer's underlay
 * address, for example after a restart, we leave its old routes in the kernel without recording
 * what they are. An incremental pass would therefore not know what to replace or remove. */
static bool needs_dump(const struct dataplane *dp, const struct nexthop_change *change)
{
	const struct want_nexthops *nexthops = &dp->want.nexthops;
	struct want_nexthop now;

	return bitmap_test(&dp->retained, change->nexthop.hop & UINT16_MAX) ||
	       (change->nexthop.dst.len &&
		nexthops->by_hop(nexthops->nexthops, change->nexthop.hop, &now) && !now.dst.len);
}

void dataplane_note_nexthops(struct dataplane *dp, const struct forward *forward)
{
	const struct nexthop_change *changes = forward->changes;

	for (size_t i = 0; i < forward->n_changes; i++) {
		if (needs_dump(dp, &changes[i]))
			dp->retained_changed = true;
		dataplane_wanted_of_nexthop(dp, &changes[i].nexthop,
					    changes[i].before ? note_before : note_after, dp);
	}
	if (forward->too_many)
		dp->is_known = false;
	if (!dp->is_known || dp->retained_changed)
		dataplane_schedule_audit(dp);
	dataplane_wg_note_nexthops(dp, forward->n_changes, changes);
	dataplane_ruleset_note_nexthops(dp, forward->n_changes, changes);
}

static int compare_changes(const void *a, const void *b)
{
	const struct dataplane_change *x = a, *y = b;
	int result = item_cmp(&x->item, &y->item);

	return result ? result : (int)x->order - (int)y->order;
}

void dataplane_sort_changes(struct dataplane *dp)
{
	struct dataplane_change *changes = dp->changes;
	size_t kept = 0;

	if (dp->n_changes == 0)
		return;
	qsort(changes, dp->n_changes, sizeof(*changes), compare_changes);
	for (size_t i = 1; i < dp->n_changes; i++)
		if (item_cmp(&changes[kept].item, &changes[i].item) != 0)
			changes[++kept] = changes[i];
	dp->n_changes = kept + 1;
}

static const struct dataplane_change *find_change(const struct dataplane *dp,
						  const struct dataplane_item *key)
{
	return dp->n_changes
		       ? bsearch(key, dp->changes, dp->n_changes, sizeof(*dp->changes), item_cmp)
		       : NULL;
}

/* ---- adding, replacing and removing one item */

static void put_item(struct dataplane_pass *pass, enum put how,
		     const struct dataplane_item *original)
{
	struct netlink_batch *batch = &pass->batch;
	struct dataplane_item *item;

	dataplane_send_if_full(pass);
	item = &pass->items[batch->n];
	*item = *original;
	bitmap_set(&pass->has_item, batch->n);
	if (item->kind == DATAPLANE_ROUTES && how != PUT_REMOVE)
		dataplane_wg_note_route(pass->dp, &item->route);
	dataplane_kinds[item->kind].put(batch, how, item);
	if (how == PUT_REMOVE)
		netlink_batch_tolerate(batch, dataplane_kinds[item->kind].gone);
	else if (pod_table_on(&pass->dp->pods, item_link(item)))
		netlink_batch_tolerate(batch, ENODEV); /* the pod may just have been deleted */
}

/* If another program caused this item to differ, records the message just added to the batch as a
 * repair, to be counted and logged, and returns true. */
static bool note_drift(struct dataplane_pass *pass, const struct dataplane_item *item,
		       const char *event)
{
	const struct dataplane_change *change;
	char name[128] = "";

	if (!pass->reports_drift || dataplane_state_find(&pass->dp->refused, item))
		return false;
	change = find_change(pass->dp, item);
	if (change && !change->drift)
		return false;
	if (pass->n_repairs < DATAPLANE_REPAIRS_LOGGED)
		item_name(item, name, sizeof(name));
	dataplane_note_repair(pass, dataplane_kinds[item->kind].drift, "%s %s", name, event);
	return true;
}

static void install_item(struct dataplane_pass *pass, const struct dataplane_item *want,
			 const struct dataplane_item *have)
{
	/* An FDB entry without a destination address points to a kernel nexthop group. The kernel
	 * refuses to replace it with an ordinary entry, so we remove it first. */
	if (have && have->kind == DATAPLANE_FDB && !have->neigh.dst.len)
		put_item(pass, PUT_REMOVE, have);
	put_item(pass, have ? PUT_REPLACE : PUT_ADD, want);
	if (have && !note_drift(pass, want, "changed by another program -> restored"))
		pass->changed++;
	if (!have && !note_drift(pass, want, "deleted by another program -> restored"))
		pass->added++;
	if (want->kind == DATAPLANE_ADDRESSES)
		/* When this address went missing, the kernel also removed every route that had it
		 * as its preferred source. Restore those routes without logging each one as deleted
		 * by another program. */
		pass->reports_drift = false;
}

static bool is_on_host_veth(const struct dataplane_pass *pass, const struct dataplane_item *item)
{
	uint32_t link = item_link(item);

	return link != pass->have.tunnel &&
	       dataplane_transport_of(pass->dp, link) == TRANSPORT_TUNNEL &&
	       dataplane_is_ours(&pass->have, link);
}

static void remove_item(struct dataplane_pass *pass, const struct dataplane_item *item)
{
	/* An unwanted item on a host veth may be our own, left from a pod that is being removed, so
	 * we do not log it as added by another program. The exception is an IPv4 address, because
	 * we never put one there. */
	bool of_pod = (item->kind != DATAPLANE_ADDRESSES || item->address.ip.len == 16) &&
		      is_on_host_veth(pass, item);

	put_item(pass, PUT_REMOVE, item);
	if (of_pod || pass->dp->retained_changed ||
	    !note_drift(pass, item, "added by another program -> removed"))
		pass->removed++;
}

/* ---- an incremental pass */

/* Adds items in the order of enum dataplane_kind, and then removes items in reverse order. That way
 * no packets are lost: new routes exist before old ones are removed, and a route always has the
 * neighbour entry for its gateway. */
void dataplane_repair_changes(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	struct dataplane_wanted wanted;

	for (size_t i = 0; i < dp->n_changes; i++) {
		const struct dataplane_change *change = &dp->changes[i];
		bool present = change->had && !dataplane_state_find(&dp->refused, &change->item);
		const struct dataplane_item *have = present ? &change->item : NULL;

		if (!dataplane_wanted_find(dp, &change->item, &wanted))
			continue;
		pass->wanted += !change->had && !item_is_dynamic(&wanted.item);
		/* An FDB entry is written even if it seems unchanged. Its key is the MAC, so if two
		 * peers have the same MAC, the kernel's one entry may point to the other peer. */
		if (!have || have->kind == DATAPLANE_FDB || !item_same(&wanted.item, have))
			install_item(pass, &wanted.item, have);
	}
	for (size_t i = dp->n_changes; i-- > 0;) {
		const struct dataplane_change *change = &dp->changes[i];

		if ((change->had || change->item.kind == DATAPLANE_FDB) &&
		    !dataplane_wanted_find(dp, &change->item, &wanted)) {
			pass->wanted -= change->had;
			remove_item(pass, &change->item);
		}
	}
}

/* ---- an audit */

/* When a link loses its last IPv4 address, the kernel also removes its routes and neighbours
 * (fib_disable_ip). We remove such addresses first, so that the rest of the pass can restore what
 * disappeared with them. */
void dataplane_remove_last_addresses(struct dataplane_pass *pass)
{
	const struct dataplane_state *have = &pass->have.state;
	bool any = false;

	for (size_t i = 0; i < have->n && have->items[i].kind == DATAPLANE_ADDRESSES; i++) {
		const struct dataplane_item *item = &have->items[i];
		bool on_host_veth = is_on_host_veth(pass, item);

		if (item->address.ip.len == 16 ||
		    (!on_host_veth && !pass->dp->want.overlay_ip_lost))
			continue;
		if (item->address.ifindex == pass->have.tunnel)
			log_line(pass->dp->log, LOG_INFO,
				 "this node owns no block -> its overlay address is removed");
		remove_item(pass, item);
		any = true;
	}
	if (any)
		pass->reports_drift = false;
}

static void repair_wanted(void *arg, const struct dataplane_item *want, size_t slot)
{
	struct dataplane_pass *pass = arg;
	const struct dataplane_item *have;
	struct dataplane_wanted first;

	pass->wanted++;
	if (bitmap_test(&pass->have.as_wanted[want->kind], slot))
		return;
	/* The kernel keeps one FDB entry per MAC. If two peers have the same MAC, we install only
	 * the entry that a lookup finds, or each audit would overwrite one with the other. */
	if (want->kind == DATAPLANE_FDB && dataplane_wanted_find(pass->dp, want, &first) &&
	    first.slot != slot)
		return;
	have = dataplane_state_find(&pass->have.state, want);
	if (have || !item_is_dynamic(want) || find_change(pass->dp, want))
		install_item(pass, want, have);
}

/* Old addresses are removed last, because the kernel also removes each route that still has them as
 * its preferred source. */
void dataplane_repair_all(struct dataplane_pass *pass)
{
	const struct dataplane_state *have = &pass->have.state;
	struct dataplane_wanted wanted;

	dataplane_wanted_each(pass->dp, repair_wanted, pass);
	for (size_t i = have->n; i-- > 0;) {
		const struct dataplane_item *item = &have->items[i];

		if (!dataplane_wanted_find(pass->dp, item, &wanted)) {
			remove_item(pass, item);
		} else if (item->kind != DATAPLANE_ROUTES) {
			continue;
		} else if (bitmap_test(&pass->have.as_wanted[item->kind], wanted.slot)) {
			/* The kernel has both the correct route and this unwanted one with the same
			 * key. Our request may match and delete the correct route instead, so
			 * another audit must check the result. */
			remove_item(pass, item);
			pass->again = true;
		} else if (i > 0 && item_cmp(item, item - 1) == 0) {
			pass->again = true;
		}
	}
}
