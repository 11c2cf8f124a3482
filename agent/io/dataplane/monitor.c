/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares rtnetlink notifications with the desired state to detect drift. Drift triggers a full
 * audit even if a later notification looks right, because the kernel silently removes routes and
 * neighbours when their link goes down or their source address is removed. Only a pod's neighbour
 * entry is restored without an audit.
 *
 * An audit also runs every minute, whatever the notifications say.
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
 * This socket filter makes the kernel discard notifications that would only waste our time: those
 * about our own changes, and those caused by a pod that floods us with ARP or neighbour discovery
 * packets. Ignoring such a pod cannot harm other pods, because we need its MAC only to repair its
 * own neighbour entries. If the kernel rejects the filter, we skip the same notifications in user
 * space.
 */

enum {
	ARP_MAX = 64, /* notifications allowed per pod between two periodic audits */
	/* The most pods that the filter can list. It must fit in net.core.optmem_max, which is
	 * 20 KiB on old kernels. */
	IGNORED_MAX = 256,
	NOT_BY_PACKETS = NUD_FAILED | NUD_PERMANENT | NUD_NOARP,
};

/* Classic BPF loads numbers in network byte order. IF and UNLESS each guard one instruction. */
#define LOAD(size, at)  BPF_STMT(BPF_LD | (size) | BPF_ABS, at)
#define IF(test, k)     BPF_JUMP(BPF_JMP | (test) | BPF_K, k, 0, 1)
#define UNLESS(test, k) BPF_JUMP(BPF_JMP | (test) | BPF_K, k, 1, 0)
#define DROP            BPF_STMT(BPF_RET | BPF_K, 0)
#define PASS            BPF_STMT(BPF_RET | BPF_K, UINT32_MAX)
#define IN_NEIGH(field) (sizeof(struct nlmsghdr) + offsetof(struct ndmsg, field))

