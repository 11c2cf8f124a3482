/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares rtnetlink notifications with the desired state, to notice changes by other programs
 * (drift). The kernel removes routes and neighbours without a notification when their link goes
 * down or their source address is removed. So drift leads to a full audit, even if a later
 * notification looks right. Only a pod's neighbour is restored without an audit.
 */
#include "io/dataplane/private.h"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <linux/if.h>
#include <linux/netconf.h>
#include <string.h>
#include <sys/socket.h>

#include "base/vec.h"

/* ---- the socket filter */

/*
 * This filter makes the kernel drop notifications that would only cost time: those of our own
 * changes, and those of a pod that floods ARP or neighbour discovery. Each such packet can change a
 * neighbour. We need a pod's MAC only to repair its own neighbours, so a pod that is ignored harms
 * no other. If the kernel refuses the filter, we ignore the same notifications.
 */

enum {
	ARP_MAX = 64, /* notifications of one pod between two timed audits */
	IGNORED_MAX =
		256, /* pods; the filter must fit net.core.optmem_max, 20 KiB on old kernels */
	NOT_BY_PACKETS = NUD_FAILED | NUD_PERMANENT | NUD_NOARP,
};

/* A filter loads numbers in network order. Each test skips the next instruction, or not. */
#define LOAD(size, at)  BPF_STMT(BPF_LD | (size) | BPF_ABS, at)
#define IF(test, k)     BPF_JUMP(BPF_JMP | (test) | BPF_K, k, 0, 1)
#define UNLESS(test, k) BPF_JUMP(BPF_JMP | (test) | BPF_K, k, 1, 0)
#define DROP            BPF_STMT(BPF_RET | BPF_K, 0)
#define PASS            BPF_STMT(BPF_RET | BPF_K, UINT32_MAX)
#define IN_NEIGH(field) (sizeof(struct nlmsghdr) + offsetof(struct ndmsg, field))

void kernel_filter_install(struct kernel *kernel)
{
	enum { HEAD = 13 };
	struct sock_filter code[HEAD + 2 * IGNORED_MAX + 1] = {
		LOAD(BPF_W, offsetof(struct nlmsghdr, nlmsg_pid)),
		IF(BPF_JEQ, htonl(kernel->route.portid)),
		DROP,
		UNLESS(BPF_JEQ, 0),
		PASS,
		LOAD(BPF_H, offsetof(struct nlmsghdr, nlmsg_type)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, htons(RTM_DELNEIGH), 2, 0),
		UNLESS(BPF_JEQ, htons(RTM_NEWNEIGH)),
		PASS,
		LOAD(BPF_H, IN_NEIGH(ndm_state)),
		IF(BPF_JSET, htons(NOT_BY_PACKETS)),
		PASS,
		[HEAD - 1] = LOAD(BPF_W, IN_NEIGH(ndm_ifindex)),
	};
	struct sock_fprog filter = { HEAD, code };

	for (size_t i = 0; i < kernel->pods.n && filter.len < HEAD + 2 * IGNORED_MAX; i++) {
		const struct kernel_pod *pod = kernel->pods.by[KERNEL_BY_LINK].items[i];

		if (pod->n_arp < ARP_MAX)
			continue;
		code[filter.len++] = (struct sock_filter)IF(BPF_JEQ, htonl(pod->ifindex));
		code[filter.len++] = (struct sock_filter)DROP;
	}
	code[filter.len++] = (struct sock_filter)PASS;
	(void)setsockopt(kernel->route_monitor.fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter,
			 sizeof(filter));
}

/* Counts a neighbour change that a packet has caused. Returns true if the pod has caused too many,
 * and the notification should be ignored. */
