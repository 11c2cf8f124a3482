/* SPDX-License-Identifier: Apache-2.0 */
/* Owns the netlink sockets and runs a pass. kernel_pass() is the place to start reading. */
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
#include "base/xalloc.h"
#include "io/dataplane/private.h"

/* ---- opening and closing */

static int open_sockets(struct kernel *kernel, struct err *err)
{
	static const int route[] = { RTNLGRP_LINK, RTNLGRP_IPV4_NETCONF, RTNLGRP_IPV6_NETCONF,
				     RTNLGRP_IPV6_IFINFO };
	static const int filter[] = { NFNLGRP_NFTABLES };
	struct netlink *monitor = &kernel->route_monitor;
	struct epoll_event readable = { .events = EPOLLIN };

	if (netlink_open(&kernel->route, NETLINK_ROUTE, err) < 0 ||
	    netlink_open(&kernel->filter, NETLINK_NETFILTER, err) < 0 ||
	    netlink_open(monitor, NETLINK_ROUTE, err) < 0 ||
	    netlink_subscribe(monitor, ARRAY_SIZE(route), route, err) < 0 ||
	    netlink_open(&kernel->filter_monitor, NETLINK_NETFILTER, err) < 0 ||
	    netlink_subscribe(&kernel->filter_monitor, 1, filter, err) < 0)
		return -err->code;
	for (size_t kind = 0; kind < KERNEL_KINDS; kind++) {
		const int *groups = kernel_kinds[kind].groups;

		if (netlink_subscribe(monitor, groups[1] ? 2 : 1, groups, err) < 0)
			return -err->code;
	}
	kernel_filter_install(kernel);
	netlink_ignore(&kernel->filter_monitor, kernel->filter.portid);
	kernel->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (kernel->epoll < 0 ||
	    epoll_ctl(kernel->epoll, EPOLL_CTL_ADD, monitor->fd, &readable) < 0 ||
	    epoll_ctl(kernel->epoll, EPOLL_CTL_ADD, kernel->filter_monitor.fd, &readable) < 0)
		return err_set(err, errno, "watch netlink sockets");
	return 0;
}

int kernel_new(struct log *log, struct kernel **ret, struct err *err)
{
	struct kernel *kernel = xcalloc(1, sizeof(*kernel));
	int result;

	kernel->log = log;
	kernel->epoll = -1;
	kernel->has_foreign_routes = true;
	kernel->route = kernel->filter = kernel->wg.socket.nl = NETLINK_CLOSED;
	kernel->route_monitor = kernel->filter_monitor = kernel->ahead.nl = NETLINK_CLOSED;
	kernel->nft = nft_new(log, &kernel->filter, &kernel->filter_monitor);
	result = open_sockets(kernel, err);
	if (result < 0) {
		kernel_free(kernel);
		return result;
	}
	*ret = kernel;
	return 0;
}

static void drop_ahead(struct kernel *kernel)
{
	netlink_close(&kernel->ahead.nl);
	kernel_have_done(&kernel->ahead.have);
}

void kernel_free(struct kernel *kernel)
{
	if (!kernel)
		return;
	if (kernel->epoll >= 0)
		close(kernel->epoll);
	drop_ahead(kernel);
	netlink_close(&kernel->route);
	netlink_close(&kernel->filter);
	netlink_close(&kernel->route_monitor);
	netlink_close(&kernel->filter_monitor);
	netlink_close(&kernel->wg.socket.nl);
	kernel_wg_forget_peers(&kernel->wg.device);
	free(kernel->wg.moves.runs);
	nft_free(kernel->nft);
	nft_devices_done(&kernel->fast.new_veths);
	kernel_pods_replace(&kernel->pods, 0, NULL);
	port_mappings_done(&kernel->ports.mappings);
	free(kernel->ports.ips);
	free(kernel->ports.found);
	kernel_state_done(&kernel->refused);
	bitmap_done(&kernel->retained);
	free(kernel->changes);
	free(kernel->opened);
	free(kernel->ends);
	free(kernel->gone);
	free(kernel);
}

