/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Delivers multicast packets by copying them to each listener. Each scope has its own VXLAN device,
 * which runs between the nodes' overlay addresses and so inherits encryption and relaying. The
 * device's FDB lists the nodes that listen to each group. nftables rules at the ingress of each
 * link make the copies:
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

enum {
	DEVICE_MTU = 65000, /* the outer packet is fragmented if necessary */
	REPORTS_PER_S = 100,
	OVERSIZED_PER_S = 2000,
};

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

static bool is_wanted(struct access_pass *pass, const struct rtnl_link *device)
{
	const struct want_access *want = pass->want;

	for (size_t i = 0; i < want->n_multicasts; i++)
		if (want->multicasts[i].n_pods > 0 && device->vxlan.vni == want->multicasts[i].vni)
			return device->vxlan.port == want->multicast_port;
	return false;
}

static void remove_old_devices(struct access_pass *pass)
{
	for (size_t i = 0; i < pass->links.n; i++) {
		const struct rtnl_link *link = &pass->links.items[i];

		if (begins_with(link->name, WEFT_MULTICAST_LINK) && !is_wanted(pass, link))
			access_remove_link(pass, link);
	}
}

static bool repair_device(struct access_pass *pass, const struct want_multicast *scope,
			  struct rtnl_link *ret)
{
	const char *name = device_name(pass, scope);

	if (rtnl_get_link(pass->io->route, name, ret, &(struct err){ 0 }) < 0) {
		create_device(pass, scope);
		if (rtnl_get_link(pass->io->route, name, ret, access_error(pass)) < 0)
			return false;
	}
	if (!(ret->flags & IFF_UP))
		switch_offload_off(ret);
	access_raise_link(pass, ret);
	return true;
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

/* ---- the nftables rules that copy packets */

/* The state for building the chains of one scope (a network or namespace with multicast). */
struct wiring {
	struct table_draft *draft;
	const struct want_multicast *scope;
	struct rtnl_link device;
	const char *deliver, *check_size;
};

static void copy_to(struct nftnl_rule *rule, const struct rtnl_link *link)
{
	nft_load_constant(rule, &link->ifindex, sizeof(link->ifindex));
	nftnl_expr_set_u32(nft_add_expr(rule, "dup"), NFTNL_EXPR_DUP_SREG_DEV, NFT_REG_1);
}

static void copy_to_agent(struct nftnl_rule *rule, const struct wiring *w, uint32_t per_second)
{
	nft_limit(rule, per_second, per_second);
	nft_log_to(rule, COPIER_LOG_GROUP,
		   arena_printf(w->draft->pass->arena, "%u", w->scope->vni));
}

static struct nftnl_rule *match_multicast(const struct wiring *w, uint8_t protocol)
{
	struct nftnl_rule *rule = table_new_rule(w->draft);

	table_match_frame(rule, 4);
	nft_load_address(rule, IP_DADDR, 4, NFT_REG_1);
	nft_compare_prefix(rule, NFT_CMP_EQ, (struct ip_prefix){ { { 224 }, 4 }, 4 });
	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, protocol);
	return rule;
}

static const struct rtnl_link *veth_of_pod(const struct wiring *w, const struct want_listener *pod)
{
	return rtnl_link_named(&w->draft->pass->links, pod->host_if);
}

static void set_bytes(struct nftnl_rule *rule, uint32_t header, uint32_t offset, const void *value,
		      uint32_t len)
{
	struct nftnl_expr *expr;

	nft_load_constant(rule, value, len);
	expr = nft_add_expr(rule, "payload");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_SREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_BASE, header);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_OFFSET, offset);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_LEN, len);
}

/* Rewrites the MACs of a copy to work around a kernel problem. The nftables `dup` statement
 * restores the Ethernet header without adding it to the packet's running checksum
 * (CHECKSUM_COMPLETE), but the veth still subtracts it. The pod would drop the packet as corrupt.
 * We therefore choose a source MAC that makes the header sum to zero. */
static void set_neutral_header(struct nftnl_rule *rule, uint32_t group)
{
	uint8_t macs[2 * ETH_ALEN] = { MULTICAST_MAC(group), WEFT_MAC_BEGIN };
	uint16_t rest = multicast_checksum(macs, sizeof(macs), ETH_P_IP);

	macs[10] = (uint8_t)(rest >> 8);
	macs[11] = (uint8_t)rest;
	set_bytes(rule, NFT_PAYLOAD_LL_HEADER, 0, macs, ETH_ALEN);
	set_bytes(rule, NFT_PAYLOAD_LL_HEADER, ETH_ALEN, macs + ETH_ALEN, ETH_ALEN);
}

