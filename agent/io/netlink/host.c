/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the underlay address. Also reads other facts about the host, such as its sysctls and
 * which user has a port open. */
#include "io/netlink/netlink.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/netconf.h>
#include <linux/if_addr.h>
#include <linux/magic.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/vfs.h>
#include <unistd.h>
#include <netinet/tcp.h>

#include "base/text.h"

#ifndef SO_NETNS_COOKIE
#define SO_NETNS_COOKIE 71 /* added in Linux 5.14 */
#endif

static const struct rtnl_address *address_of(const struct rtnl_addresses *list, const struct ip *ip)
{
	for (size_t i = 0; i < list->n; i++)
		if (ip_eq(&list->items[i].ip, ip))
			return &list->items[i];
	return NULL;
}

bool host_is_tunnel(const struct rtnl_link *link)
{
	return strncmp(link->name, "weft-vx", 7) == 0 ||
	       rtnl_transport_of(link) != TRANSPORT_TUNNEL;
}

/* ---- choosing the underlay address */

struct choice {
	const struct underlay_config *config;
	struct rtnl_links links;
	struct rtnl_addresses addresses;
	uint8_t ip_len; /* the address length of the family being tried: 4 or 16 */
	struct underlay *ret;
};

static bool refuse_underlay(struct choice *choice, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

static bool refuse_underlay(struct choice *choice, const char *format, ...)
{
	va_list args;

	*choice->ret = (struct underlay){ 0 };
	va_start(args, format);
	vsnprintf(choice->ret->text, sizeof(choice->ret->text), format, args);
	va_end(args);
	return false;
}

#define IP_TEXT(ip) text_ip(TEXT_BUF(IP), (ip).b, (ip).len)

uint8_t host_family(const struct underlay_config *config)
{
	if (config->node_ip.len > 0 || config->advertise.len > 0)
		return config->node_ip.len > 0 ? config->node_ip.len : config->advertise.len;
	if (config->of_node.len > 0)
		return config->of_node.len;
	/* Peers of both families, as from a name with two addresses, leave the choice to us. */
	for (size_t i = 1; i < config->n_peers; i++)
		if (config->peers[i].ip_len != config->peers[0].ip_len)
			return config->last_ip_len;
	return config->n_peers > 0 ? config->peers[0].ip_len : config->last_ip_len;
}

static bool in_range(const struct choice *choice, const struct ip *ip)
{
	return choice->config->range.len > 0 && prefix_has(choice->config->range, ip_to4(ip));
}

/* A DHCP client that gets no answer falls back to 169.254.0.0/16 (RFC 3927). dhcpcd gives such an
 * address global scope, so the scope does not identify it. */
static bool is_dhcp_fallback(const struct ip *ip)
{
	return ip->len == 4 && prefix_has((struct prefix){ 0xa9fe0000, 16 }, ip_to4(ip));
}

/* Returns true if the address can serve as the underlay address. That excludes loopback,
 * link-local, pod and tunnel addresses, as well as IPv6 addresses that are temporary, deprecated or
 * still tentative. */
static bool is_usable(const struct choice *choice, const struct rtnl_address *address)
{
	const struct rtnl_link *link = rtnl_link_at(&choice->links, address->ifindex);

	if (address->ip.len == 16 &&
	    (address->flags & (IFA_F_TEMPORARY | IFA_F_DEPRECATED | IFA_F_TENTATIVE)))
		return false;
	return link && !(link->flags & IFF_LOOPBACK) && (link->flags & IFF_UP) &&
	       address->ip.len == choice->ip_len && address->scope == RT_SCOPE_UNIVERSE &&
	       !is_dhcp_fallback(&address->ip) && !host_is_tunnel(link) &&
	       !in_range(choice, &address->ip);
}

/* Whether the device is a bridge that connects only this host's containers or virtual machines,
 * such as docker0. It has an address even while the host has none that other hosts can reach. */
static bool is_local_bridge(const struct rtnl_links *links, uint32_t ifindex)
{
	const struct rtnl_link *bridge = rtnl_link_at(links, ifindex);

	if (!bridge || strcmp(bridge->kind, "bridge") != 0)
		return false;
	for (size_t i = 0; i < links->n; i++) {
		const struct rtnl_link *port = &links->items[i];

		if (port->master == ifindex && strcmp(port->kind, "veth") != 0 &&
		    strcmp(port->kind, "tun") != 0)
			return false;
	}
	return true;
}

/* Returns the first usable address on a device, or on any device that may lead to other
 * hosts if ifindex is 0. For IPv6 we prefer the current underlay address. The kernel lists the
 * newest address first, so our choice would otherwise change whenever one is added. */
static const struct rtnl_address *first_usable(const struct choice *choice, uint32_t ifindex)
{
	const struct rtnl_address *first = NULL;

	for (size_t i = 0; i < choice->addresses.n; i++) {
		const struct rtnl_address *address = &choice->addresses.items[i];

		if ((ifindex != 0 && address->ifindex != ifindex) || !is_usable(choice, address))
			continue;
		if (ifindex == 0 && is_local_bridge(&choice->links, address->ifindex))
			continue;
		if (!first ||
		    (address->ip.len == 16 && ip_eq(&address->ip, &choice->config->present)))
			first = address;
	}
	return first;
}

static const char *family_sought(const struct choice *choice)
{
	return host_family(choice->config) ? ip_family_name(choice->ip_len) : "IPv4 or IPv6";
}

static bool choose_address(struct choice *choice, const struct rtnl_address *address,
			   const char *reason)
{
	struct underlay *ret = choice->ret;
	const struct rtnl_link *link = rtnl_link_at(&choice->links, address->ifindex);
	char outer[sizeof(", advertised as ") + TEXT_IP_MAX] = "";

	if (!link)
		return refuse_underlay(choice, "the device of %s vanished", IP_TEXT(address->ip));
	*ret = (struct underlay){ .have = true,
				  .ip = address->ip,
				  .advertised = choice->config->advertise,
				  .ifindex = link->ifindex,
				  .mtu = link->mtu,
				  .carrier_changes = link->carrier_changes,
				  .link_len = address->len };
	ret->ethernet = link->hardware == ARPHRD_ETHER;
	if (ret->ethernet && ret->advertised.len == 0)
		ret->nic = link->mac;
	if (ret->ip.len == 16 && link->mtu6 > 0 && link->mtu6 < link->mtu)
		ret->mtu = link->mtu6;
	memcpy(ret->dev, link->name, sizeof(ret->dev));
	if (ret->advertised.len > 0)
		snprintf(outer, sizeof(outer), ", advertised as %s", IP_TEXT(ret->advertised));
	snprintf(ret->text, sizeof(ret->text), "%s on %s%s: %s", IP_TEXT(ret->ip), ret->dev, outer,
		 reason);
	return true;
}

static bool choose_node_ip(struct choice *choice)
{
	struct ip ip = choice->config->node_ip;
	const struct rtnl_address *address = address_of(&choice->addresses, &ip);

	if (!address)
		return refuse_underlay(choice,
				       "no device of this host has the address %s (--node-ip)",
				       IP_TEXT(ip));
	if (in_range(choice, &ip))
		return refuse_underlay(choice, "--node-ip %s is inside the pods' range %s",
				       IP_TEXT(ip),
				       text_prefix(TEXT_BUF(PREFIX), choice->config->range.ip,
						   choice->config->range.len));
	if (address->flags & IFA_F_TENTATIVE)
		return refuse_underlay(choice, "--node-ip %s %s", IP_TEXT(ip),
				       address->flags & IFA_F_DADFAILED
					       ? "is in use by another host"
					       : "is still being checked for duplicates");
	return choose_address(choice, address, "given with --node-ip");
}

static bool choose_iface(struct choice *choice)
{
	const char *name = choice->config->iface;
	const struct rtnl_link *link = rtnl_link_named(&choice->links, name);
	const struct rtnl_address *address = link ? first_usable(choice, link->ifindex) : NULL;

	if (!link)
		return refuse_underlay(choice, "device %s does not exist (--iface)", name);
	if (address)
		return choose_address(choice, address,
				      "the first address of the device given with --iface");
	if (!(link->flags & IFF_UP))
		return refuse_underlay(choice, "%s (--iface) is down", name);
	return refuse_underlay(choice, "%s (--iface) has no usable %s address", name,
			       family_sought(choice));
}

/* Returns the source address that the kernel would use towards `to`, or NULL. With IPv6 the kernel
 * may prefer a temporary or new address (RFC 6724 section 5). We then choose a stable one of the
 * same device. */
static const struct rtnl_address *source_towards(struct choice *choice, struct netlink *nl,
						 struct ip to)
{
	struct rtnl_route route;
	const struct rtnl_address *address, *other;

	if (to.len != choice->ip_len || rtnl_find_route(nl, to, &route, NULL) < 0 ||
	    route.type == RTN_LOCAL)
		return NULL;
	address = address_of(&choice->addresses, &route.src);
	if (!address || to.len == 4)
		return address && is_usable(choice, address) ? address : NULL;
	other = first_usable(choice, address->ifindex);
	if (!other || ip_eq(&other->ip, &choice->config->present) || !is_usable(choice, address))
		return other;
	return address;
}

/* If the chosen address is not `out`, the source address of the default route, adds a note for the
 * user, who may have expected `out`. With Vagrant, for example, the default route uses a NAT
 * interface that has the same address on every machine, and peers are reached through a second
 * one. */
static void explain_unused_default(struct choice *choice, const struct rtnl_address *out)
{
	struct underlay *ret = choice->ret;
	size_t len = strlen(ret->text);
	const struct rtnl_link *link = out ? rtnl_link_at(&choice->links, out->ifindex) : NULL;

	if (link && !ip_eq(&out->ip, &ret->ip))
		snprintf(ret->text + len, sizeof(ret->text) - len,
			 "; %s on %s has the default route and is not used", IP_TEXT(out->ip),
			 link->name);
}

/* We find the default route by looking up this address. It is reserved for documentation (RFC 9637
 * for IPv6), so no more specific route should match. */
static struct ip somewhere_outside(uint8_t ip_len)
{
	return ip_len == 16 ? (struct ip){ { 0x3f, 0xff, [15] = 1 }, 16 }
			    : ip_from4(RTNL_SOMEWHERE_OUTSIDE);
}

static bool choose_by_routes(struct choice *choice, struct netlink *nl)
{
	const struct rtnl_address *out =
		source_towards(choice, nl, somewhere_outside(choice->ip_len));
	const struct rtnl_address *first = first_usable(choice, 0);

	for (size_t i = 0; i < choice->config->n_peers; i++) {
		struct ip peer = endpoint_ip(&choice->config->peers[i]);
		const struct rtnl_address *address = source_towards(choice, nl, peer);
		char reason[64];

		if (!address)
			continue;
		snprintf(reason, sizeof(reason), "the route to peer %s", IP_TEXT(peer));
		if (!choose_address(choice, address, reason))
			return false;
		explain_unused_default(choice, out);
		return true;
	}
	if (out)
		return choose_address(
			choice, out,
			choice->config->n_peers > 0
				? "the default route's address, since no peer can be reached"
				: "the default route's address, since no peers are given");
	if (first)
		return choose_address(choice, first,
				      "the host's first address, since there is no default route");
	return refuse_underlay(choice, "this host has no usable %s address yet",
			       family_sought(choice));
}

/* Returns the address in the Kubernetes Node object if it can be the underlay address, or NULL. It
 * cannot if no local device has it, as when it belongs to a NAT gateway, or if it is on a device
 * other than --iface. Unlike is_usable(), we accept the loopback device, because hosts with a
 * routing daemon keep their address there. */
static const struct rtnl_address *address_of_node(const struct choice *choice)
{
	const struct underlay_config *config = choice->config;
	const struct rtnl_address *address = address_of(&choice->addresses, &config->of_node);
	const struct rtnl_link *link = address ? rtnl_link_at(&choice->links, address->ifindex)
					       : NULL;

	if (!link || address->ip.len != choice->ip_len || !ip_is_host(&address->ip) ||
	    in_range(choice, &address->ip) || (address->flags & IFA_F_TENTATIVE))
		return NULL;
	return config->iface && config->iface[0] && strcmp(config->iface, link->name) != 0
		       ? NULL
		       : address;
}

static bool choose_in_family(struct choice *choice, struct netlink *nl, uint8_t ip_len)
{
	const struct underlay_config *config = choice->config;
	const struct rtnl_address *of_node;

	choice->ip_len = ip_len;
	if (config->node_ip.len > 0)
		return choose_node_ip(choice);
	of_node = address_of_node(choice);
	if (of_node)
		return choose_address(choice, of_node, "the Node's address");
	if (config->iface && config->iface[0])
		return choose_iface(choice);
	return choose_by_routes(choice, nl);
}

/* Takes the source that the kernel prefers, even a temporary one. WireGuard will send from it, and
 * a peer's firewall admits only packets from the address to which that peer has sent. */
static struct ip find_other_ip(struct netlink *nl, const struct underlay *underlay)
{
	struct rtnl_route route;

	if (!underlay->have ||
	    rtnl_find_route(nl, somewhere_outside(underlay->ip.len == 4 ? 16 : 4), &route, NULL) <
		    0 ||
	    route.oif != underlay->ifindex || !ip_is_public(&route.src))
		return (struct ip){ 0 };
	return route.src;
}

void host_underlay(struct netlink *nl, const struct underlay_config *config, struct underlay *ret)
{
	struct choice choice = { .config = config, .ret = ret };
	uint8_t ip_len = host_family(config);
	struct err err = { 0 };

	*ret = (struct underlay){ 0 };
	if (rtnl_list_links(nl, &choice.links, &err) < 0 ||
	    rtnl_list_addresses(nl, &choice.addresses, &err) < 0)
		refuse_underlay(&choice, "%.200s", err.text);
	else if (!choose_in_family(&choice, nl, ip_len ? ip_len : 4) && ip_len == 0)
		choose_in_family(&choice, nl, 16);
	ret->other_ip = find_other_ip(nl, ret);
	free(choice.links.items);
	free(choice.addresses.items);
}

/* ---- the host's identity and resources */

/* Reads the first line of a small file. On failure the result is "". */
static void read_line(const char *path, char *out, size_t size)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t got;

	memset(out, 0, size);
	if (fd < 0)
		return;
	got = read(fd, out, size - 1);
	close(fd);
	out[got > 0 ? strcspn(out, "\n") : 0] = 0;
}

