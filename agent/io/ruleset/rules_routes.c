/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules that lead pods to a network behind a gateway node, or to a host that has been opened. A
 * packet gets a mark if its pod may use a route to its destination:
 *
 *   MARK_TO_GATEWAY  on the pod's node. An ip rule sends it to our routing table
 *                    (access/gateway.c), which leads into the tunnel.
 *   MARK_AT_GATEWAY  on the gateway. rules.c and the host's firewall let only such packets pass
 *                    from the overlay to the outside, or to the host itself. rules_exit.c
 *                    does the same for the gateway's own pods that have an exit.
 *
 * Only a flow's original direction is marked, so replies from a host port return the way the
 * request came. Exits and visitors (rules_front.c) use the same marks.
 */
#include "io/ruleset/rows.h"

#include "base/text.h"

/* ---- the lists */

/* A route's set is named after its prefix, so that a restarted agent finds the same one. */
static void add_route(struct instances *list, const struct want_access_route *route)
{
	const struct ip_prefix *prefix = &route->gateway.prefix;
	struct instance *it =
		instances_add(list, (struct instance){ *prefix, .pods = route->pods });

	snprintf(it->name, sizeof(it->name), "%s_%u",
		 text_ip(TEXT_BUF(IP), prefix->ip.b, prefix->ip.len), prefix->len);
	for (char *colon; (colon = strchr(it->name, ':'));)
		*colon = '.';
}

static void add_routes(const struct ruleset_settings *settings, bool here, struct instances *list)
{
	for (size_t i = 0; i < settings->access->n_routes; i++) {
		const struct want_access_route *route = &settings->access->routes[i];

		if ((route->gateway.state == GATEWAY_HERE) == here &&
		    ruleset_range_of(settings, route->gateway.prefix.ip.len).ip.len > 0)
			add_route(list, route);
	}
}

static void each_route_here(const struct ruleset_settings *settings, struct instances *list)
{
	add_routes(settings, true, list);
}

static void each_route_elsewhere(const struct ruleset_settings *settings, struct instances *list)
{
	add_routes(settings, false, list);
}

/* Lists the parts of this node's own LANs that a route through another node covers. */
static void each_covered_lan(const struct ruleset_settings *settings, struct instances *list)
{
	struct instances routes = { 0 };

	each_route_elsewhere(settings, &routes);
	for (size_t i = 0; i < routes.n; i++)
		for (size_t k = 0; k < settings->lans.n; k++) {
			struct ip_prefix route = routes.items[i].prefix;
			struct ip_prefix lan = settings->lans.items[k];

			if (ip_prefix_overlaps(lan, route))
				instances_add_prefix(list, lan.len > route.len ? lan : route);
		}
	free(routes.items);
}

static void all_off_lan(const struct ruleset_settings *settings, struct instances *list)
{
	instances_add_pods(list, settings->access->off_lan);
}

static void each_open_host(const struct ruleset_settings *settings, struct instances *list)
{
	if (settings->access->is_host_open)
		instances_add_pods(list, settings->access->open_to);
}

/* ---- the sets and rules */

static const struct set_row sets[] = {
	{ "route_off_lan", DUAL, all_off_lan },
	{ "route_*_pods", ALWAYS, each_route_here },
	{ "route_*_pods", ALWAYS, each_route_elsewhere },
	{ "route_host_pods", DUAL, each_open_host },
	{ 0 },
};

/* clang-format off */
static const struct row rows[] = {
	{ "route_choose", "answers go back as they came", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	/* Clients and pods with an exit are not on the node's LANs, so they use the route. */
	{ "route_choose", "this node's own LAN wins", ALWAYS,
	  { { DADDR, ITS }, { SADDR_IN, .op = NOT, .name = "route_off_lan" }, { ACCEPT } },
	  each_covered_lan },
	{ "route_choose", "this pod may use the route", ALWAYS,
	  { { DADDR, ITS }, { IIF, VETH }, { SADDR_IN, .name = "route_*_pods" },
	    { SET_MARK, MARK_TO_GATEWAY }, { ACCEPT } }, each_route_elsewhere },
	{ "route_choose", "this pod may use the route", ALWAYS,
	  { { DADDR, ITS }, { IIF, OVERLAY }, { SADDR_IN, .name = "route_*_pods" },
	    { SET_MARK, MARK_AT_GATEWAY }, { ACCEPT } }, each_route_here },
	{ "route_choose", "this pod may use the route", ALWAYS,
	  { { DADDR, ITS }, { IIF, VETH }, { SADDR_IN, .name = "route_*_pods" },
	    { SET_MARK, MARK_AT_GATEWAY }, { ACCEPT } }, each_route_here },
	{ "route_choose", "a host port on the gateway's address in its LAN", STANDALONE,
	  { { CT_STATUS, IPS_DST_NAT }, { FIRST_DADDR, ITS }, { SADDR_IN, .name = "route_*_pods" },
	    { SET_MARK, MARK_AT_GATEWAY }, { ACCEPT } }, each_route_here },
	/* The sender's node needs no mark, because this host's address is in the pod range. */
	{ "route_choose", "this sender may connect to the host", DUAL,
	  { { DADDR, OVERLAY_IP }, { SADDR_IN, .name = "route_host_pods" },
	    { SET_MARK, MARK_AT_GATEWAY }, { ACCEPT } }, each_open_host },
	{ "route_choose", "and to its host ports", DUAL,
	  { { CT_STATUS, IPS_DST_NAT }, { SADDR_IN, .name = "route_host_pods" },
	    { SET_MARK, MARK_AT_GATEWAY }, { ACCEPT } }, each_open_host },
	{ "route_choose", "and a local pod to all its addresses", DUAL,
	  { { IIF, VETH }, { SADDR_IN, .name = "route_host_pods" }, { TO_THIS_HOST },
	    { SET_MARK, MARK_AT_GATEWAY }, { ACCEPT } }, each_open_host },

	/* These packets would leak through the default route whenever our ip rule is removed, as
	 * systemd-networkd does when it starts. */
	{ "route_finish", "a route's packets leave only through its gateway", ALWAYS,
	  { { MARK, MARK_TO_GATEWAY }, { OIF, OVERLAY, NOT }, { DROP } } },
	/* A tunnel would copy the mark to the outer packet. */
	{ "route_finish", "the mark has done its work", ALWAYS,
	  { { MARK, MARK_TO_GATEWAY }, { SET_MARK, MARK_NONE }, { ACCEPT } } },
	{ "route_finish", "the mark has done its work", ALWAYS,
	  { { MARK, MARK_AT_GATEWAY }, { SET_MARK, MARK_NONE }, { ACCEPT } } },
	{ "route_finish", "answers", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "route_finish", "a host port or a Service", ALWAYS,
	  { { CT_STATUS, IPS_DST_NAT }, { ACCEPT } } },
	/* Chain `forward` would not cut off its flows, because it judges only first packets. */
	{ "route_finish", "this pod may no longer use the route", ALWAYS,
	  { { DADDR, ITS }, { IIF, OVERLAY }, { DROP } }, each_route_here },

	{ "route_keep_out", "this node only has the same address", ALWAYS,
	  { { MARK, MARK_TO_GATEWAY }, { DROP } } },
	{ 0 },
};
/* clang-format on */

const struct subject rules_routes = { "route_", "routes", PART(CONNTRACK), rows, sets };