/* ---- the desired state */

void kernel_want(struct kernel *kernel, const struct forward *forward)
{
	const struct forward *was = &kernel->want;
	bool blocks = forward->peers_only && was->n_unreachable != forward->n_unreachable;

	for (size_t i = 0; forward->peers_only && i < was->n_unreachable; i++)
		if (was->unreachable[i].ip != forward->unreachable[i].ip)
			blocks = true;
	if (blocks)
		kernel_note_node(kernel, true);
	kernel_wg_note_want(kernel, forward);
	kernel_want_relays(kernel, &forward->relays);
	kernel->want = *forward;
	kernel->want.pods = NULL;
	kernel->want.changes = NULL;
	kernel->want.relays = (struct want_relays){ .known = forward->relays.known };
	kernel->want.n_pods = kernel->want.n_changes = 0;
	kernel->wanting = kernel->ahead.outdated = true;
	if (blocks)
		kernel_note_node(kernel, false);
	if (forward->peers_only) {
		kernel_note_nexthops(kernel, forward);
		return;
	}
	kernel_pods_replace(&kernel->pods, forward->n_pods, forward->pods);
	kernel->is_known = false;
	kernel_schedule(kernel, KERNEL_DUE_NODE);
}

/* The index of the host veth stays 0 until the kernel announces the new link. */
void kernel_want_pod(struct kernel *kernel, const struct attach_pod *pod)
{
	struct want_pod want = attach_pod_want(pod);

	kernel->ahead.outdated = true;
	kernel_pods_set_link(&kernel->pods, kernel_pods_put(&kernel->pods, &want), 0);
	if (kernel->fast.state == FAST_PATH_FLOWTABLE)
		nft_devices_add(&kernel->fast.new_veths, pod->host_if);
	nft_want_pod(kernel->nft, pod->host_if, pod->ip, true);
}

/* The kernel removes the pod's route and neighbour with the host veth. The next pass removes the
 * pod from the nftables sets. */
void kernel_forget_pod(struct kernel *kernel, const char *host_if)
{
	struct kernel_pod *pod = kernel_pod_named(&kernel->pods, host_if);

	if (!pod)
		return;
	nft_want_pod(kernel->nft, host_if, pod->want.ip, false);
	kernel_schedule(kernel, KERNEL_DUE_CHANGES);
	kernel_pods_remove(&kernel->pods, pod);
}

enum kernel_due kernel_due(const struct kernel *kernel)
{
	if (!kernel->wanting)
		return KERNEL_DUE_NOTHING;
	if (kernel->pods.n_suspects > 0 && kernel->due < KERNEL_DUE_AUDIT)
		return KERNEL_DUE_AUDIT;
	return kernel->due == KERNEL_DUE_NOTHING &&
			       (nft_filter_is_due(kernel->nft) || kernel_wg_is_behind(kernel))
		       ? KERNEL_DUE_CHANGES
		       : kernel->due;
}

void kernel_audit(struct kernel *kernel)
{
	kernel_schedule_audit(kernel);
	kernel_filter_reset(kernel);
	nft_audit(kernel->nft);
}

/* ---- an audit */

static void note_ipv6_disabled(struct kernel *kernel, const struct rtnl_link *link)
{
	if (link && link->has_inet6 && !link->ipv6_is_on)
		memcpy(kernel->ipv6_disabled_on, link->name, sizeof(kernel->ipv6_disabled_on));
}

/* With a small MTU or disable_ipv6, the kernel removes a link's IPv6 objects and refuses new ones.
 */
