/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a pass for each part that is in use, or may have left links, routes or rules behind. */
#include "io/access/private.h"

#include <errno.h>

#include "base/xalloc.h"
#include "log/log.h"

static const enum access_part part_of_subject[SUBJECTS] = {
	[SUBJECT_ROUTES] = ACCESS_PART_ROUTING,      [SUBJECT_NODES] = ACCESS_PART_ROUTING,
	[SUBJECT_FRONT] = ACCESS_PART_ROUTING,       [SUBJECT_EXIT] = ACCESS_PART_ROUTING,
	[SUBJECT_PUBLISH] = ACCESS_PART_ROUTING,     [SUBJECT_CLIENTS] = ACCESS_PART_CLIENTS,
	[SUBJECT_MULTICAST] = ACCESS_PART_MULTICAST,
};

struct access_io *access_io_new(struct netlink *route, struct ruleset *ruleset)
{
	struct access_io io = {
		.route = route,
		.ruleset = ruleset,
		.wg.nl = NETLINK_CLOSED,
		/* Run each part's pass at least once, to remove anything that the agent left in the
		 * kernel before a restart. */
		.is_active = { true, true, true },
		.stale_flows = stale_flows_new(),
	};

	return xmemdup(&io, sizeof(io));
}

static void forget_ports(struct access_io *io)
{
	bitmap_done(&io->in_use.tcp);
	bitmap_done(&io->in_use.udp);
	io->in_use = (struct ports_in_use){ 0 };
	io->found_open.n = io->found_spared.n = 0;
	io->news.in_use = NULL;
}

void access_io_free(struct access_io *io)
{
	forget_ports(io);
	free(io->news.found.items);
	free(io->found_open.items);
	free(io->found_spared.items);
	stale_flows_free(io->stale_flows);
	netlink_close(&io->wg.nl);
	free(io);
}

/* ---- what the rules and the core must know of the host */

static struct prefix_list list_lans(struct arena *arena, const struct rtnl_addresses *own)
{
	struct ip_prefix *items = arena_array(arena, own->n, sizeof(*items));
	struct prefix_list list = { 0, items };

	for (size_t i = 0; i < own->n; i++) {
		struct ip_prefix lan = { own->items[i].ip, own->items[i].len };

		lan.ip = ip_prefix_first(lan);
		if (list.n == 0 || !ip_prefix_eq(items[list.n - 1], lan))
			items[list.n++] = lan;
	}
	return list;
}

static struct address_list list_nodes(struct access_pass *pass, struct access_report *report)
{
	const struct want_nodes *nodes = &pass->want->nodes;
	uint32_t *items = arena_array(pass->arena, nodes->n, sizeof(*items));
	struct address_list list = { 0, items };

	for (size_t i = 0; i < nodes->n; i++)
		if (gateway_is_shadowed(pass, &nodes->items[i]))
			report->shadowed[report->n_shadowed++] = ip_to4(&nodes->items[i].prefix.ip);
		else
			items[list.n++] = ip_to4(&nodes->items[i].prefix.ip);
	return list;
}

static void want_rules(struct access_pass *pass)
{
	struct access_io *io = pass->io;
	struct rtnl_addresses own = { 0 };

	if (pass->want->n_routes > 0 || pass->want->front.is_used)
		(void)rtnl_list_addresses(io->route, &own, access_error(pass));
	ruleset_want_access(io->ruleset, pass->want, list_lans(pass->arena, &own),
			    list_nodes(pass, &io->report));
	stale_flows_follow(io->stale_flows, pass->want, &own);
	free(own.items);
}

static void read_ports(struct access_pass *pass)
{
	const struct want_front *front = &pass->want->front;
	struct access_io *io = pass->io;

	forget_ports(io);
	if (!front->opens_ports)
		return;
	if (front->is_undecided && ruleset_read_claims(io->ruleset, &io->found_open,
						       &io->found_spared, access_error(pass)) < 0)
		return;
	io->in_use.serial = pass->want->serial;
	io->in_use.open = (struct port_list){ io->found_open.n, io->found_open.items };
	io->in_use.spared = (struct port_list){ io->found_spared.n, io->found_spared.items };
	host_list_servers("tcp", &io->in_use.tcp);
	host_list_servers("udp", &io->in_use.udp);
	io->news.in_use = &io->in_use;
}

/* ---- a pass */

static bool is_wanted(const struct want_access *want, enum access_part part)
{
	if (part == ACCESS_PART_CLIENTS)
		return want->n_clients > 0;
	if (part == ACCESS_PART_MULTICAST)
		return want->n_multicasts > 0;
	return want->n_routes > 0 || want->is_host_open || want->nodes.n > 0 ||
	       want->nodes.is_partial || want->front.is_used;
}

static bool read_links(struct access_pass *pass)
{
	return rtnl_list_links(pass->io->route, pass->links, access_error(pass)) == 0;
}

