/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Owns the dataplane's netlink sockets, and keeps the kernel's network configuration in sync with
 * the desired state. Start reading at dataplane_pass().
 */
#include "io/dataplane/dataplane.h"

#include <errno.h>
#include <linux/if.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/array.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "io/dataplane/private.h"

/* ---- creating and freeing the dataplane */

static int open_sockets(struct dataplane *dp, struct err *err)
{
	static const int route[] = { RTNLGRP_LINK,         RTNLGRP_IPV4_NETCONF,
				     RTNLGRP_IPV6_NETCONF, RTNLGRP_IPV6_IFINFO,
				     RTNLGRP_TC,           RTNLGRP_IPV4_RULE,
				     RTNLGRP_IPV6_RULE };
	static const int filter[] = { NFNLGRP_NFTABLES };
	struct netlink *monitor = &dp->route_monitor;
	struct epoll_event readable = { .events = EPOLLIN };

	if (netlink_open(&dp->route, NETLINK_ROUTE, err) < 0 ||
	    netlink_open(&dp->filter, NETLINK_NETFILTER, err) < 0 ||
	    netlink_open(monitor, NETLINK_ROUTE, err) < 0 ||
	    netlink_subscribe(monitor, ARRAY_SIZE(route), route, err) < 0 ||
	    netlink_open(&dp->filter_monitor, NETLINK_NETFILTER, err) < 0 ||
	    netlink_subscribe(&dp->filter_monitor, 1, filter, err) < 0)
		return -err->code;
	for (size_t kind = 0; kind < DATAPLANE_KINDS; kind++) {
		const int *groups = dataplane_kinds[kind].groups;

		if (netlink_subscribe(monitor, groups[1] ? 2 : 1, groups, err) < 0)
			return -err->code;
	}
	dataplane_filter_install(dp);
	netlink_ignore(&dp->filter_monitor, dp->filter.portid);
	dp->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (dp->epoll < 0 || epoll_ctl(dp->epoll, EPOLL_CTL_ADD, monitor->fd, &readable) < 0 ||
	    epoll_ctl(dp->epoll, EPOLL_CTL_ADD, dp->filter_monitor.fd, &readable) < 0)
		return err_set(err, errno, "watch netlink sockets");
	return 0;
}

int dataplane_new(struct log *log, struct dataplane **ret, struct err *err)
{
	static const struct want_access unknown;
	struct dataplane *dp = xcalloc(1, sizeof(*dp));
	int result;

	dp->log = log;
	dp->epoll = -1;
	dp->has_foreign_routes = true;
	dp->route = dp->filter = dp->wg.socket.nl = NETLINK_CLOSED;
	dp->route_monitor = dp->filter_monitor = dp->ahead.nl = NETLINK_CLOSED;
	dp->ruleset = ruleset_new(log, &dp->filter, &dp->filter_monitor);
	dp->access_io = access_io_new(&dp->route, dp->ruleset);
	dp->access = &unknown;
	result = open_sockets(dp, err);
	if (result < 0) {
		dataplane_free(dp);
		return result;
	}
	*ret = dp;
	return 0;
}

static void drop_ahead(struct dataplane *dp)
{
	netlink_close(&dp->ahead.nl);
	dataplane_have_done(&dp->ahead.have);
}

void dataplane_free(struct dataplane *dp)
{
	if (!dp)
		return;
	if (dp->epoll >= 0)
		close(dp->epoll);
	drop_ahead(dp);
	netlink_close(&dp->route);
	netlink_close(&dp->filter);
	netlink_close(&dp->route_monitor);
	netlink_close(&dp->filter_monitor);
	netlink_close(&dp->wg.socket.nl);
	dataplane_wg_forget_peers(&dp->wg.device);
	free(dp->wg.moves.runs);
	access_io_free(dp->access_io);
	ruleset_free(dp->ruleset);
	pod_table_replace(&dp->pods, 0, NULL);
	port_mappings_done(&dp->ports.mappings);
	free(dp->ports.ips);
	free(dp->ports.found);
	dataplane_state_done(&dp->refused);
	bitmap_done(&dp->retained);
	free(dp->changes);
	free(dp->opened);
	free(dp->ends);
	free(dp->gone);
	free(dp);
}

/* ---- the desired state */

