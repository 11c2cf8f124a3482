/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules for traffic between pods and the internet by way of the front node. They use the marks
 * of rules_routes.c. Two conntrack labels say how a flow came about:
 *
 *   CT_LABEL_VISIT  a visitor has come to a published port, so its answers go to the front node
 *   CT_LABEL_EXIT   a pod has left by its exit, so answers may come from the front node
 *
 * WireGuard accepts any address of the internet from the front node, and these are the only two
 * reasons for which such a packet gets any further.
 */
#include "io/ruleset/rows.h"

/* ---- the lists */

void rules_each_inside(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->front.inside.n; i++)
		instances_add_prefix(list, settings->access->front.inside.items[i]);
}

/* Hosts on an IPv6 LAN have public addresses, but rely on their router's firewall. */
static void each_public_lan(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->lans.n; i++)
		if (settings->lans.items[i].ip.len == 16 &&
		    ip_is_public(&settings->lans.items[i].ip))
			instances_add_prefix(list, settings->lans.items[i]);
}

/* Azure and Oracle serve their machines at addresses that look public. */
static void each_metadata_service(const struct ruleset_settings *settings, struct instances *list)
{
	(void)settings;
	instances_add_prefix(list, (struct ip_prefix){ { { 168, 63, 129, 16 }, 4 }, 32 });
	instances_add_prefix(list, (struct ip_prefix){ { { 192, 0, 0 }, 4 }, 24 });
}

/* The set of a publication keeps its name for as long as the target does. */
static struct instance *add_publication(struct instances *list,
					const struct want_publication *publication)
{
	struct instance *it = instances_add_pods(list, publication->local);

	snprintf(it->name, sizeof(it->name), "%08x", publication->id);
	return it;
}

static void each_publication(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->front.n_publications; i++)
		add_publication(list, &settings->access->front.publications[i]);
}

/* Lists the ranges at which the targets are reached, after the front node's DNAT. */
static void each_target_range(const struct ruleset_settings *settings, struct instances *list)
{
	const struct want_front *front = &settings->access->front;

	for (size_t i = 0; i < front->n_publications; i++)
		for (size_t k = 0; k < front->publications[i].n_ports; k++) {
			struct port_range ports = front->publications[i].ports[k];

			add_publication(list, &front->publications[i])->ports = (struct port_range){
				ports.protocol, ports.to,
				(uint16_t)(ports.to + ports.last - ports.first)
			};
		}
}

void rules_each_client_with_exit(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->n_clients; i++)
		if (settings->access->clients[i].has_exit)
			instances_add_device(list, settings->access->clients[i].host_if);
}

static void each_flooder(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->front.flooders.n; i++)
		instances_add_prefix(list, settings->access->front.flooders.items[i]);
}

/* A standby's own pods leave by the node that is in use. */
static void if_in_use(const struct ruleset_settings *settings, struct instances *list)
{
	if (settings->access->front.node.state == GATEWAY_HERE)
		instances_add(list, (struct instance){ 0 });
}

static void all_senders(const struct ruleset_settings *settings, struct instances *list)
{
	instances_add_pods(list, settings->access->front.senders);
}

static void all_leavers(const struct ruleset_settings *settings, struct instances *list)
{
	instances_add_pods(list, settings->access->front.leavers);
}

/* ---- the sets, chains and rules */

static const struct set_row sets[] = {
	{ "front_senders", POD_SIDE | DUAL, all_senders },
	{ "front_*_targets", POD_SIDE | DUAL, each_publication },
	{ "front_leavers", INTERNET_SIDE | DUAL, all_leavers },
	{ 0 },
};

static const struct chain_row chains[] = {
	{ { "front_from_pods" }, POD_SIDE },
	{ { "front_exit" }, POD_SIDE },
	{ { "front_from_tunnel" }, POD_SIDE },
	{ { "front_admit" }, POD_SIDE },
	{ { "front_masqueraded" }, POD_SIDE | HAS_EXIT },
	{ { "front_errors" }, INTERNET_SIDE },
	{ { "front_forged_error" }, INTERNET_SIDE },
	{ { "front_leave" }, INTERNET_SIDE },
	{ { "front_leave_to_self" }, INTERNET_SIDE },
	{ { 0 } },
};