long host_read_number(const char *path, long absent)
{
	char line[64] = "";

	read_line(path, line, sizeof(line));
	return line[0] ? strtol(line + strcspn(line, "-0123456789"), NULL, 10) : absent;
}

void host_facts(struct netlink *nl, struct host_facts *ret)
{
	socklen_t size = sizeof(ret->netns_cookie);

	*ret = (struct host_facts){ 0 };
	if (getsockopt(nl->fd, SOL_SOCKET, SO_NETNS_COOKIE, &ret->netns_cookie, &size) < 0)
		ret->netns_cookie = 0;
	read_line("/proc/sys/kernel/random/boot_id", ret->boot_id, sizeof(ret->boot_id));
}

struct host_usage host_usage(void)
{
	struct rusage used = { 0 };
	char line[64];
	const char *pages;

	(void)getrusage(RUSAGE_SELF, &used);
	read_line("/proc/self/statm", line, sizeof(line));
	pages = line + strcspn(line, " "); /* the second field is the resident set size */
	return (struct host_usage){
		.cpu_us = (uint64_t)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) * 1000000 +
			  (uint64_t)(used.ru_utime.tv_usec + used.ru_stime.tv_usec),
		.resident_bytes = strtoull(pages, NULL, 10) * (uint64_t)sysconf(_SC_PAGESIZE),
	};
}

