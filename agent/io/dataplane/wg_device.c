/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes, repairs and removes the two WireGuard devices, in audits. A device that cannot be made is
 * a state with a name and a cure, not a failure of the pass: the core decides what that means for
 * each peer. A node without encryption opens no socket here, and never asks for the module.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <linux/if.h>
#include <linux/if_link.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/vec.h"

static const struct rtnl_link *find_device(const struct kernel_have *have, size_t which)
{
	const struct rtnl_link *link = kernel_link_named(have, kernel_wg_name(which));

	return link && rtnl_lane_of(link) != LANE_TUNNEL ? link : NULL;
}

void kernel_wg_find(struct kernel_pass *pass)
{
	for (size_t which = 0; which < WG_DEVICES; which++) {
		struct kernel_wg_device *device = &pass->kernel->wg.devices[which];
		const struct rtnl_link *link = find_device(&pass->have, which);
		bool has_ipv6 = link && link->ipv6_is_on;

		/* Its routes went with it. */
		if (device->up &&
		    (!link || !(link->flags & IFF_UP) || has_ipv6 != device->has_ipv6))
			pass->judging = false;
		if (device->ifindex != 0 && !link)
			device->lost = device->ifindex;
		device->ifindex = link ? link->ifindex : 0;
		device->has_ipv6 = has_ipv6;
	}
}

void kernel_wg_note_want(struct kernel *kernel, const struct forward *forward)
{
	for (size_t which = 0; which < WG_DEVICES; which++) {
		const struct want_wg_device *was = &kernel->want.wg[which],
					    *is = &forward->wg[which];

		if (was->wanted == is->wanted &&
		    (!is->wanted ||
		     (was->port == is->port && was->mtu == is->mtu &&
		      memcmp(was->secret_key, is->secret_key, sizeof(is->secret_key)) == 0)))
			continue;
		kernel->wg.devices[which].is_rewanted = true;
		kernel->is_known = false;
		kernel_owe(kernel, KERNEL_DUE_NODE);
	}
	if (kernel->wg.in_use) /* the core waits for the report of this serial */
		kernel_owe(kernel, KERNEL_DUE_CHANGES);
}

void kernel_wg_note_move(struct kernel *kernel, struct prefix run)
{
	struct conntrack_moves *moves = &kernel->wg.moves;

	moves->runs = vec_reserve(moves->runs, &moves->cap, moves->n + 1, sizeof(*moves->runs));
	moves->runs[moves->n++] = run;
}

void kernel_wg_note_route(struct kernel *kernel, const struct rtnl_route *route)
{
	if (route->oif != 0 && route->dst.ip.len == 4 &&
	    (route->oif == kernel_lane_index(kernel, LANE_WG) ||
	     route->oif == kernel_lane_index(kernel, LANE_DETOUR)))
		kernel_wg_note_move(kernel,
				    (struct prefix){ ip_to4(&route->dst.ip), route->dst.len });
}

bool kernel_has_moves(const struct kernel *kernel)
{
	return kernel->wg.moves.n > 0;
}

static int compare_runs(const void *left, const void *right)
{
	const struct prefix *a = left, *b = right;

	return a->ip != b->ip ? (a->ip > b->ip) - (a->ip < b->ip) : a->len - b->len;
}

void kernel_take_moves(struct kernel *kernel, struct conntrack_moves *ret)
{
	size_t kept = 0;

	*ret = kernel->wg.moves;
	kernel->wg.moves = (struct conntrack_moves){ 0 };
	if (ret->n == 0)
		return;
	ret->range = kernel->want.range;
	ret->prefix6 = kernel->want.prefix6;
	qsort(ret->runs, ret->n, sizeof(*ret->runs), compare_runs);
	/* A run of one pass may lie within that of another. */
	for (size_t i = 1; i < ret->n; i++)
		if (!prefix_has(ret->runs[kept], ret->runs[i].ip))
			ret->runs[++kept] = ret->runs[i];
	ret->n = kept + 1;
}

/* Without an underlay a device stays as it is, like the tunnel. */
static uint32_t wanted_mtu(const struct kernel *kernel, size_t which, const struct rtnl_link *link)
{
	return kernel->want.have_tunnel ? kernel->want.wg[which].mtu : link->mtu;
}

bool kernel_wg_is_drift(const struct kernel *kernel, const struct rtnl_link *link, bool gone)
{
	for (size_t which = 0; which < WG_DEVICES; which++) {
		const struct kernel_wg_device *device = &kernel->wg.devices[which];
		const struct want_wg_device *want = &kernel->want.wg[which];
		bool named = strcmp(link->name, kernel_wg_name(which)) == 0;

		if (want->wanted && (named || link->ifindex == device->ifindex) &&
		    (gone || !named || link->ifindex != device->ifindex || link->master != 0 ||
		     link->mtu != wanted_mtu(kernel, which, link) ||
		     !(link->flags & IFF_UP) == device->up))
			return true;
	}
	return false;
}

/* ---- one device. Each step needs the one before it, so each is sent alone. */