void dataplane_filter_install(struct dataplane *dp)
{
	enum { HEAD = 13 };
	struct sock_filter code[HEAD + 2 * IGNORED_MAX + 1] = {
		LOAD(BPF_W, offsetof(struct nlmsghdr, nlmsg_pid)),
		IF(BPF_JEQ, htonl(dp->route.portid)),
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

	for (size_t i = 0; i < dp->pods.n && filter.len < HEAD + 2 * IGNORED_MAX; i++) {
		const struct dataplane_pod *pod = dp->pods.by[POD_TABLE_BY_LINK].items[i];

		if (pod->n_arp < ARP_MAX)
			continue;
		code[filter.len++] = (struct sock_filter)IF(BPF_JEQ, htonl(pod->ifindex));
		code[filter.len++] = (struct sock_filter)DROP;
	}
	code[filter.len++] = (struct sock_filter)PASS;
	(void)setsockopt(dp->route_monitor.fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter,
			 sizeof(filter));
}

/* Counts a neighbour change that a packet has caused. Returns true if the pod has caused too many,
 * and the notification should be ignored. */
static bool kernel_filter_drops(struct dataplane *dp, const struct rtnl_neigh *neigh)
{
	struct dataplane_pod *pod = pod_table_on(&dp->pods, neigh->ifindex);

	if (!pod || (neigh->state & NOT_BY_PACKETS))
		return false;
	if (pod->n_arp == ARP_MAX)
		return true;
	if (++pod->n_arp < ARP_MAX)
		return false;
	if (!pod->flooded)
		log_line(dp->log, LOG_WARN,
			 "the pod on %s keeps changing its MAC -> checking its MAC only once a "
			 "minute",
			 pod->want.host_if);
	pod->flooded = true;
	dataplane_filter_install(dp);
	return true;
}

void dataplane_filter_reset(struct dataplane *dp)
{
	for (size_t i = 0; i < dp->pods.n; i++) {
		struct dataplane_pod *pod = dp->pods.by[POD_TABLE_BY_LINK].items[i];

		if (pod->n_arp == ARP_MAX && pod->want.ipv6)
			dataplane_note_mac(dp, pod);
		pod->n_arp = 0;
	}
	dataplane_filter_install(dp);
}

/* ---- helpers for handling notifications */

/* Limits the datagrams read per call, so that a notification flood cannot block the event loop. */
enum { DATAGRAMS_MAX = 512 };

int dataplane_events_fd(const struct dataplane *dp)
{
	return dp->epoll;
}

static void note_drift(struct dataplane *dp, struct dataplane_notices *news)
{
	dataplane_schedule_audit(dp);
	news->drift = true;
}

bool dataplane_is_our_link(const struct dataplane *dp, uint32_t ifindex)
{
	return ifindex != 0 && (ifindex == dp->tunnel || pod_table_on(&dp->pods, ifindex) ||
				dataplane_transport_of(dp, ifindex) != TRANSPORT_TUNNEL);
}

/* Returns true for the underlay interface and for the interface of the default route. */
static bool is_nic(const struct dataplane *dp, uint32_t ifindex)
{
	return ifindex == dp->default_oif ||
	       (dp->want.have_tunnel && ifindex == dp->want.tunnel.dev_ifindex);
}

/* ---- notifications about links */

/* A host veth also goes down just before it is deleted, which is not drift. We therefore only mark
 * the pod as suspect when its link differs. That leads to an audit unless the deletion arrives
 * first and clears the mark. */
static void on_host_veth(struct dataplane *dp, const struct rtnl_link *link, bool gone)
{
	struct dataplane_pod *pod = pod_table_named(&dp->pods, link->name);

	if (gone)
		*VEC_PUSH(dp->gone, dp->n_gone, dp->cap_gone) = link->ifindex;
	if (!pod)
		return;
	if (gone || pod->ifindex != link->ifindex) {
		pod_table_set_link(&dp->pods, pod, gone ? 0 : link->ifindex);
		/* A dump in progress has compared the pod's routes with its old ifindex, and would
		 * report them as changed by another program. */
		dp->ahead.outdated = true;
		if (!gone)
			ebpf_follow_pod(dp->ebpf, pod);
	} else if (dataplane_veth_difference(&pod->want, link)) {
		pod_table_suspect(&dp->pods, pod, true);
	}
}

static void on_link(struct dataplane *dp, const struct nlmsghdr *message,
		    struct dataplane_notices *news)
{
	const struct want_tunnel *tunnel = &dp->want.tunnel;
	bool gone = message->nlmsg_type == RTM_DELLINK;
	struct rtnl_link link;

	if (!rtnl_read_link(message, &link)) {
		/* This may be the AF_INET6 link message that the kernel sends when IPv6 is enabled
		 * on a link. If IPv6 was disabled on one of Weft's links, an audit can now add that
		 * link's missing IPv6 configuration. */
		if (dp->ipv6_disabled_on[0] && !prefix48_is_none(dp->want.prefix6))
			note_drift(dp, news);
		return;
	}
	if (rtnl_is_host_veth(link.name)) {
		on_host_veth(dp, &link, gone);
	} else if (link.ifindex == dp->tunnel) {
		if (gone || !(link.flags & IFF_UP) == dp->tunnel_is_up ||
		    dataplane_tunnel_differs(dp, &link))
			note_drift(dp, news);
	} else if (mirror_has_link(&link)) {
		if (dp->mirror && (gone || !mirror_link_is_intact(&link)))
			note_drift(dp, news);
	} else if (dataplane_wg_is_drift(dp, &link, gone)) {
		note_drift(dp, news);
	} else {
		bandwidth_notify_ifb(dp, &link, gone);
		if (!dp->want.have_tunnel || is_nic(dp, link.ifindex))
			news->underlay = true;
		if (is_nic(dp, link.ifindex) || strcmp(link.name, tunnel->name) == 0 ||
		    link.vxlan.port == tunnel->port)
			note_drift(dp, news);
		/* The kernel does not announce that a link's IPv4 routes have gone with it. */
		if (dp->overlap.fact[0] && (gone || !(link.flags & IFF_UP)))
			note_drift(dp, news);
	}
}

/* ---- notifications about addresses, routes and neighbour entries */

/* Copies a pod's new MAC to the node's IPv6 neighbour entry for it, which would otherwise keep the
 * old MAC. The pod announces a change only by ARP, because we cannot enable the IPv6 equivalent
 * (the sysctl ndisc_notify) through netlink. */
static void learn_mac(struct dataplane *dp, const struct rtnl_neigh *neigh,
		      struct dataplane_notices *news)
{
	const struct dataplane_pod *pod = pod_table_learn(&dp->pods, neigh);

	if (pod)
		ebpf_doubt_address(dp->ebpf, pod->want.ip);
	if (!pod || !pod->want.ipv6)
		return;
	dataplane_note_mac(dp, pod);
	news->drift = true;
}

/* ARP may update a pod's neighbour entry, and the kernel removes it when the carrier is lost. Both
 * are normal. We restore the entry only if the pod does not answer, or if another program deletes
 * or changes it. */
static void on_pod_neigh(struct dataplane *dp, const struct nlmsghdr *message,
			 const struct dataplane_item *item, const struct dataplane_item *wanted,
			 struct dataplane_notices *news)
{
	bool by_program = message->nlmsg_pid != 0, failed = item->neigh.state & NUD_FAILED;

	if (message->nlmsg_type == RTM_DELNEIGH)
		return;
	if (!failed && !by_program) {
		learn_mac(dp, &item->neigh, news);
	} else if (failed || !mac_eq(&item->neigh.mac, &wanted->neigh.mac)) {
		dataplane_note_change(dp, (struct dataplane_change){ .item = *item,
								     .drift = by_program });
		news->drift = true;
	}
}

static bool is_drift(struct dataplane *dp, const struct dataplane_item *item, bool gone)
{
	if (item->kind == DATAPLANE_ROUTES && item->route.protocol != RTNL_PROTOCOL_WEFT) {
		if (dataplane_in_range(dp, &item->route))
			dp->has_foreign_routes = true;
		return dataplane_in_range(dp, &item->route);
	}
	if (gone || item_is_dynamic(item))
		/* Neither the removal of an unwanted item nor a neighbour entry that the kernel
		 * manages by itself needs a repair. */
		return false;
	return item->kind == DATAPLANE_ROUTES || dataplane_is_our_link(dp, item_link(item));
}

static void on_item(struct dataplane *dp, const struct nlmsghdr *message,
		    struct dataplane_notices *news)
{
	uint16_t type = message->nlmsg_type;
	bool gone, drift;
	struct dataplane_wanted wanted;
	struct dataplane_pod *pod;
	struct dataplane_item item;

	if (!item_read(message, &item))
		return;
	/* Linux 6.12 and earlier announce each FDB change twice, once without the destination
	 * address. Ignore that notification, or a correct entry would look wrong and cause an
	 * audit. */
	if (item.kind == DATAPLANE_FDB && item.neigh.dst.len == 0)
		return;
	gone = type == dataplane_kinds[item.kind].removal;
	if (item.kind == DATAPLANE_NEIGHS && message->nlmsg_pid == 0 &&
	    kernel_filter_drops(dp, &item.neigh))
		return;
	if (item.kind == DATAPLANE_NEIGHS)
		ebpf_doubt_neighbour(dp->ebpf, &item.neigh);
	if (item.kind == DATAPLANE_ROUTES && is_nic(dp, item_link(&item)))
		ebpf_doubt_all(dp->ebpf); /* other nodes may lie behind another router now */
	if (item.kind == DATAPLANE_ADDRESSES && !dataplane_is_our_link(dp, item.address.ifindex) &&
	    item.address.scope == RT_SCOPE_UNIVERSE)
		news->underlay = true;
	if (item.kind == DATAPLANE_ADDRESSES)
		news->drift |= dataplane_ports_notify(dp, &item.address);
	if (item.kind == DATAPLANE_ROUTES && item.route.dst.len == 0)
		news->underlay = true;
	if (type == RTM_DELADDR && item.address.ip.len == 4 &&
	    item.address.ifindex == dataplane_native_nic(dp)) {
		dp->is_known = false; /* removing a NIC's last address flushes its routes */
		note_drift(dp, news);
	}
	if (item.kind == DATAPLANE_ROUTES && item.route.dst.len == 0) {
		/* The default route may now use another interface, on which we must enable
		 * forwarding. */
		drift = item.route.dst.ip.len == 4;
	} else if (!dataplane_wanted_find(dp, &item, &wanted)) {
		drift = is_drift(dp, &item, gone);
	} else if (item_is_dynamic(&wanted.item) && item_is_dynamic(&item)) {
		on_pod_neigh(dp, message, &item, &wanted.item, news);
		return;
	} else if (gone && (pod = pod_table_on(&dp->pods, item_link(&item)))) {
		/* One of a pod's items has been removed. That also happens to its IPv6 items when
		 * the pod is deleted, so we only mark the pod as suspect. An audit follows unless
		 * the deletion of the host veth is announced first. */
		pod_table_suspect(&dp->pods, pod, true);
		return;
	} else {
		drift = is_drift(dp, &item, true) || gone || !item_same(&wanted.item, &item);
	}
	if (drift)
		note_drift(dp, news);
}

/* ---- per-device sysctls */

static void on_setting(struct dataplane *dp, const struct nlmsghdr *message,
		       struct dataplane_notices *news)
{
	const struct nlattr *at[NETCONFA_PROXY_NEIGH + 1];
	uint32_t ifindex;

	if (mnl_nlmsg_get_payload_len(message) < sizeof(struct netconfmsg))
		return;
	attr_table(message, sizeof(struct netconfmsg), at, NETCONFA_PROXY_NEIGH + 1);
	if (((const struct netconfmsg *)mnl_nlmsg_get_payload(message))->ncm_family == AF_INET6) {
		if (attr_u32(at[NETCONFA_IFINDEX], 0) == (uint32_t)NETCONFA_IFINDEX_ALL &&
		    !prefix48_is_none(dp->want.prefix6))
			note_drift(dp, news); /* the audit checks whether IPv6 forwarding is on */
		return;
	}
	if (at[NETCONFA_FORWARDING] && at[NETCONFA_RP_FILTER])
		return; /* a new device, which announces all its settings at once */
	ifindex = attr_u32(at[NETCONFA_IFINDEX], 0);
	if (at[NETCONFA_FORWARDING] && ifindex == (uint32_t)NETCONFA_IFINDEX_ALL)
		note_drift(dp, news); /* net.ipv4.ip_forward has changed */
	if (attr_u32(at[NETCONFA_FORWARDING], 1) == 0 &&
	    (dataplane_is_our_link(dp, ifindex) || is_nic(dp, ifindex)))
		note_drift(dp, news);
	/* Newer kernels also announce the sysctls that we set ourselves, without identifying the
	 * sender. To avoid an audit after each of our own changes, we react only to a wrong
	 * value. */
	if (!dataplane_is_our_link(dp, ifindex))
		return;
	if (at[NETCONFA_RP_FILTER] &&
	    dataplane_setting_differs(dp, ifindex, IPV4_DEVCONF_RP_FILTER,
				      attr_u32(at[NETCONFA_RP_FILTER], 0)))
		note_drift(dp, news);
	if (at[NETCONFA_PROXY_NEIGH] &&
	    dataplane_setting_differs(dp, ifindex, IPV4_DEVCONF_PROXY_ARP,
				      attr_u32(at[NETCONFA_PROXY_NEIGH], 0)))
		note_drift(dp, news);
}

/* ---- qdiscs and filters */

static void on_tc(struct dataplane *dp, const struct nlmsghdr *message)
{
	const struct tcmsg *header = mnl_nlmsg_get_payload(message);

	if (mnl_nlmsg_get_payload_len(message) >= sizeof(*header))
		ebpf_note_tc(dp->ebpf, (uint32_t)header->tcm_ifindex);
}

/* ---- reading and dispatching notifications */

static void on_rtnetlink(struct dataplane *dp, const struct nlmsghdr *message,
			 struct dataplane_notices *news)
{
	uint16_t type = message->nlmsg_type;

	if (message->nlmsg_pid != dp->route.portid && access_io_notify(dp->access_io, message)) {
		dataplane_schedule(dp, DATAPLANE_DUE_CHANGES);
		news->drift = true;
	}
	if (type == RTM_NEWLINK || type == RTM_DELLINK)
		on_link(dp, message, news);
	else if (message->nlmsg_pid == dp->route.portid)
		return;
	else if (type >= RTM_NEWQDISC && type <= RTM_DELTFILTER)
		on_tc(dp, message);
	else if (type == RTM_NEWRULE || type == RTM_DELRULE)
		ebpf_doubt_all(dp->ebpf);
	else if (!dp->wanting)
		news->underlay = true;
	else if (type == RTM_NEWNETCONF)
		on_setting(dp, message, news);
	else
		on_item(dp, message, news);
}

void dataplane_events(struct dataplane *dp, struct dataplane_notices *ret)
{
	struct netlink_cursor cursor = { &dp->route_monitor, DATAGRAMS_MAX };

	*ret = (struct dataplane_notices){ 0 };
	dp->n_gone = 0;
	while (netlink_next(&cursor))
		on_rtnetlink(dp, cursor.message, ret);
	if (cursor.error) { /* notifications were lost, so anything may have changed */
		note_drift(dp, ret);
		ret->underlay = ret->pods = dp->has_foreign_routes = true;
		ebpf_note_tc(dp->ebpf, 0);
	}
	if (ruleset_listen(dp->ruleset)) {
		dataplane_schedule(dp, DATAPLANE_DUE_CHANGES);
		ret->drift = true;
	}
	if (dp->pods.n_suspects > 0)
		ret->drift = true;
	ret->n_gone = dp->n_gone;
	ret->gone = dp->gone;
}
