/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes all of Weft's objects from the kernel, for `weftd --reset`.
 *
 * "The table" is the nftables table inet weft.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "base/array.h"
#include "io/dataplane/dataplane.h"

#include <errno.h>
#include <linux/netfilter.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "io/access/access.h"
#include "io/dataplane/private.h"
#include "io/firewall/firewall.h"
#include "io/nft/nft.h"
#include "io/ruleset/ruleset.h"
#include "io/trace/trace.h"
#include "log/log.h"
#include "weft/net.h"

/* The tunnel devices to remove. This version never creates weft-vx6, but we include the name in
 * case a later version has run on this node and created it. */
static const char *const tunnels[] = { "weft-vx", "weft-vx6", WEFT_WG_NAME };

enum { TUNNELS = ARRAY_SIZE(tunnels), PARTS_MAX = 600 };

/* How many of Weft's kernel objects were found or removed, for the summary in the log. */
struct counts {
	uint32_t pods, ifbs, routes;
	bool tunnel[TUNNELS];
	bool table;
};

struct reset {
	struct log *log;
	struct dataplane_reset *ret;
	struct netlink route, filter;
	struct dataplane_have have;
};

/* ---- composing log messages */

/* Appends an item to a comma-separated list. */
static void add_part(char list[static PARTS_MAX], const char *format, ...)
	__attribute__((format(printf, 2, 3)));

static void add_part(char list[static PARTS_MAX], const char *format, ...)
{
	size_t len = strlen(list);
	va_list args;

	if (len > 0 && len < PARTS_MAX - 3)
		len += (size_t)snprintf(list + len, PARTS_MAX - len, ", ");
	va_start(args, format);
	vsnprintf(list + len, PARTS_MAX - len, format, args);
	va_end(args);
}

static const char *describe_counts(char list[static PARTS_MAX], const struct counts *counts)
{
	list[0] = '\0';
	if (counts->pods > 0)
		add_part(list, "%u pod%s", counts->pods,
			 counts->pods == 1 ? "'s interface" : "s' interfaces");
	if (counts->ifbs > 0)
		add_part(list, "%u ifb link%s", counts->ifbs, plural(counts->ifbs));
	for (size_t i = 0; i < TUNNELS; i++)
		if (counts->tunnel[i])
			add_part(list, "tunnel %s", tunnels[i]);
	if (counts->routes > 0)
		add_part(list, "%u route%s", counts->routes, plural(counts->routes));
	if (counts->table)
		add_part(list, "nftables table inet weft");
	return list;
}

static void log_failure(struct reset *reset, const char *what, const struct err *err)
{
	char reason[LOG_ERROR_TEXT_MAX];
	bool not_allowed = err->code == EPERM || err->code == EACCES;

	reset->ret->failed = true;
	log_line(reset->log, LOG_ERR, "%s: %s -> %s", what, log_error_text(reason, err),
		 not_allowed ? "run the reset again with CAP_NET_ADMIN in the host's network"
			     : "run the reset again");
}

static void name_route(const void *object, char *text, size_t size)
{
	const struct rtnl_route *route = object;

	snprintf(text, size, "route to %s/%u",
		 text_ip(TEXT_BUF(IP), route->dst.ip.b, route->dst.ip.len), route->dst.len);
}

/* ---- removing links and routes */

static bool has_route(const struct dataplane_have *have, uint32_t ifindex)
{
	for (size_t i = 0; i < have->state.n; i++)
		if (have->state.items[i].kind == DATAPLANE_ROUTES &&
		    have->state.items[i].route.oif == ifindex)
			return true;
	return false;
}

/* Returns true if the link is a host veth. Going by the name alone, we could delete another
 * program's link that happens to be named like ours. We therefore also require the link alias that
 * Weft sets or, in case the alias was lost, one of our routes. */