/* Truncates `path` to its parent directory. Returns false if it has no parent. */
static bool go_up(char *path)
{
	char *slash = strrchr(path, '/');

	if (slash == path)
		slash++; /* keep the slash of "/" */
	if (!slash || *slash == '\0')
		return false;
	*slash = '\0';
	return true;
}

int host_is_memory(const char *path, bool *ret, struct err *err)
{
	char where[PATH_MAX];
	struct statfs about;
	int result;

	snprintf(where, sizeof(where), "%s", path);
	while ((result = statfs(where, &about)) < 0 && errno == ENOENT && go_up(where))
		;
	if (result < 0)
		return err_set(err, errno, "check the file system of %s", path);
	*ret = about.f_type == TMPFS_MAGIC || about.f_type == RAMFS_MAGIC;
	return 0;
}

bool host_has_ipv6(void)
{
	int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return false;
	close(fd);
	return true;
}

/* ---- checking that the host's sysctls allow IPv6 for pods */

/* Returns the value of a link's IPv6 sysctl, or -1 if it does not exist. */
static int read_setting(const char *link, const char *name)
{
	char path[96];

	snprintf(path, sizeof(path), "/proc/sys/net/ipv6/conf/%s/%s", link, name);
	return (int)host_read_number(path, -1);
}