void dataplane_want(struct dataplane *dp, const struct forward *forward)
{
	const struct forward *was = &dp->want;
	bool blocks = forward->peers_only && was->n_unreachable != forward->n_unreachable;

	for (size_t i = 0; forward->peers_only && i < was->n_unreachable; i++)
		if (was->unreachable[i].ip != forward->unreachable[i].ip)
			blocks = true;
	if (blocks)
		dataplane_note_node(dp, true);
	if (!prefix_eq(was->range, forward->range))
		dp->has_foreign_routes = true; /* We have not looked inside the new range yet. */
	dataplane_wg_note_want(dp, forward);
	dataplane_want_relays(dp, &forward->relays);
	dp->want = *forward;
	dp->want.pods = NULL;
	dp->want.changes = NULL;
	dp->want.relays = (struct want_relays){ .known = forward->relays.known };
	dp->want.n_pods = dp->want.n_changes = 0;
	dp->wanting = dp->ahead.outdated = true;
	if (blocks)
		dataplane_note_node(dp, false);
	if (forward->peers_only) {
		dataplane_note_nexthops(dp, forward);
		return;
	}
	pod_table_replace(&dp->pods, forward->n_pods, forward->pods);
	dp->is_known = false;
	dataplane_schedule(dp, DATAPLANE_DUE_NODE);
}

static bool has_same_gateways(const struct want_access *a, const struct want_access *b)
{
	for (size_t i = 0; i < a->n_gateways && i < b->n_gateways; i++)
		if (!ip_prefix_eq(a->gateways[i].prefix, b->gateways[i].prefix) ||
		    a->gateways[i].state != b->gateways[i].state ||
		    a->gateways[i].ip != b->gateways[i].ip)
			return false;
	return a->n_gateways == b->n_gateways && a->nodes.is_partial == b->nodes.is_partial;
}

/* Gateways decide WireGuard's allowed IPs, and where forwarding is on, which takes an audit. A pass
 * follows in any case, because io/access commits whatever else the ruleset had pending. */
void dataplane_want_access(struct dataplane *dp, const struct want_access *want)
{
	if (!has_same_gateways(dp->access, want)) {
		dp->is_known = false;
		dataplane_schedule(dp, DATAPLANE_DUE_NODE);
	}
	dataplane_schedule(dp, DATAPLANE_DUE_CHANGES);
	dp->access = want;
	access_io_want(dp->access_io, want);
}

bool dataplane_check_access(struct dataplane *dp)
{
	return access_io_check(dp->access_io);
}

/* Adds a pod that is about to be attached. Its host veth does not exist yet, so the ifindex stays 0
 * until the kernel announces the new link. */
void dataplane_want_pod(struct dataplane *dp, const struct attach_pod *pod)
{
	struct want_pod want = attach_pod_want(pod);

	dp->ahead.outdated = true;
	pod_table_set_link(&dp->pods, pod_table_put(&dp->pods, &want), 0);
	ruleset_want_pod(dp->ruleset, pod->host_if, pod->ip, true);
}

/* Removes a pod from the desired state. We need not delete its route and neighbour entry, because
 * the kernel removes them together with the host veth. Its entries in the nftables sets would
 * remain, so we schedule a pass to remove them. */
void dataplane_forget_pod(struct dataplane *dp, const char *host_if)
{
	struct dataplane_pod *pod = pod_table_named(&dp->pods, host_if);

	if (!pod)
		return;
	ruleset_want_pod(dp->ruleset, host_if, pod->want.ip, false);
	ebpf_doubt_address(dp->ebpf, pod->want.ip);
	dataplane_schedule(dp, DATAPLANE_DUE_CHANGES);
	pod_table_remove(&dp->pods, pod);
}

enum dataplane_due dataplane_due(const struct dataplane *dp)
{
	if (!dp->wanting)
		return DATAPLANE_DUE_NOTHING;
	if (dp->pods.n_suspects > 0 && dp->due < DATAPLANE_DUE_AUDIT)
		return DATAPLANE_DUE_AUDIT;
	return dp->due == DATAPLANE_DUE_NOTHING &&
			       (ruleset_filter_is_due(dp->ruleset) || dataplane_wg_is_behind(dp))
		       ? DATAPLANE_DUE_CHANGES
		       : dp->due;
}

void dataplane_audit(struct dataplane *dp)
{
	dataplane_schedule_audit(dp);
	dataplane_filter_reset(dp);
	ruleset_audit(dp->ruleset);
}

/* ---- audits: reading the kernel's state and correcting it */

static void note_ipv6_disabled(struct dataplane *dp, const struct rtnl_link *link)
{
	if (link && link->has_inet6 && !link->ipv6_is_on)
		memcpy(dp->ipv6_disabled_on, link->name, sizeof(dp->ipv6_disabled_on));
}

/* Records which of our links have IPv6, so that we do not try to install IPv6 items on the others.
 * If a link has disable_ipv6 set or an MTU below 1280, the kernel removes its IPv6 addresses,
 * routes and neighbour entries, and refuses new ones. */