static bool is_pods(const struct dataplane_have *have, const struct rtnl_link *link)
{
	/* Weft's aliases have the form "container id/interface name". */
	const char *slash = strrchr(link->alias, '/');
	bool has_alias = slash && slash > link->alias && slash[1];

	return rtnl_is_host_veth(link->name) && strcmp(link->kind, "veth") == 0 &&
	       (has_alias || has_route(have, link->ifindex));
}

static bool *tunnel_of(struct counts *counts, const struct rtnl_link *link)
{
	for (size_t i = 0; i < TUNNELS; i++)
		if (strcmp(link->name, tunnels[i]) == 0 &&
		    strcmp(link->kind, strstr(link->name, "-vx") ? "vxlan" : "wireguard") == 0)
			return &counts->tunnel[i];
	return NULL;
}

/* Counts Weft's links and routes. Unless `batch` is NULL, also adds requests to delete them. */
static struct counts count_objects(const struct dataplane_have *have, struct netlink_batch *batch)
{
	struct counts counts = { 0 };

	for (size_t i = 0; i < have->links.n; i++) {
		const struct rtnl_link *link = &have->links.items[i];
		bool *tunnel = tunnel_of(&counts, link);
		bool pods = is_pods(have, link);
		bool ifb = bandwidth_is_ifb(link, (char[IFNAME_LEN_MAX + 1]){ 0 });

		if (tunnel)
			*tunnel = true;
		counts.pods += pods;
		counts.ifbs += ifb;
		if (batch && (tunnel || pods || ifb || mirror_has_link(link))) {
			rtnl_put_link(batch, RTM_DELLINK, link->ifindex, NULL, 0, 0, link->name);
			netlink_batch_tolerate(batch, ENODEV); /* the pod may be gone already */
		}
	}
	for (size_t i = 0; i < have->state.n; i++) {
		const struct dataplane_item *item = &have->state.items[i];

		counts.routes += item->kind == DATAPLANE_ROUTES;
		if (batch && item->kind == DATAPLANE_NEIGHS && item->neigh.protocol) {
			rtnl_put_neigh(batch, RTM_DELNEIGH, &item->neigh, netlink_name_text,
				       "the neighbour of a native route");
		} else if (batch && item->kind == DATAPLANE_ROUTES) {
			rtnl_put_route(batch, RTM_DELROUTE, 0, &item->route, name_route,
				       &item->route);
			/* The links are deleted earlier in this batch, and the kernel deletes their
			 * routes with them. A missing route is therefore not an error. */
			netlink_batch_tolerate(batch, ESRCH);
		}
	}
	return counts;
}

static int read_kernel(struct reset *reset, struct err *err)
{
	int result = dump_links(&reset->route, tunnels[0], &reset->have, err);

	return result < 0 ? result : dump_state(&reset->route, &reset->have, err);
}

/* Removes the WireGuard device's peers, because the kernel deletes a device without peers much
 * faster. This only saves time, so failures are ignored. */
static void empty_wireguard(const struct dataplane_have *have)
{
	struct wg_socket wg = { NETLINK_CLOSED };

	for (size_t i = 0; i < have->links.n; i++)
		if (rtnl_transport_of(&have->links.items[i]) != TRANSPORT_TUNNEL &&
		    wg_connect(&wg, &(struct err){ 0 }) == 0)
			(void)wg_remove_peers(&wg, have->links.items[i].ifindex,
					      &(struct err){ 0 });
	netlink_close(&wg.nl);
}

/* Deletes Weft's links and routes, and then lists them again to see what is left. Unlike the
 * replies to our requests, this also reveals objects that were recreated in the meantime. */