static bool kernel_filter_drops(struct kernel *kernel, const struct rtnl_neigh *neigh)
{
	struct kernel_pod *pod = kernel_pod_on(&kernel->pods, neigh->ifindex);

	if (!pod || (neigh->state & NOT_BY_PACKETS))
		return false;
	if (pod->n_arp == ARP_MAX)
		return true;
	if (++pod->n_arp < ARP_MAX)
		return false;
	if (!pod->flooded)
		log_line(kernel->log, LOG_WARN,
			 "the pod on %s changes its MAC again and again -> followed once a minute",
			 pod->want.host_if);
	pod->flooded = true;
	kernel_filter_install(kernel);
	return true;
}

void kernel_filter_reset(struct kernel *kernel)
{
	for (size_t i = 0; i < kernel->pods.n; i++) {
		struct kernel_pod *pod = kernel->pods.by[KERNEL_BY_LINK].items[i];

		if (pod->n_arp == ARP_MAX && pod->want.ipv6)
			kernel_note_mac(kernel, pod);
		pod->n_arp = 0;
	}
	kernel_filter_install(kernel);
}

/* ---- notifications */

/* At most so many datagrams in one call, so that a flood of notifications cannot block the loop. */
enum { DATAGRAMS_MAX = 512 };

int kernel_events_fd(const struct kernel *kernel)
{
	return kernel->epoll;
}

static void note_drift(struct kernel *kernel, struct kernel_notices *news)
{
	kernel_schedule_audit(kernel);
	news->drift = true;
}

static bool is_our_link(const struct kernel *kernel, uint32_t ifindex)
{
	return ifindex != 0 &&
	       (ifindex == kernel->tunnel || kernel_pod_on(&kernel->pods, ifindex) ||
		kernel_transport_of(kernel, ifindex) != TRANSPORT_TUNNEL);
}

/* The underlay's device, or the default route's. */
static bool is_nic(const struct kernel *kernel, uint32_t ifindex)
{
	return ifindex == kernel->default_oif ||
	       (kernel->want.have_tunnel && ifindex == kernel->want.tunnel.dev_ifindex);
}

/* ---- links */

/* A host veth also goes down just before it is deleted. So a difference only marks the pod as
 * suspect, and the deletion clears that mark. */
static void on_host_veth(struct kernel *kernel, const struct rtnl_link *link, bool gone)
{
	struct kernel_pod *pod = kernel_pod_named(&kernel->pods, link->name);

	if (gone)
		*VEC_PUSH(kernel->gone, kernel->n_gone, kernel->cap_gone) = link->ifindex;
	if (!pod)
		return;
	if (gone || pod->ifindex != link->ifindex)
		kernel_pods_set_link(&kernel->pods, pod, gone ? 0 : link->ifindex);
	else if (kernel_veth_difference(&pod->want, link))
		kernel_pods_suspect(&kernel->pods, pod, true);
}

static void on_link(struct kernel *kernel, const struct nlmsghdr *message,
		    struct kernel_notices *news)
{
	const struct want_tunnel *tunnel = &kernel->want.tunnel;
	bool gone = message->nlmsg_type == RTM_DELLINK;
	struct rtnl_link link;

	if (!rtnl_read_link(message, &link)) {
		/* The kernel sends a link message of family AF_INET6 when IPv6 is enabled. */
		if (kernel->ipv6_disabled_on[0] && !prefix48_is_none(kernel->want.prefix6))
			note_drift(kernel, news);
		return;
	}
	if (rtnl_is_host_veth(link.name)) {
		on_host_veth(kernel, &link, gone);
	} else if (link.ifindex == kernel->tunnel) {
		if (gone || !(link.flags & IFF_UP) == kernel->tunnel_is_up ||
		    kernel_tunnel_differs(kernel, &link))
			note_drift(kernel, news);
	} else if (kernel_wg_is_drift(kernel, &link, gone)) {
		note_drift(kernel, news);
	} else {
		kernel_notify_ifb(kernel, &link, gone);
		if (!kernel->want.have_tunnel || is_nic(kernel, link.ifindex))
			news->underlay = true;
		if (is_nic(kernel, link.ifindex) || strcmp(link.name, tunnel->name) == 0 ||
		    link.vxlan.port == tunnel->port)
			note_drift(kernel, news);
	}
}