struct repair {
	struct kernel_pass *pass;
	size_t which;
	const char *name;
	const struct want_wg_device *want;
	struct kernel_wg_device *device;
	struct netlink_batch batch;
	const char *changed; /* the first difference, or NULL */
	struct err err;
};

static struct nlmsghdr *put_link(struct repair *r, uint16_t type, uint32_t ifindex, uint32_t up)
{
	return rtnl_put_link(&r->batch, type, ifindex, r->name, up, up, netlink_name_text, r->name);
}

static int send_change(struct repair *r, const char *what)
{
	r->pass->kernel->sent++;
	r->changed = r->changed ? r->changed : what;
	return r->batch.n > 0 ? netlink_batch_run(&r->batch, &r->err) : 0;
}

static void take_link(void *arg, const struct nlmsghdr *message)
{
	(void)rtnl_read_link(message, arg);
}

/* It is made down: it would listen at a random port, and get an IPv6 address. */
static int create_link(struct repair *r, struct rtnl_link *ret)
{
	const struct rtnl_link *renamed = kernel_link_indexed(&r->pass->have, r->device->lost);
	uint32_t buffer[16] = { 0 };
	struct nlmsghdr *message;
	struct nlattr *info;

	if (renamed && strcmp(renamed->kind, "wireguard") == 0) /* it holds our key and port */
		put_link(r, RTM_DELLINK, renamed->ifindex, 0);
	message = put_link(r, RTM_NEWLINK, 0, 0);
	message->nlmsg_flags |= NLM_F_CREATE | NLM_F_EXCL;
	netlink_batch_explain(&r->batch, EEXIST, "a link of another kind has this name");
	info = mnl_attr_nest_start(message, IFLA_LINKINFO);
	mnl_attr_put_strz(message, IFLA_INFO_KIND, "wireguard");
	mnl_attr_nest_end(message, info);
	if (send_change(r, "link") < 0)
		return -r->err.code;
	r->device->is_new = true;
	message = netlink_request(buffer, RTM_GETLINK, sizeof(struct ifinfomsg));
	mnl_attr_put_strz(message, IFLA_IFNAME, r->name);
	return netlink_ask(r->batch.nl, message, take_link, ret, &r->err);
}

static int repair_link(struct repair *r, const struct rtnl_link *link)
{
	uint32_t mtu = wanted_mtu(r->pass->kernel, r->which, link);

	if (link->mtu != mtu || link->master != 0) {
		struct nlmsghdr *message = put_link(r, RTM_SETLINK, link->ifindex, 0);

		mnl_attr_put_u32(message, IFLA_MTU, mtu);
		mnl_attr_put_u32(message, IFLA_MASTER, 0);
		if (send_change(r, link->master ? "master" : "MTU") < 0)
			return -r->err.code;
	} else if (!kernel_tunnel_settings_differ(link)) {
		return 0;
	}
	kernel_put_tunnel_settings(put_link(r, RTM_SETLINK, link->ifindex, 0), mtu);
	return send_change(r, "forwarding or source check");
}

/* The key comes before the peers, or the kernel would compute each peer's secret twice. */
static int repair_device(struct repair *r)
{
	struct kernel *kernel = r->pass->kernel;
	const struct rtnl_link *found = find_device(&r->pass->have, r->which);
	struct rtnl_link link = found ? *found : (struct rtnl_link){ 0 };
	struct wg_device have;

	if (!found && create_link(r, &link) < 0)
		return -r->err.code;
	r->device->ifindex = link.ifindex;
	if (repair_link(r, &link) < 0 || wg_connect(&kernel->wg.socket, &r->err) < 0 ||
	    kernel_wg_read(kernel, r->which, &have, &r->err) < 0)
		return -r->err.code;
	if (!wg_device_is(&have, r->want)) {
		(void)send_change(r, "key or port");
		if (wg_write_device(&kernel->wg.socket, link.ifindex, r->want, &r->err) < 0)
			return -r->err.code;
	}
	if (link.flags & IFF_UP)
		return 0;
	put_link(r, RTM_SETLINK, link.ifindex, IFF_UP);
	return send_change(r, "state 'up'");
}

static void name_trouble(const struct repair *r)
{
	struct kernel_wg *wg = &r->pass->kernel->wg;
	char words[LOG_WORDS_MAX];

	if (r->err.code == EOPNOTSUPP && r->device->ifindex == 0) {
		wg->trouble = WG_NO_MODULE;
		snprintf(wg->no_wg, sizeof(wg->no_wg),
			 "the kernel has no WireGuard" HINT_RUN "modprobe wireguard'");
	} else if (r->err.code == EADDRINUSE) {
		wg->trouble = WG_PORT_TAKEN;
		snprintf(wg->no_wg, sizeof(wg->no_wg),
			 "%s cannot use UDP port %u, which another program has: stop the one that "
			 "'ss -ulpn sport = %u' shows",
			 r->name, r->want->port, r->want->port);
	} else {
		wg->trouble = WG_REFUSED;
		snprintf(wg->no_wg, sizeof(wg->no_wg), "%.150s" HINT_RUN "ip link del %s'",
			 log_words(words, &r->err), r->name);
	}
}