static void read_ipv6(struct dataplane_pass *pass, const struct rtnl_link *tunnel)
{
	struct dataplane *dp = pass->dp;
	bool on = tunnel && tunnel->ipv6_is_on;

	if (on != dp->tunnel_has_ipv6 && !prefix48_is_none(dp->want.prefix6))
		pass->reports_drift = false;
	dp->tunnel_has_ipv6 = on;
	dp->host_has_ipv6 = on || host_has_ipv6();
	dp->ipv6_disabled_on[0] = '\0';
	for (size_t i = 0; i < dp->pods.n; i++) {
		struct dataplane_pod *pod = dp->pods.by[POD_TABLE_BY_NAME].items[i];
		const struct rtnl_link *veth =
			pod->want.ipv6 ? dataplane_link_named(&pass->have, pod->want.host_if)
				       : NULL;

		pod->lacks_ipv6 = veth && !veth->ipv6_is_on;
		note_ipv6_disabled(dp, veth);
	}
	note_ipv6_disabled(dp, tunnel);
}

/* Reads the kernel's items for the next audit in small steps, because with many peers this dump
 * takes most of an audit's time. The items are compared using the ifindexes that the previous audit
 * found, so read_kernel() accepts the result only if the links are unchanged. If changes keep
 * invalidating the dump, we give up and let the audit read everything at once. */
bool dataplane_read_ahead(struct dataplane *dp)
{
	enum { TRIES = 4 };
	struct dataplane_ahead *ahead = &dp->ahead;
	struct err err = { 0 };

	if (dp->due != DATAPLANE_DUE_AUDIT || !dp->is_known || bitmap_any(&dp->retained) ||
	    ruleset_filter_is_due(dp->ruleset))
		return false;
	if (ahead->outdated || !ahead->nl.paused) {
		drop_ahead(dp);
		ahead->have.expected = dp;
		if (ahead->tries++ >= TRIES ||
		    dump_links(&dp->route, dp->want.tunnel.name, &ahead->have, &err) < 0 ||
		    netlink_open(&ahead->nl, NETLINK_ROUTE, &err) < 0)
			return false;
		ahead->nl.stepwise = true;
	}
	ahead->outdated = dump_state(&ahead->nl, &ahead->have, &err) < 0 && !ahead->nl.paused;
	return ahead->nl.paused;
}

/* Links are read first, because all other desired objects refer to their indices. */
static int read_kernel(struct dataplane_pass *pass, bool has_items, struct err *err)
{
	struct dataplane *dp = pass->dp;
	struct dataplane_have *have = &pass->have;
	const struct rtnl_link *link;
	int result = dump_links(&dp->route, dp->want.tunnel.name, have, err);
	bool up;

	if (result < 0)
		return result;
	link = rtnl_link_at(&have->links, have->tunnel);
	up = link && (link->flags & IFF_UP);
	if (have->tunnel != dp->tunnel || up != dp->tunnel_is_up ||
	    have->leads_to_gateway != dp->leads_to_gateway)
		pass->reports_drift = false;
	dp->tunnel = have->tunnel;
	dp->tunnel_is_up = up;
	dp->tunnel_mtu = link && !dp->want.have_tunnel ? link->mtu : dp->want.tunnel.mtu;
	dp->default_oif = have->default_oif;
	read_ipv6(pass, link);
	dataplane_wg_find(pass);
	mirror_find(pass);
	dp->leads_to_gateway = have->leads_to_gateway;
	for (size_t i = 0; i < dp->pods.n; i++) {
		struct dataplane_pod *pod = dp->pods.by[POD_TABLE_BY_NAME].items[i];

		link = dataplane_link_named(have, pod->want.host_if);
		if (pod->suspect || pod->ifindex != (link ? link->ifindex : 0))
			has_items = false;
		pod_table_set_link(&dp->pods, pod, link ? link->ifindex : 0);
	}
	return has_items && pass->reports_drift ? 0 : dump_state(&dp->route, have, err);
}

/*
 * Repairs the links and the nftables table, and returns true if a link may have changed.
 *
 * The table is written before the link changes are sent. Otherwise a new tunnel would briefly
 * accept packets from anyone, and we could enable forwarding on an interface without recording it
 * in the table, where `weftd --reset` looks for what to undo. Bandwidth limits come first of all,
 * or the table could let a pod whose ADD was interrupted send at an unlimited rate.
 */