static void remove_links_and_routes(struct reset *reset, struct counts *removed)
{
	struct err refused = { 0 }, err = { 0 };
	struct netlink_batch batch = { .nl = &reset->route };
	struct counts left;
	char list[PARTS_MAX];

	if (read_kernel(reset, &err) < 0) {
		log_failure(reset, "the host's links and routes", &err);
		return;
	}
	empty_wireguard(&reset->have);
	*removed = count_objects(&reset->have, &batch);
	reset->ret->found = describe_counts(list, removed)[0] != '\0';
	(void)netlink_batch_finish(&batch, &refused);
	if (read_kernel(reset, &err) < 0) {
		log_failure(reset, "the host's links and routes after the removal", &err);
		return;
	}
	left = count_objects(&reset->have, NULL);
	for (size_t i = 0; i < TUNNELS; i++)
		removed->tunnel[i] = removed->tunnel[i] && !left.tunnel[i];
	removed->pods -= left.pods < removed->pods ? left.pods : removed->pods;
	removed->ifbs -= left.ifbs < removed->ifbs ? left.ifbs : removed->ifbs;
	removed->routes -= left.routes < removed->routes ? left.routes : removed->routes;
	if (!describe_counts(list, &left)[0])
		return;
	if (refused.code == 0)
		err_set(&refused, EBUSY, "they came back after their removal");
	log_failure(reset, list, &refused);
}

/* Warns about links that are named like a pod's veth, but have neither our alias nor our routes.
 * They may belong to another program, so the reset leaves them in place. */
static void log_foreign_links(const struct reset *reset)
{
	char list[PARTS_MAX] = "";

	for (size_t i = 0; i < reset->have.links.n; i++) {
		const struct rtnl_link *link = &reset->have.links.items[i];

		if (rtnl_is_host_veth(link->name) && !is_pods(&reset->have, link))
			add_part(list, "%s", link->name);
	}
	if (list[0])
		log_line(reset->log, LOG_WARN,
			 "%s: named like a pod's interface, but without Weft's alias and route -> "
			 "not Weft's, not removed",
			 list);
}

/* ---- switching IP forwarding off again */

static void note_opened(void *arg, const uint8_t *key)
{
	if (key)
		ruleset_keys_set(arg, key, NFT_KEY_PRESENT);
}

/* Adds messages that switch forwarding off on the devices where Weft has switched it on, and writes
 * their names to `list`. */
static int put_forwarding_off(struct reset *reset, struct netlink_batch *batch,
			      char list[static PARTS_MAX], struct err *err)
{
	static const struct rtnl_setting off = { IPV4_DEVCONF_FORWARDING, 0 };
	struct ruleset_keys names;
	int result;

	list[0] = '\0';
	/* The agent records these devices in an nftables set. Each element holds the device name
	 * twice, so we use a key length that keeps only the first copy. */
	ruleset_keys_init(&names, IFNAME_LEN_MAX + 1);
	result = ruleset_read_elements(&reset->filter, &nft_sets[NFT_FORWARDING_ENABLED],
				       note_opened, &names, err);
	for (size_t i = 0; i < reset->have.links.n; i++) {
		const struct rtnl_link *link = &reset->have.links.items[i];

		if (!ruleset_keys_get(&names, link->name) || !link->inet[IPV4_DEVCONF_FORWARDING])
			continue;
		rtnl_put_settings(rtnl_put_link(batch, RTM_SETLINK, link->ifindex, NULL, 0, 0,
						link->name),
				  1, &off, false);
		netlink_batch_tolerate(batch, ENODEV);
		add_part(list, "%s", link->name);
	}
	ruleset_keys_done(&names);
	return result;
}

/* Returns false on failure. The nftables table must then be kept, because it is the only record of
 * the devices that still need forwarding switched off. */
static bool switch_forwarding_off(struct reset *reset)
{
	struct netlink_batch batch = { .nl = &reset->route };
	char list[PARTS_MAX];
	struct err err = { 0 };
	uint32_t wanted = 0;
	int result = put_forwarding_off(reset, &batch, list, &err);

	if (result == 0 && list[0])
		result = host_read_ip_forward(&reset->route, &wanted, &err);
	if (result == 0 && !wanted)
		result = netlink_batch_run(&batch, &err);
	netlink_batch_done(&batch);
	if (result < 0) {
		log_failure(reset, "forwarding that Weft had switched on", &err);
		return false;
	}
	if (list[0])
		log_line(reset->log, LOG_INFO, "forwarding of %s, which Weft had switched on -> %s",
			 list,
			 wanted ? "left on, since net.ipv4.ip_forward is on"
				: "switched off again");
	return true;
}

