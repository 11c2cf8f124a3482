/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Configures the kernel as struct want_access says (access.h).
 *
 * A pass reads the kernel's current state and corrects whatever differs from the desired state. We
 * run one for each part that is in use, or may have left links, routes or rules behind.
 */
#include "io/access/private.h"

#include <errno.h>

#include "base/xalloc.h"
#include "log/log.h"

struct access_io *access_io_new(struct netlink *route, struct netlink *filter)
{
	struct access_io io = {
		.route = route,
		.filter = filter,
		.wg.nl = NETLINK_CLOSED,
		/* Run each part's pass at least once, to remove anything that the agent left in
		 * the kernel before a restart. */
		.is_active = { true, true, true },
		.hub_wiring = { NFPROTO_NETDEV, "weft-clients" },
		.hub_rules = { NFPROTO_INET, "weft-clients" },
		.gateway_rules = { NFPROTO_INET, "weft-routes" },
		.nodes_rules = { NFPROTO_INET, "weft-nodes" },
		.ports_rules = { NFPROTO_INET, "weft-ports" },
		.copier_wiring = { NFPROTO_NETDEV, "weft-multicast" },
		.copier_rules = { NFPROTO_INET, "weft-multicast" },
	};

	return xmemdup(&io, sizeof(io));
}

void access_io_free(struct access_io *io)
{
	netlink_close(&io->wg.nl);
	free(io);
}

bool access_io_is_active(const struct access_io *io)
{
	return io->is_active[ACCESS_PART_CLIENTS] || io->is_active[ACCESS_PART_ROUTING] ||
	       io->is_active[ACCESS_PART_MULTICAST];
}

static bool read_links(struct access_pass *pass)
{
	return pass->links.n > 0 || rtnl_list_links(pass->io->route, &pass->links, &pass->err) == 0;
}

void access_io_pass(struct access_io *io, const struct want_access *want, uint32_t table_flags,
		    struct access_report *ret)
{
	const size_t n_wanted[] = { want->n_clients,
				    want->n_routes + want->is_host_open + want->nodes.n +
					    want->nodes.is_partial + want->front.is_used,
				    want->n_multicasts };
	SCOPED_ARENA(arena);
	struct access_pass pass = { io, want, .arena = &arena };

	memset(ret, 0, sizeof(*ret));
	io->table_flags = table_flags;
	for (enum access_part part = 0; part < ACCESS_PARTS; part++) {
		if (n_wanted[part] == 0 && !io->is_active[part])
			continue;
		pass.err = (struct err){ 0 };
		if (part == ACCESS_PART_ROUTING) {
			ports_pass(&pass, &ret->ports);
			gateway_pass(&pass);
			nodes_pass(&pass, ret);
		} else if (part == ACCESS_PART_CLIENTS && read_links(&pass)) {
			hub_pass(&pass, ret);
		} else if (part == ACCESS_PART_MULTICAST && read_links(&pass)) {
			copier_pass(&pass);
		}
		io->is_active[part] = n_wanted[part] > 0 || pass.err.code;
		if (pass.err.code)
			snprintf(ret->error[part], sizeof(ret->error[part]), "%.*s", TEXT_LEN_MAX,
				 ERR_TEXT(&pass.err));
	}
	free(pass.links.items);
}

/* Updates our routes to follow the current path to each gateway node. Errors are ignored here,
 * because the next access_io_pass() reports them. */
void access_io_follow_paths(struct access_io *io, const struct want_access *want)
{
	SCOPED_ARENA(arena);

	if (want->n_routes > 0 || want->nodes.n > 0 || want->front.has_entries)
		gateway_follow_paths(&(struct access_pass){ io, want, .arena = &arena });
}

int access_io_reset(struct netlink *route, struct netlink *filter, struct err *err)
{
	struct access_io *io = access_io_new(route, filter);
	struct access_report report;

	access_io_pass(io, &(struct want_access){ 0 }, 0, &report);
	access_io_free(io);
	for (enum access_part part = 0; part < ACCESS_PARTS; part++)
		if (*report.error[part])
			return err_refuse(err, EIO, "%s", report.error[part]);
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