static void prepare_parts(struct access_pass parts[static ACCESS_PARTS])
{
	struct access_io *io = parts->io;

	if (io->is_active[ACCESS_PART_CLIENTS] && read_links(&parts[ACCESS_PART_CLIENTS]))
		hub_prepare(&parts[ACCESS_PART_CLIENTS], &io->report);
	if (io->is_active[ACCESS_PART_MULTICAST] && read_links(&parts[ACCESS_PART_MULTICAST]))
		copier_prepare(&parts[ACCESS_PART_MULTICAST]);
	if (io->is_active[ACCESS_PART_ROUTING])
		gateway_follow_paths(&parts[ACCESS_PART_ROUTING]);
}

static void fail_if_active(struct access_pass parts[static ACCESS_PARTS], enum access_part part,
			   const struct err *err)
{
	if (parts->io->is_active[part])
		*access_error(&parts[part]) = *err;
}

static void open_parts(struct access_pass parts[static ACCESS_PARTS])
{
	struct access_io *io = parts->io;
	struct err err = { 0 };

	if (!io->is_active[ACCESS_PART_CLIENTS] && !io->is_active[ACCESS_PART_MULTICAST] &&
	    !ruleset_wiring_is_due(io->ruleset))
		return;
	if (rtnl_list_links(io->route, parts->links, &err) < 0 ||
	    ruleset_wire(io->ruleset, parts->links, &err) < 0) {
		fail_if_active(parts, ACCESS_PART_CLIENTS, &err);
		fail_if_active(parts, ACCESS_PART_MULTICAST, &err);
	}
	hub_open(&parts[ACCESS_PART_CLIENTS]);
	copier_open(&parts[ACCESS_PART_MULTICAST]);
}

static void write_rules(struct access_pass parts[static ACCESS_PARTS])
{
	struct access_io *io = parts->io;
	const struct ruleset_settings *settings = ruleset_settings(io->ruleset);
	struct err err = { 0 };
	int result = ruleset_commit(io->ruleset, &err);

	io->is_applied = result != -EAGAIN;
	for (enum access_part part = 0; err.code && part < ACCESS_PARTS; part++)
		fail_if_active(parts, part, &err);
	if (result == 0) {
		stale_flows_note_written(io->stale_flows, io->ruleset);
		open_parts(parts);
	}
	for (enum ruleset_subject subject = SUBJECT_ROUTES; subject <= SUBJECT_MULTICAST; subject++)
		(void)features_check(settings, subject,
				     access_error(&parts[part_of_subject[subject]]));
	if (io->is_applied && !(settings->held & 1u << SUBJECT_PUBLISH))
		io->report.ports_version = io->want->front.version;
}

static void run_pass(struct access_io *io)
{
	struct access_pass parts[ACCESS_PARTS];
	struct rtnl_links links = { 0 };
	SCOPED_ARENA(arena);

	memset(&io->report, 0, sizeof(io->report));
	for (enum access_part part = 0; part < ACCESS_PARTS; part++) {
		parts[part] = (struct access_pass){ io, io->want, &links, &arena };
		io->is_active[part] |= is_wanted(io->want, part);
	}
	prepare_parts(parts);
	want_rules(&parts[ACCESS_PART_ROUTING]);
	read_ports(&parts[ACCESS_PART_ROUTING]);
	write_rules(parts);
	for (enum access_part part = 0; part < ACCESS_PARTS; part++) {
		if (io->is_applied)
			io->is_active[part] = is_wanted(io->want, part) || parts[part].err.code;
		if (parts[part].err.code)
			snprintf(io->report.error[part], TEXT_LEN_MAX + 1, "%.*s", TEXT_LEN_MAX,
				 ERR_TEXT(&parts[part].err));
	}
	if (*io->report.error[ACCESS_PART_CLIENTS])
		io->report.n_handshakes = 0;
	io->is_due = !io->is_applied;
	io->has_news = true;
	free(links.items);
}

/* The links and routes stay as they were found. If the commit fails, the next pass repeats it. */
static void confine_early(struct access_io *io, const struct want_access *want)
{
	ruleset_want_access(io->ruleset, want, (struct prefix_list){ 0 },
			    (struct address_list){ 0 });
	(void)ruleset_commit(io->ruleset, &(struct err){ 0 });
}

void access_io_want(struct access_io *io, const struct want_access *want)
{
	if (want->serial == 0)
		return confine_early(io, want);
	/* If this fails, the core lists only the pods that it hears of. */
	if (!io->want)
		(void)ruleset_read_listed(io->ruleset, &io->news.found, &(struct err){ 0 });
	io->want = want;
	run_pass(io);
}

/* Errors of the routes alone are ignored, because the next whole pass reports them. */
void access_io_follow(struct access_io *io)
{
	SCOPED_ARENA(arena);

	if (!io->want)
		return;
	stale_flows_note_repairs(io->stale_flows, io->ruleset);
	if (io->is_due || ruleset_wiring_is_due(io->ruleset))
		run_pass(io);
	else if (io->want->n_gateways > 0)
		gateway_follow_paths(&(struct access_pass){ io, io->want, .arena = &arena });
}

