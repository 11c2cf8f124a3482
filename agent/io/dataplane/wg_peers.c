/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the peers of the WireGuard devices, and their allowed prefixes, as the ways want them.
 *
 * A mention names an entry that may differ. It comes from a change of a way; in an audit, from the
 * dump and from every way. The first mention of an entry says what the kernel has, and the ways say
 * what it should have. The differences wait in a queue, and each pass sends one message of it:
 * 10,000 new peers take a second, and pods are added meanwhile. A route may so come before its
 * peer. The device drops such packets.
 */
#include "io/dataplane/private.h"

#include <stdlib.h>

#include "base/vec.h"

enum { KEEPALIVE_S = 25 }; /* shorter than the memory of common NATs */

/* Before Linux 6.16 a prefix goes only with all others of its peer, which loses packets. So it is
 * moved to this peer, which is removed. */
static const struct wg_pk bin = { "weft: prefixes on their way out" };

struct kernel_mention {
	struct wg_entry entry;
	uint32_t hop; /* of its way; 0: it comes from the dump */
	uint32_t order;
	bool had;
};

static void add_mention(struct kernel_wg_device *device, struct kernel_mention mention)
{
	mention.order = (uint32_t)device->n_mentions;
	device->mentions = vec_reserve(device->mentions, &device->cap_mentions,
				       device->n_mentions + 1, sizeof(mention));
	device->mentions[device->n_mentions++] = mention;
}

static void forget_mentions(void *arg)
{
	struct kernel_wg_device *device = arg;

	free(device->mentions);
	device->mentions = NULL;
	device->n_mentions = device->cap_mentions = 0;
}

static void forget_queue(struct kernel_wg_device *device)
{
	free(device->queue);
	device->queue = NULL;
	device->n_queued = device->cap_queued = device->n_sent = 0;
}

void kernel_wg_forget_peers(struct kernel_wg_device *device)
{
	forget_mentions(device);
	forget_queue(device);
	device->refused_peers = false;
}

/* ---- what a way wants */

static bool is_peer(const struct want_way *way, size_t which)
{
	return way->dst.len && way->wg[which].port;
}

static struct wg_entry peer_of(const struct want_way *way, size_t which)
{
	return (struct wg_entry){ .pk = way->wg[which].pk,
				  .dst = way->dst,
				  .port = way->wg[which].port,
				  .keepalive_s = way->keepalive ? KEEPALIVE_S : 0 };
}

static struct ip_prefix prefix_of(const struct kernel *kernel, struct prefix run, bool six)
{
	return six ? ip6_of_blocks(kernel->want.prefix6, kernel->want.range, run)
		   : ip_prefix_from4(run);
}

static void mention_way(struct kernel *kernel, size_t which, const struct want_way *way, bool had)
{
	struct kernel_wg_device *device = &kernel->wg.devices[which];
	struct kernel_mention mention = { peer_of(way, which), way->hop, .had = had };

	if (!is_peer(way, which))
		return;
	if (way->run.len)
		mention.entry.allowed = prefix_of(kernel, way->run, false);
	add_mention(device, mention);
	if (!way->run.len || !kernel_wants_ipv6(kernel))
		return;
	mention.entry.allowed = prefix_of(kernel, way->run, true);
	add_mention(device, mention);
}

void kernel_wg_note_ways(struct kernel *kernel, size_t n, const struct way_change *changes)
{
	for (size_t which = 0; which < WG_DEVICES; which++)
		for (size_t i = 0; i < n && kernel->wg.devices[which].up; i++)
			mention_way(kernel, which, &changes[i].way, changes[i].before);
}

/* ---- the difference */

struct comparison {
	struct kernel_pass *pass;
	size_t which;
	bool judging; /* a difference is the work of another program */
	bool greets;  /* peers may hold sessions that this device has lost */
	uint32_t drifted;
	size_t n_removals, cap_removals;
	struct wg_entry *removals;
	bool fills_bin;
};

static int compare_prefixes(const struct ip_prefix *a, const struct ip_prefix *b)
{
	return a->len != b->len         ? a->len - b->len
	       : a->ip.len != b->ip.len ? a->ip.len - b->ip.len
					: ip_cmp(&a->ip, &b->ip);
}

static bool has_key(const struct wg_entry *entry, const struct wg_pk *pk)
{
	return memcmp(&entry->pk, pk, sizeof(*pk)) == 0;
}