static void read_ipv6(struct kernel_pass *pass, const struct rtnl_link *tunnel)
{
	struct kernel *kernel = pass->kernel;
	bool on = tunnel && tunnel->ipv6_is_on;

	if (on != kernel->tunnel_has_ipv6 && !prefix48_is_none(kernel->want.prefix6))
		pass->reports_drift = false;
	kernel->tunnel_has_ipv6 = on;
	kernel->host_has_ipv6 = on || host_has_ipv6();
	kernel->ipv6_disabled_on[0] = '\0';
	for (size_t i = 0; i < kernel->pods.n; i++) {
		struct kernel_pod *pod = kernel->pods.by[KERNEL_BY_NAME].items[i];
		const struct rtnl_link *veth =
			pod->want.ipv6 ? kernel_link_named(&pass->have, pod->want.host_if) : NULL;

		pod->lacks_ipv6 = veth && !veth->ipv6_is_on;
		note_ipv6_disabled(kernel, veth);
	}
	note_ipv6_disabled(kernel, tunnel);
}

/* With many peers the dump is most of an audit. It is compared with the links of the last audit, so
 * read_kernel() uses it only if they are still the same. A node that never rests gives up. */
bool kernel_read_ahead(struct kernel *kernel)
{
	enum { TRIES = 4 };
	struct kernel_ahead *ahead = &kernel->ahead;
	struct err err = { 0 };

	if (kernel->due != KERNEL_DUE_AUDIT || !kernel->is_known || bitmap_any(&kernel->retained) ||
	    nft_filter_is_due(kernel->nft))
		return false;
	if (ahead->outdated || !ahead->nl.paused) {
		drop_ahead(kernel);
		ahead->have.expected = kernel;
		if (ahead->tries++ >= TRIES ||
		    kernel_dump_links(&kernel->route, kernel->want.tunnel.name, &ahead->have,
				      &err) < 0 ||
		    netlink_open(&ahead->nl, NETLINK_ROUTE, &err) < 0)
			return false;
		ahead->nl.stepwise = true;
	}
	ahead->outdated = kernel_dump_state(&ahead->nl, &ahead->have, &err) < 0 &&
			  !ahead->nl.paused;
	return ahead->nl.paused;
}

/* Links are read first, because all other desired objects refer to their indices. */
static int read_kernel(struct kernel_pass *pass, bool has_items, struct err *err)
{
	struct kernel *kernel = pass->kernel;
	struct kernel_have *have = &pass->have;
	const struct rtnl_link *link;
	int result = kernel_dump_links(&kernel->route, kernel->want.tunnel.name, have, err);
	bool up;

	if (result < 0)
		return result;
	link = rtnl_link_at(&have->links, have->tunnel);
	up = link && (link->flags & IFF_UP);
	if (have->tunnel != kernel->tunnel || up != kernel->tunnel_is_up ||
	    have->leads_to_gateway != kernel->leads_to_gateway)
		pass->reports_drift = false;
	kernel->tunnel = have->tunnel;
	kernel->tunnel_is_up = up;
	kernel->tunnel_mtu = link && !kernel->want.have_tunnel ? link->mtu
							       : kernel->want.tunnel.mtu;
	kernel->default_oif = have->default_oif;
	read_ipv6(pass, link);
	kernel_wg_find(pass);
	kernel->leads_to_gateway = have->leads_to_gateway;
	for (size_t i = 0; i < kernel->pods.n; i++) {
		struct kernel_pod *pod = kernel->pods.by[KERNEL_BY_NAME].items[i];

		link = kernel_link_named(have, pod->want.host_if);
		if (pod->suspect || pod->ifindex != (link ? link->ifindex : 0))
			has_items = false;
		kernel_pods_set_link(&kernel->pods, pod, link ? link->ifindex : 0);
	}
	return has_items && pass->reports_drift ? 0 : kernel_dump_state(&kernel->route, have, err);
}

/* The table must guard the tunnel before it is up, and list a device before we switch its
 * forwarding on. A pod whose ADD was cut short gets its limits before the table lets it send.
 * Returns true if a link may have changed. */
