/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Delivers multicast packets by copying them to each listener. Each scope has its own VXLAN device,
 * which runs between the nodes' overlay addresses and so inherits encryption and relaying. The
 * device's FDB lists the nodes that listen to each group. nftables rules at the ingress of each
 * link make the copies (ruleset/rules_multicast.c):
 *
 *   a pod's host veth --+--> wf-mcast-VNI ==> other nodes ==> wf-mcast-VNI --+
 *                       +--> listeners here             listeners there <----+
 *
 * Nothing is routed, so a TTL of 1 is enough. Packets from another node are only delivered locally.
 *
 * A listener is a pod that has joined a multicast group.
 */
#include "io/access/private.h"

#include <errno.h>
#include <linux/ethtool_netlink.h>
#include <linux/genetlink.h>
#include <linux/neighbour.h>

#include "weft/multicast.h"

enum { DEVICE_MTU = 65000 }; /* the outer packet is fragmented if necessary */

static const char *device_name(struct access_pass *pass, const struct want_multicast *scope)
{
	return arena_printf(pass->arena, WEFT_MULTICAST_LINK "%05u", scope->vni);
}

static struct mac mac_of_group(uint32_t group)
{
	return (struct mac){ { MULTICAST_MAC(group) } };
}

/* ---- the VXLAN device of each scope */

static void create_device(struct access_pass *pass, const struct want_multicast *scope)
{
	uint16_t port = pass->want->multicast_port;
	struct netlink_batch batch = { .nl = pass->io->route };
	const char *name = device_name(pass, scope);
	struct nlmsghdr *message = rtnl_put_link(&batch, RTM_NEWLINK, 0, name, 0, 0, name);
	struct nlattr *info, *data;

	mnl_attr_put_u32(message, IFLA_MTU, DEVICE_MTU);
	info = mnl_attr_nest_start(message, IFLA_LINKINFO);
	mnl_attr_put_strz(message, IFLA_INFO_KIND, "vxlan");
	data = mnl_attr_nest_start(message, IFLA_INFO_DATA);
	mnl_attr_put_u32(message, IFLA_VXLAN_ID, scope->vni);
	mnl_attr_put_u8(message, IFLA_VXLAN_LEARNING, 0);
	mnl_attr_put_u8(message, IFLA_VXLAN_UDP_CSUM, 0);
	mnl_attr_put_u16(message, IFLA_VXLAN_PORT, htons(port));
	mnl_attr_nest_end(message, data);
	mnl_attr_nest_end(message, info);
	(void)netlink_batch_finish(&batch, access_error(pass));
}

/* Turns off transmit checksum offload on a multicast VXLAN device, so that the kernel does the work
 * in software. Its packets are encapsulated again by Weft's main tunnel, and few NICs can checksum
 * or segment a packet inside two nested tunnels. */
static void switch_offload_off(const struct rtnl_link *device)
{
	uint32_t buffer[64] = { 0 };
	struct nlattr *header, *wanted, *bits, *bit;
	struct nlmsghdr *request;
	struct netlink nl;
	uint16_t family = 0;

	if (netlink_open(&nl, NETLINK_GENERIC, NULL) < 0)
		return;
	(void)netlink_find_family(&nl, ETHTOOL_GENL_NAME, &family, &(struct err){ 0 });
	request = netlink_request(buffer, family, sizeof(struct genlmsghdr));
	*(struct genlmsghdr *)mnl_nlmsg_get_payload(request) =
		(struct genlmsghdr){ ETHTOOL_MSG_FEATURES_SET, ETHTOOL_GENL_VERSION };
	header = mnl_attr_nest_start(request, ETHTOOL_A_FEATURES_HEADER);
	mnl_attr_put_u32(request, ETHTOOL_A_HEADER_DEV_INDEX, device->ifindex);
	mnl_attr_nest_end(request, header);
	wanted = mnl_attr_nest_start(request, ETHTOOL_A_FEATURES_WANTED);
	bits = mnl_attr_nest_start(request, ETHTOOL_A_BITSET_BITS);
	bit = mnl_attr_nest_start(request, ETHTOOL_A_BITSET_BITS_BIT);
	mnl_attr_put_strz(request, ETHTOOL_A_BITSET_BIT_NAME, "tx-checksum-ip-generic");
	mnl_attr_nest_end(request, bit);
	mnl_attr_nest_end(request, bits);
	mnl_attr_nest_end(request, wanted);
	if (family)
		(void)netlink_ask(&nl, request, NULL, NULL, NULL);
	netlink_close(&nl);
}

/* Without its rules, nothing would guard a device's port. */
static bool is_served(struct access_pass *pass, const struct want_multicast *scope)
{
	return scope->n_pods > 0 &&
	       subject_lacks(ruleset_settings(pass->io->ruleset), SUBJECT_MULTICAST) == NFT_PARTS;
}