/* A peer comes before its prefixes. */
static int compare_mentions(const void *a, const void *b)
{
	const struct kernel_mention *x = a, *y = b;
	int result = memcmp(&x->entry.pk, &y->entry.pk, sizeof(x->entry.pk));

	if (result == 0)
		result = compare_prefixes(&x->entry.allowed, &y->entry.allowed);
	return result ? result : (int)x->order - (int)y->order;
}

static void queue_entry(struct comparison *c, struct wg_entry entry)
{
	struct kernel_wg_device *device = &c->pass->kernel->wg.devices[c->which];

	device->queue = vec_reserve(device->queue, &device->cap_queued, device->n_queued + 1,
				    sizeof(entry));
	device->queue[device->n_queued++] = entry;
}

static void add_removal(struct comparison *c, struct wg_entry entry)
{
	c->removals = vec_reserve(c->removals, &c->cap_removals, c->n_removals + 1, sizeof(entry));
	c->removals[c->n_removals++] = entry;
}

enum claim { UNCLAIMED, CLAIMED, CLAIMED_BY_OTHER, SPARED };

/* A prefix of a peer that is not heard of stays as long as that peer's routes do. */
static enum claim claim_on(const struct comparison *c, const struct wg_entry *entry)
{
	const struct kernel *kernel = c->pass->kernel;
	const struct want_ways *ways = &kernel->want.ways;
	struct prefix blocks = kernel_dst4(kernel, &(struct rtnl_route){ .dst = entry->allowed });
	struct ip_prefix wanted;
	struct want_way way;

	if (!blocks.len || !ways->run_of(ways->ways, blocks.ip, &way))
		return UNCLAIMED;
	if (!way.dst.len)
		return blocks.len >= way.run.len &&
				       bitmap_test(&kernel->spared, way.hop & UINT16_MAX)
			       ? SPARED
			       : UNCLAIMED;
	wanted = prefix_of(kernel, way.run, entry->allowed.ip.len == 16);
	if (!is_peer(&way, c->which) || compare_prefixes(&wanted, &entry->allowed) != 0)
		return UNCLAIMED;
	return has_key(entry, &way.wg[c->which].pk) ? CLAIMED : CLAIMED_BY_OTHER;
}

/* The way that wants this key. */
static bool find_owner(const struct comparison *c, size_t n, const struct kernel_mention *of_key,
		       struct want_way *ret)
{
	const struct want_ways *ways = &c->pass->kernel->want.ways;

	for (size_t i = 0; i < n; i++)
		if (ways->by_hop(ways->ways, of_key[i].hop, ret) && is_peer(ret, c->which) &&
		    has_key(&of_key->entry, &ret->wg[c->which].pk))
			return true;
	return false;
}

/* The kernel follows a peer to the address and port that it sends from. That is no drift, and
 * behind NAT it is needed. Returns true for any other difference. */
static bool compare_peer(struct comparison *c, const struct kernel_mention *first,
			 const struct want_way *way)
{
	const struct wg_entry *have = &first->entry;
	struct wg_entry want = peer_of(way, c->which);
	bool differs = !first->had || have->preshared || have->keepalive_s != want.keepalive_s;
	bool moved = !ip_eq(&have->dst, &want.dst) || have->port != want.port;

	want.greet = !first->had && c->greets && way->lane == LANE_WG + c->which;
	if (differs || (moved && !(c->judging && way->keepalive)))
		queue_entry(c, want);
	return differs;
}

/* All mentions of one key. Returns true if the kernel differs. */
static bool compare_key(struct comparison *c, size_t n, const struct kernel_mention *of_key)
{
	bool may_remove = c->pass->kernel->want.peers_known, differs = false, spared = false;
	struct want_way way;
	bool wanted = find_owner(c, n, of_key, &way);

	for (size_t i = 0; !wanted && i < n; i++)
		spared |= of_key[i].hop == 0 && claim_on(c, &of_key[i].entry) == SPARED;
	if (!wanted && !spared) {
		if (may_remove && of_key->had)
			add_removal(c, (struct wg_entry){ of_key->entry.pk, .remove = true });
		return may_remove;
	}
	if (wanted && !of_key->entry.allowed.ip.len)
		differs = compare_peer(c, of_key, &way);
	for (size_t i = 1; i < n; i++) {
		const struct wg_entry *entry = &of_key[i].entry;
		enum claim claim;

		if (compare_prefixes(&entry->allowed, &of_key[i - 1].entry.allowed) == 0)
			continue;
		claim = claim_on(c, entry);
		if (!of_key[i].had && claim == CLAIMED) {
			queue_entry(c, *entry);
			differs = true;
		} else if (of_key[i].had && may_remove &&
			   (claim == UNCLAIMED || (claim == SPARED && wanted))) {
			add_removal(c, (struct wg_entry){ bin, entry->allowed });
			differs = c->fills_bin = true;
		}
	}
	return differs;
}

