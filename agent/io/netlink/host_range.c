/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects other uses of the pod range on this host. A wider route, such as 10.0.0.0/8, is not a
 * conflict in itself, because Weft's more specific routes take precedence. It is a conflict if this
 * machine really talks to a host inside the range, which would become unreachable.
 */
#include "io/netlink/netlink.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/text.h"

#define IP_TEXT(ip) text_ip(TEXT_BUF(IP), (ip).b, (ip).len)

static bool is_our_link(const struct rtnl_links *links, uint32_t ifindex)
{
	const struct rtnl_link *link = rtnl_link_at(links, ifindex);

	return link && (host_is_tunnel(link) || rtnl_is_host_veth(link->name));
}

const char *host_range_network_of(const struct rtnl_link *link)
{
	static const struct {
		const char *link, *network;
	} known[] = {
		{ "cni0", "the bridge plugin or flannel" },
		{ "flannel.1", "flannel" },
		{ "flannel-wg", "flannel" },
		{ "weave", "Weave Net" },
		{ "vxlan.calico", "Calico" },
		{ "cilium_host", "Cilium" }, /* deleting it also deletes cilium_net */
		{ "cilium_vxlan", "Cilium" },
	};

	for (size_t i = 0; link && i < ARRAY_SIZE(known); i++)
		if (strcmp(link->name, known[i].link) == 0)
			return known[i].network;
	return NULL;
}

/* ---- finding other programs' routes inside the pod range */

struct overlap {
	struct ip_prefix range;
	struct rtnl_links links;
	bool found;
	struct rtnl_route route;
	const struct rtnl_link *rival; /* another pod network's link with such a route, or NULL */
};

static bool may_conflict(const struct rtnl_route *route)
{
	switch (route->type) {
	case RTN_BROADCAST:
	case RTN_MULTICAST:
	case RTN_ANYCAST:
	case RTN_THROW:
		return false;
	default:
		return route->dst.len > 0 && route->protocol != RTNL_PROTOCOL_WEFT;
	}
}

static void look_for_overlap(void *arg, const struct nlmsghdr *message)
{
	struct overlap *overlap = arg;
	const struct rtnl_link *link;
	struct rtnl_route route;

	if (!rtnl_read_route(message, &route) || !may_conflict(&route))
		return;
	if (route.dst.len < overlap->range.len || !ip_prefix_has(overlap->range, &route.dst.ip) ||
	    is_our_link(&overlap->links, route.oif))
		return;
	/* Many networks use cni0, so any other link tells more. */
	link = rtnl_link_at(&overlap->links, route.oif);
	if (host_range_network_of(link) && (!overlap->rival || strcmp(link->name, "cni0") != 0))
		overlap->rival = link;
	if (!overlap->found)
		overlap->route = route;
	overlap->found = true;
}

static void forget_overlap(void *arg)
{
	struct overlap *overlap = arg;

	overlap->found = false;
	overlap->rival = NULL;
}

/* The caller frees overlap->links. */
static int find_overlap(struct netlink *nl, struct overlap *overlap, struct err *err)
{
	int result = rtnl_list_links(nl, &overlap->links, err);

	if (result < 0)
		return result;
	return rtnl_dump(nl, RTM_GETROUTE, overlap->range.ip.len == 16 ? AF_INET6 : AF_INET, 0,
			 look_for_overlap, forget_overlap, overlap, err);
}

int host_range_overlap(struct netlink *nl, struct ip_prefix range, struct err *err)
{
	struct overlap overlap = { .range = range };
	const struct rtnl_link *link;
	int result = find_overlap(nl, &overlap, err);

	if (result == 0 && overlap.found) {
		link = rtnl_link_at(&overlap.links, overlap.route.oif);
		result = err_refuse(err, EEXIST,
				    "the range %s/%u overlaps the route %s/%u%s%s of this host",
				    IP_TEXT(range.ip), range.len, IP_TEXT(overlap.route.dst.ip),
				    overlap.route.dst.len, link ? " on " : "",
				    link ? link->name : "");
	}
	free(overlap.links.items);
	return result;
}

const char *host_range_find_rival(struct netlink *nl, struct prefix range)
{
	struct overlap overlap = { .range = ip_prefix_from4(range) };
	const char *network = find_overlap(nl, &overlap, &(struct err){ 0 }) == 0
				      ? host_range_network_of(overlap.rival)
				      : NULL;

	free(overlap.links.items);
	return network;
}

/* ---- finding gateways, DNS servers and connected hosts inside the pod range */

struct search {
	struct netlink *nl;
	struct prefix range;
	struct rtnl_links links;
	uint32_t found;
	const char *role; /* how this machine uses the host `found`, or NULL if there is none yet */
};