static bool repair_links(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	uint32_t sent;
	bool changed;

	kernel_repair_limits(pass);
	kernel_repair_tunnel(pass);
	kernel_repair_devices(pass);
	kernel_table_want_all(pass);
	kernel_table_pass(pass);
	sent = kernel->sent;
	kernel_send(pass);
	if (pass->failed == 0 && kernel->want.have_tunnel)
		kernel->settled_tunnel = kernel->want.tunnel;
	kernel_check_port(pass);
	kernel_repair_veths(pass);
	kernel_remove_stray_ifbs(pass);
	kernel_ports_repair_veths(pass);
	kernel_remove_last_addresses(pass);
	kernel_send(pass);
	changed = kernel->sent != sent;
	return kernel_wg_repair(pass) || changed;
}

/* ADD and DEL change the number of pods' objects without a pass, so we count those separately. */
static uint32_t count_of_pods(const struct kernel *kernel)
{
	return (uint32_t)kernel->pods.n * (prefix48_is_none(kernel->want.prefix6) ? 3 : 6);
}

static void run_audit(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	struct err err = { 0 };
	struct kernel_ahead *ahead = &kernel->ahead;
	bool has_items = ahead->nl.fd >= 0 && !ahead->nl.paused && !ahead->outdated;
	int result;

	pass->have = ahead->have;
	pass->have.expected = kernel;
	netlink_close(&ahead->nl);
	*ahead = (struct kernel_ahead){ NETLINK_CLOSED };
	result = read_kernel(pass, has_items, &err);
	if (result < 0)
		kernel_table_pass(pass);
	else if (repair_links(pass))
		result = read_kernel(pass, false, &err);
	if (result < 0) {
		kernel_fail(pass, &err);
		kernel_wg_forget_peers(&kernel->wg.device);
	} else {
		if (pass->have.shadowing.code)
			kernel_fail(pass, &pass->have.shadowing);
		kernel_wg_audit_peers(pass);
		kernel_wg_send_peers(pass);
		kernel_repair_all(pass);
		kernel_wg_remove_unwanted(pass);
		kernel_send(pass);
		kernel_repair_relay(pass);
		kernel->n_wanted = pass->wanted - count_of_pods(kernel);
	}
	kernel_have_done(&pass->have);
	kernel_state_done(&kernel->refused);
	kernel->refused = pass->refused;
	kernel_state_sort(&kernel->refused);
	kernel->is_known = result == 0 && kernel->refused.n <= KERNEL_REFUSED_MAX;
	kernel->failed = pass->failed;
	kernel->failure = pass->first;
	kernel->audited = true;
}

/* ---- a pass */

/* Returns false if the kernel has rejected a message. Our idea of its state is then wrong, and an
 * audit must follow. */
static bool run_changes(struct kernel_pass *pass)
{
	bool accepted;

	kernel_table_pass(pass);
	kernel_wg_send_peers(pass);
	kernel_repair_changes(pass);
	kernel_send(pass);
	kernel_repair_relay(pass);
	pass->kernel->n_wanted += pass->wanted;
	accepted = pass->failed == 0;
	pass->wanted = pass->failed = 0;
	kernel_state_done(&pass->refused);
	return accepted;
}

static void forget_changes(struct kernel *kernel)
{
	free(kernel->changes);
	kernel->changes = NULL;
	kernel->retained_changed = false;
	kernel->n_changes = kernel->cap_changes = 0;
}

static void format_error(char text[TEXT_LEN_MAX + 1], const struct err *err)
{
	char reason[LOG_ERROR_TEXT_MAX];

	snprintf(text, TEXT_LEN_MAX + 1, "%.*s", TEXT_LEN_MAX, log_error_text(reason, err));
}