/* ---- addresses, routes, neighbours */

/* Copies a pod's new MAC to its IPv6 neighbour entry. The pod announces the MAC only by ARP,
 * because netlink cannot set ndisc_notify. */
static void learn_mac(struct kernel *kernel, const struct rtnl_neigh *neigh,
		      struct kernel_notices *news)
{
	const struct kernel_pod *pod = kernel_pods_learn(&kernel->pods, neigh);

	if (!pod || !pod->want.ipv6)
		return;
	kernel_note_mac(kernel, pod);
	news->drift = true;
}

/* ARP may change a pod's neighbour entry, and the kernel removes it when the carrier is lost.
 * Neither is drift. We restore the entry if the pod does not answer, or if a program deletes or
 * changes it. */
static void on_pod_neigh(struct kernel *kernel, const struct nlmsghdr *message,
			 const struct kernel_item *item, const struct kernel_item *wanted,
			 struct kernel_notices *news)
{
	bool by_program = message->nlmsg_pid != 0, failed = item->neigh.state & NUD_FAILED;

	if (message->nlmsg_type == RTM_DELNEIGH)
		return;
	if (!failed && !by_program) {
		learn_mac(kernel, &item->neigh, news);
	} else if (failed || !mac_eq(&item->neigh.mac, &wanted->neigh.mac)) {
		kernel_note_change(kernel,
				   (struct kernel_change){ .item = *item, .drift = by_program });
		news->drift = true;
	}
}

static bool is_drift(struct kernel *kernel, const struct kernel_item *item, bool gone)
{
	if (item->kind == KERNEL_ROUTES && item->route.protocol != RTNL_PROTOCOL_WEFT) {
		if (kernel_in_range(kernel, &item->route))
			kernel->has_foreign_routes = true;
		return kernel_in_range(kernel, &item->route);
	}
	if (gone || kernel_item_is_dynamic(item))
		return false; /* the kernel adds and removes such neighbours by itself */
	return item->kind == KERNEL_ROUTES || is_our_link(kernel, kernel_item_link(item));
}

static void on_item(struct kernel *kernel, const struct nlmsghdr *message,
		    struct kernel_notices *news)
{
	uint16_t type = message->nlmsg_type;
	bool gone, drift;
	struct kernel_wanted wanted;
	struct kernel_pod *pod;
	struct kernel_item item;

	if (!kernel_item_read(message, &item))
		return;
	/* Linux 6.12 and earlier announce each FDB change twice. The copy has no destination, so
	 * even our own entries would look wrong. */
	if (item.kind == KERNEL_FDB && item.neigh.dst.len == 0)
		return;
	gone = type == kernel_kinds[item.kind].removal;
	if (item.kind == KERNEL_NEIGHS && message->nlmsg_pid == 0 &&
	    kernel_filter_drops(kernel, &item.neigh))
		return;
	if (item.kind == KERNEL_ADDRESSES && !is_our_link(kernel, item.address.ifindex) &&
	    item.address.scope == RT_SCOPE_UNIVERSE)
		news->underlay = true;
	if (item.kind == KERNEL_ADDRESSES)
		news->drift |= kernel_ports_notify(kernel, &item.address);
	if (item.kind == KERNEL_ROUTES && item.route.dst.len == 0)
		news->underlay = true;
	if (type == RTM_DELADDR && item.address.ip.len == 4 &&
	    item.address.ifindex == kernel_native_nic(kernel)) {
		kernel->is_known = false; /* a NIC loses our native routes with its last address */
		note_drift(kernel, news);
	}
	if (item.kind == KERNEL_ROUTES && item.route.dst.len == 0) {
		drift = item.route.dst.ip.len == 4; /* the default route's NIC needs forwarding */
	} else if (!kernel_wanted_find(kernel, &item, &wanted)) {
		drift = is_drift(kernel, &item, gone);
	} else if (kernel_item_is_dynamic(&wanted.item) && kernel_item_is_dynamic(&item)) {
		on_pod_neigh(kernel, message, &item, &wanted.item, news);
		return;
	} else if (gone && (pod = kernel_pod_on(&kernel->pods, kernel_item_link(&item)))) {
		/* IPv6 also announces the removals that the deletion of a host veth causes. */
		kernel_pods_suspect(&kernel->pods, pod, true);
		return;
	} else {
		drift = is_drift(kernel, &item, true) || gone ||
			!kernel_item_same(&wanted.item, &item);
	}
	if (drift)
		note_drift(kernel, news);
}