/* Finds a NIC whose default route comes from router advertisements. Switching forwarding on would
 * remove that route (rt6_purge_dflt_routers in the kernel). */
static bool find_learning_nic(struct netlink *nl, char ret[static IF_NAMESIZE])
{
	/* We find the default route by looking up this address. It is reserved for documentation
	 * (RFC 3849), so no more specific route should match. */
	struct ip outside = { { 0x20, 0x01, 0x0d, 0xb8, 0xff, 0xff, [15] = 1 }, 16 };
	struct rtnl_route route;

	return rtnl_match_route(nl, outside, &route, NULL) == 0 && route.protocol == RTPROT_RA &&
	       if_indextoname(route.oif, ret) && read_setting(ret, "accept_ra") == 1;
}

void host_check_ipv6(struct netlink *route, const char *disabled_on, struct hint *ret)
{
	char nic[IF_NAMESIZE], command[HINT_TEXT_SIZE];

	*ret = (struct hint){ 0 };
	if (!host_has_ipv6()) {
		hint_set(ret, "",
			 "the kernel has no IPv6 support: boot without ipv6.disable=1, or use "
			 "--families v4");
	} else if (disabled_on[0] || read_setting("default", "disable_ipv6") == 1) {
		hint_set(ret, "sysctl -w net.ipv6.conf.all.disable_ipv6=0", "it is disabled on %s",
			 disabled_on[0] ? disabled_on : "new links");
	} else if (read_setting("all", "forwarding") != 0) {
		return;
	} else if (find_learning_nic(route, nic)) {
		snprintf(command, sizeof(command),
			 "sysctl -w net/ipv6/conf/%s/accept_ra=2 net.ipv6.conf.all.forwarding=1",
			 nic);
		hint_set(ret, command,
			 "forwarding is off, and with accept_ra=1 enabling it would remove the "
			 "routes that %s learnt from its router",
			 nic);
	} else {
		hint_set(ret, "sysctl -w net.ipv6.conf.all.forwarding=1", "forwarding is off");
	}
}

