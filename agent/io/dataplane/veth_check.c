/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the link, addresses and routes of an attached pod, for CNI CHECK and the doctor. */
#include "io/dataplane/veth.h"

#include <errno.h>
#include <linux/if.h>
#include <linux/net_namespace.h>
#include <sys/socket.h>

#include "base/text.h"
#include "io/dataplane/bandwidth.h"
#include "io/netlink/netlink.h"

/* ---- the other end of a host veth */

uint32_t pod_check_peer(struct netlink *host, uint32_t host_ifindex, int netns_fd)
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

/* ---- inside */

static void take_address(void *arg, const struct nlmsghdr *message)
{
	struct pod_view *view = arg;
	struct rtnl_address address;

	if (!rtnl_read_address(message, &address) || address.ifindex != view->ifindex)
		return;
	for (size_t i = 0; i < 2; i++)
		view->has[i] = view->has[i] || ip_eq(&address.ip, &view->ips[i]);
}

bool pod_check_read(struct pod_view *view)
{
	if (!rtnl_get_link_at(&view->inside, view->ifindex, &view->link))
		return false;
	if (!view->link.ipv6_is_on && (view->link.flags & IFF_UP))
		view->ips[1] = (struct ip){ 0 };
	return rtnl_dump_addresses(&view->inside, AF_UNSPEC, take_address, NULL, view, NULL) >= 0;
}

struct way_out {
	uint32_t ifindex;
	bool found;
};

static void take_way_out(void *arg, const struct nlmsghdr *message)
{
	struct way_out *way = arg;
	struct rtnl_route route;

	if (rtnl_read_route(message, &route) && route.oif == way->ifindex && route.via.len > 0)
		way->found = true;
}

/* Any route to another pod is fine, unless it uses another interface of Weft, where the node would
 * drop this source address. We search all tables, because the plugins sbr and vrf move our
 * routes. */
static bool has_way_out(struct pod_view *view, struct ip other)
{
	struct way_out way = { view->ifindex };
	struct rtnl_route route;
	int result;

	other.b[other.len - 1] ^= 1;
	result = rtnl_match_route(&view->inside, other, &route, NULL);
	if (result < 0 ? result != -ENETUNREACH
		       : route.type != RTN_LOCAL && (route.protocol != RTNL_PROTOCOL_WEFT ||
						     route.oif == view->ifindex))
		return true;
	return rtnl_dump_routes(&view->inside, other.len == 4 ? AF_INET : AF_INET6, 0, take_way_out,
				NULL, &way, NULL) < 0 ||
	       way.found;
}

const char *pod_check_trouble(struct pod_view *view)
{
	if (!(view->link.flags & IFF_UP))
		return "has its link down";
	for (size_t i = 0; i < 2 && view->ips[i].len > 0; i++) {
		if (!view->has[i])
			return i ? "has lost its IPv6 address" : "has lost its IPv4 address";
		if (!has_way_out(view, view->ips[i]))
			return i ? "has no IPv6 route to other pods"
				 : "has no IPv4 route to other pods";
	}
	return NULL;
}

bool pod_check_serves_guest(const struct pod_view *view, bool has_packet_socket)
{
	return (view->link.flags & IFF_UP) && !view->has[0] &&
	       (view->link.master || has_packet_socket);
}

/* ---- CHECK */

static int judge_inside(struct pod_view *view, const struct pod_check *check, struct err *err)
{
	const char *name = check->pod->pod_if, *trouble;
	char mac[TEXT_MAC_MAX];

	if (!pod_check_read(view))
		return err_refuse(err, EIO, "%s cannot be read in the pod", name);
	if (pod_check_serves_guest(view, check->has_packet_socket))
		return 0;
	if (strcmp(view->link.name, name) != 0)
		return err_refuse(err, ENODEV, "%s of the pod was renamed to %s", name,
				  view->link.name);
	trouble = pod_check_trouble(view);
	if (trouble)
		return err_refuse(err, ENETDOWN, "%s of the pod %s", name, trouble);
	if (!mac_is_zero(&check->mac) && !mac_eq(&check->mac, &view->link.mac))
		return err_refuse(err, EINVAL, "%s of the pod has the MAC %s, not %s", name,
				  text_mac(mac, view->link.mac.b),
				  text_mac(TEXT_BUF(MAC), check->mac.b));
	return 0;
}

static int check_inside(struct netlink *host, uint32_t host_ifindex, const struct pod_check *check,
			struct err *err)
{
	const struct attach_pod *pod = check->pod;
	struct pod_view view = { .ifindex = pod_check_peer(host, host_ifindex, check->netns_fd),
				 .ips = { ip_from4(pod->ip), pod->ip6 } };
	int result;

	if (view.ifindex == 0)
		return err_refuse(err, ENODEV, "%s of the pod is in another network namespace",
				  pod->pod_if);
	result = netlink_borrow(&view.inside, check->route_fd, err);
	if (result == 0)
		result = judge_inside(&view, check, err);
	netlink_close(&view.inside);
	return result;
}

int pod_check(const struct pods_sockets *host, const struct pod_check *check, struct err *err)
{
	const struct attach_pod *pod = check->pod;
	uint32_t ifindex = pods_ifindex(host->route, pod->host_if);
	struct want_pod want = attach_pod_want(pod);
	struct rtnl_route route;
	struct rtnl_link link;
	int result;

	if (ifindex == 0 || !rtnl_get_link_at(host->route, ifindex, &link))
		return err_refuse(err, ENODEV, "the host veth %s is missing", pod->host_if);
	if (!(link.flags & IFF_UP))
		return err_refuse(err, ENETDOWN, "the host veth %s is down", pod->host_if);
	if (rtnl_find_route(host->route, ip_from4(pod->ip), &route, NULL) < 0 ||
	    route.oif != ifindex)
		return err_refuse(err, ENETUNREACH,
				  "the node does not route %s to the host veth %s",
				  text_ip4(TEXT_BUF(IP4), pod->ip), pod->host_if);
	result = shaping_check(host->route, &want, ifindex, err);
	if (result < 0 || check->route_fd < 0)
		return result;
	return check_inside(host->route, ifindex, check, err);
}