/* ---- settings of devices */

static void on_setting(struct kernel *kernel, const struct nlmsghdr *message,
		       struct kernel_notices *news)
{
	const struct nlattr *at[NETCONFA_PROXY_NEIGH + 1];
	uint32_t ifindex;

	if (mnl_nlmsg_get_payload_len(message) < sizeof(struct netconfmsg))
		return;
	attr_table(message, sizeof(struct netconfmsg), at, NETCONFA_PROXY_NEIGH + 1);
	if (((const struct netconfmsg *)mnl_nlmsg_get_payload(message))->ncm_family == AF_INET6) {
		if (attr_u32(at[NETCONFA_IFINDEX], 0) == (uint32_t)NETCONFA_IFINDEX_ALL &&
		    !prefix48_is_none(kernel->want.prefix6))
			note_drift(kernel, news); /* the pass reads whether forwarding is on */
		return;
	}
	if (at[NETCONFA_FORWARDING] && at[NETCONFA_RP_FILTER])
		return; /* only a new device announces all its settings at once */
	ifindex = attr_u32(at[NETCONFA_IFINDEX], 0);
	if (attr_u32(at[NETCONFA_FORWARDING], 1) == 0 &&
	    (is_our_link(kernel, ifindex) || is_nic(kernel, ifindex)))
		note_drift(kernel, news);
	/* New kernels also report what we set ourselves, without saying who did. */
	if (!is_our_link(kernel, ifindex))
		return;
	if (at[NETCONFA_RP_FILTER] &&
	    kernel_setting_differs(kernel, ifindex, IPV4_DEVCONF_RP_FILTER,
				   attr_u32(at[NETCONFA_RP_FILTER], 0)))
		note_drift(kernel, news);
	if (at[NETCONFA_PROXY_NEIGH] &&
	    kernel_setting_differs(kernel, ifindex, IPV4_DEVCONF_PROXY_ARP,
				   attr_u32(at[NETCONFA_PROXY_NEIGH], 0)))
		note_drift(kernel, news);
}

/* ---- the monitor */

static void on_rtnetlink(struct kernel *kernel, const struct nlmsghdr *message,
			 struct kernel_notices *news)
{
	uint16_t type = message->nlmsg_type;

	if (type == RTM_NEWLINK || type == RTM_DELLINK)
		on_link(kernel, message, news);
	else if (message->nlmsg_pid == kernel->route.portid)
		return;
	else if (!kernel->wanting)
		news->underlay = true;
	else if (type == RTM_NEWNETCONF)
		on_setting(kernel, message, news);
	else
		on_item(kernel, message, news);
}

void kernel_events(struct kernel *kernel, struct kernel_notices *ret)
{
	struct netlink_cursor cursor = { &kernel->route_monitor, DATAGRAMS_MAX };

	*ret = (struct kernel_notices){ 0 };
	kernel->n_gone = 0;
	while (netlink_next(&cursor))
		on_rtnetlink(kernel, cursor.message, ret);
	if (cursor.error) { /* notifications were lost, so anything may have changed */
		note_drift(kernel, ret);
		ret->underlay = ret->pods = kernel->has_foreign_routes = true;
	}
	if (nft_listen(kernel->nft)) {
		kernel_schedule(kernel, KERNEL_DUE_CHANGES);
		ret->drift = true;
	}
	if (kernel->pods.n_suspects > 0)
		ret->drift = true;
	ret->n_gone = kernel->n_gone;
	ret->gone = kernel->gone;
}