/* Records a conflict if `ip`, a host that this machine uses, lies inside the pod range. If the host
 * has no route anyway, or Weft already routes it, our routes cannot cut it off and it is
 * ignored. */
static void consider_host(struct search *search, uint32_t ip, const char *role)
{
	struct rtnl_route route;

	if (search->role || !prefix_has(search->range, ip) ||
	    rtnl_match_route(search->nl, ip_from4(ip), &route, NULL) < 0)
		return;
	if (route.protocol == RTNL_PROTOCOL_WEFT || is_our_link(&search->links, route.oif))
		return;
	search->found = ip;
	search->role = role;
}

static void look_at_gateway(void *arg, const struct nlmsghdr *message)
{
	struct search *search = arg;
	struct rtnl_route route;

	if (!rtnl_read_route(message, &route) || is_our_link(&search->links, route.oif) ||
	    !prefix_has(search->range, ip_to4(&route.via)))
		return;
	search->found = ip_to4(&route.via);
	search->role = "a gateway of this host";
}

static void look_at_resolver(struct search *search, const char *line)
{
	char address[TEXT_IP4_MAX];
	uint32_t ip;

	if (sscanf(line, "nameserver %15s", address) == 1 &&
	    text_parse_ip4(address, &ip, NULL) == 0)
		consider_host(search, ip, "a DNS server of this host");
}

/* Parses an address from /proc/net/tcp or tcp6, where each 32-bit word is printed in host byte
 * order. Returns 0 unless the address is IPv4 or IPv4-mapped. */
static uint32_t parse_socket_address(const char *hex)
{
	unsigned words[4];
	int n = sscanf(hex, "%8x%8x%8x%8x", &words[0], &words[1], &words[2], &words[3]);
	bool is_mapped = n == 4 && !words[0] && !words[1] && words[2] == htonl(0xffff);

	return n == 1 || is_mapped ? ntohl(words[n - 1]) : 0;
}

/* Checks whether the remote end of a TCP connection is a host inside the range. Connections to pods
 * of a previous pod network may linger, and must not count. We recognise them by a local address
 * inside the range, or by unanswered TCP retransmissions or keepalives. */
static void look_at_connection(struct search *search, const char *line)
{
	unsigned state, retransmissions, probes;
	char local[33], remote[33];

	if (sscanf(line, "%*s %32[^:]:%*x %32[^:]:%*x %x %*s %*s %x %*u %u", local, remote, &state,
		   &retransmissions, &probes) != 5)
		return;
	if (state == TCP_ESTABLISHED && retransmissions + probes == 0 &&
	    !prefix_has(search->range, parse_socket_address(local)))
		consider_host(search, parse_socket_address(remote),
			      "which is connected to this host");
}

static void search_file(struct search *search, const char *path,
			void (*look_at)(struct search *search, const char *line))
{
	FILE *file = fopen(path, "re");
	char line[256];

	if (!file)
		return;
	while (!search->role && fgets(line, sizeof(line), file))
		look_at(search, line);
	fclose(file);
}

int host_range_check(struct netlink *nl, struct prefix range, struct err *err)
{
	struct search search = { nl, range };
	int result = host_range_overlap(nl, ip_prefix_from4(range), err);

	if (result < 0)
		return result;
	result = rtnl_list_links(nl, &search.links, err);
	if (result == 0)
		result = rtnl_dump(nl, RTM_GETROUTE, AF_INET, 0, look_at_gateway, NULL, &search,
				   err);
	search_file(&search, "/etc/resolv.conf", look_at_resolver);
	search_file(&search, "/run/systemd/resolve/resolv.conf", look_at_resolver);
	search_file(&search, "/proc/net/tcp", look_at_connection);
	search_file(&search, "/proc/net/tcp6", look_at_connection);
	free(search.links.items);
	if (result < 0 || !search.role)
		return result;
	return err_refuse(err, EEXIST, "the range %s contains %s, %s",
			  text_prefix(TEXT_BUF(PREFIX), range.ip, range.len),
			  text_ip4(TEXT_BUF(IP4), search.found), search.role);
}

/* The list avoids 10.80.0.0/12, where podman has its networks, and 10.96.0.0/12 and 10.240.0.0/12,
 * where Kubernetes usually has Services and pods. */
struct prefix host_range_find_free(struct netlink *nl, struct prefix rejected)
{
	static const uint32_t firsts[] = { 0x0a400000, 0x0a700000, 0x0a900000, 0x0aa00000,
					   0x0ab00000, 0x64400000, 0x64500000 };

	for (size_t i = 0; i < ARRAY_SIZE(firsts); i++) {
		struct prefix range = { firsts[i], RANGE_LEN_MIN };

		if (!prefix_has(range, rejected.ip) &&
		    host_range_check(nl, range, &(struct err){ 0 }) == 0)
			return range;
	}
	return (struct prefix){ 0 };
}