const struct access_news *access_io_pop_news(struct access_io *io, bool *ret_is_applied)
{
	if (!io->has_news)
		return NULL;
	if (io->has_told)
		io->news.found.n = 0;
	io->has_told = true;
	io->has_news = false;
	io->news.report = &io->report;
	*ret_is_applied = io->is_applied;
	return &io->news;
}

struct stale_flows *access_io_stale_flows(struct access_io *io)
{
	return io->stale_flows;
}

/* ---- noticing that a pass is due */

bool access_io_check(struct access_io *io)
{
	for (enum access_part part = 0; io->want && part < ACCESS_PARTS; part++)
		if (io->is_active[part])
			return io->is_due = true;
	return false;
}

/* A link that we fail to bring up is announced after each attempt, so while a part has an error,
 * only the deletion of a link counts. */
static bool is_link_of_interest(const struct access_io *io, const struct nlmsghdr *message)
{
	struct rtnl_link link;

	if (!rtnl_read_link(message, &link))
		return false;
	if (rtnl_is_host_veth(link.name))
		return io->is_active[ACCESS_PART_CLIENTS] || io->is_active[ACCESS_PART_MULTICAST];
	return message->nlmsg_type == RTM_DELLINK || (!*io->report.error[ACCESS_PART_CLIENTS] &&
						      !*io->report.error[ACCESS_PART_MULTICAST]);
}

static bool is_of_interest(const struct access_io *io, const struct nlmsghdr *message)
{
	switch (message->nlmsg_type) {
	case RTM_NEWLINK:
	case RTM_DELLINK:
		return is_link_of_interest(io, message);
	case RTM_NEWROUTE:
	case RTM_DELROUTE:
		return io->want->nodes.n > 0 || gateway_owns_route(message);
	case RTM_NEWADDR:
	case RTM_DELADDR:
	case RTM_NEWRULE:
	case RTM_DELRULE:
		return io->is_active[ACCESS_PART_ROUTING];
	default:
		return false;
	}
}

bool access_io_notify(struct access_io *io, const struct nlmsghdr *message)
{
	return io->want && is_of_interest(io, message) && access_io_check(io);
}

int access_io_reset(struct netlink *route, struct err *err)
{
	static const struct want_access nothing;
	struct access_io *io = access_io_new(route, NULL);
	struct access_pass parts[ACCESS_PARTS];
	struct rtnl_links links = { 0 };
	SCOPED_ARENA(arena);

	for (enum access_part part = 0; part < ACCESS_PARTS; part++)
		parts[part] = (struct access_pass){ io, &nothing, &links, &arena };
	prepare_parts(parts);
	free(links.items);
	access_io_free(io);
	for (enum access_part part = 0; part < ACCESS_PARTS; part++)
		if (parts[part].err.code)
			return err_refuse(err, EIO, "%s", ERR_TEXT(&parts[part].err));
	return 0;
}

/* ---- helpers for hub.c, gateway.c and copier.c */

struct err *access_error(struct access_pass *pass)
{
	return pass->err.code ? arena_alloc(pass->arena, sizeof(struct err)) : &pass->err;
}

struct ip access_pod_address(const struct want_access *want, uint32_t ip, uint8_t len)
{
	return len == 4 ? ip_from4(ip) : ip6_of(want->prefix6, want->range, ip);
}

struct ip_prefix access_range(const struct want_access *want, uint8_t len)
{
	if (len == 4)
		return ip_prefix_from4(want->range);
	return prefix48_is_none(want->prefix6)
		       ? (struct ip_prefix){ 0 }
		       : ip6_of_blocks(want->prefix6, want->range, want->range);
}

void access_raise_link(struct access_pass *pass, const struct rtnl_link *link)
{
	enum { FLAGS = IFF_UP | IFF_NOARP };
	static const struct rtnl_setting closed[] = { { IPV4_DEVCONF_FORWARDING, 0 },
						      { IPV4_DEVCONF_RP_FILTER, 1 } };
	struct netlink_batch batch = { .nl = pass->io->route };

	if ((link->flags & FLAGS) == FLAGS)
		return;
	rtnl_put_settings(rtnl_put_link(&batch, RTM_SETLINK, link->ifindex, NULL, 0, 0, link->name),
			  2, closed, link->has_inet6);
	rtnl_put_link(&batch, RTM_SETLINK, link->ifindex, NULL, FLAGS, FLAGS, link->name);
	(void)netlink_batch_finish(&batch, access_error(pass));
}

void access_remove_link(struct access_pass *pass, const struct rtnl_link *link)
{
	struct netlink_batch batch = { .nl = pass->io->route };

	rtnl_put_link(&batch, RTM_DELLINK, link->ifindex, NULL, 0, 0, link->name);
	netlink_batch_tolerate(&batch, ENODEV);
	(void)netlink_batch_finish(&batch, access_error(pass));
}