/* ---- removing our nftables table, firewall rules and eBPF filters */

static int delete_table(struct reset *reset, uint8_t family, struct err *err)
{
	struct netlink_batch batch = nft_begin(&reset->filter, NFT_ANY_GENERATION);

	nft_put_in(&batch, NFT_MSG_DELTABLE, 0, family, NULL);
	netlink_batch_tolerate(&batch, ENOENT);
	return nft_commit(&batch, err);
}

static void remove_table(struct reset *reset, struct counts *removed)
{
	struct ruleset_items items = { 0 };
	struct err err = { 0 };
	int result = ruleset_read_items(&reset->filter, NFPROTO_INET, &items, &err);
	bool exists = ruleset_items_find(&items, NFT_ITEM_TABLE, NFT_TABLE) != NULL;

	ruleset_items_done(&items);
	if (result < 0)
		log_failure(reset, "nftables", &err);
	else if (delete_table(reset, NFPROTO_NETDEV, &err) < 0)
		log_failure(reset, "nftables table netdev weft", &err);
	if (result < 0 || !exists)
		return;
	reset->ret->found = true;
	if (!switch_forwarding_off(reset))
		log_line(reset->log, LOG_ERR,
			 "nftables table inet weft records where Weft enabled forwarding -> "
			 "kept for the next reset");
	else if (delete_table(reset, NFPROTO_INET, &err) < 0)
		log_failure(reset, "nftables table inet weft", &err);
	else
		removed->table = true;
}

static void close_firewalls(struct reset *reset)
{
	struct err err = { 0 };
	int result = firewall_reset(reset->log, &reset->filter, &err);

	if (result < 0)
		log_failure(reset, "the rules of --open-forward", &err);
	reset->ret->found = reset->ret->found || result > 0;
}

/* Removes the tc filters of the eBPF fast path. An agent that was killed leaves them on the
 * underlay interface, which is not one of the links that the reset deletes. */
static void remove_ebpf(struct reset *reset)
{
	struct err err = { 0 };
	int result = reset->ret->failed ? 0 : ebpf_sweep(&reset->route, &err);

	if (result < 0)
		log_failure(reset, "the tc filters of weft-fast", &err);
	if (result > 0)
		log_line(reset->log, LOG_INFO,
			 "weft-fast's filters -> removed; qdisc clsact stays");
	reset->ret->found = reset->ret->found || result > 0;
}

/* ---- running all steps of the reset */

void dataplane_reset(struct log *log, struct dataplane_reset *ret)
{
	struct reset reset = {
		.log = log, .ret = ret, .route = NETLINK_CLOSED, .filter = NETLINK_CLOSED
	};
	struct counts removed = { 0 };
	struct err err = { 0 };
	char list[PARTS_MAX];

	*ret = (struct dataplane_reset){ 0 };
	if (netlink_open(&reset.route, NETLINK_ROUTE, &err) < 0 ||
	    netlink_open(&reset.filter, NETLINK_NETFILTER, &err) < 0) {
		log_failure(&reset, "the kernel", &err);
	} else {
		if (access_io_reset(&reset.route, &err) < 0)
			log_failure(&reset, "clients, routes and multicast", &err);
		remove_links_and_routes(&reset, &removed);
		log_foreign_links(&reset);
		close_firewalls(&reset);
		nftrace_sweep(&reset.filter);
		remove_table(&reset, &removed);
		remove_ebpf(&reset);
	}
	ret->pods = removed.pods;
	if (describe_counts(list, &removed)[0])
		log_line(log, LOG_INFO, "%s -> removed", list);
	dataplane_have_done(&reset.have);
	netlink_close(&reset.route);
	netlink_close(&reset.filter);
}
