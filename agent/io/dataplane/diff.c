/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends the difference between wanted and present items. An audit knows what is present from a
 * dump. A pass for changes knows it from what was wanted before them.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <stdlib.h>

#include "base/vec.h"
#include "io/dataplane/dataplane.h"

/* ---- changes of the desired state */

void kernel_note_change(struct kernel *kernel, struct kernel_change change)
{
	if (kernel->n_changes == KERNEL_CHANGES_MAX) {
		kernel->is_known = false;
		kernel_schedule_audit(kernel);
		return;
	}
	change.order = (uint32_t)kernel->n_changes;
	*VEC_PUSH(kernel->changes, kernel->n_changes, kernel->cap_changes) = change;
	kernel_schedule(kernel, KERNEL_DUE_CHANGES);
}

static void note_before(void *kernel, const struct kernel_item *item, size_t slot)
{
	(void)slot;
	kernel_note_change(kernel, (struct kernel_change){ .item = *item, .had = true });
}

static void note_after(void *kernel, const struct kernel_item *item, size_t slot)
{
	(void)slot;
	kernel_note_change(kernel, (struct kernel_change){ .item = *item });
}

void kernel_note_node(struct kernel *kernel, bool before)
{
	kernel_wanted_of_node(kernel, before ? note_before : note_after, kernel);
}

void kernel_note_mac(struct kernel *kernel, const struct kernel_pod *pod)
{
	struct ip ip = ip6_of(kernel->want.prefix6, kernel->want.range, pod->want.ip);
	struct kernel_item neigh6 = { KERNEL_NEIGHS,
				      .neigh = pods_neigh(pod->ifindex, ip, &pod->mac) };

	kernel_note_change(kernel, (struct kernel_change){ .item = neigh6 });
}

/* We keep the routes of a peer whose record has not arrived yet, but do not remember them. A change
 * to such a peer therefore needs a dump. */
static bool needs_dump(const struct kernel *kernel, const struct nexthop_change *change)
{
	const struct want_nexthops *nexthops = &kernel->want.nexthops;
	struct want_nexthop now;

	return bitmap_test(&kernel->retained, change->nexthop.hop & UINT16_MAX) ||
	       (change->nexthop.dst.len &&
		nexthops->by_hop(nexthops->nexthops, change->nexthop.hop, &now) && !now.dst.len);
}

void kernel_note_nexthops(struct kernel *kernel, const struct forward *forward)
{
	const struct nexthop_change *changes = forward->changes;

	for (size_t i = 0; i < forward->n_changes; i++) {
		if (needs_dump(kernel, &changes[i]))
			kernel->retained_changed = true;
		kernel_wanted_of_nexthop(kernel, &changes[i].nexthop,
					 changes[i].before ? note_before : note_after, kernel);
	}
	if (forward->too_many)
		kernel->is_known = false;
	if (!kernel->is_known || kernel->retained_changed)
		kernel_schedule_audit(kernel);
	kernel_wg_note_nexthops(kernel, forward->n_changes, changes);
	kernel_table_note_nexthops(kernel, forward->n_changes, changes);
}

static int compare_changes(const void *a, const void *b)
{
	const struct kernel_change *x = a, *y = b;
	int result = kernel_item_cmp(&x->item, &y->item);

	return result ? result : (int)x->order - (int)y->order;
}

void kernel_sort_changes(struct kernel *kernel)
{
	struct kernel_change *changes = kernel->changes;
	size_t kept = 0;

	if (kernel->n_changes == 0)
		return;
	qsort(changes, kernel->n_changes, sizeof(*changes), compare_changes);
	for (size_t i = 1; i < kernel->n_changes; i++)
		if (kernel_item_cmp(&changes[kept].item, &changes[i].item) != 0)
			changes[++kept] = changes[i];
	kernel->n_changes = kept + 1;
}

static const struct kernel_change *find_change(const struct kernel *kernel,
					       const struct kernel_item *key)
{
	return kernel->n_changes ? bsearch(key, kernel->changes, kernel->n_changes,
					   sizeof(*kernel->changes), kernel_item_cmp)
				 : NULL;
}

/* ---- one item */

static void put_item(struct kernel_pass *pass, enum put how, const struct kernel_item *original)
{
	struct netlink_batch *batch = &pass->batch;
	struct kernel_item *item;

	kernel_send_if_full(pass);
	item = &pass->items[batch->n];
	*item = *original;
	bitmap_set(&pass->has_item, batch->n);
	if (item->kind == KERNEL_ROUTES && how != PUT_REMOVE)
		kernel_wg_note_route(pass->kernel, &item->route);
	kernel_kinds[item->kind].put(batch, how, item);
	if (how == PUT_REMOVE)
		netlink_batch_tolerate(batch, kernel_kinds[item->kind].gone);
	else if (kernel_pod_on(&pass->kernel->pods, kernel_item_link(item)))
		netlink_batch_tolerate(batch, ENODEV); /* the pod may have ended meanwhile */
}

/* Counts the last message as a repair if another program caused the difference. */
static bool note_drift(struct kernel_pass *pass, const struct kernel_item *item, const char *event)
{
	const struct kernel_change *change;
	char name[128] = "";

	if (!pass->reports_drift || kernel_state_find(&pass->kernel->refused, item))
		return false;
	change = find_change(pass->kernel, item);
	if (change && !change->drift)
		return false;
	if (pass->n_repairs < KERNEL_REPAIRS_LOGGED)
		kernel_item_name(item, name, sizeof(name));
	kernel_note_repair(pass, kernel_kinds[item->kind].drift, "%s %s", name, event);
	return true;
}

