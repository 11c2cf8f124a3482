/* SPDX-License-Identifier: Apache-2.0 */
#include "io/kernel_state.h"

#include <errno.h>
#include <linux/if.h>
#include <linux/netconf.h>
#include <string.h>
#include <sys/socket.h>

#include "base/vec.h"
#include "io/attr.h"

/* At most so many datagrams in one call, so that a flood of notifications cannot block the loop. */
enum { DATAGRAMS_MAX = 512 };

struct listening {
	struct kernel *kernel;
	struct kernel_news *news;
};

int kernel_events_fd(const struct kernel *kernel)
{
	return kernel->epoll;
}

/* ---- links */

static void note_gone(struct kernel *kernel, struct kernel_news *news, const struct rtnl_link *link)
{
	size_t n = kernel->n_gone++;

	kernel->gone = vec_reserve(kernel->gone, &kernel->cap_gone, n + 1, sizeof(*kernel->gone));
	kernel->gone_ifindex = vec_reserve(kernel->gone_ifindex, &kernel->cap_gone_ifindex, n + 1,
					   sizeof(*kernel->gone_ifindex));
	memcpy(kernel->gone[n], link->name, sizeof(*kernel->gone));
	kernel->gone_ifindex[n] = link->ifindex;
	news->pods = true;
}

static bool tunnel_differs(const struct kernel *kernel, const struct rtnl_link *link)
{
	const struct want_tunnel *want = &kernel->want.tunnel;

	return kernel->want.have_tunnel &&
	       (link->mtu != want->mtu || !(link->flags & IFF_UP) ||
		strcmp(link->name, want->name) != 0 ||
		memcmp(link->mac.b, want->mac.b, sizeof(link->mac.b)) != 0);
}

/* Judge a link after the last notification. A link goes through states while it is created, and its
 * routes and neighbours go before the link itself. */
static struct kernel_suspect *suspect(struct kernel *kernel, uint32_t ifindex)
{
	size_t i = 0;

	while (i < kernel->n_suspects && kernel->suspects[i].ifindex != ifindex)
		i++;
	if (i == kernel->n_suspects) {
		kernel->suspects = vec_reserve(kernel->suspects, &kernel->cap_suspects, i + 1,
					       sizeof(*kernel->suspects));
		kernel->suspects[kernel->n_suspects++] = (struct kernel_suspect){ ifindex };
	}
	return &kernel->suspects[i];
}

static bool any_suspect(const struct kernel *kernel)
{
	for (size_t i = 0; i < kernel->n_suspects; i++)
		if (kernel->suspects[i].link || kernel->suspects[i].other)
			return true;
	return false;
}

static void heard_link(struct kernel *kernel, const struct nlmsghdr *message,
		       struct kernel_news *news)
{
	uint32_t underlay = kernel->want.have_tunnel ? kernel->want.tunnel.dev_ifindex : 0;
	bool gone = message->nlmsg_type == RTM_DELLINK;
	struct rtnl_link link;

	if (!rtnl_read_link(message, &link))
		return;
	if (rtnl_is_host_end(link.name) && gone) {
		*suspect(kernel, link.ifindex) = (struct kernel_suspect){ link.ifindex };
		note_gone(kernel, news, &link);
	} else if (rtnl_is_host_end(link.name)) {
		suspect(kernel, link.ifindex)->link = link.renamed || !(link.flags & IFF_UP);
	} else if (link.ifindex == kernel->have.tunnel) {
		suspect(kernel, link.ifindex)->link = gone || tunnel_differs(kernel, &link);
	} else if (underlay == 0 || link.ifindex == underlay ||
		   link.ifindex == kernel->have.way_out) {
		news->underlay = true;
	}
}

/* ---- addresses, routes, neighbours */

/* A wanted object is missing, or an object of ours is not wanted. */
static bool is_drift(const struct kernel *kernel, enum kernel_kind kind, const void *item,
		     bool gone)
{
	union kernel_item room;
	const void *wanted = kernel_wanted_find(&kernel->wanted, kind, item, &room);

	if (gone)
		return wanted && !kernel_item_returns(kind, wanted);
	return !wanted || !kernel_item_same(kind, wanted, item);
}

static void heard_address(struct kernel *kernel, const struct nlmsghdr *message,
			  struct kernel_news *news)
{
	struct rtnl_address address;

	if (!rtnl_read_address(message, &address))
		return;
	if (!kernel_is_ours(&kernel->have, address.ifindex))
		news->underlay = true;
	else if (address.ip.len == 4 &&
		 is_drift(kernel, KERNEL_ADDRESSES, &address, message->nlmsg_type == RTM_DELADDR))
		suspect(kernel, address.ifindex)->other = true;
}

static void heard_route(struct kernel *kernel, const struct nlmsghdr *message,
			struct kernel_news *news)
{
	bool gone = message->nlmsg_type == RTM_DELROUTE;
	struct rtnl_route route;

	if (!rtnl_read_route(message, &route) || route.table != RT_TABLE_MAIN)
		return;
	if (route.dst.len == 0) {
		news->underlay = true;
		news->drift |= route.dst.ip.len == 4;
		return;
	}
	if (route.dst.ip.len != 4)
		return;
	/* A route of another program with the same key has replaced ours. */
	if ((route.protocol == RTNL_PROTOCOL_WEFT ||
	     kernel_wanted_has(&kernel->wanted, KERNEL_ROUTES, &route)) &&
	    is_drift(kernel, KERNEL_ROUTES, &route, gone))
		suspect(kernel, route.oif)->other = true;
}