/* ---- finding out who is using a port */

struct host_socket {
	uint16_t port;
	bool is_for_others; /* it is neither connected nor bound to a loopback address */
	long long uid;
};

typedef void socket_visit(void *arg, const struct host_socket *found);

/* The address is in hexadecimal, in words of the host's byte order. */
static bool is_loopback(const char *address)
{
	uint32_t words[4] = { 0 };
	int n = sscanf(address, "%8x%8x%8x%8x", &words[0], &words[1], &words[2], &words[3]);

	if (n == 1)
		return ntohl(words[0]) >> 24 == 127;
	return words[0] == 0 && (ntohl(words[3]) == 1 || ntohl(words[3]) >> 24 == 127);
}

static void visit_sockets(const char *protocol, socket_visit *visit, void *arg)
{
	for (int ipv6 = 0; ipv6 <= 1; ipv6++) {
		char path[32], line[256], address[33];
		unsigned port, state;
		long long uid;
		FILE *file;

		snprintf(path, sizeof(path), "/proc/net/%s%s", protocol, ipv6 ? "6" : "");
		file = fopen(path, "re");
		while (file && fgets(line, sizeof(line), file)) {
			if (sscanf(line, "%*s %32[^:]:%x %*s %x %*s %*s %*s %lld", address, &port,
				   &state, &uid) != 4)
				continue;
			/* The file lists listening sockets first. Stop at the first connection,
			 * because there may be millions of them. */
			if (*protocol == 't' && state != TCP_LISTEN)
				break;
			visit(arg, &(struct host_socket){ (uint16_t)port,
							  state != TCP_ESTABLISHED &&
								  !is_loopback(address),
							  uid });
		}
		if (file)
			fclose(file);
	}
}

static void note_server(void *ports, const struct host_socket *found)
{
	if (found->is_for_others)
		bitmap_set(ports, found->port);
}

void host_list_servers(const char *protocol, struct bitmap *ports)
{
	visit_sockets(protocol, note_server, ports);
}

static void note_holder(void *arg, const struct host_socket *found)
{
	struct host_socket *wanted = arg;

	if (found->port == wanted->port && wanted->uid < 0)
		wanted->uid = found->uid;
}

/* The message identifies the port's holder only by uid. Finding the program's name would mean
 * inspecting other users' processes, which weftd is not permitted to do. */
void host_port_taken(const char *protocol, uint16_t port, struct err *err)
{
	struct host_socket found = { port, .uid = -1 };
	char who[48] = "another program";

	visit_sockets(protocol, note_holder, &found);
	if (found.uid >= 0)
		snprintf(who, sizeof(who), "a process with uid %lld", found.uid);
	err_refuse(err, EADDRINUSE, "%s holds port %u/%s ('ss -%capn sport = %u' shows it)", who,
		   port, protocol, *protocol, port);
}

/* ---- reading net.ipv4.ip_forward */

int host_read_ip_forward(struct netlink *nl, uint32_t *ret, struct err *err)
{
	char buffer[64];
	struct nlmsghdr *request =
		netlink_request(buffer, RTM_GETNETCONF, sizeof(struct netconfmsg));
	struct netconfmsg *header = mnl_nlmsg_get_payload(request);

	header->ncm_family = AF_INET;
	mnl_attr_put_u32(request, NETCONFA_IFINDEX, (uint32_t)NETCONFA_IFINDEX_ALL);
	return netlink_ask_attr(nl, request, sizeof(*header), NETCONFA_FORWARDING, ret,
				sizeof(*ret), err);
}