static bool is_wanted(struct access_pass *pass, const struct rtnl_link *device)
{
	const struct want_access *want = pass->want;

	for (size_t i = 0; i < want->n_multicasts; i++)
		if (is_served(pass, &want->multicasts[i]) &&
		    device->vxlan.vni == want->multicasts[i].vni)
			return device->vxlan.port == want->multicast_port;
	return false;
}

void copier_prepare(struct access_pass *pass)
{
	for (size_t i = 0; i < pass->links->n; i++) {
		const struct rtnl_link *link = &pass->links->items[i];

		if (begins_with(link->name, WEFT_MULTICAST_LINK) && !is_wanted(pass, link))
			access_remove_link(pass, link);
	}
	for (size_t i = 0; i < pass->want->n_multicasts; i++) {
		const struct want_multicast *scope = &pass->want->multicasts[i];
		const struct rtnl_link *old =
			rtnl_link_named(pass->links, device_name(pass, scope));

		if (is_served(pass, scope) && (!old || !is_wanted(pass, old)))
			create_device(pass, scope);
	}
}

/* ---- FDB entries, which send copies to other nodes */

struct fdb_entry {
	struct mac group;
	struct ip node;
	bool is_wanted; /* true for a desired entry, false for one read from the kernel */
};

struct fdb_entries {
	size_t n, cap; /* netlink_clear_list() requires `n` to be the first member */
	struct fdb_entry *items;
	uint32_t device;
};

static void decode_entry(void *arg, const struct nlmsghdr *message)
{
	struct fdb_entries *list = arg;
	struct rtnl_neigh neigh;

	if (rtnl_read_neigh(message, &neigh) && neigh.ifindex == list->device && neigh.dst.len)
		*VEC_PUSH(list->items, list->n, list->cap) =
			(struct fdb_entry){ neigh.mac, neigh.dst };
}

static int compare_entries(const void *a, const void *b)
{
	return memcmp(a, b, offsetof(struct fdb_entry, is_wanted));
}

static void put_entry(struct netlink_batch *batch, uint32_t device, const struct fdb_entry *entry)
{
	struct nlmsghdr *message = netlink_batch_add(
		batch, entry->is_wanted ? RTM_NEWNEIGH : RTM_DELNEIGH,
		entry->is_wanted ? NLM_F_CREATE | NLM_F_APPEND : 0, sizeof(struct ndmsg),
		netlink_name_text, "a group's forwarding entry");

	*(struct ndmsg *)mnl_nlmsg_get_payload(message) = (struct ndmsg){
		.ndm_family = AF_BRIDGE,
		.ndm_ifindex = (int)device,
		.ndm_state = NUD_PERMANENT,
		.ndm_flags = NTF_SELF,
	};
	mnl_attr_put(message, NDA_LLADDR, sizeof(entry->group), &entry->group);
	attr_put_ip(message, NDA_DST, &entry->node);
}

static void repair_entries(struct access_pass *pass, const struct want_multicast *scope,
			   uint32_t device)
{
	struct netlink_batch batch = { .nl = pass->io->route };
	struct fdb_entries all = { .device = device };

	(void)rtnl_dump(batch.nl, RTM_GETNEIGH, AF_BRIDGE, device, decode_entry, netlink_clear_list,
			&all, access_error(pass));
	for (size_t i = 0; i < scope->n_copies; i++)
		*VEC_PUSH(all.items, all.n, all.cap) =
			(struct fdb_entry){ mac_of_group(scope->copies[i].group),
					    ip_from4(scope->copies[i].node), true };
	if (all.n > 0)
		qsort(all.items, all.n, sizeof(*all.items), compare_entries);
	for (size_t i = 0; i < all.n;) {
		const struct fdb_entry *first = &all.items[i];
		bool is_on_both_sides = false;

		for (; i < all.n && compare_entries(first, &all.items[i]) == 0; i++)
			is_on_both_sides |= all.items[i].is_wanted != first->is_wanted;
		if (!is_on_both_sides && (first->is_wanted || pass->want->is_complete))
			put_entry(&batch, device, first);
	}
	(void)netlink_batch_finish(&batch, access_error(pass));
	free(all.items);
}

/* A device that came up before its rules would pass other nodes' packets to the host, which counts
 * them as spoofed. */
void copier_open(struct access_pass *pass)
{
	const struct want_access *want = pass->want;

	for (size_t i = 0; i < want->n_multicasts && !pass->err.code; i++) {
		const struct want_multicast *scope = &want->multicasts[i];
		const struct rtnl_link *device =
			rtnl_link_named(pass->links, device_name(pass, scope));

		if (!device || !is_served(pass, scope))
			continue;
		if (!(device->flags & IFF_UP))
			switch_offload_off(device);
		access_raise_link(pass, device);
		repair_entries(pass, scope, device->ifindex);
	}
	if (pass->err.code == EADDRINUSE)
		host_port_taken("udp", want->multicast_port, &pass->err);
}