static void add_delivery(struct wiring *w)
{
	table_add_chain(w->draft, w->deliver);
	for (size_t i = 0; i < w->scope->n_pods; i++) {
		const struct want_listener *pod = &w->scope->pods[i];
		const struct rtnl_link *veth = veth_of_pod(w, pod);

		for (size_t k = 0; veth && k < pod->groups.n; k++) {
			struct nftnl_rule *rule = table_new_rule(w->draft);

			table_match_frame(rule, 4);
			table_match_address(rule, IP_DADDR, NFT_CMP_EQ,
					    ip_from4(pod->groups.items[k]));
			table_match_address(rule, IP_SADDR, NFT_CMP_NEQ, ip_from4(pod->ip));
			set_neutral_header(rule, pod->groups.items[k]);
			copy_to(rule, veth);
			table_add_rule(w->draft, rule, "a listener");
		}
	}
	table_add_verdict(w->draft, table_new_rule(w->draft), NF_DROP, "all copies are made");
}

/* A sender may have a larger MTU than a listener. The kernel cannot fragment a copied packet, so we
 * pass oversized packets to the agent, which fragments them and injects the fragments through the
 * scope's VXLAN device. */
static void add_size_check(struct wiring *w)
{
	enum { IP_LENGTH = 2 };
	struct nftnl_rule *rule;

	table_add_chain(w->draft, w->check_size);
	rule = table_new_rule(w->draft);
	table_match_frame(rule, 4);
	nft_load_payload(rule, NFT_PAYLOAD_NETWORK_HEADER, IP_LENGTH, 2, NFT_REG_1);
	nft_compare(rule, NFT_CMP_LTE, &(uint16_t){ htons(w->scope->mtu) }, 2);
	nft_verdict(rule, NFT_GOTO, w->deliver);
	table_add_rule(w->draft, rule, "it fits all listeners");
	rule = table_new_rule(w->draft);
	copy_to_agent(rule, w, OVERSIZED_PER_S);
	table_add_rule(w->draft, rule, "the agent fragments it");
	table_add_verdict(w->draft, table_new_rule(w->draft), NF_DROP, "too large");
}

/* These rules run before the anti-spoofing rules of table inet weft, so they check the pod's source
 * address themselves. */
static void add_sender(struct wiring *w, const struct want_listener *pod,
		       const struct rtnl_link *veth)
{
	struct nftnl_rule *rule;

	table_add_ingress(w->draft, veth);
	rule = match_multicast(w, IPPROTO_UDP);
	table_match_address(rule, IP_SADDR, NFT_CMP_EQ, ip_from4(pod->ip));
	nft_set_privileged(rule);
	copy_to(rule, &w->device);
	nft_verdict(rule, NFT_GOTO, pod->mtu > w->scope->mtu ? w->check_size : w->deliver);
	table_add_rule(w->draft, rule, "the pod sends to a group");
	rule = match_multicast(w, IPPROTO_IGMP);
	table_match_address(rule, IP_SADDR, NFT_CMP_EQ, ip_from4(pod->ip));
	copy_to_agent(rule, w, REPORTS_PER_S);
	table_add_verdict(w->draft, rule, NF_DROP, "the pod joins or leaves a group");
}

static void add_query_copy(struct wiring *w, const struct rtnl_link *to, const char *comment)
{
	struct nftnl_rule *rule = match_multicast(w, IPPROTO_IGMP);

	table_match_address(rule, IP_SADDR, NFT_CMP_EQ, ip_from4(w->draft->pass->want->overlay_ip));
	set_neutral_header(rule, GROUP_ALL_HOSTS);
	copy_to(rule, to);
	table_add_rule(w->draft, rule, comment);
}

static void add_receiver(struct wiring *w)
{
	struct nftnl_rule *rule;

	table_add_ingress(w->draft, &w->device);
	rule = match_multicast(w, IPPROTO_UDP);
	nft_verdict(rule, NFT_GOTO, w->check_size);
	table_add_rule(w->draft, rule, "from another node");
	for (size_t i = 0; i < w->scope->n_pods; i++) {
		const struct rtnl_link *veth = veth_of_pod(w, &w->scope->pods[i]);

		if (veth)
			add_query_copy(w, veth, "our agent asks for groups");
	}
	add_query_copy(w, &w->device, "that query opens the host's firewall to the other nodes");
	table_add_verdict(w->draft, table_new_rule(w->draft), NF_DROP, "nothing else");
}

