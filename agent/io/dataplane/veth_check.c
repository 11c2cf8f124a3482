/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the link, addresses and routes of an attached pod, for CNI CHECK and `weftctl doctor`. */
#include "io/dataplane/dataplane.h"

#include <errno.h>
#include <linux/if.h>
#include <linux/net_namespace.h>
#include <sys/socket.h>

#include "base/text.h"

/* ---- finding the pod's end of a veth pair */

uint32_t veth_check_peer(struct netlink *host, uint32_t host_ifindex, int netns_fd)
{
	_Alignas(struct nlmsghdr) char buffer[64];
	struct nlmsghdr *request = netlink_request(buffer, RTM_GETNSID, sizeof(struct rtgenmsg));
	struct rtnl_link link;
	uint32_t nsid = RTNL_NO_NSID;

	mnl_attr_put_u32(request, NETNSA_FD, (uint32_t)netns_fd);
	if (!rtnl_get_link_at(host, host_ifindex, &link) ||
	    netlink_ask_attr(host, request, sizeof(struct rtgenmsg), NETNSA_NSID, &nsid,
			     sizeof(nsid), NULL) < 0)
		return 0;
	return nsid != RTNL_NO_NSID && nsid == link.peer_nsid ? link.peer : 0;
}

/* ---- checking the link, addresses and routes inside the pod */

static void decode_address(void *arg, const struct nlmsghdr *message)
{
	struct veth_iface *iface = arg;
	struct rtnl_address address;

	if (!rtnl_read_address(message, &address) || address.ifindex != iface->ifindex)
		return;
	for (size_t i = 0; i < 2; i++)
		iface->has[i] = iface->has[i] || ip_eq(&address.ip, &iface->ips[i]);
}

bool veth_check_read(struct veth_iface *iface)
{
	if (!rtnl_get_link_at(&iface->inside, iface->ifindex, &iface->link))
		return false;
	if (iface->ips[0].len > 0 && !iface->link.ipv6_is_on && (iface->link.flags & IFF_UP))
		iface->ips[1] = (struct ip){ 0 };
	return rtnl_dump(&iface->inside, RTM_GETADDR, AF_UNSPEC, 0, decode_address, NULL, iface,
			 NULL) == 0;
}

struct route_search {
	uint32_t ifindex;
	bool found;
};

static void find_route_out(void *arg, const struct nlmsghdr *message)
{
	struct route_search *search = arg;
	struct rtnl_route route;

	if (rtnl_read_route(message, &route) && route.oif == search->ifindex && route.via.len > 0)
		search->found = true;
}

/* Returns true if the pod can reach other pods from this interface's address, passed in `other`. We
 * look up the route to an adjacent address. Any route will do, unless it uses another Weft
 * interface, where the node would drop the source address as forged. Failing that, we search all
 * routing tables, because the sbr and vrf CNI plugins move our routes out of the main table. */
static bool has_route_out(struct veth_iface *iface, struct ip other)
{
	struct route_search search = { iface->ifindex };
	struct rtnl_route route;
	int result;

	other.b[other.len - 1] ^= 1;
	result = rtnl_match_route(&iface->inside, other, &route, NULL);
	if (result < 0 ? result != -ENETUNREACH
		       : route.type != RTN_LOCAL && (route.protocol != RTNL_PROTOCOL_WEFT ||
						     route.oif == iface->ifindex))
		return true;
	return rtnl_dump(&iface->inside, RTM_GETROUTE, other.len == 4 ? AF_INET : AF_INET6, 0,
			 find_route_out, NULL, &search, NULL) < 0 ||
	       search.found;
}

const char *veth_check_error(struct veth_iface *iface)
{
	if (!(iface->link.flags & IFF_UP))
		return "has its link down";
	for (size_t i = pod_check_first(iface); i < 2 && iface->ips[i].len > 0; i++) {
		if (!iface->has[i])
			return i ? "has lost its IPv6 address" : "has lost its IPv4 address";
		if (!has_route_out(iface, iface->ips[i]))
			return i ? "has no IPv6 route to other pods"
				 : "has no IPv4 route to other pods";
	}
	return NULL;
}

bool veth_check_is_sandbox(const struct veth_iface *iface, bool has_packet_socket)
{
	return (iface->link.flags & IFF_UP) && !iface->has[pod_check_first(iface)] &&
	       (iface->link.master || has_packet_socket);
}

/* ---- the CNI CHECK command */

static int check_inside(struct veth_iface *iface, const struct veth_check *check, struct err *err)
{
	const char *name = check->pod->pod_if, *error;
	char mac[TEXT_MAC_MAX];

	if (!veth_check_read(iface))
		return err_refuse(err, EIO, "%s cannot be read in the pod", name);
	if (veth_check_is_sandbox(iface, check->has_packet_socket))
		return 0;
	if (strcmp(iface->link.name, name) != 0)
		return err_refuse(err, ENODEV, "%s of the pod was renamed to %s", name,
				  iface->link.name);
	error = veth_check_error(iface);
	if (error)
		return err_refuse(err, ENETDOWN, "%s of the pod %s", name, error);
	if (!mac_is_zero(&check->mac) && !mac_eq(&check->mac, &iface->link.mac))
		return err_refuse(err, EINVAL, "%s of the pod has the MAC %s, not %s", name,
				  text_mac(mac, iface->link.mac.b),
				  text_mac(TEXT_BUF(MAC), check->mac.b));
	return 0;
}

int veth_check(const struct veth_sockets *host, const struct veth_check *check, struct err *err)
{
	const struct attach_pod *pod = check->pod;
	uint32_t ifindex = veth_ifindex(host->route, pod->host_if);
	struct want_pod want = attach_pod_want(pod);
	struct ip ip = attach_pod_ip(pod);
	struct veth_iface iface = { .ips = { ip_from4_or_none(ip_to4(&ip)), pod->ip6 } };
	struct rtnl_route route;
	struct rtnl_link link;
	int result;

	if (ifindex == 0 || !rtnl_get_link_at(host->route, ifindex, &link))
		return err_refuse(err, ENODEV, "the host veth %s is missing", pod->host_if);
	if (!(link.flags & IFF_UP))
		return err_refuse(err, ENETDOWN, "the host veth %s is down", pod->host_if);
	if (rtnl_find_route(host->route, ip, &route, NULL) < 0 || route.oif != ifindex)
		return err_refuse(err, ENETUNREACH,
				  "the node does not route %s to the host veth %s",
				  text_ip(TEXT_BUF(IP), ip.b, ip.len), pod->host_if);
	result = bandwidth_check(host->route, &want, ifindex, err);
	if (result < 0 || check->route_fd < 0)
		return result;

	iface.ifindex = veth_check_peer(host->route, ifindex, check->netns_fd);
	if (iface.ifindex == 0)
		return err_refuse(err, ENODEV, "%s of the pod is in another network namespace",
				  pod->pod_if);
	result = netlink_borrow(&iface.inside, check->route_fd, err);
	if (result == 0)
		result = check_inside(&iface, check, err);
	netlink_close(&iface.inside);
	return result;
}