/* Removals come last: a new owner takes its prefixes over before the old one goes. */
static void compare_mentioned(struct comparison *c)
{
	struct kernel_wg_device *device = &c->pass->kernel->wg.devices[c->which];
	const struct kernel_mention *all = device->mentions;

	if (device->n_mentions == 0)
		return;
	qsort(device->mentions, device->n_mentions, sizeof(*all), compare_mentions);
	for (size_t from = 0, to = 0; from < device->n_mentions; from = to) {
		while (to < device->n_mentions && has_key(&all[to].entry, &all[from].entry.pk))
			to++;
		c->drifted += compare_key(c, to - from, &all[from]);
	}
	if (c->fills_bin)
		add_removal(c, (struct wg_entry){ bin, .remove = true });
	for (size_t i = 0; i < c->n_removals; i++)
		queue_entry(c, c->removals[i]);
	free(c->removals);
	forget_mentions(device);
}

/* ---- passes */

static void take_entry(void *device, const struct wg_entry *entry)
{
	add_mention(device, (struct kernel_mention){ *entry, .had = true });
}

int kernel_wg_read(struct kernel *kernel, size_t which, struct wg_device *ret, struct err *err)
{
	struct kernel_wg_device *device = &kernel->wg.devices[which];

	device->was_settled = device->up && kernel->is_known && kernel->failed == 0 &&
			      !kernel->spared_changed && device->n_mentions == 0 &&
			      device->n_queued == 0;
	kernel_wg_forget_peers(device);
	return wg_read(&kernel->wg.socket, device->ifindex, ret, take_entry, forget_mentions,
		       device, err);
}

void kernel_wg_audit_peers(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	const struct want_ways *ways = &kernel->want.ways;
	struct want_way way;

	for (size_t which = 0; which < WG_DEVICES; which++) {
		struct kernel_wg_device *device = &kernel->wg.devices[which];
		struct comparison c = { pass, which, device->was_settled && !device->is_new,
					device->was_settled || device->is_new };

		if (!device->up)
			continue;
		for (size_t cursor = 0; ways->next(ways->ways, &cursor, &way);)
			mention_way(kernel, which, &way, false);
		compare_mentioned(&c);
		if (!c.judging || c.drifted == 0)
			continue;
		pass->repaired[DRIFT_TUNNEL] += c.drifted;
		log_line(kernel->log, LOG_WARN,
			 "%u peer%s of %s changed by another program -> restored", c.drifted,
			 c.drifted == 1 ? "" : "s", kernel_wg_name(which));
	}
}

bool kernel_wg_drain(struct kernel_pass *pass, size_t which)
{
	struct kernel *kernel = pass->kernel;
	struct kernel_wg_device *device = &kernel->wg.devices[which];
	struct err err = { 0 };

	if (wg_connect(&kernel->wg.socket, &err) == 0)
		(void)kernel_wg_read(kernel, which, &(struct wg_device){ 0 }, &err);
	for (size_t i = 0; i < device->n_mentions; i++) {
		const struct wg_entry *entry = &device->mentions[i].entry;

		if (!entry->allowed.ip.len)
			queue_entry(&(struct comparison){ pass, which },
				    (struct wg_entry){ entry->pk, .remove = true });
	}
	forget_mentions(device);
	return device->n_queued > 0;
}

void kernel_wg_send_peers(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;

	for (size_t which = 0; which < WG_DEVICES; which++) {
		struct kernel_wg_device *device = &kernel->wg.devices[which];
		struct err err = { 0 };
		size_t n;

		compare_mentioned(&(struct comparison){ pass, which });
		if (device->n_queued == 0)
			continue;
		kernel->sent++;
		if (wg_write_peers(&kernel->wg.socket, device->ifindex,
				   device->n_queued - device->n_sent,
				   device->queue + device->n_sent, &n, &err) < 0) {
			device->refused_peers = true;
			err_wrap(&err, "%s", kernel_wg_name(which));
			kernel_fail(pass, &err);
		}
		device->n_sent += n;
		if (device->n_sent < device->n_queued && err.code == 0)
			continue;
		forget_queue(device);
		pass->again |= !device->up; /* it is drained */
	}
}

bool kernel_wg_is_behind(const struct kernel *kernel)
{
	return kernel->wg.devices[0].n_queued > 0 || kernel->wg.devices[1].n_queued > 0;
}