static void report_change(const struct repair *r)
{
	struct kernel_pass *pass = r->pass;
	struct log *log = pass->kernel->log;

	pass->judging = false;
	if (!r->device->up || r->device->is_rewanted) {
		if (!r->device->up)
			log_line(log, LOG_INFO,
				 "WireGuard device %s is needed -> up at UDP port %u", r->name,
				 r->want->port);
		*(r->device->is_new ? &pass->added : &pass->changed) += 1;
		return;
	}
	pass->repaired[DRIFT_TUNNEL]++;
	if (r->device->is_new)
		log_line(log, LOG_WARN, "%s deleted by another program -> recreated", r->name);
	else
		log_line(log, LOG_WARN, "%s of %s changed by another program -> restored",
			 r->changed, r->name);
}

bool kernel_wg_repair(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	char was[sizeof(kernel->wg.no_wg)];
	bool changed = false;

	memcpy(was, kernel->wg.no_wg, sizeof(was));
	kernel->wg.trouble = WG_NO_TROUBLE;
	kernel->wg.no_wg[0] = '\0';
	for (size_t which = WG_DEVICES; which-- > 0;) { /* the first one's trouble is told */
		struct repair r = { pass, which, kernel_wg_name(which), &kernel->want.wg[which],
				    &kernel->wg.devices[which] };
		bool wanted = r.want->wanted &&
			      (kernel->want.have_tunnel || r.device->ifindex != 0);

		r.device->is_new = false;
		netlink_batch_init(&r.batch, &kernel->route);
		if (wanted && repair_device(&r) < 0)
			name_trouble(&r);
		else if (r.changed)
			report_change(&r);
		netlink_batch_done(&r.batch);
		pass->wanted += wanted;
		changed |= r.device->up != (wanted && r.err.code == 0);
		r.device->up = wanted && r.err.code == 0;
		r.device->is_rewanted = false;
		if (!r.device->up)
			kernel_wg_forget_peers(r.device);
		changed |= r.changed && r.device->ifindex != 0;
	}
	if (kernel->wg.trouble && strcmp(was, kernel->wg.no_wg) != 0)
		log_line(kernel->log, LOG_WARN, "%s -> retrying at each check", kernel->wg.no_wg);
	return changed;
}

void kernel_wg_remove_unwanted(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;

	for (size_t which = 0; which < WG_DEVICES; which++) {
		struct kernel_wg_device *device = &kernel->wg.devices[which];
		const char *name = kernel_wg_name(which);

		if (kernel->want.wg[which].wanted || device->ifindex == 0 ||
		    !kernel->want.peers_known || pass->have.spares_wg[which] ||
		    kernel_wg_drain(pass, which))
			continue;
		log_line(kernel->log, LOG_INFO, "WireGuard device %s is not needed -> removed",
			 name);
		kernel_send_if_full(pass);
		rtnl_put_link(&pass->batch, RTM_DELLINK, device->ifindex, NULL, 0, 0,
			      netlink_name_text, name);
		netlink_batch_forgive(&pass->batch, ENODEV);
		device->ifindex = 0;
		pass->removed++;
		pass->again = true; /* for the table */
	}
}

/* The peers of which the kernel has refused a route or an entry. False: there are too many. */
static bool list_refused(const struct kernel *kernel, uint32_t ret[static REFUSED_HOPS_MAX])
{
	struct want_way way;

	for (size_t i = 0; i < kernel->refused.n; i++) {
		size_t at = 0;

		if (!kernel_way_of(kernel, &kernel->refused.items[i], &way))
			continue;
		while (at < REFUSED_HOPS_MAX && ret[at] != 0 && ret[at] != way.hop)
			at++;
		if (at == REFUSED_HOPS_MAX)
			return false;
		ret[at] = way.hop;
	}
	return true;
}

/* The table and a message of peers fail as a whole, so they hold up all pairs. */
void kernel_wg_confirm(const struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	struct kernel_wg *wg = &kernel->wg;
	uint32_t hops[REFUSED_HOPS_MAX] = { 0 };

	if (!kernel->is_known || kernel_wg_is_behind(kernel) || pass->table.code != 0 ||
	    wg->devices[0].refused_peers || wg->devices[1].refused_peers ||
	    !list_refused(kernel, hops))
		return;
	wg->serial = kernel->want.serial;
	memcpy(wg->refused_hops, hops, sizeof(hops));
}

void kernel_wg_report(const struct kernel *kernel, struct kernel_report *ret)
{
	for (size_t which = 0; which < WG_DEVICES; which++)
		ret->wg_up[which] = kernel->wg.devices[which].up;
	ret->serial = kernel->wg.serial;
	memcpy(ret->refused_hops, kernel->wg.refused_hops, sizeof(ret->refused_hops));
	ret->wg_trouble = kernel->wg.trouble;
	memcpy(ret->no_wg, kernel->wg.no_wg, sizeof(ret->no_wg));
}