static void add_scope(struct table_draft *draft, const struct want_multicast *scope)
{
	struct access_pass *pass = draft->pass;
	struct wiring w = {
		.draft = draft,
		.scope = scope,
		.deliver = arena_printf(pass->arena, "deliver_%u", scope->vni),
		.check_size = arena_printf(pass->arena, "check_size_%u", scope->vni),
	};

	if (!repair_device(pass, scope, &w.device))
		return;
	repair_entries(pass, scope, w.device.ifindex);
	add_delivery(&w);
	add_size_check(&w);
	add_receiver(&w);
	for (size_t i = 0; i < scope->n_pods; i++) {
		const struct rtnl_link *veth = veth_of_pod(&w, &scope->pods[i]);

		if (veth)
			add_sender(&w, &scope->pods[i], veth);
	}
}

/* ---- restricting access to the multicast VXLAN port */

static struct nftnl_rule *match_port(const struct table_draft *draft)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_dport(rule, IPPROTO_UDP, draft->pass->want->multicast_port);
	return rule;
}

/* Restricts the multicast VXLAN port, since anyone who can reach it can inject packets into any
 * scope. The receiving node accepts only packets from a node's overlay address. A node's ordinary
 * programs and masqueraded containers can also send from that address, so the sending node has to
 * block those. */
void copier_add_guards(struct table_draft *draft)
{
	struct ip_prefix range = access_range(draft->pass->want, 4);
	struct nftnl_rule *rule;

	table_add_hook(draft, "receive", "filter", NF_INET_LOCAL_IN, NF_IP_PRI_FILTER);
	rule = match_port(draft);
	table_match_node(rule, IP_SADDR, range);
	table_match_node(rule, IP_DADDR, range);
	nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_NAT_MASK, false);
	table_add_verdict(draft, rule, NF_ACCEPT, "multicast between nodes");
	table_add_verdict(draft, match_port(draft), NF_DROP, "closed to all others");

	table_add_hook(draft, "send", "filter", NF_INET_LOCAL_OUT, NF_IP_PRI_RAW);
	rule = match_port(draft);
	table_match_node(rule, IP_DADDR, range);
	nft_match_unprivileged(rule);
	table_add_verdict(draft, rule, NF_DROP, "closed to this host's programs");
	/* Set the source port to the destination port. A stateful firewall then treats other nodes'
	 * packets as replies to the IGMP queries that we send through this device. We need a rule
	 * for this, because newer kernels give a VXLAN device at least two source ports. */
	rule = match_port(draft);
	table_match_node(rule, IP_DADDR, range);
	set_bytes(rule, NFT_PAYLOAD_TRANSPORT_HEADER, 0,
		  &(uint16_t){ htons(draft->pass->want->multicast_port) }, 2);
	table_add_rule(draft, rule, "one source port");

	table_add_hook(draft, "pass_on", "filter", NF_INET_FORWARD, NF_IP_PRI_FILTER);
	rule = match_port(draft);
	table_match_node(rule, IP_DADDR, range);
	table_add_verdict(draft, rule, NF_DROP, "closed to forwarded packets");
}

static void write_guards(struct access_pass *pass)
{
	struct table_draft draft = table_begin(pass, &pass->io->copier_rules);

	copier_add_guards(&draft);
	table_commit(&draft);
}

void copier_pass(struct access_pass *pass)
{
	const struct want_access *want = pass->want;
	struct table_draft draft;

	remove_old_devices(pass);
	if (want->n_multicasts == 0) {
		table_remove(pass, &pass->io->copier_wiring);
		table_remove(pass, &pass->io->copier_rules);
		return;
	}
	write_guards(pass);
	if (pass->err.code)
		return;
	draft = table_begin(pass, &pass->io->copier_wiring);
	for (size_t i = 0; i < want->n_multicasts; i++)
		if (want->multicasts[i].n_pods > 0)
			add_scope(&draft, &want->multicasts[i]);
	table_commit(&draft);
	if (pass->err.code == EADDRINUSE)
		host_port_taken("udp", want->multicast_port, &pass->err);
}