static bool repair_links(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	uint32_t sent;
	bool changed;

	bandwidth_repair(pass);
	dataplane_repair_tunnel(pass);
	dataplane_repair_devices(pass);
	dataplane_ruleset_want_all(pass);
	dataplane_ruleset_pass(pass);
	sent = dp->sent;
	dataplane_send(pass);
	if (pass->failed == 0 && dp->want.have_tunnel)
		dp->settled_tunnel = dp->want.tunnel;
	dataplane_check_port(pass);
	dataplane_repair_veths(pass);
	bandwidth_remove_stray_ifbs(pass);
	dataplane_ports_repair_veths(pass);
	dataplane_remove_last_addresses(pass);
	dataplane_send(pass);
	changed = mirror_repair(pass) || dp->sent != sent;
	return dataplane_wg_repair(pass) || changed;
}

/* Returns the number of kernel objects that belong to pods. Each has a host veth, a route and a
 * neighbour entry; IPv6 adds a gateway address, a route and a neighbour entry. They are not part of
 * dp->n_wanted, because ADD and DEL create and remove them outside a pass. */
static uint32_t count_of_pods(const struct dataplane *dp)
{
	return (uint32_t)dp->pods.n * (prefix48_is_none(dp->want.prefix6) ? 3 : 6);
}

static void note_overlap(struct dataplane *dp, const struct dataplane_have *have)
{
	const struct ip_prefix *dst = &have->overlap.dst;
	const struct rtnl_link *link = rtnl_link_at(&have->links, have->overlap.oif);
	struct hint overlap = { 0 };

	if (link && !dp->want.config->allow_overlap)
		hint_set(&overlap, "", "%s/%u on %s is inside the pod range",
			 text_ip(TEXT_BUF(IP), dst->ip.b, dst->ip.len), dst->len, link->name);
	if (overlap.fact[0] && strcmp(overlap.fact, dp->overlap.fact) != 0)
		log_line(dp->log, LOG_WARN,
			 "%s -> pods and hosts with such addresses may be unreachable from here",
			 overlap.fact);
	dp->overlap = overlap;
}

static void run_audit(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	struct err err = { 0 };
	struct dataplane_ahead *ahead = &dp->ahead;
	bool has_items = ahead->nl.fd >= 0 && !ahead->nl.paused && !ahead->outdated;
	int result;

	pass->have = ahead->have;
	pass->have.expected = dp;
	netlink_close(&ahead->nl);
	*ahead = (struct dataplane_ahead){ NETLINK_CLOSED };
	result = read_kernel(pass, has_items, &err);
	if (result < 0)
		dataplane_ruleset_pass(pass);
	else if (repair_links(pass))
		result = read_kernel(pass, false, &err);
	if (result < 0) {
		dataplane_fail(pass, &err);
		dataplane_wg_forget_peers(&dp->wg.device);
	} else {
		note_overlap(dp, &pass->have);
		if (pass->have.shadowing.code)
			dataplane_fail(pass, &pass->have.shadowing);
		dataplane_wg_audit_peers(pass);
		dataplane_wg_send_peers(pass);
		dataplane_repair_all(pass);
		dataplane_wg_remove_unwanted(pass);
		dataplane_send(pass);
		dataplane_repair_relay(pass);
		dp->n_wanted = pass->wanted - count_of_pods(dp);
	}
	dataplane_have_done(&pass->have);
	dataplane_state_done(&dp->refused);
	dp->refused = pass->refused;
	dataplane_state_sort(&dp->refused);
	dp->is_known = result == 0 && dp->refused.n <= DATAPLANE_REFUSED_MAX;
	dp->failed = pass->failed;
	dp->failure = pass->first;
	dp->audited = true;
}

/* ---- running a pass and reporting its result */

/* Sends only the changes since the last pass. Returns false if the kernel has rejected a message,
 * which means that our record of its state is wrong and an audit must follow. */
static bool run_changes(struct dataplane_pass *pass)
{
	bool accepted;

	dataplane_ruleset_pass(pass);
	dataplane_wg_send_peers(pass);
	dataplane_repair_changes(pass);
	dataplane_send(pass);
	dataplane_repair_relay(pass);
	pass->dp->n_wanted += pass->wanted;
	accepted = pass->failed == 0;
	pass->wanted = pass->failed = 0;
	dataplane_state_done(&pass->refused);
	return accepted;
}

static void forget_changes(struct dataplane *dp)
{
	free(dp->changes);
	dp->changes = NULL;
	dp->retained_changed = false;
	dp->n_changes = dp->cap_changes = 0;
}

static void format_error(char text[TEXT_LEN_MAX + 1], const struct err *err)
{
	char reason[LOG_ERROR_TEXT_MAX];

	snprintf(text, TEXT_LEN_MAX + 1, "%.*s", TEXT_LEN_MAX, log_error_text(reason, err));
}