static void fill_report(const struct kernel_pass *pass, struct kernel_report *ret)
{
	const struct kernel *kernel = pass->kernel;

	ret->wanted = kernel->n_wanted + count_of_pods(kernel) + pass->nft.wanted;
	ret->failed = kernel->failed + (pass->table.code != 0);
	ret->no_tunnel = kernel->failed > 0 && kernel->want.have_tunnel && !kernel->tunnel_is_up;
	if (pass->table.code != 0)
		format_error(ret->no_table, &pass->table);
	if (ret->failed > 0)
		format_error(ret->text, pass->table.code == 0 || ret->no_tunnel ? &kernel->failure
										: &pass->table);
	ret->cause = ret->no_tunnel ? FAULT_NO_TUNNEL : FAULT_KERNEL;
	if (ret->no_tunnel && kernel->failure.code == EOPNOTSUPP)
		ret->cause = FAULT_NO_VXLAN;
	else if (pass->table.code == 0 && kernel->failure.code == KERNEL_ROUTE_CONFLICT)
		ret->cause = FAULT_ROUTE_CONFLICT;
	if (ret->cause == FAULT_ROUTE_CONFLICT)
		ret->conflict = kernel->conflict;
	kernel_wg_report(kernel, ret);
	ret->fast_path = kernel->fast.state;
	memcpy(ret->repaired, pass->repaired, sizeof(ret->repaired));
	nft_report_errors(kernel->nft, ret);
	memcpy(ret->dropped, pass->nft.dropped, sizeof(ret->dropped));
	ret->relayed_bytes = pass->nft.relayed_bytes;
}

/* Logs a failure when it begins, when it changes and when it is over, not at each pass. */
static void log_result(const struct kernel_pass *pass, const struct kernel_report *report)
{
	struct kernel *kernel = pass->kernel;

	if (pass->n_repairs > KERNEL_REPAIRS_LOGGED)
		log_line(kernel->log, LOG_WARN, "%u more changes like these -> repaired",
			 pass->n_repairs - KERNEL_REPAIRS_LOGGED);
	if (!kernel->is_settled && report->failed == 0)
		log_line(kernel->log, LOG_INFO,
			 "%u kernel objects managed -> %u added, %u changed, %u old ones removed",
			 report->wanted, pass->added, pass->changed, pass->removed);
	if (report->failed == 0)
		kernel->is_settled = true;
	if (strcmp(report->text, kernel->error) == 0)
		return;
	memcpy(kernel->error, report->text, sizeof(kernel->error));
	if (report->failed > 0)
		log_line(kernel->log, LOG_ERR,
			 "%u of %u kernel objects failed: %s -> retrying at each check",
			 report->failed, report->wanted, report->text);
	else
		log_notice(
			kernel->log,
			"the kernel accepts everything again -> all %u kernel objects are in place",
			report->wanted);
}

bool kernel_pass(struct kernel *kernel, struct kernel_report *ret)
{
	struct kernel_pass pass = { .kernel = kernel, .reports_drift = kernel->is_known };
	bool audit = kernel_due(kernel) >= KERNEL_DUE_AUDIT;

	*ret = (struct kernel_report){ 0 };
	kernel->sent = 0;
	if (!kernel->wanting)
		return false;
	pass.batch.nl = &kernel->route;
	kernel_sort_changes(kernel);
	audit = audit || !run_changes(&pass);
	if (audit)
		run_audit(&pass);
	kernel_fast_pass(&pass, audit);
	forget_changes(kernel);
	kernel_wg_confirm(&pass);
	kernel->due = pass.again && pass.failed == 0 ? KERNEL_DUE_AUDIT : KERNEL_DUE_NOTHING;
	netlink_batch_done(&pass.batch);
	free(pass.notes);
	fill_report(&pass, ret);
	if (!prefix48_is_none(kernel->want.prefix6))
		host_check_ipv6(&kernel->route, kernel->ipv6_disabled_on, &ret->no_ipv6);
	log_result(&pass, ret);
	return audit;
}

uint32_t kernel_sent(const struct kernel *kernel)
{
	return kernel->sent;
}

struct netlink *kernel_route_socket(struct kernel *kernel)
{
	return &kernel->route;
}

struct nft *kernel_nft(struct kernel *kernel)
{
	return kernel->nft;
}