/* Remember the link: the next packet makes the kernel ask again, and a dump then shows a neighbour
 * that is being asked for the first time. */
static void note_mute(struct kernel *kernel, uint32_t ifindex)
{
	if (kernel_is_mute(kernel, ifindex))
		return;
	kernel->mute = vec_reserve(kernel->mute, &kernel->cap_mute, kernel->n_mute + 1,
				   sizeof(*kernel->mute));
	kernel->mute[kernel->n_mute++] = ifindex;
}

static void heard_neigh(struct kernel *kernel, const struct nlmsghdr *message)
{
	bool gone = message->nlmsg_type == RTM_DELNEIGH;
	struct rtnl_neigh neigh;
	enum kernel_kind kind;

	if (!rtnl_read_neigh(message, &neigh) || neigh.family == AF_INET6)
		return;
	kind = neigh.family == AF_BRIDGE ? KERNEL_FDB : KERNEL_NEIGHS;
	/* The kernel adds and removes such entries by itself; only those in place of ours
	 * matter. */
	if (!kernel_is_ours(&kernel->have, neigh.ifindex) ||
	    (!gone && !(neigh.state & NUD_PERMANENT) &&
	     !kernel_wanted_has(&kernel->wanted, kind, &neigh)))
		return;
	if (!gone && (neigh.state & NUD_FAILED) && neigh.ifindex != kernel->have.tunnel)
		note_mute(kernel, neigh.ifindex);
	if (is_drift(kernel, kind, &neigh, gone) || kernel_is_mute(kernel, neigh.ifindex))
		suspect(kernel, neigh.ifindex)->other = true;
}

/* ---- settings of devices */

static void heard_setting(struct kernel *kernel, const struct nlmsghdr *message,
			  struct kernel_news *news)
{
	const struct nlattr *at[NETCONFA_PROXY_NEIGH + 1];
	uint32_t ifindex;

	if (mnl_nlmsg_get_payload_len(message) < sizeof(struct netconfmsg))
		return;
	attr_table(message, sizeof(struct netconfmsg), at, NETCONFA_PROXY_NEIGH + 1);
	if (at[NETCONFA_FORWARDING] && at[NETCONFA_RP_FILTER])
		return; /* all settings at once: the device is new */
	ifindex = attr_u32(at[NETCONFA_IFINDEX], 0);
	if (attr_u32(at[NETCONFA_FORWARDING], 1) == 0 &&
	    (kernel_is_ours(&kernel->have, ifindex) || ifindex == kernel->have.way_out ||
	     (kernel->want.have_tunnel && ifindex == kernel->want.tunnel.dev_ifindex)))
		news->drift = true;
	if ((at[NETCONFA_RP_FILTER] || at[NETCONFA_PROXY_NEIGH]) &&
	    kernel_is_ours(&kernel->have, ifindex))
		news->drift = true;
}

/* ---- the monitor */

static void heard_rtnetlink(struct listening *listening, const struct nlmsghdr *message)
{
	struct kernel *kernel = listening->kernel;

	if (message->nlmsg_pid == kernel->route.portid && message->nlmsg_type != RTM_DELLINK)
		return;
	switch (message->nlmsg_type) {
	case RTM_NEWLINK:
	case RTM_DELLINK:
		heard_link(kernel, message, listening->news);
		break;
	case RTM_NEWADDR:
	case RTM_DELADDR:
		heard_address(kernel, message, listening->news);
		break;
	case RTM_NEWROUTE:
	case RTM_DELROUTE:
		heard_route(kernel, message, listening->news);
		break;
	case RTM_NEWNEIGH:
	case RTM_DELNEIGH:
		heard_neigh(kernel, message);
		break;
	case RTM_NEWNETCONF:
		heard_setting(kernel, message, listening->news);
		break;
	default: /* the kernel's numbers, not an enum of ours */
		break;
	}
}

static void listen_to(struct listening *listening, struct netlink *nl)
{
	for (int i = 0; i < DATAGRAMS_MAX; i++) {
		const struct nlmsghdr *message = (const void *)nl->buffer;
		ssize_t got = netlink_receive(nl);
		int left = (int)got;

		if (got == 0)
			return;
		if (got < 0) { /* notifications were lost: anything may have changed */
			listening->news->drift = true;
			listening->news->underlay = listening->news->pods = true;
			if (got != -ENOBUFS)
				return;
			continue;
		}
		for (; mnl_nlmsg_ok(message, left); message = mnl_nlmsg_next(message, &left))
			heard_rtnetlink(listening, message);
	}
}

void kernel_events(struct kernel *kernel, struct kernel_news *ret)
{
	struct listening listening = { .kernel = kernel, .news = ret };

	*ret = (struct kernel_news){ 0 };
	kernel->n_gone = kernel->n_suspects = 0;
	listen_to(&listening, &kernel->route_monitor);
	ret->drift = nft_listen(kernel->nft) || ret->drift || any_suspect(kernel);
	ret->n_gone = kernel->n_gone;
	ret->gone = (const char(*)[IFNAME_LEN_MAX + 1]) kernel->gone;
	ret->gone_ifindex = kernel->gone_ifindex;
}