static void fill_report(const struct dataplane_pass *pass, struct kernel_report *ret)
{
	const struct dataplane *dp = pass->dp;

	ret->wanted = dp->n_wanted + count_of_pods(dp) + pass->ruleset.wanted;
	ret->failed = dp->failed + (pass->table.code != 0);
	ret->no_tunnel = dp->failed > 0 && dp->want.have_tunnel && !dp->tunnel_is_up;
	if (pass->table.code != 0)
		format_error(ret->no_table, &pass->table);
	if (ret->failed > 0)
		format_error(ret->text,
			     pass->table.code == 0 || ret->no_tunnel ? &dp->failure : &pass->table);
	ret->cause = ret->no_tunnel ? FAULT_NO_TUNNEL : FAULT_KERNEL;
	if (ret->no_tunnel && dp->failure.code == EOPNOTSUPP)
		ret->cause = FAULT_NO_VXLAN;
	else if (pass->table.code == 0 && dp->failure.code == DATAPLANE_ROUTE_CONFLICT)
		ret->cause = FAULT_ROUTE_CONFLICT;
	if (ret->cause == FAULT_ROUTE_CONFLICT)
		ret->conflict = dp->conflict;
	ret->overlap = dp->overlap;
	dataplane_wg_report(dp, ret);
	memcpy(ret->repaired, pass->repaired, sizeof(ret->repaired));
	ruleset_report_errors(dp->ruleset, ret);
	ret->lacks_mirror = !dp->mirror || !ruleset_can_mirror(dp->ruleset);
	memcpy(ret->dropped, pass->ruleset.dropped, sizeof(ret->dropped));
	ret->relayed_bytes = pass->ruleset.relayed_bytes;
}

/* Logs a failure only when it first occurs, changes or clears, rather than on every pass. */
static void log_result(const struct dataplane_pass *pass, const struct kernel_report *report)
{
	struct dataplane *dp = pass->dp;

	if (pass->n_repairs > DATAPLANE_REPAIRS_LOGGED)
		log_line(dp->log, LOG_WARN, "%u more changes like these -> repaired",
			 pass->n_repairs - DATAPLANE_REPAIRS_LOGGED);
	if (!dp->is_settled && report->failed == 0)
		log_line(dp->log, LOG_INFO,
			 "%u kernel objects managed -> %u added, %u changed, %u old ones removed",
			 report->wanted, pass->added, pass->changed, pass->removed);
	if (report->failed == 0)
		dp->is_settled = true;
	if (strcmp(report->text, dp->error) == 0)
		return;
	memcpy(dp->error, report->text, sizeof(dp->error));
	if (report->failed > 0)
		log_line(dp->log, LOG_ERR,
			 "%u of %u kernel objects failed: %s -> retrying at each check",
			 report->failed, report->wanted, report->text);
	else
		log_notice(dp->log,
			   "the kernel accepts all changes again -> all %u kernel objects are in "
			   "place",
			   report->wanted);
}

bool dataplane_pass(struct dataplane *dp, struct kernel_report *ret)
{
	struct dataplane_pass pass = { .dp = dp, .reports_drift = dp->is_known };
	bool audit = dataplane_due(dp) >= DATAPLANE_DUE_AUDIT;

	*ret = (struct kernel_report){ 0 };
	dp->sent = 0;
	if (!dp->wanting)
		return false;
	pass.batch.nl = &dp->route;
	dataplane_sort_changes(dp);
	audit = audit || !run_changes(&pass);
	if (audit)
		run_audit(&pass);
	if (audit)
		(void)access_io_check(dp->access_io);
	access_io_follow(dp->access_io);
	forget_changes(dp);
	dataplane_wg_confirm(&pass);
	dp->due = pass.again && pass.failed == 0 ? DATAPLANE_DUE_AUDIT : DATAPLANE_DUE_NOTHING;
	netlink_batch_done(&pass.batch);
	free(pass.notes);
	fill_report(&pass, ret);
	if (!prefix48_is_none(dp->want.prefix6))
		host_check_ipv6(&dp->route, dp->ipv6_disabled_on, &ret->no_ipv6);
	log_result(&pass, ret);
	return audit;
}

uint32_t dataplane_sent(const struct dataplane *dp)
{
	return dp->sent;
}

struct netlink *dataplane_route_socket(struct dataplane *dp)
{
	return &dp->route;
}

struct access_io *dataplane_access_io(struct dataplane *dp)
{
	return dp->access_io;
}

struct ruleset *dataplane_ruleset(struct dataplane *dp)
{
	return dp->ruleset;
}