/* clang-format off */
static const struct row rows[] = {
	{ "front_choose", "this visitor has filled the conntrack table", ALWAYS,
	  { { SADDR, ITS }, { CT_LABEL, CT_LABEL_VISIT }, { DROP } }, each_flooder },
	{ "front_choose", "from a pod", ALWAYS,
	  { { IIF, VETH }, { GOTO, .name = "front_from_pods" } } },
	{ "front_choose", "from another node", ALWAYS,
	  { { IIF, OVERLAY }, { GOTO, .name = "front_from_tunnel" } } },

	/* On a pod's node: packets to the internet. */
	{ "front_from_pods", "a visitor is answered through the front node", ALWAYS,
	  { { CT_LABEL, CT_LABEL_VISIT }, { CT_DIRECTION, IP_CT_DIR_REPLY },
	    { CT_STATUS, IPS_DST_NAT, NOT }, { SET_MARK, MARK_TO_GATEWAY }, { ACCEPT } } },
	{ "front_from_pods", "other answers go back as they came", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "front_from_pods", "a client leaves here", ALWAYS,
	  { { MARK, MARK_AT_GATEWAY }, { ACCEPT } } },
	{ "front_from_pods", "this pod has an exit", DUAL,
	  { { SADDR_IN, .name = "front_senders" }, { GOTO, .name = "front_exit" } } },

	{ "front_exit", "not the internet", ALWAYS,
	  { { DADDR, ITS }, { ACCEPT } }, rules_each_inside },
	{ "front_exit", "this node's own LAN", ALWAYS,
	  { { DADDR, ITS }, { ACCEPT } }, each_public_lan },
	{ "front_exit", "this node itself", ALWAYS,
	  { { TO_THIS_HOST }, { ACCEPT } } },
	{ "front_exit", "the Service of Kubernetes' API", ALWAYS,
	  { { TCP_DPORT, KUBE_API }, { CT_STATUS, IPS_DST_NAT }, { ACCEPT } } },
	/* A rule of its own, because it fails for a packet that conntrack calls invalid. */
	{ "front_exit", "its answers will come from the front node", ALWAYS,
	  { { ADD_LABEL, CT_LABEL_EXIT } } },
	{ "front_exit", "this pod leaves by the exit", ALWAYS,
	  { { SET_MARK, MARK_TO_GATEWAY } } },

	/* A packet that is on its way while a flushed table returns has missed its mark, and is
	 * masqueraded with this host's address. Only a chain after that one is sure to see it. */
	{ "front_check_source", "a pod leaves by this host's own line", ALWAYS,
	  { { CT_STATUS, IPS_SRC_NAT }, { IIF, VETH }, { OIF, OVERLAY, NOT },
	    { GOTO, .name = "front_masqueraded" } } },
	{ "front_masqueraded", "a client leaves here", ALWAYS,
	  { { IIF, ITS_DEVICE }, { ACCEPT } }, rules_each_client_with_exit },
	{ "front_masqueraded", "this pod has an exit", DUAL,
	  { { CLIENT_IN, .name = "front_senders" }, { JUMP, .name = "front_exit" } } },
	{ "front_masqueraded", "it should have taken the exit", ALWAYS,
	  { { MARK, MARK_TO_GATEWAY }, { DROP } } },

	/* On a pod's node: packets from the internet. */
	{ "front_from_tunnel", "a pod", DUAL,
	  { { SADDR, RANGE }, { ACCEPT } } },
	{ "front_from_tunnel", "an answer through the exit", ALWAYS,
	  { { CT_LABEL, CT_LABEL_EXIT }, { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "front_from_tunnel", "a published port", DUAL,
	  { { ITS_PORTS }, { DADDR_IN, .name = "front_*_targets" },
	    { JUMP, .name = "front_admit" } }, each_target_range },
	{ "front_from_tunnel", "an error about an answer to a visitor", ALWAYS,
	  { { CT_LABEL, CT_LABEL_VISIT }, { CT_STATE, IP_CT_RELATED }, { ACCEPT } } },
	/* Without WireGuard, any member may send from outside the range, as Services need. */
	{ "front_from_tunnel", "not from WireGuard", ALWAYS,
	  { { IIF, WIREGUARD, NOT }, { ACCEPT } } },
	{ "front_from_tunnel", "not the internet", ALWAYS,
	  { { SADDR, ITS }, { ACCEPT } }, rules_each_inside },
	{ "front_from_tunnel", "the internet reaches only published ports", ALWAYS,
	  { { DROP } } },

	{ "front_admit", "a known visitor", ALWAYS,
	  { { CT_LABEL, CT_LABEL_VISIT }, { CT_STATE, IP_CT_ESTABLISHED }, { ACCEPT } } },
	{ "front_admit", "not the internet", ALWAYS,
	  { { SADDR, ITS }, { RETURN } }, rules_each_inside },
	{ "front_admit", "this visitor has filled the conntrack table", ALWAYS,
	  { { SADDR, ITS }, { DROP } }, each_flooder },
	{ "front_admit", "a new visitor", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_ORIGINAL }, { CT_STATUS, IPS_DST_NAT, NOT },
	    { ADD_LABEL, CT_LABEL_VISIT }, { SET_MARK, MARK_AT_GATEWAY }, { ACCEPT } } },

	{ "front_keep_source", "some hosts masquerade all that they forward", DUAL,
	  { { CT_LABEL, CT_LABEL_VISIT }, { FAMILY, OF_RULE }, { KEEP_SOURCE } } },
	{ "front_keep_source", "some hosts masquerade all that they forward", DUAL,
	  { { CT_LABEL, CT_LABEL_EXIT }, { FAMILY, OF_RULE }, { KEEP_SOURCE } } },

	/* This host would send its own errors by its own line, and so tell a visitor or a
	 * server its address. */
	{ "front_discretion", "a visitor hears only from the front node", ALWAYS,
	  { { CT_LABEL, CT_LABEL_VISIT }, { CT_DIRECTION, IP_CT_DIR_REPLY },
	    { CT_STATUS, IPS_DST_NAT, NOT }, { DROP } } },
	{ "front_discretion", "a server hears only from the front node", ALWAYS,
	  { { CT_LABEL, CT_LABEL_EXIT }, { CT_DIRECTION, IP_CT_DIR_ORIGINAL }, { DROP } } },

	/* Where packets leave for the internet. What gets no mark here is dropped by chain
	 * `overlay_to_outside`, or by its client's chain. */
	{ "front_let_out", "other answers go back as they came", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "front_let_out", "an error about an answer to a visitor", ALWAYS,
	  { { CT_STATE, IP_CT_RELATED }, { CT_LABEL, CT_LABEL_VISIT }, { IIF, VETH, NOT },
	    { IIF, OVERLAY, NOT }, { GOTO, .name = "front_errors" } } },
	{ "front_let_out", "this pod has an exit", DUAL,
	  { { SADDR_IN, .name = "front_leavers" }, { IIF, OVERLAY },
	    { GOTO, .name = "front_leave" } } },
	{ "front_let_out", "this client has an exit", ALWAYS,
	  { { IIF, ITS_DEVICE }, { GOTO, .name = "front_leave" } }, rules_each_client_with_exit },
	{ "front_let_out", "this local pod has an exit", DUAL,
	  { { SADDR_IN, .name = "front_leavers" }, { IIF, VETH },
	    { GOTO, .name = "front_leave" } }, if_in_use },

	/* NAT leaves the source of an ICMP error as it is. A private one may be forged, but may
	 * also be that of a carrier's router, whose "too big" the target needs. */
	{ "front_errors", "not from the internet", ALWAYS,
	  { { SADDR, ITS }, { GOTO, .name = "front_forged_error" } }, rules_each_inside },
	{ "front_forged_error", "a visitor without an address", ALWAYS,
	  { { FAMILY, NFPROTO_IPV4 }, { ICMP }, { SET_SADDR, VISITOR }, { ACCEPT } } },
	{ "front_forged_error", "no router of IPv6 has such an address", ALWAYS,
	  { { DROP } } },

	{ "front_leave", "not the internet", ALWAYS,
	  { { DADDR, ITS }, { ACCEPT } }, rules_each_inside },
	{ "front_leave", "a cloud's metadata service", ALWAYS,
	  { { DADDR, ITS }, { DROP } }, each_metadata_service },
	{ "front_leave", "an address of this node", ALWAYS,
	  { { TO_THIS_HOST }, { GOTO, .name = "front_leave_to_self" } } },
	{ "front_leave", "the public address of this node", ALWAYS,
	  { { DADDR, PUBLIC_IP }, { GOTO, .name = "front_leave_to_self" } } },
	{ "front_leave", "the gateway's own LAN", ALWAYS,
	  { { DADDR, ITS }, { DROP } }, each_public_lan },
	{ "front_leave", "to the internet", ALWAYS,
	  { { SET_MARK, MARK_AT_GATEWAY }, { ACCEPT } } },

	{ "front_leave_to_self", "it would miss DNAT, and reach this host", ALWAYS,
	  { { CT_NONE }, { DROP } } },
	{ "front_leave_to_self", "a program of this host uses the port", ALWAYS,
	  { { DPORT_IN, NFT_SPARED_PORTS }, { DROP } } },
	{ "front_leave_to_self", "a published port", ALWAYS,
	  { { ITS_PORTS }, { SET_MARK, MARK_AT_GATEWAY }, { ACCEPT } }, rules_each_open_range },
	{ "front_leave_to_self", "an exit reaches its gateway only at published ports", ALWAYS,
	  { { DROP } } },
	{ 0 },
};
/* clang-format on */

const struct subject rules_front = {
	"front_", "exits and published ports", FRONT_PARTS, rows, sets, chains,
};