static void install_item(struct kernel_pass *pass, const struct kernel_item *want,
			 const struct kernel_item *have)
{
	/* An FDB entry that points to a nexthop group cannot be replaced by one with a
	 * destination. */
	if (have && have->kind == KERNEL_FDB && !have->neigh.dst.len)
		put_item(pass, PUT_REMOVE, have);
	put_item(pass, have ? PUT_REPLACE : PUT_ADD, want);
	if (have && !note_drift(pass, want, "changed by another program -> restored"))
		pass->changed++;
	if (!have && !note_drift(pass, want, "deleted by another program -> restored"))
		pass->added++;
	if (want->kind == KERNEL_ADDRESSES)
		/* the kernel has removed the routes with this source, too */
		pass->reports_drift = false;
}

static bool is_on_host_veth(const struct kernel_pass *pass, const struct kernel_item *item)
{
	uint32_t link = kernel_item_link(item);

	return link != pass->have.tunnel &&
	       kernel_transport_of(pass->kernel, link) == TRANSPORT_TUNNEL &&
	       kernel_is_ours(&pass->have, link);
}

static void remove_item(struct kernel_pass *pass, const struct kernel_item *item)
{
	/* Items on a host veth come and go with the pod, and are not drift. An IPv4 address is
	 * drift, because we never put one there. */
	bool of_pod = (item->kind != KERNEL_ADDRESSES || item->address.ip.len == 16) &&
		      is_on_host_veth(pass, item);

	put_item(pass, PUT_REMOVE, item);
	if (of_pod || pass->kernel->retained_changed ||
	    !note_drift(pass, item, "added by another program -> removed"))
		pass->removed++;
}

/* ---- a pass for changes */

/* Adds in the order of the kinds, and then removes in the opposite order. So new routes exist
 * before old ones go, and no route is ever without its neighbour. */
void kernel_repair_changes(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	struct kernel_wanted wanted;

	for (size_t i = 0; i < kernel->n_changes; i++) {
		const struct kernel_change *change = &kernel->changes[i];
		bool present = change->had && !kernel_state_find(&kernel->refused, &change->item);
		const struct kernel_item *have = present ? &change->item : NULL;

		if (!kernel_wanted_find(kernel, &change->item, &wanted))
			continue;
		pass->wanted += !change->had && !kernel_item_is_dynamic(&wanted.item);
		/* FDB entries are always written: two peers may have the same MAC, and the kernel
		 * may hold the other peer's entry. */
		if (!have || have->kind == KERNEL_FDB || !kernel_item_same(&wanted.item, have))
			install_item(pass, &wanted.item, have);
	}
	for (size_t i = kernel->n_changes; i-- > 0;) {
		const struct kernel_change *change = &kernel->changes[i];

		if ((change->had || change->item.kind == KERNEL_FDB) &&
		    !kernel_wanted_find(kernel, &change->item, &wanted)) {
			pass->wanted -= change->had;
			remove_item(pass, &change->item);
		}
	}
}

/* ---- an audit */

/* With its last IPv4 address a link loses its routes and neighbours (fib_disable_ip). So these
 * addresses go first, and the rest of the pass installs the others again. */
void kernel_remove_last_addresses(struct kernel_pass *pass)
{
	const struct kernel_state *have = &pass->have.state;
	bool any = false;

	for (size_t i = 0; i < have->n && have->items[i].kind == KERNEL_ADDRESSES; i++) {
		const struct kernel_item *item = &have->items[i];
		bool on_host_veth = is_on_host_veth(pass, item);

		if (item->address.ip.len == 16 ||
		    (!on_host_veth && !pass->kernel->want.node_ip_lost))
			continue;
		if (item->address.ifindex == pass->have.tunnel)
			log_line(pass->kernel->log, LOG_INFO,
				 "this node owns no block -> its node address is removed");
		remove_item(pass, item);
		any = true;
	}
	if (any)
		pass->reports_drift = false;
}

static void repair_wanted(void *arg, const struct kernel_item *want, size_t slot)
{
	struct kernel_pass *pass = arg;
	const struct kernel_item *have;
	struct kernel_wanted first;

	pass->wanted++;
	if (bitmap_test(&pass->have.as_wanted[want->kind], slot))
		return;
	/* If two peers have the same MAC, only one of them gets the FDB entry. */
	if (want->kind == KERNEL_FDB && kernel_wanted_find(pass->kernel, want, &first) &&
	    first.slot != slot)
		return;
	have = kernel_state_find(&pass->have.state, want);
	if (have || !kernel_item_is_dynamic(want) || find_change(pass->kernel, want))
		install_item(pass, want, have);
}

/* Old addresses are removed last, because the kernel also removes each route that still has them as
 * its preferred source. */
void kernel_repair_all(struct kernel_pass *pass)
{
	const struct kernel_state *have = &pass->have.state;
	struct kernel_wanted wanted;

	kernel_wanted_each(pass->kernel, repair_wanted, pass);
	for (size_t i = have->n; i-- > 0;) {
		const struct kernel_item *item = &have->items[i];

		if (!kernel_wanted_find(pass->kernel, item, &wanted)) {
			remove_item(pass, item);
		} else if (item->kind != KERNEL_ROUTES) {
			continue;
		} else if (bitmap_test(&pass->have.as_wanted[item->kind], wanted.slot)) {
			/* This is a second route with our key. The kernel may delete the wrong one
			 * of the two, so another audit must check. */
			remove_item(pass, item);
			pass->again = true;
		} else if (i > 0 && kernel_item_cmp(item, item - 1) == 0) {
			pass->again = true;
		}
	}
}
